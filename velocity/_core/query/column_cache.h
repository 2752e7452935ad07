/* column_cache.h: keeps columns beside the records, for reads that go through all documents.
 *
 * A column has the values of one top-level field, with a row for each document. A row has a type
 * and eight bytes as in column.h. Values that do not fit eight bytes have the type COLUMN_OTHER,
 * and the row holds their code (column_codes.h). Type 0 means missing. A field with too many or too
 * long values of this kind is not kept.
 *
 * A field is kept from the second read on, so that reading it once costs no memory. Writers only
 * note which documents they change (collection_changed). The next read drops the rows of these
 * documents and reads them again. If there were more changes than the notes can hold, the columns
 * are forgotten, and this read counts as the first one.
 *
 * Memory: the cache takes 9 bytes per document and column, 4 and a half more per document, and the
 * distinct values. It takes at most as much as the slab has handed out, and leaves an eighth of
 * max_memory free. It is given back when a write finds no room, when no column was asked for in a
 * while, and with the collection. In the bounded modes columns may take half of the cache's budget
 * instead, and records make way for them.
 *
 * Threads: vel_collection.columns_lock guards a cache. It is held for reading from
 * column_cache_enter to column_cache_leave, for writing while rows are read from the documents; a
 * writer of documents never waits for it. Without the GIL; not pinned.
 */
#ifndef VEL_COLUMN_CACHE_H
#define VEL_COLUMN_CACHE_H

#include "db/column_memory.h"

#define COLUMN_CACHE_ROWS_MIN 100u       /* documents; with fewer nothing is gained */
#define COLUMN_CACHE_IDLE ((int64_t)300 * 1000000000)  /* ns without a read: then it is freed */

/* What a read needs. Zeroed: nothing yet. */
typedef struct {
    uint32_t numbers[COLUMN_CACHE_MAX], count;
    const cached_column *columns[COLUMN_CACHE_MAX];  /* out, in the order of the numbers */
    size_t rows;                                     /* out */
} column_request;

/* Add a field by the number of its name. *at gets its place in the request. False: the name has no
 * number, or the request has too many fields. */
bool column_request_add(column_request *r, uint32_t number, uint32_t *at);

/* Whether all columns of a request are there and up to date. Then they do not change until
 * column_cache_leave. Otherwise read the documents. */
bool column_cache_enter(vel_engine *e, vel_collection *c, column_request *r);
void column_cache_leave(vel_collection *c);
/* Whether columns beat an index: few documents were changed since this was asked last, so that
 * keeping up with them costs less than it saves. */
VEL_INLINE bool column_cache_is_worthwhile(vel_collection *c) {
    uint64_t changes = collection_changes(c);
    uint64_t before = __atomic_exchange_n(&c->checked_changes, changes, __ATOMIC_RELAXED);
    return changes - before <= collection_count(c) / 32;
}

/* The value of a row as it is encoded, perhaps in `buffer` (9 bytes); NULL: missing. */
const uint8_t *cached_value(const cached_column *column, size_t row, uint8_t *buffer,
                            const uint8_t **end);

#ifdef VEL_DEBUG
/* Whether rows say what the documents do. Requires commit_lock, no reader. As engine_check. */
vel_status column_cache_check(vel_engine *e, vel_collection *c, const char **why);
#endif

#endif
