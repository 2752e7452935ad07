/* packed.c: see packed.h. */
#include "keydir/packed.h"

#define FLAG_BITS (SIZE_CLASS_BITS + 1)  /* of a log pointer, above its address */
#define STOP_INTERVAL 4096u              /* keys */

static uint32_t sign_bit(const packed_run *p) { return p->address_bits + FLAG_BITS; }
static uint32_t distance_shift(const packed_run *p) { return sign_bit(p) + 1; }
static const packed_block *blocks_of(const packed_run *p) {
    return (const packed_block *)(const void *)(p->entries + p->count);
}

typedef struct {
    packed_run *p;
    vel_buffer blocks;
    packed_block block;       /* the last one */
    uint64_t head;            /* of the last key */
} packer;

/* Keys with the same head stay in one block. */
static vel_status add_key(packer *k, uint64_t head, uint64_t pointer, bool deleted) {
    packed_run *p = k->p;
    bool full = p->count - k->block.first >= PACKED_BLOCK_KEYS && head != k->head;
    if (!p->count || full || head - k->block.head > UINT64_MAX >> distance_shift(p)) {
        k->block = (packed_block){head, p->count};
        if (buffer_append(&k->blocks, &k->block, sizeof k->block)) return VEL_E_NOMEM;
    }
    k->head = head;
    p->entries[p->count++] = (head - k->block.head) << distance_shift(p) |
                             (uint64_t)deleted << sign_bit(p) |
                             pointer >> LOG_ADDRESS_BITS << p->address_bits |
                             (pointer & BLOCK_ADDRESS);
    return VEL_OK;
}

static vel_status add_keys(packer *k, run_cursor *c, uint64_t end, const uint32_t *stop,
                           vel_error *error) {
    const run_node *leaf = c->nodes;
    vel_status status = run_seek(c, (uint8_t[RUN_SLACK]){0}, 0, false, error);
    while (!status && !(status = run_next(c, error))) {
        uint64_t pointer = __builtin_bswap64(load_u64(leaf->key + RUN_HEAD));
        if (leaf->size != KEYSPACE_ID_SIZE + KEYDIR_KEY_SIZE || pointer & ~BLOCK_LOG_POINTER ||
            (pointer & BLOCK_ADDRESS) >= end || k->p->count == c->run->info.entries)
            return runs_corrupt(error);
        if (k->p->count % STOP_INTERVAL == 0 && atomic_get_relaxed(stop)) return VEL_E_CLOSED;
        status = add_key(k, run_key_head(leaf->key), pointer, leaf->deleted);
    }
    return status == VEL_END ? VEL_OK : status;
}

static vel_status append_blocks(packer *k) {
    uint64_t used = sizeof(packed_run) + k->p->count * sizeof(uint64_t);
    uint64_t bytes = used + k->blocks.size;
    packed_run *p = array_realloc(k->p, used, bytes, 1);
    if (!p) return VEL_E_NOMEM;
    k->p = p;
    p->bytes = bytes;
    p->block_count = k->blocks.size / sizeof(packed_block);
    if (p->block_count) memcpy(p->entries + p->count, k->blocks.data, k->blocks.size);
    return VEL_OK;
}

vel_status packed_read(vel_run *r, uint64_t end, const uint32_t *stop, packed_run **out,
                       vel_error *error) {
    run_cursor *c = NULL;
    run_readahead readahead = {0};
    packer k = {.p = malloc(packed_size(r))};
    vel_status status = k.p ? run_cursor_new(r, &c) : VEL_E_NOMEM;
    if (!status) {
        *k.p = (packed_run){.address_bits = 64 - (uint32_t)__builtin_clzll((end - 1) | 1)};
        c->readahead = &readahead;
        status = add_keys(&k, c, end, stop, error);
    }
    if (!status) status = append_blocks(&k);
    free(c);
    buffer_free(&k.blocks);
    if (status) free(k.p);
    *out = status ? NULL : k.p;
    return status;
}

vel_status packed_find(const packed_run *p, uint64_t head, packed_visit visit, void *context) {
    const packed_block *block = blocks_of(p), *blocks_end = block + p->block_count;
    if (!p->block_count || head < block->head) return VEL_OK;
    for (uint64_t left = p->block_count; left > 1; left -= left / 2) {
        __builtin_prefetch(block + left / 4);
        __builtin_prefetch(block + left / 2 + left / 4);
        block += block[left / 2].head <= head ? left / 2 : 0;
    }
    const uint64_t *entry = p->entries + block->first;
    const uint64_t *end = p->entries + (block + 1 < blocks_end ? block[1].first : p->count);
    uint64_t distance = head - block->head, addresses = ((uint64_t)1 << p->address_bits) - 1;
    vel_status status = VEL_OK;
    for (const uint64_t *line = entry; line < end; line += 8) __builtin_prefetch(line);
    while (entry < end && *entry >> distance_shift(p) < distance) entry++;
    for (; !status && entry < end && *entry >> distance_shift(p) == distance; entry++) {
        uint64_t flags = *entry >> p->address_bits & ((1u << FLAG_BITS) - 1);
        status = visit(context, flags << LOG_ADDRESS_BITS | (*entry & addresses),
                       *entry >> sign_bit(p) & 1 ? -1 : 1);
    }
    return status;
}
