/* run_view.c: see run_view.h. */
#include "db/run_view.h"

#include "base/radix.h"

#define LOCK_WAIT 10000       /* ns */
#define CHANGES_MIN 1024u     /* changes that run_view_read sorts at a time */

bool run_view_try_lock(vel_engine *e) {
    if (commit_lock_try(&e->commit_lock)) return true;
    for (int64_t end = clock_monotonic_ns() + LOCK_WAIT; clock_monotonic_ns() < end;)
        if (commit_lock_try(&e->commit_lock)) return true;
    return false;
}

/* Returns false if the buffer lacks an entry. */
static bool add_buffer(vel_run_view *s, const vel_write_buffer *b) {
    if (write_buffer_view_open(&s->buffers[s->buffer_count], b)) s->buffer_count++;
    return !atomic_get_relaxed(&b->lost);
}

vel_status run_view_open(vel_run_view *s, vel_engine *e, const uint32_t *keyspace) {
    vel_keyspaces *k = &e->keyspaces;
    s->run_count = s->buffer_count = 0;
    leaf_lock(&k->lock);
    bool usable = !k->rebuilding;
    if (usable) {
        bool read = atomic_get_relaxed(&k->read);
        s->keyspace = *keyspace;
        s->complete = read && !atomic_get_relaxed(&k->lost);
        s->run_count = runs_hold(&k->runs[keyspace_group(s->keyspace)], s->runs);
        for (uint32_t i = 0; i < IMMUTABLE_MAX; i++)
            usable &= add_buffer(s, &k->immutable[i].write_buffer);
        if (read) usable &= add_buffer(s, &k->write_buffer);
    }
    pthread_mutex_unlock(&k->lock);
    return usable ? VEL_OK : VEL_BUSY;
}

void run_view_close(vel_run_view *s) {
    while (s->run_count) run_release(s->runs[--s->run_count]);
    while (s->buffer_count) write_buffer_view_close(&s->buffers[--s->buffer_count]);
}

/* --- the changes in the write buffers --------------------------------------------------------- */

/* The keys k with low <= k < high, including their keyspace. */
typedef struct { run_bound low, high; } window;

static window window_of(const vel_run_view *s, const vel_range *r) {
    return (window){run_bound_of(s->keyspace, r->from, r->from_size),
                    r->to ? run_bound_of(s->keyspace, r->to, r->to_size)
                          : run_bound_of(s->keyspace + 1, NULL, 0)};
}

static bool window_is_empty(const window *w) {
    return run_bound_order(&w->low, w->high.key, w->high.size) >= 0;
}

/* Call `visit` for the buffers' entries in a window, which it may narrow. */
static vel_status visit_entries(const vel_run_view *s, const window *w,
                                vel_status (*visit)(void *context, const uint8_t *entry),
                                void *context) {
    vel_status status = VEL_OK;
    for (const write_buffer_view *v = s->buffers; v < s->buffers + s->buffer_count; v++) {
        const write_buffer_chunk *chunk = v->first;
        for (uint64_t left = v->bytes; !status; chunk = chunk->next) {
            uint64_t used = atomic_get_relaxed(&chunk->used);
            if (used > left) used = left;
            const uint8_t *entry = chunk->bytes;
            const uint8_t *end = write_buffer_may_have(chunk, s->keyspace) ? entry + used : entry;
            for (; entry < end && !status; entry += buffer_entry_size(entry)) {
                const uint8_t *key = buffer_entry_key(entry);
                uint32_t size = buffer_entry_key_size(entry);
                if (run_keyspace(key) == s->keyspace && run_bound_order(&w->low, key, size) <= 0 &&
                    run_bound_order(&w->high, key, size) > 0)
                    status = visit(context, entry);
            }
            if (!(left -= used)) break;
        }
    }
    return status;
}

/* The buffers' entries in a window. */
typedef struct {
    window *w;
    bool reverse;             /* the window is narrowed at its lower end */
    size_t most;              /* entries at which it is narrowed */
    radix_item *items;        /* the value is the address of an entry's string */
    size_t count, capacity;
} change_list;

static const uint8_t *change_at(const change_list *l, size_t i) {
    return radix_string(NULL, l->items[i].value) - 1;
}

