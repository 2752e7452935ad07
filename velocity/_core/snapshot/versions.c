/* versions.c: see versions.h. */
#include "snapshot/versions.h"

#include "keydir/read.h"

#define CAPACITY_MIN 16u
#define SWEPT_MAX 256u       /* items per call, and so per acquisition of the lock */
#define MALLOC_OVERHEAD 16u  /* bytes per allocation, on average */
#define PREFETCH_DISTANCE 16u
#define ITEM_BYTES (sizeof(journal_item) + sizeof(vel_version *))

vel_status version_record(const vel_version *v, call_mode mode, vel_buffer *cold,
                          const uint8_t **record, vel_error *error) {
    size_t at;
    *record = v->data;
    if (!v->segment) return version_is_marker(v) ? VEL_NOT_FOUND : VEL_OK;
    if (mode != MODE_BLOCKING) return VEL_BUSY;
    cold->size = 0;
    vel_status status = logged_put_read(v->segment, load_u64(v->data), cold, &at, error);
    if (!status) *record = cold->data + at;
    return status;
}

static vel_version **bucket_of(const vel_versions *x, uint64_t hash) {
    return &x->buckets[(hash ^ hash >> 32) & (x->capacity - 1)];
}

const vel_version *versions_find(const vel_versions *x, vel_horizon h, hashed_id id) {
    const vel_version *first = NULL;
    if (!x) return NULL;
    for (const vel_version *v = *bucket_of(x, id.hash); v && v->serial >= h.serial; v = v->next)
        if (v->hash == id.hash && v->stamp <= h.stamp && v->id_size == id.size &&
            bytes_equal(v->data + v->id_at, id.bytes, id.size))
            first = v;
    return first;
}

vel_status versions_find_hash(const vel_versions *x, vel_horizon h, uint64_t hash,
                              vel_buffer *out) {
    if (!x) return VEL_OK;
    for (const vel_version *v = *bucket_of(x, hash); v && v->serial >= h.serial; v = v->next)
        if (v->hash == hash && versions_is_seen(x, h, v) && buffer_append(out, &v, sizeof v))
            return VEL_E_NOMEM;
    return VEL_OK;
}

size_t versions_seek(const vel_versions *x, uint64_t serial) {
    size_t low = 0, high = x->used;
    if (high && x->journal[high - 1].serial < serial) return high;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (x->journal[middle].serial < serial) low = middle + 1;
        else high = middle;
    }
    return low;
}

/* --- adding ----------------------------------------------------------------------------------- */

static void append(vel_versions *x, vel_version *v) {
    vel_version **bucket = bucket_of(x, v->hash);
    v->next = *bucket;
    *bucket = v;
    x->journal[x->used++] = (journal_item){v->serial, v};
}

static void free_tables(vel_snapshot_list *list, vel_versions *x) {
    if (!x) return;
    snapshot_list_charge(list, -(uint64_t)(x->capacity * ITEM_BYTES));
    free(x);
}

/* Move the versions to tables that they fill at most by half. */
static vel_status resize(vel_snapshot_list *list, vel_versions **at) {
    vel_versions *old = *at;
    size_t capacity = CAPACITY_MIN;
    while (old && capacity < 2 * old->count) capacity *= 2;
    vel_versions *x = calloc(1, sizeof *x + capacity * ITEM_BYTES);
    if (!x) return VEL_E_NOMEM;
    if (old) *x = *old;
    x->journal = (journal_item *)(void *)(x + 1);
    x->buckets = (vel_version **)(void *)(x->journal + capacity);
    x->capacity = capacity;
    x->used = 0;
    for (size_t i = 0; old && i < old->used; i++) {
        if (i + PREFETCH_DISTANCE < old->used)
            __builtin_prefetch(old->journal[i + PREFETCH_DISTANCE].version, 1);
        if (old->journal[i].version) append(x, old->journal[i].version);
    }
    snapshot_list_charge(list, capacity * ITEM_BYTES);
    free_tables(list, old);
    *at = x;
    return VEL_OK;
}

