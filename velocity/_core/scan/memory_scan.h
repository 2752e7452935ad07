/* memory_scan.h: reads the documents of a collection in memory address order, which is several
 * times faster than the random order of the hash table.
 *
 * It first marks the blocks in a bitmap and then reads the bitmap sequentially.
 *
 * Threads: a scan belongs to one thread, without the GIL, and runs concurrently with writers. The
 * thread must stay pinned from marking until reading is complete.
 */
#ifndef VEL_MEMORY_SCAN_H
#define VEL_MEMORY_SCAN_H

#include "scan/scan.h"

/* Above this many slab bytes per document, the bitmap costs more than it saves. */
#define MEMORY_SHARE 16384u

/* Zeroed: nothing marked. */
typedef struct {
    uint64_t *bits;            /* blocks to read, indexed by vel_ref; all zero after reading */
    size_t words;              /* number of 64-bit words */
    int64_t stamp;             /* marked records with a higher timestamp are not in the view */
    vel_buffer retained;       /* copies of the view's other records, each 8-aligned */
} memory_marks;

void memory_marks_free(memory_marks *m);

/* Mark the next documents of a walk: about a million, or a fixed fraction of a large collection.
 * It stops earlier if memory_order_is_faster has ceased to hold. *count receives at least their
 * number. Requires: pinned. Returns VEL_OK or VEL_E_*. */
vel_status memory_mark(const vel_engine *e, const vel_collection *c, memory_marks *m,
                       vel_walk *walk, size_t *count, vel_error *error);

/* Call `visit` for the marked records, including expired ones, a few hundred at a time. The visitor
 * may modify the array. A status other than VEL_OK stops the scan and is returned. Requires: pinned
 * since marking. */
typedef vel_status (*records_visit)(void *context, const uint8_t **records, size_t count);
vel_status memory_read(const vel_engine *e, memory_marks *m, records_visit visit, void *context);

/* Whether address order is faster: all documents are in memory, and they are not a tiny fraction of
 * the slab. */
VEL_INLINE bool memory_order_is_faster(const vel_engine *e, const vel_collection *c,
                                       const vel_walk *walk) {
    return !walk_reads_log(e, walk) &&
           atomic_get_relaxed(&e->slab.memory) / MEMORY_SHARE < collection_count(c);
}

/* Like engine_visit_next, for tens of milliseconds, in the cheaper order. Checks the limits of the
 * call. */
vel_status memory_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error);

/* Prefetch a record that will be visited soon. */
#define MEMORY_PREFETCH 24
VEL_INLINE void memory_prefetch(const uint8_t *const *records, size_t at, size_t count) {
    if (at + MEMORY_PREFETCH >= count) return;
    __builtin_prefetch(records[at + MEMORY_PREFETCH]);
    __builtin_prefetch(records[at + MEMORY_PREFETCH] + 64);
}

#endif
