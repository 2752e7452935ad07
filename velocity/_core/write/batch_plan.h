/* batch_plan.h: decides what each operation of a batch does.
 *
 * Threads: commit_lock, for all of it.
 */
#ifndef VEL_BATCH_PLAN_H
#define VEL_BATCH_PLAN_H

#include "keydir/publish.h"
#include "write/apply.h"

/* What one operation does. */
typedef struct write_plan {
    vel_record record;         /* after the operation; `body` counts only when body_at is 0 */
    size_t body_at;            /* offset + 1 of its body in e->scratch */
    vel_ref ref;               /* its block once published; 0: deleted or absent */
    vel_published old;         /* what the table holds of this id before the batch */
    int64_t old_stamp;         /* its stamp, 0 when absent or expired */
    uint64_t address;         /* of the new record in the log */
    uint32_t previous;         /* index + 1 of the operation before on the same id; 0: none */
    bool writes, deletes;
    bool present;              /* the document is there after the operation */
} write_plan;

/* Check conditions and fill plans; nothing is changed. */
vel_status plan_batch(vel_engine *e, vel_write *writes, write_plan *plans, size_t count,
                      int64_t now, int flags, vel_outcome *outcome, vel_error *error);
VEL_INLINE const uint8_t *plan_body(const vel_engine *e, const write_plan *p) {
    return p->body_at ? e->scratch.data + p->body_at - 1 : p->record.body;
}
/* Whether a planned document has names of fields that the log does not know yet. */
bool plan_has_new_names(const vel_engine *e, const write_plan *p, const vel_collection *c);

/* Where an id's record is now. */
typedef struct {
    vel_ref ref;               /* 0: absent */
    const uint8_t *record;     /* in the slab; NULL when it was read from disk */
    size_t scratch_at;         /* then its offset in e->scratch */
} vel_found;
/* Find the block of an id, comparing ids, on disk if need be (VEL_BUSY when nonblock). Expired
 * records are found too. Requires commit_lock. Returns VEL_OK also when absent. */
vel_status engine_find(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                       size_t id_size, bool nonblock, vel_found *out, vel_error *error);

#endif
