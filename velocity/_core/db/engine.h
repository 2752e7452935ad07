/* engine.h: the database engine: collections of records built on the slab, hash tables and the
 * write-ahead log.
 *
 * Threads and locks (see also docs/guides/concurrency.md):
 *   - Readers take no lock. They pin an epoch (epoch.h), probe, copy the record out and unpin. For
 *     data on disk they only try `commit_lock`, and otherwise read a run view (run_view.h). A
 *     compare-and-swap whose comparison fails is such a reader (write/compare.h).
 *   - Writers hold `commit_lock` for the short part of engine_apply that checks conditions, appends
 *     to the log and publishes. Documents are published in log order. A thread that holds the GIL
 *     only tries the lock (APPLY_ATTACHED); on VEL_BUSY it releases the GIL and retries. No thread
 *     therefore waits for a core lock while holding the GIL. A large batch lets small ones on other
 *     collections interleave (yield.h). While nobody holds the lock, overwrites of one document can
 *     commit without it (write/lock_free.h).
 *   - One thread at a time syncs the log, as the sync leader (`syncs` in vel_log). The others wait
 *     for it to finish (group commit).
 *   - `catalog_lock` serializes changes to the set of collections or the segment list: create,
 *     drop, close and compaction. Compaction releases it between two outputs but keeps
 *     `compaction_lock`.
 *   - `lookup_lock` is held together with commit_lock to add, drop or rename a collection, or to
 *     change its metadata or its list of indexes. Lookups take only this lock, so they do not wait
 *     for a commit.
 *   - `manifest_lock` is held while the manifest is built and stored, so the newest version is
 *     stored last.
 *   - `checkpoint_lock` is held while runs are merged and the run manifest is stored.
 *   - `defragment_lock` is held until the blocks that defragment_waiting has moved are free.
 *   - `prealloc_lock` (vel_log) is held while log files grow. A thread that holds commit_lock only
 *     tries it.
 *   - `watch_lock` guards the readers of the change feed, and their waits (changes.h).
 *   - A write lock (write_lock.h) is held across several calls, and makes other writers wait.
 *   Lock order: write locks, compaction_lock, catalog_lock, checkpoint_lock, sync leadership,
 *   manifest_lock, prealloc_lock, columns_lock (column_cache.h), defragment_lock, commit_lock, the
 *   publication latch, lookup_lock, the lock of the snapshot list, and then wake_lock or
 *   watch_lock. While pinned, take no lock whose holder may wait for pins.
 *
 * A block in the slab is [header u64] [cache state u64, in bounded modes] record. A cold block has
 * only the header (block.h). Without a log or a cache, a block has only the record. `record_offset`
 * is accordingly 0, 8 or 16.
 *
 * Ordering: engine_enter raises `busy` and loads `closed`, and close does the reverse, all
 * sequentially consistent, so one sees the other. A pinned reader loads `closed` relaxed, because
 * close calls epoch_wait after storing it. It loads `has_cold` relaxed, because that is cleared
 * only after epoch_wait has outlasted the readers of cold blocks, and is set before a slot releases
 * one.
 */
#ifndef VEL_ENGINE_H
#define VEL_ENGINE_H

#include "base/base.h"
#include "base/commit_lock.h"
#include "base/counter.h"
#include "base/histogram.h"
#include "base/xxh3.h"
#include "db/cache.h"
#include "db/changed_ids.h"
#include "db/changes.h"
#include "db/collection.h"
#include "db/expiry.h"
#include "db/keyspaces.h"
#include "db/options.h"
#include "db/snapshot_list.h"
#include "db/stamp.h"
#include "db/write_lock.h"
#include "heap/epoch.h"
#include "heap/slab.h"
#include "log/log.h"
#include "log/manifest.h"
#include "value/record.h"

