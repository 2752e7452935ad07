/* scan.c: see scan.h. A walk is pinned for one slice of the hash table, never across slices. */
#include "scan/scan.h"

#include "db/work.h"
#include "keydir/partition.h"
#include "keydir/read.h"

#define PREFETCH_RECORDS 16  /* prefetch distance */

typedef struct {
    vel_engine *e;
    record_visit visit;
    void *context;
    vel_error *error;
    vel_buffer cold;
} visitor;

/* A block_visit callback. */
static inline vel_status visit_block(void *context, const uint8_t *block) {
    visitor *v = context;
    const uint8_t *record;
    vel_status status = engine_read_block(v->e, block, &v->cold, &record, v->error);
    if (status) return status;
    if (engine_is_expired(v->e, record_expiry(record))) return VEL_OK;
    return v->visit(v->context, v->e, record);
}

vel_status engine_visit_tag(vel_engine *e, vel_collection *c, uint64_t tag, record_visit visit,
                            void *context, vel_error *error) {
    visitor v = {e, visit, context, error, {0}};
    vel_status status = partitions_visit(e, c, table_hash(tag), false, visit_block, &v, error);
    buffer_free(&v.cold);
    return status;
}

vel_status engine_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error) {
    size_t more = engine_evicts_tables(e) ? pace_catch_up(&walk->pace, collection_count(c), 1) : 0;
    uint64_t *slots = malloc((more + TABLE_WALK_MIN) * sizeof *slots);
    visitor v = {e, visit, context, error, {0}};
    if (!slots) return VEL_E_NOMEM;
    uint64_t end;
    size_t count = 0;
    vel_status status = partitions_pin(e, c, walk->cursor, more, &end, error);
    epoch_slot *slot = epoch_pin_take();
    if (!status) status = engine_readable(e, c);
    while (!status) {
        count += partitions_walk(c, &walk->cursor, end, slots + count, &walk->done);
        if (count >= more || walk->cursor >> 32 >= end) break;
    }
    partitions_unpin(c);
    size_t i = 0;
    for (; i < count && !status; i++) {
        if (i + PREFETCH_RECORDS < count) {
            const uint8_t *ahead = slab_at(&e->slab, table_slot_ref(slots[i + PREFETCH_RECORDS]));
            __builtin_prefetch(ahead);
            __builtin_prefetch(ahead + 64);
        }
        status = visit_block(&v, slab_at(&e->slab, table_slot_ref(slots[i])));
    }
    work_examine(i);
    epoch_pin_give(slot);
    free(slots);
    buffer_free(&v.cold);
    return status;
}

static vel_status engine_visit(vel_engine *e, vel_collection *c, record_visit visit, void *context,
                               vel_error *error) {
    vel_walk walk = {0};
    vel_status status = VEL_OK;
    while (!status && !walk.done) status = engine_visit_next(e, c, &walk, visit, context, error);
    return status;
}

typedef struct {
    vel_buffer *arena;
    vel_id *ids;
    size_t count, capacity;
} id_list;

static vel_status collect_id(void *context, vel_engine *e, const uint8_t *record) {
    id_list *list = context;
    const uint8_t *id = record_id(record);
    uint16_t size = record_id_size(record);
    if (array_reserve(list->ids, list->count, list->capacity, 1, 1024)) return VEL_E_NOMEM;
    vel_status status = buffer_reserve(list->arena, size);
    if (status) return status;
    memcpy(list->arena->data + list->arena->size, id, size);
    list->ids[list->count++] = (vel_id){list->arena->size, size};
    list->arena->size += size;
    return VEL_OK;
}

/* Sort by an 8-byte prefix stored with each id, and compare the full bytes only on ties. */
typedef struct { uint64_t prefix; const uint8_t *id; uint32_t size; } sort_key;

static int compare_keys(const void *a, const void *b) {
    const sort_key *x = a, *y = b;
    if (x->prefix != y->prefix) return x->prefix < y->prefix ? -1 : 1;
    return bytes_order(x->id, x->size, y->id, y->size);
}

static vel_status sort_ids(id_list *list) {
    sort_key *keys = malloc((list->count + 1) * sizeof *keys);
    if (!keys) return VEL_E_NOMEM;
    for (size_t i = 0; i < list->count; i++) {
        uint8_t first[8] = {0};
        keys[i].id = list->arena->data + list->ids[i].at;
        keys[i].size = list->ids[i].size;
        memcpy(first, keys[i].id, keys[i].size < 8 ? keys[i].size : 8);
        keys[i].prefix = __builtin_bswap64(load_u64(first));
    }
    qsort(keys, list->count, sizeof *keys, compare_keys);
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++) {
        /* A document deleted and reinserted during the walk may have been visited twice. */
        if (kept && compare_keys(&keys[i - 1], &keys[i]) == 0) continue;
        list->ids[kept++] = (vel_id){(uint64_t)(keys[i].id - list->arena->data), keys[i].size};
    }
    list->count = kept;
    free(keys);
    return VEL_OK;
}

vel_status engine_ids(vel_engine *e, vel_collection *c, vel_id **ids, size_t *count,
                      vel_buffer *arena, vel_error *error) {
    id_list list = {arena, NULL, 0, 0};
    vel_status status = engine_visit(e, c, collect_id, &list, error);
    if (!status) status = sort_ids(&list);
    if (status) { free(list.ids); list.ids = NULL; list.count = 0; }
    *ids = list.ids;
    *count = list.count;
    return status;
}
