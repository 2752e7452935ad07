/* sorted_keys.c: see sorted_keys.h. */
#include "snapshot/sorted_keys.h"

#include "base/limits.h"
#include "base/radix.h"

#define RUN_RATIO 4u    /* each run is more than this many times as long as the next */
#define SORTED_RUNS_MAX 32u
#define TAKEN_MAX 256u  /* items of the journal per acquisition of the lock */
#define SORTED_NONBLOCK_MAX 1024u  /* keys */

struct sorted_keys {
    sorted_keys *next;
    uint64_t order;
    uint64_t serial;     /* the versions before it have been added */
    uint64_t charged;    /* bytes */
    vel_buffer strings;  /* each key as a u32 size and the bytes, and then its version's address */
    vel_buffer items;    /* radix_item with the offset of a key: the runs, then unsorted ones */
    uint32_t run_count;
    size_t starts[SORTED_RUNS_MAX + 1];  /* of each run, and of the unsorted items */
};

static void set_charge(vel_snapshot_list *list, sorted_keys *x, uint64_t bytes) {
    if (bytes == x->charged) return;
    snapshot_list_lock(list);
    snapshot_list_charge(list, bytes - x->charged);
    pthread_mutex_unlock(&list->lock);
    x->charged = bytes;
}

void sorted_keys_free(vel_snapshot_list *list, sorted_keys *x) {
    for (sorted_keys *next; x; x = next) {
        next = x->next;
        set_charge(list, x, 0);
        buffer_free(&x->strings);
        buffer_free(&x->items);
        free(x);
    }
}

/* --- adding ----------------------------------------------------------------------------------- */

vel_status sorted_keys_add(sorted_keys *x, const vel_version *v, const uint8_t *key,
                           uint32_t size) {
    radix_item item = {0, x->strings.size};
    vel_status status = key_list_add(&x->strings, key, size);
    if (!status) status = buffer_append(&x->strings, &v, sizeof v);
    return status ? status : buffer_append(&x->items, &item, sizeof item);
}

/* The versions that a view sees among some items of the journal. */
typedef struct {
    uint64_t end;   /* the next serial at the first slice, so that writers cannot prolong a call */
    uint64_t next;  /* the serial after this slice */
    size_t count;
    const vel_version *versions[TAKEN_MAX];
} journal_slice;

static void take_slice(const vel_view *v, uint64_t serial, journal_slice *out) {
    vel_snapshot_list *list = &v->snapshot->e->snapshots;
    snapshot_list_lock(list);
    const vel_versions *x = v->c->versions;
    size_t i = x ? versions_seek(x, serial) : 0, used = x ? x->used : 0;
    if (out->end > list->next_serial) out->end = list->next_serial;
    out->count = 0;
    for (size_t stop = i + TAKEN_MAX; i < stop && i < used; i++) {
        const vel_version *one = x->journal[i].version;
        if (one && versions_is_seen(x, v->snapshot->horizon, one))
            out->versions[out->count++] = one;
    }
    out->next = i < used ? x->journal[i].serial : list->next_serial;
    pthread_mutex_unlock(&list->lock);
}

static vel_status add_slice(sorted_keys *x, const journal_slice *slice, const key_search *search) {
    size_t strings = x->strings.size, items = x->items.size;
    for (size_t i = 0; i < slice->count; i++) {
        vel_status status = search->add_keys(search->context, slice->versions[i], x);
        if (!status) continue;
        x->strings.size = strings;
        x->items.size = items;
        return status;
    }
    x->serial = slice->next;
    return VEL_OK;
}

static vel_status add_new_versions(const vel_view *v, sorted_keys *x, const key_search *search) {
    journal_slice slice;
    slice.end = UINT64_MAX;
    for (;;) {
        take_slice(v, x->serial, &slice);
        vel_status status = add_slice(x, &slice, search);
        if (status || x->serial >= slice.end) return status;
        if (search->mode != MODE_BLOCKING) return VEL_BUSY;
        if (limits_check()) return VEL_E_STOPPED;
    }
}

