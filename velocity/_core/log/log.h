/* log.h: the append-only log: its segments, appending to it, syncing it, removing its files.
 *
 * One segment is active. Its file is preallocated and mapped shared, so appending is a memcpy, and
 * what was appended survives the process. A full segment is sealed: it is synced, cut to its size
 * and unmapped. The list is in the order of sequences. A compacted segment takes the place of those
 * that it replaces.
 *
 * All segments ever written are parts of one endless log. An address is a place in it, in units of
 * 8 bytes. It is never given out twice, also not after a torn tail was cut off. A location is the
 * address of an operation. It stays the same when compaction rewrites the segment.
 *
 * Threads: the list, the active segment and its tail are guarded by the engine's commit_lock.
 * `map` is read by pinned readers; a segment leaves it, and is closed, only after epoch_wait.
 * The thread that syncs holds `syncing`, and works on sealed segments and the active file without
 * commit_lock. A file's content below a committed tail never changes, but for its watermark slots.
 */
#ifndef VEL_LOG_H
#define VEL_LOG_H

#include "base/base.h"
#include "base/histogram.h"
#include "log/fileio.h"
#include "log/mapped.h"
#include "log/segment.h"
#include "log/segment_file.h"
#include "log/sync_queue.h"

#define LOG_ADDRESS_BITS 53
#define LOG_READ_ONLY 2  /* `failed` of a log that was opened to be read */
#define LOG_PREALLOC_MIN ((uint64_t)64 << 10)  /* bytes */
#define LOG_PREALLOC_MAX ((uint64_t)4 << 20)

/* Addresses from `first` on are in this segment, up to the next item. */
typedef struct { uint64_t first; vel_segment *segment; } log_item;
/* The segments by their addresses, in the order of the list. New segments are added in place. Any
 * other change makes a new map. */
typedef struct vel_log_map {
    struct vel_log_map *older;    /* that a pinned reader may still use */
    uint32_t count, capacity;     /* count: atomic */
    log_item items[];
} vel_log_map;

typedef struct vel_log {
    /* The thread that syncs calls this after the first sync of a new segment. The contents of a
     * segment count as durable only when the manifest lists it. Otherwise recovery could not tell a
     * lost segment from one that was just being made. `unlisted` is the one exception. */
    vel_status (*segment_synced)(void *context, vel_error *error);
    void *context;
    bool writers_wait;        /* sync_writes: a failed sync undoes the writes that wait for it */
    /* With sync_writes: synced frames were acknowledged although the manifest could not list their
     * segment (VEL_E_FULL). Recovery finds it in the directory. No watermark is written until it is
     * listed, see segment_was_listed. Guarded by `syncs`. */
    bool unlisted;
    vel_log_map *map;         /* atomic; NULL: no segment yet */
    vel_segment **list;       /* in sequence order; the last is active when it is not sealed */
    uint32_t count, capacity;
    vel_segment *active;      /* NULL until the first append after open */
    uint64_t next_id;
    uint64_t next_address;    /* of the next segment */
    uint64_t seq;             /* last appended; atomic for readers */
    uint64_t durable_seq;     /* everything up to it is on disk; atomic */
    int watermark_slot;
    uint64_t seal_count;      /* segments sealed since open; atomic */
    vel_segment *obsolete;    /* not in the list any more; their files are removed after a manifest
                               * without them was stored. catalog_lock */
    uint64_t obsolete_bytes;  /* of their files; commit_lock */
    /* Manifests go on to list those, and not `replacement`, until the runs are listed for the new
     * segments (checkpoint/checkpoint.h). commit_lock. */
    bool defers_replacement;
    const vel_segment *replacement;
    uint64_t compressed_end;      /* no address from here on is in a packed segment; commit_lock */
    vel_sync_queue syncs;     /* decides which thread syncs or seals */
    vel_histogram sync_times;     /* of syncs */
    /* Atomic: an I/O failure that may have lost acknowledged data: read-only until reopened. Or
     * LOG_READ_ONLY. */
    uint32_t failed;
    int failed_errno;         /* both set before `failed` */
    char failed_text[VEL_WHAT_MAX];
    char full_text[VEL_WHAT_MAX]; /* last failure to grow, "" after a success; commit_lock */
    char unsynced_text[VEL_WHAT_MAX]; /* likewise, to sync, when it was one that passes */
    uint64_t refused_size;    /* bytes of the frame that full_text is about; commit_lock */
    uint64_t lost_seq;        /* `seq` when a store was last lost (mapped.h); commit_lock */
    uint32_t lost_stores;     /* how many were lost at that sequence; commit_lock */
    const vel_directory *directory;
    vel_open_files files;     /* of sealed segments */
    /* Held while files grow; one that holds commit_lock only tries it. */
    pthread_mutex_t prealloc_lock;
    bool frees_space;          /* the next frame only deletes: it may fill the disk; commit_lock */
    uint64_t bytes_before;    /* of the files when the active segment was begun; commit_lock */
    uint64_t prealloc_requested;     /* active segment's `ready` when more was asked for;
                                      * commit_lock */
    uint64_t prealloc_id;        /* of a segment prepared or being prepared, 0: none; commit_lock */
    vel_segment *next;        /* prepared: without a header, not in the list; commit_lock */
    const pthread_mutex_t *guard;  /* commit_lock, once other threads may know the log */
} vel_log;