/* `sign` is 1 or -1. Returns whether the version's segment has no version left. */
static bool account(vel_snapshot_list *list, vel_versions *x, const vel_version *v, int sign) {
    uint64_t step = (uint64_t)sign, bytes = step * (sizeof *v + v->size + MALLOC_OVERHEAD);
    x->count += step;
    x->bytes += bytes;
    list->versions += step;
    snapshot_list_charge(list, bytes);
    if (!v->segment) return false;
    x->logged += step;
    return !__atomic_add_fetch(&v->segment->retained, step, __ATOMIC_SEQ_CST);
}

/* Add a version like `head`, whose data the caller fills. Returns NULL if out of memory. */
static vel_version *add(vel_snapshot_list *list, vel_versions **x, const vel_version *head) {
    if ((!*x || (*x)->used == (*x)->capacity) && resize(list, x)) return NULL;
    __builtin_prefetch(bucket_of(*x, head->hash), 1);
    vel_version *v = malloc(sizeof *v + head->size);
    if (!v) return NULL;
    *v = *head;
    v->serial = list->next_serial++;
    append(*x, v);
    account(list, *x, v, 1);
    return v;
}

vel_status versions_add_copy(vel_snapshot_list *list, vel_versions **x, uint64_t hash,
                             const uint8_t *record) {
    vel_version head = {.hash = hash, .stamp = record_stamp(record), .size = record_size(record),
                        .id_at = (uint16_t)(record_id(record) - record),
                        .id_size = record_id_size(record)};
    vel_version *v = add(list, x, &head);
    if (!v) return VEL_E_NOMEM;
    memcpy(v->data, record, v->size);
    return VEL_OK;
}

vel_status versions_add_reference(vel_snapshot_list *list, vel_versions **x, hashed_id id,
                                  int64_t stamp, vel_segment *segment, uint64_t header) {
    vel_version head = {.hash = id.hash, .stamp = stamp, .segment = segment,
                        .size = (uint32_t)sizeof header + id.size, .id_at = sizeof header,
                        .id_size = (uint16_t)id.size};
    vel_version *v = add(list, x, &head);
    if (!v) return VEL_E_NOMEM;
    if (version_is_marker(v)) atomic_set_release(&list->markers_end, list->next_serial);
    store_u64(v->data, header);
    memcpy(v->data + v->id_at, id.bytes, id.size);
    return VEL_OK;
}

/* --- removing --------------------------------------------------------------------------------- */

/* A record that an earlier horizon sees existed throughout, so `older` sees it too. That is not so
 * for a marker, of which the first must stay. */
static bool is_needed(const vel_versions *x, const vel_version *v, vel_horizon older) {
    if (version_is_marker(v)) older.stamp = MARKER_STAMP;
    return versions_is_seen(x, older, v);
}

static bool remove_item(vel_snapshot_list *list, vel_versions *x, journal_item *item) {
    vel_version *v = item->version, **link = bucket_of(x, v->hash);
    while (*link != v) link = &(*link)->next;
    *link = v->next;
    item->version = NULL;
    bool releases = account(list, x, v, -1);
    free(v);
    return releases;
}

/* Prefetch a later version, and the bucket of one that has already arrived. */
static void prefetch_ahead(const vel_versions *x, size_t i) {
    if (i + PREFETCH_DISTANCE >= x->used) return;
    __builtin_prefetch(x->journal[i + PREFETCH_DISTANCE].version);
    const vel_version *near = x->journal[i + PREFETCH_DISTANCE / 2].version;
    if (near) __builtin_prefetch(bucket_of(x, near->hash), 1);
}

bool versions_sweep(vel_snapshot_list *list, vel_versions **at, const vel_horizon *older,
                    uint64_t *serial, uint64_t end) {
    vel_versions *x = *at;
    bool releases = false;
    size_t i = versions_seek(x, *serial), stop = i + SWEPT_MAX;
    for (; i < stop && i < x->used && x->journal[i].serial < end; i++) {
        prefetch_ahead(x, i);
        const vel_version *v = x->journal[i].version;
        if (v && !(older && is_needed(x, v, *older)))
            releases |= remove_item(list, x, &x->journal[i]);
    }
    *serial = i < x->used ? x->journal[i].serial : end;
    if (!x->count) {
        free_tables(list, x);
        *at = NULL;
    } else if (*serial >= end && x->count < x->capacity / 16) {
        (void)resize(list, at);  /* larger tables work as well */
    }
    return releases;
}
