/* query.c: see query.h. */
#include "query/query.h"

#include "base/limits.h"
#include "keydir/read.h"
#include "value/projection.h"
#include "value/unknown_tags.h"

#define SET_MIN 1024u
#define CLAIM_PREFETCH 2u  /* documents prefetched for the next claims */
#define RUN_NS 10000000    /* of query_run */

static bool needs_first_only(const vel_query *q) {
    return q->limit == 1 && !q->skip && !q->count_only && !q->distinct && !q->other &&
           !q->headers && q->source_count == 1 && q->sources->index &&
           q->sources->range_count == 1 && !q->sources->merged && !q->view;
}

static void rewind_query(vel_query *q) {
    q->source = q->range = q->other_range = 0;
    q->positioned = q->done = q->tied = false;
    q->other_read = !q->other;
    q->found = q->passed = 0;
    q->records.size = q->tie.size = q->slice.at = q->slice.count = 0;
    q->first_only = !q->ties.end && needs_first_only(q);
}

static vel_status set_open(hash_set *s) {
    s->slots = calloc(SET_MIN, sizeof *s->slots);
    s->mask = SET_MIN - 1;
    s->count = 0;
    return s->slots ? VEL_OK : VEL_E_NOMEM;
}

static void set_clear(hash_set *s) {
    if (s->count) memset(s->slots, 0, (s->mask + 1) * sizeof *s->slots);
    s->count = 0;
}

vel_status query_open(vel_query *q) {
    rewind_query(q);
    q->opened_seq = collection_batch_seq(q->c);
    if (q->other && set_open(&q->other_set)) return VEL_E_NOMEM;
    if (q->source_count && q->sources->merged && !(q->merge = query_merge_new(q->sources)))
        return VEL_E_NOMEM;
    return VEL_OK;
}

void query_restart(vel_query *q) {
    rewind_query(q);
    set_clear(&q->seen);
    set_clear(&q->other_set);
    if (q->by_id) query_ties_close(q);
}

void query_close(vel_query *q) {
    if (q->by_id) query_ties_close(q);
    if (q->owns_view) view_free(q->view);
    q->owns_view = false;
    index_keys_free(&q->keys);
    buffer_free(&q->slice.keys);
    buffer_free(&q->tie);
    buffer_free(&q->read);
    buffer_free(&q->records);
    free(q->merge);
    free(q->seen.slots);
    free(q->other_set.slots);
    q->merge = NULL;
    q->seen = q->other_set = (hash_set){0};
}

/* --- hash sets -------------------------------------------------------------------------------- */

/* The slot of a hash, or the empty slot where it belongs. 0 is stored as its complement, so one of
 * two documents with these two hashes could be missed; the probability is negligible. */
static uint64_t *set_slot(const hash_set *s, uint64_t hash) {
    if (!hash) hash = ~hash;
    uint64_t i = hash & s->mask;
    while (s->slots[i] && s->slots[i] != hash) i = (i + 1) & s->mask;
    return &s->slots[i];
}

/* Returns whether it is new. Requires: set_reserve. */
static bool set_add(hash_set *s, uint64_t hash) {
    uint64_t *slot = set_slot(s, hash);
    if (*slot) return false;
    *slot = hash ? hash : ~hash;
    s->count++;
    return true;
}

/* Reserve capacity for one slice. */
static vel_status set_reserve(hash_set *s) {
    if (s->count + QUERY_SLICE <= s->mask / 2) return VEL_OK;
    if (limits_fit(0, 4 * s->mask * sizeof *s->slots)) return VEL_E_STOPPED;
    hash_set larger = {calloc(4 * s->mask + 4, sizeof *s->slots), 4 * s->mask + 3, 0};
    if (!larger.slots) return VEL_E_NOMEM;
    for (uint64_t i = 0; i <= s->mask; i++)
        if (s->slots[i]) set_add(&larger, s->slots[i]);
    free(s->slots);
    *s = larger;
    return VEL_OK;
}

/* Like set_reserve, but opens the set if necessary. */
static vel_status set_ensure(hash_set *s) {
    return s->slots ? set_reserve(s) : set_open(s);
}

bool query_has_visited(const vel_query *q, uint64_t hash) {
    return q->seen.slots && *set_slot(&q->seen, hash);
}

/* --- entries ---------------------------------------------------------------------------------- */

