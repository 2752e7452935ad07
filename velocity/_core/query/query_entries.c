/* query_entries.c: scans and counts the committed entries of an index. See query.h.
 *
 * A read first runs without commit_lock. If it has overlapped a batch that changes its index
 * (db/batch_seq.h), it is repeated under the lock. In a snapshot it is corrected instead.
 */
#include "query/query.h"

#include "db/yield.h"
#include "index/index_cold.h"
#include "keydir/evict.h"
#include "value/value_key.h"

/* --- scanning --------------------------------------------------------------------------------- */

/* Whether a source reads a single value of every field of its index. A document cannot move within
 * it, and the recheck of the document rejects an uncommitted entry. */
static bool is_one_key(const query_source *s) {
    const query_range *r = s->ranges;
    if (s->range_count != 1 || !query_range_is_point(r)) return false;
    uint32_t fields = 0;
    for (size_t at = 0; at < r->begin_size; fields++)
        at += value_key_size(r->begin + at, r->begin_size - at);
    return fields == s->index->field_count;
}

/* The state that a scan advances. */
typedef struct {
    size_t keys_size;
    bool begun, done;
    uint32_t last_size;
    uint8_t last[INDEX_ENTRY_MAX];
} scan_position;

VEL_INLINE void position_save(const vel_query *q, scan_position *p) {
    p->keys_size = q->slice.keys.size;
    p->begun = q->cursor.begun;
    p->done = q->cursor.done;
    p->last_size = q->cursor.last_size;
    if (p->begun) memcpy(p->last, q->cursor.last, p->last_size);
}

static void position_restore(vel_query *q, const scan_position *p) {
    q->slice.keys.size = p->keys_size;
    q->cursor.begun = p->begun;
    q->cursor.done = p->done;
    q->cursor.last_size = p->last_size;
    if (p->begun) memcpy(q->cursor.last, p->last, p->last_size);
}

/* Read the next entries, committed or not, from disk if the mode allows it. */
VEL_INLINE vel_status scan(vel_query *q, bool merged, bool locked, uint64_t *hashes,
                           size_t capacity, size_t *count, call_mode mode, vel_error *error) {
    vel_buffer *keys = q->ties.end || q->view ? &q->slice.keys : NULL;
    index_cursor *c = &q->cursor;
    vel_status status = merged ? query_merge_scan(q->merge, c, hashes, capacity, count, keys)
                               : index_scan(c, hashes, capacity, count, keys);
    if (vel_likely(status != VEL_BUSY) || mode != MODE_BLOCKING) return status;
    return merged ? query_merge_scan_cold(q->merge, q->e, c, locked, hashes, capacity, count, keys,
                                          error)
                  : index_scan_cold(q->e, c, locked, hashes, capacity, count, keys, error);
}

vel_status query_entries_scan(vel_query *q, const query_source *s, uint64_t *hashes,
                              size_t capacity, size_t *count, call_mode mode, vel_error *error) {
    scan_position start;
    position_save(q, &start);
    uint64_t seen = q->view ? q->view->batch_seq : collection_batch_seq(q->c);
    vel_status status = scan(q, s->merged, q->locked, hashes, capacity, count, mode, error);
    if (status || vel_likely(!index_changed_since(s->index, seen))) return status;
    if (q->view) {
        scanned_entries scanned = {hashes, capacity, *count, start.keys_size};
        query_key last = {start.begun ? start.last : NULL, start.last_size};
        status = query_view_merge(q, s, last, &scanned, mode, error);
        if (status) position_restore(q, &start);
        *count = scanned.count;
        return status;
    }
    if (is_one_key(s) && !q->skip) return VEL_OK;
    position_restore(q, &start);
    *count = 0;
    if (mode != MODE_BLOCKING) return VEL_BUSY;
    vel_assert(!q->locked);
    interleave_collection(q->e, q->c);
    evict_if_needed(q->e);
    do status = scan(q, s->merged, true, hashes, capacity, count, mode, error);
    while (status == VEL_BUSY || interleave_end_for_repair(q->e, status));  /* after a rebuild */
    commit_lock_release(&q->e->commit_lock);
    return status;
}

/* --- counting --------------------------------------------------------------------------------- */

static vel_status count_ids(vel_engine *e, vel_collection *c, const query_range *r, call_mode mode,
                            uint64_t *count, vel_error *error) {
    if (query_ids_count(e, c, r, count)) return VEL_OK;
    if (query_range_is_point(r)) return VEL_MISMATCH;
    if (mode != MODE_BLOCKING) return VEL_BUSY;
    vel_status status = query_ids_fault_in(e, c, r, error);
    return status ? status : query_ids_count(e, c, r, count) ? VEL_OK : VEL_MISMATCH;
}

/* Count the entries of a source, committed or not, from disk if the mode allows it. */
static vel_status count_ranges(vel_engine *e, vel_collection *c, const query_source *s, bool locked,
                               call_mode mode, uint64_t *total, vel_error *error) {
    *total = 0;
    for (const query_range *r = s->ranges; r < s->ranges + s->range_count; r++) {
        uint64_t count;
        vel_status status;
        if (!s->index)
            status = count_ids(e, c, r, mode, &count, error);
        else if (mode == MODE_BLOCKING)
            status = index_count_cold(e, s->index, locked, r->begin, r->begin_size, r->end,
                                      r->end_size, &count, error);
        else
            status = index_count_range(s->index, r->begin, r->begin_size, r->end, r->end_size,
                                       &count);
        if (status) return status == VEL_NOT_FOUND ? VEL_MISMATCH : status;
        *total += count;
    }
    return s->index && index_multikey(s->index) != s->multikey ? VEL_MISMATCH : VEL_OK;
}

vel_status query_entries_count(vel_engine *e, vel_collection *c, const vel_view *view,
                               const query_source *s, call_mode mode, uint64_t *count,
                               vel_error *error) {
    uint64_t seen = view ? view->batch_seq : collection_batch_seq(c);
    vel_status status = count_ranges(e, c, s, false, mode, count, error);
    if (status) return status;
    if (s->index ? !index_changed_since(s->index, seen) : seqlock_validate(&c->batch_seq, seen))
        return VEL_OK;
    if (view || !s->index) return VEL_MISMATCH;
    if (mode != MODE_BLOCKING) return VEL_BUSY;
    interleave_collection(e, c);
    do status = count_ranges(e, c, s, true, mode, count, error);
    while (interleave_end_for_repair(e, status));
    commit_lock_release(&e->commit_lock);
    return status;
}
