/* collections.c: see collections.h. */
#include "follow/collections.h"

#include "db/catalog.h"
#include "upkeep/catalog_change.h"

/* Requires commit_lock. */
static vel_status take_metadata(vel_collection *c, const manifest_collection *m, bool *changed) {
    uint8_t *metadata;
    uint32_t size;
    if (c->metadata_size == m->metadata_size &&
        (!m->metadata_size || !memcmp(c->metadata, m->metadata, m->metadata_size)))
        return VEL_OK;
    vel_status status = catalog_copy(m->metadata, m->metadata_size, &metadata, &size);
    if (status) return status;
    free(c->metadata);
    c->metadata = metadata;
    c->metadata_size = size;
    atomic_add_relaxed(&c->metadata_changes, 1);
    *changed = true;
    return VEL_OK;
}

/* Requires commit_lock. */
static vel_status take_collection(vel_engine *e, const manifest_collection *m, bool *changed,
                                  vel_error *error) {
    engine_requires_lock(e);
    vel_collection *c = catalog_by_id(e, m->id);
    vel_status status = VEL_OK;
    if (!c) {
        if (m->id < e->next_collection_id) return VEL_OK;  /* it was dropped since */
        status = catalog_add(e, m->id, m->level, m->name, m->name_size, &c);
        if (status) return status;
        e->next_collection_id = m->id + 1;
        *changed = true;
    }
    if (m->names_size) status = names_read(c->names, m->names, m->names_size);
    c->names_logged = names_count(c->names);
    if (status == VEL_E_CORRUPT)
        return vel_fail(error, status, 0, e->directory->path, 0,
                        "MANIFEST: the field names of collection %s do not follow on", c->name);
    return status ? status : take_metadata(c, m, changed);
}

/* Both lists are in the order of ids. */
static bool is_listed(const vel_manifest *m, const vel_collection *c) {
    uint32_t low = 0, high = m->collection_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (m->collections[middle].id < c->id) low = middle + 1;
        else high = middle;
    }
    return low < m->collection_count && m->collections[low].id == c->id;
}

/* One that the manifest does not have; NULL: none is left. Requires commit_lock. */
static vel_collection *find_gone(const vel_engine *e, const vel_manifest *m) {
    engine_requires_lock(e);
    for (uint32_t i = 0; i < e->alive_count; i++)
        if (e->alive[i]->id < m->next_collection_id && !is_listed(m, e->alive[i]))
            return e->alive[i];
    return NULL;
}

vel_status collections_follow(vel_engine *e, const vel_manifest *m, bool drops, bool *changed,
                              vel_error *error) {
    vel_status status = VEL_OK;
    vel_collection *gone = NULL;
    pthread_mutex_lock(&e->commit_lock);
    for (uint32_t i = 0; i < m->collection_count && !status; i++)
        status = take_collection(e, &m->collections[i], changed, error);
    pthread_mutex_unlock(&e->commit_lock);
    while (!status && drops) {
        pthread_mutex_lock(&e->commit_lock);
        gone = find_gone(e, m);
        pthread_mutex_unlock(&e->commit_lock);
        if (!gone) break;
        pthread_mutex_lock(&e->catalog_lock);
        catalog_forget(e, gone);
        pthread_mutex_unlock(&e->catalog_lock);
    }
    return status;
}
