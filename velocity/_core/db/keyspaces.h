/* keyspaces.h: connects an engine's trees to the sorted runs (SSTables) on disk. It records changes
 * to the trees and faults key ranges back in.
 *
 * Each index has a keyspace, as do the ordered ids of each collection. A keyspace is a number that
 * is never reused. The write buffer collects the changes to all trees, and the checkpointer flushes
 * it to runs (checkpoint/checkpoint.h). After open, a tree is a single unloaded range. Reads and
 * writes then fault in the ranges they need from the runs.
 *
 * If `read` is set, the reader (a merge iterator) merges the unflushed write buffers with the runs
 * and so sees the current state. Any range may then be evicted at any time (keydir/evict.h), and a
 * write need not fault in the range it changes. Without `read`, a range is faulted in before it
 * changes and stays resident.
 *
 * Threads: commit_lock guards everything except `runs`, which have their own locks. Readers that do
 * not get commit_lock use a run view (run_view.h).
 */
#ifndef VEL_KEYSPACES_H
#define VEL_KEYSPACES_H

#include "base/latch.h"
#include "runs/memtable.h"
#include "runs/run_manifest.h"

struct vel_collection;
struct vel_engine;

/* An immutable write buffer: one that is being flushed. */
typedef struct {
    vel_write_buffer write_buffer;
    vel_memtable *memtable;  /* owned */
} immutable_buffer;
void immutable_buffer_free(immutable_buffer *t);
/* There are at most four: the checkpointer's, a writer's, one started when neither could be
 * flushed, and that of a rollback. */
#define IMMUTABLE_MAX 4u
static_assert(2 * (IMMUTABLE_MAX + 1) <= MERGE_TREES_MAX,
              "the reader has two trees per write buffer");

#define LOOKUPS_JUDGED 2048u  /* lookups between two decisions on packing the keydirs */

typedef struct {
    vel_write_buffer write_buffer;
    /* Held in addition to commit_lock to move a write buffer, to replace it with runs and to change
     * `rebuilding`, and alone to take a run view. Only the lock of a run list is taken under it. */
    pthread_mutex_t lock;
    pthread_mutex_t table_lock;  /* innermost; guards the buffers' tables (heap/buffer_table.h) */
    bool rebuilding;          /* keyspaces are being replaced */
    bool read;                /* the reader includes `write_buffer`; read relaxed */
    vel_memtable *memtable;   /* owned: sorted view of `write_buffer` */
    /* The reader also includes these. A buffer whose flush failed stays here. */
    immutable_buffer immutable[IMMUTABLE_MAX];
    vel_runs runs[RUN_GROUPS];
    merge_iter readers[RUN_GROUPS];  /* over all runs of each group */
    run_page_cache *pages;    /* owned: page cache of the readers */
    /* For packing the keydirs (checkpoint/pack_keydirs.h): */
    uint64_t packed_memory;   /* bytes, which count against the cache; read relaxed */
    uint64_t lookups;         /* atomic: reads of a tag that a sparse table lacked */
    uint64_t lookups_judged, hits_judged;  /* at the checkpointer's last decision */
    uint32_t next;            /* next keyspace, without KEYSPACE_KEYDIR */
    uint32_t expiries;        /* keyspace of all collections' expiries (keydir/keydir.h) */
    uint64_t first_run;       /* after a rebuild from the log: runs with lower ids are obsolete */
    uint64_t next_run;        /* next run id; used by threads that write runs */
    uint64_t evict_at;        /* slab bytes that trigger the next eviction; UINT64_MAX: never */
    uint64_t no_evict_seq;    /* evict no document from a table until this frame is durable */
    uint64_t tail_reads;      /* reads needed to replay the write buffer's changes at open
                               * (keydir/keydir.h); read relaxed */
    uint64_t buffer_limit;    /* atomic: maximum bytes of the write buffer; UINT64_MAX: none */
    uint64_t deferred_limit;  /* atomic: see keyspaces_defer_stall; 0 after a flush */
    /* Atomic. A flush that did not fit is retried at this size of the buffer, or free space. */
    uint64_t retry_bytes, retry_free;
    /* Set to the checkpoint_* functions of the same names (checkpoint/checkpoint.h). */
    void (*relieve_stall)(struct vel_engine *e);
    void (*evict)(struct vel_engine *e);
    vel_status (*rebuild)(struct vel_engine *e, vel_error *error);
    int64_t rebuilt_at;       /* monotonic ns: when the last rebuild succeeded */
    uint32_t rebuilds;        /* consecutive ones, each needed soon after the one before */
    bool lost;                /* the runs do not match the trees and must not be used at open */
    char text[VEL_WHAT_MAX];  /* why a run could not be read or written; "" when none */
    /* The run manifest that was loaded at open. It is needed until the indexes of every collection
     * are created, and no document may change before then. `waiting` counts its trees that are not
     * adopted yet. */
    run_manifest manifest;
    bool closed_cleanly;      /* if set, `manifest` has no tree of a dropped index */
    uint64_t opened_seq;      /* the log's sequence number at open */
    struct runs_tail *tail;   /* documents changed since the checkpoint (replay/tail.h) */
    uint32_t waiting;         /* atomic */
    bool replaying;           /* open is replaying the log tail on top of the runs */
    bool refused;             /* open failed with the runs and retries without them; see `text` */
    bool stale;               /* the run manifest is invalid or far out of date; read relaxed */
    bool storing_manifest;    /* atomic: the run manifest is being written */
    bool checkpointer_notified;  /* notified that the write buffer is nearly full */
    bool load_all_requested;  /* the checkpointer is to load all unloaded ranges; read relaxed */
} vel_keyspaces;