/* Sort the entries, and remove those that cancel each other. */
static vel_status sort_changes(change_list *l) {
    if (!l->count) return VEL_OK;
    if (array_reserve(l->items, l->count, l->capacity, l->count, 64)) return VEL_E_NOMEM;
    radix_sort_strings(NULL, l->items, l->items + l->count, l->count, KEYSPACE_ID_SIZE);
    size_t kept = 0;
    for (size_t i = 0; i < l->count; i++) {
        const uint8_t *entry = change_at(l, i), *last = kept ? change_at(l, kept - 1) : NULL;
        if (last && buffer_entry_sign(last) != buffer_entry_sign(entry) &&
            !buffer_entry_order(last, entry))
            kept--;
        else l->items[kept++] = l->items[i];
    }
    l->count = kept;
    return VEL_OK;
}

/* Narrow the window to about half of `most` sorted entries. A key has only a few of them. */
static void narrow(change_list *l) {
    size_t half = l->most / 2, cut = l->reverse ? l->count - half : half;
    while (cut && !buffer_entry_order(change_at(l, cut - 1), change_at(l, cut))) cut--;
    if (!cut) return;
    const uint8_t *entry = change_at(l, cut);
    run_bound_set(l->reverse ? &l->w->low : &l->w->high, buffer_entry_key(entry),
                  buffer_entry_key_size(entry));
    l->count = l->reverse ? l->count - cut : cut;
    if (l->reverse) memmove(l->items, l->items + cut, l->count * sizeof *l->items);
}

