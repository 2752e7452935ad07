/* cache.c: see cache.h. */
#include "db/cache.h"

#include "db/block.h"
#include "db/cache_growth.h"
#include "db/yield.h"

/* Bits of a block's `state`, above the queue slot. */
#define IN_MAIN ((uint64_t)1 << 63)  /* otherwise in the small queue */
#define WRITTEN ((uint64_t)1 << 62)  /* replaced since it entered the queue */
#define CREDIT ((uint64_t)1 << 59)  /* unit of 0 to 7 credits: rounds survived without a read */
#define CREDIT_MAX (7 * CREDIT)
#define HEADROOM_MAX ((uint64_t)16 << 10)  /* bytes that may be freed beyond the need */
#define SLOT_BYTES 16u      /* hash table bytes per record, at half load */
#define GHOST_SET 32u       /* ghosts per set: one cache line */
#define GHOST_ALIGNMENT ((uintptr_t)64)
#define GHOST_MAIN 31u      /* index of the main queue's single ghost in a set */
#define BYTES_PER_SET 6144u  /* bytes of budget per ghost set */
#define GHOST_SETS_MAX (1u << 23)
/* The maximum number of main queue records that are reinserted before one must be evicted.
 * Otherwise, if all had been read, the first would be evicted only after a walk of the whole
 * queue. */
#define CHANCES 64u

/* The start of a block in the bounded modes. Readers set a bit in the header. */
typedef struct { uint64_t header, state; } cached;

static cached *cached_at(const vel_engine *e, vel_ref ref) {
    return (cached *)(void *)slab_at(&e->slab, ref);
}
static vel_ref slot_of(const cached *block) { return block->state & TABLE_REF_MASK; }
static cache_queue *queue_of(vel_cache *c, const cached *block) {
    return block->state & IN_MAIN ? &c->main : &c->small;
}

vel_status cache_open(vel_cache *c, uint64_t budget, uint64_t most) {
    memset(c, 0, sizeof *c);
    uint64_t sets = most / BYTES_PER_SET;
    sets = sets < 4 ? 4 : sets > GHOST_SETS_MAX ? GHOST_SETS_MAX : sets;
    uint64_t bytes = sets * GHOST_SET * sizeof *c->ghosts;
    c->ghost_memory = calloc(1, bytes + GHOST_ALIGNMENT);  /* its pages are mapped on first use */
    if (!c->ghost_memory) return VEL_E_NOMEM;
    c->ghosts = (uint16_t *)(((uintptr_t)c->ghost_memory + GHOST_ALIGNMENT) & -GHOST_ALIGNMENT);
    c->ghost_sets = (uint32_t)sets;
    c->budget = budget > 2 * bytes ? budget - bytes : budget / 2;
    c->small_target = c->budget / 64;
    return VEL_OK;
}

void cache_close(vel_cache *c) {
    free(c->ghost_memory);
    c->ghost_memory = c->ghosts = NULL;
}

uint64_t cache_memory(const vel_cache *c) {
    return c->small.bytes + c->main.bytes + (c->small.chunks + c->main.chunks) * CACHE_CHUNK_SIZE;
}

/* --- ghosts ----------------------------------------------------------------------------------- */

/* A ghost stores the top bits of a tag. Its set depends on all bits of the tag. */
static uint16_t fingerprint(uint64_t hash) { return (uint16_t)(hash >> 48 | 1); }

/* A set holds ghosts of the small queue, newest first, followed by one ghost of the main queue. */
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
    set[main ? GHOST_MAIN : 0] = fingerprint(hash);
}

/* A record of `size` bytes would still be cached if its queue were slightly longer. A loss from the
 * main queue counts double, because that record had been read. */
static void adapt_target(vel_cache *c, bool main, uint64_t size) {
    uint64_t all = c->small.bytes + c->main.bytes;
    uint64_t least = all / 64, most = all / 2, target = c->small_target;
    if (main) c->small_target = target > least + 8 * size ? target - 8 * size : least;
    else c->small_target = target + 4 * size < most ? target + 4 * size : most;
}

/* Remove the ghost of a returning record. Returns true if it was evicted from the small queue
 * recently. An older one is reused too rarely, as in a scan larger than the cache, and one from the
 * main queue has already had its chance there. The position in a set approximates the age: the n-th
 * ghost was evicted about n * ghost_sets evictions ago. */
