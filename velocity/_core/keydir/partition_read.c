/* partition_read.c: reads hash tables during concurrent fault-in and eviction. See partition.h. */
#include "keydir/partition.h"

#include "base/pace.h"
#include "db/run_view.h"
#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/lookup.h"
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

/* The documents with one tag. */
typedef struct {
    vel_engine *e;
    vel_collection *c;
    uint64_t hash;
    epoch_slot *pin;
    vel_buffer found;         /* u64 array */
    bool looked_up;           /* `found` has log pointers from the keydir, not references */
} tag_search;

/* list_blocks after faulting in the tag from the keydir. Pins again. Requires: commit_lock, and
 * not pinned. */
static vel_status fault_in_blocks(tag_search *s, bool locked, vel_error *error) {
    vel_status status = engine_readable(s->e, s->c);
    if (!status && !locked) evict_if_needed(s->e);
    if (!status) status = partitions_fault_in(s->e, s->c, s->hash, false, error);
    if (status == VEL_BUSY && !locked) status = VEL_OK;  /* a rebuild leaves the table resident */
    s->pin = epoch_pin_take();
    return status ? status : list_blocks(s->c, s->hash, &s->found);
}

bool partitions_count_lookups(vel_engine *e, const vel_collection *c, uint64_t count) {
    const vel_partitions *p = atomic_get_acquire(&c->partitions);
    if (!p || !atomic_get_relaxed(&p->sparse)) return false;
    if ((atomic_add_relaxed(&e->keyspaces.lookups, count) + count) % LOOKUPS_JUDGED < count)
        background_wake_checkpointer(e);
    return atomic_get_relaxed(&e->keyspaces.packed_memory);
}

/* Find a tag that the table lacks. Unless the runs are packed, the keyspaces' reader is faster than
 * a run view, because it caches pages and loads whole partitions. Requires: pinned. */
static vel_status find_missing(tag_search *s, bool caches, vel_error *error) {
    bool has_lock = caches && !partitions_count_lookups(s->e, s->c, 1) && run_view_try_lock(s->e);
    if (!has_lock && !partitions_rebuilding(s->c)) {
        vel_status status = keydir_lookup(s->e, s->c, s->hash, &s->found);
        if (status == VEL_MISMATCH) return list_blocks(s->c, s->hash, &s->found);
        if ((s->looked_up = !status)) return VEL_OK;
    }
    epoch_pin_give(s->pin);
    if (!has_lock) commit_lock_take(&s->e->commit_lock);
    vel_status status = fault_in_blocks(s, false, error);
    commit_lock_release(&s->e->commit_lock);
    return status;
}

void partitions_offer(vel_engine *e, vel_collection *c, uint64_t hash, const vel_buffer *pointers,
                      uint64_t changes) {
    if (!pointers->size || !commit_lock_try(&e->commit_lock)) return;
    if (!engine_readable(e, c)) {
        evict_if_needed(e);
        partitions_admit(e, c, hash, pointers, changes);
    }
    commit_lock_release(&e->commit_lock);
}

vel_status partitions_visit(vel_engine *e, vel_collection *c, uint64_t hash, visit_mode mode,
                            block_visit visit, void *context, vel_error *error) {
    bool locked = mode == VISIT_LOCKED, caches = mode == VISIT_CACHING;
    uint8_t few[8 * sizeof(vel_ref)];
    tag_search s = {.e = e, .c = c, .hash = hash, .pin = epoch_pin_take()};
    buffer_borrow(&s.found, few, sizeof few);
    uint64_t changes = collection_changes(c), seen_seq = partitions_seq(c);
    vel_status status = engine_readable(e, c);
    if (!status) status = list_blocks(c, hash, &s.found);
    if (!status && !partitions_probe_complete(c, hash, seen_seq, s.found.size != 0)) {
        if (locked) epoch_pin_give(s.pin);
        status = locked ? fault_in_blocks(&s, true, error) : find_missing(&s, caches, error);
    }
    for (size_t at = 0; !status && at < s.found.size; at += sizeof(uint64_t)) {
        uint64_t found = load_u64(s.found.data + at), cold = found | BLOCK_COLD;
        status = visit(context, s.looked_up ? (const uint8_t *)&cold : slab_at(&e->slab, found));
    }
    epoch_pin_give(s.pin);
    if (s.looked_up && caches) partitions_offer(e, c, hash, &s.found, changes);
    buffer_free(&s.found);
    return status;
}

/* How many further tags to fault in before yielding to the writers. */
static uint64_t catch_up_tags(const vel_collection *c, vel_pace *pace) {
    uint64_t documents = collection_count(c);
    return pace_catch_up(pace, documents, PACE_GAIN) * TABLE_TAGS / (documents + 1);
}

/* Pin a table that has all its documents, without commit_lock. An engine that begins to evict sets
 * `evicts` before it loads the pins, and this does the reverse, so one sees the other. */
static bool pin_resident(const vel_engine *e, vel_collection *c) {
    __atomic_add_fetch(&c->partition_pins, 1, __ATOMIC_SEQ_CST);
    bool evicts = atomic_get_seq(&e->evicts) && engine_bounds_tables(e);
    if (!evicts && !atomic_get_acquire(&c->partitions)) return true;
    partitions_unpin(c);
    return false;
}

vel_status partitions_pin(vel_engine *e, vel_collection *c, uint64_t cursor, uint64_t count,
                          uint64_t *end, vel_error *error) {
    uint64_t documents = collection_count(c), from = cursor >> 32;
    uint64_t target = count < documents ? from + count * TABLE_TAGS / documents : TABLE_TAGS;
    *end = TABLE_TAGS;
    if (pin_resident(e, c)) return VEL_OK;
    vel_status status = VEL_OK;
    vel_pace pace = {.writes = documents};
    commit_lock_take(&e->commit_lock);
    evict_if_needed(e);
    atomic_add_relaxed(&c->partition_pins, 1);
    if (c->partitions) *end = from;
    uint64_t step_end = from + catch_up_tags(c, &pace);
    while (!status && *end <= target && *end < TABLE_TAGS) {
        if (*end > step_end) {
            commit_lock_release(&e->commit_lock);
            background_yield();
            commit_lock_take(&e->commit_lock);
            step_end = *end + catch_up_tags(c, &pace);
        }
        status = engine_usable(e);
        if (c->dropped) *end = TABLE_TAGS;
        else if (!status) status = partitions_fault_in_next(e, c, end, error);
        if (status == VEL_BUSY) status = VEL_OK;
    }
    commit_lock_release(&e->commit_lock);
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
