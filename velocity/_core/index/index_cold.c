/* index_cold.c: see index_cold.h. */
#include "index/index_cold.h"

#include "db/tree_read.h"
#include "keydir/evict.h"

/* Enter the latch, unless the index cannot be read. */
static bool enter_readable(vel_index *ix) {
    latch_enter(&ix->latch);
    index_state state = index_state_of(ix);
    if (state != INDEX_DROPPED && state != INDEX_BUILDING) return true;
    latch_leave(&ix->latch);
    return false;
}

vel_status index_read_entries(vel_engine *e, vel_index *ix, const vel_range *r, bool reverse,
                              size_t limit, vel_buffer *entries, size_t *count) {
    if (!enter_readable(ix)) return VEL_BUSY;
    return tree_read(e, &ix->tree, &ix->latch, r, reverse, limit, entries, count);
}

/* The entries that a cursor has yet to return. `after` receives a bound. */
static vel_range remaining(const index_cursor *c, uint8_t after[INDEX_ENTRY_MAX + 1]) {
    if (!c->begun) return (vel_range){c->from, c->to, c->from_size, c->to_size};
    if (c->reverse) return (vel_range){c->from, c->last, c->from_size, c->last_size};
    memcpy(after, c->last, c->last_size);
    after[c->last_size] = 0;
    return (vel_range){after, c->to, c->last_size + 1, c->to_size};
}

/* index_scan without loading anything. Returns VEL_BUSY if commit_lock is needed. */
static vel_status scan_unlocked(vel_engine *e, index_cursor *c, uint64_t *hashes, size_t capacity,
                                size_t *count, vel_buffer *keys) {
    uint8_t after[INDEX_ENTRY_MAX + 1];
    vel_buffer entries = {0};
    vel_range r = remaining(c, after);
    size_t found = 0;
    if (capacity > INDEX_SLICE) capacity = INDEX_SLICE;
    vel_status status = index_read_entries(e, c->index, &r, c->reverse, capacity, &entries, &found);
    for (size_t at = 0, i = 0; !status && i < found; i++) {
        const uint8_t *entry = entries.data + at + 4;
        uint32_t size = load_u32(entries.data + at);
        if (size < INDEX_HASH_SIZE || size > INDEX_ENTRY_MAX) status = VEL_E_CORRUPT;
        else if (keys) status = key_list_add(keys, entry, size - INDEX_HASH_SIZE);
        if (status) break;
        hashes[i] = index_load_hash(entry + size - INDEX_HASH_SIZE);
        if (i + 1 == found) memcpy(c->last, entry, c->last_size = size);
        at += 4 + size;
    }
    buffer_free(&entries);
    if (status) return status;
    c->begun = true;
    c->done = found < capacity;
    *count = found;
    return VEL_OK;
}

vel_status index_scan_cold(vel_engine *e, index_cursor *c, bool locked, uint64_t *hashes,
                           size_t capacity, size_t *count, vel_buffer *keys, vel_error *error) {
    vel_status status = index_scan(c, hashes, capacity, count, keys);
    while (status == VEL_BUSY) {  /* repeats only after a rebuild (keyspaces_repair) */
        if (!locked && !run_view_try_lock(e)) {
            status = scan_unlocked(e, c, hashes, capacity, count, keys);
            if (status != VEL_BUSY) return status == VEL_E_CORRUPT ? runs_corrupt(error) : status;
            commit_lock_take(&e->commit_lock);
        }
        if (!locked) evict_if_needed(e);
        vel_status loaded = index_fault_in_next(e, c, error);
        status = loaded ? loaded : index_scan(c, hashes, capacity, count, keys);
        if (!locked) commit_lock_release(&e->commit_lock);  /* the range may be evicted again */
        else if (loaded) break;
    }
    return status;
}

static vel_status fault_in_bounds(vel_engine *e, vel_index *ix, const vel_range *r,
                                  vel_error *error) {
    vel_status status = VEL_OK;
    evict_if_needed(e);
    if (index_state_of(ix) == INDEX_DROPPED) return VEL_OK;
    if (r->from_size)
        status = keyspaces_fault_in(e, &ix->tree, &ix->latch, r->from, r->from_size, false, error);
    if (!status && r->to)
        status = keyspaces_fault_in(e, &ix->tree, &ix->latch, r->to, r->to_size, false, error);
    return status;
}

vel_status index_count_cold(vel_engine *e, vel_index *ix, bool locked, const uint8_t *from,
                            uint32_t from_size, const uint8_t *to, uint32_t to_size,
                            uint64_t *count, vel_error *error) {
    const vel_range r = {from, to, from_size, to_size};
    vel_status status = index_count_range(ix, from, from_size, to, to_size, count);
    while (status == VEL_BUSY) {
        if (!locked && !run_view_try_lock(e)) {
            if (enter_readable(ix)) status = tree_count_keys(e, &ix->tree, &ix->latch, &r, count);
            if (status != VEL_BUSY) break;
            commit_lock_take(&e->commit_lock);
        }
        status = fault_in_bounds(e, ix, &r, error);
        if (!status) status = index_count_range(ix, from, from_size, to, to_size, count);
        if (!locked) commit_lock_release(&e->commit_lock);
    }
    return status;
}