static bool ghost_take(vel_cache *c, uint64_t hash, uint64_t size) {
    uint16_t *set = ghost_set(c, hash), key = fingerprint(hash), any = 0;
    for (uint32_t at = 0; at < GHOST_SET; at++) any |= set[at] == key;
    if (!any) return false;  /* the common case, found without a branch per ghost */
    uint32_t at = 0;
    while (set[at] != key) at++;
    set[at] = 0;
    if (at == 0 || at == GHOST_MAIN) adapt_target(c, at != 0, size);
    uint64_t count = cache_count(c);
    return at != GHOST_MAIN && (uint64_t)at * c->ghost_sets < count - count / 4;
}

/* --- queues ----------------------------------------------------------------------------------- */

/* A chunk is a block aligned to its size. Its slots are slab granules, so a vel_ref can address
 * them. A used slot holds a key that stays the same when the document changes: the document's tag,
 * in the same bits as in a hash table slot, and its collection's index + 1. Code that uses only the
 * tag bits of a hash (tables, ghosts) accepts the key as the hash. */
typedef struct { uint64_t used; vel_ref older, newer; } chunk;
#define CHUNK_GRANULES (CACHE_CHUNK_SIZE >> SLAB_GRANULE_BITS)
#define FIRST_SLOT (sizeof(chunk) >> SLAB_GRANULE_BITS)  /* granule of the first slot */

static vel_ref chunk_ref(vel_ref slot) { return slot & ~(vel_ref)(CHUNK_GRANULES - 1); }
static chunk *chunk_at(const vel_engine *e, vel_ref ref) {
    return (chunk *)(void *)slab_at(&e->slab, ref);
}
static uint64_t *slot_at(const vel_engine *e, vel_ref slot) {
    return (uint64_t *)(void *)slab_at(&e->slab, slot);
}
static vel_collection *collection_of(const vel_engine *e, uint64_t key) {
    return e->collections[table_slot_ref(key) - 1];
}
/* The chunk being filled. It may already be full. */
static vel_ref queue_newest(const cache_queue *q) { return q->next ? chunk_ref(q->next - 1) : 0; }

static void chunk_free(vel_engine *e, cache_queue *q, vel_ref ref) {
    const chunk *r = chunk_at(e, ref);
    if (chunk_ref(q->oldest) == ref) q->oldest = r->newer + FIRST_SLOT;
    if (r->older) chunk_at(e, r->older)->newer = r->newer;
    chunk_at(e, r->newer)->older = r->older;
    slab_free(&e->slab, ref);
    q->chunks--;
}

static bool chunk_add(vel_engine *e, cache_queue *q) {
    vel_ref ref, newest = queue_newest(q);
    /* Ignore the budget: a document without a slot could not be evicted, nor its region freed. */
    uint64_t budget = e->slab.budget;
    e->slab.budget = 0;
    vel_status status = slab_alloc(&e->slab, CACHE_CHUNK_SIZE, &ref);
    e->slab.budget = budget;
    if (status) return false;
    memset(slab_at(&e->slab, ref), 0, CACHE_CHUNK_SIZE);
    chunk_at(e, ref)->older = newest;
    if (q->oldest == q->next) q->oldest = ref + FIRST_SLOT;
    q->next = ref + FIRST_SLOT;
    q->chunks++;
    if (!newest) return true;
    chunk_at(e, newest)->newer = ref;
    if (!chunk_at(e, newest)->used) chunk_free(e, q, newest);
    return true;
}

/* Append a record to a queue. If a chunk cannot be allocated, the record gets no slot and stays in
 * memory until it is replaced or deleted. */
static void queue_push(vel_engine *e, cache_queue *q, vel_ref ref, uint64_t key) {
    vel_ref slot = 0;
    if (q->next % CHUNK_GRANULES || chunk_add(e, q)) {
        slot = q->next++;
        *slot_at(e, slot) = key;
        chunk_at(e, chunk_ref(slot))->used++;
    }
    cached_at(e, ref)->state = slot | (q == &e->cache.main ? IN_MAIN : 0);
    q->bytes += slab_block_size(&e->slab, ref);
    q->count++;
}