/* The state needed to roll back a write. sync_writes mode keeps it until the frame is durable. */
typedef struct {
    vel_collection *collection;
    uint64_t hash, seq;
    uint64_t address;        /* log address of the new record */
    vel_ref old_ref;         /* block to restore, still allocated; 0 for an insert */
    uint32_t old_size, new_size;  /* record sizes; new_size is 0 for a delete */
    int64_t old_expiry, new_expiry;
    struct index_undo *indexes;  /* owned; NULL if no index changed */
} vel_undo;

/* See write/throttle.h. */
typedef struct {
    uint32_t slowdown, sleepers;  /* atomic */
    int64_t progress_at;          /* atomic: when compaction was last at work, in monotonic ns */
    int64_t step_began;           /* atomic: likewise; 0 between steps */
    bool awaits_syncs;            /* atomic: the step depends on syncs of the log */
    int64_t debt;                 /* ns; commit_lock */
    int64_t unpaid;               /* atomic: ns */
    uint64_t step_bytes;          /* decaying sums over the steps of compaction; commit_lock */
    int64_t step_ns;
} vel_throttle;

/* The beginning of the period in which the log's traffic is measured, and the last one's result. */
typedef struct { uint64_t traffic; int64_t since; bool idle; } vel_activity;

/* See checkpoint/hot_set.h. Only the thread that loads or saves it uses the plain fields. */
typedef struct {
    bool loading;         /* atomic: loading has not finished */
    bool overflowed;      /* the list is that of a larger cache, and only a part of it was loaded */
    uint64_t saved_uses;  /* cache hits, misses and writes since open, as of the last save */
} vel_hot_set;

#define YIELD_ACCOUNTS 64u  /* further collections share the memory allowance of another */

/* See yield.h. */
typedef struct {
    struct vel_yielder *batch;        /* the holder of commit_lock, if it may yield */
    struct index_batch *index_batch;  /* owned: the one that is not in use */
    /* While a batch is suspended: */
    int64_t memory_limit;             /* for interleaving batches */
    vel_collection *admitted;         /* the last one's first collection, or NULL */
    int64_t used_at_admission;        /* the memory that was in use before it */
    bool is_publishing;               /* it holds the publication latch */
    int64_t bytes_added[YIELD_ACCOUNTS];  /* indexed by collection id, modulo the size */
} vel_yielding;

/* A batch publishes in lane 1 if it interleaves, and otherwise in lane 0 (publication.h). */
#define LANES 2

struct vel_engine {
    /* Constant after engine_open. */
    vel_options options;
    vel_directory *directory;  /* owned; NULL: memory only */
    uint8_t uuid[16];
    uint64_t hash_seed;
    uint64_t hash_mask;       /* all ones, except in tests */
    struct vel_calls *calls;  /* atomic; owned; NULL until counting is enabled (calls.h) */
    uint64_t fork_generation_at_open;
    int64_t pid;              /* of the process that opened it */
    uint32_t record_offset;
    uint32_t has_cold;        /* atomic: some documents are cold: if it evicts to its log, or until
                               * warm-up completes (checkpoint/warm_up.h) */
    bool evicts;              /* atomic: see engine_evicts */
    bool warm_up_failed;      /* a document could not be loaded */
    struct vel_write *marker;  /* owned by the caller; may be NULL (write/deterministic.h) */
    const void *applier;      /* atomic: the thread that may change a replica; NULL: none */
    int64_t clock_offset;     /* atomic: engine_now minus the steady clock; 0: use the wall clock */
    struct lock_free *lock_free;  /* owned; NULL: every write takes commit_lock */
    int lock_fd;
    bool opened;              /* atomic: engine_open has finished */
    uint64_t recovered_seq;   /* last sequence number in the log at open */

