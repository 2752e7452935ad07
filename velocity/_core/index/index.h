/* index.h: ordered secondary indexes over the fields of a collection.
 *
 * An index is a B+ tree of entries. An entry consists of the order keys (value_key.h) of the
 * index's fields, inverted for descending fields, followed by the big-endian 64-bit hash of the
 * document's id. It does not contain the document's address, so no index changes when a document
 * moves or its other fields change. A missing field is indexed as null. A list has an entry for
 * each distinct element (multikey); an empty list has one entry with its own key. In any one
 * document, at most one of the index's fields may contain a list.
 *
 * Two ids can have the same hash (about one pair among 2^32 documents). Colliding documents share
 * the entries for their common keys, which remain until both are deleted. A shared entry is counted
 * once, and building a unique index does not detect that it is shared.
 *
 * Uniqueness is checked once, when a write or a new index is committed. Readers must not rely on
 * it: an expired document keeps its entries while another document has its key, and replay passes
 * through states that never existed.
 *
 * Bounds: no key starts with FF. So a key followed by INDEX_AFTER bytes of FF is greater than every
 * entry with this value, and less than all later entries, including the decimals that extend the
 * key (decimal_key.h). All entries with the leading values k are in [k, k FF..FF).
 *
 * Threads: a writer changes a tree while holding commit_lock with the index's latch write-locked,
 * and may read it without the latch. A reader holds the latch for at most INDEX_SLICE entries,
 * copies them, and later resumes from the last one.
 *
 * A document may have changed since its entry was read, so readers must recheck it. Entries of
 * expired documents remain until the documents are reaped.
 *
 * While a batch is applied, a tree has uncommitted entries: see index_changed_since.
 *
 * Ordering: a writer begins its change of the collection's batch_seq, sets `changed_in` and marks
 * multikey fields before it changes a tree. The latch shows them to a reader of the new entries.
 */
#ifndef VEL_INDEX_H
#define VEL_INDEX_H

#include "base/base.h"
#include "base/latch.h"
#include "eval/filter.h"
#include "heap/btree.h"
#include "heap/table.h"
#include "index/index_fields.h"
#include "value/path.h"

typedef struct vel_engine vel_engine;
typedef struct vel_collection vel_collection;
struct vel_view;

#define INDEX_FIELDS_MAX 32u
#define INDEX_KEY_MAX 1024u                /* bytes of the keys of an entry */
#define INDEX_HASH_SIZE 8u
#define INDEX_ENTRY_MAX (INDEX_KEY_MAX + INDEX_HASH_SIZE)
#define INDEX_AFTER (INDEX_HASH_SIZE + 1)  /* bytes of FF that sort after any entry's hash */
#define INDEX_SLICE 256u                   /* entries read per acquisition of the latch */
#define INDEX_NAME_MAX 1024u               /* bytes */

typedef enum {
    INDEX_BUILDING,   /* not all documents are indexed yet */
    INDEX_CHECKING,   /* all documents are indexed; uniqueness is enforced for writes and is being
                       * checked for existing documents */
    INDEX_READY,
    INDEX_DROPPED        /* the index or its collection was dropped; the tree is freed */
} index_state;

/* Tracks which fields contain lists. Guarded by commit_lock. */
typedef struct {
    uint64_t fields;          /* atomic: see index_multikey */
    uint64_t documents;       /* documents with a list in an indexed field */
    uint32_t ever;            /* bit i: field i has had a list since the index was created */
    bool unsure;              /* `documents` is unknown, so bits in `fields` are never cleared */
} index_multikey_state;

typedef struct vel_index {
    /* Constant after creation. */
    vel_collection *collection;
    char *name;               /* UTF-8, NUL-terminated; owned */
    vel_path *paths;          /* owned; their name numbers are resolved later */
    uint8_t *descending;      /* per field; owned */
    uint32_t field_count;
    bool unique;
    vel_filter *where;        /* partial index filter, or NULL. The creator keeps it alive until the
                               * index is dropped */
    uint64_t definition;      /* hash of the name and everything that the entries depend on */
    uint64_t old_definition;  /* the collision-prone hash that earlier releases computed */
    uint32_t holds;           /* atomic reference count: the collection's, and index_find's */
    uint32_t state;           /* atomic: index_state; changed under commit_lock and the latch */
    uint64_t covered;         /* documents with tags below this are indexed or pending */
    struct index_pending *pending;  /* NULL unless it is growing; like `covered`, commit_lock */
    index_multikey_state lists;
    uint64_t changed_in;      /* atomic: the odd batch_seq of the last batch that changed it */
    uint64_t entries_before;  /* atomic: the size of the tree before that batch */
    vel_latch latch;
    vel_btree tree;           /* see Threads, above */
    size_t batch_inserts;     /* insertions to reserve for the current batch; commit_lock */
    /* Positions in index_list.fields, set when that is built; commit_lock. */
    uint32_t fields[INDEX_FIELDS_MAX];        /* the first part of each path */
    uint32_t where_fields[FILTER_FUSED_MAX];  /* the field of each fused condition */
    /* Bit i % 64 for each field i that starts one of `paths`, or one of the paths of `where`. */
    uint64_t field_mask, where_field_mask;
} vel_index;

