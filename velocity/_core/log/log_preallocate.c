/* log_preallocate.c: room for the next frame: files of segments, allocated and zeroed ahead of
 * need. See log.h. */
#include "log/log.h"

#include <fcntl.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/random.h>
#endif

#include "log/manifest.h"

#define SEGMENT_SIZE_MIN ((uint64_t)16 << 20)
#define SEGMENTS_WISHED 256u             /* segments grow so that about this many hold the data */
#define CHUNK_MIN ((uint64_t)16 << 10)   /* a database of a few documents takes one of these */
#define CHUNK_MAX ((uint64_t)4 << 20)
#define READY_AHEAD ((uint64_t)256 << 10)
#define PAGE ((uint64_t)4096)
#define PIECE_LARGE ((uint32_t)64 << 10)
#define LEFT_MAX ((uint64_t)256 << 10)
#define PROBE_MAX ((uint64_t)1 << 20)
#define STORES_MAX 3u                    /* attempts to store one frame through the mapping */

static uint64_t random_u64(void) {
    uint64_t v = 0;
#ifdef __linux__
    if (getrandom(&v, sizeof v, 0) == (ssize_t)sizeof v) return v;
    return (uint64_t)clock_wall_ns() * 0x9E3779B97F4A7C15u ^ (uint64_t)getpid();
#else
    arc4random_buf(&v, sizeof v);
    return v;
#endif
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
    uint64_t size = log->count > 2 * SEGMENTS_WISHED ? log_segment_size(log)
                                                     : atomic_get_relaxed(&segment_size_min);
    return size < SEGMENT_SIZE_MAX / 2 ? size : SEGMENT_SIZE_MAX / 2;
}

uint64_t log_segment_size(const vel_log *log) {
    log_requires_lock(log);
    uint64_t wished = log_disk_usage(log) / SEGMENTS_WISHED;
    uint64_t least = atomic_get_relaxed(&segment_size_min);
    if (wished < least) wished = least;
    return (wished < SEGMENT_SIZE_MAX ? wished : SEGMENT_SIZE_MAX) & ~(PAGE - 1);
}

/* --- appending -------------------------------------------------------------------------------- */

/* Write zeros up to `needed` and some more. A first store to a block that was only allocated costs
 * two page faults and a journal entry at the next sync (measured 3.9 us a page, against 1.8 with
 * the zeros). Linux takes what is written at once, and lies aligned, for one page: one fault, but
 * all of it is written again by the sync after a store to any part. So pieces are small where each
 * write is synced, and large elsewhere; but a sync in between makes each 4 KiB of a piece cost a
 * fault, so that more than 64 KiB is no gain. */
static vel_status segment_make_ready(vel_segment *s, uint64_t needed, vel_error *error) {
    static const uint8_t zeros[PIECE_LARGE];
    uint64_t end = s->ready + READY_AHEAD;
    if (end < needed) end = needed;
    if (end > s->allocated) end = s->allocated;
    while (s->ready < end) {
        uint64_t size = s->chunk - s->ready % s->chunk;
        if (size > end - s->ready) size = end - s->ready;
        vel_status status = file_write(s->fd, s->path, s->ready, zeros, size, error);
        /* What is needed now may fit on a disk that is all but full. */
        if (status) return s->ready < needed ? status : VEL_OK;
        s->ready += size;
    }
    return VEL_OK;
}

/* Bytes of the disk that the log leaves free: compaction gives files back only after it has stored
 * a manifest. Nothing in a small database. Requires commit_lock. */
static uint64_t bytes_left(const vel_log *log) {
    log_requires_lock(log);
    uint64_t left = (log->bytes_before + (log->active ? log->active->tail : 0)) / 64;
    return left < LEFT_MAX ? left : LEFT_MAX;
}

/* The same for what the next frame cannot do without: a delete may fill the disk. */
static uint64_t bytes_left_at_least(const vel_log *log) {
    return log->frees_space ? 0 : bytes_left(log);
}

/* Blocks for the file up to `end`, with `left` bytes free on the disk after it. */
static vel_status segment_allocate(vel_segment *s, uint64_t end, uint64_t left, vel_error *error) {
    uint64_t from = s->allocated, size = end - from;
    if (left && file_system_free(s->fd) < size + left)
        return file_fail(error, ENOSPC, s->path, "grow the log by %llu bytes",
                         (unsigned long long)size);
    vel_status status = file_allocate(s->fd, s->path, from, size, error);
    if (!status) s->allocated = end;
    return status;
}

/* A file for a segment that may grow to map_size, `wanted` bytes of it ready. It has no header:
 * until it gets one it counts as never begun. */
