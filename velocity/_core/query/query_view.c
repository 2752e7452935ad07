/* query_view.c: runs a query in a snapshot. See query.h.
 *
 * Each scan of the live entries is merged with the entries of the retained versions up to the same
 * position. The result has all entries of the snapshot, and possibly newer ones. The document, as
 * the snapshot has it, then decides whether an entry counts.
 */
#include "query/query.h"

#include "base/radix.h"
#include "snapshot/sorted_keys.h"

#define FEW_ENTRIES 64u  /* usually need no malloc */
#define BOUND_MAX (INDEX_KEY_MAX + INDEX_ENTRY_MAX + 1)

void query_isolate(vel_query *q, vel_view *view, vel_sort *order) {
    q->view = view;
    q->owns_view = true;
    q->first_only = false;
    bool is_between_slices = q->slice.at == q->slice.count && !q->by_id;
    if (is_between_slices && reads_saw_one_state(q->e, q->c, q->opened_seq)) return;
    q->keys_examined = q->documents_examined = q->bytes_examined = 0;
    query_restart(q);
    if (order) sort_clear(order);
}

/* --- the two steps of a scan ------------------------------------------------------------------ */

typedef struct {
    vel_query *q;
    const query_source *source;
    call_mode mode;
    vel_error *error;
    uint32_t prefix_size;  /* of the current range */
    vel_buffer cold;
    /* Each entry as the size of its suffix (u32), the suffix, and likewise its prefix. */
    vel_buffer entries;
    vel_buffer items;      /* radix_item with the offset of an entry */
} merger;

/* The entries of a version. The plan is wrong for one that the present index could not hold. */
static vel_status add_entries(void *context, const vel_version *version, sorted_keys *to) {
    merger *m = context;
    index_keys *keys = &m->q->keys;
    uint8_t entry[INDEX_ENTRY_MAX];
    const uint8_t *record;
    vel_record r;
    vel_status status = version_record(version, m->mode, &m->cold, &record, m->error);
    if (status) return status == VEL_NOT_FOUND ? VEL_OK : status;
    record_read(record, &r);
    status = index_keys_of(m->source->index, r.body, r.body_size, keys, m->error);
    if (status == VEL_E_UNINDEXABLE || keys->lists & ~m->source->multikey) return VEL_MISMATCH;
    for (size_t i = 0; !status && i < keys->count; i++) {
        index_key_span span = index_keys_spans(keys)[i];
        memcpy(entry, keys->bytes.data + span.at, span.size);
        index_store_hash(entry + span.size, version->hash);
        status = sorted_keys_add(to, version, entry, span.size + INDEX_HASH_SIZE);
    }
    return status;
}

static vel_status list_entry(void *context, const uint8_t *entry, uint32_t size,
                             const vel_version *version) {
    merger *m = context;
    uint32_t prefix = m->prefix_size;
    vel_status status =
        buffer_append(&m->items, &(radix_item){0, m->entries.size}, sizeof(radix_item));
    if (!status) status = key_list_add(&m->entries, entry + prefix, size - prefix);
    return status ? status : key_list_add(&m->entries, entry, prefix);
}

/* Narrow a range to the entries from a suffix on, or to those before it. With `after`, the entry
 * with this suffix counts as before it. `bound` receives the bound. */
static void narrow(vel_range *r, query_key prefix, query_key suffix, bool is_lower, bool after,
                   uint8_t bound[BOUND_MAX]) {
    uint32_t size = prefix.size + suffix.size;
    memcpy(bound, prefix.data, prefix.size);
    memcpy(bound + prefix.size, suffix.data, suffix.size);
    if (after) bound[size++] = 0;
    if (is_lower && bytes_order(bound, size, r->from, r->from_size) > 0)
        *r = (vel_range){bound, r->to, size, r->to_size};
    if (!is_lower && bytes_order(bound, size, r->to, r->to_size) < 0)
        *r = (vel_range){r->from, bound, r->from_size, size};
}

/* List the retained entries of a range that lie after `start`, up to the cursor. */
static vel_status list_retained(merger *m, const query_range *range, query_key start,
                                size_t limit) {
    const index_cursor *c = &m->q->cursor;
    uint8_t first[BOUND_MAX], last[BOUND_MAX];
    query_key prefix = {range->begin, range->prefix_size}, end = {c->last, c->last_size};
    if (prefix.size > INDEX_KEY_MAX) return VEL_OK;  /* no entry is that long */
    key_search search = {.order = c->index->definition + (uint32_t)m->source->multikey,
                         .add_keys = add_entries, .visit = list_entry, .context = m,
                         .range = {range->begin, range->end, range->begin_size, range->end_size},
                         .reverse = c->reverse, .limit = limit, .mode = m->mode};
    if (start.data) narrow(&search.range, prefix, start, !c->reverse, !c->reverse, first);
    if (!c->done) narrow(&search.range, prefix, end, c->reverse, !c->reverse, last);
    m->prefix_size = prefix.size;
    return sorted_keys_search(m->q->view, &search);
}