/* The indexes of a collection, in the order of creation. NULL: none. Guarded by commit_lock;
 * adding or removing one also takes lookup_lock. */
typedef struct index_list {
    uint32_t count;
    index_fields *fields;     /* owned; NULL: the list has changed since the last write */
    vel_index *at[];
} index_list;

/* Bring list->fields up to date. Returns VEL_OK or VEL_E_NOMEM. Requires: commit_lock. */
VEL_INLINE vel_status index_fields_refresh(index_list *list, const vel_names *names) {
    if (vel_likely(list->fields && list->fields->names_seen == names_added(names))) return VEL_OK;
    return index_fields_make(list, names);
}

VEL_INLINE index_state index_state_of(const vel_index *ix) {
    return (index_state)atomic_get_acquire(&ix->state);
}
/* Whether the build has reached the documents with this hash. Requires: commit_lock. */
VEL_INLINE bool index_covers(const vel_index *ix, uint64_t hash) {
    return table_tag(hash) < ix->covered;
}
/* The fields in which some document may have a list. Bit i stands for field i, and is set before
 * such a document has entries. The upper half counts the changes to these bits, so two equal
 * results prove that no other field had a list in between. Any thread. */
#define INDEX_MULTIKEY_MASK 0xFFFFFFFFu
VEL_INLINE uint64_t index_multikey(const vel_index *ix) {
    return atomic_get_acquire(&ix->lists.fields);
}
/* Whether a batch has changed the index, or was changing it, since its collection's batch_seq had
 * the value `seen` (db/batch_seq.h). If not, the reads since then saw one committed state. */
VEL_INLINE bool index_changed_since(const vel_index *ix, uint64_t seen) {
    __atomic_thread_fence(__ATOMIC_ACQUIRE);
    return atomic_get_acquire(&ix->changed_in) >= (seen | 1);
}
VEL_INLINE uint64_t index_bytes(vel_index *ix) {
    latch_enter(&ix->latch);
    uint64_t bytes = atomic_get_relaxed(&ix->tree.memory);
    latch_leave(&ix->latch);
    return bytes;
}

/* --- index_list.c: the list of a collection --------------------------------------------------- */

typedef struct { const uint8_t *path; uint32_t size; bool descending; } index_field;

typedef struct {
    const char *name;         /* NUL-terminated */
    const index_field *fields;
    uint32_t field_count;
    bool unique;
    vel_filter *where;        /* NULL: none; must not need Python */
    uint64_t where_hash;      /* hash of `where`, stable across processes */
} index_definition;

/* Two documents with the same key in a unique index: the key and both ids, concatenated. */
typedef struct index_conflict {
    struct index_conflict *next;
    uint32_t key_size, id_size, other_size;  /* other: the rejected document; 0: unknown */
    uint8_t bytes[];          /* key, id of the document that has the key, id of the other */
} index_conflict;
void index_conflict_free(index_conflict *first);
vel_status index_conflict_make(const uint8_t *key, size_t key_size, const uint8_t *id,
                               size_t id_size, const uint8_t *other, size_t other_size,
                               index_conflict **out);
/* Fill *error (not NULL) with the fields, collection, index and conflicts. Returns VEL_E_UNIQUE. */
vel_status index_refuse(const vel_index *ix, index_conflict *first, vel_error *error);

/* Drop an index. *where gets its filter, which is no longer used. Returns VEL_OK, VEL_NOT_FOUND or
 * VEL_E_CLOSED. Takes commit_lock, so call it without the GIL. */
vel_status index_drop(vel_engine *e, vel_collection *c, const char *name, vel_filter **where);
/* Find an index that is ready. Returns VEL_OK with a reference in *out (see index_release), or
 * VEL_NOT_FOUND. Takes commit_lock if there is none, so call it without the GIL. */
vel_status index_find(vel_engine *e, vel_collection *c, const char *name, vel_index **out);
void index_release(vel_index *ix);
/* Drop all indexes of a collection, when it is dropped or the engine closes. Requires
 * commit_lock. */
