/* log_preallocate.c: space for appends. Segment files are allocated and zero-filled in advance. See
 * log.h. */
#include "log/log.h"

#include <fcntl.h>
#include <unistd.h>

#include "log/manifest.h"
#include "platform/entropy.h"
#include "platform/pages.h"

#define FILL_STEP ((uint64_t)256 << 10)
#define FILL_PART ((uint64_t)1 << 20)
#define PAGE LOG_PAGE
#define FILL_CHUNK_LARGE ((uint32_t)64 << 10)
#define HEADROOM_MAX ((uint64_t)256 << 10)
#define PROBE_MAX ((uint64_t)1 << 20)
#define PREPARED_MARGIN FILL_STEP        /* bytes for the frames of other writers */
#define STORES_MAX 3u                    /* attempts to write one frame through the mapping */

static uint64_t random_u64(void) {
    uint64_t v = 0;
    if (platform_entropy(&v, sizeof v)) return v;
    return (uint64_t)clock_wall_ns() * 0x9E3779B97F4A7C15u ^ (uint64_t)getpid();
}

/* --- appending -------------------------------------------------------------------------------- */

/* The size of zero-filling writes. Linux caches one aligned write as one large page: it costs one
 * fault, but a store to any part makes the next sync write all of it. So a chunk is a fraction of
 * what a sync covers. Requires commit_lock. */
static uint32_t fill_chunk(const vel_log *log) {
    log_requires_lock(log);
    uint64_t recent = log->appended - log->appended_at_sync[0];
    uint32_t chunk = PAGE;
    while (!log->writers_wait && chunk < FILL_CHUNK_LARGE && chunk < recent / 8) chunk *= 2;
    return chunk;
}

/* Zero-fill the file up to `needed`, plus some more. The first store to a block that is only
 * allocated costs two page faults and a file system journal entry at the next sync (measured: 3.9
 * us per page, versus 1.8 us with zero-filling). */
static vel_status segment_zero_fill(vel_segment *s, uint64_t needed, uint32_t chunk,
                                    vel_error *error) {
    static const uint8_t zeros[FILL_CHUNK_LARGE];
    uint64_t end = s->ready + FILL_STEP;
    if (end < needed) end = needed;
    if (end > s->allocated) end = s->allocated;
    if (s->chunk < chunk) s->chunk = chunk;
    while (s->ready < end) {
        /* Every sync changes the first page. */
        uint64_t size = s->ready ? chunk - s->ready % chunk : PAGE;
        if (size > end - s->ready) size = end - s->ready;
        vel_status status = file_write(s->fd, s->path, s->ready, zeros, size, error);
        /* On a nearly full disk it is enough that the needed part fits. */
        if (status) return s->ready < needed ? status : VEL_OK;
        s->ready += size;
    }
    return VEL_OK;
}

/* The disk space that the log leaves free for files that cannot use the reserve, such as runs.
 * Negligible in a small database, but never 0. Requires commit_lock. */
static uint64_t headroom(const vel_log *log) {
    log_requires_lock(log);
    uint64_t left = PAGE + (log->bytes_before + (log->active ? log->active->tail : 0)) / 64;
    return left < HEADROOM_MAX ? left : HEADROOM_MAX;
}

/* The disk space that allocating in advance leaves free. Requires commit_lock. */
static uint64_t left_in_advance(const vel_log *log) {
    return headroom(log) + atomic_get_relaxed(&log->floor);
}

/* Allocate the file's blocks up to `end`, provided that the reserve can be completed and `left`
 * bytes stay free on the disk. If `left` is 0, neither is required. */
static vel_status segment_allocate(vel_log *log, vel_segment *s, uint64_t end, uint64_t left,
                                   vel_error *error) {
    uint64_t from = s->allocated, size = end - from;
    if (left && file_system_free(s->fd) < size + left + reserve_shortfall(&log->reserve, size))
        return file_fail(error, ENOSPC, s->path, "grow the log by %llu bytes",
                         (unsigned long long)size);
    vel_status status = file_allocate(s->fd, s->path, from, size, error);
    if (status) return status;
    s->allocated = end;
    reserve_grow(&log->reserve, size);
    return VEL_OK;
}

