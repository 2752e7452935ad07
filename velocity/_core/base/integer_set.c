/* integer_set.c: see integer_set.h. */
#include "base/integer_set.h"

#include "base/radix.h"

#define CHUNK_BITS 15u
#define BITMAP_WORDS ((1u << CHUNK_BITS) / 64)
#define ARRAY_MIN 8u
#define ARRAY_MAX 1024u  /* members; half the size of a bitmap */
#define SLOTS_MIN 8u
#define PREFETCH_GROUP 16u

typedef struct integer_chunk {
    uint64_t key;                /* see key_of; 0: the slot is free */
    uint32_t count, capacity;    /* a bitmap has the capacity of a full chunk */
    union { uint16_t *array; uint64_t *bitmap; };
} chunk;

VEL_INLINE uint64_t key_of(uint64_t n) { return (n >> CHUNK_BITS) + 1; }
VEL_INLINE uint16_t offset_of(uint64_t n) { return n & ((1u << CHUNK_BITS) - 1); }
VEL_INLINE bool is_bitmap(const chunk *c) { return c->capacity > ARRAY_MAX; }
VEL_INLINE uint64_t bit_of(uint16_t offset) { return (uint64_t)1 << offset % 64; }

/* The slot of a chunk, or the free slot where it belongs. Requires: s->slots is not 0. */
VEL_INLINE chunk *slot_of(const integer_set *s, uint64_t key) {
    for (size_t at = key * 0x9E3779B97F4A7C15u >> 32;; at++) {
        chunk *c = &s->chunks[at & (s->slots - 1)];
        if (c->key == key || !c->key) return c;
    }
}

void integer_set_free(integer_set *s) {
    for (size_t i = 0; i < s->slots; i++) free(s->chunks[i].array);
    free(s->chunks);
    buffer_free(&s->queue);
    *s = (integer_set){0};
}

/* Rebuild the hash table without its empty chunks, at most a quarter full. */
static vel_status resize(integer_set *s) {
    integer_set to = {.count = s->count, .slots = SLOTS_MIN, .queue = s->queue};
    for (size_t i = 0; i < s->slots; i++) to.used += s->chunks[i].count != 0;
    while (to.slots < 4 * to.used) to.slots *= 2;
    if (!(to.chunks = calloc(to.slots, sizeof *to.chunks))) return VEL_E_NOMEM;
    for (size_t i = 0; i < s->slots; i++)
        if (s->chunks[i].count) *slot_of(&to, s->chunks[i].key) = s->chunks[i];
    free(s->chunks);
    *s = to;
    return VEL_OK;
}

static void array_to_bitmap(const chunk *c, uint64_t *bitmap) {
    memset(bitmap, 0, BITMAP_WORDS * sizeof *bitmap);
    for (uint32_t i = 0; i < c->count; i++) bitmap[c->array[i] / 64] |= bit_of(c->array[i]);
}

static vel_status grow(chunk *c) {
    if (c->capacity < ARRAY_MAX) {
        uint32_t capacity = c->capacity ? 2 * c->capacity : ARRAY_MIN;
        if (array_resize(c->array, c->count, capacity)) return VEL_E_NOMEM;
        c->capacity = capacity;
        return VEL_OK;
    }
    uint64_t *bitmap = malloc(BITMAP_WORDS * sizeof *bitmap);
    if (!bitmap) return VEL_E_NOMEM;
    array_to_bitmap(c, bitmap);
    free(c->array);
    c->bitmap = bitmap;
    c->capacity = 1u << CHUNK_BITS;
    return VEL_OK;
}

vel_status integer_set_add(integer_set *s, uint64_t n) {
    if (vel_unlikely(2 * s->used >= s->slots) && resize(s)) return VEL_E_NOMEM;
    chunk *c = slot_of(s, key_of(n));
    uint16_t offset = offset_of(n);
    if (vel_unlikely(c->count == c->capacity)) {
        if (grow(c)) return VEL_E_NOMEM;
        s->used += !c->key;
        c->key = key_of(n);
    }
    if (is_bitmap(c)) c->bitmap[offset / 64] |= bit_of(offset);
    else c->array[c->count] = offset;
    c->count++;
    s->count++;
    return VEL_OK;
}

