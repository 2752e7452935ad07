/* scan.c: see scan.h. */
#include "scan/scan.h"

#include "db/run_view.h"
#include "db/wake.h"
#include "db/work.h"
#include "keydir/lookup.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "scan/log_order_scan.h"

#define PREFETCH_RECORDS 16   /* prefetch distance */
#define LISTED_DOCUMENTS 4096u  /* per acquisition of commit_lock, without writers */
#define SNAPSHOT_DOCUMENTS 32768u  /* per run view, which passes over the write buffers */

/* --- one step --------------------------------------------------------------------------------- */

typedef struct {
    vel_engine *e;
    vel_collection *c;
    vel_walk *walk;
    logged_visit visit;
    void *context;
    vel_error *error;
    vel_buffer slots;      /* uint64_t: the blocks to visit, as slots of the hash table */
    vel_buffer addresses;  /* uint64_t: the records to read */
    vel_buffer cold;       /* the record of a cold block */
} step;

/* A block_visit callback. */
VEL_INLINE vel_status visit_block(void *context, const uint8_t *block) {
    step *s = context;
    const uint8_t *record;
    vel_status status = engine_read_block(s->e, block, &s->cold, &record, s->error);
    if (status) return status;
    return s->visit(s->context, record, s->e->directory ? block_header(block) : 0);
}

static vel_status visit_slots(step *s) {
    const uint64_t *slots = (const uint64_t *)(const void *)s->slots.data;
    const vel_slab *slab = &s->e->slab;
    size_t i = 0, count = s->slots.size / sizeof *slots;
    vel_status status = VEL_OK;
    for (; i < count && !status; i++) {
        if (i + PREFETCH_RECORDS < count) {
            const uint8_t *ahead = slab_at(slab, table_slot_ref(slots[i + PREFETCH_RECORDS]));
            __builtin_prefetch(ahead);
            __builtin_prefetch(ahead + 64);
        }
        status = visit_block(s, slab_at(slab, table_slot_ref(slots[i])));
    }
    work_examine(i);
    return status;
}

static vel_status step_in_table_order(step *s) {
    vel_walk *walk = s->walk;
    uint64_t end = TABLE_TAGS;
    if (buffer_reserve(&s->slots, TABLE_WALK_MIN * sizeof end)) return VEL_E_NOMEM;
    vel_status status = walk->locked ? VEL_OK
                                     : partitions_pin(s->e, s->c, walk->cursor, 0, &end, s->error);
    epoch_slot *pin = walk->locked ? NULL : epoch_pin_take();
    if (!status && pin) status = engine_readable(s->e, s->c);
    uint64_t *slots = (uint64_t *)(void *)s->slots.data;
    if (!status)
        s->slots.size = sizeof end * partitions_walk(s->c, &walk->cursor, end, slots, &walk->done);
    if (pin) partitions_unpin(s->c);
    if (!status) status = visit_slots(s);
    if (pin) epoch_pin_give(pin);
    return status;
}

/* A keydir_visit callback. */
static vel_status list_address(void *context, uint64_t tag, uint64_t pointer) {
    return buffer_append(context, &(uint64_t){pointer & BLOCK_ADDRESS}, sizeof pointer);
}

static vel_status mark(step *s, const vel_buffer *addresses) {
    vel_walk *walk = s->walk;
    if (!walk->marks && !(walk->marks = marks_open(s->e, s->c, true))) return VEL_E_NOMEM;
    return integer_set_add_all(&walk->marks->addresses, addresses);
}

/* Mark the next documents that are cold, and add the others to the step. */
static vel_status mark_next(step *s, uint64_t end) {
    vel_walk *walk = s->walk;
    vel_buffer listed = {0}, cold = {0};
    uint64_t tag = walk_reached(walk);
    uint64_t count = LISTED_DOCUMENTS + pace_catch_up(&walk->pace, s->c->documents, PACE_GAIN);
    vel_status status = log_scan_list(s->e, s->c, &tag, end, count, &listed, s->error);
    const radix_item *items = (const radix_item *)(const void *)listed.data;
    for (size_t i = 0; i < listed.size / sizeof *items && !status; i++)
        status = items[i].value & BLOCK_COLD
                     ? list_address(&cold, items[i].key, items[i].value)
                     : buffer_append(&s->slots, &items[i].value, sizeof items[i].value);
    if (!status && cold.size) status = mark(s, &cold);
    walk->cursor = tag << 32;
    buffer_free(&cold);
    buffer_free(&listed);
    return status;
}

/* Mark the next documents without commit_lock. Returns VEL_BUSY if that is not possible. Requires:
 * pinned. */
