/* log_sizes.c: the sizes of segments, and of the reserve that can rewrite them. See log.h. */
#include "log/log.h"

#define SEGMENT_SIZE_MIN ((uint64_t)16 << 20)
#define SEGMENTS_TARGET 256u     /* segment size grows to keep about this many segments */
#define SEGMENTS_PER_VOLUME 64u  /* and shrinks to fit this many, so that the reserve holds four */

static uint64_t segment_size_min = SEGMENT_SIZE_MIN;  /* atomic */

vel_status log_segment_size_set(uint64_t size_min) {
    if (!size_min) size_min = SEGMENT_SIZE_MIN;
    if (size_min < LOG_ALLOCATION_MIN || size_min > SEGMENT_SIZE_MAX) return VEL_E_INVALID;
    atomic_set_relaxed(&segment_size_min, size_min);
    return VEL_OK;
}

/* The size of a segment on a large volume. */
static uint64_t usual_size(const vel_log *log) {
    uint64_t size = log_disk_usage(log) / SEGMENTS_TARGET;
    uint64_t least = atomic_get_relaxed(&segment_size_min);
    if (size < least) size = least;
    return size < SEGMENT_SIZE_MAX ? size : SEGMENT_SIZE_MAX;
}

uint64_t log_segment_size(const vel_log *log) {
    log_requires_lock(log);
    uint64_t size = usual_size(log);
    uint64_t most =
        log_disk_usage(log) / SEGMENTS_PER_VOLUME + log_free_space(log) / SEGMENTS_PER_VOLUME;
    if (most < LOG_ALLOCATION_MIN) most = LOG_ALLOCATION_MIN;
    return (size < most ? size : most) & ~(LOG_PAGE - 1);
}

uint64_t log_output_size(const vel_log *log) {
    log_requires_lock(log);
    uint64_t size = log_segment_size(log);
    return size < SEGMENT_SIZE_MAX / 2 ? size : SEGMENT_SIZE_MAX / 2;
}

uint64_t log_merged_size(const vel_log *log) {
    log_requires_lock(log);
    uint64_t size = log_output_size(log), least = atomic_get_relaxed(&segment_size_min);
    return size < least || log->count > 2 * SEGMENTS_TARGET ? size : least;
}

reserve_segments log_reserve_segments(const vel_log *log) {
    log_requires_lock(log);
    uint64_t usual = usual_size(log);
    reserve_segments sizes = {.for_jobs = log->has_queue ? usual : 0};
    if (log_free_space(log) / SEGMENTS_PER_VOLUME >= usual) return sizes;
    sizes.for_deletes = log_segment_size(log);
    for (uint32_t i = 0; i < log->count; i++)
        if (log->list[i]->allocated > sizes.largest) sizes.largest = log->list[i]->allocated;
    return sizes;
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

void log_fit_reserve(vel_log *log, vel_commit_lock *commit_lock) {
    log_measure_free_space(log);
    commit_lock_interleave(commit_lock);
    uint64_t bytes = log_disk_usage(log), live_bytes = live_capacity(log);
    reserve_segments sizes = log_reserve_segments(log);
    commit_lock_release(commit_lock);
    reserve_set_segments(&log->reserve, sizes);
    reserve_fit(&log->reserve, bytes, live_bytes);
}