    uint32_t closing;         /* atomic: set by the closing thread; long operations stop early */
    uint32_t released;        /* atomic: close has finished */
    uint32_t closed;          /* atomic; set under commit_lock */
    bool leased;              /* it has taken a lease on its directory (log/lease.h) */
    bool has_old_queue_rules; /* atomic: see queue_has_old_rules */
    bool superseded;          /* atomic: see engine_is_superseded */
    const struct vel_overlay *overlays[LANES];  /* atomic; NULL between batches */
    char pad[64];             /* separates read-mostly fields from those that writes modify */
    uint32_t lock_free_delay; /* atomic: see LOCK_FREE_DELAY */
    vel_commit_lock commit_lock;
    pthread_mutex_t catalog_lock, compaction_lock, manifest_lock, lookup_lock;
    uint32_t catalog_waiters;  /* atomic: creates and drops that wait for catalog_lock */
    uint64_t busy;            /* atomic: active calls that close must wait for */

    pthread_mutex_t defragment_lock, checkpoint_lock;

    vel_write_locks write_locks;
    vel_latch publication;    /* closed while a batch is published (publication.h) */
    uint32_t overlay_readers[LANES];  /* atomic */
    vel_snapshot_list snapshots;
    names_budget names_budget;
    uint32_t backups;         /* atomic: running ones, counted before they take commit_lock */

    /* Guarded by commit_lock. */
    vel_changed_ids changed_ids;
    vel_slab slab;
    epoch_limbo limbo;
    vel_collection **collections;  /* including dropped ones; freed at close */
    uint32_t *alive_hashes;   /* hashes of the names in `alive`, for fast lookup */
    vel_buffer old_names;     /* char *: from before renames; threads without a lock may use them */
    vel_collection **alive;   /* excluding dropped ones, in the same order */
    uint32_t alive_count, collection_count, collection_capacity, next_collection_id;
    bool strict_legacy;       /* see catalog_adopt_types; atomic */
    vel_stamps stamps;
    vel_yielding yielding;
    vel_collection *first_in_batch;  /* the list of batch_seq.h; NULL between batches */
    vel_expiries expiry;
    pthread_cond_t ids_built; /* a collection's `ids_building` has been cleared */
    vel_slab overflow;        /* open while an id tree exceeds max_memory (write/ids.h) */
    uint64_t column_memory;   /* bytes of cached columns; read relaxed */
    uint64_t idle_memory;     /* slab bytes that defragmentation cannot recover; read relaxed */
    vel_cache cache;
    vel_buffer scratch;       /* merged bodies and cold records of the batch being planned */
    vel_undo *undo;
    uint64_t undo_count, undo_capacity;
    struct index_batch *index_batch;  /* owned: index changes of the batch being planned */
    vel_keyspaces keyspaces;  /* the trees' runs and write buffers */
    uint64_t expired_count, write_count;  /* since open; the first is atomic */
    uint64_t locked_commits, lock_free_commits;  /* likewise */

    vel_hot_set hot_set;
    vel_throttle throttle;
    vel_activity activity;    /* commit_lock */
    vel_log log;
    manifest_tail manifest_tail;  /* append position in the manifest file; manifest_lock */

    /* Background threads (background.c): */
    pthread_t flusher, compactor, preallocator, checkpointer, hot_set_thread, syncer;
    bool hot_set_started;               /* constant after engine_open */
    bool threads_started;               /* the flusher is running; constant after engine_open */
    /* Set when the thread is started, on its first request; wake_lock. */
    bool compactor_started, preallocator_started, checkpointer_started, syncer_started;
    pthread_mutex_t wake_lock;          /* innermost; guards stop, *_requested and the conditions */
    pthread_cond_t flusher_wake, compactor_wake, preallocator_wake, checkpointer_wake, space_wake;
    pthread_cond_t hot_set_wake, syncer_wake;
    int64_t sync_at;                    /* ns: see background_request_sync; 0: none; wake_lock */
    bool stop, flush_requested, compaction_requested, preallocation_requested, checkpoint_requested;
    unsigned space_demand;              /* for the next pass (log/space_policy.h); wake_lock */
    bool compacts;                      /* atomic: background compaction may begin */
    uint64_t compaction_round;          /* counts the rounds of all passes; compaction_lock */
    vel_buffer compaction_buffer;       /* for outputs, kept between steps; compaction_lock */
    int64_t compression_next;           /* ns: the end of its backoff; commit_lock */
    int64_t retry_at;                   /* ns: see background_retry_later; 0: none; wake_lock */
    uint64_t passes_begun, passes_ended, reclaim_count;  /* of compaction; wake_lock */
    bool flusher_idle;                  /* the flusher is waiting to be woken; commit_lock */
    bool spare_requested;               /* the preallocator is to map a slab region; commit_lock */

