/* column_memory.h: allocates and frees the memory of cached columns. column_cache.h reads them.
 *
 * Threads: unless stated otherwise, each function requires columns_lock held for writing.
 */
#ifndef VEL_COLUMN_MEMORY_H
#define VEL_COLUMN_MEMORY_H

#include "db/engine.h"
#include "eval/column.h"
#include "eval/column_codes.h"

#define COLUMN_CACHE_MAX 16u  /* cached or tracked fields per collection */

/* The name numbers of a path through objects, 16 bits each, from the lowest. The path of a
 * top-level field is thus its number. 0 is no path. */
typedef uint64_t column_path;
#define COLUMN_PATH_BITS 16
VEL_INLINE uint32_t column_path_first(column_path path) { return (uint16_t)path; }
/* The path of the ids, which no field has. While they are cached, the rows are in id order. */
#define COLUMN_PATH_IDS ((column_path)1 << COLUMN_PATH_BITS)

typedef struct {
    column_path path;
    bool populated;            /* has rows; otherwise requested only once, or uncacheable */
    bool uncacheable;          /* its values cannot be cached */
    int64_t read_at;           /* atomic: time of the last request, monotonic ns */
    uint8_t *types;            /* [capacity] */
    int64_t *values;           /* [capacity] */
    column_codes codes;        /* dictionary for COLUMN_OTHER rows */
    vel_buffer ids;            /* for COLUMN_PATH_IDS: the values are offsets in it (row_ids.h) */
    size_t id_count;           /* its entries, including those of removed rows */
} cached_column;

typedef struct column_cache {
    cached_column columns[COLUMN_CACHE_MAX];
    uint32_t count;
    uint64_t mask;             /* bit (first number % 64) is set for each cached column */
    uint32_t *tags;            /* [capacity] tags of the documents (table.h) */
    size_t rows, capacity;
    /* Values of the collection's change_count. The rows are those of one state if the first two are
     * equal. Otherwise that holds except for the documents that changed in between. */
    uint64_t changes, changes_end;
    uint64_t tracked_from;     /* the ring has no earlier change */
    uint64_t memory;           /* bytes, charged to the slab */
} column_cache;

/* Free a collection's columns when the engine closes, without memory accounting. Requires: no
 * active calls. */
void column_cache_close(vel_collection *c);
/* Free a collection's columns. Takes columns_lock. Requires: commit_lock is not held. */
void column_cache_free(vel_engine *e, vel_collection *c);
/* Free the columns of every collection that has had no column read since `before` (monotonic ns).
 * Returns whether any were freed. Locking as for column_cache_free. */
bool column_cache_trim(vel_engine *e, int64_t before);

/* Returns NULL if the field has no column. */
cached_column *cached_column_find(column_cache *x, column_path path);
/* The memory of a column's dictionary or ids, in bytes. */
VEL_INLINE uint64_t cached_column_text(const cached_column *column) {
    return codes_memory(&column->codes) + column->ids.size;
}
/* Free a column's values but keep tracking its field. */
void cached_column_clear(cached_column *column);
/* Reserve `capacity` rows in all cached columns. Returns VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM.
 * Requires: not pinned. */
vel_status column_cache_reserve(vel_engine *e, vel_collection *c, size_t capacity);
/* Bytes that the cache would use with a capacity of `capacity` rows. */
uint64_t column_cache_memory(const vel_collection *c, size_t capacity);
/* Charge a cache's memory before allocating it. Returns false if it exceeds the limit. */
bool column_cache_charge(vel_engine *e, column_cache *x, uint64_t memory);

/* Discard the rows but remember which fields were requested. */
void column_cache_invalidate(vel_engine *e, vel_collection *c);

#endif
