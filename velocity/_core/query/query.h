/* query.h: executes a query plan: reads index entries, then their documents, and applies the
 * filter.
 *
 * A step reads at most QUERY_SLICE entries and about QUERY_STEP_BYTES of their documents, and no
 * lock is held between steps. With a `view`, the result is that of its snapshot (query_view.c).
 * A short query begins without one, and calls query_isolate if it overlaps a write or gets long.
 *
 * Writers query the live data, and check the changed documents themselves. Only committed entries
 * then take effect (query_entries.c). A document may have changed after its entry was read, so its
 * copy is authoritative: it must match the filter and, if the ranges express a part of the filter
 * (`recheck`), still have a key in them. One that moves in the index may be missed, or be returned
 * twice unless the query is `distinct`.
 *
 * Documents with colliding hashes share entries; they are returned together at the first such
 * entry, and never twice.
 *
 * The ids of a collection act as a unique index on "_id": see query_ids.c. An index that provides
 * only the leading fields of a sort is read up to the end of the last tie: see query_ties.c.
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
#include "snapshot/snapshot.h"

#define QUERY_SLICE 256u
#define QUERY_STEP_BYTES ((size_t)256 << 10)
#define QUERY_FEW 1024u  /* bytes of records that need no malloc */

typedef struct {
    const uint8_t *begin, *end;
    uint32_t begin_size, end_size;
    uint32_t prefix_size;       /* merged: bytes of `begin` that all entries share */
} query_range;

typedef struct {
    vel_index *index;           /* NULL: the ids */
    const query_range *ranges;  /* sorted and disjoint; read from the last one if reversed */
    size_t range_count;
    bool merged;                /* only for a sole source, and never for `other` */
    uint64_t multikey;          /* index_multikey at planning time */
} query_source;

/* Entries are ties if their keys are equal in the index fields from `first` up to `end`. */
typedef struct {
    uint32_t first, end;        /* end 0: the query has no ties */
    int by_id;                  /* 1 or -1: ties are sorted by id in this direction, and no range
                                 * restricts later fields; otherwise 0 */
} query_ties;

typedef struct query_merge query_merge;

/* Hashes of documents: open addressing, 0 empty. */
typedef struct { uint64_t *slots, mask, count; } hash_set;

/* The entries that have been scanned, of which those from `at` on have not been examined. */
typedef struct {
    size_t at, count;
    uint64_t seq;               /* the collection's batch_seq before the scan, or the view's */
    vel_buffer keys;            /* the ids; or with ties or a view, the keys of index_scan */
    size_t key_at;              /* the offset of the key of entry `at` */
} query_slice;

typedef struct vel_query vel_query;
struct vel_query {
    /* Inputs. The pointers are borrowed. */
    vel_engine *e;
    vel_collection *c;
    vel_view *view;             /* NULL: the live data */
    const query_source *sources;
    size_t source_count;
    const query_source *other;  /* if not NULL, documents must also have an entry there */
    const query_source *within; /* if not NULL, they must have a key in these few ranges */
    bool reverse, recheck, distinct, count_only;
    bool headers;               /* the records that are found lack their fields */
    call_mode mode;             /* for query_choose */
    bool entered;               /* the caller has called engine_enter, and calls engine_leave
                                 * afterwards if this is still set */
    bool locked;                /* commit_lock is held */
    vel_filter *filter;         /* NULL: everything in the ranges matches */
    uint64_t skip, limit;       /* with ties, the caller sorts and then skips: see `passed` */
    query_ties ties;
    const query_range *keyset;  /* NULL, or two ranges: the matches in the first one, which is among
                                 * those of the source, have ids in the second */
    uint64_t entry_limit;       /* give up after examining this many entries; 0: never */
    uint64_t byte_limit;        /* the same for the bytes of their documents */
    uint64_t outrun_at;         /* after this many entries, ignore the documents that are inserted
                                 * from then on, so that the query ends; 0: never */
    /* The state of the query. */
    size_t source, range, other_range;  /* the numbers of those that have been scanned */
    bool owns_view;
    bool other_read;
    bool positioned;
    bool first_only;            /* one document of one range is needed; none examined yet */
    bool tied;                  /* a tie has had several entries, so the caller must sort */
    bool stable;                /* the documents last read agree with their entries */
    query_merge *merge;         /* the cursors of the merged ranges; NULL if not merged */
    vel_query *by_id;           /* finds the first ids of a large tie; owned, may be NULL */
    hash_set seen;              /* hashes visited: all if distinct, else only colliding ones */
    hash_set other_set;         /* the hashes in `other`, once it has been read */
    query_slice slice;
    vel_buffer tie;             /* the fields that define the tie of the last entry examined */
    vel_buffer read;            /* records of the current step */
    vel_buffer records;         /* found, each 8-aligned */
    uint64_t keys_examined, documents_examined, bytes_examined;
    uint64_t found;             /* matches, including those that are skipped */
    uint64_t passed;            /* skipped matches whose documents were not read */
    uint64_t opened_seq;        /* the collection's batch_seq at query_open */
    int64_t newest;             /* documents created after it are ignored; 0: none are */
    uint64_t hash;              /* of the document found last */
    bool done;
    index_keys keys;            /* of the current document */
    index_cursor cursor;        /* merged: `last` holds only the suffix. For the ids, an id */
    uint64_t hashes[QUERY_SLICE];  /* of the slice */
    uint8_t read_few[QUERY_FEW], records_few[QUERY_FEW], keys_few[QUERY_FEW / 2], tie_few[64];
};

