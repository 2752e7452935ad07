/* catalog.c: see catalog.h. */
#define _GNU_SOURCE  /* memmem */
#include "db/catalog.h"

#include "db/job_fields.h"
#include "db/rules.h"
#include "db/scan_marks.h"

vel_status catalog_charge_names(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    uint64_t memory = names_memory(c->names);
    vel_status status = slab_charge(&e->slab, (int64_t)(memory - c->names_charged));
    if (!status) c->names_charged = memory;
    return status;
}

void collection_free(vel_engine *e, vel_collection *c) {
    expiry_close(&e->expiry, &c->expiry);
    marks_sweep(c);
    pthread_rwlock_destroy(&c->columns_lock);
    if (c->names) names_free(c->names);
    free(c->name);
    free(c->metadata);
    rules_free(c->rules);
    queue_state_free(c->queue);
    free(c);
}

/* Reserve capacity for one more collection. */
static vel_status collections_reserve(vel_engine *e) {
    uint32_t count = e->collection_count, all = e->collection_capacity, alive = all;
    if (array_reserve(e->collections, count, all, 1, 16)) return VEL_E_NOMEM;
    if (array_reserve(e->alive, count, alive, 1, 16)) return VEL_E_NOMEM;
    return array_reserve(e->alive_hashes, count, e->collection_capacity, 1, 16);
}

void catalog_remove(vel_engine *e, const vel_collection *c) {
    engine_requires_lock(e);
    uint32_t at = 0;
    while (e->alive[at] != c) at++;
    e->alive_count--;
    memmove(e->alive + at, e->alive + at + 1, (e->alive_count - at) * sizeof *e->alive);
    memmove(e->alive_hashes + at, e->alive_hashes + at + 1,
            (e->alive_count - at) * sizeof *e->alive_hashes);
}

uint64_t catalog_own_memory(uint32_t name_size) {
    return sizeof(vel_collection) + sizeof(vel_expiry) + name_size + 2 * sizeof(void *) +
           sizeof(uint32_t);
}

vel_status catalog_add(vel_engine *e, uint32_t id, uint8_t level, const uint8_t *name,
                       uint32_t name_size, vel_collection **out) {
    engine_requires_lock(e);
    uint64_t memory = catalog_own_memory(name_size);
    vel_status status = slab_charge(&e->slab, (int64_t)memory);
    if (status) return status;
    vel_collection *c = collections_reserve(e) ? NULL : calloc(1, sizeof *c);
    if (!c) {
        slab_uncharge(&e->slab, memory);
        return VEL_E_NOMEM;
    }
    pthread_rwlock_init(&c->columns_lock, NULL);
    c->expiry = expiry_open(&c->next_expiry);
    c->id = id;
    c->index = e->collection_count;
    c->level = level;
    c->name = calloc(1, name_size + 2);
    c->name_size = name_size;
    c->names = names_new();
    bool allocated = c->name && c->names && c->expiry;
    status = allocated ? table_open(&c->table, &e->slab, &e->limbo) : VEL_E_NOMEM;
    if (status) {
        collection_free(e, c);
        slab_uncharge(&e->slab, memory);
        return status;
    }
    memcpy(c->name, name, name_size);
    c->listed = true;
    c->names->read_only = e->options.read_only;
    c->names->budget = &e->names_budget;
    names_set_legacy(c->names, true);  /* until catalog_adopt_types */
    keyspaces_add_keydir(e, c);
    if (engine_uses_memtables(e)) keyspaces_add(e, &c->ids);
    e->collections[e->collection_count++] = c;
    e->alive_hashes[e->alive_count] = (uint32_t)xxh3_64(name, name_size, 0);
    e->alive[e->alive_count++] = c;
    *out = c;
    return VEL_OK;
}

vel_status catalog_copy_name(vel_engine *e, const void *text, uint32_t size, bool native,
                             catalog_name *out) {
    engine_requires_lock(e);
    if (buffer_reserve(&e->old_names, sizeof out->text)) return VEL_E_NOMEM;
    *out = (catalog_name){calloc(1, size + 2), size};
    if (!out->text) return VEL_E_NOMEM;
    memcpy(out->text, text, size);
    out->text[size + 1] = native;
    vel_status status = slab_charge(&e->slab, size);
    if (status) free(out->text);
    return status;
}

void catalog_swap_name(vel_engine *e, vel_collection *c, catalog_name *name) {
    engine_requires_lock(e);
    catalog_name old = {c->name, c->name_size};
    uint32_t at = 0;
    while (e->alive[at] != c) at++;
    e->alive_hashes[at] = (uint32_t)xxh3_64(name->text, name->size, 0);
    c->name_size = name->size;
    atomic_set_release(&c->name, name->text);
    *name = old;
}

void catalog_retire_name(vel_engine *e, catalog_name name) {
    engine_requires_lock(e);
    slab_uncharge(&e->slab, name.size);
    memcpy(e->old_names.data + e->old_names.size, &name.text, sizeof name.text);
    e->old_names.size += sizeof name.text;
}

void catalog_free_old_names(vel_engine *e) {
    char *name;
    for (size_t at = 0; at < e->old_names.size; at += sizeof name) {
        memcpy(&name, e->old_names.data + at, sizeof name);
        free(name);
    }
    buffer_free(&e->old_names);
}

static vel_collection *with_id(const vel_engine *e, uint32_t id) {
    /* Ids increase with the index. */
    uint32_t low = 0, high = e->collection_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (e->collections[middle]->id < id) low = middle + 1;
        else high = middle;
    }
    if (low == e->collection_count || e->collections[low]->id != id || e->collections[low]->dropped)
        return NULL;
    return e->collections[low];
}

