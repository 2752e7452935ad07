/* cache.h: the eviction policy for records when memory is bounded: S3-FIFO (Yang et al., SOSP 2023)
 * with an adaptive small queue.
 *
 * New records enter the small queue. A record that is read again before it reaches the end moves to
 * the main queue with one credit; a credit lets it survive one round without a read. In the main
 * queue, a record that was read stays for another round and earns two credits, up to seven. Other
 * records are evicted, and their hashes are kept as ghosts. A record that was evicted from the
 * small queue and returns before three quarters of the cache has turned over goes straight to the
 * main queue, with no credit. A hit only sets the block's visited bit. A scan passes through the
 * small queue without disturbing the main queue, and part of a loop larger than the cache stays
 * resident.
 *
 * The small queue's share ranges from 1/64 to 1/2 of the cached bytes. It grows when a record
 * returns just after eviction from the small queue, and shrinks when one returns just after
 * eviction from the main queue. This leaves space for new documents that are read soon, while
 * frequently read documents keep theirs.
 *
 * A queue is a linked list of chunks of slots, which are filled and emptied in order. A slot
 * identifies a document rather than its block, so overwriting the document does not touch the
 * queue. The next victims are known in advance and are prefetched while others are evicted. A
 * record's block is [header][slot and queue] record. On eviction, an 8-byte block with only the
 * header replaces it in the hash table.
 *
 * W-TinyLFU would write on every hit, and retain formerly popular documents.
 *
 * If the queues were linked through the records, rewriting a document would touch its two
 * neighbors.
 *
 * Threads: commit_lock. Readers set the visited bit with an atomic OR.
 */
#ifndef VEL_CACHE_H
#define VEL_CACHE_H

#include "base/base.h"
#include "heap/slab.h"

struct vel_engine;
struct vel_collection;

typedef struct {
    vel_ref oldest, next;     /* first slot that may be in use; next slot to fill */
    uint64_t bytes, count;    /* of the records' blocks */
    uint64_t chunks;
} cache_queue;

#define CACHE_CHUNK_SIZE 512u  /* bytes per queue chunk */
#define EVICT_SHARE 4u  /* tables and trees may exceed the budget by this part (keydir/evict.h) */
#define CACHE_BATCH 16u       /* eviction candidates per batch */

typedef struct {
    uint64_t budget;          /* bytes for blocks and chunks, after deducting the ghosts */
    int64_t grows_at;         /* monotonic ns: not before then (cache_growth.h) */
    cache_queue small, main;
    uint64_t small_target;    /* target size of the small queue in bytes */
    void *ghost_memory;       /* owned */
    uint16_t *ghosts;         /* sets of a few hashes each; 0 is an empty entry */
    uint32_t ghost_sets;
} vel_cache;

/* `most` is the largest that `budget` can become. Returns VEL_OK or VEL_E_NOMEM. cache_close frees
 * the ghosts; the blocks belong to the slab. */
vel_status cache_open(vel_cache *c, uint64_t budget, uint64_t most);
void cache_close(vel_cache *c);
/* Takes no lock. */
VEL_INLINE uint64_t cache_budget(const vel_cache *c) { return atomic_get_relaxed(&c->budget); }
/* The budget under which records, tables and trees together may take `memory` bytes. */
VEL_INLINE uint64_t cache_budget_for(uint64_t memory) {
    return memory / (EVICT_SHARE + 1) * EVICT_SHARE;
}
/* Bytes used by the queues and their records. */
uint64_t cache_memory(const vel_cache *c);
VEL_INLINE uint64_t cache_count(const vel_cache *c) { return c->small.count + c->main.count; }

/* The most bytes of records that are evicted for the versions that snapshots retain. */
VEL_INLINE uint64_t cache_versions_share(const vel_cache *c) { return cache_budget(c) / 2; }
/* Whether `more` bytes fit without evicting anything. */
bool cache_has_space(const struct vel_engine *e, uint64_t more);

/* Prefetch what cache_insert reads. */
void cache_prefetch(const vel_cache *c, uint64_t hash);
/* Call before publishing a block for a document that has no record in memory. */
void cache_insert(struct vel_engine *e, struct vel_collection *of, vel_ref ref, uint64_t hash);
/* Call before publishing a block that replaces `old`. It takes over the queue slot. Only the second
 * and later replacements count as visits: a read followed by a write is a single use. */
void cache_replace(struct vel_engine *e, vel_ref old, vel_ref ref);
/* Call before or after removing a block from the hash table. */
void cache_remove(struct vel_engine *e, struct vel_collection *of, vel_ref ref);
/* A record's heat is the credit that it has or has earned by a read, up to CACHE_HEAT_MAX. */
#define CACHE_HEAT_MAX 3
unsigned cache_heat(const struct vel_engine *e, vel_ref ref);
/* Give a record the heat that it had before a restart, unless it is at least that hot. */
void cache_set_heat(struct vel_engine *e, struct vel_collection *of, vel_ref ref, uint64_t hash,
                    unsigned heat);
/* Whether the document in a hash table slot occupies the queue slot that its block names
 * (debug). */
bool cache_has(const struct vel_engine *e, const struct vel_collection *c, uint64_t slot);
/* Call `move` for each queue chunk. */
void cache_move(struct vel_engine *e, block_mover move, void *context);
/* Make space for `more` bytes if the cache can grow, and return whether there is space. */
bool cache_grow_for(struct vel_engine *e, uint64_t more);
/* Failing that, evict records until `more` bytes fit. Small ones are evicted in batches. It does
 * nothing in a thread that interleaves (yield.h). */
void cache_evict(struct vel_engine *e, uint64_t more);
/* In cache mode (engine_is_cache), select the next documents to delete: at least one if there are
 * any, and at most CACHE_BATCH. Deleting a document also removes it from its queue. With `main`,
 * prefer the main queue regardless of its share. Stop once the victims' blocks total `bytes`. */
typedef struct { struct vel_collection *collection; vel_ref ref; } cache_victim;
uint32_t cache_victims(struct vel_engine *e, bool main, uint64_t bytes, cache_victim *victims);

#endif
