/* scan.c: see scan.h. */
#include "scan/scan.h"

#include "db/publication.h"
#include "db/run_view.h"
#include "db/wake.h"
#include "db/work.h"
#include "keydir/lookup.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "scan/log_order_scan.h"
#include "snapshot/view_read.h"

#define PREFETCH_RECORDS 16   /* prefetch distance */
#define LISTED_DOCUMENTS 4096u  /* per acquisition of commit_lock, without writers */
#define RUN_VIEW_DOCUMENTS 32768u  /* per run view, which passes over the write buffers */

/* --- one step --------------------------------------------------------------------------------- */

typedef struct {
    vel_engine *e;
    vel_collection *c;
    vel_walk *walk;
    logged_visit visit;
    void *context;
    vel_error *error;
    int64_t stamp;         /* live records with a higher timestamp are not in the walk's view */
    vel_buffer slots;      /* uint64_t: the blocks to visit, as slots of the hash table */
    vel_buffer listed;     /* radix_item, as of log_scan_list */
    vel_buffer selected;   /* uint64_t: the addresses to read, or the tags to look up */
    vel_buffer cold;       /* a record that was read from the log */
} step;

static void step_close(step *s) {
    buffer_free(&s->slots);
    buffer_free(&s->listed);
    buffer_free(&s->selected);
    buffer_free(&s->cold);
}

/* A logged_visit callback, for a live record that no version replaces. */
static inline vel_status visit_live(void *context, const uint8_t *record, uint64_t header) {
    const step *s = context;
    return record_stamp(record) > s->stamp ? VEL_OK : s->visit(s->context, record, header);
}

static vel_status visit_version(step *s, const vel_version *version) {
    const uint8_t *record;
    vel_status status = version_record(version, MODE_BLOCKING, &s->cold, &record, s->error);
    if (status) return status == VEL_NOT_FOUND ? VEL_OK : status;
    return s->visit(s->context, record, 0);
}

/* Visit a live record, or the version that replaces it. */
VEL_INLINE vel_status visit_corrected(step *s, view_tags *t, uint64_t tag, const uint8_t *record,
                                      uint64_t header) {
    const vel_version *version = view_tags_may_have(t, tag) ? view_tags_take(t, tag, record) : NULL;
    return version ? visit_version(s, version) : visit_live(s, record, header);
}

/* Visit the versions that have replaced no live record. */
static vel_status visit_deleted(step *s, view_tags *t) {
    vel_status status = VEL_OK;
    for (const vel_version *version; !status && (version = view_tags_take_next(t));)
        status = visit_version(s, version);
    return status;
}

static vel_status open_tags(step *s, view_tags *t, uint64_t from, uint64_t to) {
    vel_status status = view_tags_open(t, s->walk->view, from, to, s->error);
    s->stamp = t->stamp;
    return status;
}

static vel_status visit_slots(step *s, view_tags *t) {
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
        const uint8_t *block = slab_at(slab, table_slot_ref(slots[i])), *record;
        uint64_t header = s->e->directory ? block_header(block) : 0;
        status = engine_read_block(s->e, block, &s->cold, &record, s->error);
        if (!status) status = visit_corrected(s, t, slots[i] >> SLAB_REF_BITS, record, header);
    }
    work_examine(i);
    return status;
}

static uint64_t end_of(const vel_walk *walk) { return walk->end ? walk->end : TABLE_TAGS; }

/* Visit the documents from a tag up to the cursor, whose slots the step has. */
static vel_status visit_leaf(step *s, uint64_t from) {
    view_tags t;
    vel_status status = open_tags(s, &t, from, walk_reached(s->walk));
    if (!status) status = visit_slots(s, &t);
    if (!status) status = visit_deleted(s, &t);
    view_tags_close(&t);
    return status;
}

