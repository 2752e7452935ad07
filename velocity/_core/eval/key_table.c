/* key_table.c: see key_table.h. */
#include "eval/key_table.h"

#include "base/xxh3.h"

#define SLOTS_MIN 128u

void key_table_free(key_table *t) {
    buffer_free(&t->bytes);
    free(t->entries);
    free(t->slots);
    *t = (key_table){0};
}

uint64_t key_table_memory(const key_table *t) {
    return t->bytes.size + t->count * (uint64_t)(sizeof *t->entries + 2 * sizeof *t->slots);
}

/* The slot of a key, or the empty one where it belongs. Requires: the table has slots. */
VEL_INLINE uint32_t *slot_of(const key_table *t, uint32_t hash, const uint8_t *key, size_t size) {
    uint32_t at = hash & t->mask;
    for (; t->slots[at]; at = (at + 1) & t->mask) {
        const key_entry *entry = &t->entries[t->slots[at] - 1];
        if (entry->hash == hash && entry->size == size &&
            bytes_equal(t->bytes.data + entry->at, key, size))
            break;
    }
    return &t->slots[at];
}

bool key_table_find(const key_table *t, const uint8_t *key, size_t size, uint32_t *number) {
    if (!t->slots) return false;
    uint32_t found = *slot_of(t, (uint32_t)xxh3_64(key, size, 0), key, size);
    *number = found - 1;
    return found;
}

static vel_status grow(key_table *t) {
    if (t->mask >= UINT32_MAX / 2) return VEL_E_TOO_LARGE;
    uint32_t count = t->slots ? 2 * (t->mask + 1) : SLOTS_MIN;
    key_entry *entries = realloc(t->entries, count / 2 * sizeof *entries);
    if (!entries) return VEL_E_NOMEM;
    t->entries = entries;
    uint32_t *slots = calloc(count, sizeof *slots);
    if (!slots) return VEL_E_NOMEM;
    free(t->slots);
    t->slots = slots;
    t->mask = count - 1;
    for (uint32_t i = 0; i < t->count; i++) {
        uint32_t at = entries[i].hash & t->mask;
        while (slots[at]) at = (at + 1) & t->mask;
        slots[at] = i + 1;
    }
    return VEL_OK;
}

vel_status key_table_add(key_table *t, const uint8_t *key, size_t size, uint32_t *number) {
    if (vel_unlikely(t->count == (t->mask + 1) / 2)) {
        vel_status status = grow(t);
        if (status) return status;
    }
    uint32_t hash = (uint32_t)xxh3_64(key, size, 0), *slot = slot_of(t, hash, key, size);
    if (!*slot) {
        if (size > UINT32_MAX) return VEL_E_TOO_LARGE;
        if (buffer_reserve(&t->bytes, size)) return VEL_E_NOMEM;
        memcpy(t->bytes.data + t->bytes.size, key, size);
        t->entries[t->count] = (key_entry){t->bytes.size, (uint32_t)size, hash};
        t->bytes.size += size;
        *slot = ++t->count;
    }
    *number = *slot - 1;
    return VEL_OK;
}
