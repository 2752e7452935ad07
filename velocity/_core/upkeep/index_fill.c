/* index_fill.c: fills all indexes of a collection in one pass over its documents. See
 * index_build.h.
 *
 * The entries are gathered and sorted first, because a tree takes them several times as quickly in
 * ascending order. */
#include "db/sweep.h"
#include "index/index_list.h"
#include "upkeep/index_build.h"
#include "upkeep/keep.h"

#define GATHERED_MAX ((size_t)256 << 20)  /* bytes of entries that are sorted together */

typedef struct {
    vel_buffer strings;       /* entries, as radix_sort_strings takes them */
    vel_buffer items;         /* radix_item */
} gathered;

typedef struct {
    vel_engine *e;
    vel_collection *c;
    gathered *of;             /* by position in the collection's list; owned */
    index_keys keys;
    size_t size;              /* bytes gathered for all indexes */
    size_t next;              /* item that next_entry gives */
    const gathered *source;
    vel_error *error;
} filler;

static vel_status gather(filler *f, gathered *g, uint64_t hash) {
    vel_status status = VEL_OK;
    for (size_t i = 0; i < f->keys.count && !status; i++) {
        const index_spot *spot = &index_keys_spots(&f->keys)[i];
        uint32_t size = spot->size + INDEX_HASH_SIZE;
        status = buffer_reserve(&g->strings, sizeof size + size + STRING_SLACK);
        if (!status) status = buffer_reserve(&g->items, sizeof(radix_item));
        if (status) break;
        uint8_t *to = g->strings.data + g->strings.size;
        store_u32(to, size);
        memcpy(to + sizeof size, f->keys.bytes.data + spot->at, spot->size);
        index_store_hash(to + sizeof size + spot->size, hash);
        radix_item item = {0, g->strings.size};
        memcpy(g->items.data + g->items.size, &item, sizeof item);
        g->strings.size += sizeof size + size;
        g->items.size += sizeof item;
        f->size += sizeof size + size + 2 * sizeof item;  /* sorting takes a second item */
    }
    return status;
}

/* btree_source */
static bool next_entry(void *context, const uint8_t **key, uint32_t *size) {
    filler *f = context;
    const radix_item *items = (const radix_item *)(const void *)f->source->items.data;
    if (f->next == f->source->items.size / sizeof *items) return false;
    const uint8_t *string = f->source->strings.data + items[f->next++].value;
    *size = load_u32(string);
    *key = string + sizeof *size;
    return true;
}

static vel_status insert_gathered(filler *f) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < f->c->indexes->count && !status; i++) {
        gathered *g = &f->of[i];
        vel_index *ix = f->c->indexes->at[i];
        size_t count = g->items.size / sizeof(radix_item);
        if (!count) continue;
        if ((status = buffer_reserve(&g->items, g->items.size))) break;
        radix_item *items = (radix_item *)(void *)g->items.data;
        radix_sort_strings(g->strings.data, items, items + count, count);
        f->source = g;
        f->next = 0;
        latch_close(&ix->latch);
        status = btree_build(&ix->tree, next_entry, f);
        latch_open(&ix->latch);
        g->strings.size = g->items.size = 0;
    }
    f->size = 0;
    if (keep_is_full(f->e)) keep_flush(f->e);
    return status;
}

/* sweep_visit */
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
    for (uint32_t i = 0; i < list->count && !status; i++) {
        if (index_state_of(list->at[i]) != INDEX_BUILDING ||
            !index_takes(list->at[i], body, list->fields->after))
            continue;
        status = index_keys_found(list->at[i], body, list->fields->after, &f->keys, f->error);
        if (!status && f->keys.lists) index_lists_add(list->at[i], f->keys.lists);
        if (!status) status = gather(f, &f->of[i], hash);
        else status = index_name_document(status, record, f->error);
    }
    if (!status && f->size > GATHERED_MAX) status = insert_gathered(f);
    return status;
}

vel_status index_fill(vel_engine *e, vel_collection *c, vel_error *error) {
    engine_requires_lock(e);
    filler f = {.e = e, .c = c, .error = error};
    vel_sweep sweep;
    f.of = calloc(c->indexes->count, sizeof *f.of);
    index_keys_open(&f.keys);
    vel_status status = sweep_open(&sweep, e, c, true, error);
    if (!f.of) status = VEL_E_NOMEM;
    while (!status && !sweep.done) status = sweep_next(&sweep, SIZE_MAX, add_document, &f);
    if (!status) status = insert_gathered(&f);
    for (uint32_t i = 0; f.of && i < c->indexes->count; i++) {
        /* Nobody else writes: each was counted once. */
        if (index_state_of(c->indexes->at[i]) == INDEX_BUILDING)
            c->indexes->at[i]->lists.unsure = false;
        buffer_free(&f.of[i].strings);
        buffer_free(&f.of[i].items);
    }
    free(f.of);
    sweep_close(&sweep);
    index_keys_free(&f.keys);
    return status;
}
