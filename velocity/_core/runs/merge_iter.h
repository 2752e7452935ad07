/* merge_iter.h: the merge iterator, which reads several sorted runs (SSTables) as one by summing
 * the signs of each key.
 *
 * Opposite signs cancel. Summed over all runs, a key yields 1 if the tree contains it and 0 if not;
 * any other sum means corruption. Over a subset of the runs the sum may also be -1.
 *
 * Threads: the run list has its own lock, which is held only briefly. An iterator belongs to one
 * thread.
 */
#ifndef VEL_MERGE_ITER_H
#define VEL_MERGE_ITER_H

#include "runs/run.h"

#define RUNS_MAX 64u  /* merging keeps the count far below this */
#define RUNS_SEEKS 8192u  /* seeks after which a merge may be worthwhile */

/* The runs of one run group, oldest first. */
typedef struct {
    pthread_mutex_t lock;
    uint32_t count;
    uint64_t changes;     /* modification count of the list */
    uint64_t seeks;       /* atomic: seeks by readers */
    uint32_t group;
    vel_run *at[RUNS_MAX];
    uint32_t obsolete_count;  /* removed from the list, but the run manifest may still name them */
    vel_run *obsolete[RUNS_MAX];
} vel_runs;

void runs_begin(vel_runs *r, uint32_t group);
void runs_close(vel_runs *r);
/* Report an impossible sum of signs. Returns VEL_E_CORRUPT. */
vel_status runs_corrupt(vel_error *error);
/* Empty the list without removing the files. */
void runs_clear(vel_runs *r);
/* Insert a run after the `older` oldest runs, or at the end if there are fewer. The list takes
 * ownership. Requires: the list has fewer than RUNS_MAX runs. */
void runs_add(vel_runs *r, vel_run *run, uint32_t older);
/* Copy the list, with a reference to each run. Returns their number. */
uint32_t runs_hold(vel_runs *r, vel_run *out[RUNS_MAX]);
/* Make all runs with ids below `id` obsolete. */
void runs_drop(vel_runs *r, const vel_directory *in, uint64_t id);
/* Remove the files of obsolete runs. Requires: the run manifest names none of them. */
void runs_remove_obsolete(vel_runs *r, const vel_directory *in);

/* The inputs of a merge: runs [from, to) of the list. `first` is the id of the first one. */
typedef struct { uint32_t from, to; uint64_t first; } merge_pick;
/* Pick adjacent runs to merge next, with at most pages_max pages in total. The policy keeps the
 * number of runs low while rewriting each key only a few times. It picks all runs if most of their
 * keys are deleted; `live_keys` is the number that remain. The first `busy` runs are excluded.
 * Returns false if there is nothing to merge. */
bool runs_pick_merge(vel_runs *r, uint32_t busy, uint64_t live_keys, uint64_t pages_max,
                     merge_pick *out);
merge_pick runs_pick_all(vel_runs *r);
typedef struct { uint64_t keys, bytes; } runs_size;
/* The total size of the runs of all groups. Deleted keys count. */
runs_size runs_measure(vel_runs groups[RUN_GROUPS]);
/* Reset the seek counts, so that past seeks trigger no merge. */
void runs_reset_seeks(vel_runs *r);
/* Callbacks of runs_merge: whether a keyspace still exists and, called periodically, whether to
 * continue. */
typedef struct {
    bool (*keyspace_exists)(void *context, uint32_t keyspace);
    bool (*should_continue)(void *context);
    void *context;
} merge_callbacks;
/* Merge several runs and replace them with the result, unless they were removed from the list
 * concurrently. Returns VEL_OK; VEL_E_CLOSED if `should_continue` returned false; or VEL_E_*,
 * leaving the list unchanged. */
vel_status runs_merge(vel_runs *r, const vel_directory *in, const merge_pick *x,
                      const run_info *info, const merge_callbacks *callbacks, vel_error *error);

#define MERGE_TREES_MAX 10u
#define MERGE_SOURCES_MAX 128u
static_assert(RUNS_MAX + MERGE_TREES_MAX <= MERGE_SOURCES_MAX, "a power of two that has them all");

/* An input of a merge iterator: a run, or a B-tree whose keys all have the same sign. */
typedef struct {
    run_cursor *run;          /* owned; NULL if the source is a tree */
    btree_cursor *tree;
    const uint8_t *key;       /* next key; NULL at the end */
    uint32_t size;
    int sign;
} merge_source;

/* A merge iterator. It holds a reference to each of its runs. */
typedef struct {
    uint32_t count, trees;
    uint64_t changes;         /* the list's modification count at open */
    merge_source sources[RUNS_MAX + MERGE_TREES_MAX];  /* the runs, then the trees */
    uint32_t width;           /* leaves of the tournament tree; 0 before the first seek */
    uint64_t matches[MERGE_SOURCES_MAX];  /* tournament tree: see merge_iter.c */
    uint32_t size;            /* the current key and the sum of its signs */
    int sum;
    uint8_t key[RUN_KEY_CAPACITY];
} merge_iter;