static vel_status step_in_table_order(step *s) {
    vel_walk *walk = s->walk;
    uint64_t from = walk_reached(walk), end = TABLE_TAGS;
    if (buffer_reserve(&s->slots, TABLE_WALK_MIN * sizeof end)) return VEL_E_NOMEM;
    vel_status status = walk->locked ? VEL_OK
                                     : partitions_pin(s->e, s->c, walk->cursor, 0, &end, s->error);
    if (end > end_of(walk)) end = end_of(walk);
    epoch_slot *pin = walk->locked ? NULL : epoch_pin_take();
    if (!status && pin) status = engine_readable(s->e, s->c);
    uint64_t *slots = (uint64_t *)(void *)s->slots.data;
    if (!status)
        s->slots.size = sizeof end * partitions_walk(s->c, &walk->cursor, end, slots, &walk->done);
    walk->done = walk_reached(walk) >= end_of(walk);
    if (pin) partitions_unpin(s->c);
    if (!status) status = visit_leaf(s, from);
    if (pin) epoch_pin_give(pin);
    return status;
}

/* --- one tag ---------------------------------------------------------------------------------- */

typedef struct { step *s; vel_buffer records; /* each after its header */ } tag_copies;

/* A block_visit callback. */
static vel_status copy_block(void *context, const uint8_t *block) {
    tag_copies *to = context;
    step *s = to->s;
    const uint8_t *record;
    uint64_t header = s->e->directory ? block_header(block) : 0;
    vel_status status = engine_read_block(s->e, block, &s->cold, &record, s->error);
    if (!status) status = buffer_append(&to->records, &header, sizeof header);
    return status ? status : record_append(&to->records, record);
}

static vel_status visit_copies(step *s, uint64_t tag, const vel_buffer *records) {
    view_tags t;
    vel_status status = open_tags(s, &t, tag, tag + 1);
    for (size_t at = 0; at < records->size && !status;) {
        const uint8_t *record = records->data + at + sizeof(uint64_t);
        status = visit_corrected(s, &t, tag, record, load_u64(records->data + at));
        at += sizeof(uint64_t) + vel_align8(record_size(record));
    }
    if (!status) status = visit_deleted(s, &t);
    view_tags_close(&t);
    return status;
}

/* Requires: not pinned. */
static vel_status visit_tag(step *s, uint64_t tag) {
    uint64_t stack[READ_STACK_WORDS];
    tag_copies live = {.s = s};
    buffer_borrow(&live.records, (uint8_t *)stack, sizeof stack);
    vel_status status =
        partitions_visit(s->e, s->c, table_hash(tag), false, copy_block, &live, s->error);
    if (!status) status = visit_copies(s, tag, &live.records);
    buffer_free(&live.records);
    return status;
}

/* --- log order -------------------------------------------------------------------------------- */

static radix_item *listed_items(const step *s, size_t *count) {
    *count = s->listed.size / sizeof(radix_item);
    return (radix_item *)(void *)s->listed.data;
}

static vel_status sort_listed(step *s) {
    size_t count, sorted = 1;
    radix_item *items = listed_items(s, &count);
    while (sorted < count && items[sorted - 1].key <= items[sorted].key) sorted++;
    if (sorted >= count) return VEL_OK;
    if (buffer_reserve(&s->listed, s->listed.size)) return VEL_E_NOMEM;
    items = listed_items(s, &count);
    radix_sort(items, items + count, count);
    return VEL_OK;
}

/* Mark the listed documents that are cold. Requires: the collection has not changed since. */
static vel_status mark_listed(step *s) {
    size_t count;
    const radix_item *items = listed_items(s, &count);
    scan_marks *m = s->walk->marks;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++)
        if (items[i].value & BLOCK_COLD)
            status = buffer_append(&s->selected, &(uint64_t){items[i].value & BLOCK_ADDRESS}, 8);
    leaf_lock(&m->lock);
    if (!status) status = integer_set_add_all(&m->addresses, &s->selected);
    pthread_mutex_unlock(&m->lock);
    return status;
}

/* List and mark the next documents. Requires: commit_lock. */
static vel_status list_locked(step *s) {
    vel_walk *walk = s->walk;
    uint64_t tag = walk_reached(walk);
    uint64_t count = LISTED_DOCUMENTS + pace_catch_up(&walk->pace, s->c->documents, PACE_GAIN);
    vel_status status = log_scan_list(s->e, s->c, &tag, end_of(walk), count, &s->listed, s->error);
    walk->cursor = tag << 32;
    return status ? status : mark_listed(s);
}