/* Create a segment file that may grow to map_size, with `target` bytes preallocated. It is
 * headerless, so it counts as unused until its header is written. */
static vel_status segment_create(vel_log *log, uint64_t id, uint64_t map_size, uint64_t target,
                                 uint64_t left, uint32_t chunk, vel_segment **out,
                                 vel_error *error) {
    vel_segment *s = calloc(1, sizeof *s);
    if (!s) return VEL_E_NOMEM;
    s->fd = -1;
    s->id = id;
    s->kind = SEGMENT_LOG;
    s->salt = random_u64();
    s->map_size = map_size;
    s->tail = SEGMENT_HEADER_SIZE;
    segment_name(s->path, sizeof s->path, log->directory, s->id, "seg");
    /* In a directory that was emptied, the file would look like the remains of a database. */
    vel_status status = manifest_check_exists(log->directory, error);
    if (!status)
        status = file_open(log->directory, s->path, O_RDWR | O_CREAT | O_EXCL, &s->fd, error);
    if (!status) segment_opened(s);
    uint64_t end = left && target < LOG_ALLOCATION_MIN ? LOG_ALLOCATION_MIN : target;
    if (!status) status = segment_allocate(log, s, end, left, error);
    if (!status) status = segment_zero_fill(s, target, chunk, error);
    if (!status) status = file_map(s->fd, s->path, s->map_size, &s->map, error);
    if (!status) *out = s;
    else log_segment_drop(log, s);
    return status;
}

/* A failed mapped write can leave a frame, or a part of one, after the last segment's tail.
 * Readers of the log would stop there, so truncate the file before another segment follows it. */
static vel_status drop_failed_frame(vel_log *log, vel_error *error) {
    vel_segment *s = log->count ? log->list[log->count - 1] : NULL;
    if (!s || s->sealed || !s->has_failed_frame) return VEL_OK;
    vel_status status = segment_hold(s, error);
    if (status) return status;
    status = file_truncate(s->fd, s->path, s->tail, error);
    segment_release(s);
    if (!status) s->allocated = s->ready = s->tail;
    return status;
}

/* Start a new active segment with space for a frame of `size` bytes. Requires prealloc_lock. */
static vel_status segment_begin(vel_log *log, uint64_t size, uint64_t left, vel_error *error) {
    uint64_t target = (SEGMENT_HEADER_SIZE + size + PAGE - 1) & ~(PAGE - 1);
    vel_segment *s = log->next;
    vel_status status = drop_failed_frame(log, error);
    if (status) return status;
    if (s && s->ready < target) {
        log_segment_drop(log, s);  /* a segment with a lower id must not remain unused */
        s = log->next = NULL;
        log->prealloc_id = 0;
    }
    if (!s) {
        log_measure_free_space(log);
        uint64_t usual = log_segment_size(log);
        /* The id is consumed even on failure: the file may remain until recovery removes it. */
        uint64_t id = log->next_id++;
        status = segment_create(log, id, usual > target ? usual : target, target, left,
                                fill_chunk(log), &s, error);
        if (status) return status;
    }
    log->bytes_before = log_disk_usage(log);
    reserve_set_segments(&log->reserve, log_reserve_segments(log));
    s->base_seq = log->seq + 1;
    s->last_seq = log->seq;
    s->first = log->next_address;
    uint8_t header[SEGMENT_HEADER_SIZE];
    segment_header h = {s->id, s->base_seq, atomic_get_relaxed(&log->durable_seq), s->salt,
                        s->kind, s->first};
    segment_header_write(header, &h);
    status = file_write(s->fd, s->path, 0, header, sizeof header, error);
    if (!status) status = log_add_segment(log, s);
    if (status) {
        if (s != log->next) log_segment_drop(log, s);
        return status;
    }
    atomic_set_relaxed(&log->next_address, log->next_address + s->map_size / 8);
    log->next = NULL;
    log->prealloc_id = log->prealloc_requested = 0;
    log->active = s;
    log->watermark_slot = 0;
    return VEL_OK;
}

