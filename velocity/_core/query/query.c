/* query.c: see query.h. */
#include "query/query.h"


#define SET_MIN 1024u
#define CLAIMS_AHEAD 2u  /* documents that are being fetched for the next claims */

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
    if (q->other && set_open(&q->both)) return VEL_E_NOMEM;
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
    free(q->both.slots);
    q->merge = NULL;
    q->seen.slots = q->both.slots = NULL;
}

/* --- documents met ---------------------------------------------------------------------------- */

/* The place of a hash, or the empty one where it belongs. 0 stands as its complement: of two
 * documents with these two hashes one could be missed; odds of 2^-64 for each pair. */
static uint64_t *set_place(const hash_set *s, uint64_t hash) {
    if (!hash) hash = ~hash;
    uint64_t i = hash & s->mask;
    while (s->slots[i] && s->slots[i] != hash) i = (i + 1) & s->mask;
    return &s->slots[i];
}

/* Returns whether it is new. Requires: set_reserve. */
static bool set_add(hash_set *s, uint64_t hash) {
    uint64_t *slot = set_place(s, hash);
    if (*slot) return false;
    *slot = hash ? hash : ~hash;
    s->count++;
    return true;
}

/* Room for a slice. */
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

/* The same, of a set that need not be open yet. */
static vel_status set_ready(hash_set *s) {
    return s->slots ? set_reserve(s) : set_open(s);
}

/* --- slices ----------------------------------------------------------------------------------- */

/* The range at hand, or NULL at the end of all. */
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

/* The range at hand has been read; merged, with all others. */
static void range_end(vel_query *q) {
    const query_source *s = &q->sources[q->source];
    q->positioned = false;
    if (s->merged) q->range = q->reverse ? 0 : s->range_count;
    else if (q->reverse) q->range--;
    else q->range++;
}

/* A key stands for its entries: no bound lies between a key and the hash behind it. */
static bool in_range(const query_range *range, const uint8_t *key, size_t size) {
    return bytes_order(key, size, range->begin, range->begin_size) >= 0 &&
           bytes_order(key, size, range->end, range->end_size) < 0;
}

/* Whether a document has a key in the range now. When it is not met again (distinct, and twins), or
 * the ranges are read together, a key in any range will do: it may have moved from one to another,
 * or be its twin's. */
static vel_status holds(vel_query *q, const query_range *range, bool once, const vel_record *r,
                        bool *in, vel_error *error) {
    const query_source *s = &q->sources[q->source];
    bool any = once || s->merged;
    const query_range *first = any ? s->ranges : range;
    size_t count = any ? s->range_count : 1;
    vel_status status = index_keys_of(s->index, r->body, r->body_size, &q->keys, error);
    *in = false;
    for (size_t i = 0; !status && i < q->keys.count && !*in; i++) {
        index_key_span spot = index_keys_spans(&q->keys)[i];
        for (size_t n = 0; n < count && !*in; n++)
            *in = in_range(&first[n], q->keys.bytes.data + spot.at, spot.size);
    }
    return status;
}

/* Whether the one document that an entry's hash leads to has the entry: nothing came between, and
 * no other of the hash may have expired. */
VEL_INLINE bool agrees(const vel_query *q) {
    return (q->locked || q->settled) && !atomic_get_relaxed(&q->e->expiry.live);
}

/* Read the documents of entries that were read since `turn`. */
static vel_status read_documents(vel_query *q, uint64_t turn, index_read *reads, size_t count,
                                 bool attached, vel_buffer *records, vel_error *error) {
    vel_status status =
        engine_read_hashes(q->e, q->c, reads, count, attached, q->locked, records, error);
    __atomic_thread_fence(__ATOMIC_ACQUIRE);  /* what was read was there before this is looked at */
    q->settled = !(turn % 2) && atomic_get_relaxed(&q->e->index_seq) == turn;
    return status;
}

/* Python may run a signal handler, and that may close the database, which waits until everybody has
 * left the engine. */
