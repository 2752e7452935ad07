/* cache.c: see cache.h. */
#include "db/cache.h"

#include "db/block.h"
#include "db/engine.h"

/* In a block's `home`, above the place. */
#define IN_MAIN ((uint64_t)1 << 63)  /* else small */
#define WRITTEN ((uint64_t)1 << 62)  /* replaced since it entered the queue */
#define CREDIT ((uint64_t)1 << 59)   /* times 0 to 7: rounds that the record may pass unread */
#define CREDIT_MAX (7 * CREDIT)
#define HEADROOM_MAX ((uint64_t)4 << 10)  /* bytes that may be made free beyond what is needed */
#define SLOT_BYTES 16u      /* of a table that is half full, for each record */
#define GHOST_SET 32u       /* ghosts: a cache line */
#define GHOST_MAIN 31u      /* the place of the main queue's one ghost in a set */
#define GHOST_SET_FOR 6144u /* bytes of the budget */
#define GHOST_SETS_MAX (1u << 23)
/* Records of the main queue that are passed over, at most, until one must go: where all were read
 * since their last turn, the first would otherwise go after a walk through all. */
#define CHANCES 64u

/* How a bounded block begins. Readers set a bit of the header. */
typedef struct { uint64_t header, home; } cached;

static cached *cached_at(const vel_engine *e, vel_ref ref) {
    return (cached *)(void *)slab_at(&e->slab, ref);
}
static vel_ref place_of(const cached *block) { return block->home & TABLE_REF_MASK; }
static cache_queue *queue_of(vel_cache *c, const cached *block) {
    return block->home & IN_MAIN ? &c->main : &c->small;
}

vel_status cache_open(vel_cache *c, uint64_t budget) {
    memset(c, 0, sizeof *c);
    uint64_t sets = budget / GHOST_SET_FOR;
    sets = sets < 4 ? 4 : sets > GHOST_SETS_MAX ? GHOST_SETS_MAX : sets;
    uint64_t bytes = sets * GHOST_SET * sizeof *c->ghosts;
    c->ghosts = aligned_alloc(64, bytes);
    if (!c->ghosts) return VEL_E_NOMEM;
    memset(c->ghosts, 0, bytes);
    c->ghost_sets = (uint32_t)sets;
    c->budget = budget > 2 * bytes ? budget - bytes : budget / 2;
    c->small_aim = c->budget / 64;
    return VEL_OK;
}

void cache_close(vel_cache *c) {
    free(c->ghosts);
    c->ghosts = NULL;
}

uint64_t cache_memory(const vel_cache *c) {
    return c->small.bytes + c->main.bytes + (c->small.runs + c->main.runs) * CACHE_RUN_SIZE;
}

/* --- ghosts ----------------------------------------------------------------------------------- */

/* A ghost keeps the first bits of a tag. Its set depends on all of them. */
static uint16_t ghost_name(uint64_t hash) { return (uint16_t)(hash >> 48 | 1); }

/* A set has the ghosts of the small queue, the newest first, and then one of the main queue. */
static uint16_t *ghost_set(const vel_cache *c, uint64_t hash) {
    uint32_t mixed = (uint32_t)table_tag(hash) * 0x9E3779B1u;
    return c->ghosts + ((uint64_t)mixed * c->ghost_sets >> 32) * GHOST_SET;
}

void cache_prefetch(const vel_cache *c, uint64_t hash) {
    __builtin_prefetch(ghost_set(c, hash), 1);
}

static void ghost_add(vel_cache *c, const cache_queue *q, uint64_t hash) {
    uint16_t *set = ghost_set(c, hash);
    bool main = q == &c->main;
    if (!main) memmove(set + 1, set, (GHOST_MAIN - 1) * sizeof *set);
    set[main ? GHOST_MAIN : 0] = ghost_name(hash);
}

/* A record of `size` bytes would still be here if its queue were a little longer. What the main
 * queue loses counts twice: it had been read. */
static void aim_move(vel_cache *c, bool main, uint64_t size) {
    uint64_t all = c->small.bytes + c->main.bytes;
    uint64_t least = all / 64, most = all / 2, aim = c->small_aim;
    if (main) c->small_aim = aim > least + 8 * size ? aim - 8 * size : least;
    else c->small_aim = aim + 4 * size < most ? aim + 4 * size : most;
}

/* Forget the ghost of a record that comes back; true when it had left the small queue not long ago.
 * An older one comes back too seldom, as in a scan that is longer than the cache, and one of the
 * main queue has had its chance there. A set tells ages well enough: one that is n-th in its set
 * left about n times as many records ago as there are sets. */