/* Preallocate blocks for [tail, tail + size), so that mapped writes do not hit a full disk. */
static vel_status segment_grow(vel_log *log, uint64_t size, uint64_t left, vel_error *error) {
    vel_segment *s = log->active;
    uint64_t needed = (s->tail + size + PAGE - 1) & ~(PAGE - 1);
    if (needed <= s->allocated) return segment_zero_fill(s, needed, fill_chunk(log), error);
    uint64_t step = log_prealloc_size(log) & ~(PAGE - 1);
    uint64_t target = s->allocated + (step ? step : LOG_ALLOCATION_MIN);
    if (target < needed) target = needed;
    if (target > s->map_size) target = s->map_size;
    uint64_t usual = left_in_advance(log);
    vel_status status = segment_allocate(log, s, target, usual, error);
    /* On a nearly full disk, allocate only the minimum. */
    if (status && (target > needed || left < usual))
        status = segment_allocate(log, s, needed, left, error);
    return status ? status : segment_zero_fill(s, needed, fill_chunk(log), error);
}

/* Make space for a frame. One that `borrows` may fill the disk. Requires prealloc_lock. */
static vel_status extend(vel_log *log, uint64_t size, bool begins, bool borrows, vel_error *error) {
    vel_status status;
    uint64_t left = borrows ? 0 : headroom(log) + log->frame_floor;
    reserve_loan loan = {.reserve = &log->reserve, .size = size};
    do status = (begins ? segment_begin : segment_grow)(log, size, left, error);
    while (reserve_retry(&loan, status == VEL_E_IO && borrows, error));
    return status;
}

/* Whether the unsealed segments, whose files stay open until they are synced, have reached the
 * limit on open files. Requires commit_lock. */
static bool must_seal_first(const vel_log *log) {
    log_requires_lock(log);
    uint32_t limit = log->files.limit;
    return log->count >= limit && !log->list[log->count - limit]->sealed;
}

vel_status log_reserve(vel_log *log, uint64_t size, bool nonblock, uint8_t **to,
                       vel_error *error) {
    if (size > SEGMENT_SIZE_MAX - SEGMENT_HEADER_SIZE)
        return vel_fail(error, VEL_E_TOO_LARGE, 0, NULL, 0,
                        "a batch must be at most 1 GiB, got %llu bytes. Split it into smaller ones",
                        (unsigned long long)size);
    if (nonblock) return VEL_LOG_FULL;
    if (fence_check(log->directory, error))  /* nothing is stored yet, so an outage is harmless */
        return fence_is_lost(log->directory) ? log_check_owner(log, error) : VEL_E_IO;
    vel_segment *s = log->active;
    bool begins = !s || s->tail + size > s->map_size;
    if (begins && must_seal_first(log)) return VEL_LOG_FULL;
    if (pthread_mutex_trylock(&log->prealloc_lock)) return VEL_LOG_FULL;
    vel_status status = extend(log, size, begins, false, error);
    bool is_full = status == VEL_E_IO && file_error_is_disk_full(error);
    if (is_full && log->reserve_use && reserve_admit(&log->reserve, log->reserve_use, size))
        status = extend(log, size, begins, true, error);
    pthread_mutex_unlock(&log->prealloc_lock);
    /* The disk accepts write calls, but mapped writes to the same pages keep failing. */
    if (!status && log->lost_seq == log->seq && log->lost_stores >= STORES_MAX) {
        log->lost_stores = 0;
        status = file_fail(error, ENOSPC, log->active->path, "write to the memory-mapped log");
    }
    if (status) {
        if (status != VEL_E_IO || !error) return status;
        log->refused_size = size;
        if (is_full && log->frame_floor)  /* the node reports that, and stays healthy otherwise */
            return file_fail(error, ENOSPC, log->directory->path,
                             "write %llu bytes without using the disk reserve of the cluster",
                             (unsigned long long)size);
        snprintf(log->full_text, sizeof log->full_text, "%s", error->what);
        return status;
    }
    log->full_text[0] = 0;
    *to = log->active->map + log->active->tail;
    return VEL_OK;
}

