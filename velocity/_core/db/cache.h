/* cache.h: decides which records stay in memory when memory is bounded: S3-FIFO (Yang and others,
 * SOSP 2023), with a small queue that adapts.
 *
 * New records enter the small queue. A record that is read again before it reaches the end moves
 * to the main queue, where it may pass one round unread. There a record that was read has another
 * round, and earns two more for when it is not, up to seven. The others leave memory, and their
 * hashes are remembered as ghosts. A record that left the small queue, and comes back before three
 * quarters as many others left, goes straight to the main queue, with no round to spare. A hit only
 * sets the visited bit of the block. A scan passes through the small queue and leaves the main one
 * alone, and of a loop that is longer than the cache a part stays.
 *
 * The small queue may have a sixty-fourth to a half of what is there. Its share grows when a record
 * comes back that has just left it. It shrinks when one comes back that has just left the main
 * queue. So new documents that are read soon find room, and those that are read again and again
 * keep it.
 *
 * A queue is a chain of runs of places, which are filled and emptied in order. A place stands for a
 * document, not for its block, so writing the document again does not touch the queue. The next
 * records to leave are known ahead, and are fetched while others leave. The block of a record is
 * [header][place and queue] record. When the record leaves, a block of 8 bytes with only the header
 * takes its slot.
 *
 * Threads: commit_lock. Readers set the visited bit by an atomic or.
 */
#ifndef VEL_CACHE_H
#define VEL_CACHE_H

#include "base/base.h"
#include "heap/slab.h"

struct vel_engine;
struct vel_collection;

typedef struct {
    vel_ref oldest, next;     /* places: the first that may be in use, and the one to fill next */
    uint64_t bytes, count;    /* of records' blocks */
    uint64_t runs;
} cache_queue;

#define CACHE_RUN_SIZE 512u   /* bytes of a run's block */
#define CACHE_BATCH 16u       /* records that have their turn together */

typedef struct {
    uint64_t budget;          /* bytes of blocks and runs; the ghosts' are taken off already */
    cache_queue small, main;
    uint64_t small_aim;       /* bytes that the small queue may have */
    uint16_t *ghosts;         /* sets of a few hashes each; 0: none */
    uint32_t ghost_sets;
} vel_cache;

/* VEL_OK or VEL_E_NOMEM. cache_close frees the ghosts. The blocks belong to the slab. */
vel_status cache_open(vel_cache *c, uint64_t budget);
void cache_close(vel_cache *c);
/* Bytes of the queues, and of the records in them. */
uint64_t cache_memory(const vel_cache *c);

/* Prefetch what cache_insert reads. */
void cache_prefetch(const vel_cache *c, uint64_t hash);
/* Call it before a block is published for a document that has no record in memory. */
void cache_insert(struct vel_engine *e, struct vel_collection *of, vel_ref ref, uint64_t hash);
/* Call it before a block is published instead of `old`. It takes over the place. From the second
 * time on this counts as a visit: a document that is read and then written was used only once. */
void cache_replace(struct vel_engine *e, vel_ref old, vel_ref ref);
/* Call it when a block leaves the table, before or after. */
void cache_remove(struct vel_engine *e, struct vel_collection *of, vel_ref ref);
/* Whether the document of a table's slot is in the place that its block names (debug). */
bool cache_has(const struct vel_engine *e, const struct vel_collection *c, uint64_t slot);
/* Call `move` for each block of the queues themselves. */
void cache_move(struct vel_engine *e, block_mover move, void *context);
/* Remove records until the budget has room for `more` bytes. Small records go several at once.
 */
void cache_evict(struct vel_engine *e, uint64_t more);
/* Name the next documents to delete, in an engine that drops them (engine_is_cache). It names at
 * least one, if there are any, and at most CACHE_BATCH. Whoever deletes a document removes it from
 * here, too. main: prefer the main queue, whatever its share. bytes: stop when their blocks have so
 * many. */
typedef struct { struct vel_collection *collection; vel_ref ref; } cache_victim;
uint32_t cache_victims(struct vel_engine *e, bool main, uint64_t bytes, cache_victim *victims);

#endif