/* Open an iterator over runs [from, to) of the list. Returns VEL_OK or VEL_E_NOMEM. The caller
 * calls merge_iter_close, even after a failure. Closing a zeroed iterator is allowed. */
vel_status merge_iter_open(merge_iter *c, vel_runs *r, uint32_t from, uint32_t to);
/* Like merge_iter_open, for runs that the caller holds. */
vel_status merge_iter_open_runs(merge_iter *c, vel_run *const *runs, uint32_t count);
void merge_iter_close(merge_iter *c);
/* Add a tree as a source, from the next seek until the caller sets `trees` to 0. The iterator reads
 * it through *at. Requires: fewer than MERGE_TREES_MAX trees; the tree has no unloaded ranges. */
void merge_iter_add_tree(merge_iter *c, const vel_btree *t, btree_cursor *at, int sign);
/* Position the iterator before the first key >= `key`. Unless `before` is NULL, *before receives
 * the sum of the signs of all preceding keys. */
vel_status merge_iter_seek(merge_iter *c, const uint8_t *key, uint32_t size, int64_t *before,
                           vel_error *error);
/* Like merge_iter_seek, for a key after the current one. Cheaper if that key is nearby. */
vel_status merge_iter_skip(merge_iter *c, const uint8_t *key, uint32_t size, vel_error *error);
/* Position the iterator before the keys with the prefix `head` (run.h). Keys after those must not
 * be used, because runs whose Bloom filters exclude the prefix are skipped. */
vel_status merge_iter_find(merge_iter *c, uint64_t head, vel_error *error);
/* Advance to the next key whose sum is not 0. Returns VEL_OK, VEL_END, VEL_E_CORRUPT or
 * VEL_E_IO. */
vel_status merge_iter_next(merge_iter *c, vel_error *error);
/* The index of the source that has the next key, if there is one. */
VEL_INLINE uint32_t merge_iter_winner(const merge_iter *c) { return c->matches[0] & 0xFF; }
/* If the next keys are exactly those of one leaf and in the current keyspace, copy that leaf to a
 * run unchanged and advance past it. With `inserts_only`, a deleted key in it is corruption.
 * Returns VEL_OK, VEL_MISMATCH if the leaf cannot be copied, or VEL_E_*. */
vel_status merge_iter_copy_leaf(merge_iter *c, bool inserts_only, run_writer *to, vel_error *error);

/* --- merge_range.c ---------------------------------------------------------------------------- */

/* A key with its keyspace. */
typedef struct {
    uint32_t size;
    uint8_t key[RUN_KEY_CAPACITY];
} run_bound;
/* A longer key than any tree has is truncated, which keeps its order among those of the tree. */
run_bound run_bound_of(uint32_t keyspace, const uint8_t *key, uint32_t size);
VEL_INLINE void run_bound_set(run_bound *b, const uint8_t *key, uint32_t size) {
    memcpy(b->key, key, b->size = size);
}
VEL_INLINE int run_bound_order(const run_bound *b, const uint8_t *key, uint32_t size) {
    return bytes_order(b->key, b->size, key, size);
}
/* Raise *low to the greatest lower bound among the leaves, one per run, where `key` belongs.
 * `below` is as in run_seek. The iterator must seek before it reads again. */
vel_status merge_iter_find_low(merge_iter *c, const run_bound *key, bool below, run_bound *low,
                               vel_error *error);

/* A key range of a tree, in the form that btree_fill takes. */
typedef struct {
    btree_range range;
    vel_buffer keys;  /* owned */
    uint8_t low[RUN_KEY_MAX], high[RUN_KEY_MAX];
} merge_range;
typedef enum {
    RANGE_AROUND,  /* from the start of the leaf that contains the key */
    RANGE_FROM,    /* from the key */
    RANGE_BELOW    /* where the greatest smaller key belongs, and no further; size 0: the last */
} range_extent;
/* Read a key range at `key` from an unloaded range. Unless it is below the key, the result has at
 * least `count` keys if the unloaded range has that many. Returns
 * VEL_OK; VEL_E_CORRUPT if a run is corrupt or the runs do not match the unloaded range; VEL_E_IO
 * or VEL_E_NOMEM. The caller frees out->keys with buffer_free. */
vel_status merge_iter_read_range(merge_iter *c, uint32_t keyspace, const btree_unloaded *unloaded,
                                 const uint8_t *key, uint32_t size, range_extent extent,
                                 uint64_t count, merge_range *out, vel_error *error);

#endif
