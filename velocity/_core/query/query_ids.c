/* query_ids.c: reads the ids of a collection as if they were an index on "_id". See query.h.
 *
 * Ranges have the bounds that such an index would have, so plans need no special case. A point is
 * looked up in the hash table. Other ranges are read from the tree of ids (write/ids.h), which
 * exists only once it has been used.
 */
#include "query/query.h"

#include "query/view_ids.h"
#include "value/value_key.h"

/* One byte more than an id, so that a longer bound compares with all ids as its start does. */
typedef struct { uint32_t size; uint8_t bytes[ID_SIZE_MAX + 1]; } id_bound;

static void add_byte(id_bound *b, uint8_t byte) {
    if (b->size < sizeof b->bytes) b->bytes[b->size++] = byte;
}

/* Find the least id whose entry would not be below a bound of keys. */
static void id_at(const uint8_t *key, uint32_t size, id_bound *out) {
    uint32_t at = 1;
    out->size = 0;
    if (!size || *key != KEY_STRING) {
        if (size && *key > KEY_STRING) add_byte(out, 0xFF);  /* above all UTF-8 */
        return;
    }
    for (; at < size && key[at]; at++)
        add_byte(out, key[at] == 1 && at + 1 < size ? (uint8_t)(key[++at] - 1) : key[at]);
    if (at + 1 < size) add_byte(out, 0);  /* INDEX_AFTER follows the key */
}

typedef struct { id_bound from, to; vel_range range; } id_range;

/* Returns false if the range is empty. */
static bool id_range_of(const query_range *keys, id_range *out) {
    id_at(keys->begin, keys->begin_size, &out->from);
    id_at(keys->end, keys->end_size, &out->to);
    out->range = (vel_range){out->from.bytes, out->to.bytes, out->from.size, out->to.size};
    return bytes_order(out->from.bytes, out->from.size, out->to.bytes, out->to.size) < 0;
}

static vel_status add_id(vel_query *q, const uint8_t *id, uint32_t size, uint64_t *hash) {
    *hash = engine_hash(q->e, id, size);
    return key_list_add(&q->slice.keys, id, size);
}

static vel_status scan_point(vel_query *q, const query_range *point, uint64_t *hash,
                             size_t *count) {
    id_bound id;
    id_at(point->begin, point->begin_size, &id);
    q->cursor.done = true;
    *count = *point->begin == KEY_STRING && id.size && id.size <= ID_SIZE_MAX;
    return *count ? add_id(q, id.bytes, id.size, hash) : VEL_OK;
}

/* Exclude the ids up to the cursor's last one. */
static void resume(index_cursor *c, vel_range *r) {
    c->last[c->last_size] = 0;
    if (c->reverse) *r = (vel_range){r->from, c->last, r->from_size, c->last_size};
    else *r = (vel_range){c->last, r->to, c->last_size + 1, r->to_size};
}

vel_status query_ids_scan(vel_query *q, const query_range *range, uint64_t *hashes, size_t capacity,
                          size_t *count, call_mode mode, vel_error *error) {
    if (query_range_is_point(range)) return scan_point(q, range, hashes, count);
    if (q->locked) return VEL_MISMATCH;
    index_cursor *c = &q->cursor;
    vel_id ids[QUERY_SLICE];
    id_range r;
    *count = 0;
    if (!id_range_of(range, &r)) return VEL_OK;
    if (c->begun) resume(c, &r.range);
    bool settled;
    vel_status status = view_ids_read(q->e, q->c, q->view, &r.range, c->reverse, capacity,
                                      mode != MODE_BLOCKING, ids, count, &q->read, &settled, error);
    for (size_t i = 0; !status && i < *count; i++)
        status = add_id(q, q->read.data + ids[i].at, ids[i].size, &hashes[i]);
    if (status || !*count) return status;
    c->begun = true;
    c->done = *count < capacity;
    c->last_size = ids[*count - 1].size;
    memcpy(c->last, q->read.data + ids[*count - 1].at, c->last_size);
    return VEL_OK;
}

static bool has_all_ids(const id_range *r) { return !r->from.size && r->to.bytes[0] == 0xFF; }

bool query_ids_count(vel_engine *e, vel_collection *c, const query_range *range, uint64_t *count) {
    id_range r;
    *count = query_range_is_point(range);
    if (*count) return false;
    if (!id_range_of(range, &r)) return true;
    if (!has_all_ids(&r)) return ids_count(e, c, &r.range, count);
    *count = collection_count(c);
    return true;
}

vel_status query_ids_fault_in(vel_engine *e, vel_collection *c, const query_range *range,
                              vel_error *error) {
    vel_buffer arena = {0};
    vel_id id;
    size_t count;
    id_range r;
    if (query_range_is_point(range) || !id_range_of(range, &r)) return VEL_OK;
    vel_status status = ids_slice(e, c, &r.range, false, 1, false, &id, &count, &arena, error);
    vel_range after = {r.to.bytes, NULL, r.to.size, 0};
    if (!status) status = ids_slice(e, c, &after, false, 1, false, &id, &count, &arena, error);
    buffer_free(&arena);
    return status;
}
