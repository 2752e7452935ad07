/* unwritten.c: see unwritten.h. */
#include "runs/unwritten.h"

void unwritten_free(vel_unwritten *u) {
    for (int sign = 0; u && sign < 2; sign++) btree_close(&u->keys[sign]);
    free(u);
}

static vel_unwritten *unwritten_new(vel_slab *slab) {
    vel_unwritten *u = calloc(1, sizeof *u);
    if (u && !btree_open(&u->keys[0], slab) && !btree_open(&u->keys[1], slab)) return u;
    unwritten_free(u);
    return NULL;
}

/* Which of `next` is that of a key space. */
static uint32_t number_of(const vel_unwritten *u, uint32_t space) {
    uint32_t i = 0;
    while (i < u->count && u->spaces[i] != space) i++;
    return i;
}

static vel_status sort_in(vel_unwritten *u, const uint8_t *key, uint32_t size, bool comes) {
    vel_btree *same = &u->keys[comes], *opposite = &u->keys[!comes];
    vel_assert(size + RUN_SLACK <= BTREE_KEY_MAX);
    if (opposite->count && btree_remove(opposite, key, size)) return VEL_OK;
    vel_status status = btree_reserve(same, 1);
    if (!status) btree_insert(same, key, size);
    return status;
}

static vel_status catch_up(vel_unwritten *u, const vel_journal *j, uint32_t space) {
    uint32_t number = number_of(u, space);
    if (number == u->count && number < UNWRITTEN_SPACES) u->spaces[u->count++] = space;
    journal_place *p = &u->next[number];
    if (!p->piece) p->piece = j->first;
    for (;; *p = (journal_place){p->piece->next, 0}) {
        while (p->at < p->piece->used) {
            const uint8_t *entry = p->piece->bytes + p->at;
            uint32_t size = load_u32(entry + 1), its = __builtin_bswap32(load_u32(entry + 5));
            if (number < UNWRITTEN_SPACES ? its == space : number_of(u, its) == number) {
                vel_status status = sort_in(u, entry + 5, size, *entry);
                if (status) return status;
            }
            p->at += 5 + size;
        }
        if (!p->piece->next) return VEL_OK;
    }
}

vel_status unwritten_add(vel_unwritten **u, const vel_journal *j, uint32_t space, vel_slab *slab,
                         sum_cursor *to) {
    if (!j->first) return VEL_OK;
    if (!*u && !(*u = unwritten_new(slab))) return VEL_E_NOMEM;
    vel_status status = catch_up(*u, j, space);
    for (int comes = 0; comes < 2 && !status; comes++)
        if ((*u)->keys[comes].count)
            sum_add_tree(to, &(*u)->keys[comes], &(*u)->at[comes], comes ? 1 : -1);
    return status;
}
