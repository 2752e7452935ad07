/* partition_read.c: reads hash tables during concurrent fault-in and eviction. See partition.h. */
#include "keydir/partition.h"

#include "base/pace.h"
#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/read.h"

/* List the blocks that the table has for a tag, as vel_ref. Requires: pinned. */
static vel_status list_blocks(const vel_collection *c, uint64_t hash, vel_buffer *refs) {
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    refs->size = 0;
    table_probe_begin(&c->table, hash, &probe);
    while ((ref = table_probe_next(&probe, &position))) {
        if (buffer_reserve(refs, sizeof ref)) return VEL_E_NOMEM;
        store_u64(refs->data + refs->size, ref);
        refs->size += sizeof ref;
    }
    return VEL_OK;
}

/* list_blocks after faulting in the tag from the keydir. Takes *pin before releasing the lock. */
static vel_status fault_in_blocks(vel_engine *e, vel_collection *c, uint64_t hash, bool locked,
                                  vel_buffer *refs, epoch_slot **pin, vel_error *error) {
    if (!locked) pthread_mutex_lock(&e->commit_lock);
    vel_status status = engine_readable(e, c);
    if (!status && !locked) evict_if_needed(e);
    if (!status) status = partitions_fault_in(e, c, hash, false, error);
    if (status == VEL_BUSY && !locked) status = VEL_OK;  /* a rebuild leaves the table resident */
    *pin = epoch_pin_take();
    if (!status) status = list_blocks(c, hash, refs);
    if (!locked) pthread_mutex_unlock(&e->commit_lock);
    return status;
}

vel_status partitions_visit(vel_engine *e, vel_collection *c, uint64_t hash, bool locked,
                            block_visit visit, void *context, vel_error *error) {
    uint8_t few[8 * sizeof(vel_ref)];
    vel_buffer refs = {.data = few, .capacity = sizeof few, .borrowed = few};
    epoch_slot *pin = epoch_pin_take();
    uint64_t seen_seq = partitions_seq(c);
    vel_status status = engine_readable(e, c);
    if (!status) status = list_blocks(c, hash, &refs);
    if (!status && !partitions_probe_complete(c, hash, seen_seq, refs.size != 0)) {
        epoch_pin_give(pin);
        status = fault_in_blocks(e, c, hash, locked, &refs, &pin, error);
    }
    for (size_t at = 0; !status && at < refs.size; at += sizeof(vel_ref))
        status = visit(context, slab_at(&e->slab, load_u64(refs.data + at)));
    epoch_pin_give(pin);
    buffer_free(&refs);
    return status;
}

/* How many further tags to fault in before yielding to the writers. */
static uint64_t catch_up_tags(const vel_collection *c, vel_pace *pace) {
    uint64_t documents = collection_count(c);
    return pace_catch_up(pace, documents, PACE_GAIN) * TABLE_TAGS / (documents + 1);
}

vel_status partitions_pin(vel_engine *e, vel_collection *c, uint64_t cursor, uint64_t count,
                          uint64_t *end, vel_error *error) {
    uint64_t documents = collection_count(c), from = cursor >> 32;
    uint64_t target = count < documents ? from + count * TABLE_TAGS / documents : TABLE_TAGS;
    bool evicts = engine_evicts_tables(e), locks = evicts || atomic_get_acquire(&c->partitions);
    vel_status status = VEL_OK;
    vel_pace pace = {.writes = documents};
    if (locks) pthread_mutex_lock(&e->commit_lock);
    if (evicts) evict_if_needed(e);
    atomic_add_relaxed(&c->partition_pins, 1);
    *end = locks && c->partitions ? from : TABLE_TAGS;
    uint64_t step_end = from + catch_up_tags(c, &pace);
    while (!status && *end <= target && *end < TABLE_TAGS) {
        if (*end > step_end) {
            pthread_mutex_unlock(&e->commit_lock);
            background_yield();
            pthread_mutex_lock(&e->commit_lock);
            step_end = *end + catch_up_tags(c, &pace);
        }
        status = engine_usable(e);
        if (c->dropped) *end = TABLE_TAGS;
        else if (!status) status = partitions_fault_in_next(e, c, end, error);
        if (status == VEL_BUSY) status = VEL_OK;
    }
    if (locks) pthread_mutex_unlock(&e->commit_lock);
    return status;
}

size_t partitions_walk(const vel_collection *c, uint64_t *cursor, uint64_t end, uint64_t *slots,
                       bool *done) {
    size_t count = table_walk(&c->table, cursor, slots, TABLE_WALK_MIN, done), kept = 0;
    if (*cursor <= end << 32) return count;
    for (size_t i = 0; i < count; i++) {
        slots[kept] = slots[i];
        kept += slots[i] >> SLAB_REF_BITS < end;
    }
    *cursor = end << 32;
    *done = false;
    return kept;
}
