/* column_memory.h: the memory of columns that are kept beside the records, and giving it
 * back. column_cache.h reads them.
 *
 * Threads: a function requires columns_lock for writing, unless it says otherwise.
 */
#ifndef VEL_COLUMN_MEMORY_H
#define VEL_COLUMN_MEMORY_H

#include "db/engine.h"
#include "eval/column.h"
#include "eval/column_codes.h"

#define COLUMN_CACHE_MAX 16u             /* fields of a collection that are kept or watched */

typedef struct {
    uint32_t number;           /* of the field's name */
    bool populated;                 /* it has rows; else it was asked for once, or is unfit */
    bool uncacheable;                /* its values cannot be kept */
    int64_t read_at;           /* when it was last asked for, monotonic ns; atomic */
    uint8_t *types;            /* [capacity] */
    int64_t *values;           /* [capacity] */
    column_codes codes;        /* what rows of COLUMN_OTHER stand for */
} cached_column;

typedef struct column_cache {
    cached_column columns[COLUMN_CACHE_MAX];
    uint32_t count;
    uint64_t mask;             /* bit number % 64 of each column that is kept */
    uint32_t *tags;            /* [capacity] of the ids' hashes (table.h) */
    size_t rows, capacity;
    uint64_t changes;          /* the collection's, of which the rows know */
    uint64_t memory;           /* bytes, charged to the slab */
} column_cache;

/* Free a collection's columns when the engine ends, without counting their memory. Requires: no
 * call inside. */
void column_cache_close(vel_collection *c);
/* Give a collection's columns back. Requires: commit_lock is not held. */
void column_cache_free(vel_engine *e, vel_collection *c);
/* Give back the columns of all collections that no read has asked for since `before`, monotonic ns.
 * Returns whether there were any. Requires the same. */
bool column_cache_trim(vel_engine *e, int64_t before);

/* NULL: there is none. */
cached_column *cached_column_find(column_cache *x, uint32_t number);
/* Free a column's values; its field stays known. */
void cached_column_clear(cached_column *column);
/* Make room for so many rows in all columns that are kept. VEL_OK, VEL_E_MEMORY_LIMIT, VEL_E_NOMEM.
 * Requires: not pinned. */
vel_status column_cache_reserve(vel_engine *e, vel_collection *c, size_t capacity);
/* Bytes that the cache takes with room for so many rows. */
uint64_t column_cache_memory(const vel_collection *c, size_t capacity);
/* Count a cache's memory before it is allocated. Returns false if that is too much. */
bool column_cache_charge(vel_engine *e, column_cache *x, uint64_t memory);

/* Forget the rows, but remember which fields were asked for. */
void column_cache_invalidate(vel_engine *e, vel_collection *c);

#endif