void index_drop_all(vel_engine *e, vel_collection *c);
/* Bytes used by the collection's index trees. Requires commit_lock. */
uint64_t index_memory(const vel_collection *c);

/* --- index_keys.c: the keys of a document ----------------------------------------------------- */

/* The keys of one document in one index: distinct, in order, without the hash. */
typedef struct { uint32_t at, size; } index_key_span;
typedef struct {
    vel_buffer bytes;
    vel_buffer spans;         /* of index_key_span */
    size_t count;
    uint32_t lists;           /* bit i: field i contains a list */
    uint8_t bytes_few[256];
    index_key_span spans_few[8];
} index_keys;
void index_keys_open(index_keys *k);
void index_keys_free(index_keys *k);
VEL_INLINE const index_key_span *index_keys_spans(const index_keys *k) {
    return (const index_key_span *)(const void *)k->spans.data;
}

/* Replace *k with the keys of a body. Returns VEL_OK; VEL_E_UNINDEXABLE with error->what, for a key
 * over INDEX_KEY_MAX or lists in two fields; VEL_E_CORRUPT; VEL_E_NOMEM. Any thread. */
vel_status index_keys_of(vel_index *ix, const uint8_t *body, size_t size, index_keys *k,
                         vel_error *error);
/* index_keys_of in two steps, for a body whose values index_fields_find has located. index_includes
 * returns whether the document belongs in the index, and index_keys_found computes its keys. Both
 * require commit_lock. */
bool index_includes(const vel_index *ix, index_body b, const index_value *values);
vel_status index_keys_found(vel_index *ix, index_body b, const index_value *values, index_keys *k,
                            vel_error *error);

/* --- index_multikey.c: which fields have lists. All require commit_lock ----------------------- */

/* Count a document that has lists in these fields, before its entries are inserted. Stop counting
 * it after they are removed. */
void index_multikey_add(vel_index *ix, uint32_t fields);
void index_multikey_remove(vel_index *ix);
/* Record that an already counted document also has lists in these fields. */
void index_multikey_mark(vel_index *ix, uint32_t fields);
/* Call it when writes are rolled back: any field that ever had a list may have one again. */
void index_multikey_restore(vel_collection *c);
/* Replace the whole state, while readers may load its fields. */
void index_multikey_replace(vel_index *ix, index_multikey_state with);

/* --- index_apply.c: changes indexes together with the writes of a batch ----------------------- */

/* The insertion or removal of one entry. */
typedef struct {
    vel_index *index;
    size_t at;                /* of the entry, in index_batch.bytes */
    uint32_t size;            /* hash included */
    uint32_t write;           /* index of the operation */
    uint32_t next;            /* index + 1 of the previous change with the same key; 0: none */
    bool insert;
    bool again;               /* the batch already changed this document or a colliding one */
    bool shared;              /* the entry is still needed, by this document or a colliding one */
    bool early;               /* index_reserve has applied it */
    bool counted;             /* index_reserve has counted `lists` */
    int8_t lists_delta;       /* 1: the document gains its first list; -1: it loses its last */
    uint32_t lists;           /* the fields that contain lists afterwards */
    const uint8_t *id;        /* the document's id; borrowed from the caller */
    uint32_t id_size;
} index_change;

/* The undo record of one operation, kept until the operation is durable. A single allocation. */
typedef struct index_undo {
    struct index_undo *next;  /* in the batch, until it is published */
    uint32_t write, count;
    struct { vel_index *index; uint32_t at, size; bool insert; } items[];  /* index NULL: dropped,
                                                                            * or nothing changed */
} index_undo;

#define INDEX_PREFETCH 8u  /* changes whose leaves are prefetched */

/* The index changes of the batch being planned. Guarded by commit_lock. */
typedef struct index_batch {
    vel_buffer bytes;
    index_change *changes;    /* in the order of operations */
    size_t count, capacity;
    size_t published;         /* changes published so far */
    uint32_t *slots;         /* hash table of unique keys: index + 1 of the newest change */
    size_t slot_count;       /* a power of two, or 0 */
    index_undo *undos;        /* of operations that are not published yet, in order */
    index_keys before, after; /* of the current operation */
    btree_path prefetched[INDEX_PREFETCH];  /* change i's path is at i % INDEX_PREFETCH */
} index_batch;

