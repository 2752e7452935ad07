/* row_ids.c: see row_ids.h. */
#include "eval/row_ids.h"

#define PREFETCH_DISTANCE 16u

vel_status row_ids_add(vel_buffer *ids, size_t row, const uint8_t *record) {
    uint32_t size = record_id_size(record);
    vel_status status = buffer_reserve(ids, 8 + (size_t)size);
    if (status) return status;
    uint8_t *entry = ids->data + ids->size;
    store_u32(entry, (uint32_t)row);
    store_u32(entry + 4, size);
    memcpy(entry + 8, record_id(record), size);
    ids->size += 8 + (size_t)size;
    return VEL_OK;
}

vel_status row_ids_sort(const vel_buffer *ids, size_t offset, size_t count, uint32_t *rows) {
    if (!count) return VEL_OK;
    radix_item *items = malloc(count * ROW_IDS_SORT_BYTES);
    if (!items) return VEL_E_NOMEM;
    for (size_t i = 0; i < count; i++) {
        items[i].value = offset + 4;
        offset += 8 + (size_t)load_u32(ids->data + offset + 4);
    }
    radix_sort_strings(ids->data, items, items + count, count, 0);
    for (size_t i = 0; i < count; i++) {
        if (i + PREFETCH_DISTANCE < count)
            __builtin_prefetch(ids->data + items[i + PREFETCH_DISTANCE].value - 4);
        rows[i] = load_u32(ids->data + items[i].value - 4);
    }
    free(items);
    return VEL_OK;
}