VEL_INLINE void prefetch(const integer_set *s, uint64_t n) {
    const chunk *c = slot_of(s, key_of(n));
    size_t at = is_bitmap(c) ? offset_of(n) / 8u : c->count * sizeof *c->array;
    __builtin_prefetch((const void *)((uintptr_t)c->array + at), 1);
}

vel_status integer_set_add_all(integer_set *s, const vel_buffer *integers) {
    const uint64_t *all = (const uint64_t *)(const void *)integers->data;
    size_t count = integers->size / sizeof *all;
    vel_status status = VEL_OK;
    for (size_t from = 0, to; from < count && !status; from = to) {
        to = count - from < PREFETCH_GROUP ? count : from + PREFETCH_GROUP;
        for (size_t i = from; i < to && s->slots; i++) prefetch(s, all[i]);
        for (size_t i = from; i < to && !status; i++) status = integer_set_add(s, all[i]);
    }
    return status;
}

/* The chunk of a member, or NULL. For an array, *at receives the member's position. */
VEL_INLINE chunk *find(const integer_set *s, uint64_t n, uint32_t *at) {
    if (!s->count) return NULL;
    chunk *c = slot_of(s, key_of(n));
    uint16_t offset = offset_of(n);
    *at = c->count;
    if (is_bitmap(c)) return c->bitmap[offset / 64] & bit_of(offset) ? c : NULL;
    while ((*at)--)
        if (c->array[*at] == offset) return c;
    return NULL;
}

bool integer_set_has(const integer_set *s, uint64_t n) {
    uint32_t at;
    return find(s, n, &at);
}

bool integer_set_remove(integer_set *s, uint64_t n) {
    uint32_t at;
    chunk *c = find(s, n, &at);
    if (!c) return false;
    c->count--;
    s->count--;
    if (is_bitmap(c)) c->bitmap[offset_of(n) / 64] &= ~bit_of(offset_of(n));
    else c->array[at] = c->array[c->count];
    if (!c->count) {
        free(c->array);
        *c = (chunk){.key = c->key};
    }
    return true;
}

/* Queue all chunks, with the lowest at the end. */
static vel_status begin_pass(integer_set *s) {
    size_t count = 0;
    if (buffer_reserve(&s->queue, 2 * s->used * sizeof(radix_item))) return VEL_E_NOMEM;
    radix_item *items = (radix_item *)(void *)s->queue.data;
    for (const chunk *c = s->chunks; c < s->chunks + s->slots; c++)
        if (c->count) items[count++] = (radix_item){~c->key, c->key};
    radix_sort(items, items + count, count);
    s->queue.size = count * sizeof *items;
    return VEL_OK;
}

/* An array is left in descending order, because `find` begins at its end. */
static vel_status read_chunk(chunk *c, vel_buffer *out) {
    uint64_t own[BITMAP_WORDS], first = (c->key - 1) << CHUNK_BITS;
    const uint64_t *bitmap = is_bitmap(c) ? c->bitmap : own;
    if (buffer_reserve(out, c->count * sizeof first)) return VEL_E_NOMEM;
    uint64_t *members = (uint64_t *)(void *)(out->data + out->size), *to = members;
    if (!is_bitmap(c)) array_to_bitmap(c, own);
    for (uint32_t i = 0; i < BITMAP_WORDS; i++)
        for (uint64_t word = bitmap[i]; word; word &= word - 1)
            *to++ = first + i * 64 + (unsigned)__builtin_ctzll(word);
    for (uint32_t i = 0; !is_bitmap(c) && i < c->count; i++)
        c->array[c->count - 1 - i] = offset_of(members[i]);
    out->size += c->count * sizeof first;
    return VEL_OK;
}

vel_status integer_set_read(integer_set *s, vel_buffer *out) {
    while (s->count && (s->queue.size || !out->size)) {
        if (!s->queue.size && begin_pass(s)) return VEL_E_NOMEM;
        s->queue.size -= sizeof(radix_item);
        chunk *c = slot_of(s, ((const radix_item *)(void *)(s->queue.data + s->queue.size))->value);
        if (c->count) return read_chunk(c, out);
    }
    return VEL_END;
}
