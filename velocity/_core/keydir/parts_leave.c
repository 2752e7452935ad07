/* parts_leave.c: documents on disk leave their table. See parts.h. */
#include "keydir/parts.h"

#define BLOCKS_AHEAD 16u  /* are being fetched while one is looked at */
#define TAG_BLOCKS_MAX 64u  /* more documents of one tag stay */

static void mark_away(vel_parts *p, uint64_t part) {
    if (part_is_away(p, part)) return;
    atomic_set_release(&p->away[part / 64], p->away[part / 64] | (uint64_t)1 << part % 64);
    p->left++;
}

/* Let the parts of a table be as small as its documents ask for. */
static void fit(vel_collection *c) {
    vel_parts *old = c->parts;
    if (old && (old->count == 1u << PARTS_BITS_MAX ||
                (uint64_t)old->count * 4 * PART_DOCUMENTS >= c->documents))
        return;
    vel_parts *p = parts_new(c->documents);
    if (!p) return;
    for (uint32_t i = 0; old && i < p->count; i++)
        if (part_is_away(old, i >> (old->shift - p->shift))) mark_away(p, i);
    p->coarser = old;
    atomic_set_release(&c->parts, p);
}

/* From which location on documents stay: a write that may be undone needs its own in the table. */
static uint64_t first_staying(const vel_engine *e) {
    uint64_t durable = atomic_get_acquire(&e->log.durable_seq);
    if (e->keyspaces.stay_seq > durable) return 0;
    for (uint64_t i = 0; i < e->undo_count; i++)
        if (e->undo[i].seq > durable) return e->undo[i].location;
    return UINT64_MAX;
}

/* Take all documents of a tag out, or none. */
static void tag_leave(vel_engine *e, vel_collection *c, uint64_t hash, uint64_t staying,
                      epoch_group *left) {
    vel_ref refs[TAG_BLOCKS_MAX + 1];
    table_probe probe;
    uint32_t position, count = 0;
    table_probe_begin(&c->table, hash, &probe);
    for (; (refs[count] = table_probe_next(&probe, &position)); count++) {
        uint64_t header = block_header(slab_at(&e->slab, refs[count]));
        if (!(header & BLOCK_COLD) || (header & BLOCK_LOCATION) >= staying) return;
        if (count == TAG_BLOCKS_MAX) return;
    }
    mark_away(c->parts, table_tag(hash) >> c->parts->shift);
    for (uint32_t i = 0; i < count; i++) {
        table_remove(&c->table, hash, refs[i]);
        epoch_group_add(left, &e->limbo, &e->slab, refs[i]);
    }
}

void parts_leave(vel_engine *e, vel_collection *c, uint64_t bytes) {
    engine_requires_lock(e);
    uint64_t *slots = malloc(TABLE_WALK_MIN * sizeof *slots);
    uint64_t staying = first_staying(e), before = c->table.used, passed = 0;
    epoch_group left;
    left.count = 0;
    fit(c);
    vel_parts *p = c->parts;
    parts_move_begin(c, TURN_MOVING);
    while (slots && p && passed < TABLE_TAGS && (before - c->table.used) * PLACE_BYTES < bytes) {
        bool done;
        uint64_t from = p->hand;
        size_t count = table_walk(&c->table, &p->hand, slots, TABLE_WALK_MIN, &done);
        passed += (p->hand >> 32) - (from >> 32);
        if (done) p->hand = 0;
        p->sparse = true;
        for (size_t i = 0; i < count; i++) {
            if (i + BLOCKS_AHEAD < count)
                __builtin_prefetch(slab_at(&e->slab, table_slot_ref(slots[i + BLOCKS_AHEAD])));
            tag_leave(e, c, slots[i], staying, &left);
        }
        for (size_t i = 0; i < count; i++) table_tighten(&c->table, slots[i]);
    }
    parts_move_end(c, TURN_MOVING);
    epoch_retire_group(&e->limbo, &e->slab, &left);
    free(slots);
}
