/* tree_read.c: see tree_read.h. */
#include "db/tree_read.h"

#include "db/work.h"

/* Leave the latch, take a run view of the tree's keyspace, and enter the latch again. */
static vel_status open_run_view(vel_run_view *s, vel_engine *e, const vel_btree *t,
                                vel_latch *latch) {
    uint32_t keyspace = atomic_get_relaxed(&t->keyspace);
    latch_leave(latch);
    vel_status status = run_view_open(s, e, &keyspace);
    latch_enter(latch);
    return status || atomic_get_relaxed(&t->keyspace) != keyspace ? VEL_BUSY : VEL_OK;
}

static vel_status busy_unless_ok(vel_status status) {
    return status == VEL_OK || status == VEL_E_NOMEM ? status : VEL_BUSY;
}

/* The part of a range that lies in an unloaded range. */
static vel_range intersect(vel_range r, const btree_unloaded *u) {
    if (bytes_order(r.from, r.from_size, u->low, u->low_size) < 0) {
        r.from = u->low;
        r.from_size = u->low_size;
    }
    if (!u->ends && (!r.to || bytes_order(r.to, r.to_size, u->high, u->high_size) > 0)) {
        r.to = u->high;
        r.to_size = u->high_size;
    }
    return r;
}

/* Remove the keys up to the far end of an unloaded range from *r. `bound` receives the new bound.
 * Returns false if no key remains. */
static bool pass_unloaded(vel_range *r, const btree_unloaded *u, bool reverse, uint8_t *bound) {
    if (reverse) {
        r->to = memcpy(bound, u->low, u->low_size);
        r->to_size = u->low_size;
    } else {
        if (u->ends) return false;
        r->from = memcpy(bound, u->high, u->high_size);
        r->from_size = u->high_size;
    }
    return !r->to || bytes_order(r->from, r->from_size, r->to, r->to_size) < 0;
}

/* Copy resident keys. Returns VEL_END if the unloaded range *u is next. Requires: the latch. */
static vel_status copy_resident(const vel_btree *t, const vel_range *r, bool reverse, size_t limit,
                                vel_buffer *keys, size_t *count, btree_unloaded *u) {
    btree_cursor at;
    vel_status status = VEL_OK;
    if (reverse) btree_seek(t, &at, r->to, r->to ? r->to_size : 0, true);
    else btree_seek(t, &at, r->from, r->from_size, false);
    for (; !status && *count < limit && btree_next(&at) && !range_is_passed(r, &at); ++*count)
        status = key_list_add(keys, at.key, at.size);
    if (status || !at.unloaded) return status;
    btree_cursor_unloaded(&at, u, &(const uint8_t *){NULL}, &(uint32_t){0});
    return VEL_END;
}

/* Read resident and unloaded ranges in turn, for a run view that is not complete. A range that is
 * still unloaded has not changed since the run view was taken. Requires: the latch. */
static vel_status read_in_turn(const vel_run_view *s, const vel_btree *t, vel_latch *latch,
                               vel_range r, bool reverse, size_t limit, vel_buffer *keys,
                               size_t *count) {
    uint8_t bound[BTREE_KEY_MAX];
    btree_unloaded u;
    vel_error ignored;
    vel_status status;
    while ((status = copy_resident(t, &r, reverse, limit, keys, count, &u)) == VEL_END) {
        vel_range part = intersect(r, &u);
        latch_leave(latch);
        status = run_view_read(s, &part, reverse, limit, keys, count, &ignored);
        latch_enter(latch);
        if (!status && atomic_get_relaxed(&t->keyspace) != s->keyspace) status = VEL_BUSY;
        if (status || *count == limit || !pass_unloaded(&r, &u, reverse, bound)) break;
    }
    return status;
}

vel_status tree_read(vel_engine *e, const vel_btree *t, vel_latch *latch, const vel_range *r,
                     bool reverse, size_t limit, vel_buffer *keys, size_t *count) {
    vel_run_view s;
    btree_unloaded u;
    vel_error ignored;
    keys->size = *count = 0;
    vel_status status = t->root ? copy_resident(t, r, reverse, limit, keys, count, &u) : VEL_END;
    if (status != VEL_END) {
        latch_leave(latch);
    } else {
        keys->size = *count = 0;
        status = open_run_view(&s, e, t, latch);
        if (!status && !s.complete)
            status = t->root ? read_in_turn(&s, t, latch, *r, reverse, limit, keys, count)
                             : VEL_BUSY;
        latch_leave(latch);
        if (!status && s.complete)
            status = run_view_read(&s, r, reverse, limit, keys, count, &ignored);
        run_view_close(&s);
    }
    work_examine(*count);
    return busy_unless_ok(status);
}

/* Replace the estimate that btree_count_range made for an unloaded range with its exact share. */
static vel_status correct_count(const vel_run_view *s, const vel_range *r, const btree_unloaded *u,
                                uint64_t *count) {
    vel_range part = intersect(*r, u);
    vel_error ignored;
    uint64_t exact;
    vel_status status = run_view_count(s, &part, &exact, &ignored);
    *count += exact - (u->count + 1) / 2;
    return status;
}

/* Count in the tree, and in a run view that is not complete at the bounds. Leaves the latch. */
static vel_status count_in_parts(const vel_run_view *s, const vel_btree *t, vel_latch *latch,
                                 const vel_range *r, uint64_t *count) {
    btree_unloaded first, last;
    bool begins = r->from_size && btree_find_unloaded(t, r->from, r->from_size, &first);
    bool ends = r->to && btree_find_unloaded(t, r->to, r->to_size, &last);
    *count = btree_count_range(t, r->from, r->from_size, r->to, r->to_size);
    latch_leave(latch);
    if (!*count) return VEL_OK;
    if (begins && ends && !bytes_order(first.low, first.low_size, last.low, last.low_size))
        ends = false;
    vel_status status = begins ? correct_count(s, r, &first, count) : VEL_OK;
    return !status && ends ? correct_count(s, r, &last, count) : status;
}

vel_status tree_count_keys(vel_engine *e, const vel_btree *t, vel_latch *latch, const vel_range *r,
                           uint64_t *count) {
    vel_run_view s;
    vel_error ignored;
    vel_status status = open_run_view(&s, e, t, latch);
    if (!status && !t->root) status = VEL_BUSY;
    if (!status && !s.complete) {
        status = count_in_parts(&s, t, latch, r, count);
    } else {
        latch_leave(latch);
        if (!status) status = run_view_count(&s, r, count, &ignored);
    }
    run_view_close(&s);
    return busy_unless_ok(status);
}