static vel_status segment_create(const vel_log *log, uint64_t id, uint64_t map_size,
                                 uint64_t wanted, uint64_t left, vel_segment **out,
                                 vel_error *error) {
    vel_segment *s = calloc(1, sizeof *s);
    if (!s) return VEL_E_NOMEM;
    s->fd = -1;
    s->id = id;
    s->kind = SEGMENT_LOG;
    s->salt = random_u64();
    s->map_size = map_size;
    s->chunk = log->writers_wait ? (uint32_t)PAGE : PIECE_LARGE;
    s->tail = SEGMENT_HEADER_SIZE;
    segment_name(s->path, sizeof s->path, log->directory, s->id, "seg");
    /* In a directory that was emptied it would look like what is left of a database. */
    vel_status status = manifest_check_exists(log->directory, error);
    if (!status)
        status = file_open(log->directory, s->path, O_RDWR | O_CREAT | O_EXCL, &s->fd, error);
    if (!status) segment_opened(s);
    if (!status)
        status = segment_allocate(s, wanted > CHUNK_MIN ? wanted : CHUNK_MIN, left, error);
    if (!status) status = segment_make_ready(s, wanted, error);
    if (!status) status = file_map(s->fd, s->path, s->map_size, &s->map, error);
    if (!status) *out = s;
    else log_segment_drop(log, s);
    return status;
}

/* A new active segment with room for at least one frame of `size` bytes. Requires prealloc_lock. */
static vel_status segment_begin(vel_log *log, uint64_t size, vel_error *error) {
    uint64_t wanted = (SEGMENT_HEADER_SIZE + size + PAGE - 1) & ~(PAGE - 1);
    vel_segment *s = log->next;
    vel_status status = VEL_OK;
    if (s && s->ready < wanted) {
        log_segment_drop(log, s);  /* one with a lower id must not be left behind */
        s = log->next = NULL;
        log->prealloc_id = 0;
    }
    if (!s) {
        uint64_t usual = log_segment_size(log);
        /* A file that cannot be removed after a failure keeps its id; recovery removes it. */
        uint64_t id = log->next_id++;
        status = segment_create(log, id, usual > wanted ? usual : wanted, wanted,
                                bytes_left_at_least(log), &s, error);
        if (status) return status;
    }
    log->bytes_before = log_disk_usage(log);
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
    log->next_address += s->map_size / 8;
    log->next = NULL;
    log->prealloc_id = log->prealloc_requested = 0;
    log->active = s;
    log->watermark_slot = 0;
    return VEL_OK;
}

/* Preallocate so that [tail, tail + size) has blocks: a store to
 * the mapping must never meet a full disk. */
static vel_status segment_grow(const vel_log *log, uint64_t size, vel_error *error) {
    vel_segment *s = log->active;
    uint64_t needed = (s->tail + size + PAGE - 1) & ~(PAGE - 1);
    if (needed <= s->allocated) return segment_make_ready(s, needed, error);
    uint64_t chunk = (s->allocated / 4 + PAGE - 1) & ~(PAGE - 1);
    if (chunk < CHUNK_MIN) chunk = CHUNK_MIN;
    uint64_t wanted = s->allocated + (chunk < CHUNK_MAX ? chunk : CHUNK_MAX);
    if (wanted < needed) wanted = needed;
    if (wanted > s->map_size) wanted = s->map_size;
    vel_status status = segment_allocate(s, wanted, bytes_left(log), error);
    /* The last blocks of a nearly full disk. */
    if (status && (wanted > needed || log->frees_space))
        status = segment_allocate(s, needed, bytes_left_at_least(log), error);
    return status ? status : segment_make_ready(s, needed, error);
}

/* Whether the files of full segments are as many as may be open: they stay so until they are
 * synced. Requires commit_lock. */
static bool seals_first(const vel_log *log) {
    log_requires_lock(log);
    uint32_t limit = log->files.limit;
    return log->count >= limit && !log->list[log->count - limit]->sealed;
}

