/* spaces.c: see spaces.h. */
#include "db/spaces.h"

#include "db/engine.h"
#include "db/wake.h"

#define PART_KEYS 256u         /* brought in together */
#define PART_KEYS_BEHIND 2048u /* likewise, when nobody waits for them */

void spaces_begin(vel_spaces *s) {
    memset(s, 0, sizeof *s);
    for (uint32_t family = 0; family < RUN_FAMILIES; family++) runs_begin(&s->runs[family], family);
    s->next_run = 1;
    s->expiries = 1;
    s->next = 2;
    s->room = s->shed_at = UINT64_MAX;
}

void spaces_close(vel_spaces *s) {
    buffer_free(&s->listed.data);
    journal_free(&s->journal);
    unwritten_free(s->sorted);
    s->sorted = NULL;
    for (uint32_t i = 0; i < TAKEN_MAX; i++) taken_journal_free(&s->taken[i]);
    spaces_close_readers(s);
    free(s->pages);
    for (uint32_t family = 0; family < RUN_FAMILIES; family++) runs_close(&s->runs[family]);
}

void spaces_close_readers(vel_spaces *s) {
    for (uint32_t family = 0; family < RUN_FAMILIES; family++) sum_close(&s->readers[family]);
}

void taken_journal_free(taken_journal *t) {
    journal_free(&t->journal);
    unwritten_free(t->sorted);
    t->sorted = NULL;
}

uint64_t spaces_sorted_memory(const vel_spaces *s) {
    uint64_t memory = unwritten_memory(s->sorted);
    for (uint32_t i = 0; i < TAKEN_MAX; i++) memory += unwritten_memory(s->taken[i].sorted);
    return memory;
}

bool spaces_note(const vel_engine *e) {
    return e->directory && (!e->options.read_only || e->spaces.tail);
}

void spaces_add(vel_engine *e, vel_btree *t) {
    if (!spaces_note(e)) return;
    engine_requires_lock(e);
    t->space = e->spaces.next++;
    t->journal = &e->spaces.journal;
}

void spaces_add_map(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    c->notes_map = spaces_note(e);
    if (c->notes_map) c->map = SPACE_OF_MAP | e->spaces.next++;
}

/* The first listed tree of a collection; they are in the order of collections. */
static uint32_t first_listed(const runs_listing *l, uint32_t collection) {
    uint32_t low = 0, high = l->tree_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (l->trees[middle].collection < collection) low = middle + 1;
        else high = middle;
    }
    return low;
}

bool spaces_wait(const vel_engine *e) {
    engine_requires_lock(e);
    return e->spaces.waiting && e->log.seq == e->spaces.opened_seq;
}

const listed_tree *spaces_take(vel_engine *e, vel_btree *t, uint32_t collection,
                               uint64_t definition) {
    engine_requires_lock(e);
    const runs_listing *l = &e->spaces.listed;
    const listed_tree *found = NULL;
    if (!spaces_wait(e)) return NULL;
    for (uint32_t i = first_listed(l, collection); i < l->tree_count; i++) {
        const listed_tree *x = &l->trees[i];
        if (x->collection != collection) break;
        if (x->definition != definition) continue;
        if (found) return NULL;
        found = x;
    }
    if (found) t->space = found->space;
    return found;
}

void spaces_taken(vel_engine *e, uint32_t collection) {
    engine_requires_lock(e);
    vel_spaces *s = &e->spaces;
    uint32_t waiting = s->waiting;
    if (!waiting) return;
    for (uint32_t i = first_listed(&s->listed, collection);
         i < s->listed.tree_count && s->listed.trees[i].collection == collection; i++)
        waiting -= listed_waits(&s->listed.trees[i]);
    atomic_set_release(&s->waiting, waiting);
    if (waiting) return;
    buffer_free(&s->listed.data);
    background_wake_flusher(e);  /* documents may have expired */
    if (!e->options.bounded) background_wake_checkpointer(e);  /* it reads them into memory */
}

static vel_status open_runs(vel_spaces *s, vel_runs *runs, sum_cursor *in) {
    sum_close(in);
    if (s->read && !s->pages) s->pages = calloc(1, sizeof *s->pages);  /* NULL: it does without */
    vel_status status = sum_open(in, runs, 0, RUNS_MAX);
    if (status) sum_close(in);
    for (uint32_t i = 0; i < in->count; i++) in->sources[i].run->kept = s->pages;
    return status;
}

static vel_status add_journal(vel_engine *e, vel_unwritten **sorted, const vel_journal *j,
                              uint32_t space, const uint64_t *head, vel_error *error) {
    if (j->lost) return vel_fail(error, VEL_E_CORRUPT, 0, NULL, 0, "changes found no memory");
    return unwritten_add(sorted, j, space, head, &e->slab, spaces_reader(&e->spaces, space));
}

