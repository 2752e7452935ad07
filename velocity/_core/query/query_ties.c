/* query_ties.c: reads an index that provides only the leading fields of a sort. See query.h.
 *
 * A *tie* is a run of entries that are equal in those fields. The query examines complete ties
 * until it has enough matches, and the caller sorts them. The entries define the ties, not the
 * documents, so a document that changes meanwhile cannot end the query early.
 *
 * A large tie that is sorted by id is not read at all. Its first documents are found sooner among
 * the ids, with a second query. If that takes too long, the tie is read after all.
 */
#include "query/query.h"

#include "value/value_key.h"

#define LARGE_TIE 128u  /* entries */
#define ID_GAIN 4u      /* how many times fewer documents the ids must be expected to need */

typedef struct {
    vel_query query;    /* first, since q->by_id points to it */
    query_source ids, within;
    query_range id_range;
    query_key tie;      /* followed by INDEX_AFTER */
    query_range ranges[];  /* of the tie: one for each prefix of a merge. Their keys follow them */
} id_search;

/* The part of a key that defines its tie. */
static query_key tie_of(const vel_query *q, query_key key) {
    uint32_t at = 0, start = 0;
    if (!q->ties.first && q->ties.end == q->sources->index->field_count) return key;
    for (uint32_t field = 0; field < q->ties.end; field++) {
        if (field == q->ties.first) start = at;
        at += (uint32_t)value_key_size(key.data + at, key.size - at);
    }
    return (query_key){key.data + start, at - start};
}

static bool starts_with(query_key key, query_key tie) {
    return key.size >= tie.size && bytes_equal(key.data, tie.data, tie.size) &&
           !decimal_key_is_extended(key.data + tie.size, key.data + key.size, 0xFF);
}

/* Whether a key belongs to a tie. */
static bool is_in(const vel_query *q, query_key key, query_key tie) {
    return starts_with(q->ties.first ? tie_of(q, key) : key, tie);
}

vel_status query_ties_keep(vel_query *q, query_key key) {
    if (q->tie.size && is_in(q, key, (query_key){q->tie.data, (uint32_t)q->tie.size})) {
        q->tied = true;
        return VEL_OK;
    }
    query_key tie = tie_of(q, key);
    q->tie.size = 0;
    return buffer_append(&q->tie, tie.data, tie.size);
}

size_t query_ties_complete(const vel_query *q, uint64_t most) {
    size_t at = q->slice.key_at, complete = 0;
    query_key tie = tie_of(q, query_next_key(q, &at));
    for (size_t i = 1; i < q->slice.count - q->slice.at && i <= most; i++) {
        query_key key = query_next_key(q, &at);
        if (is_in(q, key, tie)) continue;
        tie = tie_of(q, key);
        complete = i;
    }
    return complete;
}

/* The number of next entries in the tie of the last one examined. */
static size_t rest_of_tie(const vel_query *q) {
    query_key tie = {q->tie.data, (uint32_t)q->tie.size};
    size_t at = q->slice.key_at, count = 0, left = q->slice.count - q->slice.at;
    while (tie.size && count < left && is_in(q, query_next_key(q, &at), tie)) count++;
    return count;
}

/* --- large ties ------------------------------------------------------------------------------- */

/* Allocate a search with only its tie and `within` set. Returns NULL if out of memory. */
static id_search *new_search(const query_source *s, query_key tie) {
    size_t most = s->merged ? s->range_count : 1, size = sizeof(id_search), count = 0;
    for (size_t i = 0; i < most; i++)
        size += sizeof(query_range) + s->ranges[i].begin_size + tie.size + INDEX_AFTER;
    id_search *x = malloc(size);
    if (!x) return NULL;
    uint8_t *to = (uint8_t *)(x->ranges + most);
    for (size_t i = 0; i < most; i++) {
        uint32_t prefix = s->merged ? s->ranges[i].prefix_size : 0, length = prefix + tie.size;
        memcpy(to, s->ranges[i].begin, prefix);
        memcpy(to + prefix, tie.data, tie.size);
        memset(to + length, 0xFF, INDEX_AFTER);
        const query_range *last = x->ranges + (count ? count - 1 : 0);
        if (count && !bytes_order(to, length, last->begin, last->begin_size)) continue;
        x->ranges[count++] = (query_range){to, to, length, length + INDEX_AFTER, 0};
        x->tie = (query_key){to + prefix, tie.size};
        to += length + INDEX_AFTER;
    }
    x->within = (query_source){s->index, x->ranges, .range_count = count};
    return x;
}

