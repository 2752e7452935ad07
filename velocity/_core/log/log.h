/* log.h: the write-ahead log, which is also the document store: its segments, appending, syncing
 * and removing files.
 *
 * One segment is active. Its file is preallocated and mapped shared, so an append is a memcpy, and
 * appended data survives a crash of the process. A full segment is sealed: it is synced, truncated
 * to its size and unmapped. The segment list is ordered by sequence number. A compacted segment
 * takes the position of its inputs.
 *
 * All segments ever written form one unbounded logical log. A log address is a position in it, in
 * units of 8 bytes. Addresses are never reused, not even after a torn tail was truncated. An
 * operation keeps its address when compaction rewrites its segment.
 *
 * Threads: the list, the active segment and its tail are guarded by the engine's commit_lock. `map`
 * is read by pinned readers; a segment is removed from it, and closed, only after epoch_wait. The
 * sync leader (`syncs`) works on sealed segments and the active file without commit_lock. A file's
 * contents below a committed tail never change, except for its watermark slots. No batch is
 * suspended while it writes a frame, so the functions that take commit_lock interleave.
 *
 * A running lock-free write may store an earlier frame again (write/lock_free.h). The mapping of a
 * segment with `helpers` is therefore removed or restored only after gate_await_writers.
 *
 * Ordering: `map` and its `count` release the items, and `failed` its cause. A segment is mapped,
 * and `next_address` raised, before a slot or a write buffer publishes an address in it. A reader
 * has acquired that address, so it loads `next_address` relaxed.
 */
#ifndef VEL_LOG_H
#define VEL_LOG_H

#include "base/base.h"
#include "base/commit_lock.h"
#include "base/histogram.h"
#include "log/fence.h"
#include "log/fileio.h"
#include "log/mapped.h"
#include "log/reserve.h"
#include "log/segment.h"
#include "log/segment_file.h"
#include "log/sync_queue.h"

#define LOG_ADDRESS_BITS 53
#define LOG_READ_ONLY 2  /* the value of `failed` in a log that was opened read-only */
#define LOG_PAGE ((uint64_t)4096)
#define LOG_ALLOCATION_MIN ((uint64_t)16 << 10)  /* of a new segment; enough for a tiny database */
#define LOG_PREALLOC_MIN ((uint64_t)64 << 10)  /* bytes */
#define LOG_PREALLOC_MAX ((uint64_t)4 << 20)

/* Addresses from `first` up to the next item's are in this segment. */
typedef struct { uint64_t first; vel_segment *segment; } log_item;
/* The segment map: the segments by address, in list order. New segments are appended in place. Any
 * other change creates a new map. */
typedef struct vel_log_map {
    struct vel_log_map *older;    /* replaced map that a pinned reader may still use */
    uint32_t count, capacity;     /* count: atomic */
    log_item items[];
} vel_log_map;

