/* compare.c: see compare.h. */
#include "write/compare.h"

#include "keydir/read.h"
#include "write/conditions.h"

/* Returns VEL_MISMATCH, or VEL_OK if the locked path decides. `record`: the document's, or NULL. */
VEL_INLINE vel_status compare_record(const vel_write *w, const uint8_t *record,
                                     vel_outcome *outcome) {
    document_state document = {0};
    vel_record r = {0};
    if (record) {
        record_read(record, &r);
        document = (document_state){true, r.modified, r.version, r.body, r.body_size};
    }
    vel_unmet unmet = conditions_unmet(w, document);
    if (!unmet || conditions_met_unknown_tag(w, document, unmet)) return VEL_OK;
    /* After the read, which is thereby known to precede a drop or a rename. */
    if (collection_gone(w->collection, w->name)) return VEL_OK;
    vel_buffer current = outcome->current;
    current.size = 0;
    if (record && buffer_append(&current, record, r.size)) return VEL_OK;
    *outcome = (vel_outcome){.unmet = unmet, .current = current};
    return VEL_MISMATCH;
}

/* Like compare_record, or VEL_BUSY if the document is not in memory. Requires: pinned. */
VEL_INLINE vel_status compare_resident(vel_engine *e, const vel_write *w, vel_outcome *outcome) {
    const uint8_t *block = NULL;
    if (engine_readable(e, w->collection)) return VEL_OK;
    if (engine_find_resident(e, w, &block) == VEL_BUSY) return VEL_BUSY;
    vel_status status = compare_record(w, block ? block_record(e, block) : NULL, outcome);
    if (status && block) engine_mark_visited(e, block);
    return status;
}

static vel_status compare_cold(vel_engine *e, const vel_write *w, vel_outcome *outcome) {
    uint64_t stack[READ_STACK_WORDS];
    vel_buffer record;
    buffer_borrow(&record, (uint8_t *)stack, sizeof stack);
    vel_status read = engine_read_cold(e, w->collection, w->hash, w->id, w->id_size, &record, NULL);
    vel_status status = read == VEL_OK          ? compare_record(w, record.data, outcome)
                        : read == VEL_NOT_FOUND ? compare_record(w, NULL, outcome)
                                                : VEL_OK;
    buffer_free(&record);
    return status;
}

bool comparison_fails(vel_engine *e, const vel_write *w, int flags, vel_outcome *outcome) {
    /* The other requirements can skip an operation instead of failing it. */
    if (w->require > REQUIRE_PRESENT) return false;
    /* A replica compares at the time of its log's entry. A failed log rejects every write. */
    if (e->options.deterministic || atomic_get_relaxed(&e->log.failed)) return false;
    bool attached = flags & APPLY_HAS_GIL;
    epoch_slot *pin = attached ? epoch_slot_attached() : epoch_pin_take();
    if (attached) epoch_pin(pin);
    vel_status status = compare_resident(e, w, outcome);
    if (attached) epoch_unpin(pin);
    else epoch_pin_give(pin);
    if (status == VEL_BUSY && !(flags & APPLY_NONBLOCK)) status = compare_cold(e, w, outcome);
    return status == VEL_MISMATCH;
}