vel_status log_recover_store(vel_log *log, vel_error *error) {
    vel_segment *s = log->active;
    uint64_t bytes = 0;
    if (log_check_owner(log, error)) return VEL_E_FAILED;
    if (!mapped_lost(s->map)) return VEL_OK;
    atomic_set_relaxed(&s->has_failed_frame, true);
    gate_await_writers(s->helpers);
    vel_status status = file_remap(s->fd, s->path, s->map_size, s->map, error);
    if (!status) status = file_size(s->fd, s->path, &bytes, error);
    if (!status && bytes < s->tail)
        status = vel_fail(error, VEL_E_IO, EIO, s->path, 0,
                          "the log was truncated by another program while the database was open");
    if (status) {
        log_fail(log, error);
        return status;
    }
    /* Force preallocation before the next mapped write: system calls report the cause of
     * failure. */
    s->ready = s->tail;
    log->lost_stores = log->lost_seq == log->seq ? log->lost_stores + 1 : 1;
    log->lost_seq = log->seq;
    return VEL_LOG_FULL;
}

bool log_probe_space(vel_log *log, vel_commit_lock *commit_lock) {
    vel_segment *probe = NULL;
    pthread_mutex_lock(&log->prealloc_lock);  /* no writer competes with the probe for space */
    commit_lock_interleave(commit_lock);
    bool full = log->full_text[0];
    uint64_t id = full ? log->next_id++ : 0, left = headroom(log);
    uint64_t size = log->refused_size < PROBE_MAX ? log->refused_size : PROBE_MAX;
    commit_lock_release(commit_lock);
    if (full && !segment_create(log, id, size, size, left, PAGE, &probe, NULL)) {
        log_segment_drop(log, probe);
        commit_lock_interleave(commit_lock);
        log->full_text[0] = 0;
        commit_lock_release(commit_lock);
        full = false;
    }
    pthread_mutex_unlock(&log->prealloc_lock);
    return !full;
}

void log_roll(vel_log *log) {
    log_requires_lock(log);
    log->active = NULL;
}

/* --- preallocating ---------------------------------------------------------------------------- */

void log_prealloc_wait(vel_log *log) {
    pthread_mutex_lock(&log->prealloc_lock);
    pthread_mutex_unlock(&log->prealloc_lock);
}

vel_status log_wait_space(vel_log *log, vel_commit_lock *commit_lock, vel_error *error) {
    log_prealloc_wait(log);
    commit_lock_interleave(commit_lock);
    bool seals = must_seal_first(log);
    commit_lock_release(commit_lock);
    return seals ? log_seal(log, commit_lock, false, error) : VEL_OK;
}

/* Remove the preallocated segment and allocate `ids` ids. Returns the first of them. */
static uint64_t next_remove(vel_log *log, vel_commit_lock *commit_lock, uint64_t ids) {
    pthread_mutex_lock(&log->prealloc_lock);
    commit_lock_interleave(commit_lock);
    vel_segment *s = log->next;
    uint64_t id = log->next_id;
    log->next = NULL;
    log->prealloc_id = 0;
    log->next_id += ids;
    commit_lock_release(commit_lock);
    if (s) file_discard(log->directory, s->path);
    pthread_mutex_unlock(&log->prealloc_lock);
    if (s) segment_free(s);
    return id;
}