typedef struct {
    vel_collection *collection;
    uint32_t write;           /* index of the operation */
    uint64_t hash;
    const uint8_t *id;
    uint32_t id_size;
    index_body before, after; /* the document; body NULL: none */
    index_body changes;       /* the fields that a merge sets in `before`; body NULL: no merge */
    bool expired;             /* `before` has expired, so uniqueness is checked again */
    bool again;               /* `before` was written by this batch */
    bool in_table;            /* the document existed before the batch */
    bool collision;           /* the batch already changed another document with this hash */
    bool no_collision;        /* set by index_plan: no other document has this hash */
    bool committed;           /* replayed from the log, so uniqueness is not checked again */
    vel_ref block;            /* of `before`; 0 if there is none, or the batch has written it */
} index_write;

/* Make a built index available to readers. To older snapshots it counts as changed. Requires
 * commit_lock. */
void index_set_ready(vel_engine *e, vel_index *ix);
/* Record the changes that an operation will make to its collection's indexes, without applying
 * them. Returns VEL_OK; VEL_E_UNIQUE with error->conflict; VEL_E_UNINDEXABLE; VEL_BUSY if
 * `nonblock` is set and the disk must be read; VEL_E_NOMEM, _IO, _CORRUPT. Requires commit_lock. */
vel_status index_plan(vel_engine *e, index_write *w, int64_t now, bool nonblock,
                      vel_error *error);
/* Perform every step of the recorded changes that can fail. Most insertions are applied at once,
 * because reserving for the worst case would take more memory. Capacity is reserved for insertions
 * that must be applied in order. In sync_writes mode undo records are also allocated. If the batch
 * is not published, index_batch_clear rolls everything back. In either case the caller then calls
 * batch_seq_end. Requires commit_lock. */
vel_status index_reserve(vel_engine *e);
/* Apply the changes of operation `write`. Call it for each operation in order. Returns the undo
 * record in sync_writes mode (the caller frees it), otherwise NULL. Requires commit_lock. */
index_undo *index_publish(vel_engine *e, size_t write);
/* Discard the recorded changes, rolling back those not published. Requires commit_lock. */
void index_batch_clear(index_batch *b);
void index_batch_free(index_batch *b);

/* Reserve capacity for a rollback, which index_undo_apply performs. Both require commit_lock. */
vel_status index_undo_reserve(vel_engine *e, const index_undo *u);
void index_undo_apply(vel_engine *e, const index_undo *u);
/* Clear the references to an index that is being dropped. */
void index_undo_forget(index_undo *u, const vel_index *ix);

/* --- index_collision.c: hash collisions ------------------------------------------------------- */

VEL_INLINE void index_store_hash(uint8_t *p, uint64_t hash) {
    store_u64(p, __builtin_bswap64(hash));
}
VEL_INLINE uint64_t index_load_hash(const uint8_t *p) { return __builtin_bswap64(load_u64(p)); }

/* Another document with the same id hash as the one being written. The two share entries. */
typedef struct {
    const uint8_t *id;        /* NULL: none. Points into the batch, the slab or `cold` */
    uint32_t id_size;
    vel_buffer cold;
} index_collision;
/* True only if there is certainly no hash collision. Requires commit_lock, and partitions_fault_in
 * for the hash. */
bool index_has_no_collision(const index_write *w);
/* Find a colliding document that has `key` after the earlier operations of the batch. Documents
 * that have expired by `now` are ignored. The caller frees out->cold. Returns VEL_OK, VEL_BUSY or
 * VEL_E_*. The requirements are those of index_has_no_collision. */
vel_status index_find_collision(vel_engine *e, vel_index *ix, const index_write *w,
                                const uint8_t *key, uint32_t size, int64_t now, bool nonblock,
                                index_collision *out, vel_error *error);

/* --- index_scan.c: reading -------------------------------------------------------------------- */

/* A cursor over the entries in [from, to). The bounds are complete or partial keys, borrowed for
 * the duration of the scan; `to` NULL: no upper bound. */
typedef struct {
    vel_index *index;         /* the caller holds a reference */
    const uint8_t *from, *to;
    uint32_t from_size, to_size;
    bool reverse;
    bool begun, done;
    uint32_t last_size;
    uint8_t last[INDEX_ENTRY_MAX];  /* the last entry returned */
} index_cursor;

VEL_INLINE void index_cursor_open(index_cursor *c, vel_index *ix, const uint8_t *from,
                                  uint32_t from_size, const uint8_t *to, uint32_t to_size,
                                  bool reverse) {
    c->index = ix;
    c->from = from;
    c->from_size = from_size;
    c->to = to;
    c->to_size = to_size;
    c->reverse = reverse;
    c->begun = c->done = false;
    c->last_size = 0;
}

