/* column_cache.c: see column_cache.h. */

#include "query/column_cache.h"

#include "base/limits.h"
#include "db/run_view.h"
#include "db/wake.h"
#include "db/work.h"
#include "query/column_rows.h"
#include "value/unknown_tags.h"
#include "value/value_write.h"

#define REFRESHES_MAX 3  /* another reader may refresh the rows for its own view in between */
#define SCAN_NS 20  /* about the time to scan one document in memory */

/* --- requests --------------------------------------------------------------------------------- */

column_path column_path_of(const vel_path *p) {
    column_path path = 0;
    if (p->count > 64 / COLUMN_PATH_BITS) return 0;
    for (uint32_t i = p->count; i--;) {
        uint32_t number = atomic_get_relaxed(&p->parts[i].number);
        if (!number) return 0;
        path = path << COLUMN_PATH_BITS | number;
    }
    return path;
}

bool column_request_add(column_request *r, column_path path, uint32_t *at) {
    for (*at = 0; *at < r->count && r->paths[*at] != path;) ++*at;
    if (*at < r->count) return true;
    if (!path || r->count == COLUMN_CACHE_MAX) return false;
    r->paths[r->count++] = path;
    return true;
}

/* Requires columns_lock. */
static bool find_all(vel_collection *c, column_request *r) {
    int64_t now = clock_monotonic_ns();
    for (uint32_t i = 0; i < r->count; i++) {
        cached_column *column = c->columns ? cached_column_find(c->columns, r->paths[i]) : NULL;
        if (!column || !column->populated) return false;
        atomic_set_relaxed(&column->read_at, now);
        r->columns[i] = column;
    }
    r->rows = c->columns->rows;
    return true;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Record a request for a field. Returns whether it was requested before and is cacheable. */
static bool mark_requested(column_cache *x, column_path path, int64_t now) {
    cached_column *column = cached_column_find(x, path);
    bool repeated = column && !column->uncacheable;
    if (!column && x->count < COLUMN_CACHE_MAX) {
        column = &x->columns[x->count++];
        column->path = path;
    } else if (!column) {
        column = x->columns;
        for (uint32_t i = 1; i < x->count; i++)
            if (x->columns[i].read_at < column->read_at) column = &x->columns[i];
        cached_column_clear(column);
        *column = (cached_column){.path = path};
    }
    column->read_at = now;
    return repeated;
}

/* Add the columns of a request to the cached set. Returns false, with nothing changed, if they
 * exceed the memory budget. */
static bool add_columns(vel_engine *e, vel_collection *c, const column_request *r) {
    bool before[COLUMN_CACHE_MAX];
    column_cache *x = c->columns;
    size_t count = collection_count(c);
    for (uint32_t i = 0; i < x->count; i++) before[i] = x->columns[i].populated;
    for (uint32_t i = 0; i < r->count; i++) cached_column_find(x, r->paths[i])->populated = true;
    if (column_cache_charge(e, x, column_cache_memory(c, count + count / SPARE_SHARE))) return true;
    for (uint32_t i = 0; i < x->count; i++) x->columns[i].populated = before[i];
    return false;
}

static column_cache *open_cache(vel_engine *e, vel_collection *c) {
    column_cache *x = calloc(1, sizeof *x);
    if (x && column_cache_charge(e, x, sizeof *x)) return c->columns = x;
    free(x);
    return NULL;
}

/* Populate or refresh the columns of a request. Requires columns_lock for writing. */
static bool populate(vel_engine *e, vel_view *view, const column_request *r) {
    vel_collection *c = view->c;
    column_cache *x = c->columns;
    bool repeated = true, populated = true;
    int64_t now = clock_monotonic_ns();
    if (!x && !(x = open_cache(e, c))) return false;
    for (uint32_t i = 0; i < r->count; i++) repeated &= mark_requested(x, r->paths[i], now);
    if (!repeated) return false;
    for (uint32_t i = 0; i < r->count; i++)
        populated &= cached_column_find(x, r->paths[i])->populated;
    if (!populated && !add_columns(e, c, r)) return false;
    vel_status status = populated ? VEL_OK : REJECT_UNKNOWN_TAGS(column_rows_fill(e, c), NULL);
    if (!status) status = REJECT_UNKNOWN_TAGS(column_rows_refresh(e, view), NULL);
    if (status && status != VEL_MISMATCH) column_cache_invalidate(e, c);
    return !status;
}

/* Whether commit_lock, which populating needs, is free before a scan would have finished. */
static bool writers_yield(vel_engine *e, const vel_collection *c) {
    int64_t end = clock_monotonic_ns() + (int64_t)collection_count(c) * SCAN_NS;
    while (!run_view_try_lock(e)) {
        if (clock_monotonic_ns() > end || limits_check()) return false;
        background_yield();
    }
    commit_lock_release(&e->commit_lock);
    return true;
}

/* Take columns_lock for reading if the cache has the columns, as the view has them. */
static bool try_enter(const vel_view *view, column_request *r) {
    vel_collection *c = view->c;
    pthread_rwlock_rdlock(&c->columns_lock);
    const column_cache *x = c->columns;
    if (x && x->changes == view->change_count && x->changes_end == x->changes && find_all(c, r))
        return true;
    pthread_rwlock_unlock(&c->columns_lock);
    return false;
}

bool column_cache_enter(vel_view *view, column_request *r) {
    vel_engine *e = view->snapshot->e;
    vel_collection *c = view->c;
    if (!r->count || view->documents < COLUMN_CACHE_ROWS_MIN || collection_count(c) >= UINT32_MAX ||
        collection_dropped(c) || view_is_due(view))  /* rows have no expiry times */
        return false;
    for (int refreshes = 0; !try_enter(view, r); refreshes++) {
        if (refreshes == REFRESHES_MAX || !writers_yield(e, c)) return false;
        pthread_rwlock_wrlock(&c->columns_lock);
        bool populated = populate(e, view, r) && find_all(c, r);
        pthread_rwlock_unlock(&c->columns_lock);
        if (!populated) return false;
    }
    return true;
}

void column_cache_leave(vel_collection *c) {
    work_examine(collection_count(c));
    pthread_rwlock_unlock(&c->columns_lock);
}

const uint8_t *cached_value(const cached_column *column, size_t row, uint8_t *buffer,
                            const uint8_t **end) {
    int64_t value = column->values[row];
    switch (column->types[row]) {
    case 0: return NULL;
    case COLUMN_OTHER: return codes_value(&column->codes, (uint32_t)value, end);
    case COLUMN_INT:
        *end = int_write(buffer, value);
        return buffer;
    case COLUMN_NULL: case COLUMN_BOOL:
        *buffer = column->types[row] == COLUMN_NULL ? TAG_NULL : value ? TAG_TRUE : TAG_FALSE;
        *end = buffer + 1;
        return buffer;
    default:
        *buffer = column->types[row] == COLUMN_FLOAT ? TAG_F64 : TAG_TIME;
        store_i64(buffer + 1, value);
        *end = buffer + 9;
        return buffer;
    }
}