static bool ghost_take(vel_cache *c, uint64_t hash, uint64_t size) {
    uint16_t *set = ghost_set(c, hash), name = ghost_name(hash), any = 0;
    for (uint32_t at = 0; at < GHOST_SET; at++) any |= set[at] == name;
    if (!any) return false;  /* mostly, and known without a branch for each */
    uint32_t at = 0;
    while (set[at] != name) at++;
    set[at] = 0;
    if (at == 0 || at == GHOST_MAIN) aim_move(c, at != 0, size);
    uint64_t count = c->small.count + c->main.count;
    return at != GHOST_MAIN && (uint64_t)at * c->ghost_sets < count - count / 4;
}

/* --- queues ----------------------------------------------------------------------------------- */

/* A run is a block aligned to its size; its places are granules, so that references name them. A
 * place in use holds a document's tag, where a table's slot has it, and its collection's index + 1:
 * that does not change with the document. What looks at no more of a hash than a slot has (tables,
 * ghosts) takes it as the hash. */
typedef struct { uint64_t used; vel_ref older, newer; } run;
#define RUN_GRANULES (CACHE_RUN_SIZE >> SLAB_GRANULE_BITS)
#define RUN_FIRST (sizeof(run) >> SLAB_GRANULE_BITS)  /* granule of its first place */

static vel_ref run_ref(vel_ref place) { return place & ~(vel_ref)(RUN_GRANULES - 1); }
static run *run_at(const vel_engine *e, vel_ref ref) {
    return (run *)(void *)slab_at(&e->slab, ref);
}
static uint64_t *place_at(const vel_engine *e, vel_ref place) {
    return (uint64_t *)(void *)slab_at(&e->slab, place);
}
static vel_collection *collection_of(const vel_engine *e, uint64_t name) {
    return e->collections[table_slot_ref(name) - 1];
}
/* The run that is being filled; its places may all be full already. */
static vel_ref queue_newest(const cache_queue *q) { return q->next ? run_ref(q->next - 1) : 0; }

static void run_close(vel_engine *e, cache_queue *q, vel_ref ref) {
    const run *r = run_at(e, ref);
    if (run_ref(q->oldest) == ref) q->oldest = r->newer + RUN_FIRST;
    if (r->older) run_at(e, r->older)->newer = r->newer;
    run_at(e, r->newer)->older = r->older;
    slab_free(&e->slab, ref);
    q->runs--;
}

static bool run_open(vel_engine *e, cache_queue *q) {
    vel_ref ref, newest = queue_newest(q);
    /* Past the budget, too: a document without a place would stay, and its region with it. */
    uint64_t budget = e->slab.budget;
    e->slab.budget = 0;
    vel_status status = slab_alloc(&e->slab, CACHE_RUN_SIZE, &ref);
    e->slab.budget = budget;
    if (status) return false;
    memset(slab_at(&e->slab, ref), 0, CACHE_RUN_SIZE);
    run_at(e, ref)->older = newest;
    if (q->oldest == q->next) q->oldest = ref + RUN_FIRST;
    q->next = ref + RUN_FIRST;
    q->runs++;
    if (!newest) return true;
    run_at(e, newest)->newer = ref;
    if (!run_at(e, newest)->used) run_close(e, q, newest);
    return true;
}

/* Put a record at the end of a queue. Without memory for a run it gets no place, and stays until it
 * is replaced or deleted. */
static void queue_push(vel_engine *e, cache_queue *q, vel_ref ref, uint64_t name) {
    vel_ref place = 0;
    if (q->next % RUN_GRANULES || run_open(e, q)) {
        place = q->next++;
        *place_at(e, place) = name;
        run_at(e, run_ref(place))->used++;
    }
    cached_at(e, ref)->home = place | (q == &e->cache.main ? IN_MAIN : 0);
    q->bytes += slab_block_size(&e->slab, ref);
    q->count++;
}

static void queue_remove(vel_engine *e, cache_queue *q, vel_ref ref) {
    vel_ref place = place_of(cached_at(e, ref)), in = run_ref(place);
    q->bytes -= slab_block_size(&e->slab, ref);
    q->count--;
    if (!place) return;
    *place_at(e, place) = 0;
    if (!--run_at(e, in)->used && in != queue_newest(q)) run_close(e, q, in);
}

/* The place that comes after another one; q->next at the end. */
static vel_ref queue_after(const vel_engine *e, const cache_queue *q, vel_ref place) {
    if (++place % RUN_GRANULES || place == q->next) return place;
    return run_at(e, run_ref(place - 1))->newer + RUN_FIRST;
}

/* The oldest place in use; 0: none. Those of dropped collections are passed over: their records are
 * being freed, and their tables may name some that are. */
static vel_ref queue_oldest(const vel_engine *e, cache_queue *q) {
    for (; q->oldest != q->next; q->oldest = queue_after(e, q, q->oldest)) {
        uint64_t name = *place_at(e, q->oldest);
        if (name && !collection_of(e, name)->dropped) return q->oldest;
    }
    return 0;
}

