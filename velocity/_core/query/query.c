/* query.c: see query.h. */
#include "query/query.h"

#include "base/limits.h"
#include "keydir/read.h"

#define SET_MIN 1024u
#define CLAIM_PREFETCH 2u  /* documents prefetched for the next claims */

static void restart(vel_query *q) {
    q->source = 0;
    q->range = q->reverse && q->source_count ? q->sources[0].range_count : 0;
    q->positioned = q->done = false;
    q->found = 0;
    q->records.size = 0;
    q->first_only = q->limit == 1 && !q->skip && !q->count_only && !q->distinct && !q->other &&
                    q->source_count == 1 && q->sources->range_count == 1 && !q->sources->merged;
}

static vel_status set_open(hash_set *s) {
    s->slots = calloc(SET_MIN, sizeof *s->slots);
    s->mask = SET_MIN - 1;
    s->count = 0;
    return s->slots ? VEL_OK : VEL_E_NOMEM;
}

vel_status query_open(vel_query *q) {
    restart(q);
    q->other_read = !q->other;
    q->other_range = 0;
    if (q->other && set_open(&q->other_set)) return VEL_E_NOMEM;
    if (q->source_count && q->sources->merged && !(q->merge = query_merge_new(q->sources)))
        return VEL_E_NOMEM;
    return VEL_OK;
}

