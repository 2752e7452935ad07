/* scan.h: reads whole collections: every record, or all ids.
 *
 * Threads: without the GIL, beside any writers; pinned for a chunk of the table at a time.
 */
#ifndef VEL_SCAN_H
#define VEL_SCAN_H

#include "db/engine.h"

/* Call visit for each current record of the next part of the table. Start with a zeroed walk and
 * call until it is done. A record is valid only inside the visit. If the visitor returns another
 * status than VEL_OK, the call ends with that status. It is pinned meanwhile. Without the GIL. */
typedef struct { uint64_t cursor; bool done; } vel_walk;
typedef vel_status (*record_visit)(void *context, vel_engine *e, const uint8_t *record);
vel_status engine_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error);
/* The same for the records with one tag. */
vel_status engine_visit_tag(vel_engine *e, vel_collection *c, uint64_t tag, record_visit visit,
                            void *context, vel_error *error);

/* Ids with from <= id < to; to NULL: no end. */
typedef struct {
    const uint8_t *from, *to;
    uint32_t from_size, to_size;
} vel_range;
typedef struct { uint64_t at; uint32_t size; } vel_id;

/* All ids of live documents in a range, sorted by bytes, without a tree of ids. Out: entries
 * point into *arena as offsets; the caller frees *ids. Without the GIL. */
vel_status engine_ids(vel_engine *e, vel_collection *c, const vel_range *range, vel_id **ids,
                      size_t *count, vel_buffer *arena, vel_error *error);

#endif
