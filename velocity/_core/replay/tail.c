/* tail.c: see tail.h. */
#include "replay/tail.h"

#include "db/engine.h"

#define SLOTS_MIN 1024u

vel_status tail_new(uint32_t position, uint64_t offset, runs_tail **out) {
    runs_tail *t = calloc(1, sizeof *t);
    if (t) t->slots = calloc(SLOTS_MIN, sizeof *t->slots);
    if (!t || !t->slots) {
        free(t);
        return VEL_E_NOMEM;
    }
    t->position = position;
    t->offset = offset;
    t->mask = SLOTS_MIN - 1;
    *out = t;
    return VEL_OK;
}

void tail_free(runs_tail *t) {
    if (!t) return;
    free(t->documents);
    free(t->slots);
    buffer_free(&t->records);
    free(t);
}

/* --- recording -------------------------------------------------------------------------------- */

/* The slot of a document, or the empty slot where it would be inserted. */
static uint32_t *slot_of(const runs_tail *t, uint32_t collection, uint64_t hash, uint32_t check) {
    size_t at = (hash ^ check) & t->mask;
    for (;; at = (at + 1) & t->mask) {
        const tail_document *d = t->slots[at] ? &t->documents[t->slots[at] - 1] : NULL;
        if (!d || (d->hash == hash && d->check == check && d->collection == collection))
            return &t->slots[at];
    }
}

static vel_status grow(runs_tail *t) {
    size_t capacity = t->capacity;
    if (array_reserve(t->documents, t->count, capacity, 1, SLOTS_MIN / 2)) return VEL_E_NOMEM;
    uint32_t *slots = calloc(2 * capacity, sizeof *slots);
    if (!slots) return VEL_E_NOMEM;
    free(t->slots);
    t->slots = slots;
    t->capacity = capacity;
    t->mask = 2 * capacity - 1;
    for (size_t i = 0; i < t->count; i++) {
        const tail_document *d = &t->documents[i];
        *slot_of(t, d->collection, d->hash, d->check) = (uint32_t)i + 1;
    }
    return VEL_OK;
}

static vel_status copy_record(runs_tail *t, const uint8_t *record, size_t *at) {
    *at = 0;
    if (!record) return VEL_OK;
    vel_status status = buffer_reserve(&t->records, record_size(record));
    if (status) return status;
    memcpy(t->records.data + t->records.size, record, record_size(record));
    *at = t->records.size + 1;
    t->records.size += record_size(record);
    return VEL_OK;
}

vel_status tail_record(runs_tail *t, const vel_write *w, const uint8_t *before,
                       const uint8_t *after) {
    uint32_t check = (uint32_t)xxh3_64(w->id, w->id_size, w->hash), collection = w->collection->id;
    uint32_t found = *slot_of(t, collection, w->hash, check);
    if (found) return copy_record(t, after, &t->documents[found - 1].after);
    vel_status status = t->count == t->capacity ? grow(t) : VEL_OK;
    tail_document d = {w->hash, collection, check, 0, 0};
    if (!status) status = copy_record(t, before, &d.before);
    if (!status) status = copy_record(t, after, &d.after);
    if (status) return status;
    t->documents[t->count++] = d;
    *slot_of(t, collection, w->hash, check) = (uint32_t)t->count;
    return VEL_OK;
}

static int compare_collections(const void *a, const void *b) {
    const tail_document *x = a, *y = b;
    return (x->collection > y->collection) - (x->collection < y->collection);
}

void tail_sort(runs_tail *t) {
    if (t->count) qsort(t->documents, t->count, sizeof *t->documents, compare_collections);
    free(t->slots);
    t->slots = NULL;
}

/* --- changes missing from the runs ------------------------------------------------------------ */

/* The documents of a collection, from the returned one up to *end. */
static const tail_document *documents_of(const runs_tail *t, uint32_t collection,
                                         const tail_document **end) {
    size_t low = 0, high = t->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (t->documents[middle].collection < collection) low = middle + 1;
        else high = middle;
    }
    for (high = low; high < t->count && t->documents[high].collection == collection;) high++;
    *end = t->documents + high;
    return t->documents + low;
}