void log_drop_next(vel_log *log, vel_commit_lock *commit_lock) { next_remove(log, commit_lock, 0); }

uint64_t log_take_id(vel_log *log, vel_commit_lock *commit_lock) {
    return next_remove(log, commit_lock, 1);
}

/* The bytes to add, with the results of `headroom` and `fill_chunk`. */
typedef struct { uint64_t size, left; uint32_t chunk; } preallocation;

/* Grow the file of the active segment `s` through a private copy, which has the same descriptor.
 * Writers get the space in parts, so that they rarely run out and wait for all of it. */
static bool preallocate_active(vel_log *log, vel_commit_lock *commit_lock, vel_segment *s,
                               vel_segment *copy, preallocation p) {
    uint64_t end = copy->ready + p.size;
    if (end > copy->map_size) end = copy->map_size;
    end &= ~(PAGE - 1);
    if (end > copy->allocated && segment_allocate(log, copy, end, p.left, NULL)) return false;
    while (copy->ready < end) {
        uint64_t part = end - copy->ready < FILL_PART ? end : copy->ready + FILL_PART;
        if (segment_zero_fill(copy, part, p.chunk, NULL)) return false;
        commit_lock_interleave(commit_lock);
        s->allocated = copy->allocated;
        s->ready = copy->ready;
        s->chunk = copy->chunk;
        if (s->ready < end) log->prealloc_requested = s->ready;
        commit_lock_release(commit_lock);
    }
    return true;
}

/* Create the next segment with p.size bytes, unless there is one. */
static void preallocate_next(vel_log *log, vel_commit_lock *commit_lock, preallocation p) {
    vel_segment *next = NULL;
    commit_lock_interleave(commit_lock);
    bool needed = !log->prealloc_id;
    uint64_t id = log->next_id, map_size = log_segment_size(log);
    if (needed) log->prealloc_id = log->next_id++;
    commit_lock_release(commit_lock);
    if (!needed) return;
    uint64_t size = p.size & ~(PAGE - 1);
    if (map_size < size) map_size = size;
    bool made = !segment_create(log, id, map_size, size, p.left, p.chunk, &next, NULL);
    commit_lock_interleave(commit_lock);
    log->next = next;
    if (!made) log->prealloc_id = 0;
    commit_lock_release(commit_lock);
}

/* Truncate the active segment's file, if it has more space or larger pages than few writes need. */
static void trim_active(vel_log *log, vel_commit_lock *commit_lock) {
    pthread_mutex_lock(&log->prealloc_lock);
    commit_lock_interleave(commit_lock);
    vel_segment *s = log->active;
    uint64_t end = s ? (s->tail + PAGE - 1) & ~(PAGE - 1) : 0;
    bool trims = s && (s->allocated > end + 2 * LOG_PREALLOC_MIN || s->chunk > 4 * PAGE);
    if (trims) {
        s->allocated = end;
        s->chunk = 0;
        if (s->ready > end) s->ready = end;
        log->prealloc_requested = 0;
    }
    commit_lock_release(commit_lock);
    /* Writers continue in the remaining space. If truncation fails, sealing repeats it. */
    if (trims) (void)file_truncate(s->fd, s->path, end, NULL);
    pthread_mutex_unlock(&log->prealloc_lock);
    if (trims) log_fit_reserve(log, commit_lock);
}

bool log_trim(vel_log *log, vel_commit_lock *commit_lock) {
    commit_lock_interleave(commit_lock);
    bool quiet = log->appended - log->appended_at_trim < LOG_PREALLOC_MIN;
    bool drops_next = log->next && log->next->allocated > 2 * LOG_PREALLOC_MIN;
    log->appended_at_trim = log->appended;
    if (quiet) log->appended_when_quiet = log->appended_at_sync[0] = log->appended;
    commit_lock_release(commit_lock);
    if (!quiet || fence_check(log->directory, NULL)) return quiet;
    if (drops_next) log_drop_next(log, commit_lock);
    trim_active(log, commit_lock);
    return true;
}