vel_status log_reserve(vel_log *log, uint64_t size, bool nonblock, uint8_t **to,
                       vel_error *error) {
    if (size > SEGMENT_SIZE_MAX - SEGMENT_HEADER_SIZE)
        return vel_fail(error, VEL_E_TOO_LARGE, 0, NULL, 0, "a batch of %llu bytes is larger than "
                        "a log segment may be (1 GiB); split it", (unsigned long long)size);
    if (nonblock) return VEL_BUSY;
    vel_segment *s = log->active;
    bool begins = !s || s->tail + size > s->map_size;
    if (begins && seals_first(log)) return VEL_BUSY;
    if (pthread_mutex_trylock(&log->prealloc_lock)) return VEL_BUSY;
    vel_status status;
    if (begins) status = segment_begin(log, size, error);
    else status = segment_grow(log, size, error);
    pthread_mutex_unlock(&log->prealloc_lock);
    /* The disk accepts write calls, but not stores to the same pages. */
    if (!status && log->lost_seq == log->seq && log->lost_stores >= STORES_MAX) {
        log->lost_stores = 0;
        status = file_fail(error, ENOSPC, log->active->path, "write to the log's mapped file");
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

vel_status log_store_again(vel_log *log, vel_error *error) {
    vel_segment *s = log->active;
    uint64_t bytes = 0;
    vel_status status = file_map_again(s->fd, s->path, s->map_size, s->map, error);
    if (!status) status = file_size(s->fd, s->path, &bytes, error);
    if (!status && bytes < s->tail)
        status = vel_fail(error, VEL_E_IO, EIO, s->path, 0,
                          "the log was cut short by another program while it was open");
    if (status) {
        log_fail(log, error);
        return status;
    }
    /* So that room is made by calls before the next store: they say why there is none. */
    s->ready = s->tail;
    log->lost_stores = log->lost_seq == log->seq ? log->lost_stores + 1 : 1;
    log->lost_seq = log->seq;
    return VEL_BUSY;
}

bool log_probe_space(vel_log *log, pthread_mutex_t *commit_lock) {
    vel_segment *probe = NULL;
    pthread_mutex_lock(&log->prealloc_lock);  /* no writer competes with the probe for space */
    pthread_mutex_lock(commit_lock);
    bool full = log->full_text[0];
    uint64_t id = full ? log->next_id++ : 0, left = bytes_left(log);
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

/* --- ahead of need ---------------------------------------------------------------------------- */

void log_prealloc_wait(vel_log *log) {
    pthread_mutex_lock(&log->prealloc_lock);
    pthread_mutex_unlock(&log->prealloc_lock);
}

vel_status log_wait_space(vel_log *log, pthread_mutex_t *commit_lock, vel_error *error) {
    log_prealloc_wait(log);
    pthread_mutex_lock(commit_lock);
    bool seals = seals_first(log);
    pthread_mutex_unlock(commit_lock);
    return seals ? log_seal(log, commit_lock, false, error) : VEL_OK;
}

/* Remove the prepared segment, and take as many ids as told: returns the first. */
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

/* Grow a copy of the active segment's record; the file is the same. */
static bool preallocate_active(vel_segment *s, uint64_t size, uint64_t left) {
    uint64_t end = s->ready + size;
    if (end > s->map_size) end = s->map_size;
    end &= ~(PAGE - 1);
    if (end > s->allocated && segment_allocate(s, end, left, NULL)) return false;
    return s->ready >= end || !segment_make_ready(s, end, NULL);
}

static void next_prepare(vel_log *log, pthread_mutex_t *commit_lock, uint64_t size,
                         uint64_t left) {
    vel_segment *next = NULL;
    pthread_mutex_lock(commit_lock);
    bool wanted = !log->prealloc_id && log->active;
    uint64_t id = log->next_id, map_size = log_segment_size(log);
    if (size > map_size) size = map_size;
    if (wanted) log->prealloc_id = log->next_id++;
    pthread_mutex_unlock(commit_lock);
    if (!wanted) return;
    bool made = !segment_create(log, id, map_size, size & ~(PAGE - 1), left, &next, NULL);
    pthread_mutex_lock(commit_lock);
    log->next = next;
    if (!made) log->prealloc_id = 0;
    pthread_mutex_unlock(commit_lock);
}

void log_trim(vel_log *log, pthread_mutex_t *commit_lock) {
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
    /* Writers go on in what is left. A file that could not be cut is cut when it is sealed. */
    if (trims) (void)file_truncate(s->fd, s->path, end, NULL);
    pthread_mutex_unlock(&log->prealloc_lock);
}

void log_preallocate(vel_log *log, pthread_mutex_t *commit_lock) {
    pthread_mutex_lock(&log->prealloc_lock);
    pthread_mutex_lock(commit_lock);
    vel_segment *s = log->active, copy;
    uint64_t size = s ? log_prealloc_size(log) : 0, left = bytes_left(log);
    if (s) {  /* but for `synced`, which is the syncing thread's */
        copy = (vel_segment){.fd = s->fd, .map_size = s->map_size, .allocated = s->allocated,
                             .ready = s->ready, .chunk = s->chunk};
        memcpy(copy.path, s->path, sizeof copy.path);
    }
    pthread_mutex_unlock(commit_lock);
    /* prealloc_lock keeps the segment from being sealed, and its file from growing otherwise. */
    if (size && !atomic_get_acquire(&log->failed) && preallocate_active(&copy, size, left)) {
        pthread_mutex_lock(commit_lock);
        s->allocated = copy.allocated;
        s->ready = copy.ready;
        pthread_mutex_unlock(commit_lock);
        if (copy.map_size - copy.ready < PAGE) next_prepare(log, commit_lock, size, left);
    }
    pthread_mutex_unlock(&log->prealloc_lock);
}