typedef struct vel_log {
    /* Called by the sync leader after the first sync of a new segment. A segment's contents count
     * as durable only once the manifest lists it; otherwise recovery could not distinguish a lost
     * segment from one that was being created. `unlisted` is the only exception. */
    vel_status (*segment_synced)(void *context, vel_error *error);
    void *context;
    bool writers_wait;        /* sync_writes: a failed sync rolls back the waiting writes */
    /* With sync_writes: synced frames were acknowledged although the manifest could not list their
     * segment (VEL_E_FULL). Recovery finds that segment in the directory. No watermark is written
     * until it is listed; see segment_was_listed. Guarded by `syncs`. */
    bool unlisted;
    vel_log_map *map;         /* atomic; NULL: no segment yet */
    vel_segment **list;       /* by sequence number; the last is active unless it is sealed */
    uint32_t count, capacity;
    vel_segment *active;      /* NULL until the first append after open */
    uint64_t next_id;
    uint64_t next_address;    /* address of the next segment; read relaxed */
    uint64_t seq;             /* last appended sequence number; atomic for readers */
    uint64_t durable_seq;     /* all frames up to this one are on disk; atomic */
    int watermark_slot;
    uint64_t seal_count;      /* segments sealed since open; atomic */
    vel_segment *obsolete;    /* removed from the list; their files are deleted once a manifest
                               * without them is stored. catalog_lock */
    uint64_t obsolete_bytes;  /* total size of their files; commit_lock */
    vel_segment *retired;     /* see retired.h; commit_lock */
    uint64_t retired_bytes;   /* atomic */
    /* If set, manifests keep listing the obsolete segments instead of `replacement`, until the run
     * manifest covers the new segments (checkpoint/checkpoint.h). commit_lock. */
    bool defers_replacement;
    const vel_segment *replacement;
    uint64_t compressed_end;  /* compressed segments lie below this address; commit_lock */
    vel_sync_queue syncs;     /* selects the sync leader, which also seals */
    int64_t synced_at;        /* atomic: when a segment was last synced, in monotonic ns */
    vel_histogram sync_times; /* sync latencies */
    /* Atomic. 1: the failed state, entered after an I/O error that may have lost acknowledged data;
     * the log is read-only until reopened. Or LOG_READ_ONLY. */
    uint32_t failed;
    pthread_mutex_t failure_lock;  /* innermost; only the first failure is recorded */
    int failed_errno;         /* both set before `failed` */
    char failed_text[VEL_WHAT_MAX];
    char full_text[VEL_WHAT_MAX]; /* last failure to grow, "" after a success; commit_lock */
    char unsynced_text[VEL_WHAT_MAX]; /* likewise, the last transient sync failure */
    uint64_t refused_size;    /* size of the frame that caused full_text; commit_lock */
    uint64_t lost_seq;        /* `seq` at the last failed mapped write (mapped.h); commit_lock */
    uint32_t lost_stores;     /* failed mapped writes at that sequence number; commit_lock */
    const vel_directory *directory;
    vel_open_files files;     /* open files of sealed segments */
    vel_reserve reserve;
    /* Held while a file grows. A thread that holds commit_lock may only try-lock it. */
    pthread_mutex_t prealloc_lock;
    reserve_use reserve_use;  /* of the next frame; commit_lock */
    /* Free bytes that preallocation leaves to a cluster node's other engines (atomic), and those
     * that the next frame leaves (commit_lock). See write/disk_full.h. */
    uint64_t floor, frame_floor;
    uint64_t disk_free;       /* bytes, when they were last measured; atomic */
    /* The bytes of all frames since the open, and that count at the last call of log_trim, at the
     * last one that found few writes, and at the last two syncs. commit_lock. */
    uint64_t appended, appended_at_trim, appended_when_quiet, appended_at_sync[2];
    bool has_queue;           /* a collection has been a queue since the open; commit_lock */
    uint64_t bytes_before;    /* disk usage when the active segment was started; commit_lock */
    uint64_t prealloc_requested;  /* the active segment's `ready` at the last request for
                                   * preallocation; commit_lock */
    uint64_t prealloc_id;     /* id reserved for `next`, 0: none; commit_lock */
    vel_segment *next;        /* preallocated; headerless and not in the list; commit_lock */
    const pthread_mutex_t *guard;  /* commit_lock, once the log is visible to other threads */
} vel_log;

/* The first statement of functions that require commit_lock. Checked in debug builds. */
#define log_requires_lock(log) vel_assert(!(log)->guard || mutex_is_held((log)->guard))

VEL_INLINE uint64_t log_address(const vel_segment *s, uint64_t at) {
    return s->first + at / 8;
}
/* The list position of the segment that contains an address. Requires: there is one. */
VEL_INLINE uint32_t log_position(const vel_log_map *map, uint64_t address) {
    uint32_t low = 0;
    for (uint32_t count = atomic_get_acquire(&map->count); count > 1;) {
        uint32_t half = count / 2;
        low = map->items[low + half].first <= address ? low + half : low;
        count -= half;
    }
    return low;
}
VEL_INLINE vel_segment *log_segment(const vel_log *log, uint64_t address) {
    const vel_log_map *map = atomic_get_acquire(&log->map);
    return map->items[log_position(map, address)].segment;
}

