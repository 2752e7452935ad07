/* query.h: runs the plan of a query: reads entries of indexes, then their documents, and applies
 * the filter.
 *
 * A query reads at most QUERY_SLICE entries at a time and holds no lock in between. It copies
 * documents, each as it is at one moment. A document may change after its entry was read. Then the
 * copy decides: it must match the filter or, if the ranges express the whole filter (`recheck`),
 * still have a key in the range. So a result never holds a document that did not match. A document
 * that moves in the index while the query runs may be missed, or found at its old place. With
 * `distinct` no document comes twice. Documents with the same hash share entries. They come at the
 * place of the first of them, and never twice.
 *
 * `entry_limit` ends a query after so many entries: its plan was made for other values, and another
 * plan may be better for these.
 *
 * Ranges of one index can be merged. The entries of a merged range all begin with the same prefix,
 * and the query gives the entries of all ranges in the order of what follows the prefix. If several
 * ranges have entries that differ only in the prefix, they belong to one document with a list
 * there, which comes once.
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
    uint32_t prefix_size;       /* merged: of begin, what all entries of the range begin with */
} query_range;

typedef struct {
    vel_index *index;
    const query_range *ranges;  /* sorted, apart; read from the last one in reverse. Merged: in any
                                 * order, and one may be there twice */
    size_t range_count;
    bool merged;                /* not of one source among several, nor of `other` */
    uint64_t multikey;          /* what index_multikey was when it was planned */
} query_source;

typedef struct query_merge query_merge;

/* Hashes of documents: open addressing, 0 empty. */
typedef struct { uint64_t *slots, mask, count; } hash_set;

typedef struct {
    /* The question. The caller keeps what the pointers lead to. */
    vel_engine *e;
    vel_collection *c;
    const query_source *sources;
    size_t source_count;
    const query_source *other;  /* NULL, or: documents must have an entry there, too */
    bool reverse, recheck, distinct, count_only;
    bool attached;              /* of query_choose */
    bool entered;               /* the caller has entered the engine, and leaves it afterwards if
                                 * this is still so */
    bool locked;                /* of query_choose: the commit lock is held */
    bool settled;               /* no index changed while the slice at hand was read */
    vel_filter *filter;         /* NULL: all that the ranges hold */
    uint64_t skip, limit;
    uint64_t entry_limit;          /* entries looked at after which to give up; 0: never */
    /* The state of the query. */
    size_t source, range, other_range;
    bool other_read;
    bool positioned;
    bool first_only;            /* one document of one range is wanted, and none was looked at */
    query_merge *merge;         /* where the merged ranges stand; NULL: none are */
    hash_set seen;              /* distinct: documents met; else those of one hash */
    hash_set both;              /* those of `other`, once they have been read */
    vel_buffer slice;           /* records of the slice at hand */
    vel_buffer records;         /* found, each 8-aligned */
    uint64_t keys_examined, documents_examined, found;
    uint64_t hash;              /* of the document found last */
    bool done;
    index_keys keys;            /* of the document at hand */
    index_cursor cursor;        /* merged: of the last entry, what is behind the prefix */
    uint8_t slice_few[QUERY_FEW], records_few[QUERY_FEW];
} vel_query;

/* Make an empty query. Its inline arrays, some kilobytes, are not cleared. The caller calls
 * query_close. */
VEL_INLINE void query_clear(vel_query *q) {
    memset(q, 0, offsetof(vel_query, keys));
    index_keys_open(&q->keys);
    buffer_borrow(&q->slice, q->slice_few, QUERY_FEW);
    buffer_borrow(&q->records, q->records_few, QUERY_FEW);
}
/* Begin a query whose question is filled in. VEL_OK or VEL_E_NOMEM. */
vel_status query_open(vel_query *q);
void query_close(vel_query *q);
/* Find all that is asked for, or at least one more slice. attached: the thread is attached;
 * VEL_BUSY comes back, with nothing lost, when a record is on disk: call again without the GIL.
 * Sets q->done at the end. Requires: the filter needs no Python, or attached.
 * Returns VEL_OK, VEL_BUSY; VEL_MISMATCH: its patience is at an end, an index was dropped, or lists
 * have come into another of its fields: plan again; VEL_E_*; VEL_E_PYTHON with an exception. */
vel_status query_step(vel_query *q, bool attached, vel_error *error);

/* Move what was found so far to a sort. VEL_OK, VEL_E_NOMEM, VEL_E_CORRUPT. */
vel_status query_sort(vel_query *q, vel_sort *order, vel_error *error);

/* A vel_choose: the first document that the query finds, under the commit lock; `context` is the
 * query: of limit 1, not distinct. */
vel_status query_choose(void *context, vel_write *write, vel_error *error);

/* --- query_merge.c ---------------------------------------------------------------------------- */

/* Allocate a merge of a source's ranges. The caller keeps the ranges, and frees the merge. NULL: no
 * memory. */
query_merge *query_merge_new(const query_source *s);
/* index_scan of all the ranges together. *c must be open; its bounds are ignored. */
vel_status query_merge_scan(query_merge *m, index_cursor *c, uint64_t *hashes, size_t capacity,
                            size_t *count);
/* Get what it needs next, as index_fault_in_next does. */
vel_status query_merge_fault_in(query_merge *m, vel_engine *e, const index_cursor *c, bool locked,
                                vel_error *error);

#endif
