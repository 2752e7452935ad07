/* memtable.c: see memtable.h. */
#include "runs/memtable.h"

#include "base/bloom.h"

#define HEADS_PAGES 64u  /* of the filter: one wrong answer has the whole journal sorted in */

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

/* Which of `next` is that of a key space. */
static uint32_t number_of(const vel_memtable *u, uint32_t keyspace) {
    uint32_t i = 0;
    while (i < u->count && u->keyspaces[i] != keyspace) i++;
    return i;
}

static vel_status sort_in(vel_memtable *u, const uint8_t *key, uint32_t size, bool inserted) {
    vel_btree *same = &u->keys[inserted], *opposite = &u->keys[!inserted];
    vel_assert(size + RUN_SLACK <= BTREE_KEY_MAX);
    if (opposite->count && btree_remove(opposite, key, size)) return VEL_OK;
    vel_status status = btree_reserve(same, 1);
    if (!status) btree_insert(same, key, size);
    return status;
}

/* The entry at a place, which may be at the end of its piece. NULL: there is none yet. */
VEL_INLINE const uint8_t *entry_at(const vel_write_buffer *j, write_buffer_position *p) {
    if (!p->chunk) p->chunk = j->first;
    while (p->at == p->chunk->used) {
        if (!p->chunk->next) return NULL;
        *p = (write_buffer_position){p->chunk->next, 0};
    }
    return p->chunk->bytes + p->at;
}

static vel_status catch_up(vel_memtable *u, const vel_write_buffer *j, uint32_t keyspace) {
    uint32_t number = number_of(u, keyspace);
    if (number == u->count && number < MEMTABLE_KEYSPACES) u->keyspaces[u->count++] = keyspace;
    write_buffer_position *p = &u->next[number];
    for (const uint8_t *entry; (entry = entry_at(j, p)); p->at += 5 + load_u32(entry + 1)) {
        uint32_t its = run_keyspace(entry + 5);
        if (number < MEMTABLE_KEYSPACES ? its != keyspace : number_of(u, its) != number) continue;
        vel_status status = sort_in(u, entry + 5, load_u32(entry + 1), *entry);
        if (status) return status;
    }
    return VEL_OK;
}

/* Whether the journal surely has no key of a map that begins with a head. */
static bool lacks_head(vel_memtable *u, const vel_write_buffer *j, uint64_t head) {
    write_buffer_position *p = &u->next_head;
    if (!u->heads && !(u->heads = calloc(HEADS_PAGES, RUN_PAGE_SIZE))) return false;
    for (const uint8_t *entry; (entry = entry_at(j, p)); p->at += 5 + load_u32(entry + 1)) {
        __builtin_prefetch(entry + 2 * WRITE_BUFFER_PREFETCH);
        if (keyspace_group(run_keyspace(entry + 5)) != RUN_GROUP_KEYDIRS) continue;
        uint64_t its = run_key_head(entry + 5);
        u->heads[run_filter_word(its, HEADS_PAGES)] |= bloom_bits(its);
    }
    return bloom_excludes(u->heads[run_filter_word(head, HEADS_PAGES)], head);
}

vel_status memtable_add(vel_memtable **u, const vel_write_buffer *j, uint32_t keyspace,
                        const uint64_t *head, vel_slab *slab, merge_iter *to) {
    if (!j->first) return VEL_OK;
    if (!*u && !(*u = memtable_new(slab))) return VEL_E_NOMEM;
    if (head && lacks_head(*u, j, *head)) return VEL_OK;
    vel_status status = catch_up(*u, j, keyspace);
    for (int inserted = 0; inserted < 2 && !status; inserted++)
        if ((*u)->keys[inserted].count)
            merge_iter_add_tree(to, &(*u)->keys[inserted], &(*u)->at[inserted], inserted ? 1 : -1);
    return status;
}
