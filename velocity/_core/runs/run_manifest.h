/* run_manifest.h: the run manifest, the file RUNS. It lists the sorted runs (SSTables), the trees
 * they contain and the log position they cover, and describes the segments up to that position.
 *
 * The log may continue past that position; the next open applies this log tail. The run manifest
 * matches the log as long as the segments up to that position are the same. Neither the runs nor
 * the run manifest are needed to recover the data: the log contains all of it.
 *
 *     0   8  magic "VELRUNS1"     8   4  format version (3)     12  4  key format version
 *     16  8  run_manifest_hash of the segments up to that position
 *     24  8  id of the last of them    32  8  bytes of it that the runs cover
 *     40  8  next run id, greater than every listed one
 *     48  4  next keyspace, likewise, ignoring the KEYSPACE_KEYDIR bit
 *     52  4  count of runs     56  4  count of trees     60  4  count of segments
 *     64     run_info of each run, oldest first within a group; run_manifest_tree of each tree,
 *            by ascending collection id; run_manifest_segment of each segment up to the position;
 *            XXH3-64 of all preceding bytes, seed 0
 *
 * Thread-safe: the functions access only their arguments.
 */
#ifndef VEL_RUN_MANIFEST_H
#define VEL_RUN_MANIFEST_H

#include "base/xxh3.h"
#include "log/live_bitmap.h"
#include "runs/run.h"

#define RUN_MANIFEST_FORMAT 3

/* Values of `definition` for trees that are not indexes: */
#define TREE_IDS 0          /* the ordered ids */
#define TREE_KEYDIR 1       /* a collection's keydir (keydir/keydir.h) */
#define TREE_EXPIRIES 2     /* expiry times of all collections; listed under collection 0 */

typedef struct {
    uint64_t definition;      /* of the index (index.h), or a TREE_* value */
    uint64_t count;           /* number of keys */
    union {
        uint64_t documents;   /* of an index: as in index_multikey_state, like the masks */
        int64_t next_expiry;  /* of a keydir: no document expires earlier; 0: unknown */
    };
    uint32_t keyspace, collection;
    uint32_t fields, ever;
} run_manifest_tree;

/* Whether a tree is adopted only when its collection's indexes are created (db/keyspaces.h). */
VEL_INLINE bool tree_awaits_adoption(const run_manifest_tree *t) {
    return t->definition != TREE_KEYDIR && t->definition != TREE_EXPIRIES &&
           t->definition != TREE_IDS;
}

/* Copies of the vel_segment fields of the same names. */
typedef struct {
    uint64_t put_bytes, live_bytes, tombstone_bytes, live_count;
    int64_t max_stamp;
} run_manifest_segment;

/* Combine a segment with the hash of the preceding segments. The hash of no segments is 0. A new
 * bitmap changes it, because older runs would need the tombstones that the bitmap replaces. */
VEL_INLINE uint64_t run_manifest_hash(uint64_t before, uint64_t id, uint64_t salt,
                                      const live_bitmap *bitmap) {
    const uint64_t both[2] = {id, live_bitmap_hash(bitmap, salt)};
    return xxh3_64(both, sizeof both, before);
}

typedef struct {
    uint64_t segments, segment, offset;
    uint64_t next_run;
    uint32_t next_keyspace;
    uint32_t run_count, tree_count, segment_count;
    const run_info *runs;     /* points into `data`, or is owned by the writer */
    const run_manifest_tree *trees;
    const run_manifest_segment *totals;  /* in log order */
    vel_buffer data;
} run_manifest;

/* Returns VEL_OK; VEL_NOT_FOUND if the file is missing or has an older format version;
 * VEL_E_CORRUPT, VEL_E_IO or VEL_E_NOMEM. The caller frees out->data with buffer_free, even after a
 * failure. */
vel_status run_manifest_load(const vel_directory *in, run_manifest *out, vel_error *error);
/* The number of runs in the largest group. */
uint32_t run_manifest_most_runs(const run_manifest *l);
/* Stage the next run manifest in a temporary file. Returns VEL_END if the current file already has
 * the same contents. Requires: the runs are synced. */
vel_status run_manifest_stage(const vel_directory *in, const run_manifest *l, vel_error *error);
/* Replace the current run manifest with the staged one. */
vel_status run_manifest_commit(const vel_directory *in, vel_error *error);
/* Likewise for the staged file of a killed process, which may not have synced it. */
vel_status run_manifest_recover(const vel_directory *in, vel_error *error);
/* Like run_manifest_load, for the staged file. Returns false if it is missing or incomplete. */
bool run_manifest_load_staged(const vel_directory *in, run_manifest *out);
void run_manifest_remove(const vel_directory *in);

#endif
