/* memtable.c: see memtable.h. */
#include "runs/memtable.h"

#include "base/bloom.h"

#define FILTER_PAGES 64u  /* large: one false positive forces sorting the whole buffer */

void memtable_free(vel_memtable *u) {
    for (int sign = 0; u && sign < 2; sign++) btree_close(&u->keys[sign]);
    if (u) free(u->heads);
    free(u);
}

static vel_memtable *memtable_new(vel_slab *slab) {
    vel_memtable *u = calloc(1, sizeof *u);
    if (u && !btree_open(&u->keys[0], slab) && !btree_open(&u->keys[1], slab)) return u;
    memtable_free(u);
    return NULL;
}

/* The index of a keyspace in `next`. */
static uint32_t keyspace_slot(const vel_memtable *u, uint32_t keyspace) {
    uint32_t i = 0;
    while (i < u->count && u->keyspaces[i] != keyspace) i++;
    return i;
}

static vel_status insert_key(vel_memtable *u, const uint8_t *key, uint32_t size, bool inserted) {
    vel_btree *same = &u->keys[inserted], *opposite = &u->keys[!inserted];
    vel_assert(size + RUN_SLACK <= BTREE_KEY_MAX);
    if (opposite->count && btree_remove(opposite, key, size)) return VEL_OK;
    vel_status status = btree_reserve(same, 1);
    if (!status) btree_insert(same, key, size);
    return status;
}

/* The entry at a position, moving to the next chunk if necessary. NULL if there is none yet. */
VEL_INLINE const uint8_t *entry_at(const vel_write_buffer *j, write_buffer_position *p) {
    if (!p->chunk) p->chunk = j->first;
    while (p->at == p->chunk->used) {
        if (!p->chunk->next) return NULL;
        *p = (write_buffer_position){p->chunk->next, 0};
    }
    return p->chunk->bytes + p->at;
}

static vel_status catch_up(vel_memtable *u, const vel_write_buffer *j, uint32_t keyspace) {
    uint32_t number = keyspace_slot(u, keyspace);
    if (number == u->count && number < MEMTABLE_KEYSPACES) u->keyspaces[u->count++] = keyspace;
    write_buffer_position *p = &u->next[number];
    for (const uint8_t *entry; (entry = entry_at(j, p)); p->at += 5 + load_u32(entry + 1)) {
        uint32_t other = run_keyspace(entry + 5);
        if (number < MEMTABLE_KEYSPACES ? other != keyspace : keyspace_slot(u, other) != number)
            continue;
        vel_status status = insert_key(u, entry + 5, load_u32(entry + 1), *entry);
        if (status) return status;
    }
    return VEL_OK;
}

/* Whether the Bloom filter proves that the write buffer has no keydir key with this prefix. */
static bool excludes_head(vel_memtable *u, const vel_write_buffer *j, uint64_t head) {
    write_buffer_position *p = &u->next_head;
    if (!u->heads && !(u->heads = calloc(FILTER_PAGES, RUN_PAGE_SIZE))) return false;
    for (const uint8_t *entry; (entry = entry_at(j, p)); p->at += 5 + load_u32(entry + 1)) {
        __builtin_prefetch(entry + 2 * WRITE_BUFFER_PREFETCH);
        if (keyspace_group(run_keyspace(entry + 5)) != RUN_GROUP_KEYDIRS) continue;
        uint64_t other = run_key_head(entry + 5);
        u->heads[run_filter_word(other, FILTER_PAGES)] |= bloom_bits(other);
    }
    return bloom_excludes(u->heads[run_filter_word(head, FILTER_PAGES)], head);
}

vel_status memtable_add(vel_memtable **u, const vel_write_buffer *j, uint32_t keyspace,
                        const uint64_t *head, vel_slab *slab, merge_iter *to) {
    if (!j->first) return VEL_OK;
    if (!*u && !(*u = memtable_new(slab))) return VEL_E_NOMEM;
    if (head && excludes_head(*u, j, *head)) return VEL_OK;
    vel_status status = catch_up(*u, j, keyspace);
    for (int inserted = 0; inserted < 2 && !status; inserted++)
        if ((*u)->keys[inserted].count)
            merge_iter_add_tree(to, &(*u)->keys[inserted], &(*u)->at[inserted], inserted ? 1 : -1);
    return status;
}