/* Initialize an empty query. Its inline arrays, a few kilobytes, are not cleared. The caller calls
 * query_close. */
VEL_INLINE void query_clear(vel_query *q) {
    memset(q, 0, offsetof(vel_query, keys));
    index_keys_open(&q->keys);
    buffer_borrow(&q->slice.keys, q->keys_few, sizeof q->keys_few);
    buffer_borrow(&q->tie, q->tie_few, sizeof q->tie_few);
    buffer_borrow(&q->read, q->read_few, QUERY_FEW);
    buffer_borrow(&q->records, q->records_few, QUERY_FEW);
}
/* Start a query whose inputs are set. Returns VEL_OK or VEL_E_NOMEM. */
vel_status query_open(vel_query *q);
/* Discard all results of an open query, and start it again. */
void query_restart(vel_query *q);
void query_close(vel_query *q);
/* Advance the query by one step, and set q->done at the end. Requires: the filter needs no Python,
 * or MODE_ATTACHED. Returns VEL_OK; VEL_BUSY with no progress lost; VEL_MISMATCH if the query must
 * be planned again, because it reached the entry limit or the byte limit, an index was dropped or
 * its multikey fields changed, or it is `locked` and needs a range of ids; VEL_E_PYTHON with an
 * exception; VEL_E_*. */
vel_status query_step(vel_query *q, call_mode mode, vel_error *error);
/* Fast path of a query with ties and limit 1, with the GIL held and before query_open. Returns true
 * if `records` has the result, which needs no sort. Otherwise run the query as usual. */
bool query_find_untied(vel_query *q);
/* Take blocking steps for a few milliseconds, and move the matches to `order` unless that is NULL.
 * With `some`, also stop once a slice of matches has been found. Returns as query_step does. */
vel_status query_run(vel_query *q, vel_sort *order, bool some, vel_error *error);
/* Let a query with ties that is done continue, for `more` matches. */
VEL_INLINE void query_extend(vel_query *q, uint64_t more) {
    q->limit = q->found + more;
    q->done = q->tied = false;
}
/* The number of matches still needed, including those to skip. */
VEL_INLINE uint64_t query_remaining(const vel_query *q) {
    uint64_t all = q->limit + q->skip < q->limit ? UINT64_MAX : q->limit + q->skip;
    return all > q->found ? all - q->found : 0;
}
/* A time that no existing document was created after. */
VEL_INLINE int64_t query_newest_stamp(const vel_engine *e) {
    return atomic_get_relaxed(&e->stamps.highest);
}
/* The range of a source that has a key, or NULL. The key can stand for its entries, since no bound
 * falls inside an entry's hash. */
const query_range *query_range_of(const query_source *s, const uint8_t *key, size_t size);

/* Whether a distinct query has examined the documents with this hash. */
bool query_has_visited(const vel_query *q, uint64_t hash);

/* Whether a query with ties has found its matches so far in the order of the sort. */
VEL_INLINE bool query_is_sorted(const vel_query *q) { return q->ties.end && !q->tied; }
/* Apply `skip` and `limit` to the records of a query that is done and sorted. Returns their
 * number. */
uint64_t query_keep_page(vel_query *q);
/* Move what was found so far to a sort, unless it is sorted. Returns as sort_add does. */
vel_status query_sort(vel_query *q, vel_sort *order, vel_error *error);

/* A vel_choose that selects the first document that the query finds, under commit_lock. `context`
 * is the query, which must have limit 1 and no ties. */
vel_status query_choose(void *context, vel_write *write, vel_error *error);

/* --- query_entries.c -------------------------------------------------------------------------- */

/* Like index_scan, for q->cursor in the index of a source, with the keys going to the slice. The
 * live entries are committed, unless the source is one key and the query skips nothing. Reads the
 * disk and waits for a batch in MODE_BLOCKING, and otherwise returns VEL_BUSY. Also returns as
 * query_view_merge does. */
vel_status query_entries_scan(vel_query *q, const query_source *s, uint64_t *hashes,
                              size_t capacity, size_t *count, call_mode mode, vel_error *error);
/* Count the committed entries of a source, including those of expired documents. All ranges are
 * counted in one state, that of `view` unless it is NULL. Returns VEL_OK; VEL_BUSY as above;
 * VEL_MISMATCH if the documents must be counted instead, or the index was dropped; VEL_E_*. */
