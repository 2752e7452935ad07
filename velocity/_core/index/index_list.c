/* index_list.c: creates, drops and finds the indexes of a collection. See index.h. */
#include "index/index_list.h"

#include "db/engine.h"
#include "index/index_pending.h"

void index_release(vel_index *ix) {
    if (__atomic_sub_fetch(&ix->holds, 1, __ATOMIC_ACQ_REL)) return;
    for (uint32_t i = 0; ix->paths && i < ix->field_count; i++) path_free(&ix->paths[i]);
    free(ix->paths);
    free(ix->descending);
    free(ix->name);
    free(ix);
}

static vel_status unindexable(vel_error *error, const char *what) {
    return vel_fail(error, VEL_E_UNINDEXABLE, 0, NULL, 0, "%s", what);
}

/* Add a string and a flag to a hash. The flag is input, never part of the seed (xxh3.h). */
static uint64_t hash_part(uint64_t hash, const void *text, size_t size, bool flag) {
    uint64_t parts[] = {hash, xxh3_64(text, size, 0), flag};
    return xxh3_64(parts, sizeof parts, 0);
}

static uint64_t definition_hash(const index_definition *d) {
    uint64_t hash = hash_part(d->where_hash, d->name, strlen(d->name), d->unique);
    for (uint32_t i = 0; i < d->field_count; i++)
        hash = hash_part(hash, d->fields[i].path, d->fields[i].size, d->fields[i].descending);
    return hash;
}

static uint64_t old_definition_hash(const index_definition *d) {
    uint64_t hash = xxh3_64(d->name, strlen(d->name), d->where_hash ^ d->unique);
    for (uint32_t i = 0; i < d->field_count; i++)
        hash = xxh3_64(d->fields[i].path, d->fields[i].size, hash ^ d->fields[i].descending);
    return hash;
}

static vel_status fill(vel_index *ix, const index_definition *d, vel_error *error) {
    if (!d->field_count || d->field_count > INDEX_FIELDS_MAX)
        return unindexable(error, "an index must have 1 to 32 fields");
    if (strlen(d->name) > INDEX_NAME_MAX)
        return unindexable(error, "index name must be at most 1,024 bytes");
    ix->name = strdup(d->name);
    ix->paths = calloc(d->field_count, sizeof *ix->paths);
    ix->descending = calloc(d->field_count, 1);
    if (!ix->name || !ix->paths || !ix->descending) return VEL_E_NOMEM;
    ix->field_count = d->field_count;
    ix->unique = d->unique;
    ix->where = d->where;
    ix->definition = definition_hash(d);
    ix->old_definition = old_definition_hash(d);
    for (uint32_t i = 0; i < d->field_count; i++) {
        const index_field *f = &d->fields[i];
        vel_status status = path_compile(&ix->paths[i], f->path, f->size);
        if (status == VEL_E_INVALID)
            return vel_fail(error, VEL_E_UNINDEXABLE, 0, NULL, 0, "invalid field path '%.*s'",
                            f->size < 200 ? (int)f->size : 200, (const char *)f->path);
        if (status) return status;
        ix->descending[i] = f->descending;
        for (uint32_t j = 0; j < i; j++)
            if (ix->paths[j].text_size == f->size &&
                memcmp(ix->paths[j].text, f->path, f->size) == 0)
                return vel_fail(error, VEL_E_UNINDEXABLE, 0, NULL, 0,
                                "duplicate index field '%.*s'", f->size < 200 ? (int)f->size : 200,
                                (const char *)f->path);
    }
    return VEL_OK;
}

vel_status index_new(vel_collection *c, const index_definition *d, vel_index **out,
                     vel_error *error) {
    vel_index *ix = calloc(1, sizeof *ix);
    if (!ix) return VEL_E_NOMEM;
    ix->collection = c;
    ix->holds = 1;
    vel_status status = fill(ix, d, error);
    if (status) index_release(ix);
    else *out = ix;
    return status;
}

/* Requires: commit_lock and lookup_lock. */
static vel_status list_add(vel_collection *c, vel_index *ix) {
    uint32_t count = c->indexes ? c->indexes->count : 0;
    size_t used = count ? sizeof(index_list) + count * sizeof ix : 0;
    index_list *list = array_realloc(c->indexes, used, sizeof *list + (count + 1) * sizeof ix, 1);
    if (!list) return VEL_E_NOMEM;
    if (count) free(list->fields);
    list->fields = NULL;
    list->at[count] = ix;
    list->count = count + 1;
    c->indexes = list;
    return VEL_OK;
}