/* --- records ---------------------------------------------------------------------------------- */

void cache_insert(vel_engine *e, vel_collection *of, vel_ref ref, uint64_t hash) {
    engine_requires_lock(e);
    vel_cache *c = &e->cache;
    bool again = ghost_take(c, hash, slab_block_size(&e->slab, ref));
    queue_push(e, again ? &c->main : &c->small, ref,
               table_slot_value(hash, (uint64_t)of->index + 1));
    of->cached++;
}

void cache_replace(vel_engine *e, vel_ref old, vel_ref ref) {
    engine_requires_lock(e);
    const cached *from = cached_at(e, old);
    cached *block = cached_at(e, ref);
    uint64_t visited = from->home & WRITTEN ? BLOCK_VISITED
                                            : atomic_get_relaxed(&from->header) & BLOCK_VISITED;
    block->home = from->home | WRITTEN;
    atomic_set_relaxed(&block->header, atomic_get_relaxed(&block->header) | visited);
    queue_of(&e->cache, block)->bytes +=
        slab_block_size(&e->slab, ref) - slab_block_size(&e->slab, old);
}

void cache_remove(vel_engine *e, vel_collection *of, vel_ref ref) {
    engine_requires_lock(e);
    queue_remove(e, queue_of(&e->cache, cached_at(e, ref)), ref);
    of->cached--;
}

bool cache_has(const vel_engine *e, const vel_collection *c, uint64_t slot) {
    engine_requires_lock(e);
    vel_ref place = place_of(cached_at(e, table_slot_ref(slot)));
    return !place || *place_at(e, place) == table_slot_value(slot, (uint64_t)c->index + 1);
}

/* A record whose turn it is: what the queue has in its place, and where the table names it. */
typedef struct {
    vel_ref place;
    uint64_t name;
    table_probe probe;
    uint32_t position;
    vel_ref ref;          /* of the first document with the name's tag: see turn_find */
} turn;

/* The oldest records of a queue, up to CACHE_BATCH. All that they need is asked for in short loops,
 * so that the processor looks several pages up at once. */
static uint32_t queue_turns(const vel_engine *e, cache_queue *q, turn *turns) {
    uint32_t count = 0;
    for (vel_ref place = queue_oldest(e, q); place && place != q->next && count < CACHE_BATCH;
         place = queue_after(e, q, place)) {
        turn *t = &turns[count];
        t->name = *place_at(e, place);
        if (!t->name || collection_of(e, t->name)->dropped) continue;
        t->place = place;
        table_probe_begin(&collection_of(e, t->name)->table, t->name, &t->probe);
        __builtin_prefetch(table_probe_home(&t->probe));
        count++;
    }
    for (uint32_t i = 0; i < count; i++) {
        turns[i].ref = table_probe_next(&turns[i].probe, &turns[i].position);
        __builtin_prefetch(slab_at(&e->slab, turns[i].ref), 1);
        cache_prefetch(&e->cache, turns[i].name);
    }
    return count;
}

/* Several documents may have the tag: go on to the one in this place. */
static cached *turn_find(const vel_engine *e, turn *t) {
    while (block_is_cold(e, slab_at(&e->slab, t->ref)) ||
           place_of(cached_at(e, t->ref)) != t->place)
        t->ref = table_probe_next(&t->probe, &t->position);
    return cached_at(e, t->ref);
}

/* Replace a record by its cold block. Returns false when there is no memory for that. */
static bool cache_evict_one(vel_engine *e, cache_queue *q, const turn *t, epoch_group *left) {
    vel_ref cold;
    if (slab_alloc(&e->slab, sizeof(uint64_t), &cold)) return false;
    slab_prefetch(&e->slab, sizeof(uint64_t));
    uint64_t header = block_header(slab_at(&e->slab, t->ref));
    store_u64(slab_at(&e->slab, cold), (header & ~BLOCK_VISITED) | BLOCK_COLD);
    ghost_add(&e->cache, q, t->name);
    queue_remove(e, q, t->ref);
    collection_of(e, t->name)->cached--;
    table_replace_found(&t->probe, t->position, cold);
    epoch_group_add(left, &e->limbo, &e->slab, t->ref);
    return true;
}

/* Keep a record if it was read: it leaves the small queue, or has another round in the main one. A
 * read earns it rounds in which it need not be read: one in the small queue, two in the main one.
 * *chances: how many may yet stay in the main queue. */