/* Make a search q->by_id. Its tie has this many entries. */
static vel_status search_ids(vel_query *q, id_search *x, uint64_t entries) {
    static const uint8_t beyond = 0xFF;
    x->id_range = (query_range){&beyond, &beyond, 0, 1, 0};
    if (q->keyset && !bytes_order(x->tie.data, x->tie.size, q->keyset->begin,
                                  q->keyset->begin_size))
        x->id_range = q->keyset[1];
    x->ids = (query_source){.ranges = &x->id_range, .range_count = 1};
    vel_query *ids = q->by_id = &x->query;
    query_clear(ids);
    ids->e = q->e;
    ids->c = q->c;
    ids->view = q->view;
    ids->sources = &x->ids;
    ids->source_count = 1;
    ids->within = &x->within;
    ids->reverse = q->ties.by_id < 0;
    ids->filter = q->filter;
    ids->limit = query_remaining(q);
    ids->entry_limit = entries / 2;
    return query_open(ids);
}

/* Start q->by_id if that is worthwhile for a tie that fills the rest of the slice. */
static vel_status consider_ids(vel_query *q) {
    size_t at = q->slice.key_at;
    query_key tie = tie_of(q, query_next_key(q, &at));
    query_key last = {q->cursor.last, q->cursor.last_size};
    if (!q->positioned || !q->cursor.begun || !starts_with(last, tie)) return VEL_OK;  /* it ends */
    id_search *x = new_search(q->sources, tie);
    if (!x) return VEL_E_NOMEM;
    uint64_t entries = 0;
    bool dropped = false;
    for (size_t i = 0; i < x->within.range_count && !dropped; i++) {
        const query_range *r = &x->ranges[i];
        uint64_t count = 0;  /* an estimate will do */
        dropped = index_count_range(x->within.index, r->begin, r->begin_size, r->end, r->end_size,
                                    &count) == VEL_NOT_FOUND;
        entries += count;
    }
    double needed = (double)query_remaining(q) * (double)collection_count(q->c) * ID_GAIN;
    if (!dropped && entries >= LARGE_TIE && needed <= (double)entries * (double)entries)
        return search_ids(q, x, entries);
    free(x);
    return dropped ? VEL_MISMATCH : VEL_OK;
}

vel_status query_ties_next(vel_query *q, size_t *count) {
    if ((*count = rest_of_tie(q))) return VEL_OK;
    if ((q->done = !query_remaining(q))) return VEL_OK;
    bool all_match = q->keys_examined <= q->found;
    if (all_match && (*count = query_ties_complete(q, query_remaining(q)))) return VEL_OK;
    if ((*count = query_ties_complete(q, QUERY_SLICE))) return VEL_OK;
    vel_status status = q->ties.by_id ? consider_ids(q) : VEL_OK;
    if (!q->by_id) *count = q->slice.count - q->slice.at;
    return status;
}

/* Take over the matches of q->by_id, and move the cursor past their tie. */
static vel_status accept_ids(vel_query *q) {
    const id_search *x = (const id_search *)(const void *)q->by_id;
    q->found += x->query.found;
    q->tied = true;
    q->done = !query_remaining(q);
    q->slice.at = q->slice.count;
    q->cursor.last_size = x->tie.size + (q->reverse ? 0 : INDEX_AFTER - 1);
    memcpy(q->cursor.last, x->tie.data, q->cursor.last_size);
    return buffer_append(&q->records, x->query.records.data, x->query.records.size);
}

vel_status query_ties_step(vel_query *q, call_mode mode, vel_error *error) {
    vel_query *ids = q->by_id;
    uint64_t keys = ids->keys_examined, documents = ids->documents_examined;
    uint64_t bytes = ids->bytes_examined;
    ids->entered = q->entered;
    ids->locked = q->locked;
    vel_status status = query_step(ids, mode, error);
    q->entered = ids->entered;
    q->keys_examined += ids->keys_examined - keys;
    q->documents_examined += ids->documents_examined - documents;
    q->bytes_examined += ids->bytes_examined - bytes;
    if (status == VEL_MISMATCH) q->ties.by_id = 0;
    else if (status || !ids->done) return status;
    status = status ? VEL_OK : accept_ids(q);
    query_ties_close(q);
    return status;
}

void query_ties_close(vel_query *q) {
    query_close(q->by_id);
    free(q->by_id);
    q->by_id = NULL;
}
