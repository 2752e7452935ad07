/* replica.c: see replica.h. */
#include "write/replica.h"

#include "scan/scan.h"
#include "value/checksum.h"

static vel_status add_record(void *context, vel_engine *e, const uint8_t *record) {
    vel_collection *c = context;
    vel_record r;
    record_read(record, &r);
    c->checksum += record_checksum(&r, c->names);
    return VEL_OK;
}

vel_status replica_track(vel_engine *e, vel_collection *c, vel_error *error) {
    if (c->tracked) return VEL_OK;
    vel_status status = engine_enter(e);
    if (status) return status;
    vel_walk walk = {0};
    c->checksum = 0;
    while (!status && !walk.done) status = engine_visit_next(e, c, &walk, add_record, c, error);
    c->tracked = !status;
    engine_leave(e);
    return status;
}

uint64_t replica_checksum(const vel_engine *e) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < e->alive_count; i++) {
        const vel_collection *c = e->alive[i];
        /* An odd factor loses no bits, and ties the documents to their collection. */
        if (c->tracked) sum += c->checksum * (2 * (uint64_t)c->id + 1);
    }
    return sum;
}

void replica_skip_ids(vel_engine *e, uint32_t id) {
    commit_lock_take(&e->commit_lock);
    if (id > e->next_collection_id) e->next_collection_id = id;
    commit_lock_release(&e->commit_lock);
}