/* The end of the log: all existing operations have lower addresses, and no future one does.
 * Requires commit_lock. */
VEL_INLINE uint64_t log_end_address(const vel_log *log) {
    log_requires_lock(log);
    return log->active ? log_address(log->active, log->active->tail) : log->next_address;
}

VEL_INLINE void log_end_deferral(vel_log *log, vel_commit_lock *commit_lock) {
    commit_lock_interleave(commit_lock);
    log->defers_replacement = false;
    log->replacement = NULL;
    commit_lock_release(commit_lock);
}

/* With a NULL directory the log has no files, only counters. The caller retains ownership of
 * `directory`. Returns VEL_OK or VEL_E_NOMEM. */
vel_status log_open(vel_log *log, const vel_directory *directory);
/* Close the files and free the memory. Does not sync. */
void log_close(vel_log *log);

/* Assign an address to a segment that was found after the others, unless it has a valid one. */
void log_assign_address(vel_log *log, vel_segment *s);
/* Add a segment at the end of the list. The log then owns it. VEL_OK or VEL_E_NOMEM. */
vel_status log_add_segment(vel_log *log, vel_segment *s);
/* Replace list[from, to) with `with` (may be NULL). The removed segments stay open and belong to
 * the caller. Requires: no pinned reader has an address that the replacement drops. Returns VEL_OK
 * or VEL_E_NOMEM. */
vel_status log_replace_segments(vel_log *log, uint32_t from, uint32_t to, vel_segment *with);
/* Publish a segment map with these items, regardless of the list. VEL_OK or VEL_E_NOMEM. */
vel_status log_map_items(vel_log *log, const log_item *items, uint32_t count);
/* Replace the entire list, as log_replace_segments does. */
vel_status log_set_segments(vel_log *log, vel_segment *const *list, uint32_t count);
/* Take the replaced segment maps. Free them with log_maps_free after epoch_wait. */
vel_log_map *log_take_old_maps(vel_log *log);
void log_maps_free(vel_log_map *map);
/* Free a segment that is in no list, and remove its file. Avoid calling it under commit_lock:
 * closing a removed file frees its blocks, which can be slow. */
void log_segment_drop(const vel_log *log, vel_segment *s);

/* The slow path of log_begin, for when too little space is preallocated or the fence is due. */
vel_status log_reserve(vel_log *log, uint64_t size, bool nonblock, uint8_t **to,
                       vel_error *error);
/* The bytes to keep preallocated past the tail: none while the log is small, then an eighth of its
 * size or as many as were written since it was quiet, whichever is less, within LOG_PREALLOC_MIN
 * and LOG_PREALLOC_MAX. Requires commit_lock. */
VEL_INLINE uint64_t log_prealloc_size(const vel_log *log) {
    log_requires_lock(log);
    uint64_t size = (log->bytes_before + log->active->tail) / 8;
    uint64_t recent = log->appended - log->appended_when_quiet;
    if (size < LOG_PREALLOC_MIN / 4) return 0;
    if (size > recent) size = recent;
    if (size < LOG_PREALLOC_MIN) return LOG_PREALLOC_MIN;
    return size < LOG_PREALLOC_MAX ? size : LOG_PREALLOC_MAX;
}
/* Whether log_begin has space for a frame without a system call. Requires commit_lock. */
VEL_INLINE bool log_has_space(const vel_log *log, uint64_t size) {
    log_requires_lock(log);
    return log->active && log->active->tail + size <= log->active->ready;
}
/* Reserve space for a frame of `size` bytes at *to, in preallocated mapped memory. Starts a new
 * segment if the active one is full. Returns VEL_LOG_FULL while log_preallocate is running or too
 * many segments wait to be sealed, and with `nonblock` instead of making a system call that can
 * block. On error nothing has changed. Requires commit_lock. */