/* Stands first in functions that require commit_lock. Debug builds check it. */
#define log_requires_lock(log) vel_assert(!(log)->guard || mutex_is_held((log)->guard))

VEL_INLINE uint64_t log_address(const vel_segment *s, uint64_t at) {
    return s->first + at / 8;
}
/* The position in the list of the segment that has a location. Requires: there is one. */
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

/* The end of the log: all operations so far lie below it, and no later one does. Requires
 * commit_lock. */
VEL_INLINE uint64_t log_end_address(const vel_log *log) {
    log_requires_lock(log);
    return log->active ? log_address(log->active, log->active->tail) : log->next_address;
}

VEL_INLINE void log_end_deferral(vel_log *log, pthread_mutex_t *commit_lock) {
    pthread_mutex_lock(commit_lock);
    log->defers_replacement = false;
    log->replacement = NULL;
    pthread_mutex_unlock(commit_lock);
}

/* NULL directory: no files, only numbers. `directory` stays the caller's. VEL_OK or VEL_E_NOMEM. */
vel_status log_open(vel_log *log, const vel_directory *directory);
/* Closes files and frees; syncs nothing. */
void log_close(vel_log *log);

/* Give an address to a segment that was found behind the others, if it has none that fits. */
void log_assign_address(vel_log *log, vel_segment *s);
/* Add a segment at the end of the list. The log then owns it. VEL_OK or VEL_E_NOMEM. */
vel_status log_add_segment(vel_log *log, vel_segment *s);
/* Take list[from, to) out and put `with` (may be NULL) there. The removed ones are the caller's,
 * and stay open. Requires: no pinned reader has a location that goes. VEL_OK or VEL_E_NOMEM. */
vel_status log_replace_segments(vel_log *log, uint32_t from, uint32_t to, vel_segment *with);
/* Find locations by these items from now on, whatever is in the list. VEL_OK or VEL_E_NOMEM. */
vel_status log_map_items(vel_log *log, const log_item *items, uint32_t count);
/* Replace the whole list, as log_replace_segments does. */
vel_status log_set_segments(vel_log *log, vel_segment *const *list, uint32_t count);
/* Take the maps that were replaced. Free them by log_maps_free after epoch_wait. */
vel_log_map *log_take_old_maps(vel_log *log);
void log_maps_free(vel_log_map *map);
/* Free a segment that is in no list, and remove its file. Avoid calling it under commit_lock:
 * closing a removed file gives its blocks back, which may take long. */
void log_segment_drop(const vel_log *log, vel_segment *s);

/* The slow part of log_begin, for when too little room is ready. */
vel_status log_reserve(vel_log *log, uint64_t size, bool nonblock, uint8_t **to,
                       vel_error *error);
/* Bytes that should be ready beyond the tail: nothing while there is little in the log, then an
 * eighth of it. Requires commit_lock. */
VEL_INLINE uint64_t log_prealloc_size(const vel_log *log) {
    log_requires_lock(log);
    uint64_t size = (log->bytes_before + log->active->tail) / 8;
    if (size < LOG_PREALLOC_MIN) return size < LOG_PREALLOC_MIN / 4 ? 0 : LOG_PREALLOC_MIN;
    return size < LOG_PREALLOC_MAX ? size : LOG_PREALLOC_MAX;
}
/* Make room for a frame of `size` bytes at *to, in preallocated mapped memory. It begins a new
 * segment when the active one is full. With `nonblock` it returns VEL_BUSY instead of making a
 * system call that can wait. It returns VEL_BUSY in any case while log_preallocate is at work, or
 * while too many files wait to be sealed: then call log_wait_space. Errors leave everything as it
 * was.
 * Requires commit_lock. */
VEL_INLINE vel_status log_begin(vel_log *log, uint64_t size, bool nonblock, uint8_t **to,
                                vel_error *error) {
    log_requires_lock(log);
    const vel_segment *s = log->active;
    if (vel_unlikely(!s || s->tail + size > s->ready))
        return log_reserve(log, size, nonblock, to, error);
    *to = s->map + s->tail;
    return VEL_OK;
}
/* log_check_stored when something was lost. */
vel_status log_store_again(vel_log *log, vel_error *error);
/* Whether the frame at log_begin's place, which the caller has sealed with seq + 1, reached the
 * file: a full disk may have refused it (mapped.h). VEL_OK; VEL_BUSY: begin again; VEL_E_IO.
 * Requires commit_lock. */
