/* engine.h: the database engine: collections of records over slab, tables and log, and one funnel
 * for writes.
 *
 * Threads and locks (see also docs/concurrency.md):
 *   - Readers take no lock. They pin an epoch (epoch.h), probe, copy the record out and unpin.
 *   - Writers hold `commit_lock` for the short part of engine_apply that checks conditions, appends
 *     to the log and publishes. Documents are published in the order of the log. A thread that
 *     holds the GIL only tries the lock (APPLY_NONBLOCK). If it gets VEL_BUSY it gives up the GIL
 *     and comes back. So nobody waits for a lock of the core while holding the GIL.
 *   - One thread at a time syncs the log (`syncing` in vel_log). The others wait until it ends
 *     (group commit).
 *   - `catalog_lock` is for changes of the collections or of the list of segments: create, drop,
 *     close and compaction. Between two outputs compaction gives it up, but keeps
 *     `compaction_lock`.
 *   - `manifest_lock` is held while the manifest is described and stored. So the newest description
 *     is stored last.
 *   - `reap_lock` is held by the thread that removes expired documents.
 *   - `prealloc_lock` (vel_log) is held while the log's files grow. A thread that holds commit_lock
 *     only tries it.
 *   - `watch_lock` is held to wait for changes, and to wake those who wait (changes.h).
 *   Lock order: reap_lock, compaction_lock, catalog_lock, syncing, manifest_lock, prealloc_lock,
 *   columns_lock (column_cache.h), commit_lock, wake_lock or watch_lock. Take none while pinned.
 *
 * A block in the slab is [location u64] [the cache's u64, in bounded modes] record. The block of a
 * document on disk has only the first word. Without a log or a cache it has only the record.
 * `record_offset` is accordingly 0, 8 or 16.
 */
#ifndef VEL_ENGINE_H
#define VEL_ENGINE_H

#include "base/base.h"
#include "base/counter.h"
#include "base/histogram.h"
#include "base/xxh3.h"
#include "db/cache.h"
#include "db/changes.h"
#include "db/collection.h"
#include "db/expiry.h"
#include "db/keyspaces.h"
#include "db/options.h"
#include "db/stamp.h"
#include "heap/epoch.h"
#include "heap/slab.h"
#include "log/log.h"
#include "log/manifest.h"
#include "value/record.h"

/* What is needed to undo a write. sync_writes mode keeps it until the frame is on disk. */
typedef struct {
    vel_collection *collection;
    uint64_t hash, seq;
    uint64_t address;        /* of the new record */
    vel_ref old_ref;          /* block to put back, still allocated; 0 for an insert */
    uint32_t old_size, new_size;       /* bytes of the records; new_size 0: a delete */
    int64_t old_expiry, new_expiry;
    struct index_undo *indexes;  /* owned; NULL: it changed none */
} vel_undo;

struct vel_engine {
    /* Constant after engine_open. */
    vel_options options;
    vel_directory *directory; /* owned; NULL: memory only */
    uint8_t uuid[16];
    uint64_t hash_seed;
    uint64_t hash_mask;       /* all ones */
    struct vel_calls *calls;  /* atomic; owned; NULL until somebody asks for them (calls.h) */
    uint64_t fork_generation_at_open;
    int64_t pid;              /* of the process that opened it */
    uint32_t record_offset;
    uint32_t has_cold;        /* atomic: some documents are on disk only: in bounded modes, or
                               * until memory has all of them (checkpoint/warm_up.h) */
    bool warm_up_failed;          /* one could not be read */
    struct vel_write *marker; /* owned by the caller; NULL: none: write/deterministic.h */
    int lock_fd;
    bool opened;              /* engine_open is done */
    uint64_t recovered_seq;   /* the last one that was in the log when it was opened */

    uint32_t closing;         /* atomic; the thread that sets it closes; long work ends early */
    uint32_t released;        /* atomic: closing is done */
    uint32_t closed;          /* atomic; set under commit_lock */
    char pad[64];             /* calls read what is above, writes change what is below */
    pthread_mutex_t commit_lock, catalog_lock, compaction_lock, manifest_lock;
    uint32_t catalog_waiters;  /* atomic: creates and drops that wait for catalog_lock */
    uint64_t busy;            /* atomic: calls inside the engine that close must wait for */

    pthread_mutex_t reap_lock;
    uint32_t reaping;         /* atomic: the holder of reap_lock has taken entries off the heap */

    /* Guarded by commit_lock. */
    vel_slab slab;
    epoch_limbo limbo;
    vel_collection **collections;  /* alive and dropped; freed at close */
    uint32_t *alive_hashes;        /* of their names, to find one among thousands */
    vel_collection **alive;        /* without those that were dropped, in the same order */
    uint32_t alive_count, collection_count, collection_capacity, next_collection_id;
    vel_stamps stamps;
    uint64_t index_seq;      /* atomic: engine_bump_index_seq */
    vel_expiry expiry;
    uint64_t expiry_charged;  /* bytes of its heap counted in the slab's budget */
    uint64_t column_memory;   /* bytes of columns kept beside records; read relaxed */
    uint64_t idle_memory;     /* bytes between blocks that the last repack has left */
    vel_cache cache;
    vel_buffer scratch;       /* merged bodies and cold records of the batch being planned */
    vel_undo *undo;
    uint64_t undo_count, undo_capacity;
    struct index_batch *index_batch;  /* owned: what the batch being planned changes in indexes */
    vel_keyspaces keyspaces;        /* the trees' runs */
    uint64_t expired_count, write_count;  /* since open */

    vel_log log;
    manifest_tail manifest_tail;        /* of the file; manifest_lock */