VEL_INLINE vel_status log_begin(vel_log *log, uint64_t size, bool nonblock, uint8_t **to,
                                vel_error *error) {
    log_requires_lock(log);
    if (vel_unlikely(!log_has_space(log, size) || !fence_is_current(log->directory)))
        return log_reserve(log, size, nonblock, to, error);
    *to = log->active->map + log->active->tail;
    return VEL_OK;
}
/* The slow path of log_check_stored, after a failed mapped write or a pause. */
vel_status log_recover_store(vel_log *log, vel_error *error);
/* Check that the frame written at the address from log_begin, which the caller has sealed with
 * seq + 1, reached the file before a successor could read it. A mapped write can fail on a full
 * disk (mapped.h). Returns VEL_OK; VEL_LOG_FULL: retry from log_begin; VEL_E_IO; or VEL_E_FAILED.
 * Requires commit_lock. */
VEL_INLINE vel_status log_check_stored(vel_log *log, vel_error *error) {
    log_requires_lock(log);
    bool stored = !mapped_lost(log->active->map) && fence_is_current(log->directory);
    return vel_likely(stored) ? VEL_OK : log_recover_store(log, error);
}
/* Commit `count` stored frames of `size` bytes in total: advance the tail and the sequence number.
 * Requires commit_lock. */
VEL_INLINE void log_end(vel_log *log, uint64_t size, uint64_t count) {
    log_requires_lock(log);
    log->active->tail += size;
    log->appended += size;
    vel_assert(log->active->tail <= log->active->ready);
    log->active->last_seq = log->seq + count;
    atomic_set_release(&log->seq, log->seq + count);
}
/* The lag (segment.h) of the frame `seq`, if it is written now. Takes no lock. */
VEL_INLINE uint32_t log_lag(const vel_log *log, uint64_t seq) {
    uint64_t lag = seq - atomic_get_relaxed(&log->durable_seq);
    return lag < FRAME_LAG_MAX ? (uint32_t)lag : FRAME_LAG_MAX;
}

/* After a failure to grow, use a temporary file to test whether the disk has space again, and clear
 * full_text if so. Returns false while it is full. Requires: commit_lock is not held. */
bool log_probe_space(vel_log *log, vel_commit_lock *commit_lock);

/* Whether log_preallocate should be called now. Returns true once per shortage. Requires
 * commit_lock. */
VEL_INLINE bool log_needs_prealloc(vel_log *log) {
    log_requires_lock(log);
    const vel_segment *s = log->active;
    if (vel_likely(!s || s->ready - s->tail > log_prealloc_size(log) / 2)) return false;
    if (log->prealloc_requested == s->ready) return false;
    log->prealloc_requested = s->ready;
    return true;
}
/* Preallocate space in the active segment, and the next segment, so that appends need no system
 * call. Errors are ignored; the append that needs the space reports them. Requires: commit_lock is
 * not held. */
void log_preallocate(vel_log *log, vel_commit_lock *commit_lock);
/* Like log_preallocate, for one large frame, whose pages it also faults in. */
void log_prepare_frame(vel_log *log, vel_commit_lock *commit_lock, uint64_t size);
/* If little was written since the last call, free the space that was preallocated for more, and
 * return true. Requires: commit_lock is not held. */
bool log_trim(vel_log *log, vel_commit_lock *commit_lock);
/* Resize the reserve for the log's current size. Requires: commit_lock is not held. */
void log_fit_reserve(vel_log *log, vel_commit_lock *commit_lock);
/* Wait for a running log_preallocate to finish. Requires: commit_lock is not held. */
void log_prealloc_wait(vel_log *log);
/* After VEL_LOG_FULL, wait until log_begin may be retried. Requires: commit_lock is not held. */
vel_status log_wait_space(vel_log *log, vel_commit_lock *commit_lock, vel_error *error);
/* Allocate an id for a file other than the next active segment. This drops a preallocated segment,
 * because later segments must have higher ids. */