VEL_INLINE vel_status log_check_stored(vel_log *log, vel_error *error) {
    log_requires_lock(log);
    return mapped_lost(log->active->map) ? log_store_again(log, error) : VEL_OK;
}
/* Count that frame in. Requires commit_lock. */
VEL_INLINE void log_end(vel_log *log, uint64_t size) {
    log_requires_lock(log);
    log->active->tail += size;
    vel_assert(log->active->tail <= log->active->ready);
    log->active->last_seq = log->seq + 1;
    atomic_set_release(&log->seq, log->seq + 1);
}

/* After a failure to grow: test with a temporary file whether the disk has room again, and clear
 * full_text if so. Returns false while it has none. Requires not commit_lock. */
bool log_probe_space(vel_log *log, pthread_mutex_t *commit_lock);

/* Whether log_preallocate should be called now; says so once for each need. Requires
 * commit_lock. */
VEL_INLINE bool log_needs_prealloc(vel_log *log) {
    log_requires_lock(log);
    const vel_segment *s = log->active;
    if (vel_likely(!s || s->ready - s->tail > log_prealloc_size(log) / 2)) return false;
    if (log->prealloc_requested == s->ready) return false;
    log->prealloc_requested = s->ready;
    return true;
}
/* Grow the active segment's file ahead of need, and prepare the segment that comes after it, so
 * that appending meets no system call. A failure is left for the append that needs the room.
 * Requires not commit_lock. */
void log_preallocate(vel_log *log, pthread_mutex_t *commit_lock);
/* Give back what was made ready and is not being used. Requires not commit_lock. */
void log_trim(vel_log *log, pthread_mutex_t *commit_lock);
/* Wait for log_preallocate to be done. Requires not commit_lock. */
void log_prealloc_wait(vel_log *log);
/* After VEL_BUSY: wait until log_begin may be tried again. Requires not commit_lock. */
vel_status log_wait_space(vel_log *log, pthread_mutex_t *commit_lock, vel_error *error);
/* Take an id for a file that is no log segment. This drops a prepared segment, because later
 * segments must have higher ids. */
uint64_t log_take_id(vel_log *log, pthread_mutex_t *commit_lock);
/* Remove the prepared segment. Requires not commit_lock. */
void log_drop_next(vel_log *log, pthread_mutex_t *commit_lock);

/* Make everything up to `seq` durable. One caller syncs, and the others wait for it. A failure
 * latches `failed`. Takes `syncing`, and `commit_lock` briefly. Without the GIL. */
vel_status log_sync(vel_log *log, pthread_mutex_t *commit_lock, uint64_t seq, vel_error *error);
/* The same for everything appended so far. */
vel_status log_sync_all(vel_log *log, pthread_mutex_t *commit_lock, vel_error *error);
/* Try again to list segments that are `unlisted`. Requires not commit_lock. */
void log_retry_listing(vel_log *log, pthread_mutex_t *commit_lock);
/* Whether the manifest and the newest segment, or all, are still in the directory in which they are
 * open: VEL_OK, or VEL_E_IO with ENOENT. */
vel_status log_check_exists(const vel_log *log, pthread_mutex_t *commit_lock, bool all,
                            vel_error *error);
/* Sync, cut and unmap the segments that are full. With `all` seal the active one, too. Requires not
 * commit_lock. */
vel_status log_seal(vel_log *log, pthread_mutex_t *commit_lock, bool all, vel_error *error);
/* End the active segment: the next frame begins a new one. Requires commit_lock. */
void log_roll(vel_log *log);

/* After a failed sync in sync_writes mode: wipe the frames that are not known to be on disk, so
 * that reopening does not bring back writes that were refused. Requires commit_lock and that the
 * failure is latched. */
void log_discard(vel_log *log);
/* Latch a failure. */
void log_fail(vel_log *log, const vel_error *error);
/* Latch that nothing is to be written. */
void log_set_read_only(vel_log *log);
/* The error for a write to a latched log: VEL_E_FAILED with the reason, or VEL_E_READ_ONLY.
 * Requires: it is latched. */
vel_status log_refuse(const vel_log *log, vel_error *error);
/* Bytes of all files of the list. Requires commit_lock. */
uint64_t log_disk_usage(const vel_log *log);
/* Bytes a segment may have before the next is begun. Requires commit_lock. */
uint64_t log_segment_size(const vel_log *log);
/* Neighbours are merged if they have at most this many bytes together. The limit is low until there
 * are many files, so that little is rewritten. Requires commit_lock. */
uint64_t log_merged_size(const vel_log *log);
/* Tests: segments may be this small, so that few writes fill some; 0: as usual (16 MiB). Holds for
 * every log of the process. VEL_E_INVALID below what a segment takes at once (16 KiB). */
vel_status log_segment_size_set(uint64_t size_min);

#endif
