/* index_fill.c: fills all indexes of a collection in one pass over its documents. See
 * index_build.h. */
#include "base/budget.h"
#include "checkpoint/bulk_load.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/index_build.h"
#include "index/index_list.h"
#include "index/index_pending.h"
#include "keydir/partition.h"
#include "scan/scan.h"
#include "value/unknown_tags.h"

#define BULK_LOAD_MAX ((size_t)256 << 20)  /* bytes of entries sorted at a time */

typedef struct {
    vel_engine *e;
    vel_collection *c;
    bulk_load *of;  /* owned; indexed like the collection's index list */
    index_keys keys;
    vel_error *error;
} filler;

static vel_status insert_bulk(filler *f) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < f->c->indexes->count && !status; i++)
        status = bulk_load_insert(&f->of[i], f->c->indexes->at[i]);
    if (checkpoint_buffer_full(f->e)) checkpoint_try_flush(f->e);
    return status;
}

/* A logged_visit callback. */
static vel_status add_document(void *context, const uint8_t *record, uint64_t header) {
    filler *f = context;
    index_list *list = f->c->indexes;
    vel_record r;
    record_read(record, &r);
    index_body none = {0}, body = {r.body, r.body_size};
    vel_status status = VEL_OK;
    if (!list->fields || list->fields->names_seen != names_added(f->c->names))
        status = index_fields_make(list, f->c->names);
    if (status) return status;
    index_fields_find(list->fields, none, body, none);
    uint64_t hash = engine_hash(f->e, r.id, r.id_size);
    size_t size = 0;
    for (uint32_t i = 0; i < list->count && !status; i++) {
        vel_index *ix = list->at[i];
        size += bulk_load_size(&f->of[i]);
        if (index_state_of(ix) != INDEX_BUILDING || !index_covers(ix, hash) ||
            index_is_pending(ix, header) || !index_includes(ix, body, list->fields->after))
            continue;
        status = index_keys_found(ix, body, list->fields->after, &f->keys, f->error);
        if (!status) status = bulk_load_add(&f->of[i], ix, &f->keys, hash);
        else status = index_name_document(status, record, f->error);
    }
    if (!status && size > budget_of(BULK_LOAD_MAX, 16)) status = insert_bulk(f);
    return status;
}

vel_status index_fill(vel_engine *e, vel_collection *c, vel_error *error) {
    engine_requires_lock(e);
    filler f = {.e = e, .c = c, .error = error};
    vel_walk walk = {.locked = true};
    f.of = calloc(c->indexes->count, sizeof *f.of);
    index_keys_open(&f.keys);
    vel_status status = f.of ? partitions_fault_in_all(e, c, error) : VEL_E_NOMEM;
    while (!status && !walk.done)
        status = REJECT_UNKNOWN_TAGS(walk_next(e, c, &walk, add_document, &f, error), error);
    if (!status) status = insert_bulk(&f);
    for (uint32_t i = 0; f.of && i < c->indexes->count; i++) bulk_load_free(&f.of[i]);
    free(f.of);
    index_keys_free(&f.keys);
    return status;
}
