/* key_table.c: see key_table.h. */
#include "eval/key_table.h"

#include "base/limits.h"
#include "base/xxh3.h"

#define SLOTS_MIN 256u
#define SPARSITY 4u      /* slots per key, at least: each collision is a mispredicted branch */
#define SHORT_KEY 16u    /* bytes */

void key_table_free(key_table *t) {
    buffer_free(&t->bytes);
    free(t->entries);
    free(t->slots);
    *t = (key_table){0};
}

uint64_t key_table_memory(const key_table *t) {
    return t->bytes.size + t->count * (uint64_t)(sizeof *t->entries + SPARSITY * sizeof *t->slots);
}

/* The entry of a key, without the offset of a long one. */
VEL_INLINE key_entry entry_of(const uint8_t *key, size_t size) {
    uint64_t a, b = 0;
    if (size > SHORT_KEY) {
        a = xxh3_64(key, size, 0);
    } else if (size > 8) {
        a = load_u64(key);
        b = load_u64(key + size - 8);
    } else if (size >= 4) {
        a = load_u32(key) | (uint64_t)load_u32(key + size - 4) << 32;
    } else {
        a = key[0] | (uint64_t)key[size / 2] << 8 | (uint64_t)key[size - 1] << 16;
    }
    uint64_t mixed = (a ^ a >> 29) * 0x9E3779B97F4A7C15u + (b ^ b >> 31) * 0xC2B2AE3D27D4EB4Fu;
    mixed = ((mixed ^ mixed >> 32) + size) * 0x9E3779B97F4A7C15u;
    return (key_entry){{a, b}, (uint32_t)size, (uint32_t)(mixed >> 32)};
}

/* The slot of a key, or the empty one where it belongs. Requires: the table has slots. */
VEL_INLINE uint32_t *slot_of(const key_table *t, const key_entry *sought, const uint8_t *key) {
    uint32_t at = sought->hash & t->mask, size = sought->size;
    for (; t->slots[at]; at = (at + 1) & t->mask) {
        const key_entry *entry = &t->entries[t->slots[at] - 1];
        if (entry->words[0] == sought->words[0] && entry->size == size &&
            (size <= SHORT_KEY ? entry->words[1] == sought->words[1]
                               : !memcmp(t->bytes.data + entry->words[1], key, size)))
            break;
    }
    return &t->slots[at];
}

bool key_table_find(const key_table *t, const uint8_t *key, size_t size, uint32_t *number) {
    if (!t->slots || size > UINT32_MAX) return false;
    key_entry sought = entry_of(key, size);
    uint32_t found = *slot_of(t, &sought, key);
    *number = found - 1;
    return found;
}

static vel_status grow(key_table *t) {
    if (t->mask >= UINT32_MAX / 2) return VEL_E_TOO_LARGE;
    uint32_t count = t->slots ? 2 * (t->mask + 1) : SLOTS_MIN;
    if (limits_fit(0, count * sizeof *t->slots)) return VEL_E_STOPPED;
    if (array_resize(t->entries, t->count, count / SPARSITY)) return VEL_E_NOMEM;
    uint32_t *slots = calloc(count, sizeof *slots);
    if (!slots) return VEL_E_NOMEM;
    free(t->slots);
    t->slots = slots;
    t->mask = count - 1;
    for (uint32_t i = 0; i < t->count; i++) {
        uint32_t at = t->entries[i].hash & t->mask;
        while (slots[at]) at = (at + 1) & t->mask;
        slots[at] = i + 1;
    }
    return VEL_OK;
}

vel_status key_table_add(key_table *t, const uint8_t *key, size_t size, uint32_t *number) {
    if (vel_unlikely(t->count == (t->mask + 1) / SPARSITY)) {
        vel_status status = grow(t);
        if (status) return status;
    }
    if (size > UINT32_MAX) return VEL_E_TOO_LARGE;
    key_entry entry = entry_of(key, size);
    uint32_t *slot = slot_of(t, &entry, key);
    if (vel_unlikely(!*slot)) {
        if (size > SHORT_KEY) {
            if (buffer_reserve(&t->bytes, size)) return VEL_E_NOMEM;
            memcpy(t->bytes.data + t->bytes.size, key, size);
            entry.words[1] = t->bytes.size;
            t->bytes.size += size;
        }
        t->entries[t->count] = entry;
        *slot = ++t->count;
    }
    *number = *slot - 1;
    return VEL_OK;
}