    /* The feed readers (NULL if none) and their waits (watchers.h), guarded by watch_lock. */
    vel_changes *changes;
    vel_collection *last_written;  /* the start of a list */
    uint64_t last_watched_write;   /* the last frame that changes a collection with a reader */
    uint64_t woken_seq;            /* the waiters have been woken for the frames up to it */
    uint32_t readers_of_all;       /* running readers without a collection */
    vel_change_ring ring;  /* memory-only mode, while a reader exists */
    pthread_mutex_t watch_lock;
    pthread_cond_t watch_wake;

    uint64_t checksum;  /* of a replica's documents; only for its applying thread (replica.h) */

    vel_job_timer job_timer;  /* commit_lock */

    /* Statistics and health; atomics or commit_lock. */
    vel_counter cache_hits, cache_misses;
    uint64_t compaction_count, compaction_reclaimed;
    int64_t compaction_delay, compaction_next;  /* ns; 0 unless the last pass failed; commit_lock */
    uint64_t space_requested_seq; /* log.seq when expiry last requested a pass; atomic */
    uint64_t loan_refused_seq;    /* log.seq when no pass could repay the reserve; atomic */
    bool compaction_unfinished;         /* a failure left work for another pass; commit_lock */
    uint64_t torn_bytes;                /* bytes of torn tail truncated at open */
    char torn_text[VEL_WHAT_MAX];
    char expiry_text[VEL_WHAT_MAX];     /* last reap failure, "" when none; commit_lock */
    char compaction_text[VEL_WHAT_MAX]; /* last failure, "" when none; commit_lock */
    char catalog_text[VEL_WHAT_MAX];    /* likewise, for storing the manifest */
};

/* The first statement of a function that requires commit_lock. Debug builds check it, except during
 * open, whose recovery runs before any other thread can access the engine. */
#define engine_requires_lock(e) \
    (engine_requires_mutex(e), vel_assert(!(e)->commit_lock.gate_is_open))
/* Likewise for one that is correct beside lock-free writes, whose gate may thus be open. */
#define engine_requires_mutex(e) \
    vel_assert(!atomic_get_relaxed(&(e)->opened) || mutex_is_held(&(e)->commit_lock.mutex))
/* Whether this thread has commit_lock while a batch is suspended (yield.h). */
VEL_INLINE bool engine_is_interleaving(const vel_engine *e) {
    return vel_unlikely(e->commit_lock.suspended);
}

/* Whether this process is a fork of the one that opened the engine. */
VEL_INLINE bool engine_is_inherited(const vel_engine *e) {
    return vel_unlikely(e->fork_generation_at_open != atomic_get_relaxed(&fork_generation));
}
/* Returns VEL_OK, VEL_E_CLOSED, or VEL_E_LOCKED in a forked child. Costs only a few loads. */
VEL_INLINE vel_status engine_usable(const vel_engine *e) {
    if (vel_unlikely(atomic_get_relaxed(&e->closed))) return VEL_E_CLOSED;
    return engine_is_inherited(e) ? VEL_E_LOCKED : VEL_OK;
}
VEL_INLINE uint64_t engine_recovered(const vel_engine *e) { return e->recovered_seq; }
VEL_INLINE const vel_histogram *engine_sync_times(const vel_engine *e) {
    return &e->log.sync_times;
}
/* Whether the engine is in cache mode: with no directory, evicting a document deletes it. */
VEL_INLINE bool engine_is_cache(const vel_engine *e) {
    return e->options.bounded && !e->directory;
}
/* Whether the cache evicts records. A bounded engine does so from the start, or once it has
 * outgrown its container (cache_growth.h). */