static vel_status evaluate_in_python(vel_query *q, const vel_record *r, bool *matches) {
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

/* once: the document is not met again. */
static vel_status evaluate(vel_query *q, const query_range *range, bool once, const uint8_t *record,
                           bool *matches, vel_error *error) {
    vel_record r;
    record_read(record, &r);
    q->documents_examined++;
    *matches = true;
    if (q->recheck && (once || !agrees(q))) {
        vel_status status = holds(q, range, once, &r, matches, error);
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

/* Documents that are still wanted; the number of entries that is worth reading at once. */
static uint64_t wanted(const vel_query *q) {
    uint64_t all = q->limit + q->skip < q->limit ? UINT64_MAX : q->limit + q->skip;
    return all - q->found;
}
static size_t slice_size(const vel_query *q) {
    uint64_t size = wanted(q);
    /* The first that come may do. */
    bool more = (q->filter || q->other) && q->keys_examined;
    if (more && size < QUERY_SLICE / 8) size *= 4;
    /* Every slice of a merge looks each range up, so it should pay. */
    if (more && q->merge && size < q->sources->range_count) size = q->sources->range_count;
    return size < QUERY_SLICE ? (size_t)size : QUERY_SLICE;
}

/* The next entries of a range, also those on disk. VEL_BUSY: attached, and there are some. */
static vel_status scan(vel_query *q, bool merged, uint64_t *hashes, size_t capacity, size_t *count,
                       bool attached, vel_error *error) {
    for (;;) {
        vel_status status = merged ? query_merge_scan(q->merge, &q->cursor, hashes, capacity, count)
                                   : index_scan(&q->cursor, hashes, capacity, count, NULL);
        if (vel_likely(status != VEL_BUSY) || attached) return status;
        status = merged ? query_merge_fault_in(q->merge, q->e, &q->cursor, q->locked, error)
                        : index_fault_in_next(q->e, &q->cursor, q->locked, error);
        if (status) return status;
    }
}

/* Read a slice's documents into q->slice. Returns VEL_NOT_FOUND at the end of the range. */
static vel_status read_slice(vel_query *q, const query_range *range, index_read *reads,
                             size_t *count, bool attached, vel_error *error) {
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
    uint64_t turn = atomic_get_acquire(&q->e->index_seq);
    vel_status status = scan(q, s->merged, hashes, slice_size(q), count, attached, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    if (index_multikey(s->index) != s->multikey) return VEL_MISMATCH;
    if (!*count) return VEL_NOT_FOUND;
    size_t kept = 0;
    for (size_t i = 0; i < *count; i++)
        if (!q->other || *set_place(&q->both, hashes[i])) reads[kept++].hash = hashes[i];
    if (q->other) q->keys_examined += *count - kept;
    *count = kept;
    q->slice.size = 0;
    if (!*count) return VEL_OK;
    status = read_documents(q, turn, reads, *count, attached, &q->slice, error);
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
    for (size_t i = 0; i < count && wanted(q); i++) {
        bool once = q->distinct || reads[i].count > 1;
        q->keys_examined++;
        if (reads[i].count > 1) {
            vel_status status = set_ready(&q->seen);
            if (status) return status;
        }
        if (once && !set_add(&q->seen, reads[i].hash)) continue;
        const uint8_t *record = q->slice.data + reads[i].at;
        for (uint32_t n = 0; n < reads[i].count && wanted(q); n++) {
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

/* Note the documents of one slice of `other`. */
static vel_status read_other(vel_query *q, bool attached, vel_error *error) {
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
    vel_status status = set_reserve(&q->both);
    if (!status) status = scan(q, false, hashes, QUERY_SLICE, &count, attached, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    if (index_multikey(q->other->index) != q->other->multikey) return VEL_MISMATCH;
    for (size_t i = 0; i < count; i++) set_add(&q->both, hashes[i]);
    q->keys_examined += count;
    if (!count) {
        q->other_range++;
        q->positioned = false;
    }
    return VEL_OK;
}

/* What the first entry names is most often all that is wanted: no slice is made for it. Who claims
 * it from a queue will want those behind it next, and nobody has looked at them for long. */
static vel_status read_first(vel_query *q, bool attached, vel_error *error) {
    const query_source *s = q->sources;
    const query_range *range = s->ranges;
    index_read read;
    uint64_t hashes[1 + CLAIMS_AHEAD];
    size_t count, wanted = q->locked ? 1 + CLAIMS_AHEAD : 1;
    index_cursor_open(&q->cursor, s->index, range->begin, range->begin_size, range->end,
                      range->end_size, q->reverse);
    uint64_t turn = atomic_get_acquire(&q->e->index_seq);
    vel_status status = scan(q, false, hashes, wanted, &count, attached, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    if (index_multikey(s->index) != s->multikey) return VEL_MISMATCH;
    q->done = !count;
    if (!count) return VEL_OK;
    read.hash = hashes[0];
    if (count > 1) engine_fetch_hashes(q->e, q->c, hashes + 1, count - 1);
    q->records.size = 0;  /* VEL_BUSY may have left some */
    status = read_documents(q, turn, &read, 1, attached, &q->records, error);
    if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
    q->first_only = false;
    q->positioned = read.count < 2 && count == 1;  /* else the first comes again */
    q->keys_examined += q->positioned;
    if (read.count == 1) status = evaluate(q, range, false, q->records.data, &q->done, error);
    if (q->done) q->found = 1;
    else q->records.size = 0;
    q->hash = read.hash;
    return status;
}

vel_status query_step(vel_query *q, bool attached, vel_error *error) {
    if (q->first_only) return read_first(q, attached, error);
    index_read reads[QUERY_SLICE];
    size_t count = 0;
    if (!q->other_read) return read_other(q, attached, error);
    if (q->entry_limit && q->keys_examined > q->entry_limit) return VEL_MISMATCH;
    const query_range *range = wanted(q) ? range_at(q) : NULL;
    if (!range) {
        q->done = true;
        return VEL_OK;
    }
    vel_status status = q->distinct ? set_ready(&q->seen) : VEL_OK;
    if (!status) status = read_slice(q, range, reads, &count, attached, error);
    if (!status) {
        status = evaluate_slice(q, range, reads, count, error);
        q->done = !wanted(q);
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
    restart(q);  /* the lock was let go since another call */
    q->locked = true;
    while (!status && !q->records.size && !q->done) status = query_step(q, q->attached, error);
    if (status) return status;
    if (!q->records.size) return VEL_NOT_FOUND;
    const uint8_t *record = q->records.data;
    write->id = record_id(record);
    write->id_size = record_id_size(record);
    write->hash = q->hash;
    return VEL_OK;
}