/* Let the reader read a key space as it is now, or with `head` the keys that begin so. */
static vel_status open_reader(vel_engine *e, uint32_t space, const uint64_t *head,
                              vel_error *error) {
    engine_requires_lock(e);
    vel_spaces *s = &e->spaces;
    vel_runs *runs = &s->runs[space_family(space)];
    sum_cursor *in = spaces_reader(s, space);
    bool same = in->count && in->changes == atomic_get_relaxed(&runs->changes);
    vel_status status = same ? VEL_OK : open_runs(s, runs, in);
    if ((atomic_add_relaxed(&runs->seeks, 1) + 1) % RUNS_SEEKS == 0 && e->opened && s->read)
        background_wake_checkpointer(e);
    in->trees = 0;
    for (uint32_t i = 0; i < TAKEN_MAX && !status; i++)
        status = add_journal(e, &s->taken[i].sorted, &s->taken[i].journal, space, head, error);
    if (!status && s->read) status = add_journal(e, &s->sorted, &s->journal, space, head, error);
    return status;
}

vel_status spaces_seek(vel_engine *e, uint32_t space, const uint8_t *key, uint32_t size,
                       vel_error *error) {
    engine_requires_lock(e);
    uint8_t whole[RUN_KEY_MAX];
    store_u32(whole, __builtin_bswap32(space));
    memcpy(whole + JOURNAL_SPACE_SIZE, key, size);
    vel_status status = open_reader(e, space, NULL, error);
    sum_cursor *in = spaces_reader(&e->spaces, space);
    return status ? status : sum_seek(in, whole, JOURNAL_SPACE_SIZE + size, NULL, error);
}

vel_status spaces_find(vel_engine *e, uint32_t space, uint32_t tag, vel_error *error) {
    engine_requires_lock(e);
    uint64_t head = (uint64_t)space << 32 | tag;
    vel_status status = open_reader(e, space, &head, error);
    return status ? status : sum_find(spaces_reader(&e->spaces, space), head, error);
}

vel_status spaces_next(vel_engine *e, uint32_t space, vel_error *error) {
    engine_requires_lock(e);
    sum_cursor *in = spaces_reader(&e->spaces, space);
    vel_status status = sum_next(in, error);
    return status || run_key_space(in->key) == space ? status : VEL_END;
}

vel_status spaces_mend(vel_engine *e, vel_status status, vel_error *error) {
    engine_requires_lock(e);
    bool damaged = status == VEL_E_CORRUPT || status == VEL_E_IO;
    if (!damaged || e->closed || e->spaces.replaying) return status;
    status = e->spaces.rebuild(e, error);
    return status ? status : VEL_BUSY;
}

static vel_status bring(vel_engine *e, vel_btree *t, vel_latch *latch, const btree_gap *gap,
                        const uint8_t *key, uint32_t size, bool below, uint64_t count,
                        vel_error *error) {
    vel_spaces *s = &e->spaces;
    vel_error own;
    if (!error) error = &own;
    sum_part part = {.keys = {0}};
    engine_requires_lock(e);
    vel_status status = open_reader(e, t->space, NULL, error);
    if (!status)
        status = sum_read_part(spaces_reader(s, t->space), t->space, gap, key, size, below, count,
                               &part, error);
    if (!status) {
        if (latch) latch_close(latch);
        status = btree_fill(t, gap, &part.part);
        if (latch) latch_open(latch);
    }
    if (!e->options.bounded && !s->wants_all) {
        atomic_set_relaxed(&s->wants_all, true);
        background_wake_checkpointer(e);
    }
    buffer_free(&part.keys);
    return spaces_mend(e, status, error);
}

vel_status spaces_bring(vel_engine *e, vel_btree *t, vel_latch *latch, const uint8_t *key,
                        uint32_t size, bool nonblock, vel_error *error) {
    engine_requires_lock(e);
    btree_gap gap;
    vel_status status = VEL_OK;
    while (!status && btree_find_gap(t, key, size, &gap))
        status = nonblock ? VEL_BUSY : bring(e, t, latch, &gap, key, size, false, PART_KEYS, error);
    return status;
}

vel_status spaces_go_on(vel_engine *e, vel_btree *t, vel_latch *latch, const btree_cursor *c,
                        bool nonblock, vel_error *error) {
    engine_requires_lock(e);
    btree_gap gap;
    const uint8_t *key;
    uint32_t size;
    vel_assert(c->gap);
    if (nonblock) return VEL_BUSY;
    btree_cursor_gap(c, &gap, &key, &size);
    return bring(e, t, latch, &gap, key, size, c->reverse, PART_KEYS, error);
}

vel_status spaces_bring_some(vel_engine *e, vel_btree *t, vel_latch *latch, btree_gap *at,
                             vel_error *error) {
    engine_requires_lock(e);
    btree_cursor c;
    const uint8_t *key;
    uint32_t size;
    if (!btree_seek_gap(t, &c, at->low, at->low_size)) return VEL_END;
    btree_cursor_gap(&c, at, &key, &size);
    return bring(e, t, latch, at, at->low, at->low_size, false, PART_KEYS_BEHIND, error);
}
