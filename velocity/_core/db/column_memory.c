/* column_memory.c: see column_memory.h. */
#include "db/column_memory.h"

#include "db/cache_growth.h"

#define CELL_SIZE (sizeof(uint8_t) + sizeof(int64_t))  /* bytes per row of a column */

void cached_column_clear(cached_column *column) {
    free(column->types);
    free(column->values);
    codes_free(&column->codes);
    buffer_free(&column->ids);
    *column = (cached_column){.path = column->path, .uncacheable = column->uncacheable,
                              .read_at = column->read_at};
}

bool column_cache_charge(vel_engine *e, column_cache *x, uint64_t memory) {
    vel_slab *s = &e->slab;
    commit_lock_take(&e->commit_lock);
    bool reserved = memory <= x->memory, cached = engine_evicts_to_log(e);
    if (!reserved) {
        uint64_t all = e->column_memory + memory - x->memory;
        uint64_t budget = cache_budget_outside_slab(e);
        reserved = all <= (cached ? budget / 2 : s->used) &&
               (!cached || all + e->keyspaces.packed_memory <= budget) &&
               (!s->budget ||
                s->memory + s->charged + memory - x->memory <= s->budget - s->budget / 8) &&
               (cached || !e->options.container_limit || cache_grow_for(e, memory - x->memory));
    }
    if (reserved) reserved = !slab_charge(s, (int64_t)(memory - x->memory));
    if (reserved) {
        atomic_set_relaxed(&e->column_memory, e->column_memory + memory - x->memory);
        x->memory = memory;
        if (cached) cache_evict(e, 0);
    }
    commit_lock_release(&e->commit_lock);
    return reserved;
}

uint64_t column_cache_memory(const vel_collection *c, size_t capacity) {
    const column_cache *x = c->columns;
    uint64_t memory = sizeof *x + capacity * sizeof *x->tags;
    if (c->changed_tags) memory += (c->changed_mask + 1) * sizeof *c->changed_tags;
    for (uint32_t i = 0; i < x->count; i++)
        if (x->columns[i].populated)
            memory += capacity * CELL_SIZE + cached_column_text(&x->columns[i]);
    return memory;
}

vel_status column_cache_reserve(vel_engine *e, vel_collection *c, size_t capacity) {
    column_cache *x = c->columns;
    if (!column_cache_charge(e, x, column_cache_memory(c, capacity))) return VEL_E_MEMORY_LIMIT;
    if (array_resize(x->tags, x->rows, capacity)) return VEL_E_NOMEM;
    for (uint32_t i = 0; i < x->count; i++) {
        cached_column *column = &x->columns[i];
        if (column->populated && (array_resize(column->types, x->rows, capacity) ||
                                  array_resize(column->values, x->rows, capacity)))
            return VEL_E_NOMEM;
    }
    x->capacity = capacity;
    return VEL_OK;
}

void column_cache_invalidate(vel_engine *e, vel_collection *c) {
    column_cache *x = c->columns;
    for (uint32_t i = 0; i < x->count; i++) cached_column_clear(&x->columns[i]);
    free(x->tags);
    x->tags = NULL;
    x->rows = x->capacity = 0;
    commit_lock_take(&e->commit_lock);
    uint32_t *tags = c->changed_tags;
    c->changed_tags = NULL;
    commit_lock_release(&e->commit_lock);
    free(tags);
    column_cache_charge(e, x, sizeof *x);
}

void column_cache_close(vel_collection *c) {
    column_cache *x = c->columns;
    if (!x) return;
    for (uint32_t i = 0; i < x->count; i++) cached_column_clear(&x->columns[i]);
    free(x->tags);
    free(c->changed_tags);
    free(x);
    c->columns = NULL;
}

void column_cache_free(vel_engine *e, vel_collection *c) {
    pthread_rwlock_wrlock(&c->columns_lock);
    if (c->columns) {
        column_cache_invalidate(e, c);
        column_cache_charge(e, c->columns, 0);
        column_cache_close(c);
    }
    pthread_rwlock_unlock(&c->columns_lock);
}

/* Whether no column has been requested since `before`. */
static bool is_idle(vel_collection *c, int64_t before) {
    pthread_rwlock_rdlock(&c->columns_lock);
    bool idle = c->columns != NULL;
    for (uint32_t i = 0; idle && i < c->columns->count; i++)
        idle = atomic_get_relaxed(&c->columns->columns[i].read_at) < before;
    pthread_rwlock_unlock(&c->columns_lock);
    return idle;
}

bool column_cache_trim(vel_engine *e, int64_t before) {
    bool any = false;
    for (uint32_t i = 0;; i++) {
        commit_lock_take(&e->commit_lock);
        vel_collection *c = i < e->collection_count ? e->collections[i] : NULL;
        /* A collection that is being created has no columns and may still be freed. */
        bool skip = c && c->dropped && c->table.directory;
        commit_lock_release(&e->commit_lock);
        if (!c) return any;
        if (skip || !is_idle(c, before)) continue;
        column_cache_free(e, c);
        any = true;
    }
}

cached_column *cached_column_find(column_cache *x, column_path path) {
    for (uint32_t i = 0; i < x->count; i++)
        if (x->columns[i].path == path) return &x->columns[i];
    return NULL;
}
