/* index_fill.c: fills all indexes of a collection in one pass over its documents. See
 * index_build.h. */
#include "checkpoint/bulk_load.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/index_build.h"
#include "index/index_list.h"
#include "scan/log_order_scan.h"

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
    if (checkpoint_buffer_full(f->e)) checkpoint_flush(f->e);
    return status;
}

/* A log_scan_visit callback. */
static vel_status add_document(void *context, const uint8_t *record, uint64_t header) {
    (void)header;
    filler *f = context;
    index_list *list = f->c->indexes;
    vel_record r;
    record_read(record, &r);
    index_body none = {0}, body = {r.body, r.body_size};
    vel_status status = VEL_OK;
    if (!list->fields || list->fields->names_seen != names_count(f->c->names))
        status = index_fields_make(list, f->c->names);
    if (status) return status;
    index_fields_find(list->fields, none, body, none);
    uint64_t hash = engine_hash(f->e, r.id, r.id_size);
    size_t size = 0;
    for (uint32_t i = 0; i < list->count && !status; i++) {
        vel_index *ix = list->at[i];
        size += bulk_load_size(&f->of[i]);
        if (index_state_of(ix) != INDEX_BUILDING || !index_covers(ix, hash) ||
            !index_includes(ix, body, list->fields->after))
            continue;
        status = index_keys_found(ix, body, list->fields->after, &f->keys, f->error);
        if (!status) status = bulk_load_add(&f->of[i], ix, &f->keys, hash);
        else status = index_name_document(status, record, f->error);
    }
    if (!status && size > BULK_LOAD_MAX) status = insert_bulk(f);
    return status;
}

vel_status index_fill(vel_engine *e, vel_collection *c, vel_error *error) {
    engine_requires_lock(e);
    filler f = {.e = e, .c = c, .error = error};
    vel_log_scan log_scan;
    f.of = calloc(c->indexes->count, sizeof *f.of);
    index_keys_open(&f.keys);
    vel_status status = log_scan_open(&log_scan, e, c, true, error);
    if (!f.of) status = VEL_E_NOMEM;
    while (!status && !log_scan.done) status = log_scan_next(&log_scan, SIZE_MAX, add_document, &f);
    if (!status) status = insert_bulk(&f);
    for (uint32_t i = 0; f.of && i < c->indexes->count; i++) bulk_load_free(&f.of[i]);
    free(f.of);
    log_scan_close(&log_scan);
    index_keys_free(&f.keys);
    return status;
}
