/* tail.h: tracks the documents changed in the log tail, the operations after the checkpoint that
 * the run manifest records (runs/run_manifest.h).
 *
 * Opening a database replays the log tail. For each document that it changes, this module keeps the
 * record as of the checkpoint and the current record. The difference between their keys is the set
 * of changes that the sorted runs (SSTables) are missing.
 *
 * Threads: used only by the thread that opens the engine.
 */
#ifndef VEL_TAIL_H
#define VEL_TAIL_H

#include "db/write.h"
#include "index/index.h"

typedef struct {
    uint64_t hash;
    uint32_t collection, check;   /* hash and check identify the id, with 96 bits */
    size_t before, after;         /* offset + 1 in `records`; 0: there is no such document */
} tail_document;

typedef struct runs_tail {
    /* Where the tail starts: a position in the segment list, and an offset in that segment. */
    uint32_t position;
    uint64_t offset;
    tail_document *documents;     /* sorted by collection after tail_sort */
    size_t count, capacity;
    uint32_t *slots;             /* hash table of index + 1; 0: empty */
    size_t mask;
    vel_buffer records;
} runs_tail;

/* Free the result with tail_free, which accepts NULL. Returns VEL_OK or VEL_E_NOMEM. */
vel_status tail_new(uint32_t position, uint64_t offset, runs_tail **out);
void tail_free(runs_tail *t);
/* Record a change of a document. Either record may be NULL. Returns VEL_OK or VEL_E_NOMEM. */
vel_status tail_record(runs_tail *t, const vel_write *w, const uint8_t *before,
                       const uint8_t *after);
/* Requires: all changes have been recorded. */
void tail_sort(runs_tail *t);
/* Add the key changes that the runs are missing to the write buffer, and adjust *count accordingly:
 * tail_index for an index, tail_ids for the ordered ids of a collection. After a failure the
 * keyspace must not be used. Returns VEL_OK or VEL_E_*. Requires: commit_lock. */
vel_status tail_index(vel_engine *e, vel_index *ix, uint64_t *count, vel_error *error);
void tail_ids(vel_engine *e, vel_collection *c, uint64_t *count);

#endif