static vel_status mark_from_run_view(step *s, uint64_t end) {
    vel_walk *walk = s->walk;
    vel_buffer listed = {0};
    uint64_t documents = collection_count(s->c), from = walk_reached(walk);
    uint64_t count = SNAPSHOT_DOCUMENTS + pace_catch_up(&walk->pace, documents, PACE_GAIN);
    uint64_t to = from + 1 + count * TABLE_TAGS / (documents + 1);
    if (to > end) to = end;
    if (!walk->marks && !(walk->marks = marks_open(s->e, s->c, true))) return VEL_E_NOMEM;
    marks_record(walk->marks);
    vel_status status = keydir_walk(s->e, s->c, from, to, list_address, &listed);
    if (status) listed.size = 0;
    vel_status added = marks_add(walk->marks, &listed);
    if (!status) walk->cursor = to << 32;
    buffer_free(&listed);
    return status ? status : added;
}

/* The first phase. Unless the walk is locked, it pins *pin, which keeps the step's blocks valid. */
static vel_status list_next(step *s, uint64_t end, epoch_slot **pin) {
    vel_engine *e = s->e;
    vel_status status;
    if (s->walk->locked) return mark_next(s, end);
    if (!run_view_try_lock(e)) {
        *pin = epoch_pin_take();
        if (!(status = engine_readable(e, s->c))) status = mark_from_run_view(s, end);
        if (status != VEL_BUSY) return status;
        epoch_pin_give(*pin);
        pthread_mutex_lock(&e->commit_lock);
    }
    if (!(status = engine_readable(e, s->c))) status = mark_next(s, end);
    *pin = epoch_pin_take();
    pthread_mutex_unlock(&e->commit_lock);
    return status;
}

/* The second phase: add the next marked documents to the step. Later writes do not affect their
 * visit. Pins like list_next. */
static vel_status take_marks(step *s, epoch_slot **pin) {
    scan_marks *m = s->walk->marks;
    if (!s->walk->locked) *pin = epoch_pin_take();
    vel_status status = *pin ? engine_readable(s->e, s->c) : VEL_OK;
    if (status) return status;
    leaf_lock(&m->lock);
    status = log_scan_select(m, &s->walk->sizes, &s->addresses);
    for (size_t at = 0; at < s->addresses.size; at += sizeof(uint64_t))
        integer_set_remove(&m->addresses, load_u64(s->addresses.data + at));
    pthread_mutex_unlock(&m->lock);
    return status;
}

static bool has_marks(scan_marks *m) {
    if (!m) return false;
    leaf_lock(&m->lock);
    bool any = m->addresses.count || m->lost;
    pthread_mutex_unlock(&m->lock);
    return any;
}

static vel_status step_in_log_order(step *s) {
    vel_walk *walk = s->walk;
    uint64_t end = walk->end ? walk->end : TABLE_TAGS;
    epoch_slot *pin = NULL;
    vel_status status = walk_reached(walk) < end ? list_next(s, end, &pin) : take_marks(s, &pin);
    walk->done = walk_reached(walk) >= end && !has_marks(walk->marks);
    if (!status) status = visit_slots(s);
    if (!status)
        status =
            log_scan_read(s->e, s->c, &s->addresses, &walk->sizes, s->visit, s->context, s->error);
    if (pin) epoch_pin_give(pin);
    /* With so little to visit, the walk would hold the lock nearly all the time. */
    if (pin && walk_reached(walk) < end && s->slots.size / sizeof end < LISTED_DOCUMENTS / 2)
        background_yield();
    return status;
}

/* --- walks ------------------------------------------------------------------------------------ */

void walk_close(vel_walk *walk) {
    if (walk->marks) marks_close(walk->marks, walk->locked);
    walk->marks = NULL;
}

vel_status walk_next(vel_engine *e, vel_collection *c, vel_walk *walk, logged_visit visit,
                     void *context, vel_error *error) {
    step s = {.e = e, .c = c, .walk = walk, .visit = visit, .context = context, .error = error};
    vel_status status = walk_reads_log(e, walk) ? step_in_log_order(&s) : step_in_table_order(&s);
    if (status || walk->done) walk_close(walk);
    buffer_free(&s.slots);
    buffer_free(&s.addresses);
    buffer_free(&s.cold);
    return status;
}

typedef struct { vel_engine *e; record_visit visit; void *context; } visitor;

/* A logged_visit callback. */
static vel_status visit_unexpired(void *context, const uint8_t *record, uint64_t header) {
    const visitor *v = context;
    int64_t expiry = record_expiry(record);
    return expiry && engine_is_expired(v->e, expiry) ? VEL_OK : v->visit(v->context, v->e, record);
}

vel_status engine_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error) {
    return walk_next(e, c, walk, visit_unexpired, &(visitor){e, visit, context}, error);
}

vel_status engine_visit_tag(vel_engine *e, vel_collection *c, uint64_t tag, record_visit visit,
                            void *context, vel_error *error) {
    step s = {.e = e, .visit = visit_unexpired, .context = &(visitor){e, visit, context},
              .error = error};
    vel_status status = partitions_visit(e, c, table_hash(tag), false, visit_block, &s, error);
    buffer_free(&s.cold);
    return status;
}

/* --- all ids ---------------------------------------------------------------------------------- */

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
