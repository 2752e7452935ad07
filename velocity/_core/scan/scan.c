/* scan.c: see scan.h. */
#include "scan/scan.h"

#include "base/limits.h"
#include "db/scan_marks.h"
#include "scan/step.h"

/* --- walks ------------------------------------------------------------------------------------ */

void walk_close(vel_walk *walk) {
    if (walk->marks) marks_close(walk->marks, walk->locked);
    walk->marks = NULL;
}

vel_status walk_next(vel_engine *e, vel_collection *c, vel_walk *walk, logged_visit visit,
                     void *context, vel_error *error) {
    walk_step s = {.e = e, .c = c, .walk = walk, .visit = visit, .context = context,
                   .error = error};
    vel_status status = walk_reads_log(e, walk) ? step_in_log_order(&s) : step_in_table_order(&s);
    if (status || walk->done) walk_close(walk);
    step_free(&s);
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
    walk_step s = {.e = e, .c = view->c, .walk = &walk, .visit = visit_unexpired, .context = &v,
                   .error = error};
    vel_status status = step_visit_tag(&s, tag);
    step_free(&s);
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
    return limits_fit(list->arena->size + list->count * sizeof *list->ids, 0);
}

/* Sort by an 8-byte prefix stored with each id, and compare the full bytes only on ties. */
typedef struct { uint64_t prefix; const uint8_t *id; uint32_t size; } sort_key;

static int compare_keys(const void *a, const void *b) {
    const sort_key *x = a, *y = b;
    if (x->prefix != y->prefix) return x->prefix < y->prefix ? -1 : 1;
    return bytes_order(x->id, x->size, y->id, y->size);
}

static vel_status sort_ids(id_list *list) {
    if (limits_fit(0, 2 * list->count * sizeof(sort_key))) return VEL_E_STOPPED;  /* with qsort's */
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
