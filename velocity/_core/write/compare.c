/* compare.c: see compare.h. */
#include "write/compare.h"

#include "keydir/read.h"
#include "write/conditions.h"

comparison compare_record(const vel_write *w, const uint8_t *record, vel_outcome *outcome) {
    document_state document = {0};
    if (record) {
        vel_record r;
        record_read(record, &r);
        document = record_state(&r);
    }
    vel_unmet unmet = conditions_unmet(w, document);
    if (!unmet) {
        outcome->compared.stamp = document.stamp;
        outcome->compared.version = document.version;
        return COMPARISON_HOLDS;
    }
    /* Checked after the read, which is thereby known to precede a drop or a rename. */
    if (collection_gone(w->collection, w->name) || conditions_met_unknown_tag(w, document, unmet))
        return COMPARISON_UNDECIDED;
    vel_buffer current = outcome->current;
    current.size = 0;
    if (record && buffer_append(&current, record, record_size(record))) return COMPARISON_UNDECIDED;
    *outcome = (vel_outcome){.unmet = unmet, .current = current};
    return COMPARISON_FAILS;
}

/* Requires: pinned. */
VEL_INLINE comparison compare_resident(vel_engine *e, const vel_write *w, vel_outcome *outcome) {
    const uint8_t *block = NULL;
    if (engine_readable(e, w->collection)) return COMPARISON_UNDECIDED;
    if (engine_find_resident(e, w, &block) == VEL_BUSY) return COMPARISON_COLD;
    comparison result = compare_record(w, block ? block_record(e, block) : NULL, outcome);
    if (result == COMPARISON_FAILS && block) engine_mark_visited(e, block);
    return result;
}

static VEL_ONE_COPY comparison compare_cold(vel_engine *e, const vel_write *w,
                                            vel_outcome *outcome) {
    uint64_t stack[READ_STACK_WORDS];
    vel_buffer record;
    buffer_borrow(&record, (uint8_t *)stack, sizeof stack);
    vel_status read = engine_read_cold(e, w->collection, w->hash, w->id, w->id_size, &record, NULL);
    comparison result = COMPARISON_UNDECIDED;
    if (read == VEL_OK || read == VEL_NOT_FOUND)
        result = compare_record(w, read == VEL_OK ? record.data : NULL, outcome);
    buffer_free(&record);
    return result;
}

comparison compare_unlocked(vel_engine *e, const vel_write *w, int flags, vel_outcome *outcome) {
    /* The other requirements can skip an operation instead of failing it. */
    if (w->require > REQUIRE_PRESENT) return COMPARISON_UNDECIDED;
    /* A replica compares at the time of its log's entry. A failed log rejects every write. */
    if (e->options.deterministic || atomic_get_relaxed(&e->log.failed)) return COMPARISON_UNDECIDED;
    bool attached = flags & APPLY_HAS_GIL;
    epoch_slot *pin = epoch_enter(attached);
    comparison result = compare_resident(e, w, outcome);
    epoch_leave(pin, attached);
    if (result != COMPARISON_COLD || flags & APPLY_NONBLOCK) return result;
    return compare_cold(e, w, outcome);
}
