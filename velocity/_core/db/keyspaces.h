/* keyspaces.h: connects the trees of an engine with the runs on disk. It notes what changes in the
 * trees, and reads parts of them back.
 *
 * Each index has a key space, and so have the ordered ids of each collection. A key space is a
 * number that is never used again. The journal gathers the changes of all trees, and a thread
 * writes them to runs (checkpoint/checkpoint.h). After the opening a tree is one gap. Reads and
 * writes then bring the parts that they need from the runs.
 *
 * The reader adds the journals that are not written yet to the runs, and so sees all as it is now.
 * Then any part may leave memory at any time (evict.h), and a write need not bring in what it
 * changes. Without `read`, a part is brought in before it changes, and stays.
 *
 * Threads: commit_lock guards everything except `runs`, which have locks of their own.
 */
#ifndef VEL_KEYSPACES_H
#define VEL_KEYSPACES_H

#include "base/latch.h"
#include "runs/memtable.h"
#include "runs/run_manifest.h"

struct vel_collection;
struct vel_engine;

/* A journal that was taken to be written. */
typedef struct {
    vel_write_buffer write_buffer;
    vel_memtable *memtable;    /* owned */
} immutable_buffer;
void immutable_buffer_free(immutable_buffer *t);
/* There are four at most: the keeper's, a writer's, one that was begun when neither could be
 * written, and that of an undo. */
#define IMMUTABLE_MAX 4u
_Static_assert(2 * (IMMUTABLE_MAX + 1) <= MERGE_TREES_MAX,
               "the reader has two trees of each journal");

typedef struct {
    vel_write_buffer write_buffer;
    bool read;                /* the reader adds `write_buffer` to the runs */
    vel_memtable *memtable;    /* owned: of `write_buffer` */
    immutable_buffer immutable[IMMUTABLE_MAX];  /* it adds these, too; those that cannot be written
                                                 * stay */
    vel_runs runs[RUN_GROUPS];
    merge_iter readers[RUN_GROUPS];  /* over all runs of each */
    run_page_cache *pages;         /* owned: the readers' */
    uint32_t next;            /* key space, without KEYSPACE_KEYDIR */
    uint32_t expiries;        /* key space of what expires, in all collections (keydir/keydir.h) */
    uint64_t first_run;       /* where the log was read instead: older ones are of no use */
    uint64_t next_run;        /* id; who writes runs */
    uint64_t evict_at;         /* bytes in the slab at which shed looks next; UINT64_MAX: never */
    uint64_t no_evict_seq;      /* no document leaves a table until the log is on disk up to here */
    uint64_t tail_reads;      /* that opening would make for the journal (keydir.h); read relaxed */
    uint64_t buffer_limit;            /* bytes that the journal may take; UINT64_MAX: any */
    void (*relieve_stall)(struct vel_engine *e);  /* checkpoint_relieve_stall in
                                               * checkpoint/checkpoint.h */
    void (*evict)(struct vel_engine *e);  /* checkpoint_evict, likewise */
    /* See checkpoint_rebuild in checkpoint/checkpoint.h. */
    vel_status (*rebuild)(struct vel_engine *e, vel_error *error);
    bool lost;                /* the runs are not what the trees are: nobody may open with them */
    char text[VEL_WHAT_MAX];  /* why a run could not be read or written; "" when none */
    /* The trees that the runs had at the last closing. They are needed until the indexes of every
     * collection are made, and no document may change before that. `waiting` counts those that are
     * not taken yet. */
    run_manifest manifest;
    bool closed_cleanly;      /* so the list has no tree of an index that was dropped */
    uint64_t opened_seq;      /* the log's sequence at opening */
    struct runs_tail *tail;   /* documents that the runs do not know as they are; replay/tail.h */
    uint32_t waiting;         /* atomic */
    bool replaying;           /* opening applies the log to what the runs have */
    bool refused;             /* opening has failed with them, and does without; `text` says why */
    bool stale;               /* the file RUNS does not fit the log, or hardly; read relaxed */
    bool storing_manifest;             /* atomic: it is being written */
    bool checkpointer_notified;         /* that the journal is short of room */
    bool load_all_requested;           /* the keeper was told that gaps are in use; read relaxed */
} vel_keyspaces;

