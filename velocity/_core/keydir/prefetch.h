/* prefetch.h: faults in the table entries of many documents that are about to be written.
 *
 * A sparse table (partition.h) reads a page of the keydir for each document that it lacks. In tag
 * order, the documents of a large set share those pages.
 *
 * Threads: not pinned, and without commit_lock. prefetch_tags blocks: call it within engine_enter,
 * without the GIL. */
#ifndef VEL_PREFETCH_H
#define VEL_PREFETCH_H

#include "base/radix.h"
#include "db/engine.h"

/* How many entries can be prefetched, so that eviction leaves most of them until they are used. */
uint64_t prefetch_capacity(const vel_engine *e);
/* Whether prefetching this many entries reads fewer pages than looking each one up. */
bool prefetch_saves_reads(const vel_engine *e, const vel_collection *c, uint64_t count);
/* Replace the items' keys, which are hashes, with their sorted, unique tags. Returns the number. */
size_t prefetch_sort(radix_item *items, radix_item *spare, size_t count);
/* Fault in tags from prefetch_sort. Best effort: the lookups that follow report any error. */
void prefetch_tags(vel_engine *e, vel_collection *c, const radix_item *tags, size_t count);

#endif
