/* expiry.c: see expiry.h. */
#include "db/expiry.h"

static void update_next(vel_expiry *x) {
    int64_t next = expiry_first(x).expiry;
    if (x->horizon.expiry < next) next = x->horizon.expiry;
    atomic_set_release(x->next, x->taken < next ? x->taken : next);
}

/* Like update_next, if it may have become earlier. */
static void lower_next(vel_expiries *all, vel_expiry *x) {
    update_next(x);
    if (*x->next < all->next) atomic_set_release(&all->next, *x->next);
}

static vel_expiry empty_heap(int64_t *next) {
    *next = INT64_MAX;
    return (vel_expiry){.horizon = EXPIRY_NONE, .taken = INT64_MAX, .next = next};
}

void expiries_open(vel_expiries *all) {
    all->next = INT64_MAX;
    all->closed = empty_heap(&all->closed_next);
}

vel_expiry *expiry_open(int64_t *next) {
    vel_expiry *x = malloc(sizeof *x);
    if (x) *x = empty_heap(next);
    return x;
}

void expiry_set_horizon(vel_expiries *all, vel_expiry *x, expiry_entry horizon) {
    x->horizon = horizon;
    lower_next(all, x);
}

void expiry_set_taken(vel_expiry *x, int64_t taken) {
    x->taken = taken;
    update_next(x);
}

void expiry_evict_all(vel_expiries *all, vel_expiry *x) {
    if (expiry_precedes(expiry_first(x), x->horizon)) x->horizon = expiry_first(x);
    all->memory -= x->capacity * sizeof *x->entries;
    free(x->entries);
    x->entries = NULL;
    x->count = x->capacity = x->kept = 0;
}

void expiry_close(vel_expiries *all, vel_expiry **heap) {
    vel_expiry *x = *heap;
    if (!x) return;
    expiry_evict_all(all, x);
    atomic_set_release(x->next, INT64_MAX);
    *heap = &all->closed;
    if (x != *heap) free(x);
}

vel_status expiry_reserve(vel_expiries *all, vel_expiry *x, size_t count) {
    uint64_t before = x->capacity;
    vel_status status = array_reserve(x->entries, x->count, x->capacity, count, 16);
    all->memory += (x->capacity - before) * sizeof *x->entries;
    return status;
}

static void sift_up(vel_expiry *x, uint64_t at) {
    expiry_entry moving = x->entries[at];
    while (at) {
        uint64_t parent = (at - 1) / 2;
        if (!expiry_precedes(moving, x->entries[parent])) break;
        x->entries[at] = x->entries[parent];
        at = parent;
    }
    x->entries[at] = moving;
}

static void sift_down(vel_expiry *x, uint64_t at) {
    expiry_entry moving = x->entries[at];
    for (;;) {
        uint64_t child = 2 * at + 1;
        if (child >= x->count) break;
        if (child + 1 < x->count && expiry_precedes(x->entries[child + 1], x->entries[child]))
            child++;
        if (!expiry_precedes(x->entries[child], moving)) break;
        x->entries[at] = x->entries[child];
        at = child;
    }
    x->entries[at] = moving;
}

void expiry_push(vel_expiries *all, vel_expiry *x, expiry_entry entry) {
    vel_assert(x->count < x->capacity);
    x->entries[x->count++] = entry;
    sift_up(x, x->count - 1);
    if (entry.expiry < *x->next) lower_next(all, x);
}

expiry_entry expiry_pop(vel_expiry *x) {
    expiry_entry first = x->entries[0];
    x->entries[0] = x->entries[--x->count];
    if (x->count) sift_down(x, 0);
    if (x->kept > x->count) x->kept = x->count;
    update_next(x);
    return first;
}

void expiry_filter(vel_expiry *x, bool (*keep)(void *context, const expiry_entry *entry),
                   void *context) {
    uint64_t kept = 0;
    for (uint64_t i = 0; i < x->count; i++)
        if (keep(context, &x->entries[i])) x->entries[kept++] = x->entries[i];
    x->count = x->kept = kept;
    for (uint64_t i = kept / 2; i-- > 0;) sift_down(x, i);
    update_next(x);
}
