/* memory_scan.h: reads the documents of a collection in the order of their addresses. This is
 * several times as quick as the random order of the table.
 *
 * It first marks the blocks in a bitmap, and then reads the bitmap from front to back.
 *
 * Threads: a scan belongs to one thread, without the GIL, beside any writers. Stay pinned from the
 * marking to the end of the reading.
 */
#ifndef VEL_MEMORY_SCAN_H
#define VEL_MEMORY_SCAN_H

#include "scan/scan.h"

/* Above so many bytes of slab for each document, the bitmap costs more than it saves. */
#define MEMORY_SHARE 16384u

/* Zeroed: nothing marked. */
typedef struct {
    uint64_t *bits;            /* by reference of the slab: blocks that are to be read; all zero
                                * after the reading */
    size_t words;              /* of 64 bits */
} memory_marks;

void memory_marks_free(memory_marks *m);

/* Mark the documents that a walk comes to next: about a million, or in a large collection a share
 * of all. *count: how many. Requires: pinned. VEL_OK or VEL_E_NOMEM. */
vel_status memory_mark(const vel_collection *c, memory_marks *m, vel_walk *walk, size_t *count);

/* Call visit for the marked records, some hundred at a time, also expired ones. The visitor may
 * change the list. If it returns another status than VEL_OK, the reading ends with that status.
 * Requires: pinned since the marking. */
typedef vel_status (*records_visit)(void *context, const uint8_t **records, size_t count);
vel_status memory_read(const vel_engine *e, memory_marks *m, records_visit visit, void *context);

/* Whether this order is quicker: all documents are in memory, and they are not a few among many
 * others. */
VEL_INLINE bool memory_order_is_faster(const vel_engine *e, const vel_collection *c) {
    return !atomic_get_relaxed(&e->has_cold) &&
           atomic_get_relaxed(&e->slab.memory) / MEMORY_SHARE < collection_count(c);
}

/* engine_visit_next for some hundred thousand documents, in the cheaper order. Pins by itself. */
vel_status memory_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error);

/* Start fetching a record that is visited soon. */
#define MEMORY_PREFETCH 24
VEL_INLINE void memory_prefetch(const uint8_t *const *records, size_t at, size_t count) {
    if (at + MEMORY_PREFETCH >= count) return;
    __builtin_prefetch(records[at + MEMORY_PREFETCH]);
    __builtin_prefetch(records[at + MEMORY_PREFETCH] + 64);
}

#endif