/* The part of a key by which a source orders it. Requires: it is in one of the ranges. */
static query_key suffix_of(const query_source *s, query_key key) {
    uint32_t prefix = s->merged ? query_range_of(s, key.data, key.size)->prefix_size : 0;
    return (query_key){key.data + prefix, key.size - prefix};
}

static vel_status list_live(merger *m, const scanned_entries *live) {
    uint8_t entry[INDEX_ENTRY_MAX];
    vel_status status = VEL_OK;
    for (size_t i = 0, at = live->keys_at; i < live->count && !status; i++) {
        query_key key = query_next_key(m->q, &at);
        memcpy(entry, key.data, key.size);
        index_store_hash(entry + key.size, live->hashes[i]);
        m->prefix_size = key.size - suffix_of(m->source, key).size;
        status = list_entry(m, entry, key.size + INDEX_HASH_SIZE, NULL);
    }
    return status;
}

static query_key key_at(const uint8_t *p) { return (query_key){p + 4, load_u32(p)}; }

static bool keys_equal(query_key a, query_key b) {
    return a.size == b.size && bytes_equal(a.data, b.data, a.size);
}

static vel_status emit(vel_query *q, query_key suffix, scanned_entries *out) {
    query_key prefix = key_at(suffix.data + suffix.size);
    uint8_t key[INDEX_KEY_MAX];
    uint32_t rest = suffix.size - INDEX_HASH_SIZE;
    memcpy(key, prefix.data, prefix.size);
    memcpy(key + prefix.size, suffix.data, rest);
    out->hashes[out->count++] = index_load_hash(suffix.data + rest);
    return key_list_add(&q->slice.keys, key, prefix.size + rest);
}

/* Replace the scanned entries with the first of all that are listed, and move the cursor there. */
static vel_status keep_first(merger *m, scanned_entries *out) {
    index_cursor *c = &m->q->cursor;
    size_t total = m->items.size / sizeof(radix_item);
    if (buffer_reserve(&m->items, m->items.size)) return VEL_E_NOMEM;
    radix_item *items = (radix_item *)(void *)m->items.data;
    radix_sort_strings(m->entries.data, items, items + total, total, 0);
    query_key last = {c->last, 0};
    vel_status status = VEL_OK;
    m->q->slice.keys.size = out->keys_at;
    out->count = 0;
    for (size_t i = 0; i < total && out->count < out->capacity && !status; i++) {
        query_key suffix = key_at(m->entries.data + items[c->reverse ? total - 1 - i : i].value);
        if (!keys_equal(suffix, last)) status = emit(m->q, suffix, out);
        last = suffix;
    }
    memmove(c->last, last.data, c->last_size = last.size);
    c->begun = true;
    c->done = c->done && out->count < out->capacity;
    return status;
}

vel_status query_view_merge(vel_query *q, const query_source *s, query_key start,
                            scanned_entries *scanned, call_mode mode, vel_error *error) {
    vel_status status = view_enter(q->view, error);
    if (status) return status == VEL_END ? VEL_OK : status;
    index_cursor *c = &q->cursor;
    merger m = {.q = q, .source = s, .mode = mode, .error = error};
    uint8_t few_entries[FEW_ENTRIES * 64];
    radix_item few_items[2 * FEW_ENTRIES];
    buffer_borrow(&m.entries, few_entries, sizeof few_entries);
    buffer_borrow(&m.items, (uint8_t *)few_items, sizeof few_items);
    const query_range current = {c->from, c->to, c->from_size, c->to_size, 0};
    c->done = c->done || !scanned->count;
    for (size_t i = 0; i < (s->merged ? s->range_count : 1) && !status; i++)
        status = list_retained(&m, s->merged ? &s->ranges[i] : &current, start, scanned->capacity);
    view_leave(q->view);
    if (!status && m.items.size) status = list_live(&m, scanned);
    if (!status && m.items.size) status = keep_first(&m, scanned);
    buffer_free(&m.cold);
    buffer_free(&m.entries);
    buffer_free(&m.items);
    return status;
}

/* --- checking an entry ------------------------------------------------------------------------ */

static bool has_suffix(const query_source *s, const index_keys *keys, query_key suffix) {
    for (size_t i = 0; i < keys->count; i++) {
        index_key_span span = index_keys_spans(keys)[i];
        query_key key = {keys->bytes.data + span.at, span.size};
        if (s->merged && !query_range_of(s, key.data, key.size)) continue;
        if (keys_equal(suffix_of(s, key), suffix)) return true;
    }
    return false;
}

vel_status query_view_check(vel_query *q, const index_read *read, query_key key,
                            vel_error *error) {
    const query_source *s = &q->sources[q->source];
    for (size_t n = 0, at = read->at; n < read->count; n++) {
        vel_record r;
        record_read(q->read.data + at, &r);
        vel_status status = index_keys_of(s->index, r.body, r.body_size, &q->keys, error);
        if (status) return status == VEL_E_UNINDEXABLE ? VEL_MISMATCH : status;
        if (has_suffix(s, &q->keys, suffix_of(s, key))) return VEL_OK;
        at += vel_align8(r.size);
    }
    return VEL_NOT_FOUND;
}