static void queue_remove(vel_engine *e, cache_queue *q, vel_ref ref) {
    vel_ref slot = slot_of(cached_at(e, ref)), in = chunk_ref(slot);
    q->bytes -= slab_block_size(&e->slab, ref);
    q->count--;
    if (!slot) return;
    *slot_at(e, slot) = 0;
    if (!--chunk_at(e, in)->used && in != queue_newest(q)) chunk_free(e, q, in);
}

/* The slot after `slot`, or q->next at the end. */
static vel_ref queue_after(const vel_engine *e, const cache_queue *q, vel_ref slot) {
    if (++slot % CHUNK_GRANULES || slot == q->next) return slot;
    return chunk_at(e, chunk_ref(slot - 1))->newer + FIRST_SLOT;
}

/* The oldest used slot, or 0. Skips the slots of dropped collections: their records are being
 * freed, and their hash tables may point to freed ones. */
static vel_ref queue_oldest(const vel_engine *e, cache_queue *q) {
    for (; q->oldest != q->next; q->oldest = queue_after(e, q, q->oldest)) {
        uint64_t key = *slot_at(e, q->oldest);
        if (key && !collection_of(e, key)->dropped) return q->oldest;
    }
    return 0;
}

/* --- records ---------------------------------------------------------------------------------- */

void cache_insert(vel_engine *e, vel_collection *of, vel_ref ref, uint64_t hash) {
    engine_requires_lock(e);
    vel_cache *c = &e->cache;
    bool ghost_hit = e->evicts && ghost_take(c, hash, slab_block_size(&e->slab, ref));
    queue_push(e, ghost_hit ? &c->main : &c->small, ref,
               table_slot_value(hash, (uint64_t)of->index + 1));
    of->cached++;
}

void cache_replace(vel_engine *e, vel_ref old, vel_ref ref) {
    engine_requires_mutex(e);
    const cached *from = cached_at(e, old);
    cached *block = cached_at(e, ref);
    uint64_t visited = from->state & WRITTEN ? BLOCK_VISITED
                                            : atomic_get_relaxed(&from->header) & BLOCK_VISITED;
    block->state = from->state | WRITTEN;
    atomic_set_relaxed(&block->header, atomic_get_relaxed(&block->header) | visited);
    queue_of(&e->cache, block)->bytes +=
        slab_block_size(&e->slab, ref) - slab_block_size(&e->slab, old);
}

void cache_remove(vel_engine *e, vel_collection *of, vel_ref ref) {
    engine_requires_lock(e);
    queue_remove(e, queue_of(&e->cache, cached_at(e, ref)), ref);
    of->cached--;
}

/* The credit that a read earns. */
static uint64_t read_credit(const cached *block) {
    return block->state & IN_MAIN ? 2 * CREDIT : CREDIT;
}

unsigned cache_heat(const vel_engine *e, vel_ref ref) {
    engine_requires_lock(e);
    const cached *block = cached_at(e, ref);
    uint64_t credit = block->state & CREDIT_MAX;
    if (atomic_get_relaxed(&block->header) & BLOCK_VISITED) credit += read_credit(block);
    return credit / CREDIT < CACHE_HEAT_MAX ? (unsigned)(credit / CREDIT) : CACHE_HEAT_MAX;
}

void cache_set_heat(vel_engine *e, vel_collection *of, vel_ref ref, uint64_t hash, unsigned heat) {
    engine_requires_lock(e);
    if (block_is_cold(e, slab_at(&e->slab, ref)) || cache_heat(e, ref) >= heat) return;
    cached *block = cached_at(e, ref);
    queue_remove(e, queue_of(&e->cache, block), ref);
    queue_push(e, &e->cache.main, ref, table_slot_value(hash, (uint64_t)of->index + 1));
    block->state |= heat * CREDIT;
}

bool cache_has(const vel_engine *e, const vel_collection *c, uint64_t table_value) {
    engine_requires_lock(e);
    vel_ref slot = slot_of(cached_at(e, table_slot_ref(table_value)));
    return !slot || *slot_at(e, slot) == table_slot_value(table_value, (uint64_t)c->index + 1);
}

/* An eviction candidate: its queue slot, the key in that slot, and its hash table position. */
typedef struct {
    vel_ref slot;
    uint64_t key;
    table_probe probe;
    uint32_t position;
    vel_ref ref;  /* first document with the key's tag; see find_block */
} candidate;