/* The reader of a key space. */
VEL_INLINE merge_iter *keyspaces_reader(vel_keyspaces *s, uint32_t keyspace) {
    return &s->readers[keyspace_group(keyspace)];
}
/* The count of runs in the family that has most. Takes no lock. */
VEL_INLINE uint32_t keyspaces_most_runs(const vel_keyspaces *s) {
    uint32_t trees = atomic_get_relaxed(&s->runs[RUN_GROUP_TREES].count);
    uint32_t keydirs = atomic_get_relaxed(&s->runs[RUN_GROUP_KEYDIRS].count);
    return trees > keydirs ? trees : keydirs;
}
/* Whether the journal should be written now, before it has used up its room. Takes no lock. */
VEL_INLINE bool keyspaces_should_flush(const vel_keyspaces *s) {
    return atomic_get_relaxed(&s->write_buffer.bytes) >= s->buffer_limit / 8 * 5;
}
/* Let the readers give up their runs. Requires: commit_lock. */
void keyspaces_close_readers(vel_keyspaces *s);

/* Give a new tree the key space that it has in the runs. `definition` is that of run_manifest_tree.
 * Returns the tree's item of the list, or NULL if the tree must be built, as when several items
 * match. Requires: commit_lock, or the engine is being opened. */
const run_manifest_tree *keyspaces_adopt(struct vel_engine *e, vel_btree *t, uint32_t collection,
                                         uint64_t definition);
/* Whether documents must stay as they are until all indexes are made. Requires: commit_lock. */
bool keyspaces_adoption_pending(const struct vel_engine *e);
/* Note that the indexes of a collection are made. Requires: commit_lock. */
void keyspaces_adopted(struct vel_engine *e, uint32_t collection);

/* Put its reader before the first key of a key space that is not less than this one. keyspaces_next
 * then goes to the next key of that space, or returns VEL_END. Both return VEL_OK or VEL_E_*.
 * Require: commit_lock throughout. */
vel_status keyspaces_seek(struct vel_engine *e, uint32_t keyspace, const uint8_t *key,
                          uint32_t size, vel_error *error);
vel_status keyspaces_next(struct vel_engine *e, uint32_t keyspace, vel_error *error);
/* As keyspaces_seek, for the keys of a map that begin with a tag, and no others
 * (merge_iter_find). */
vel_status keyspaces_find(struct vel_engine *e, uint32_t keyspace, uint32_t tag, vel_error *error);
/* Call it with the status of a read of the runs. After damage it builds all trees anew and returns
 * VEL_BUSY: the caller begins again. Requires: commit_lock. */
vel_status keyspaces_repair(struct vel_engine *e, vel_status status, vel_error *error);
/* Bytes in the slab that the reader has sorted journals into. Requires: commit_lock. */
uint64_t keyspaces_memtable_memory(const vel_keyspaces *s);

void keyspaces_begin(vel_keyspaces *s);
void keyspaces_close(vel_keyspaces *s);
/* Whether the journal gets what changes. A read-only engine needs it while opening applies the
 * log. */
bool keyspaces_is_recording(const struct vel_engine *e);
/* Give an empty tree a new key space, if the journal gets what changes. */
void keyspaces_add(struct vel_engine *e, vel_btree *t);
/* Give a new collection a key space for its map, if the engine keeps runs. */
void keyspaces_add_keydir(struct vel_engine *e, struct vel_collection *c);

/* Bring the part of a tree that a key belongs to into memory, unless it is there. `latch` is the
 * one that the tree's readers use; it is NULL if they hold commit_lock. Returns VEL_OK; VEL_BUSY if
 * the disk must be read and `nonblock` is set; VEL_E_*. After damage all trees are built anew: then
 * VEL_BUSY comes without `nonblock`, too, and the caller begins again. Requires: commit_lock. */
vel_status keyspaces_fault_in(struct vel_engine *e, vel_btree *t, vel_latch *latch,
                              const uint8_t *key, uint32_t size, bool nonblock, vel_error *error);
/* Bring in the part that a cursor has stopped before. The caller then seeks again. Returns as
 * keyspaces_fault_in. */
vel_status keyspaces_fault_in_next(struct vel_engine *e, vel_btree *t, vel_latch *latch,
                                   const btree_cursor *c, bool nonblock, vel_error *error);
/* Bring in some keys that a tree has only on disk. *at is the gap that the call before has found;
 * it is zeroed for the first call. Returns VEL_END if there is no gap left, else as
 * keyspaces_fault_in. */
vel_status keyspaces_fault_in_some(struct vel_engine *e, vel_btree *t, vel_latch *latch,
                                   btree_unloaded *at, vel_error *error);

#endif
