/* log_preallocate.c: space for appends. Segment files are allocated and zero-filled in advance. See
 * log.h. */
#include "log/log.h"

#include <fcntl.h>
#include <unistd.h>

#include "log/manifest.h"
#include "platform/entropy.h"

#define SEGMENT_SIZE_MIN ((uint64_t)16 << 20)
#define SEGMENTS_TARGET 256u             /* segment size grows to keep about this many segments */
#define CHUNK_MIN ((uint64_t)16 << 10)   /* initial allocation; enough for a tiny database */
#define CHUNK_MAX ((uint64_t)4 << 20)
#define FILL_STEP ((uint64_t)256 << 10)
#define PAGE ((uint64_t)4096)
#define FILL_CHUNK_LARGE ((uint32_t)64 << 10)
#define HEADROOM_MAX ((uint64_t)256 << 10)
#define PROBE_MAX ((uint64_t)1 << 20)
#define STORES_MAX 3u                    /* attempts to write one frame through the mapping */

static uint64_t random_u64(void) {
    uint64_t v = 0;
    if (platform_entropy(&v, sizeof v)) return v;
    return (uint64_t)clock_wall_ns() * 0x9E3779B97F4A7C15u ^ (uint64_t)getpid();
}

static uint64_t segment_size_min = SEGMENT_SIZE_MIN;  /* atomic */

vel_status log_segment_size_set(uint64_t size_min) {
    if (!size_min) size_min = SEGMENT_SIZE_MIN;
    if (size_min < CHUNK_MIN || size_min > SEGMENT_SIZE_MAX) return VEL_E_INVALID;
    atomic_set_relaxed(&segment_size_min, size_min);
    return VEL_OK;
}

uint64_t log_merged_size(const vel_log *log) {
    log_requires_lock(log);
    uint64_t size = log->count > 2 * SEGMENTS_TARGET ? log_segment_size(log)
                                                     : atomic_get_relaxed(&segment_size_min);
    return size < SEGMENT_SIZE_MAX / 2 ? size : SEGMENT_SIZE_MAX / 2;
}

uint64_t log_segment_size(const vel_log *log) {
    log_requires_lock(log);
    uint64_t size = log_disk_usage(log) / SEGMENTS_TARGET;
    uint64_t least = atomic_get_relaxed(&segment_size_min);
    if (size < least) size = least;
    return (size < SEGMENT_SIZE_MAX ? size : SEGMENT_SIZE_MAX) & ~(PAGE - 1);
}

/* --- appending -------------------------------------------------------------------------------- */

/* Zero-fill the file up to `needed`, plus some more. The first store to a block that is only
 * allocated costs two page faults and a file system journal entry at the next sync (measured: 3.9
 * us per page, versus 1.8 us with zero-filling). Linux caches one aligned write as one large page:
 * it costs one fault, but a store to any part makes the next sync write all of it. So chunks are
 * small if every write is synced, and large otherwise. After an intervening sync each 4 KiB of a
 * chunk costs a fault again, so chunks above 64 KiB gain nothing. */