static bool turn_stays(vel_engine *e, cache_queue *q, const turn *t, cached *block,
                       unsigned *chances) {
    bool main = q == &e->cache.main;
    bool visited = atomic_get_relaxed(&block->header) & BLOCK_VISITED;
    uint64_t credit = block->home & CREDIT_MAX;
    if (!(visited || credit) || (main && !*chances)) {
        *chances = CHANCES;
        return false;
    }
    *chances -= main;
    if (visited) __atomic_fetch_and(&block->header, ~BLOCK_VISITED, __ATOMIC_RELAXED);
    if (visited) credit += main ? 2 * CREDIT : CREDIT;
    else credit -= CREDIT;
    queue_remove(e, q, t->ref);
    queue_push(e, &e->cache.main, t->ref, t->name);
    block->home |= credit < CREDIT_MAX ? credit : CREDIT_MAX;
    return true;
}

/* The turns of the queue that has more than its share, or of the other one. main: first there. */
static uint32_t next_turns(vel_engine *e, bool main, cache_queue **q, turn *turns) {
    vel_cache *c = &e->cache;
    bool small = c->small.bytes > c->small_aim || c->small.bytes > c->main.bytes;
    *q = !main && small ? &c->small : &c->main;
    uint32_t count = queue_turns(e, *q, turns);
    if (count) return count;
    *q = *q == &c->main ? &c->small : &c->main;
    return queue_turns(e, *q, turns);
}

/* Bytes that count against the budget. */
static uint64_t taken(const vel_engine *e) {
    const vel_cache *c = &e->cache;
    return cache_memory(c) + (c->small.count + c->main.count) * SLOT_BYTES + e->column_memory;
}

void cache_evict(vel_engine *e, uint64_t more) {
    engine_requires_lock(e);
    vel_cache *c = &e->cache;
    /* Small records go by the group, so that the next writes find room. */
    uint64_t headroom = c->budget / 64 < HEADROOM_MAX ? c->budget / 64 : HEADROOM_MAX;
    unsigned chances = CHANCES;
    turn turns[CACHE_BATCH];
    epoch_group left;
    left.count = 0;
    while (taken(e) + more > c->budget) {
        cache_queue *q;
        uint32_t count = next_turns(e, false, &q, turns);
        bool goes = count != 0;
        for (uint32_t i = 0; goes && i < count && taken(e) + more + headroom > c->budget; i++)
            goes = turn_stays(e, q, &turns[i], turn_find(e, &turns[i]), &chances) ||
                   cache_evict_one(e, q, &turns[i], &left);
        epoch_retire_group(&e->limbo, &e->slab, &left);
        if (!goes) return;
    }
}

uint32_t cache_victims(vel_engine *e, bool main, uint64_t bytes, cache_victim *victims) {
    engine_requires_lock(e);
    unsigned chances = CHANCES;
    turn turns[CACHE_BATCH];
    cache_queue *q;
    uint32_t count, leaving = 0;
    uint64_t found = 0;
    while (!leaving && (count = next_turns(e, main, &q, turns))) {
        for (uint32_t i = 0; i < count && found < bytes; i++) {
            turn *t = &turns[i];
            if (turn_stays(e, q, t, turn_find(e, t), &chances)) continue;
            if (!main) ghost_add(&e->cache, q, t->name);  /* else it goes for its size */
            found += slab_block_size(&e->slab, t->ref);
            victims[leaving++] = (cache_victim){collection_of(e, t->name), t->ref};
        }
    }
    return leaving;
}

/* --- moving ----------------------------------------------------------------------------------- */

/* Whether the tables lead to all records of a run: see queue_oldest. */
static bool run_is_reached(const vel_engine *e, vel_ref ref) {
    for (vel_ref place = ref + RUN_FIRST; place < ref + RUN_GRANULES; place++)
        if (*place_at(e, place) && collection_of(e, *place_at(e, place))->dropped) return false;
    return true;
}

static void run_moved(vel_engine *e, cache_queue *q, vel_ref from, vel_ref to) {
    const run *r = run_at(e, to);
    for (vel_ref place = from + RUN_FIRST; place < from + RUN_GRANULES; place++) {
        turn t = {.place = place, .name = *place_at(e, place)};
        if (!t.name) continue;
        table_probe_begin(&collection_of(e, t.name)->table, t.name, &t.probe);
        t.ref = table_probe_next(&t.probe, &t.position);
        turn_find(e, &t)->home += to - from;
    }
    if (r->older) run_at(e, r->older)->newer = to;
    if (r->newer) run_at(e, r->newer)->older = to;
    if (run_ref(q->oldest - 1) == from) q->oldest += to - from;
    if (queue_newest(q) == from) q->next += to - from;
}

void cache_move(vel_engine *e, block_mover move, void *context) {
    engine_requires_lock(e);
    cache_queue *queues[] = {&e->cache.small, &e->cache.main};
    for (int i = 0; i < 2; i++) {
        for (vel_ref ref = queue_newest(queues[i]); ref; ref = run_at(e, ref)->older) {
            vel_ref to = run_is_reached(e, ref) ? move(context, ref) : ref;
            if (to != ref) run_moved(e, queues[i], ref, to);
        }
    }
}