typedef struct {
    vel_engine *e;
    vel_index *ix;
    index_keys before, after;
    uint64_t *count;
    vel_error *error;
} index_diff;

static vel_status keys_of(index_diff *x, size_t at, index_keys *k) {
    vel_record r;
    k->count = k->lists = 0;
    if (!at) return VEL_OK;
    record_read(x->e->keyspaces.tail->records.data + at - 1, &r);
    return index_keys_of(x->ix, r.body, r.body_size, k, x->error);
}

static vel_status add_entry(index_diff *x, const tail_document *d, const uint8_t *key,
                            uint32_t size, bool inserted) {
    vel_btree *t = &x->ix->tree;
    uint8_t entry[INDEX_ENTRY_MAX];
    vel_record r;
    index_collision other = {0};
    if (!inserted) {  /* a hash collision may still need the entry */
        record_read(x->e->keyspaces.tail->records.data + d->before - 1, &r);
        const index_write w = {.collection = x->ix->collection, .hash = d->hash, .id = r.id,
                               .id_size = r.id_size, .in_table = d->after != 0};
        vel_status status =
            index_find_collision(x->e, x->ix, &w, key, size, INT64_MIN, false, &other, x->error);
        buffer_free(&other.cold);
        if (status || other.id) return status;
    }
    memcpy(entry, key, size);
    index_store_hash(entry + size, d->hash);
    write_buffer_add(t->write_buffer, t->keyspace, entry, size + INDEX_HASH_SIZE, inserted);
    *x->count += inserted ? 1 : UINT64_MAX;
    return VEL_OK;
}

/* Merge the two sorted key sets, and record the keys that are in only one of them. */
static vel_status add_difference(index_diff *x, const tail_document *d) {
    const index_keys *before = &x->before, *after = &x->after;
    vel_status status = VEL_OK;
    for (size_t i = 0, j = 0; !status && (i < before->count || j < after->count);) {
        const index_key_span *a = &index_keys_spans(before)[i], *b = &index_keys_spans(after)[j];
        int order = i == before->count ? 1 : j == after->count ? -1
                    : bytes_order(before->bytes.data + a->at, a->size, after->bytes.data + b->at,
                                  b->size);
        if (order < 0) status = add_entry(x, d, before->bytes.data + a->at, a->size, false);
        else if (order > 0) status = add_entry(x, d, after->bytes.data + b->at, b->size, true);
        i += order <= 0;
        j += order >= 0;
    }
    return status;
}

vel_status tail_index(vel_engine *e, vel_index *ix, uint64_t *count, vel_error *error) {
    engine_requires_lock(e);
    const tail_document *end, *d = documents_of(e->keyspaces.tail, ix->collection->id, &end);
    index_diff x = {.e = e, .ix = ix, .count = count, .error = error};
    vel_status status = VEL_OK;
    index_keys_open(&x.before);
    index_keys_open(&x.after);
    for (; d < end && !status; d++) {
        status = keys_of(&x, d->before, &x.before);
        if (!status) status = keys_of(&x, d->after, &x.after);
        if (!status) status = add_difference(&x, d);
        if (status) break;
        if (x.before.lists) index_multikey_remove(ix);
        if (x.after.lists) index_multikey_add(ix, x.after.lists);
    }
    index_keys_free(&x.before);
    index_keys_free(&x.after);
    return status;
}

void tail_ids(vel_engine *e, vel_collection *c, uint64_t *count) {
    engine_requires_lock(e);
    const runs_tail *t = e->keyspaces.tail;
    const tail_document *end, *d = documents_of(t, c->id, &end);
    for (; d < end; d++) {
        if (!d->before == !d->after) continue;
        const uint8_t *record = t->records.data + (d->before ? d->before : d->after) - 1;
        write_buffer_add(c->ids.write_buffer, c->ids.keyspace, record_id(record),
                         record_id_size(record), d->after != 0);
        *count += d->after ? 1 : UINT64_MAX;
    }
}