/* The merge iterator that reads a keyspace. */
VEL_INLINE merge_iter *keyspaces_reader(vel_keyspaces *s, uint32_t keyspace) {
    return &s->readers[keyspace_group(keyspace)];
}
/* The number of runs in the largest group. Takes no lock. */
VEL_INLINE uint32_t keyspaces_most_runs(const vel_keyspaces *s) {
    uint32_t trees = atomic_get_relaxed(&s->runs[RUN_GROUP_TREES].count);
    uint32_t keydirs = atomic_get_relaxed(&s->runs[RUN_GROUP_KEYDIRS].count);
    return trees > keydirs ? trees : keydirs;
}
/* Whether to flush the write buffer now, before it reaches its limit. Takes no lock. */
VEL_INLINE bool keyspaces_should_flush(const vel_keyspaces *s) {
    uint64_t limit = atomic_get_relaxed(&s->buffer_limit);
    return atomic_get_relaxed(&s->write_buffer.bytes) >= limit / 8 * 5;
}
/* Whether a batch must flush the write buffer first, because the checkpointer has fallen behind the
 * writers and memory is bounded. Takes no lock. */
VEL_INLINE bool keyspaces_stall(const vel_keyspaces *s, bool is_large) {
    uint64_t bytes = atomic_get_relaxed(&s->write_buffer.bytes);
    return vel_unlikely(bytes > atomic_get_relaxed(&s->buffer_limit)) &&
           (is_large || bytes > atomic_get_relaxed(&s->deferred_limit));
}
/* A large batch has ended. Flushing its keys would take long, so leave that to the checkpointer or
 * the next large batch for as long as the small ones add little. */
VEL_INLINE void keyspaces_defer_stall(vel_keyspaces *s) {
    if (keyspaces_stall(s, true))
        atomic_set_relaxed(&s->deferred_limit, s->write_buffer.bytes + s->buffer_limit / 4);
}
/* Close the readers, releasing their runs. Requires: commit_lock. */
void keyspaces_close_readers(vel_keyspaces *s);

/* Give a new tree the keyspace that it has in the runs. `definition` is as in run_manifest_tree.
 * Returns the tree's entry in the run manifest, or NULL if the tree must be built, for example when
 * several entries match. Requires: commit_lock, or the engine is being opened. */