/* The fields that growing a file needs. `synced` belongs to the sync leader. */
static void copy_for_growth(const vel_segment *s, vel_segment *copy) {
    *copy = (vel_segment){.fd = s->fd, .map_size = s->map_size, .allocated = s->allocated,
                          .ready = s->ready, .chunk = s->chunk};
    memcpy(copy->path, s->path, sizeof copy->path);
}

void log_preallocate(vel_log *log, vel_commit_lock *commit_lock) {
    if (fence_check(log->directory, NULL)) return;
    pthread_mutex_lock(&log->prealloc_lock);
    commit_lock_interleave(commit_lock);
    vel_segment *s = log->active, copy;
    preallocation p = {s ? log_prealloc_size(log) : 0, left_in_advance(log), fill_chunk(log)};
    uint64_t segment_size = log_segment_size(log);
    if (s) copy_for_growth(s, &copy);
    commit_lock_release(commit_lock);
    /* prealloc_lock prevents other threads from sealing the segment or growing its file. */
    bool grown = p.size && !atomic_get_acquire(&log->failed) &&
                 preallocate_active(log, commit_lock, s, &copy, p);
    if (p.size > segment_size) p.size = segment_size;
    if (p.size > 2 * FILL_PART) p.size = 2 * FILL_PART;
    if (grown && copy.map_size - copy.ready < PAGE) preallocate_next(log, commit_lock, p);
    pthread_mutex_unlock(&log->prealloc_lock);
}

/* Give the active segment space for the small frames that are appended concurrently, and for the
 * large one if that fits. Returns whether it does. Requires prealloc_lock. */
static bool prepare_active(vel_log *log, vel_commit_lock *commit_lock, preallocation p) {
    commit_lock_interleave(commit_lock);
    vel_segment *s = log->active, copy;
    uint64_t tail = s ? s->tail : 0;
    if (s) copy_for_growth(s, &copy);
    commit_lock_release(commit_lock);
    if (!s) return false;
    bool fits = tail + p.size <= copy.map_size;
    uint64_t end = tail + (fits ? p.size : 0) + PREPARED_MARGIN;
    p.size = end > copy.ready ? end - copy.ready : 0;
    if (preallocate_active(log, commit_lock, s, &copy, p) && fits) {
        uint64_t first = platform_page_ceil(tail);
        if (first < copy.ready) platform_prefault(s->map + first, copy.ready - first);
    }
    return fits;
}

/* Requires prealloc_lock, under which only this thread replaces log->next. */
static void prepare_next(vel_log *log, vel_commit_lock *commit_lock, preallocation p) {
    p.size += SEGMENT_HEADER_SIZE + PREPARED_MARGIN;
    if (p.size > SEGMENT_SIZE_MAX) return;
    commit_lock_interleave(commit_lock);
    vel_segment *smaller = log->next;
    log->next = NULL;
    log->prealloc_id = 0;
    commit_lock_release(commit_lock);
    if (smaller) log_segment_drop(log, smaller);
    log_measure_free_space(log);
    preallocate_next(log, commit_lock, p);
    if (log->next) platform_prefault(log->next->map, log->next->ready);
}

void log_prepare_frame(vel_log *log, vel_commit_lock *commit_lock, uint64_t size) {
    if (fence_check(log->directory, NULL) || atomic_get_acquire(&log->failed)) return;
    pthread_mutex_lock(&log->prealloc_lock);
    commit_lock_interleave(commit_lock);
    preallocation p = {size, left_in_advance(log), fill_chunk(log)};
    commit_lock_release(commit_lock);
    if (!prepare_active(log, commit_lock, p)) prepare_next(log, commit_lock, p);
    pthread_mutex_unlock(&log->prealloc_lock);
}