vel_collection *catalog_by_id(vel_engine *e, uint32_t id) {
    /* mutex_is_held briefly takes a lock that is not held, so the lock order applies here too. */
    vel_assert(!atomic_get_relaxed(&e->opened) || mutex_is_held(&e->commit_lock.mutex) ||
               mutex_is_held(&e->catalog_lock));
    return with_id(e, id);
}

static vel_collection *with_name(const vel_engine *e, const char *name, size_t name_size) {
    uint32_t hash = (uint32_t)xxh3_64(name, name_size, 0);
    for (uint32_t i = 0; i < e->alive_count; i++) {
        if (vel_likely(e->alive_hashes[i] != hash)) continue;
        vel_collection *c = e->alive[i];
        if (!c->dropped && c->name_size == name_size && !memcmp(c->name, name, name_size)) return c;
    }
    return NULL;
}

vel_collection *catalog_by_name(vel_engine *e, const char *name, size_t name_size) {
    engine_requires_lock(e);
    return with_name(e, name, name_size);
}

/* Returns false if that would block. A read-only engine uses commit_lock, because a change of its
 * catalog must appear together with the frames that precede it (follow/transition.h). */
static bool lookup_begin(vel_engine *e, call_mode mode) {
    if (e->options.read_only) return !commit_lock_acquire(&e->commit_lock, mode != MODE_BLOCKING);
    leaf_lock(&e->lookup_lock);
    return true;
}

static void lookup_end(vel_engine *e) {
    if (e->options.read_only) commit_lock_release(&e->commit_lock);
    else pthread_mutex_unlock(&e->lookup_lock);
}

vel_status catalog_find_id(vel_engine *e, uint32_t id, call_mode mode, vel_collection **out) {
    if (!lookup_begin(e, mode)) return VEL_BUSY;
    if ((*out = with_id(e, id))) collection_hold(*out);
    lookup_end(e);
    return *out ? VEL_OK : VEL_NOT_FOUND;
}

vel_status catalog_find(vel_engine *e, const char *name, size_t name_size, vel_collection **out) {
    vel_status status = engine_usable(e);
    if (status) return status;
    lookup_begin(e, MODE_BLOCKING);
    *out = with_name(e, name, name_size);
    if (*out) atomic_add_relaxed(&(*out)->handles, 1);
    lookup_end(e);
    return *out ? VEL_OK : VEL_NOT_FOUND;
}

vel_status catalog_list(vel_engine *e, bool copies, vel_buffer *out) {
    vel_status status = VEL_OK;
    lookup_begin(e, MODE_BLOCKING);
    for (uint32_t i = 0; i < e->alive_count && !status; i++) {
        const vel_collection *c = e->alive[i];
        if (c->dropped || collection_is_copy(c) != copies) continue;
        if ((status = buffer_reserve(out, c->name_size + 1))) break;
        memcpy(out->data + out->size, c->name, c->name_size + 1);
        out->size += c->name_size + 1;
    }
    lookup_end(e);
    return status;
}

vel_status catalog_copy(const void *from, size_t size, uint8_t **out, uint32_t *out_size) {
    *out = malloc(size + 1);
    if (!*out) return VEL_E_NOMEM;
    if (size) memcpy(*out, from, size);
    *out_size = (uint32_t)size;
    return VEL_OK;
}

vel_status catalog_metadata(vel_engine *e, const vel_collection *c, vel_buffer *out) {
    lookup_begin(e, MODE_BLOCKING);
    vel_status status = buffer_reserve(out, c->metadata_size);
    if (!status && c->metadata_size) {
        memcpy(out->data + out->size, c->metadata, c->metadata_size);
        out->size += c->metadata_size;
    }
    lookup_end(e);
    return status;
}

static bool metadata_has(const vel_collection *c, const char *name) {
    return c->metadata && memmem(c->metadata, c->metadata_size, name, strlen(name));
}

/* An open needs this before any index is registered, so it searches their definitions. */
bool catalog_is_queue(const vel_collection *c) {
    return metadata_has(c, READY_INDEX) && metadata_has(c, TOPICS_INDEX) &&
           metadata_has(c, TIMERS_INDEX);
}

void catalog_adopt_types(const vel_engine *e, vel_collection *c) {
    bool rejects = metadata_is_legacy(c->metadata, c->metadata_size);
    if (rejects && !atomic_get_relaxed(&e->strict_legacy)) rejects = !catalog_is_queue(c);
    names_set_legacy(c->names, rejects);
}

vel_status catalog_init_metadata(vel_collection *c, const uint8_t *data, size_t size) {
    c->name[c->name_size + 1] = !metadata_is_legacy(data, size);
    return size ? catalog_copy(data, size, &c->metadata, &c->metadata_size) : VEL_OK;
}

void collection_release(vel_collection *c) {
    if (__atomic_sub_fetch(&c->handles, 1, __ATOMIC_ACQ_REL)) return;
    /* A dropped collection gets no new handles, but may have got one just before the drop. */
    if (!atomic_get_acquire(&c->dropped) || atomic_get_acquire(&c->handles)) return;
    vel_names *names = atomic_exchange_acq_rel(&c->names, NULL);
    if (!names) return;
    rules_free(c->rules);
    c->rules = NULL;
    queue_state_free(c->queue);
    c->queue = NULL;
    free(c->metadata);
    c->metadata = NULL;
    c->metadata_size = 0;
    names_free(names);
}
