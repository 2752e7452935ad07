/* replica.c: see replica.h. */
#include "write/replica.h"

#include "scan/scan.h"
#include "value/checksum.h"

typedef struct {
    vel_names *names;
    uint64_t checksum;
} collection_sum;

static vel_status add_record(void *context, vel_engine *e, const uint8_t *record) {
    collection_sum *sum = context;
    vel_record r;
    record_read(record, &r);
    sum->checksum += record_checksum(&r, sum->names);
    return VEL_OK;
}

vel_status replica_track(vel_engine *e, vel_collection *c, vel_error *error) {
    if (c->tracked) return VEL_OK;
    vel_status status = engine_enter(e);
    if (status) return status;
    vel_walk walk = {0};
    collection_sum sum = {.names = c->names};
    while (!status && !walk.done) status = engine_visit_next(e, c, &walk, add_record, &sum, error);
    c->tracked = !status;
    replica_add_checksum(e, c, sum.checksum);
    engine_leave(e);
    return status;
}

uint64_t replica_checksum(const vel_engine *e) { return e->checksum; }

void replica_skip_ids(vel_engine *e, uint32_t id) {
    commit_lock_take(&e->commit_lock);
    if (id > e->next_collection_id) e->next_collection_id = id;
    commit_lock_release(&e->commit_lock);
}
