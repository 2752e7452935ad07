/* run_manifest.h: the file RUNS. It lists the runs, the trees that they hold, and the place in the
 * log that they reach. It also describes the segments up to that place.
 *
 * The log may go on behind that place. The next opening adds what is there. The list fits the log
 * as long as the segments up to that place are the same ones. Nobody needs the runs or their list
 * to get the data back: the log has all of it.
 *
 *     0   8  magic "VELRUNS1"     8   4  format version (3)     12  4  version of the keys' format
 *     16  8  run_manifest_hash of the segments up to that place
 *     24  8  id of the last of them    32  8  bytes of it that the runs know
 *     40  8  next run id: every listed one is lower
 *     48  4  next key space, likewise; KEYSPACE_KEYDIR does not count
 *     52  4  count of runs     56  4  count of trees     60  4  count of segments
 *     64     run_info of each run, in each family the oldest first; run_manifest_tree of each tree,
 *     by
 *            rising collection; run_manifest_segment of each segment up to the place; XXH3-64 of
 *            everything before, seed 0
 *
 * Thread-safe: the functions only touch their arguments.
 */
#ifndef VEL_RUN_MANIFEST_H
#define VEL_RUN_MANIFEST_H

#include "base/xxh3.h"
#include "runs/run.h"

#define RUN_MANIFEST_FORMAT 3

/* Instead of an index's definition: */
#define TREE_IDS 0          /* the ordered ids */
#define TREE_KEYDIR 1          /* where the documents of a collection are (keydir/partition.h) */
#define TREE_EXPIRIES 2     /* when documents expire, in all collections: that of collection 0 */

typedef struct {
    uint64_t definition;      /* of the index (index.h), or as above */
    uint64_t count;           /* of keys */
    uint64_t documents;       /* with lists, as index_multikey_state has it and the following */
    uint32_t keyspace, collection;
    uint32_t fields, ever;
} run_manifest_tree;

/* Whether a tree is taken up only when the collection's indexes are made (db/keyspaces.h). */
VEL_INLINE bool tree_awaits_adoption(const run_manifest_tree *t) {
    return t->definition != TREE_KEYDIR && t->definition != TREE_EXPIRIES &&
           t->definition != TREE_IDS;
}

/* As vel_segment has them. */
typedef struct {
    uint64_t put_bytes, live_bytes, tombstone_bytes, live_count;
    int64_t max_stamp;
} run_manifest_segment;

/* Add a segment to the hash of those before it; that of none is 0. */
VEL_INLINE uint64_t run_manifest_hash(uint64_t before, uint64_t id, uint64_t salt) {
    const uint64_t both[2] = {id, salt};
    return xxh3_64(both, sizeof both, before);
}

typedef struct {
    uint64_t segments, segment, offset;
    uint64_t next_run;
    uint32_t next_keyspace;
    uint32_t run_count, tree_count, segment_count;
    const run_info *runs;     /* in `data`, or the writer's */
    const run_manifest_tree *trees;
    const run_manifest_segment *totals;  /* in the order of the log */
    vel_buffer data;
} run_manifest;

/* VEL_OK; VEL_NOT_FOUND, also for one of an older version; VEL_E_CORRUPT: it is damaged; VEL_E_IO,
 * VEL_E_NOMEM. The caller frees out->data by buffer_free, also after a failure. */
vel_status run_manifest_load(const vel_directory *in, run_manifest *out, vel_error *error);
/* The count of runs in the family that has most. */
uint32_t run_manifest_most_runs(const run_manifest *l);
/* Write the next list beside the file. VEL_END: that has the same contents already. The runs must
 * be synced before. */
vel_status run_manifest_stage(const vel_directory *in, const run_manifest *l, vel_error *error);
/* Put that list in the file's place. */
vel_status run_manifest_commit(const vel_directory *in, vel_error *error);
/* As run_manifest_load, of a staged list. False: there is none, or it is not whole. */
bool run_manifest_load_staged(const vel_directory *in, run_manifest *out);
void run_manifest_remove(const vel_directory *in);

#endif
