/* batch_plan.h: decides what each operation of a batch does.
 *
 * Threads: commit_lock, for all but plan_overwrite.
 */
#ifndef VEL_BATCH_PLAN_H
#define VEL_BATCH_PLAN_H

#include "db/batch_index.h"
#include "keydir/publish.h"
#include "value/schema.h"
#include "write/apply.h"

/* The planned effect of one operation. */
typedef struct write_plan {
    vel_record record;         /* after the operation; `body` is valid only if body_at is 0 */
    size_t body_at;            /* offset + 1 of its body in e->scratch */
    vel_ref ref;               /* its block once published; 0: deleted or absent */
    vel_published old;         /* the hash table's entry for this id before the batch */
    int64_t old_stamp;         /* its commit timestamp; 0 if absent or expired */
    int64_t stored_stamp;      /* likewise, but also if it has expired */
    uint64_t address;          /* log address of the new record */
    uint32_t previous;         /* index + 1 of the previous operation on the same id; 0: none */
    bool was_written;          /* an earlier operation has written the id, not only checked it */
    bool writes, deletes;
    bool present;              /* the document exists after the operation */
} write_plan;

/* The bytes with which one operation counts against the call's memory budget: its bookkeeping and,
 * unless both sizes are 0, the old record, and the new one in scratch and in its block. */
VEL_INLINE uint64_t plan_memory(uint64_t old_size, uint64_t new_size) {
    return 400 + old_size + 2 * new_size;
}

/* Check the preconditions, and fill in `plans` and the open `index`, which one operation does
 * not need. No document is changed. With APPLY_BUDGETED, it returns VEL_E_STOPPED as soon as the
 * plan_memory of the writes exceeds the budget, unless there is only one. With APPLY_FITTED, it
 * does so if limits_fit refuses the memory that they need. */
vel_status plan_batch(vel_engine *e, vel_write *writes, write_plan *plans, size_t count,
                      batch_index *index, int64_t now, int flags, vel_outcome *outcome,
                      vel_error *error);
VEL_INLINE const uint8_t *plan_body_in(const vel_buffer *scratch, const write_plan *p) {
    return p->body_at ? scratch->data + p->body_at - 1 : p->record.body;
}
VEL_INLINE const uint8_t *plan_body(const vel_engine *e, const write_plan *p) {
    return plan_body_in(&e->scratch, p);
}
/* Turn p->record into its next version, as plan_batch would for a put, a merge or an edit whose
 * preconditions hold. The caller assigns the timestamp. The body may be in `scratch`. Returns false
 * instead of an error. Needs no lock. */
bool plan_overwrite(vel_engine *e, vel_write *w, vel_schema *schema, int64_t now, write_plan *p,
                    vel_buffer *scratch);

/* Moves a batch's timestamps past those of the batches that have interleaved (db/yield.h). */
typedef struct {
    int64_t first;  /* the first timestamp that the batch has planned */
    int64_t ns;     /* to add */
} plan_delay;
plan_delay plan_measure_delay(vel_engine *e, const vel_write *writes, const write_plan *plans,
                              size_t count, int64_t now);
/* Whether the batch has assigned an operation's timestamp. */
VEL_INLINE bool plan_is_stamped(const vel_write *w, const write_plan *p) {
    return p->writes && (w->kind != WRITE_RECORD || w->flags & WRITE_NEW_STAMP);
}
/* Equal times stay equal, so the record keeps its size. */
VEL_INLINE void plan_add_delay(const vel_write *w, write_plan *p, plan_delay delay) {
    if (!plan_is_stamped(w, p)) return;
    if (p->record.created >= delay.first) p->record.created += delay.ns;
    p->record.modified += delay.ns;
}

/* Whether a planned document uses field names that are not in the log yet. */
bool plan_has_new_names(const vel_engine *e, const write_plan *p, const vel_collection *c);
/* retention_add for an operation that writes. */
void plan_retain(vel_engine *e, const vel_write *w, const write_plan *p) VEL_ONE_COPY;

/* The current location of a document's record. */
typedef struct {
    vel_ref ref;               /* 0: absent */
    const uint8_t *record;     /* in the slab; NULL if it was read from the log */
    size_t scratch_at;         /* in that case, its offset in e->scratch */
} vel_found;
/* Find a document's block. Comparing ids may read a cold record (VEL_BUSY if `nonblock`). Also
 * finds expired records. Returns VEL_OK even if the document is absent. Requires commit_lock. */
vel_status engine_find(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                       size_t id_size, bool nonblock, vel_found *out, vel_error *error);

#endif