static vel_status segment_zero_fill(vel_segment *s, uint64_t needed, vel_error *error) {
    static const uint8_t zeros[FILL_CHUNK_LARGE];
    uint64_t end = s->ready + FILL_STEP;
    if (end < needed) end = needed;
    if (end > s->allocated) end = s->allocated;
    while (s->ready < end) {
        uint64_t size = s->chunk - s->ready % s->chunk;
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
static vel_status segment_create(vel_log *log, uint64_t id, uint64_t map_size,
                                 uint64_t target, uint64_t left, vel_segment **out,
                                 vel_error *error) {
    vel_segment *s = calloc(1, sizeof *s);
    if (!s) return VEL_E_NOMEM;
    s->fd = -1;
    s->id = id;
    s->kind = SEGMENT_LOG;
    s->salt = random_u64();
    s->map_size = map_size;
    s->chunk = log->writers_wait ? (uint32_t)PAGE : FILL_CHUNK_LARGE;
    s->tail = SEGMENT_HEADER_SIZE;
    segment_name(s->path, sizeof s->path, log->directory, s->id, "seg");
    /* In a directory that was emptied, the file would look like the remains of a database. */
    vel_status status = manifest_check_exists(log->directory, error);
    if (!status)
        status = file_open(log->directory, s->path, O_RDWR | O_CREAT | O_EXCL, &s->fd, error);
    if (!status) segment_opened(s);
    uint64_t end = left && target < CHUNK_MIN ? CHUNK_MIN : target;
    if (!status) status = segment_allocate(log, s, end, left, error);
    if (!status) status = segment_zero_fill(s, target, error);
    if (!status) status = file_map(s->fd, s->path, s->map_size, &s->map, error);
    if (!status) *out = s;
    else log_segment_drop(log, s);
    return status;
}

/* Start a new active segment with space for a frame of `size` bytes. Requires prealloc_lock. */
static vel_status segment_begin(vel_log *log, uint64_t size, uint64_t left, vel_error *error) {
    uint64_t target = (SEGMENT_HEADER_SIZE + size + PAGE - 1) & ~(PAGE - 1);
    vel_segment *s = log->next;
    vel_status status = VEL_OK;
    if (s && s->ready < target) {
        log_segment_drop(log, s);  /* a segment with a lower id must not remain unused */
        s = log->next = NULL;
        log->prealloc_id = 0;
    }
    if (!s) {
        uint64_t usual = log_segment_size(log);
        /* The id is consumed even on failure: the file may remain until recovery removes it. */
        uint64_t id = log->next_id++;
        status = segment_create(log, id, usual > target ? usual : target, target, left, &s, error);
        if (status) return status;
    }
    log->bytes_before = log_disk_usage(log);
    if (log->has_queue) reserve_set_segment_size(&log->reserve, log_segment_size(log));
    s->base_seq = log->seq + 1;
    s->last_seq = log->seq;
    s->first = log->next_address;
    uint8_t header[SEGMENT_HEADER_SIZE];
    segment_header h = {s->id, s->base_seq, atomic_get_relaxed(&log->durable_seq), s->salt,
                        s->kind, s->first, atomic_get_acquire(&log->native_types)};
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
    if (needed <= s->allocated) return segment_zero_fill(s, needed, error);
    uint64_t chunk = (s->allocated / 4 + PAGE - 1) & ~(PAGE - 1);
    if (chunk < CHUNK_MIN) chunk = CHUNK_MIN;
    uint64_t target = s->allocated + (chunk < CHUNK_MAX ? chunk : CHUNK_MAX);
    if (target < needed) target = needed;
    if (target > s->map_size) target = s->map_size;
    vel_status status = segment_allocate(log, s, target, headroom(log), error);
    /* On a nearly full disk, allocate only the minimum. */
    if (status && (target > needed || !left))
        status = segment_allocate(log, s, needed, left, error);
    return status ? status : segment_zero_fill(s, needed, error);
}

/* Make space for a frame. One that `borrows` may fill the disk. Requires prealloc_lock. */
static vel_status extend(vel_log *log, uint64_t size, bool begins, bool borrows, vel_error *error) {
    vel_status status;
    uint64_t left = borrows ? 0 : headroom(log);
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
    vel_status status = extend(log, size, begins, log->frees_space, error);
    if (status == VEL_E_IO && log->changes_jobs && !log->frees_space &&
        file_error_is_disk_full(error) && reserve_admit_jobs(&log->reserve, size))
        status = extend(log, size, begins, true, error);
    pthread_mutex_unlock(&log->prealloc_lock);
    /* The disk accepts write calls, but mapped writes to the same pages keep failing. */
    if (!status && log->lost_seq == log->seq && log->lost_stores >= STORES_MAX) {
        log->lost_stores = 0;
        status = file_fail(error, ENOSPC, log->active->path, "write to the memory-mapped log");
    }
    if (status) {
        if (status == VEL_E_IO && error) {
            snprintf(log->full_text, sizeof log->full_text, "%s", error->what);
            log->refused_size = size;
        }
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

bool log_probe_space(vel_log *log, pthread_mutex_t *commit_lock) {
    vel_segment *probe = NULL;
    pthread_mutex_lock(&log->prealloc_lock);  /* no writer competes with the probe for space */
    pthread_mutex_lock(commit_lock);
    bool full = log->full_text[0];
    uint64_t id = full ? log->next_id++ : 0, left = headroom(log);
    uint64_t size = log->refused_size < PROBE_MAX ? log->refused_size : PROBE_MAX;
    pthread_mutex_unlock(commit_lock);
    if (full && !segment_create(log, id, size, size, left, &probe, NULL)) {
        log_segment_drop(log, probe);
        pthread_mutex_lock(commit_lock);
        log->full_text[0] = 0;
        pthread_mutex_unlock(commit_lock);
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

vel_status log_wait_space(vel_log *log, pthread_mutex_t *commit_lock, vel_error *error) {
    log_prealloc_wait(log);
    pthread_mutex_lock(commit_lock);
    bool seals = must_seal_first(log);
    pthread_mutex_unlock(commit_lock);
    return seals ? log_seal(log, commit_lock, false, error) : VEL_OK;
}

/* Remove the preallocated segment and allocate `ids` ids. Returns the first of them. */
static uint64_t next_remove(vel_log *log, pthread_mutex_t *commit_lock, uint64_t ids) {
    pthread_mutex_lock(&log->prealloc_lock);
    pthread_mutex_lock(commit_lock);
    vel_segment *s = log->next;
    uint64_t id = log->next_id;
    log->next = NULL;
    log->prealloc_id = 0;
    log->next_id += ids;
    pthread_mutex_unlock(commit_lock);
    if (s) file_discard(log->directory, s->path);
    pthread_mutex_unlock(&log->prealloc_lock);
    if (s) segment_free(s);
    return id;
}

void log_drop_next(vel_log *log, pthread_mutex_t *commit_lock) { next_remove(log, commit_lock, 0); }

uint64_t log_take_id(vel_log *log, pthread_mutex_t *commit_lock) {
    return next_remove(log, commit_lock, 1);
}

/* Grow the active segment's file. `s` is a private copy of the segment, with the same
 * descriptor. */
static bool preallocate_active(vel_log *log, vel_segment *s, uint64_t size, uint64_t left) {
    uint64_t end = s->ready + size;
    if (end > s->map_size) end = s->map_size;
    end &= ~(PAGE - 1);
    if (end > s->allocated && segment_allocate(log, s, end, left, NULL)) return false;
    return s->ready >= end || !segment_zero_fill(s, end, NULL);
}

static void preallocate_next(vel_log *log, pthread_mutex_t *commit_lock, uint64_t size,
                             uint64_t left) {
    vel_segment *next = NULL;
    pthread_mutex_lock(commit_lock);
    bool needed = !log->prealloc_id && log->active;
    uint64_t id = log->next_id, map_size = log_segment_size(log);
    if (size > map_size) size = map_size;
    if (needed) log->prealloc_id = log->next_id++;
    pthread_mutex_unlock(commit_lock);
    if (!needed) return;
    bool made = !segment_create(log, id, map_size, size & ~(PAGE - 1), left, &next, NULL);
    pthread_mutex_lock(commit_lock);
    log->next = next;
    if (!made) log->prealloc_id = 0;
    pthread_mutex_unlock(commit_lock);
}

/* The uncompressed size of the live records, and the space that is allocated for further ones. */
static uint64_t live_capacity(const vel_log *log) {
    log_requires_lock(log);
    uint64_t bytes = log->active ? log->active->allocated - log->active->tail : 0;
    for (uint32_t i = 0; i < log->count; i++) {
        const vel_segment *s = log->list[i];
        bytes += s->live_bytes < s->tail ? s->live_bytes : s->tail;  /* the first is rounded up */
    }
    return bytes + (log->next ? log->next->allocated : 0);
}

void log_fit_reserve(vel_log *log, pthread_mutex_t *commit_lock) {
    pthread_mutex_lock(commit_lock);
    uint64_t bytes = log_disk_usage(log), live_bytes = live_capacity(log);
    uint64_t segment_bytes = log->has_queue ? log_segment_size(log) : 0;
    pthread_mutex_unlock(commit_lock);
    reserve_set_segment_size(&log->reserve, segment_bytes);
    reserve_fit(&log->reserve, bytes, live_bytes);
}

void log_trim(vel_log *log, pthread_mutex_t *commit_lock) {
    if (fence_check(log->directory, NULL)) return;
    log_drop_next(log, commit_lock);
    pthread_mutex_lock(&log->prealloc_lock);
    pthread_mutex_lock(commit_lock);
    vel_segment *s = log->active;
    uint64_t end = s ? ((s->tail + PAGE - 1) & ~(PAGE - 1)) + LOG_PREALLOC_MIN : 0;
    bool trims = s && s->allocated > end;
    if (trims) {
        s->allocated = end;
        if (s->ready > end) s->ready = end;
        log->prealloc_requested = 0;
    }
    pthread_mutex_unlock(commit_lock);
    /* Writers continue in the remaining space. If truncation fails, sealing repeats it. */
    if (trims) (void)file_truncate(s->fd, s->path, end, NULL);
    pthread_mutex_unlock(&log->prealloc_lock);
    if (trims) log_fit_reserve(log, commit_lock);
}

void log_preallocate(vel_log *log, pthread_mutex_t *commit_lock) {
    if (fence_check(log->directory, NULL)) return;
    pthread_mutex_lock(&log->prealloc_lock);
    pthread_mutex_lock(commit_lock);
    vel_segment *s = log->active, copy;
    uint64_t size = s ? log_prealloc_size(log) : 0, left = headroom(log);
    if (s) {  /* do not copy `synced`, which belongs to the sync leader */
        copy = (vel_segment){.fd = s->fd, .map_size = s->map_size, .allocated = s->allocated,
                             .ready = s->ready, .chunk = s->chunk};
        memcpy(copy.path, s->path, sizeof copy.path);
    }
    pthread_mutex_unlock(commit_lock);
    /* prealloc_lock prevents other threads from sealing the segment or growing its file. */
    if (size && !atomic_get_acquire(&log->failed) && preallocate_active(log, &copy, size, left)) {
        pthread_mutex_lock(commit_lock);
        s->allocated = copy.allocated;
        s->ready = copy.ready;
        pthread_mutex_unlock(commit_lock);
        if (copy.map_size - copy.ready < PAGE) preallocate_next(log, commit_lock, size, left);
    }
    pthread_mutex_unlock(&log->prealloc_lock);
}