const run_manifest_tree *keyspaces_adopt(struct vel_engine *e, vel_btree *t, uint32_t collection,
                                         uint64_t definition);
/* Whether documents must not change until all indexes are created. Requires: commit_lock. */
bool keyspaces_adoption_pending(const struct vel_engine *e);
/* Record that a collection's indexes have been created. Requires: commit_lock. */
void keyspaces_adopted(struct vel_engine *e, uint32_t collection);

/* Position a keyspace's reader before its first key >= `key`. keyspaces_next then advances to the
 * next key of the keyspace, or returns VEL_END. Both otherwise return VEL_OK or VEL_E_*. Requires:
 * commit_lock, held throughout. */
vel_status keyspaces_seek(struct vel_engine *e, uint32_t keyspace, const uint8_t *key,
                          uint32_t size, vel_error *error);
vel_status keyspaces_next(struct vel_engine *e, uint32_t keyspace, vel_error *error);
/* Like keyspaces_seek, but only for the keydir keys that start with `tag` (merge_iter_find). */
vel_status keyspaces_find(struct vel_engine *e, uint32_t keyspace, uint32_t tag, vel_error *error);
VEL_INLINE bool keyspaces_can_repair(vel_status status) {
    return status == VEL_E_CORRUPT || status == VEL_E_IO;
}
/* Handle the status of a read from the runs. After corruption or an I/O error, rebuild all trees
 * and return VEL_BUSY, so that the caller retries. If several rebuilds in a row have not helped,
 * return the error instead, which bounds those retries. A thread that interleaves always gets the
 * error (yield.h). Requires: commit_lock. */
vel_status keyspaces_repair(struct vel_engine *e, vel_status status, vel_error *error);
/* Slab bytes used by the memtables. Requires: commit_lock. */
uint64_t keyspaces_memtable_memory(const vel_keyspaces *s);

void keyspaces_begin(vel_keyspaces *s);
void keyspaces_close(vel_keyspaces *s);
/* Whether changes are recorded in the write buffer. With keeps_tables, they are only while open
 * replays the log. A read-only engine flushes them to private runs, in anonymous files. */
bool keyspaces_is_recording(const struct vel_engine *e);
/* Assign a new keyspace to an empty tree, if changes are recorded. */
void keyspaces_add(struct vel_engine *e, vel_btree *t);
/* Assign a keyspace to a new collection's keydir, if the engine uses runs. */
void keyspaces_add_keydir(struct vel_engine *e, struct vel_collection *c);

/* Whether a tree is unlikely to fit in the memory that it may use (keydir/evict.h). */
bool keyspaces_tree_is_large(const struct vel_engine *e, const vel_btree *t);
/* Fault in the range of a tree that contains `key`, unless it is resident. `latch` is the one that
 * the tree's readers use. Returns VEL_OK; VEL_BUSY if a disk read is needed and `nonblock` is set;
 * or VEL_E_*. After corruption all trees are rebuilt and VEL_BUSY is returned even without
 * `nonblock`; the caller then retries. Requires: commit_lock. */
vel_status keyspaces_fault_in(struct vel_engine *e, vel_btree *t, vel_latch *latch,
                              const uint8_t *key, uint32_t size, bool nonblock, vel_error *error);
/* Fault in the range at which a cursor stopped. The caller then seeks again. Returns the same as
 * keyspaces_fault_in. */
vel_status keyspaces_fault_in_next(struct vel_engine *e, vel_btree *t, vel_latch *latch,
                                   const btree_cursor *c, bool nonblock, vel_error *error);
/* Fault in some of a tree's unloaded keys. *at is the unloaded range that the previous call found,
 * zeroed for the first call. Returns VEL_END if no unloaded range remains, otherwise the same as
 * keyspaces_fault_in. */
vel_status keyspaces_fault_in_some(struct vel_engine *e, vel_btree *t, vel_latch *latch,
                                   btree_unloaded *at, vel_error *error);

#endif
