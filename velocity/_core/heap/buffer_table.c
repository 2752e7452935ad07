/* buffer_table.c: see buffer_table.h. The table uses linear probing. A slot has 32 bits of the
 * hash, the number of the entry's chunk plus one, and the entry's offset. 0 is an empty slot. */
#include "heap/buffer_table.h"

#define SLOTS_MIN 256u
#define OFFSET_BITS 16
#define CHUNKS_MAX 0xFFFFu
static_assert(WRITE_BUFFER_CHUNK_MAX <= 1u << OFFSET_BITS, "a slot has the offset of any entry");

struct buffer_table {
    uint64_t *slots;
    uint64_t mask, count;
    const write_buffer_chunk **chunks;  /* those read so far */
    size_t chunk_count, chunk_capacity;
    uint32_t at;              /* offset of the next entry in the last of them */
    uint64_t bytes;           /* of the entries read so far */
};

void buffer_table_free(buffer_table *t) {
    if (!t) return;
    free(t->slots);
    free(t->chunks);
    free(t);
}

static uint64_t head_of(const uint8_t *entry) {
    return __builtin_bswap64(load_u64(buffer_entry_key(entry)));
}
static uint64_t hash_of(uint64_t head) { return head * 0x9E3779B97F4A7C15u >> 32; }
static uint64_t home_of(const buffer_table *t, uint64_t slot) { return slot >> 32 & t->mask; }
static const uint8_t *entry_of(const buffer_table *t, uint64_t slot) {
    return t->chunks[((uint32_t)slot >> OFFSET_BITS) - 1]->bytes + (uint16_t)slot;
}

static vel_status grow(buffer_table *t) {
    uint64_t *old = t->slots, before = old ? t->mask + 1 : 0, count = old ? 2 * before : SLOTS_MIN;
    uint64_t *slots = calloc(count, sizeof *slots);
    if (!slots) return VEL_E_NOMEM;
    t->slots = slots;
    t->mask = count - 1;
    for (uint64_t i = 0; i < before; i++) {
        if (!old[i]) continue;
        uint64_t at = home_of(t, old[i]);
        while (slots[at]) at = (at + 1) & t->mask;
        slots[at] = old[i];
    }
    free(old);
    return VEL_OK;
}

/* Empty a slot, and move later ones back so that no probe ends early. */
static void remove_slot(buffer_table *t, uint64_t hole) {
    for (uint64_t at = (hole + 1) & t->mask; t->slots[at]; at = (at + 1) & t->mask) {
        if (((at - home_of(t, t->slots[at])) & t->mask) < ((at - hole) & t->mask)) continue;
        t->slots[hole] = t->slots[at];
        hole = at;
    }
    t->slots[hole] = 0;
    t->count--;
}

static bool cancels(const uint8_t *a, const uint8_t *b) {
    return buffer_entry_sign(a) != buffer_entry_sign(b) && !buffer_entry_order(a, b);
}

/* Add the entry at the table's position. */
static vel_status add_entry(buffer_table *t, const uint8_t *entry) {
    if (t->count >= t->mask / 4 * 3 && grow(t)) return VEL_E_NOMEM;
    uint64_t hash = hash_of(head_of(entry)), at = hash & t->mask;
    for (; t->slots[at]; at = (at + 1) & t->mask) {
        if (t->slots[at] >> 32 != hash || !cancels(entry_of(t, t->slots[at]), entry)) continue;
        remove_slot(t, at);
        return VEL_OK;
    }
    t->slots[at] = hash << 32 | t->chunk_count << OFFSET_BITS | t->at;
    t->count++;
    return VEL_OK;
}

static vel_status add_chunk(buffer_table *t, const write_buffer_chunk *chunk) {
    if (t->chunk_count == CHUNKS_MAX ||
        array_reserve(t->chunks, t->chunk_count, t->chunk_capacity, 1, 16))
        return VEL_E_NOMEM;
    t->chunks[t->chunk_count++] = chunk;
    t->at = 0;
    return VEL_OK;
}

static vel_status catch_up(buffer_table *t, const write_buffer_view *v) {
    vel_status status = t->chunk_count ? VEL_OK : add_chunk(t, v->first);
    while (!status && t->bytes < v->bytes) {
        const write_buffer_chunk *chunk = t->chunks[t->chunk_count - 1];
        if (t->at == atomic_get_relaxed(&chunk->used)) {
            status = add_chunk(t, chunk->next);
            continue;
        }
        const uint8_t *entry = chunk->bytes + t->at;
        if (*buffer_entry_key(entry) & 0x80 && (status = add_entry(t, entry))) break;
        t->at += buffer_entry_size(entry);
        t->bytes += buffer_entry_size(entry);
    }
    return status;
}

vel_status buffer_table_find(const write_buffer_view *v, uint64_t head, buffer_entry_visit visit,
                             void *context) {
    if (!v->first->table && !(v->first->table = calloc(1, sizeof(buffer_table))))
        return VEL_E_NOMEM;
    buffer_table *t = v->first->table;
    vel_status status = catch_up(t, v);
    if (status) {  /* it may have stopped between two entries that were published together */
        buffer_table_free(t);
        v->first->table = NULL;
        return status;
    }
    uint64_t hash = hash_of(head);
    for (uint64_t at = hash & t->mask; !status && t->count && t->slots[at]; at = (at + 1) & t->mask)
        if (t->slots[at] >> 32 == hash && head_of(entry_of(t, t->slots[at])) == head)
            status = visit(context, entry_of(t, t->slots[at]));
    return status;
}
