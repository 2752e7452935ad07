/* bulk_load.c: see bulk_load.h. */
#include "checkpoint/bulk_load.h"

vel_status bulk_load_add(bulk_load *g, vel_index *ix, const index_keys *keys, uint64_t hash) {
    if (keys->lists) index_multikey_add(ix, keys->lists);
    for (size_t i = 0; i < keys->count; i++) {
        const index_key_span *span = &index_keys_spans(keys)[i];
        uint32_t size = span->size + INDEX_HASH_SIZE;
        radix_item item = {0, g->strings.size};
        if (buffer_reserve(&g->strings, sizeof size + size) ||
            buffer_reserve(&g->items, sizeof item))
            return VEL_E_NOMEM;
        uint8_t *to = g->strings.data + g->strings.size;
        store_u32(to, size);
        memcpy(to + sizeof size, keys->bytes.data + span->at, span->size);
        index_store_hash(to + sizeof size + span->size, hash);
        memcpy(g->items.data + g->items.size, &item, sizeof item);
        g->strings.size += sizeof size + size;
        g->items.size += sizeof item;
    }
    return VEL_OK;
}

vel_status bulk_load_insert(bulk_load *g, vel_index *ix) {
    size_t count = g->items.size / sizeof(radix_item);
    if (!count) return VEL_OK;
    if (buffer_reserve(&g->items, g->items.size)) return VEL_E_NOMEM;
    radix_item *items = (radix_item *)(void *)g->items.data;
    radix_sort_strings(g->strings.data, items, items + count, count, 0);
    vel_status status = VEL_OK;
    const uint8_t *previous = NULL;
    latch_close(&ix->latch);
    for (size_t i = 0; i < count && !status; i++) {
        const uint8_t *string = g->strings.data + items[i].value;
        /* Documents with the same hash share an entry; an unloaded range would count it twice. */
        if (previous &&
            !bytes_order(previous + 4, load_u32(previous), string + 4, load_u32(string)))
            continue;
        if (!(status = btree_reserve(&ix->tree, 1)))
            btree_insert(&ix->tree, string + 4, load_u32(string));
        previous = string;
    }
    latch_open(&ix->latch);
    g->strings.size = g->items.size = 0;
    return status;
}

void bulk_load_free(bulk_load *g) {
    buffer_free(&g->strings);
    buffer_free(&g->items);
}
