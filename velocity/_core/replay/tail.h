/* tail.h: finds the documents that were changed after the runs were listed (runs/run_manifest.h).
 *
 * Opening applies the operations behind the place that the runs reach. For each document that they
 * change, it notes the record as it was at that place, and as it is now. The difference of their
 * keys is what the runs lack.
 *
 * Threads: only the thread that opens the engine uses it.
 */
#ifndef VEL_TAIL_H
#define VEL_TAIL_H

#include "db/write.h"
#include "index/index.h"

typedef struct {
    uint64_t hash;
    uint32_t collection, check;   /* 96 bits stand for the id */
    size_t before, after;         /* offset + 1 in `records`; 0: there is no such document */
} tail_document;

typedef struct runs_tail {
    /* It begins at this place: a position in the list of segments, and there. */
    uint32_t position;
    uint64_t offset;
    tail_document *documents;     /* after tail_sort by collection */
    size_t count, capacity;
    uint32_t *slots;             /* index + 1 by hash; 0: none */
    size_t mask;
    vel_buffer records;
} runs_tail;

/* The caller frees it by tail_free, which takes NULL, too. VEL_OK or VEL_E_NOMEM. */
vel_status tail_new(uint32_t position, uint64_t offset, runs_tail **out);
void tail_free(runs_tail *t);
/* A document changes: its records, or NULL. VEL_OK or VEL_E_NOMEM. */
vel_status tail_record(runs_tail *t, const vel_write *w, const uint8_t *before,
                       const uint8_t *after);
/* Requires: all changes were noted. */
void tail_sort(runs_tail *t);
/* Write the keys that the runs lack to the journal, and correct *count by them: tail_index for an
 * index, tail_ids for the ordered ids of a collection. After a failure the key space must not be
 * used. VEL_OK or VEL_E_*. Requires: commit_lock. */
vel_status tail_index(vel_engine *e, vel_index *ix, uint64_t *count, vel_error *error);
void tail_ids(vel_engine *e, vel_collection *c, uint64_t *count);

#endif