void query_close(vel_query *q) {
    index_keys_free(&q->keys);
    buffer_free(&q->slice);
    buffer_free(&q->records);
    free(q->merge);
    free(q->seen.slots);
    free(q->other_set.slots);
    q->merge = NULL;
    q->seen.slots = q->other_set.slots = NULL;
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

/* --- slices ----------------------------------------------------------------------------------- */

/* The current range, or NULL after the last one. */
static const query_range *range_at(vel_query *q) {
    while (q->source < q->source_count) {
        const query_source *s = &q->sources[q->source];
        if (q->reverse ? q->range > 0 : q->range < s->range_count)
            return &s->ranges[q->reverse ? q->range - 1 : q->range];
        q->source++;
        q->positioned = false;
        if (q->source < q->source_count)
            q->range = q->reverse ? q->sources[q->source].range_count : 0;
    }
    return NULL;
}

/* Advance past the current range, or past all of them if they are merged. */
static void range_end(vel_query *q) {
    const query_source *s = &q->sources[q->source];
    q->positioned = false;
    if (s->merged) q->range = q->reverse ? 0 : s->range_count;
    else if (q->reverse) q->range--;
    else q->range++;
}

/* A key can stand for its entries, since no bound falls inside an entry's hash. */
static bool in_range(const query_range *range, const uint8_t *key, size_t size) {
    return bytes_order(key, size, range->begin, range->begin_size) >= 0 &&
           bytes_order(key, size, range->end, range->end_size) < 0;
}

/* Whether a document currently has a key in the range. If it is visited only once (distinct, or a
 * hash collision) or the ranges are merged, a key in any range suffices: the document may have
 * moved between ranges, or the entry may belong to the colliding document. */
static vel_status has_key_in(vel_query *q, const query_range *range, bool once, const vel_record *r,
                             bool *in, vel_error *error) {
    const query_source *s = &q->sources[q->source];
    bool any = once || s->merged;
    const query_range *first = any ? s->ranges : range;
    size_t count = any ? s->range_count : 1;
    vel_status status = index_keys_of(s->index, r->body, r->body_size, &q->keys, error);
    *in = false;
    for (size_t i = 0; !status && i < q->keys.count && !*in; i++) {
        index_key_span span = index_keys_spans(&q->keys)[i];
        for (size_t n = 0; n < count && !*in; n++)
            *in = in_range(&first[n], q->keys.bytes.data + span.at, span.size);
    }
    return status;
}

/* Whether an entry certainly belongs to the only document found for its hash: no write intervened,
 * and no colliding document can have been skipped as expired. */
VEL_INLINE bool is_current(const vel_query *q) {
    return (q->locked || q->stable) && !atomic_get_relaxed(&q->e->expiry.live);
}

/* Read the documents of entries that were scanned after index_seq had the value `seq`. */
static vel_status read_documents(vel_query *q, uint64_t seq, index_read *reads, size_t count,
                                 call_mode mode, vel_buffer *records, vel_error *error) {
    vel_status status =
        engine_read_hashes(q->e, q->c, reads, count, mode, q->locked, records, error);
    __atomic_thread_fence(__ATOMIC_ACQUIRE);  /* order the reads before the validation */
    q->stable = !(seq % 2) && atomic_get_relaxed(&q->e->index_seq) == seq;
    return status;
}

/* Python may run a signal handler that closes the database, and closing waits for all active calls.
 * So leave the engine during the evaluation. */
static vel_status evaluate_in_python(vel_query *q, const vel_record *r, bool *matches) {
    if (limits_check()) return VEL_E_STOPPED;
    bool entered = q->entered;
    q->entered = false;
    if (entered) engine_leave(q->e);
    int answer = filter_decide(q->filter, r->body, r->body_size);
    *matches = answer > 0;
    if (answer < 0) return VEL_E_PYTHON;
    vel_status status = entered ? engine_enter(q->e) : VEL_OK;
    q->entered = entered && !status;
    return status;
}

/* once: the document will not be visited again. */
static vel_status evaluate(vel_query *q, const query_range *range, bool once, const uint8_t *record,
                           bool *matches, vel_error *error) {
    vel_record r;
    record_read(record, &r);
    q->documents_examined++;
    *matches = true;
    if (q->recheck && (once || !is_current(q))) {
        vel_status status = has_key_in(q, range, once, &r, matches, error);
        if (status || !*matches) return status;
    }
    if (!q->filter) return VEL_OK;
    filter_resolve(q->filter);
    if (!q->filter->needs_python) {
        *matches = filter_matches(q->filter, r.body, r.body_size);
        return VEL_OK;
    }
    return evaluate_in_python(q, &r, matches);
}

/* The number of matches still needed, including those to skip. */
static uint64_t remaining(const vel_query *q) {
    uint64_t all = q->limit + q->skip < q->limit ? UINT64_MAX : q->limit + q->skip;
    return all - q->found;
}
static size_t slice_size(const vel_query *q) {
    uint64_t size = remaining(q);
    /* The first slice is not enlarged, since its entries may all match. */
    bool more = (q->filter || q->other) && q->keys_examined;
    if (more && size < QUERY_SLICE / 8) size *= 4;
    /* Each slice of a merge seeks in every range; amortize that cost. */
    if (more && q->merge && size < q->sources->range_count) size = q->sources->range_count;
    return size < QUERY_SLICE ? (size_t)size : QUERY_SLICE;
}

/* Read the next entries of a range, faulting them in if the mode allows it. */
static vel_status scan(vel_query *q, bool merged, uint64_t *hashes, size_t capacity, size_t *count,
                       call_mode mode, vel_error *error) {
    for (;;) {
        vel_status status = merged ? query_merge_scan(q->merge, &q->cursor, hashes, capacity, count)
                                   : index_scan(&q->cursor, hashes, capacity, count, NULL);
        if (vel_likely(status != VEL_BUSY) || mode != MODE_BLOCKING) return status;
        status = merged ? query_merge_fault_in(q->merge, q->e, &q->cursor, q->locked, error)
                        : index_fault_in_next(q->e, &q->cursor, q->locked, error);
        if (status) return status;
    }
}

/* Read a slice's documents into q->slice. Returns VEL_NOT_FOUND at the end of the range. */
static vel_status read_slice(vel_query *q, const query_range *range, index_read *reads,
                             size_t *count, call_mode mode, vel_error *error) {
    uint64_t hashes[QUERY_SLICE];
    const query_source *s = &q->sources[q->source];
    if (!q->positioned) {
        index_cursor_open(&q->cursor, s->index, range->begin, range->begin_size,
                          range->end, range->end_size, q->reverse);
        q->positioned = true;
    }
    index_cursor before;
    before.begun = q->cursor.begun;
    before.last_size = q->cursor.last_size;
    memcpy(before.last, q->cursor.last, q->cursor.last_size);
    uint64_t seq = atomic_get_acquire(&q->e->index_seq);
    vel_status status = scan(q, s->merged, hashes, slice_size(q), count, mode, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    if (index_multikey(s->index) != s->multikey) return VEL_MISMATCH;
    if (!*count) return VEL_NOT_FOUND;
    size_t kept = 0;
    for (size_t i = 0; i < *count; i++)
        if (!q->other || *set_slot(&q->other_set, hashes[i])) reads[kept++].hash = hashes[i];
    if (q->other) q->keys_examined += *count - kept;
    *count = kept;
    q->slice.size = 0;
    if (!*count) return VEL_OK;
    status = read_documents(q, seq, reads, *count, mode, &q->slice, error);
    if (status == VEL_NOT_FOUND) return VEL_MISMATCH;  /* the collection was dropped */
    if (status == VEL_BUSY) {
        q->cursor.done = false;
        q->cursor.begun = before.begun;
        q->cursor.last_size = before.last_size;
        memcpy(q->cursor.last, before.last, before.last_size);
    }
    return status;
}

static vel_status evaluate_slice(vel_query *q, const query_range *range, const index_read *reads,
                                 size_t count, vel_error *error) {
    for (size_t i = 0; i < count && remaining(q); i++) {
        bool once = q->distinct || reads[i].count > 1;
        q->keys_examined++;
        if (reads[i].count > 1) {
            vel_status status = set_ensure(&q->seen);
            if (status) return status;
        }
        if (once && !set_add(&q->seen, reads[i].hash)) continue;
        const uint8_t *record = q->slice.data + reads[i].at;
        for (uint32_t n = 0; n < reads[i].count && remaining(q); n++) {
            bool matches;
            vel_status status = evaluate(q, range, once, record, &matches, error);
            if (!status && matches && q->found++ >= q->skip && !q->count_only)
                status = record_append(&q->records, record);
            if (matches) q->hash = reads[i].hash;
            if (status) return status;
            record += vel_align8(record_size(record));
        }
    }
    return VEL_OK;
}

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
    vel_status status = set_reserve(&q->other_set);
    if (!status) status = scan(q, false, hashes, QUERY_SLICE, &count, mode, error);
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
    size_t count, capacity = q->locked ? 1 + CLAIM_PREFETCH : 1;
    index_cursor_open(&q->cursor, s->index, range->begin, range->begin_size, range->end,
                      range->end_size, q->reverse);
    uint64_t seq = atomic_get_acquire(&q->e->index_seq);
    vel_status status = scan(q, false, hashes, capacity, &count, mode, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    if (index_multikey(s->index) != s->multikey) return VEL_MISMATCH;
    q->done = !count;
    if (!count) return VEL_OK;
    read.hash = hashes[0];
    if (count > 1) engine_prefetch_hashes(q->e, q->c, hashes + 1, count - 1);
    q->records.size = 0;  /* VEL_BUSY may have left some */
    status = read_documents(q, seq, &read, 1, mode, &q->records, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    q->first_only = false;
    q->positioned = read.count < 2 && count == 1;  /* else rescan from the start */
    q->keys_examined += q->positioned;
    if (read.count == 1) status = evaluate(q, range, false, q->records.data, &q->done, error);
    if (q->done) q->found = 1;
    else q->records.size = 0;
    q->hash = read.hash;
    return status;
}

vel_status query_step(vel_query *q, call_mode mode, vel_error *error) {
    if (q->first_only) return read_first(q, mode, error);
    if (limits_check() || limits_hold(q->records.size)) return VEL_E_STOPPED;
    index_read reads[QUERY_SLICE];
    size_t count = 0;
    if (!q->other_read) return read_other(q, mode, error);
    if (q->entry_limit && q->keys_examined > q->entry_limit) return VEL_MISMATCH;
    const query_range *range = remaining(q) ? range_at(q) : NULL;
    if (!range) {
        q->done = true;
        return VEL_OK;
    }
    vel_status status = q->distinct ? set_ensure(&q->seen) : VEL_OK;
    if (!status) status = read_slice(q, range, reads, &count, mode, error);
    if (!status) {
        status = evaluate_slice(q, range, reads, count, error);
        q->done = !remaining(q);
    } else if (status == VEL_NOT_FOUND) {
        range_end(q);
        status = VEL_OK;
    }
    return status;
}

vel_status query_sort(vel_query *q, vel_sort *order, vel_error *error) {
    return sort_records(order, &q->records, error);
}

vel_status query_choose(void *context, vel_write *write, vel_error *error) {
    vel_query *q = context;
    vel_status status = VEL_OK;
    restart(q);  /* the lock was released after any earlier call */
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