    /* Background threads (background.c): */
    pthread_t flusher, compactor, preallocator, checkpointer;
    bool threads_started;                   /* the flusher does; constant after engine_open */
    /* Since they were first wanted; wake_lock. */
    bool compactor_started, preallocator_started, checkpointer_started;
    pthread_mutex_t wake_lock;          /* guards stop, wanted and the conditions; innermost */
    pthread_cond_t flusher_wake, compactor_wake, preallocator_wake, checkpointer_wake, space_wake;
    bool stop, flush_requested, compaction_requested, preallocation_requested, checkpoint_requested;
    int64_t retry_at;                   /* ns: see background_retry_later; 0: none; wake_lock */
    uint64_t passes_begun, passes_ended, reclaim_count;  /* of compaction; wake_lock */
    uint32_t space_waiters;               /* writers that wait for it; wake_lock */
    bool flusher_idle;                  /* it waits for a wake-up; commit_lock */
    bool spare_requested;                   /* the preparer is to make a slab region; commit_lock */

    /* Readers of the change feed, NULL: none, and what they wait for; commit_lock. */
    vel_changes *changes;
    vel_change_ring ring;               /* memory-only, while there is a reader */
    pthread_mutex_t watch_lock;
    pthread_cond_t watch_wake;

    /* Statistics and health; atomics or commit_lock. */
    vel_counter cache_hits, cache_misses;
    uint64_t compaction_count, compaction_reclaimed;
    int64_t compaction_delay, compaction_next;  /* ns; 0 unless the last one failed; commit_lock */
    bool compaction_unfinished;         /* a failure has left work for a pass; commit_lock */
    uint64_t torn_bytes;                /* cut off at open */
    char torn_text[VEL_WHAT_MAX];
    char expiry_text[VEL_WHAT_MAX];     /* why expired documents could not be removed, likewise */
    char compaction_text[VEL_WHAT_MAX]; /* last failure, "" when none; commit_lock */
    char catalog_text[VEL_WHAT_MAX];    /* the same of storing the manifest */
};

/* Stands first in functions that require commit_lock. Debug builds check it, but not while the
 * engine is being opened, when nobody else knows it. */
#define engine_requires_lock(e) vel_assert(!(e)->opened || mutex_is_held(&(e)->commit_lock))

/* Whether this process is a fork of the one that opened the engine. */
VEL_INLINE bool engine_is_inherited(const vel_engine *e) {
    return vel_unlikely(e->fork_generation_at_open != atomic_get_relaxed(&fork_generation));
}
/* VEL_OK, VEL_E_CLOSED, or VEL_E_LOCKED in a forked child. A load or two. */
VEL_INLINE vel_status engine_usable(const vel_engine *e) {
    if (vel_unlikely(atomic_get_relaxed(&e->closed))) return VEL_E_CLOSED;
    return engine_is_inherited(e) ? VEL_E_LOCKED : VEL_OK;
}
VEL_INLINE uint64_t engine_recovered(const vel_engine *e) { return e->recovered_seq; }
VEL_INLINE const vel_histogram *engine_sync_times(const vel_engine *e) {
    return &e->log.sync_times;
}
/* Whether documents that leave memory are gone: no directory has them, too. */
VEL_INLINE bool engine_is_cache(const vel_engine *e) {
    return e->options.bounded && !e->directory;
}
/* Whether tables and trees leave memory, too (evict.h). */
VEL_INLINE bool engine_evicts_tables(const vel_engine *e) {
    return e->options.bounded && e->directory && !e->options.read_only;
}
/* Whether the reader of the runs adds the journals (keyspaces.h). That takes memory, which
 * max_memory might refuse. */
VEL_INLINE bool engine_uses_memtables(const vel_engine *e) {
    return e->directory && !e->options.read_only && !e->slab.budget;
}
/* Announce a call that may wait inside; close waits for it. engine_enter fails as engine_usable
 * does. */
vel_status engine_enter(vel_engine *e);
void engine_leave(vel_engine *e);

/* Mark the beginning or the end of a change. An entry of an index and its document change one after
 * the other. A document agrees with the entry that led to it if the turn was even before the entry
 * was read and is the same after the document was read. Requires commit_lock. */
VEL_INLINE void engine_bump_index_seq(vel_engine *e) {
    engine_requires_lock(e);
    atomic_set_release(&e->index_seq, e->index_seq + 1);
}

VEL_INLINE uint64_t engine_hash(const vel_engine *e, const void *id, size_t id_size) {
    return xxh3_64(id, id_size, e->hash_seed) & e->hash_mask;
}
/* For tests: engines that are opened from now on, and verify, use only these bits of a hash, so
 * that several ids share one. Open the database with the same mask again. */
void engine_hash_mask_set(uint64_t mask);
uint64_t engine_hash_mask(void);

/* ns of the next expiry; INT64_MAX: none. Takes no lock. */
VEL_INLINE int64_t engine_next_expiry(const vel_engine *e) {
    return atomic_get_acquire(&e->expiry.next);
}
/* Whether counts may still include a document that is due at `now`: nobody has removed it yet, or
 * another thread is removing it. */
VEL_INLINE bool engine_is_due(const vel_engine *e, int64_t now) {
    return engine_next_expiry(e) <= now || atomic_get_acquire(&e->reaping);
}
/* The same now. Where nothing ever expires the clock need not be read. */
VEL_INLINE bool engine_is_due_now(const vel_engine *e) {
    return engine_is_due(e, INT64_MAX - 1) && engine_is_due(e, clock_wall_ns());
}

#endif