/* Make a run of the unsorted items and of the runs that are not much longer. */
static vel_status sort_new_items(sorted_keys *x, call_mode mode) {
    size_t count = x->items.size / sizeof(radix_item), *starts = x->starts;
    uint32_t run = x->run_count;
    if (starts[run] == count) return VEL_OK;
    while (run && starts[run] - starts[run - 1] <= RUN_RATIO * (count - starts[run])) run--;
    size_t length = count - starts[run];
    if (length > SORTED_NONBLOCK_MAX && mode != MODE_BLOCKING) return VEL_BUSY;
    radix_item *items = (radix_item *)(void *)x->items.data;
    radix_item *spare = malloc(length * sizeof *spare);
    if (!spare) return VEL_E_NOMEM;
    radix_sort_strings(x->strings.data, items + starts[run], spare, length, 0);
    free(spare);
    x->run_count = run + 1;
    starts[x->run_count] = count;
    return VEL_OK;
}

static vel_status update(vel_view *v, sorted_keys *x, const key_search *search) {
    vel_status status = add_new_versions(v, x, search);
    set_charge(&v->snapshot->e->snapshots, x, x->strings.size + x->items.size);
    return status ? status : sort_new_items(x, search->mode);
}

/* --- searching -------------------------------------------------------------------------------- */

static const uint8_t *key_at(const sorted_keys *x, size_t i, uint32_t *size) {
    const radix_item *items = (const radix_item *)(const void *)x->items.data;
    const uint8_t *string = x->strings.data + items[i].value;
    *size = load_u32(string);
    return string + sizeof *size;
}

/* The first of the sorted items [low, high) whose key is not below a bound. */
static size_t lower_bound(const sorted_keys *x, size_t low, size_t high, const uint8_t *bound,
                          uint32_t bound_size) {
    while (bound_size && low < high) {
        uint32_t size;
        size_t middle = (low + high) / 2;
        const uint8_t *key = key_at(x, middle, &size);
        if (bytes_order(key, size, bound, bound_size) < 0) low = middle + 1;
        else high = middle;
    }
    return low;
}

static vel_status search_run(const sorted_keys *x, uint32_t run, const key_search *search) {
    const vel_range *r = &search->range;
    size_t high = x->starts[run + 1];
    size_t low = lower_bound(x, x->starts[run], high, r->from, r->from_size);
    if (r->to) high = lower_bound(x, low, high, r->to, r->to_size);
    vel_status status = VEL_OK;
    uint32_t last_size = 0;
    const uint8_t *last = NULL;
    for (size_t i = 0, distinct = 0; i < high - low && distinct < search->limit && !status; i++) {
        uint32_t size;
        const vel_version *version;
        const uint8_t *key = key_at(x, search->reverse ? high - 1 - i : low + i, &size);
        memcpy(&version, key + size, sizeof version);
        status = search->visit(search->context, key, size, version);
        distinct += !last || size != last_size || !bytes_equal(key, last, size);
        last = key;
        last_size = size;
    }
    return status;
}

/* Returns NULL if out of memory. */
static sorted_keys *of_order(vel_view *v, uint64_t order) {
    sorted_keys *x = v->sorted;
    while (x && x->order != order) x = x->next;
    if (x || !(x = malloc(sizeof *x))) return x;
    *x = (sorted_keys){.next = v->sorted, .order = order, .serial = v->snapshot->horizon.serial};
    return v->sorted = x;
}

vel_status sorted_keys_search(vel_view *v, const key_search *search) {
    if (mutex_acquire(&v->snapshot->sorted_lock, search->mode != MODE_BLOCKING)) return VEL_BUSY;
    sorted_keys *x = of_order(v, search->order);
    vel_status status = x ? update(v, x, search) : VEL_E_NOMEM;
    for (uint32_t run = 0; !status && run < x->run_count; run++)
        status = search_run(x, run, search);
    pthread_mutex_unlock(&v->snapshot->sorted_lock);
    return status;
}
