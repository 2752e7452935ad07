/* merge_iter.h: reads several runs as if they were one, by adding up their signs.
 *
 * Opposite signs of a key cancel. Over all runs the sum of a key is 1 if the tree has the key, and
 * 0 if not. Any other sum means damage. Over a part of the runs the sum may also be -1.
 *
 * Threads: the list has a lock of its own, which is held only for moments. A cursor belongs to its
 * thread.
 */
#ifndef VEL_MERGE_ITER_H
#define VEL_MERGE_ITER_H

#include "runs/run.h"

#define RUNS_MAX 64u  /* merging keeps them far fewer */
#define RUNS_SEEKS 8192u  /* after so many a join may pay */

/* The runs of one family, the oldest first. */
typedef struct {
    pthread_mutex_t lock;
    uint32_t count;
    uint64_t changes;     /* of the list */
    uint64_t seeks;       /* atomic: of readers */
    uint32_t group;
    vel_run *at[RUNS_MAX];
    uint32_t obsolete_count;  /* off the list, but the file RUNS may name them */
    vel_run *obsolete[RUNS_MAX];
} vel_runs;

void runs_begin(vel_runs *r, uint32_t group);
void runs_close(vel_runs *r);
/* VEL_E_CORRUPT, for a sum that cannot be. */
vel_status runs_corrupt(vel_error *error);
/* Empty the list; the files stay. */
void runs_clear(vel_runs *r);
/* Add a run behind `older` others, or behind all. The list owns it from then on. Requires: the list
 * has fewer than RUNS_MAX. */
void runs_add(vel_runs *r, vel_run *run, uint32_t older);
/* Take all runs with ids below this one off the list. */
void runs_drop(vel_runs *r, const vel_directory *in, uint64_t id);
/* Remove the files of the runs that were taken off the list. Requires: the file RUNS names none of
 * them. */
void runs_remove_obsolete(vel_runs *r, const vel_directory *in);

/* The runs [from, to) of the list. `first` is the id of the first one. `sought`: only seeks ask for
 * the join. */
typedef struct { uint32_t from, to; uint64_t first; bool sought; } merge_pick;
/* Choose the runs to join next. They are neighbours, with at most pages_max pages together.
 * So few runs are left, and each key is written only a few times. It is all runs if most of their
 * keys have gone: `live_keys` counts those left. The first `busy` runs are not chosen. Returns
 * false if there is nothing to join. */
bool runs_pick_merge(vel_runs *r, uint32_t busy, uint64_t live_keys, uint64_t pages_max,
                     merge_pick *out);
/* Let the seeks so far ask for no join. */
void runs_reset_seeks(vel_runs *r);
/* What runs_merge asks its caller: whether a key space still exists, and now and then whether to go
 * on. */
typedef struct {
    bool (*keyspace_exists)(void *context, uint32_t keyspace);
    bool (*should_continue)(void *context);
    void *context;
} merge_callbacks;
/* Put one run in the place of several, unless these were taken off the list meanwhile. Returns
 * VEL_OK; VEL_E_CLOSED if `should_continue` said no; VEL_E_*, with the list as before. */
vel_status runs_merge(vel_runs *r, const vel_directory *in, const merge_pick *x,
                      const run_info *info, const merge_callbacks *callbacks, vel_error *error);

#define MERGE_TREES_MAX 10u
#define MERGE_SOURCES_MAX 128u
_Static_assert(RUNS_MAX + MERGE_TREES_MAX <= MERGE_SOURCES_MAX, "a power of two that has them all");

/* What a cursor adds up: a run, or a tree whose keys all have one sign. */
typedef struct {
    run_cursor *run;          /* owned; NULL: a tree */
    btree_cursor *tree;
    const uint8_t *key;       /* the next one; NULL: there is none */
    uint32_t size;
    int sign;
} merge_source;

/* A cursor over several runs. It has a hold on each. */
typedef struct {
    uint32_t count, trees;
    uint64_t changes;         /* of the list when it was opened */
    merge_source sources[RUNS_MAX + MERGE_TREES_MAX];  /* the runs, then the trees */
    uint32_t width;           /* places for sources in `matches`; 0: there was no seek */
    uint64_t matches[MERGE_SOURCES_MAX];  /* which source has the least key: see merge_iter.c */
    uint32_t size;            /* the key at hand, and the sum of its signs */
    int sum;
    uint8_t key[RUN_KEY_CAPACITY];
} merge_iter;

/* Open a cursor over the runs [from, to) of the list. The caller calls merge_iter_close, also after
 * a failure. A zeroed cursor may be closed, too. VEL_OK or VEL_E_NOMEM. */
vel_status merge_iter_open(merge_iter *c, vel_runs *r, uint32_t from, uint32_t to);
void merge_iter_close(merge_iter *c);
/* From the next seek on count the keys of a tree, too, until the caller sets `trees` to 0. The
 * cursor reads them through *at. Requires: fewer than MERGE_TREES_MAX; the tree has no gaps. */
void merge_iter_add_tree(merge_iter *c, const vel_btree *t, btree_cursor *at, int sign);
/* Go before the first key that is not less than this one. *before, unless NULL, gets the sum of all
 * keys before it. */
vel_status merge_iter_seek(merge_iter *c, const uint8_t *key, uint32_t size, int64_t *before,
                           vel_error *error);
/* The same for a key after the one at hand; it costs less where that is near. */
vel_status merge_iter_skip(merge_iter *c, const uint8_t *key, uint32_t size, vel_error *error);
/* Go before the keys that begin with a head (run.h). What comes behind these is not to be used:
 * runs whose filters deny the head are left out. */
vel_status merge_iter_find(merge_iter *c, uint64_t head, vel_error *error);
/* Go to the next key whose sum is not 0. VEL_OK, VEL_END, VEL_E_CORRUPT, VEL_E_IO. */
vel_status merge_iter_next(merge_iter *c, vel_error *error);
/* The source that has the next key, if there is one. */
VEL_INLINE uint32_t merge_iter_winner(const merge_iter *c) { return c->matches[0] & 0xFF; }
/* If the next keys are those of one leaf, and of the key space at hand, add that leaf to a run as
 * it is, and go on behind it. came: it is damage if one of them went. VEL_OK; VEL_MISMATCH: they
 * are not; VEL_E_*. */
vel_status merge_iter_copy_leaf(merge_iter *c, bool came, run_writer *to, vel_error *error);

/* --- merge_range.c ---------------------------------------------------------------------------- */

/* A part of a tree, in the form that btree_fill takes. */
typedef struct {
    btree_range range;
    vel_buffer keys;          /* owned */
    uint8_t low[RUN_KEY_MAX], high[RUN_KEY_MAX];
} merge_range;
/* Read the part of a gap that a key belongs to. It has at least `count` keys, if the gap has so
 * many. With `below` read the part where the greatest key less than this one belongs, and nothing
 * behind it; size 0 then means the last part. Returns VEL_OK; VEL_E_CORRUPT if there is damage, or
 * if the runs do not have what the gap stands for; VEL_E_IO, VEL_E_NOMEM. The caller frees
 * out->keys by buffer_free. */
vel_status merge_iter_read_range(merge_iter *c, uint32_t keyspace, const btree_unloaded *unloaded,
                                 const uint8_t *key, uint32_t size, bool below, uint64_t count,
                                 merge_range *out, vel_error *error);

#endif