vel_index *index_named(const vel_collection *c, const char *name) {
    for (uint32_t i = 0; c->indexes && i < c->indexes->count; i++) {
        vel_index *ix = c->indexes->at[i];
        if (strcmp(ix->name, name) == 0 && !index_is_tentative(ix)) return ix;
    }
    return NULL;
}

vel_index *index_find_tentative(const vel_collection *c, const index_definition *d) {
    uint64_t definition = definition_hash(d);
    for (uint32_t i = 0; c->indexes && i < c->indexes->count; i++) {
        vel_index *ix = c->indexes->at[i];
        if (ix->definition == definition && index_is_tentative(ix)) return ix;
    }
    return NULL;
}

vel_status index_register(vel_engine *e, vel_collection *c, vel_index *ix) {
    engine_requires_lock(e);
    vel_status status = engine_usable(e);
    if (status) return status;
    if (c->dropped) return VEL_NOT_FOUND;
    status = btree_open(&ix->tree, &e->slab);
    if (status) return status;
    keyspaces_add(e, &ix->tree);
    leaf_lock(&e->lookup_lock);
    status = list_add(c, ix);
    pthread_mutex_unlock(&e->lookup_lock);
    if (!status) atomic_add_relaxed(&ix->holds, 1);
    else btree_close(&ix->tree);
    return status;
}

/* Mark the index as dropped, which stops all access, and free its tree. Requires: commit_lock. */
static void close_tree(vel_engine *e, vel_index *ix) {
    engine_requires_lock(e);
    for (uint64_t i = 0; i < e->undo_count; i++)
        if (e->undo[i].indexes) index_undo_forget(e->undo[i].indexes, ix);
    queue_state *queue = ix->collection->queue;
    if (queue && (queue->key_index == ix || queue->slot_index == ix))
        queue->key_index = queue->slot_index = NULL;  /* so the next queue_open requests a sweep */
    latch_close(&ix->latch);
    atomic_set_release(&ix->state, INDEX_DROPPED);
    btree_close(&ix->tree);
    latch_open(&ix->latch);
}

void index_remove(vel_engine *e, vel_index *ix) {
    engine_requires_lock(e);
    vel_collection *c = ix->collection;
    if (index_state_of(ix) == INDEX_DROPPED) return;
    /* In place: a removal needs no memory. */
    index_list *list = c->indexes;
    uint32_t kept = 0;
    leaf_lock(&e->lookup_lock);
    for (uint32_t i = 0; i < list->count; i++)
        if (list->at[i] != ix) list->at[kept++] = list->at[i];
    list->count = kept;
    free(list->fields);
    list->fields = NULL;
    if (!kept) {
        free(list);
        c->indexes = NULL;
    }
    pthread_mutex_unlock(&e->lookup_lock);
    close_tree(e, ix);
    index_release(ix);
}

void index_drop_all(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    while (c->indexes) index_remove(e, c->indexes->at[0]);
}

vel_status index_drop(vel_engine *e, vel_collection *c, const char *name, vel_filter **where) {
    vel_status status = engine_usable(e);
    if (status) return status;
    commit_lock_take(&e->commit_lock);
    status = engine_usable(e);
    vel_index *ix = status || c->dropped ? NULL : index_named(c, name);
    *where = ix ? ix->where : NULL;
    if (ix) index_remove(e, ix);
    else if (!status) status = VEL_NOT_FOUND;
    commit_lock_release(&e->commit_lock);
    return status;
}

/* Acquire a reference to an index that is ready, under either lock that guards the list. */
static vel_index *hold_ready(const vel_collection *c, const char *name) {
    for (uint32_t i = 0; !collection_dropped(c) && c->indexes && i < c->indexes->count; i++) {
        vel_index *ix = c->indexes->at[i];
        if (strcmp(ix->name, name) != 0 || index_state_of(ix) != INDEX_READY) continue;
        atomic_add_relaxed(&ix->holds, 1);
        return ix;
    }
    return NULL;
}

vel_status index_find(vel_engine *e, vel_collection *c, const char *name, vel_index **out) {
    vel_status status = engine_usable(e);
    if (status) return status;
    pthread_mutex_lock(&e->lookup_lock);
    *out = hold_ready(c, name);
    pthread_mutex_unlock(&e->lookup_lock);
    if (*out) return VEL_OK;
    commit_lock_take(&e->commit_lock);  /* it may be being rebuilt */
    *out = hold_ready(c, name);
    commit_lock_release(&e->commit_lock);
    return *out ? VEL_OK : VEL_NOT_FOUND;
}

uint64_t index_memory(const vel_collection *c) {
    uint64_t memory = 0;
    for (uint32_t i = 0; c->indexes && i < c->indexes->count; i++)
        memory += c->indexes->at[i]->tree.memory;
    return memory;
}