/* Collect up to CACHE_BATCH of a queue's oldest records. Short loops prefetch everything they need,
 * so that the CPU resolves several page lookups in parallel. */
static uint32_t queue_candidates(const vel_engine *e, cache_queue *q, candidate *batch) {
    uint32_t count = 0;
    for (vel_ref slot = queue_oldest(e, q); slot && slot != q->next && count < CACHE_BATCH;
         slot = queue_after(e, q, slot)) {
        candidate *t = &batch[count];
        t->key = *slot_at(e, slot);
        if (!t->key || collection_of(e, t->key)->dropped) continue;
        t->slot = slot;
        table_probe_begin(&collection_of(e, t->key)->table, t->key, &t->probe);
        __builtin_prefetch(table_probe_home(&t->probe));
        count++;
    }
    for (uint32_t i = 0; i < count; i++) {
        batch[i].ref = table_probe_next(&batch[i].probe, &batch[i].position);
        __builtin_prefetch(slab_at(&e->slab, batch[i].ref), 1);
        cache_prefetch(&e->cache, batch[i].key);
    }
    return count;
}

/* Several documents may share the tag. Advance to the one that owns the candidate's slot. */
static cached *find_block(const vel_engine *e, candidate *t) {
    while (block_is_cold(e, slab_at(&e->slab, t->ref)) ||
           slot_of(cached_at(e, t->ref)) != t->slot)
        t->ref = table_probe_next(&t->probe, &t->position);
    return cached_at(e, t->ref);
}

/* Replace a record with a cold block. Returns false if that cannot be allocated. */
static bool cache_evict_one(vel_engine *e, cache_queue *q, const candidate *t,
                            epoch_group *retired) {
    vel_ref cold;
    if (slab_alloc(&e->slab, sizeof(uint64_t), &cold)) return false;
    slab_prefetch(&e->slab, sizeof(uint64_t));
    uint64_t header = block_header(slab_at(&e->slab, t->ref));
    store_u64(slab_at(&e->slab, cold), (header & ~BLOCK_VISITED) | BLOCK_COLD);
    ghost_add(&e->cache, q, t->key);
    queue_remove(e, q, t->ref);
    collection_of(e, t->key)->cached--;
    table_replace_found(&t->probe, t->position, cold);
    epoch_group_add(retired, &e->limbo, &e->slab, t->ref);
    return true;
}

/* Reinsert a record into the main queue if it was read or has credit, and return whether it was. A
 * read earns one credit in the small queue and two in the main queue. *chances is the number of
 * main queue records that may still be reinserted. */
static bool reinsert(vel_engine *e, cache_queue *q, const candidate *t, cached *block,
                     unsigned *chances) {
    bool main = q == &e->cache.main;
    bool visited = atomic_get_relaxed(&block->header) & BLOCK_VISITED;
    uint64_t credit = block->state & CREDIT_MAX;
    if (!(visited || credit) || (main && !*chances)) {
        *chances = CHANCES;
        return false;
    }
    *chances -= main;
    if (visited) __atomic_fetch_and(&block->header, ~BLOCK_VISITED, __ATOMIC_RELAXED);
    if (visited) credit += read_credit(block);
    else credit -= CREDIT;
    queue_remove(e, q, t->ref);
    queue_push(e, &e->cache.main, t->ref, t->key);
    block->state |= credit < CREDIT_MAX ? credit : CREDIT_MAX;
    return true;
}

/* Collect candidates from the queue that exceeds its share, or from the main queue if `main` is
 * set. Falls back to the other queue. */
static uint32_t next_candidates(vel_engine *e, bool main, cache_queue **q, candidate *batch) {
    vel_cache *c = &e->cache;
    bool small = c->small.bytes > c->small_target || c->small.bytes > c->main.bytes;
    *q = !main && small ? &c->small : &c->main;
    uint32_t count = queue_candidates(e, *q, batch);
    if (count) return count;
    *q = *q == &c->main ? &c->small : &c->main;
    return queue_candidates(e, *q, batch);
}

/* Bytes that count against the budget. */
static uint64_t memory_used(const vel_engine *e) {
    const vel_cache *c = &e->cache;
    uint64_t versions = atomic_get_relaxed(&e->snapshots.memory);
    uint64_t share = e->evicts ? cache_versions_share(c) : UINT64_MAX;
    return cache_memory(c) + (c->small.count + c->main.count) * SLOT_BYTES + e->column_memory +
           e->keyspaces.packed_memory + (versions < share ? versions : share);
}