static size_t slice_size(const vel_query *q) {
    uint64_t size = query_remaining(q), examined = q->keys_examined - q->passed;
    /* The first slice is not enlarged, since its entries may all match. Without conditions, only
     * those of expired or deleted documents do not. */
    bool more = (q->filter || q->other || q->within || q->ties.end) ? examined != 0
                                                                    : q->keys_examined > q->found;
    if (more && size < QUERY_SLICE / 8) size *= 4;
    if (more && size < examined / 8) size = examined / 8;
    /* Each slice of a merge seeks in every range; amortize that cost. */
    if (more && q->merge && size < q->sources->range_count) size = q->sources->range_count;
    size_t beyond = q->ties.end ? 2 : 0;  /* to see where the last tie ends */
    return size < QUERY_SLICE - beyond ? (size_t)size + beyond : QUERY_SLICE;
}

/* Add up to `capacity` entries of the current range to the slice, and advance if it has ended. */
static vel_status scan_range(vel_query *q, size_t capacity, call_mode mode, vel_error *error) {
    const query_source *s = &q->sources[q->source];
    const query_range *range = &s->ranges[q->reverse ? s->range_count - 1 - q->range : q->range];
    uint64_t *hashes = q->hashes + q->slice.count;
    size_t count = 0;
    if (!q->positioned)
        index_cursor_open(&q->cursor, s->index, range->begin, range->begin_size, range->end,
                          range->end_size, q->reverse);
    q->positioned = true;
    vel_status status = s->index ? query_entries_scan(q, s, hashes, capacity, &count, mode, error)
                                 : query_ids_scan(q, range, hashes, capacity, &count, mode, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    q->slice.count += count;
    if (q->cursor.done || !count) {
        q->positioned = false;
        q->range = s->merged ? s->range_count : q->range + 1;
    }
    return VEL_OK;
}

/* Remove the entries that have been examined. */
static void compact_slice(vel_query *q) {
    query_slice *s = &q->slice;
    s->count -= s->at;
    s->keys.size = s->count ? s->keys.size - s->key_at : 0;
    if (s->count) {
        memmove(q->hashes, q->hashes + s->at, s->count * sizeof *q->hashes);
        memmove(s->keys.data, s->keys.data + s->key_at, s->keys.size);
    } else {
        s->seq = q->view ? q->view->batch_seq : collection_batch_seq(q->c);
    }
    s->at = s->key_at = 0;
}

static void keep_intersection(vel_query *q) {
    query_slice *s = &q->slice;
    size_t kept = 0, at = 0, to = 0;
    for (size_t i = 0; i < s->count; i++) {
        size_t from = at;
        if (s->keys.size) query_next_key(q, &at);
        if (!*set_slot(&q->other_set, q->hashes[i])) continue;
        q->hashes[kept++] = q->hashes[i];
        memmove(s->keys.data + to, s->keys.data + from, at - from);
        to += at - from;
    }
    q->keys_examined += s->count - kept;
    s->count = kept;
    s->keys.size = to;
}

/* Add entries of the current source to the slice, from as many ranges as necessary. */
static vel_status fill_slice(vel_query *q, call_mode mode, vel_error *error) {
    const query_source *s = &q->sources[q->source];
    size_t size = slice_size(q);
    vel_status status = VEL_OK;
    compact_slice(q);
    for (size_t scans = 0;
         !status && q->slice.count < size && q->range < s->range_count && scans < QUERY_SLICE;
         scans++)
        status = scan_range(q, size - q->slice.count, mode, error);
    if (s->index && index_multikey(s->index) != s->multikey) return VEL_MISMATCH;
    if (q->other) keep_intersection(q);
    return status == VEL_BUSY && q->slice.count ? VEL_OK : status;
}

/* Advance past entries of the slice. Returns the key of the last one, if the slice has keys. */
static query_key take_entries(vel_query *q, size_t count) {
    query_key key = {0};
    q->slice.at += count;
    q->keys_examined += count;
    while (q->slice.keys.size && count--) key = query_next_key(q, &q->slice.key_at);
    return key;
}

/* Whether all entries have been examined. Moves on to the next source that has any left. */
static bool is_exhausted(vel_query *q) {
    if (q->slice.at < q->slice.count) return false;
    for (; q->source < q->source_count; q->source++, q->range = 0)
        if (q->range < q->sources[q->source].range_count) return false;
    return true;
}

/* The number of next entries to skip without reading their documents. Each must be one match,
 * which is not so for an id that is looked up or may be uncommitted, or if a narrow hash makes
 * collisions likely. */
static size_t passable(const vel_query *q) {
    const query_source *s = q->sources;
    if (q->found >= q->skip || q->found != q->passed || q->filter || q->other || q->distinct ||
        (!s->index && query_range_is_point(s->ranges)) || ~q->e->hash_mask ||
        (q->view ? view_is_due(q->view) : collection_is_due_now(q->e, q->c)) ||
        query_view_differs(q, s))
        return 0;
    if (!s->index && !seqlock_validate(&q->c->batch_seq, q->slice.seq)) return 0;
    uint64_t most = q->skip - q->found;
    size_t left = q->slice.count - q->slice.at;
    return q->ties.end ? query_ties_complete(q, most) : most < left ? (size_t)most : left;
}

/* --- documents -------------------------------------------------------------------------------- */

const query_range *query_range_of(const query_source *s, const uint8_t *key, size_t size) {
    for (size_t low = 0, high = s->range_count; low < high;) {
        const query_range *r = &s->ranges[(low + high) / 2];
        if (bytes_order(key, size, r->begin, r->begin_size) < 0) high = (low + high) / 2;
        else if (bytes_order(key, size, r->end, r->end_size) < 0) return r;
        else low = (low + high) / 2 + 1;
    }
    return NULL;
}

/* Whether a document currently has a key in the ranges of a source. */
static vel_status has_key_in(vel_query *q, const query_source *s, const vel_record *r, bool *in,
                             vel_error *error) {
    vel_status status = index_keys_of(s->index, r->body, r->body_size, &q->keys, error);
    *in = false;
    for (size_t i = 0; !status && i < q->keys.count && !*in; i++) {
        index_key_span span = index_keys_spans(&q->keys)[i];
        *in = query_range_of(s, q->keys.bytes.data + span.at, span.size) != NULL;
    }
    return status;
}

/* Whether an entry certainly belongs to the only document found for its hash: no write intervened,
 * and no colliding document can have been skipped as expired. */
VEL_INLINE bool is_current(const vel_query *q, uint64_t seq) {
    if (q->view) return !view_is_due(q->view);  /* see query_view_check */
    return !atomic_get_relaxed(&q->e->expiry.live) &&
           (q->locked || seqlock_validate(&q->c->batch_seq, seq));
}

/* Replace *records with the documents of entries that were scanned after batch_seq had the value
 * `seq`. Reduces *count if they are large. */
static vel_status read_documents(vel_query *q, uint64_t seq, index_read *reads, size_t *count,
                                 call_mode mode, vel_buffer *records, vel_error *error) {
    records->size = 0;
    vel_status status = engine_read_hashes_within(q->e, q->c, q->view, reads, count,
                                                  QUERY_STEP_BYTES, mode, q->locked, records,
                                                  error);
    q->stable = is_current(q, seq);
    if (status) records->size = 0;
    q->bytes_examined += records->size;
    return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;  /* the collection was dropped */
}

/* Python may run a signal handler that closes the database, and closing waits for all active calls.
 * So leave the engine during the evaluation. */
static vel_status evaluate_in_python(vel_query *q, const vel_record *r, bool *matches) {
    if (limits_check()) return VEL_E_STOPPED;
    bool entered = q->entered;
    q->entered = false;
    if (entered) engine_leave(q->e);
    vel_status status = filter_decide_record(q->filter, r, matches);
    if (status) return status;
    status = entered ? engine_enter(q->e) : VEL_OK;
    q->entered = entered && !status;
    return status;
}

/* shared: the entry may belong to another document with the same hash. */
static vel_status evaluate(vel_query *q, bool shared, const uint8_t *record, bool *matches,
                           vel_error *error) {
    const query_source *s = &q->sources[q->source], *keyed = q->within;
    vel_record r;
    record_read(record, &r);
    q->documents_examined++;
    *matches = !q->newest || r.created <= q->newest;
    if (q->recheck && s->index && (shared || !q->stable)) keyed = s;
    vel_status status = keyed && *matches ? has_key_in(q, keyed, &r, matches, error) : VEL_OK;
    if (status || !*matches || !q->filter) return status;
    filter_resolve(q->filter);
    filter_result result = filter_try_record(q->filter, &r);
    *matches = result == FILTER_YES;
    if (result != FILTER_MAYBE) return VEL_OK;
    return q->filter->needs_python ? evaluate_in_python(q, &r, matches) : VEL_E_NOMEM;
}

static vel_status add_match(vel_query *q, const uint8_t *record, uint64_t hash) {
    q->hash = hash;
    if ((q->found++ < q->skip && !q->ties.end) || q->count_only) return VEL_OK;
    return q->headers ? record_append_header(&q->records, record)
                      : record_append(&q->records, record);
}

/* Ties are examined to their end, however many have matched. */
VEL_INLINE bool needs_more(const vel_query *q) { return q->ties.end || query_remaining(q); }

/* Evaluate the documents of one entry. `id` selects one of them, unless its data is NULL. */
static vel_status evaluate_entry(vel_query *q, const index_read *read, query_key id,
                                 vel_error *error) {
    bool shared = read->count > 1 && !id.data;
    q->tied |= shared;
    vel_status status = shared ? set_ensure(&q->seen) : VEL_OK;
    if (status || ((q->distinct || shared) && !set_add(&q->seen, read->hash))) return status;
    const uint8_t *record = q->read.data + read->at;
    for (uint32_t n = 0; !status && n < read->count && needs_more(q); n++) {
        bool matches = !id.data || record_has_id(record, id.data, id.size);
        if (matches) status = evaluate(q, shared, record, &matches, error);
        if (!status && matches) status = add_match(q, record, read->hash);
        record += vel_align8(record_size(record));
    }
    return status;
}

/* Read and evaluate the documents of the next `count` entries, or of fewer if they are large. */
static vel_status examine(vel_query *q, size_t count, call_mode mode, vel_error *error) {
    index_read reads[QUERY_SLICE];
    query_key any = {0};
    bool by_id = !q->sources[q->source].index && !q->distinct;
    for (size_t i = 0; i < count; i++) reads[i].hash = q->hashes[q->slice.at + i];
    vel_status status = q->distinct ? set_ensure(&q->seen) : VEL_OK;
    if (!status) status = read_documents(q, q->slice.seq, reads, &count, mode, &q->read, error);
    bool checks = query_view_differs(q, &q->sources[q->source]);
    for (size_t i = 0; !status && i < count && needs_more(q); i++) {
        query_key key = take_entries(q, 1);
        if (q->ties.end && (status = query_ties_keep(q, key))) break;
        if (checks) status = query_view_check(q, &reads[i], key, error);
        if (!status) status = evaluate_entry(q, &reads[i], by_id ? key : any, error);
        else if (status == VEL_NOT_FOUND) status = VEL_OK;
    }
    return status;
}

/* --- steps ------------------------------------------------------------------------------------ */

/* Add the hashes of one slice of `other` to other_set. */
static vel_status read_other(vel_query *q, call_mode mode, vel_error *error) {
    uint64_t hashes[QUERY_SLICE];
    size_t count = 0;
    if (q->other_range == q->other->range_count) {
        q->other_read = true;
        q->positioned = false;
        return VEL_OK;
    }
    const query_range *range = &q->other->ranges[q->other_range];
    if (!q->positioned)
        index_cursor_open(&q->cursor, q->other->index, range->begin, range->begin_size, range->end,
                          range->end_size, false);
    q->positioned = true;
    q->slice.keys.size = 0;
    vel_status status = set_reserve(&q->other_set);
    if (!status) status = query_entries_scan(q, q->other, hashes, QUERY_SLICE, &count, mode, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    if (index_multikey(q->other->index) != q->other->multikey) return VEL_MISMATCH;
    for (size_t i = 0; i < count; i++) set_add(&q->other_set, hashes[i]);
    q->keys_examined += count;
    if (!count) {
        q->other_range++;
        q->positioned = false;
    }
    return VEL_OK;
}

/* Fast path for limit 1: the first entry usually matches, so no slice is built. A claim from a
 * queue also prefetches the following documents, which are needed next and are unlikely to be in
 * the CPU cache. */
static vel_status read_first(vel_query *q, call_mode mode, vel_error *error) {
    const query_source *s = q->sources;
    const query_range *range = s->ranges;
    index_read read;
    uint64_t hashes[1 + CLAIM_PREFETCH];
    size_t count, capacity = q->locked ? 1 + CLAIM_PREFETCH : q->ties.end ? 2 : 1;
    index_cursor_open(&q->cursor, s->index, range->begin, range->begin_size, range->end,
                      range->end_size, q->reverse);
    uint64_t seq = collection_batch_seq(q->c);
    vel_status status = query_entries_scan(q, s, hashes, capacity, &count, mode, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    if (index_multikey(s->index) != s->multikey) return VEL_MISMATCH;
    q->done = !count;
    if (!count) return VEL_OK;
    q->slice.count = q->ties.end ? count : 0;
    if (q->ties.end && (count > 1 ? !query_ties_complete(q, 1) : !q->cursor.done)) return VEL_OK;
    read.hash = hashes[0];
    if (q->locked && count > 1) engine_prefetch_hashes(q->e, q->c, hashes + 1, count - 1);
    size_t one = 1;
    if ((status = read_documents(q, seq, &read, &one, mode, &q->records, error))) return status;
    q->first_only = false;
    q->positioned = read.count < 2 && count == 1;  /* else rescan from the start */
    q->keys_examined += q->positioned;
    if (read.count == 1) status = evaluate(q, false, q->records.data, &q->done, error);
    if (q->done) q->found = 1;
    else q->records.size = 0;
    q->hash = read.hash;
    return status;
}

bool query_find_untied(vel_query *q) {
    vel_error error;
    if (!needs_first_only(q) || (q->filter && q->filter->needs_python)) return false;
    q->opened_seq = collection_batch_seq(q->c);
    vel_status status = REJECT_UNKNOWN_TAGS(read_first(q, MODE_ATTACHED, &error), &error);
    q->keys_examined = 0;
    return !status && q->done && query_is_isolated(q);
}

/* Requires: the slice has entries. */
static vel_status consume_slice(vel_query *q, call_mode mode, vel_error *error) {
    size_t count = passable(q);
    if (count) {
        take_entries(q, count);
        q->found = q->passed += count;
        return q->ties.end ? fill_slice(q, mode, error) : VEL_OK;  /* the next tie may end there */
    }
    count = q->slice.count - q->slice.at;
    vel_status status = q->ties.end ? query_ties_next(q, &count) : VEL_OK;
    return status || !count ? status : examine(q, count, mode, error);
}

vel_status query_step(vel_query *q, call_mode mode, vel_error *error) {
    if (q->first_only) return REJECT_UNKNOWN_TAGS(read_first(q, mode, error), error);
    if (limits_check() || limits_hold(q->records.size)) return VEL_E_STOPPED;
    if (!q->other_read) return read_other(q, mode, error);
    if ((q->entry_limit && q->keys_examined > q->entry_limit) ||
        (q->byte_limit && q->bytes_examined > q->byte_limit))
        return VEL_MISMATCH;
    if (q->outrun_at && q->keys_examined > q->outrun_at && !q->newest)
        q->newest = query_newest_stamp(q->e);
    if (q->by_id) return query_ties_step(q, mode, error);
    vel_status status = VEL_OK;
    if ((q->done = !needs_more(q) || is_exhausted(q))) return VEL_OK;
    if (q->slice.at == q->slice.count) status = fill_slice(q, mode, error);
    if (!status && q->slice.at < q->slice.count)
        status = REJECT_UNKNOWN_TAGS(consume_slice(q, mode, error), error);
    if (!status && !q->done) q->done = !needs_more(q) || is_exhausted(q);
    return status;
}

vel_status query_run(vel_query *q, vel_sort *order, bool some, vel_error *error) {
    int64_t end = clock_monotonic_ns() + RUN_NS;
    uint64_t before = q->found;
    for (;;) {
        vel_status status = query_step(q, MODE_BLOCKING, error);
        if (!status && order) status = query_sort(q, order, error);
        if (status || q->done || clock_monotonic_ns() >= end) return status;
        if (some && (q->found - before >= QUERY_SLICE || q->records.size >= QUERY_STEP_BYTES))
            return VEL_OK;
    }
}

uint64_t query_keep_page(vel_query *q) {
    vel_buffer *b = &q->records;
    uint64_t count = 0;
    size_t start = 0, end;
    for (uint64_t i = q->passed; i < q->skip && start < b->size; i++)
        start += vel_align8(record_size(b->data + start));
    for (end = start; count < q->limit && end < b->size; count++)
        end += vel_align8(record_size(b->data + end));
    if (start) memmove(b->data, b->data + start, end - start);
    b->size = end - start;
    return count;
}

vel_status query_sort(vel_query *q, vel_sort *order, vel_error *error) {
    q->tied |= order->headers;  /* the sort holds less */
    if (query_is_sorted(q)) return VEL_OK;
    return sort_records(order, &q->records, error);
}

vel_status query_choose(void *context, vel_write *write, vel_error *error) {
    vel_query *q = context;
    vel_status status = VEL_OK;
    query_restart(q);  /* the lock was released after any earlier call */
    q->locked = true;
    while (!status && !q->records.size && !q->done) status = query_step(q, q->mode, error);
    if (status) return status;
    if (!q->records.size) return VEL_NOT_FOUND;
    const uint8_t *record = q->records.data;
    write->id = record_id(record);
    write->id_size = record_id_size(record);
    write->hash = q->hash;
    return VEL_OK;
}
