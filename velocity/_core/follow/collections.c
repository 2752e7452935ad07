/* collections.c: see collections.h. */
#include "follow/collections.h"

#include "db/catalog.h"
#include "ddl/catalog_change.h"
#include "index/index.h"
#include "value/name_define.h"

static void count_change(vel_follower *f) {
    __atomic_fetch_add(&f->catalog_changes, 1, __ATOMIC_RELEASE);
}

static uint32_t last_id(const vel_engine *e) {
    return e->collection_count ? e->collections[e->collection_count - 1]->id : 0;
}

/* Requires commit_lock. */
static vel_status update_metadata(vel_follower *f, vel_collection *c,
                                  const manifest_collection *m) {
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
    catalog_adopt_types(f->e, c);
    collection_metadata_changed(c);
    count_change(f);
    return VEL_OK;
}

/* Requires commit_lock. */
static vel_status update_collection(vel_follower *f, const manifest_collection *m,
                                    vel_error *error) {
    vel_engine *e = f->e;
    engine_requires_lock(e);
    vel_collection *c = catalog_by_id(e, m->id);
    vel_status status = VEL_OK;
    if (!c) {
        if (m->id <= last_id(e)) return VEL_OK;  /* its drop failed and was rolled back */
        status = catalog_add(e, m->id, m->level, m->name, m->name_size, &c);
        if (status) return status;
        count_change(f);
    }
    bool native = !metadata_is_legacy(m->metadata, m->metadata_size);
    if (c->name_size != m->name_size || memcmp(c->name, m->name, m->name_size) ||
        native != name_is_native(c->name)) {
        catalog_name name;
        if ((status = catalog_copy_name(e, m->name, m->name_size, native, &name))) return status;
        catalog_swap_name(e, c, &name);
        catalog_retire_name(e, name);
        count_change(f);
    }
    if (m->names_size) status = names_read(c->names, m->names, m->names_size);
    c->names_logged = names_extent(c->names);
    if (status == VEL_E_CORRUPT)
        return vel_fail(error, status, 0, e->directory->path, 0,
                        "MANIFEST has inconsistent field names for collection '%s'", c->name);
    return status ? status : update_metadata(f, c, m);
}

/* The manifest's collections are sorted by id. */
static bool is_listed(const vel_manifest *m, const vel_collection *c) {
    uint32_t low = 0, high = m->collection_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (m->collections[middle].id < c->id) low = middle + 1;
        else high = middle;
    }
    return low < m->collection_count && m->collections[low].id == c->id;
}

vel_status collections_follow(vel_follower *f, const vel_manifest *m, vel_buffer *dropped,
                              vel_error *error) {
    vel_engine *e = f->e;
    engine_requires_lock(e);
    vel_status status = VEL_OK;
    for (uint32_t i = e->alive_count; i-- > 0;) {
        vel_collection *c = e->alive[i];
        if (is_listed(m, c)) continue;
        if ((status = buffer_reserve(dropped, sizeof c))) return status;
        memcpy(dropped->data + dropped->size, &c, sizeof c);
        dropped->size += sizeof c;
        catalog_mark_dropped(e, c);
        count_change(f);
    }
    for (uint32_t i = 0; i < m->collection_count && !status; i++)
        status = update_collection(f, &m->collections[i], error);
    /* Frames of unlisted collections below this id are skipped: those were dropped. */
    if (!status) e->next_collection_id = m->next_collection_id;
    return status;
}

void collections_clear(vel_engine *e, vel_buffer *dropped) {
    vel_collection *c;
    pthread_mutex_lock(&e->catalog_lock);
    for (size_t at = 0; at < dropped->size; at += sizeof c) {
        memcpy(&c, dropped->data + at, sizeof c);
        catalog_clear(e, c);
    }
    pthread_mutex_unlock(&e->catalog_lock);
    buffer_free(dropped);
}

void collections_drop_indexes(vel_follower *f, uint32_t id) {
    engine_requires_lock(f->e);
    vel_collection *c = catalog_by_id(f->e, id);
    index_drop_all(f->e, c);
    follow_replan(c);
    count_change(f);
}

void follow_wait_catalog(vel_follower *f) {
    commit_lock_take(&f->e->commit_lock);
    commit_lock_release(&f->e->commit_lock);
}

vel_status follow_index_names(vel_engine *e, const vel_collection *c, vel_buffer *out) {
    vel_status status = VEL_OK;
    commit_lock_take(&e->commit_lock);
    for (uint32_t i = 0; c->indexes && i < c->indexes->count; i++) {
        const char *name = c->indexes->at[i]->name;
        size_t size = strlen(name) + 1;
        if ((status = buffer_reserve(out, size))) break;
        memcpy(out->data + out->size, name, size);
        out->size += size;
    }
    commit_lock_release(&e->commit_lock);
    return status;
}