bool cache_has_space(const vel_engine *e, uint64_t more) {
    engine_requires_mutex(e);
    return memory_used(e) + more <= e->cache.budget;
}

bool cache_grow_for(vel_engine *e, uint64_t more) {
    engine_requires_lock(e);
    return cache_has_space(e, more) || cache_grow(e, memory_used(e) + more);
}

void cache_evict(vel_engine *e, uint64_t more) {
    engine_requires_lock(e);
    vel_cache *c = &e->cache;
    if (engine_is_interleaving(e) || cache_grow_for(e, more)) return;
    cache_outgrow(e);
    /* Evict small records in batches, so that the next writes find free space. */
    uint64_t headroom = c->budget / 64 < HEADROOM_MAX ? c->budget / 64 : HEADROOM_MAX;
    unsigned chances = CHANCES;
    candidate batch[CACHE_BATCH];
    epoch_group retired;
    retired.count = 0;
    while (memory_used(e) + more > c->budget) {
        cache_queue *q;
        uint32_t count = next_candidates(e, false, &q, batch);
        bool progress = count != 0;
        for (uint32_t i = 0;
             progress && i < count && memory_used(e) + more + headroom > c->budget; i++)
            progress = reinsert(e, q, &batch[i], find_block(e, &batch[i]), &chances) ||
                       cache_evict_one(e, q, &batch[i], &retired);
        epoch_retire_group(&e->limbo, &e->slab, &retired);
        if (!progress) return;
        yield_step(e, "evict");
    }
}

uint32_t cache_victims(vel_engine *e, bool main, uint64_t bytes, cache_victim *victims) {
    engine_requires_lock(e);
    unsigned chances = CHANCES;
    candidate batch[CACHE_BATCH];
    cache_queue *q;
    uint32_t count, selected = 0;
    uint64_t found = 0;
    while (!selected && (count = next_candidates(e, main, &q, batch))) {
        for (uint32_t i = 0; i < count && found < bytes; i++) {
            candidate *t = &batch[i];
            if (reinsert(e, q, t, find_block(e, t), &chances)) continue;
            /* With `main` it is evicted for its size, and leaves no ghost. */
            if (!main) ghost_add(&e->cache, q, t->key);
            found += slab_block_size(&e->slab, t->ref);
            victims[selected++] = (cache_victim){collection_of(e, t->key), t->ref};
        }
    }
    return selected;
}

/* --- moving ----------------------------------------------------------------------------------- */

/* Whether all records of a chunk can be found through the hash tables; see queue_oldest. */
static bool chunk_is_movable(const vel_engine *e, vel_ref ref) {
    for (vel_ref slot = ref + FIRST_SLOT; slot < ref + CHUNK_GRANULES; slot++)
        if (*slot_at(e, slot) && collection_of(e, *slot_at(e, slot))->dropped) return false;
    return true;
}

static void chunk_moved(vel_engine *e, cache_queue *q, vel_ref from, vel_ref to) {
    const chunk *r = chunk_at(e, to);
    for (vel_ref slot = from + FIRST_SLOT; slot < from + CHUNK_GRANULES; slot++) {
        candidate t = {.slot = slot, .key = *slot_at(e, slot)};
        if (!t.key) continue;
        table_probe_begin(&collection_of(e, t.key)->table, t.key, &t.probe);
        t.ref = table_probe_next(&t.probe, &t.position);
        find_block(e, &t)->state += to - from;
    }
    if (r->older) chunk_at(e, r->older)->newer = to;
    if (r->newer) chunk_at(e, r->newer)->older = to;
    if (chunk_ref(q->oldest - 1) == from) q->oldest += to - from;
    if (queue_newest(q) == from) q->next += to - from;
}

void cache_move(vel_engine *e, block_mover move, void *context) {
    engine_requires_lock(e);
    cache_queue *queues[] = {&e->cache.small, &e->cache.main};
    for (int i = 0; i < 2; i++) {
        for (vel_ref ref = queue_newest(queues[i]); ref; ref = chunk_at(e, ref)->older) {
            vel_ref to = chunk_is_movable(e, ref) ? move(context, ref) : ref;
            if (to != ref) chunk_moved(e, queues[i], ref, to);
        }
    }
}
