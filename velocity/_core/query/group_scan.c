/* group_scan.c: see group_scan.h. */
#include "query/group_scan.h"

#include "base/limits.h"
#include "query/column_filter.h"
#include "scan/memory_scan.h"

typedef struct { vel_filter *filter; vel_group *group; vel_error *error; } grouping;

static vel_status group_record(void *context, vel_engine *e, const uint8_t *record) {
    grouping *g = context;
    vel_record r;
    record_read(record, &r);
    if (g->filter) {
        filter_resolve(g->filter);
        if (!filter_matches(g->filter, r.body, r.body_size)) return VEL_OK;
    }
    vel_status status = group_add(g->group, r.body, r.body_size);
    return status == VEL_E_CORRUPT ? body_unreadable(g->error) : status;
}

/* --- cached columns --------------------------------------------------------------------------- */

#define CACHED_KEYS 256u  /* a power of two */

/* The columns of a grouping, and a direct-mapped cache from single-value keys to their groups. */
typedef struct {
    uint32_t positions[GROUP_PATHS_MAX];  /* of the paths, in the request */
    struct { int64_t value; uint32_t group; uint8_t type; bool valid; } keys[CACHED_KEYS];
} group_columns;

/* Request the columns of the paths. Returns false unless all are top-level fields that fit. */
static bool request_columns(vel_group *g, column_request *r, group_columns *x) {
    for (uint32_t i = 0; i < g->path_count; i++) {
        path_resolve(&g->paths[i], g->names);
        uint32_t number = atomic_get_relaxed(&g->paths[i].parts[0].number);
        if (g->paths[i].count != 1 || !column_request_add(r, number, &x->positions[i]))
            return false;
    }
    return true;
}

static vel_status find_group(vel_group *g, const cached_column *key, size_t row, group_columns *x,
                             uint32_t *group) {
    int64_t value = key->values[row];
    uint8_t type = key->types[row];
    uint64_t spread = ((uint64_t)value + type) * 0x9E3779B97F4A7C15u;
    size_t at = spread >> 32 & (CACHED_KEYS - 1);
    if (vel_likely(x->keys[at].valid && x->keys[at].value == value && x->keys[at].type == type)) {
        *group = x->keys[at].group;
        return VEL_OK;
    }
    vel_status status = group_find(g, group);
    x->keys[at].value = value;
    x->keys[at].type = type;
    x->keys[at].group = *group;
    x->keys[at].valid = !status;
    return status;
}

static vel_status add_row(vel_group *g, const column_request *r, group_columns *x, size_t row) {
    uint8_t buffers[GROUP_PATHS_MAX][9];
    uint32_t group = 0;
    for (uint32_t i = 0; i < g->path_count; i++) {
        group_value *found = &g->found[i];
        found->at = cached_value(r->columns[x->positions[i]], row, buffers[i], &found->end);
    }
    vel_status status = g->key_count == 1
                            ? find_group(g, r->columns[x->positions[0]], row, x, &group)
                            : group_find(g, &group);
    return status ? status : group_accumulate(g, group);
}

/* Group all rows of cached columns. Returns VEL_NOT_FOUND if the documents must be read. */
static vel_status group_cached(vel_engine *e, vel_collection *c, vel_filter *f, vel_group *g) {
    column_request r = {0};
    group_columns columns = {0};
    column_filter filter;
    uint8_t matches[COLUMN_BLOCK];
    if (!request_columns(g, &r, &columns) || !column_filter_request(&filter, f, &r) ||
        !column_cache_enter(e, c, &r))
        return VEL_NOT_FOUND;
    vel_status status = column_filter_open(&filter, &r);
    for (size_t at = 0, count; !status && (count = column_filter_next(&filter, &r, at, matches));
         at += count) {
        status = limits_check();
        for (size_t i = 0; i < count && !status; i++)
            if (matches[i]) status = add_row(g, &r, &columns, at + i);
    }
    column_cache_leave(c);
    column_filter_close(&filter);
    return status;
}

/* --- all documents ---------------------------------------------------------------------------- */

vel_status engine_group_next(vel_engine *e, vel_collection *c, vel_walk *walk, vel_filter *filter,
                             vel_group *group, vel_error *error) {
    grouping g = {filter, group, error};
    vel_status status = walk->cursor ? VEL_NOT_FOUND : group_cached(e, c, filter, group);
    if (status != VEL_NOT_FOUND) {
        walk->done = true;
        return status;
    }
    return memory_visit_next(e, c, walk, group_record, &g, error);
}