/* A keydir_visit callback. */
static vel_status list_pointer(void *context, uint64_t tag, uint64_t pointer) {
    return buffer_append(context, &(radix_item){tag, pointer | BLOCK_COLD}, sizeof(radix_item));
}

/* list_locked without the lock. Returns VEL_BUSY if that is not possible. Requires: pinned. */
static vel_status list_unlocked(step *s) {
    vel_walk *walk = s->walk;
    uint64_t changes = collection_changes(s->c);
    uint64_t documents = collection_count(s->c), from = walk_reached(walk);
    uint64_t count = RUN_VIEW_DOCUMENTS + pace_catch_up(&walk->pace, documents, PACE_GAIN);
    uint64_t to = from + 1 + count * TABLE_TAGS / (documents + 1);
    if (to > end_of(walk)) to = end_of(walk);
    vel_status status = keydir_walk(s->e, s->c, from, to, list_pointer, &s->listed);
    if (status) return status;
    if (!publication_try_enter(s->e, &s->c, 1)) return VEL_BUSY;
    status = collection_changes(s->c) == changes ? mark_listed(s) : VEL_BUSY;
    publication_leave(s->e);
    if (!status) walk->cursor = to << 32;
    return status;
}

/* Unless the walk is locked, it pins *pin, which keeps the listed blocks valid. */
static vel_status list_next(step *s, epoch_slot **pin) {
    vel_engine *e = s->e;
    vel_status status;
    if (s->walk->locked) return list_locked(s);
    if (!run_view_try_lock(e)) {
        *pin = epoch_pin_take();
        if (!(status = engine_readable(e, s->c))) status = list_unlocked(s);
        if (status != VEL_BUSY) return status;
        epoch_pin_give(*pin);
        pthread_mutex_lock(&e->commit_lock);
    }
    if (!(status = engine_readable(e, s->c))) status = list_locked(s);
    *pin = epoch_pin_take();
    pthread_mutex_unlock(&e->commit_lock);
    return status;
}

/* Defer the tags that have versions, and those of several documents, since a write defers a whole
 * tag. Their documents then count as cold. Requires: the listing is sorted. */
static void defer_listed(step *s, view_tags *t) {
    size_t count;
    radix_item *items = listed_items(s, &count);
    scan_marks *m = s->walk->marks;
    const vel_version *version = view_tags_take_next(t);
    leaf_lock(&m->lock);
    for (size_t i = 0; i < count; i++) {
        uint64_t tag = items[i].key, value = items[i].value;
        for (; version && table_tag(version->hash) < tag; version = view_tags_take_next(t))
            marks_defer(m, table_tag(version->hash));
        bool shared = (i && items[i - 1].key == tag) || (i + 1 < count && items[i + 1].key == tag);
        if (!shared && !(version && table_tag(version->hash) == tag)) continue;
        marks_defer(m, tag);
        if (value & BLOCK_COLD) integer_set_remove(&m->addresses, value & BLOCK_ADDRESS);
        items[i].value = BLOCK_COLD;
    }
    for (; version; version = view_tags_take_next(t)) marks_defer(m, table_tag(version->hash));
    pthread_mutex_unlock(&m->lock);
}

/* Add the slots of the listed documents that are in memory to the step. */
static vel_status add_resident(step *s) {
    size_t count;
    const radix_item *items = listed_items(s, &count);
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        uint64_t slot = items[i].key << SLAB_REF_BITS | items[i].value;
        if (!(items[i].value & BLOCK_COLD)) status = buffer_append(&s->slots, &slot, sizeof slot);
    }
    return status;
}

static vel_status visit_listed(step *s, uint64_t from) {
    view_tags t;
    vel_status status = open_tags(s, &t, from, walk_reached(s->walk));
    bool has_marks = s->selected.size && !s->walk->locked;
    if (!status && has_marks) status = sort_listed(s);
    if (!status && has_marks) defer_listed(s, &t);
    if (!status) status = add_resident(s);
    if (!status) status = visit_slots(s, &t);
    if (!status) status = visit_deleted(s, &t);
    view_tags_close(&t);
    return status;
}

