/* stats.h: statistics and health checks of an engine.
 *
 * Threads: each function takes commit_lock to walk the collections and segments, so call it without
 * the GIL. The numbers are a consistent snapshot. The results are plain data and need no freeing.
 */
#ifndef VEL_STATS_H
#define VEL_STATS_H

#include "base/base.h"
#include "base/counter.h"

struct vel_engine;

typedef struct {
    uint64_t collections, documents;
    uint64_t memory_usage, record_memory, table_memory, index_memory;  /* bytes */
    uint64_t name_memory, cache_memory, column_memory;                 /* bytes */
    /* Limit on memory for data that the runs also hold; 0: unbounded. */
    uint64_t memory_overhead;
    uint64_t disk_usage, live_bytes, garbage_bytes, segments;
    uint64_t cache_hits, cache_misses, sequence, durable_sequence;
    uint64_t writes, expired, compactions, compacted_bytes;
    uint64_t locked_commits, lock_free_commits;
    uint64_t indexes_building;
    uint64_t hot_set_loading;  /* 1 or 0 */
    double index_progress;  /* fraction covered by the least complete index; 1 if none */
} vel_stats;

void engine_stats(struct vel_engine *e, vel_stats *out);

/* One message per check; "" means healthy. */
typedef struct {
    char log[VEL_WHAT_MAX], disk[VEL_WHAT_MAX], compaction[VEL_WHAT_MAX];
    char expiry[VEL_WHAT_MAX], recovery[VEL_WHAT_MAX], clock[VEL_WHAT_MAX];
} vel_health;
/* A `probe` does not wait for a long commit. It then checks only that the manifest exists and that
 * the log has not failed. */
void engine_health(struct vel_engine *e, bool probe, vel_health *out);

#endif