/* Position `at` where the scan resumes. Requires: the latch, or commit_lock. */
void index_cursor_seek(const index_cursor *c, btree_cursor *at);
/* Read the next entries in order (descending if `reverse`) and store their id hashes: at most
 * `capacity`, and at most INDEX_SLICE per call. Unless `keys` is NULL, each key is appended to it
 * as u32 size and bytes. Returns VEL_OK with *count, which is 0 at the end; VEL_BUSY if the next
 * entries are not resident (see index_cold.h); VEL_NOT_FOUND if the index was dropped or
 * its database closed; VEL_E_NOMEM (only with `keys`). In a multikey index a document appears once
 * for each of its keys in the range. The scan may miss entries that are inserted or removed
 * concurrently; it returns all others exactly once. With or without the GIL: one slice takes
 * microseconds. */
vel_status index_scan(index_cursor *c, uint64_t *hashes, size_t capacity, size_t *count,
                      vel_buffer *keys);
/* Count the entries in [from, to), at the cost of a lookup or two. This is the number of documents
 * unless the index is multikey. Returns VEL_OK; VEL_NOT_FOUND as above; VEL_BUSY if *count is an
 * estimate because a bound is in an unloaded range (see index_cold.h). */
vel_status index_count_range(vel_index *ix, const uint8_t *from, uint32_t from_size,
                             const uint8_t *to, uint32_t to_size, uint64_t *count);
/* The number of all committed entries. It does not wait for a batch. */
uint64_t index_entries(vel_index *ix);

/* --- index_fault_in.c: unloaded ranges (db/keyspaces.h) --------------------------------------- */

/* Fault in the entries that a scan needs next; then repeat the call that returned VEL_BUSY. Returns
 * VEL_OK, VEL_BUSY or VEL_E_*. Requires: commit_lock. */
vel_status index_fault_in_next(vel_engine *e, const index_cursor *c, vel_error *error);
/* Fault in the key range that contains the entry for `key` and `hash`. Returns as
 * keyspaces_fault_in does. Requires: commit_lock. */
vel_status index_fault_in(vel_engine *e, vel_index *ix, const uint8_t *key, uint32_t size,
                          uint64_t hash, bool nonblock, vel_error *error);
/* Like keyspaces_fault_in_next, for a uniqueness check that has reached an unloaded range. If the
 * index is too large for memory, the sorted runs (SSTables) are searched first, and VEL_END is
 * returned without loading anything if no entry has the key that was sought. */
vel_status index_fault_in_unique(vel_engine *e, vel_index *ix, const btree_cursor *at,
                                 bool nonblock, vel_error *error);

/* A request for the documents with one id hash. */
typedef struct {
    uint64_t hash;
    size_t at;                /* out: offset in the arena of the first record */
    uint32_t count;           /* out: the number of records, consecutive and 8-aligned; nearly
                               * always 1, or 0 if the document was deleted or has expired */
} index_read;
/* Copy the documents of many hashes into *arena, as engine_read_many does. `locked`: the caller
 * holds commit_lock. Also returns VEL_NOT_FOUND if the collection was dropped, and VEL_E_*. */
vel_status engine_read_hashes(vel_engine *e, vel_collection *c, index_read *reads, size_t count,
                              call_mode mode, bool locked, vel_buffer *arena, vel_error *error);
/* Like engine_read_hashes for one request, under commit_lock. It leaves out the documents that have
 * expired at `time`, which may be READ_PRESENT. */
vel_status engine_read_hash_at(vel_engine *e, vel_collection *c, index_read *read, int64_t time,
                               call_mode mode, vel_buffer *arena, vel_error *error);
/* Like engine_read_hashes, but stops once the arena has `bytes`, and sets *count to the number of
 * requests that are complete. `view` may be NULL. Requires: the arena has fewer bytes. */
vel_status engine_read_hashes_within(vel_engine *e, vel_collection *c, struct vel_view *view,
                                     index_read *reads, size_t *count, size_t bytes, call_mode mode,
                                     bool locked, vel_buffer *arena, vel_error *error);

/* Prefetch for documents that will soon be read in this order: the first document, whose slot an
 * earlier call has prefetched, and the slots of the others. Requires commit_lock. */
void engine_prefetch_hashes(const vel_engine *e, const vel_collection *c, const uint64_t *hashes,
                            size_t count);

#ifdef VEL_DEBUG
/* Check that every index has exactly the entries of the documents. Requires commit_lock. Returns
 * VEL_OK; VEL_E_CORRUPT with *why; VEL_E_NOMEM. */
vel_status index_check(vel_engine *e, vel_collection *c, const char **why);
#endif

#endif
