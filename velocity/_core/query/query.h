/* query.h: executes a query plan: reads index entries, then their documents, and applies the
 * filter.
 *
 * A query reads at most QUERY_SLICE entries at a time and holds no lock in between. Each document
 * is copied atomically. It may have changed after its entry was read, so the copy is authoritative:
 * it must match the filter or, if the ranges express the entire filter (`recheck`), still have a
 * key in the range. A result therefore never contains a document that did not match. A document
 * that moves in the index during the query may be missed, or returned at its old position. With
 * `distinct` no document is returned twice. Documents with colliding hashes share entries; they are
 * returned together at the first such entry, and never twice.
 *
 * `entry_limit` aborts a query after that many entries: its plan was made for other values, and
 * another plan may be better for these.
 *
 * Ranges of one index can be merged. All entries of a merged range have the same prefix, and the
 * query returns the entries of all ranges ordered by the suffix. Entries of several ranges that
 * differ only in the prefix belong to one document with a list there, which is returned once.
 *
 * Not thread-safe: a query belongs to one call.
 */
#ifndef VEL_QUERY_H
#define VEL_QUERY_H

#include "db/engine.h"
#include "db/write.h"
#include "eval/filter.h"
#include "eval/sort.h"
#include "index/index.h"

#define QUERY_SLICE 256u
#define QUERY_FEW 1024u  /* bytes of records that need no malloc */

typedef struct {
    const uint8_t *begin, *end;
    uint32_t begin_size, end_size;
    uint32_t prefix_size;       /* merged: bytes of `begin` that all entries share */
} query_range;

typedef struct {
    vel_index *index;
    const query_range *ranges;  /* sorted and disjoint; read from the last one if reversed. If
                                 * merged: in any order, possibly with duplicates */
    size_t range_count;
    bool merged;                /* only for a sole source, and never for `other` */
    uint64_t multikey;          /* index_multikey at planning time */
} query_source;

typedef struct query_merge query_merge;

/* Hashes of documents: open addressing, 0 empty. */
typedef struct { uint64_t *slots, mask, count; } hash_set;

typedef struct {
    /* Inputs. The pointers are borrowed. */
    vel_engine *e;
    vel_collection *c;
    const query_source *sources;
    size_t source_count;
    const query_source *other;  /* if not NULL, documents must also have an entry there */
    bool reverse, recheck, distinct, count_only;
    call_mode mode;             /* for query_choose */
    bool entered;               /* the caller has called engine_enter, and calls engine_leave
                                 * afterwards if this is still set */
    bool locked;                /* set by query_choose: commit_lock is held */
    bool stable;                /* no index changed while the current slice was read */
    vel_filter *filter;         /* NULL: everything in the ranges matches */
    uint64_t skip, limit;
    uint64_t entry_limit;       /* give up after examining this many entries; 0: never */
    /* The state of the query. */
    size_t source, range, other_range;
    bool other_read;
    bool positioned;
    bool first_only;            /* one document of one range is needed; none examined yet */
    query_merge *merge;         /* the cursors of the merged ranges; NULL if not merged */
    hash_set seen;              /* hashes visited: all if distinct, else only colliding ones */
    hash_set other_set;         /* the hashes in `other`, once it has been read */
    vel_buffer slice;           /* records of the current slice */
    vel_buffer records;         /* found, each 8-aligned */
    uint64_t keys_examined, documents_examined, found;
    uint64_t hash;              /* of the document found last */
    bool done;
    index_keys keys;            /* of the current document */
    index_cursor cursor;        /* merged: `last` holds only the suffix */
    uint8_t slice_few[QUERY_FEW], records_few[QUERY_FEW];
} vel_query;

/* Initialize an empty query. Its inline arrays, a few kilobytes, are not cleared. The caller calls
 * query_close. */
VEL_INLINE void query_clear(vel_query *q) {
    memset(q, 0, offsetof(vel_query, keys));
    index_keys_open(&q->keys);
    buffer_borrow(&q->slice, q->slice_few, QUERY_FEW);
    buffer_borrow(&q->records, q->records_few, QUERY_FEW);
}
/* Start a query whose inputs are set. Returns VEL_OK or VEL_E_NOMEM. */
vel_status query_open(vel_query *q);
void query_close(vel_query *q);
/* Advance the query by one step, and set q->done at the end. Requires: the filter needs no Python,
 * or MODE_ATTACHED. Returns VEL_OK; VEL_BUSY with no progress lost; VEL_MISMATCH if the query must
 * be planned again, because it reached the entry limit, an index was dropped or its multikey fields
 * changed; VEL_E_PYTHON with an exception; VEL_E_*. */
vel_status query_step(vel_query *q, call_mode mode, vel_error *error);

/* Whether a distinct query has examined the documents with this hash. */
bool query_has_visited(const vel_query *q, uint64_t hash);

/* Move what was found so far to a sort. VEL_OK, VEL_E_NOMEM, VEL_E_CORRUPT. */
vel_status query_sort(vel_query *q, vel_sort *order, vel_error *error);

/* A vel_choose that selects the first document that the query finds, under commit_lock. `context`
 * is the query, which must have limit 1 and not be distinct. */
vel_status query_choose(void *context, vel_write *write, vel_error *error);

/* --- query_merge.c ---------------------------------------------------------------------------- */

/* Allocate a merge of a source's ranges, which it borrows. The caller frees the merge. Returns NULL
 * if out of memory. */
query_merge *query_merge_new(const query_source *s);
/* Like index_scan, over the merged ranges. *c must be open; its bounds are ignored. */
vel_status query_merge_scan(query_merge *m, index_cursor *c, uint64_t *hashes, size_t capacity,
                            size_t *count);
/* Fault in the entries that the merge needs next, as index_fault_in_next does. */
vel_status query_merge_fault_in(query_merge *m, vel_engine *e, const index_cursor *c, bool locked,
                                vel_error *error);

#endif