VEL_INLINE bool engine_evicts(const vel_engine *e) { return atomic_get_relaxed(&e->evicts); }
/* Whether it also has a log, from which it reads them again. */
VEL_INLINE bool engine_evicts_to_log(const vel_engine *e) {
    return engine_evicts(e) && e->directory;
}
/* Whether the memory of hash tables and trees is bounded as well (keydir/evict.h). */
VEL_INLINE bool engine_bounds_tables(const vel_engine *e) {
    return e->options.bounded && e->directory && !e->options.keeps_tables;
}
VEL_INLINE bool engine_evicts_tables(const vel_engine *e) {
    return engine_evicts(e) && engine_bounds_tables(e);
}
/* Whether reads of the runs include the write buffers (keyspaces.h). The memtables need memory that
 * a max_memory limit could deny. */
VEL_INLINE bool engine_uses_memtables(const vel_engine *e) {
    return e->directory && !e->options.keeps_tables && !e->slab.budget;
}
/* Register an active call that may block; close waits for it. engine_enter returns the same errors
 * as engine_usable. */
vel_status engine_enter(vel_engine *e);
void engine_leave(vel_engine *e);

/* The slow path of engine_is_superseded. */
bool engine_detect_successor(vel_engine *e);
/* Whether another process has taken over the lease, so that reads could be stale. The log is then
 * in the failed state. It waits for the file system only if the heartbeat is overdue. */
VEL_INLINE bool engine_is_superseded(const vel_engine *e) {
    return vel_unlikely(e->leased) && engine_detect_successor((vel_engine *)(uintptr_t)e);
}

VEL_INLINE uint64_t engine_hash(const vel_engine *e, const void *id, size_t id_size) {
    return xxh3_64(id, id_size, e->hash_seed) & e->hash_mask;
}
/* For tests: engines opened from now on, and verify, use only these bits of a hash, which forces
 * hash collisions. A database must be reopened with the same mask. */
void engine_hash_mask_set(uint64_t mask);
uint64_t engine_hash_mask(void);

/* Whether this thread may change the documents and the catalog. */
VEL_INLINE bool engine_may_change(const vel_engine *e) {
    return !e->options.replica ||
           atomic_get_relaxed(&e->applier) == (const void *)(uintptr_t)pthread_self();
}
VEL_INLINE void engine_set_applier(vel_engine *e, bool applying) {
    atomic_set_relaxed(&e->applier, applying ? (const void *)(uintptr_t)pthread_self() : NULL);
}

/* The time at which reads evaluate expiry, in ns since 1970. A replica has its cluster's time. */
VEL_INLINE int64_t engine_now(const vel_engine *e) {
    int64_t offset = atomic_get_relaxed(&e->clock_offset);
    return offset && !clock_is_fixed() ? clock_steady_ns() + offset : clock_wall_ns();
}
VEL_INLINE void engine_set_clock(vel_engine *e, int64_t now) {
    atomic_set_relaxed(&e->clock_offset, now - clock_steady_ns());
}

/* No document expires before this time in ns; INT64_MAX if none does. Takes no lock. */
VEL_INLINE int64_t engine_next_expiry(const vel_engine *e) {
    return atomic_get_acquire(&e->expiry.next);
}
/* Whether any collection may be due at the current time. Reads the clock only if a document has an
 * expiry. */
VEL_INLINE bool engine_is_due_now(const vel_engine *e) {
    return engine_next_expiry(e) != INT64_MAX && engine_next_expiry(e) <= engine_now(e);
}
/* Likewise, for one collection. */
VEL_INLINE bool collection_is_due_now(const vel_engine *e, const vel_collection *c) {
    return collection_is_due(c, INT64_MAX - 1) && collection_is_due(c, engine_now(e));
}

#endif