vel_status query_entries_count(vel_engine *e, vel_collection *c, const vel_view *view,
                               const query_source *s, call_mode mode, uint64_t *count,
                               vel_error *error);

/* --- query_merge.c ---------------------------------------------------------------------------- */

/* Allocate a merge of a source's ranges, which it borrows. The caller frees the merge. Returns NULL
 * if out of memory. */
query_merge *query_merge_new(const query_source *s);
/* Like index_scan, over the merged ranges. *c must be open; its bounds are ignored. */
vel_status query_merge_scan(query_merge *m, index_cursor *c, uint64_t *hashes, size_t capacity,
                            size_t *count, vel_buffer *keys);
/* Like index_scan_cold, over the merged ranges. */
vel_status query_merge_scan_cold(query_merge *m, vel_engine *e, index_cursor *c, bool locked,
                                 uint64_t *hashes, size_t capacity, size_t *count, vel_buffer *keys,
                                 vel_error *error);

/* --- query_ids.c ------------------------------------------------------------------------------ */

/* Whether a range has the entries of one value. An id in it is looked up in the hash table. */
VEL_INLINE bool query_range_is_point(const query_range *r) {
    return r->begin_size && r->end_size == r->begin_size + INDEX_AFTER &&
           r->end[r->begin_size] == 0xFF && !memcmp(r->begin, r->end, r->begin_size);
}
/* Like index_scan, for q->cursor over a range of ids. They are appended to the slice's keys. */
vel_status query_ids_scan(vel_query *q, const query_range *range, uint64_t *hashes, size_t capacity,
                          size_t *count, call_mode mode, vel_error *error);
/* Count the ids in a range. Returns false if *count is an estimate, as it is for a point. */
bool query_ids_count(vel_engine *e, vel_collection *c, const query_range *range, uint64_t *count);
/* Load both ends of a range, so that it can be counted. Without the GIL. */
vel_status query_ids_fault_in(vel_engine *e, vel_collection *c, const query_range *range,
                              vel_error *error);

/* --- query_ties.c. These require: the slice has entries, and the query has ties --------------- */

typedef struct { const uint8_t *data; uint32_t size; } query_key;

/* The key at an offset of the slice's keys. Advances the offset. */
VEL_INLINE query_key query_next_key(const vel_query *q, size_t *at) {
    query_key key = {q->slice.keys.data + *at + sizeof key.size, 0};
    key.size = load_u32(q->slice.keys.data + *at);
    *at += sizeof key.size + key.size;
    return key;
}
/* The number of next entries, at most `most`, that form complete ties. */
size_t query_ties_complete(const vel_query *q, uint64_t most);
/* Set *count to the number of entries to examine next. If that is 0, the query is done or has
 * started q->by_id. Returns VEL_OK, VEL_MISMATCH or VEL_E_NOMEM. */
vel_status query_ties_next(vel_query *q, size_t *count);
/* Remember the tie of an entry that is examined, and update q->tied. VEL_OK or VEL_E_NOMEM. */
vel_status query_ties_keep(vel_query *q, query_key key);
/* query_step while there is a q->by_id. */
vel_status query_ties_step(vel_query *q, call_mode mode, vel_error *error);
/* Free q->by_id. */
void query_ties_close(vel_query *q);

/* --- query_view.c ----------------------------------------------------------------------------- */

/* Whether the steps so far have read one state. */
VEL_INLINE bool query_is_isolated(const vel_query *q) {
    return q->view || q->locked || reads_saw_one_state(q->e, q->c, q->opened_seq);
}
/* Continue a query in a result of view_open, which it then owns. If necessary, restart it and clear
 * `order`, which may be NULL. Requires: it has no view. */
void query_isolate(vel_query *q, vel_view *view, vel_sort *order);

/* Whether the entries of a source may differ from those in the query's view. */
VEL_INLINE bool query_view_differs(const vel_query *q, const query_source *s) {
    return q->view && s->index && index_changed_since(s->index, q->view->batch_seq);
}
/* The result of one scan. Its keys are those of the slice from `keys_at` on. */
typedef struct { uint64_t *hashes; size_t capacity, count, keys_at; } scanned_entries;
/* Add the view's entries to those that q->cursor has just returned. `start` is its `last` before
 * that; data NULL: none. Returns VEL_OK; VEL_BUSY; VEL_MISMATCH as in query_step; VEL_E_*. */
vel_status query_view_merge(vel_query *q, const query_source *s, query_key start,
                            scanned_entries *scanned, call_mode mode, vel_error *error);
/* Whether one of the documents that were read for an entry has its key. Returns VEL_OK;
 * VEL_NOT_FOUND; VEL_MISMATCH as in query_step; VEL_E_*. */
vel_status query_view_check(vel_query *q, const index_read *read, query_key key, vel_error *error);

#endif
