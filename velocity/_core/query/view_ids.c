/* view_ids.c: see view_ids.h. */
#include "query/view_ids.h"

#include "base/radix.h"
#include "snapshot/sorted_keys.h"

/* Retained ids, as radix_sort_strings takes them. */
typedef struct { vel_buffer *arena; vel_buffer items; } id_list;

static vel_status add_id(void *context, const vel_version *version, sorted_keys *to) {
    hashed_id id = version_id(version);
    return version_is_marker(version) ? VEL_OK : sorted_keys_add(to, version, id.bytes, id.size);
}

static vel_status list_id(void *context, const uint8_t *id, uint32_t size,
                          const vel_version *version) {
    id_list *list = context;
    radix_item item = {0, list->arena->size};
    vel_status status = key_list_add(list->arena, id, size);
    return status ? status : buffer_append(&list->items, &item, sizeof item);
}

/* Replace the live ids with the first `limit` of them and of the list. */
static vel_status merge(id_list *list, bool reverse, size_t limit, vel_id *ids, size_t *count) {
    size_t listed = list->items.size / sizeof(radix_item), live_count = *count;
    if (buffer_reserve(&list->items, list->items.size + live_count * sizeof *ids))
        return VEL_E_NOMEM;
    radix_item *items = (radix_item *)(void *)list->items.data;
    const vel_id *live = memcpy(items + 2 * listed, ids, live_count * sizeof *ids);
    const uint8_t *bytes = list->arena->data;
    radix_sort_strings(bytes, items, items + listed, listed, 0);
    size_t i = 0, j = 0;
    for (*count = 0; *count < limit && j < listed;) {
        uint64_t at = items[reverse ? listed - 1 - j : j].value;
        vel_id old = {at + 4, load_u32(bytes + at)};
        int order = 1;
        if (i < live_count)
            order = bytes_order(bytes + live[i].at, live[i].size, bytes + old.at, old.size) *
                    (reverse ? -1 : 1);
        ids[(*count)++] = order <= 0 ? live[i] : old;
        i += order <= 0;
        j += order >= 0;
    }
    while (*count < limit && i < live_count) ids[(*count)++] = live[i++];
    return VEL_OK;
}

vel_status view_ids_read(vel_engine *e, vel_collection *c, vel_view *v, const vel_range *range,
                         bool reverse, size_t limit, bool attached, vel_id *ids, size_t *count,
                         vel_buffer *arena, bool *settled, vel_error *error) {
    vel_status status =
        ids_read(e, c, range, reverse, limit, attached, ids, count, arena, settled, error);
    if (status || (status = view_enter(v, error))) return status == VEL_END ? VEL_OK : status;
    *settled = false;
    id_list list = {.arena = arena};
    key_search search = {.order = ORDER_OF_IDS, .add_keys = add_id, .visit = list_id,
                         .context = &list, .range = *range, .reverse = reverse, .limit = limit,
                         .mode = attached ? MODE_ATTACHED : MODE_BLOCKING};
    uint8_t last[ID_SIZE_MAX];
    if (*count == limit) {  /* ids beyond the last live one would not fit */
        uint32_t size = ids[limit - 1].size;
        memcpy(last, arena->data + ids[limit - 1].at, size);
        search.range = reverse ? (vel_range){last, range->to, size, range->to_size}
                               : (vel_range){range->from, last, range->from_size, size};
    }
    status = sorted_keys_search(v, &search);
    view_leave(v);
    if (!status && list.items.size) status = merge(&list, reverse, limit, ids, count);
    buffer_free(&list.items);
    return status;
}
