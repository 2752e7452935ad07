/* slots.c: see slots.h. */
#include "write/slots.h"

#include "db/yield.h"

static void step(void *engine) { yield_step(engine, "slots"); }

vel_status slots_reserve(vel_engine *e, const vel_write *writes, const write_plan *plans,
                         size_t count, size_t total) {
    engine_requires_lock(e);
    vel_status status = VEL_OK;
    size_t at = 0;
    uint64_t *hashes = malloc(total * sizeof *hashes);
    for (size_t i = 0; i < count; i++) {
        step(e);
        if (plan_needs_slot(&plans[i])) writes[i].collection->batch_slots++;
    }
    for (size_t i = 0; hashes && i < count; i++) {
        vel_collection *c = writes[i].collection;
        if (!plan_needs_slot(&plans[i])) continue;
        step(e);
        if (!c->batch_placed) {
            c->batch_placed = true;
            c->batch_at = at;
            at += c->batch_slots;
        }
        hashes[c->batch_at++] = writes[i].hash;
    }
    if (!hashes) status = VEL_E_NOMEM;
    for (size_t i = 0; i < count; i++) {
        vel_collection *c = writes[i].collection;
        if (!c->batch_slots) continue;
        if (!status)
            status = table_reserve_in_steps(&c->table, hashes + c->batch_at - c->batch_slots,
                                            c->batch_slots, (table_step){step, e});
        c->batch_slots = 0;
        c->batch_placed = false;
    }
    free(hashes);
    return status;
}