uint64_t log_take_id(vel_log *log, vel_commit_lock *commit_lock);
/* Remove the preallocated segment. Requires: commit_lock is not held. */
void log_drop_next(vel_log *log, vel_commit_lock *commit_lock);

/* Make all frames up to `seq` durable, with group commit: one caller becomes the sync leader, and
 * the others wait for it. A failure that is not transient puts the log into the failed state. Takes
 * commit_lock briefly. Call without the GIL. */
vel_status log_sync(vel_log *log, vel_commit_lock *commit_lock, uint64_t seq, vel_error *error);
/* Like log_sync, for all frames appended so far. */
vel_status log_sync_all(vel_log *log, vel_commit_lock *commit_lock, vel_error *error);
/* Retry listing the `unlisted` segments in the manifest. Requires: commit_lock is not held. */
void log_retry_listing(vel_log *log, vel_commit_lock *commit_lock);
/* Check that the manifest and the newest segment (with `all`, every segment) still exist in the
 * open directory, and that this process still owns it. Returns VEL_OK or VEL_E_IO. */
vel_status log_check_exists(const vel_log *log, vel_commit_lock *commit_lock, bool all,
                            vel_error *error);
/* Like log_check_exists, for the segments only. Requires commit_lock. */
vel_status log_check_segments(const vel_log *log, bool all, vel_error *error);
/* Sync, truncate and unmap the full segments, and with `all` also the active one. Requires:
 * commit_lock is not held. */
vel_status log_seal(vel_log *log, vel_commit_lock *commit_lock, bool all, vel_error *error);
/* Roll the log: the next frame starts a new segment. Requires commit_lock. */
void log_roll(vel_log *log);

/* After a failed sync in sync_writes mode, erase the frames that are not known to be durable, so
 * that reopening does not resurrect rejected writes. Requires: commit_lock, and the log is in the
 * failed state. */
void log_discard(vel_log *log);
/* Enter the failed state if fence_check fails. Returns VEL_OK or VEL_E_FAILED. */
vel_status log_check_owner(vel_log *log, vel_error *error);
/* Enter the failed state. */
void log_fail(vel_log *log, const vel_error *error);
/* Reject all further writes. */
void log_set_read_only(vel_log *log);
/* The error for a write to a failed or read-only log: VEL_E_FAILED with the cause, or
 * VEL_E_READ_ONLY. Requires: `failed` is set. */
vel_status log_refuse(const vel_log *log, vel_error *error);
/* The total size of the segment files, including obsolete ones. Requires commit_lock. */
uint64_t log_disk_usage(const vel_log *log);
/* Measure the free space of the file system, which the sizes below depend on. */
VEL_INLINE void log_measure_free_space(vel_log *log) {
    atomic_set_relaxed(&log->disk_free, file_system_free(log->directory->fd));
}
VEL_INLINE uint64_t log_free_space(const vel_log *log) {
    return atomic_get_relaxed(&log->disk_free);
}
/* The sizes that the reserve provides for. Requires commit_lock. */
reserve_segments log_reserve_segments(const vel_log *log);
/* The largest output of compaction with several inputs. Requires commit_lock. */
uint64_t log_output_size(const vel_log *log);
/* The size at which a segment is full. Requires commit_lock. */
uint64_t log_segment_size(const vel_log *log);
/* Adjacent segments are merged if their total size is at most this. The limit is low until there
 * are many files, to reduce write amplification. Requires commit_lock. */
uint64_t log_merged_size(const vel_log *log);
/* For tests: set the minimum segment size of every log in the process, so that a few writes fill
 * several segments; 0: the default (16 MiB). VEL_E_INVALID if it is below a segment's initial
 * allocation (16 KiB) or above SEGMENT_SIZE_MAX. */
vel_status log_segment_size_set(uint64_t size_min);

#endif
