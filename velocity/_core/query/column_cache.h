/* column_cache.h: a columnar cache of the records, for reads that scan all documents.
 *
 * A column holds the values of one field, with a row for each document. A row has a type
 * and eight bytes, as in column.h. Values that do not fit in eight bytes have the type
 * COLUMN_OTHER, and the row holds their code (column_codes.h). Type 0 means missing. A field with
 * too many or too long values of this kind is uncacheable, and so is a nested field below a list.
 *
 * A field is cached from its second read on, so that reading it once costs no memory. Writers only
 * record which documents they change, in a ring buffer (collection_changed). The next read drops
 * the rows of these documents and reads them again from its snapshot, whether that is newer than
 * the rows or older. If the ring has overflowed, the columns are discarded and that read counts as
 * the first.
 *
 * A read that needs id order also requests the ids (COLUMN_PATH_IDS). While they are cached, every
 * fill and refresh leaves the rows sorted by them.
 *
 * Memory: the cache takes 9 bytes per document and column, another 4.5 per document, and the
 * distinct values. It takes at most as much as the slab has allocated, and leaves an eighth of
 * max_memory free. It is freed when a write runs out of memory, after COLUMN_CACHE_IDLE without a
 * read, and with the collection. In the bounded modes columns may instead take half of the cache's
 * budget, and records are evicted to make space.
 *
 * Invalidating chunks instead of rows would discard them all when a random 1% of the documents
 * change.
 *
 * Threads: vel_collection.columns_lock guards a cache. It is held for reading from
 * column_cache_enter to column_cache_leave, and for writing while rows are read from the documents;
 * a writer of documents never waits for it. Call these functions without the GIL and not pinned.
 */
#ifndef VEL_COLUMN_CACHE_H
#define VEL_COLUMN_CACHE_H

#include "db/column_memory.h"
#include "snapshot/snapshot.h"

#define COLUMN_CACHE_ROWS_MIN 100u       /* documents; caching fewer gains nothing */
#define COLUMN_CACHE_IDLE ((int64_t)300 * 1000000000)  /* ns without a read until it is freed */

/* The columns that a read needs. A zeroed request is empty. */
typedef struct {
    column_path paths[COLUMN_CACHE_MAX];
    uint32_t count;
    const cached_column *columns[COLUMN_CACHE_MAX];  /* out, in the order of the paths */
    size_t rows;                                     /* out */
} column_request;

/* Returns 0 if the path is too long, or one of its names has no number. Requires: resolved. */
column_path column_path_of(const vel_path *p);
/* Add a field, and set *at to its position in the request. Returns false if the path is 0 or the
 * request is full. */
bool column_request_add(column_request *r, column_path path, uint32_t *at);

/* Returns true if all columns of the request are cached as the view has them; they then do not
 * change until column_cache_leave. Otherwise the caller must read the documents. */
bool column_cache_enter(vel_view *view, column_request *r);
void column_cache_leave(vel_collection *c);
/* Whether columns beat an index: few documents have changed since the previous call, so refreshing
 * the columns costs less than it saves. */
VEL_INLINE bool column_cache_is_worthwhile(vel_collection *c) {
    uint32_t changes = (uint32_t)collection_changes(c);
    uint32_t before = __atomic_exchange_n(&c->checked_changes, changes, __ATOMIC_RELAXED);
    return changes - before <= collection_count(c) / 32;
}

/* The encoded value of a row, possibly written to `buffer` (9 bytes), or NULL if it is missing. */
const uint8_t *cached_value(const cached_column *column, size_t row, uint8_t *buffer,
                            const uint8_t **end);

#ifdef VEL_DEBUG
/* Check that the rows match the documents. Requires commit_lock and no concurrent reader. Returns
 * as engine_check does. */
vel_status column_cache_check(vel_engine *e, vel_collection *c, const char **why);
#endif

#endif