/* The first phase: list the next documents, and visit those in memory. */
static vel_status step_listing(step *s) {
    uint64_t from = walk_reached(s->walk);
    epoch_slot *pin = NULL;
    vel_status status = list_next(s, &pin);
    if (!status) status = visit_listed(s, from);
    if (pin) epoch_pin_give(pin);
    /* With so little to visit, the walk would hold the lock nearly all the time. */
    if (pin && walk_reached(s->walk) < end_of(s->walk) && s->slots.size / 8 < LISTED_DOCUMENTS / 2)
        background_yield();
    return status;
}

/* Move the next members of one of the marks' sets to the step. */
static vel_status select_from(step *s, integer_set *set) {
    scan_marks *m = s->walk->marks;
    leaf_lock(&m->lock);
    vel_status status = m->lost ? VEL_E_NOMEM : log_scan_select(set, &s->walk->sizes, &s->selected);
    for (size_t at = 0; at < s->selected.size; at += sizeof(uint64_t))
        integer_set_remove(set, load_u64(s->selected.data + at));
    pthread_mutex_unlock(&m->lock);
    return status;
}

/* The second phase: read the next marked documents. Later writes do not affect their visit. */
static vel_status step_marked(step *s) {
    vel_walk *walk = s->walk;
    epoch_slot *pin = walk->locked ? NULL : epoch_pin_take();
    vel_status status = pin ? engine_readable(s->e, s->c) : VEL_OK;
    if (!status) status = select_from(s, &walk->marks->addresses);
    if (!status) status = view_stamp(walk->view, &s->stamp, s->error);
    if (!status)
        status = log_scan_read(s->e, s->c, &s->selected, &walk->sizes, visit_live, s, s->error);
    if (pin) epoch_pin_give(pin);
    return status;
}

/* The last phase: look up the next deferred tags. */
static vel_status step_deferred(step *s) {
    vel_status status = select_from(s, &s->walk->marks->deferred);
    for (size_t at = 0; at < s->selected.size && !status; at += sizeof(uint64_t))
        status = visit_tag(s, load_u64(s->selected.data + at));
    work_examine(s->selected.size / sizeof(uint64_t));
    return status;
}

typedef vel_status (*phase)(step *s);

/* Returns NULL at the end. */
static phase next_phase(const vel_walk *walk) {
    scan_marks *m = walk->marks;
    if (walk_reached(walk) < end_of(walk)) return step_listing;
    leaf_lock(&m->lock);
    bool has_deferred = m->deferred.count || m->lost;
    phase next = m->addresses.count ? step_marked : has_deferred ? step_deferred : NULL;
    pthread_mutex_unlock(&m->lock);
    return next;
}

static vel_status step_in_log_order(step *s) {
    vel_walk *walk = s->walk;
    if (!walk->marks && !(walk->marks = marks_open(s->e, s->c, true))) return VEL_E_NOMEM;
    phase take = next_phase(walk);
    vel_status status = take ? take(s) : VEL_OK;
    walk->done = !next_phase(walk);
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
    step_close(&s);
    return status;
}

typedef struct { vel_engine *e; record_visit visit; void *context; int64_t now; } visitor;

/* A logged_visit callback. */
static vel_status visit_unexpired(void *context, const uint8_t *record, uint64_t header) {
    const visitor *v = context;
    int64_t expiry = record_expiry(record);
    return expiry && expiry <= v->now ? VEL_OK : v->visit(v->context, v->e, record);
}

vel_status engine_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error) {
    visitor v = {e, visit, context, walk_time(e, walk)};
    return walk_next(e, c, walk, visit_unexpired, &v, error);
}

vel_status view_visit_tag(vel_view *view, uint64_t tag, record_visit visit, void *context,
                          vel_error *error) {
    vel_engine *e = view->snapshot->e;
    vel_walk walk = {.view = view};
    visitor v = {e, visit, context, walk_time(e, &walk)};
    step s = {.e = e, .c = view->c, .walk = &walk, .visit = visit_unexpired, .context = &v,
              .error = error};
    vel_status status = visit_tag(&s, tag);
    step_close(&s);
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
