/* scan.h: reads whole collections: every record, or all ids.
 *
 * Threads: runs without the GIL, concurrently with writers, pinned for one slice of the hash table
 * at a time.
 */
#ifndef VEL_SCAN_H
#define VEL_SCAN_H

#include "base/pace.h"
#include "db/engine.h"

/* Call `visit` for each unexpired record in the next slice of the hash table. Start with a zeroed
 * walk and call until it is done. The visitor runs pinned, and the record is valid only until it
 * returns. A status other than VEL_OK stops the call and is returned. Call without the GIL. */
typedef struct {
    uint64_t cursor;
    vel_pace pace;
    bool done;
} vel_walk;
typedef vel_status (*record_visit)(void *context, vel_engine *e, const uint8_t *record);
vel_status engine_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error);
/* Like engine_visit_next, for the records with one tag. */
vel_status engine_visit_tag(vel_engine *e, vel_collection *c, uint64_t tag, record_visit visit,
                            void *context, vel_error *error);

typedef struct { uint64_t at; uint32_t size; } vel_id;

/* List the ids of the live documents, sorted bytewise, without using the ordered ids.
 * The entries of *ids are offsets into *arena; the caller frees *ids. Call without the GIL. */
vel_status engine_ids(vel_engine *e, vel_collection *c, vel_id **ids, size_t *count,
                      vel_buffer *arena, vel_error *error);

#endif