static vel_status add_change(void *context, const uint8_t *entry) {
    change_list *l = context;
    if (array_reserve(l->items, l->count, l->capacity, 1, 64)) return VEL_E_NOMEM;
    l->items[l->count++] = (radix_item){0, (uintptr_t)(entry + 1)};
    if (l->count < l->most) return VEL_OK;
    vel_status status = sort_changes(l);
    if (!status && l->count > l->most / 2) narrow(l);
    return status;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Advance to the runs' next key in a window. Sets *more to whether there is one. */
static vel_status next_in(merge_iter *in, const window *w, bool *more, vel_error *error) {
    vel_status status = merge_iter_next(in, error);
    *more = !status && run_bound_order(&w->high, in->key, in->size) > 0;
    return status == VEL_END ? VEL_OK : status;
}

/* Merge the runs with the sorted changes, and visit the keys whose signs sum to 1. */
static vel_status merge_changes(merge_iter *in, const change_list *l, run_view_key_visit visit,
                                void *context, vel_error *error) {
    bool more = false;
    vel_status status = merge_iter_seek(in, l->w->low.key, l->w->low.size, NULL, error);
    if (!status) status = next_in(in, l->w, &more, error);
    for (size_t i = 0; !status && (more || i < l->count);) {
        const uint8_t *entry = i < l->count ? change_at(l, i) : NULL;
        int order = !entry  ? -1
                    : !more ? 1
                            : bytes_order(in->key, in->size, buffer_entry_key(entry),
                                          buffer_entry_key_size(entry));
        const uint8_t *key = order <= 0 ? in->key : buffer_entry_key(entry);
        uint32_t size = order <= 0 ? in->size : buffer_entry_key_size(entry);
        int sum = order <= 0 ? in->sum : 0;
        for (; order >= 0 && i < l->count && !buffer_entry_order(entry, change_at(l, i)); i++)
            sum += buffer_entry_sign(change_at(l, i));
        if (sum == 1) status = visit(context, key + KEYSPACE_ID_SIZE, size - KEYSPACE_ID_SIZE);
        else if (sum) status = runs_corrupt(error);
        if (!status && order <= 0) status = next_in(in, l->w, &more, error);
    }
    return status;
}

/* Visit the keys of a window, after narrowing it if the buffers have `most` entries in it. */
static vel_status visit_window(const vel_run_view *s, merge_iter *in, window *w, bool reverse,
                               size_t most, run_view_key_visit visit, void *context,
                               vel_error *error) {
    change_list l = {.w = w, .reverse = reverse, .most = most};
    vel_status status = visit_entries(s, w, add_change, &l);
    if (!status) status = sort_changes(&l);
    if (!status) status = merge_changes(in, &l, visit, context, error);
    free(l.items);
    return status;
}

vel_status run_view_visit(const vel_run_view *s, const vel_range *r, run_view_key_visit visit,
                          void *context, vel_error *error) {
    merge_iter in;
    window w = window_of(s, r);
    vel_status status = merge_iter_open_runs(&in, s->runs, s->run_count);
    if (!status) status = visit_window(s, &in, &w, false, SIZE_MAX, visit, context, error);
    merge_iter_close(&in);
    return status;
}

/* Narrow a window to the first `count` keys that the runs have in it. */
static vel_status first_keys(merge_iter *in, window *w, size_t count, vel_error *error) {
    bool more = true;
    vel_status status = merge_iter_seek(in, w->low.key, w->low.size, NULL, error);
    for (size_t i = 0; !status && more && i <= count; i++) status = next_in(in, w, &more, error);
    if (!status && more) run_bound_set(&w->high, in->key, in->size);
    return status;
}

/* Narrow a window to the last `count` leaves that the runs have in it. */
static vel_status last_leaves(merge_iter *in, window *w, size_t count, vel_error *error) {
    run_bound low = w->high;
    vel_status status = VEL_OK;
    while (!status && count-- && run_bound_order(&w->low, low.key, low.size) < 0) {
        run_bound end = low;
        low = w->low;
        status = merge_iter_find_low(in, &end, true, &low, error);
    }
    w->low = low;
    return status;
}

/* The keys of a window. Each is followed by its size again, so that they can be read backward. */
static vel_status list_key(void *context, const uint8_t *key, uint32_t size) {
    vel_status status = key_list_add(context, key, size);
    return status ? status : buffer_append(context, &size, sizeof size);
}

vel_status run_view_read(const vel_run_view *s, const vel_range *r, bool reverse, size_t limit,
                         vel_buffer *keys, size_t *count, vel_error *error) {
    merge_iter in;
    vel_buffer found = {0};
    window rest = window_of(s, r);
    vel_status status = merge_iter_open_runs(&in, s->runs, s->run_count);
    /* The windows double, because the buffers may delete most keys of the runs. */
    for (size_t scale = 1; !status && *count < limit && !window_is_empty(&rest); scale *= 2) {
        window w = rest;
        size_t needed = limit - *count;
        status = reverse ? last_leaves(&in, &w, scale, error)
                         : first_keys(&in, &w, needed * scale, error);
        found.size = 0;
        if (!status)
            status = visit_window(s, &in, &w, reverse, (CHANGES_MIN + 2 * needed) * scale, list_key,
                                  &found, error);
        for (size_t done = 0; !status && done < found.size && *count < limit; ++*count) {
            uint32_t size = load_u32(found.data + (reverse ? found.size - done - 4 : done));
            size_t at = reverse ? found.size - done - size - 8 : done;
            status = buffer_append(keys, found.data + at, 4 + size);
            done += size + 8;
        }
        if (reverse) rest.high = w.low;
        else rest.low = w.high;
    }
    buffer_free(&found);
    merge_iter_close(&in);
    return status;
}

static vel_status add_sign(void *context, const uint8_t *entry) {
    *(int64_t *)context += buffer_entry_sign(entry);
    return VEL_OK;
}

vel_status run_view_count(const vel_run_view *s, const vel_range *r, uint64_t *count,
                          vel_error *error) {
    merge_iter in;
    window w = window_of(s, r);
    int64_t before = 0, sum = 0;
    *count = 0;
    if (window_is_empty(&w)) return VEL_OK;
    vel_status status = merge_iter_open_runs(&in, s->runs, s->run_count);
    if (!status) status = merge_iter_seek(&in, w.low.key, w.low.size, &before, error);
    if (!status) status = merge_iter_seek(&in, w.high.key, w.high.size, &sum, error);
    merge_iter_close(&in);
    if (!status) status = visit_entries(s, &w, add_sign, &sum);
    if (status) return status;
    if (sum < before) return runs_corrupt(error);
    *count = (uint64_t)(sum - before);
    return VEL_OK;
}
