/* index.h: ordered secondary indexes over the fields of a collection.
 *
 * An index is a B+ tree of entries. An entry has the order keys (value_key.h) of the index's
 * fields, inverted for descending fields, and then the 64-bit hash of the document's id,
 * big-endian. It does not hold the place of the document. So no index changes when a document
 * moves, or when its other fields change. A missing field is indexed as null. A list has an entry
 * for each distinct element, an empty list one with its own key. Only one of the index's fields may
 * lead to a list in a document.
 *
 * Two documents can have the same hash (one pair among 2^32 documents). They share entries, which
 * stay until both documents are gone. A shared entry is counted once, and building a unique index
 * does not notice that it is shared.
 *
 * Bounds: no key is the beginning of another, and none starts with FF. So a key with INDEX_AFTER
 * bytes of FF behind it is greater than every entry that starts with this key, and less than the
 * entries after them. All entries with the leading values k are in [k, k FF..FF).
 *
 * Threads: writers change a tree while they hold commit_lock and the index's latch is closed. To
 * read it they need no latch. Readers enter the latch for at most INDEX_SLICE entries, copy them,
 * and go on from the last one.
 *
 * A document may have changed since its entry was read, so check the document again. Entries of
 * expired documents stay until these are removed.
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

#define INDEX_FIELDS_MAX 32u
#define INDEX_KEY_MAX 1024u                /* bytes of the keys of an entry */
#define INDEX_HASH_SIZE 8u
#define INDEX_ENTRY_MAX (INDEX_KEY_MAX + INDEX_HASH_SIZE)
#define INDEX_AFTER (INDEX_HASH_SIZE + 1)  /* bytes of FF that lie behind every entry */
#define INDEX_SLICE 256u                   /* entries read under the lock at a time */
#define INDEX_NAME_MAX 1024u               /* bytes */

typedef enum {
    INDEX_BUILDING,   /* not all documents are in it yet */
    INDEX_CHECKING,   /* all documents are in; writes must be unique, and older documents are
                       * being checked */
    INDEX_READY,
    INDEX_DROPPED        /* it was dropped, or its collection was: it has no tree any more */
} index_state;

/* Where documents have lists. Guarded by commit_lock. */
typedef struct {
    uint64_t fields;          /* atomic: see index_multikey */
    uint64_t documents;       /* with a list at one of them */
    uint32_t ever;            /* bit i: there was one at field i since the index was created */
    bool unsure;              /* `documents` is not known: `fields` only grows */
} index_multikey_state;

typedef struct vel_index {
    /* Constant after creation. */
    vel_collection *collection;
    char *name;               /* UTF-8, NUL-terminated; owned */
    vel_path *paths;          /* owned; their numbers of names are filled later */
    uint8_t *descending;      /* per field; owned */
    uint32_t field_count;
    bool unique;
    vel_filter *where;        /* only documents that match are in it; NULL: all. The creator keeps
                               * it until the index is gone */
    uint64_t definition;      /* hash of all that its entries depend on, and its name */
    uint64_t old_definition;  /* the same as earlier releases computed it, with collisions */
    uint32_t holds;           /* atomic: the collection's, and those of index_find */
    uint32_t state;           /* atomic: index_state; changed under commit_lock, latch closed */
    uint64_t covered;         /* it has the documents with tags below this one; commit_lock */
    index_multikey_state lists;
    vel_latch latch;
    vel_btree tree;           /* see Threads, above */
    size_t batch_inserts;     /* while a batch reserves; commit_lock */
    /* Positions in the list's fields, filled with them; commit_lock. */
    uint32_t fields[INDEX_FIELDS_MAX];        /* that the paths begin with */
    uint32_t where_fields[FILTER_FUSED_MAX];  /* of `where`'s conditions on fields */
    /* Bit i % 64 for each field i that a path, or one of `where`'s, begins with. */
    uint64_t field_mask, where_field_mask;
} vel_index;

/* The indexes of a collection, in the order of creation. Guarded by commit_lock. NULL: none. */
typedef struct index_list {
    uint32_t count;
    index_fields *fields;     /* owned; NULL: the list has changed since the last write */
    vel_index *at[];
} index_list;

VEL_INLINE index_state index_state_of(const vel_index *ix) {
    return (index_state)atomic_get_acquire(&ix->state);
}
/* Whether the documents of a hash belong in the index by now. Requires: commit_lock. */
VEL_INLINE bool index_covers(const vel_index *ix, uint64_t hash) {
    return table_tag(hash) < ix->covered;
}
/* The fields at which some document may have a list. Bit i stands for field i, and is set before
 * such a document has entries. The upper half counts the changes of these bits. So a caller that
 * finds the same number again knows that there was no list in between. Any thread. */
#define INDEX_MULTIKEY_MASK 0xFFFFFFFFu
VEL_INLINE uint64_t index_multikey(const vel_index *ix) {
    return atomic_get_acquire(&ix->lists.fields);
}
VEL_INLINE uint64_t index_entries(const vel_index *ix) {
    return atomic_get_relaxed(&ix->tree.count);
}
VEL_INLINE uint64_t index_bytes(const vel_index *ix) {
    return atomic_get_relaxed(&ix->tree.memory);
}

/* --- index_list.c: the list of a collection --------------------------------------------------- */

typedef struct { const uint8_t *path; uint32_t size; bool descending; } index_field;

typedef struct {
    const char *name;         /* NUL-terminated */
    const index_field *fields;
    uint32_t field_count;
    bool unique;
    vel_filter *where;        /* NULL: none; one that needs no Python */
    uint64_t where_hash;      /* the same for the same `where` in every process */
} index_definition;

/* Two documents with the same key in a unique index: the key and both ids, one behind the other. */
typedef struct index_conflict {
    struct index_conflict *next;
    uint32_t key_size, id_size, other_size;  /* other: the document that is refused; 0: unknown */
    uint8_t bytes[];          /* key, id of the holder, id of the other */
} index_conflict;
void index_conflict_free(index_conflict *first);
vel_status index_conflict_make(const uint8_t *key, size_t key_size, const uint8_t *id,
                               size_t id_size, const uint8_t *other, size_t other_size,
                               index_conflict **out);
/* Fill *error (not NULL): fields, collection and index, and the conflicts. VEL_E_UNIQUE. */
vel_status index_refuse(const vel_index *ix, index_conflict *first, vel_error *error);

/* Drop an index. *where gets its filter, which is no longer used. Returns VEL_OK, VEL_NOT_FOUND or
 * VEL_E_CLOSED. Takes commit_lock: without the GIL. */
vel_status index_drop(vel_engine *e, vel_collection *c, const char *name, vel_filter **where);
/* Find an index that is ready. Returns VEL_OK with *out, held for the caller (index_release), or
 * VEL_NOT_FOUND. Takes commit_lock: without the GIL. */
vel_status index_find(vel_engine *e, vel_collection *c, const char *name, vel_index **out);
void index_release(vel_index *ix);
/* Drop all indexes of a collection, when it is dropped or the engine closes. Requires
 * commit_lock. */
void index_drop_all(vel_engine *e, vel_collection *c);
/* Bytes of trees. Requires commit_lock. */
uint64_t index_memory(const vel_collection *c);

/* --- index_keys.c: makes keys of documents ---------------------------------------------------- */

/* The keys of one document in one index: distinct, in order, without the hash. */
typedef struct { uint32_t at, size; } index_key_span;
typedef struct {
    vel_buffer bytes;
    vel_buffer spans;         /* of index_key_span */
    size_t count;
    uint32_t lists;           /* bit i: there is a list at field i */
    uint8_t bytes_few[256];
    index_key_span spans_few[8];
} index_keys;
void index_keys_open(index_keys *k);
void index_keys_free(index_keys *k);
VEL_INLINE const index_key_span *index_keys_spans(const index_keys *k) {
    return (const index_key_span *)(const void *)k->spans.data;
}

/* Replace *k by the keys of a body. Returns VEL_OK; VEL_E_UNINDEXABLE with error->what: a key over
 * INDEX_KEY_MAX, or lists in two fields; VEL_E_CORRUPT; VEL_E_NOMEM. Any thread. */
vel_status index_keys_of(vel_index *ix, const uint8_t *body, size_t size, index_keys *k,
                         vel_error *error);
/* The same in two steps, for a body whose values index_fields has found. index_includes tells
 * whether the document belongs in the index, and index_keys_found makes its keys. Both require
 * commit_lock.
 */
bool index_includes(const vel_index *ix, index_body b, const index_value *values);
vel_status index_keys_found(vel_index *ix, index_body b, const index_value *values, index_keys *k,
                            vel_error *error);

/* --- index_multikey.c: which fields have lists. All require commit_lock ----------------------- */

/* Count a document that has lists at these fields, before its entries come. Stop counting it after
 * they have gone. */
void index_multikey_add(vel_index *ix, uint32_t fields);
void index_multikey_remove(vel_index *ix);
/* Note that a counted document has lists at these fields, too. */
void index_multikey_mark(vel_index *ix, uint32_t fields);
/* Call it when writes are undone. Documents may have lists again wherever there were any. */
void index_multikey_restore(vel_collection *c);

/* --- index_apply.c: changes indexes together with the writes of a batch ----------------------- */

/* One entry that comes or goes. */
typedef struct {
    vel_index *index;
    size_t at;                /* of the entry, in index_batch.bytes */
    uint32_t size;            /* hash included */
    uint32_t write;           /* index of the operation */
    uint32_t next;            /* index + 1 of the change before with the same key; 0: none */
    bool insert;
    bool again;               /* the batch has changed the document, or a twin, before */
    bool shared;              /* the entry stays: another document has it too, or this one does */
    bool early;               /* it was made by index_reserve */
    bool counted;             /* index_reserve has counted `lists` */
    int8_t listed;            /* 1: with it a document comes to have lists; -1: to have none */
    uint32_t lists;           /* the fields at which it has them then */
    const uint8_t *id;        /* of the document: the caller's */
    uint32_t id_size;
} index_change;

/* The changes of one operation, kept until it is durable. malloc'ed in one piece. */
typedef struct index_undo {
    struct index_undo *next;  /* of the batch, until it is published */
    uint32_t write, count;
    struct { vel_index *index; uint32_t at, size; bool insert; } items[];  /* index NULL: gone,
                               * or nothing was changed */
} index_undo;

#define INDEX_PREFETCH 8u  /* changes whose leaves are being fetched */

/* What the batch being planned does to indexes. Guarded by commit_lock. */
typedef struct index_batch {
    vel_buffer bytes;
    index_change *changes;    /* in the order of operations */
    size_t count, capacity;
    size_t published;         /* changes that were made */
    uint32_t *slots;         /* of unique indexes' keys: index + 1 of the newest change */
    size_t slot_count;       /* a power of two, or 0 */
    index_undo *undos;        /* of operations that are not published yet, in order */
    index_keys before, after; /* of the operation at hand */
    btree_path prefetched[INDEX_PREFETCH];  /* of change i, from the first on, at i %
                                             * INDEX_PREFETCH */
} index_batch;

typedef struct {
    vel_collection *collection;
    uint32_t write;           /* index of the operation */
    uint64_t hash;
    const uint8_t *id;
    uint32_t id_size;
    index_body before, after; /* the document; body NULL: none */
    index_body changes;       /* the fields that a merge has set in `before`; body NULL: no merge */
    bool expired;             /* what was before no longer counted: its keys are checked anew */
    bool again;               /* `before` is what the batch itself has made */
    bool in_table;            /* the document was there before the batch */
    bool collision;                /* the batch has changed another document of the hash before */
    bool no_collision;               /* index_plan's: surely no other document has this hash */
} index_write;

/* Note what an operation will change in its collection's indexes. Nothing changes yet. Returns
 * VEL_OK; VEL_E_UNIQUE with error->conflict; VEL_E_UNINDEXABLE; VEL_BUSY (a document on disk must
 * be read, and nonblock); VEL_E_NOMEM, _IO, _CORRUPT. Requires commit_lock. */
vel_status index_plan(vel_engine *e, index_write *w, int64_t now, bool nonblock,
                      vel_error *error);
/* Do every part of the noted changes that can fail. Most insertions are made at once, because
 * reserving room for the worst case would take more memory. So a reader may see an entry just
 * before its document. Insertions that must wait for their turn get room reserved. In sync_writes
 * mode there is also room to undo them. If the batch is not published, index_batch_clear takes
 * everything back. Requires commit_lock. */
vel_status index_reserve(vel_engine *e);
/* Make the changes of operation `write`. Call it for the operations in their order. In sync_writes
 * mode it returns what is needed to undo them (the caller frees it), otherwise NULL. Requires
 * commit_lock. */
index_undo *index_publish(vel_engine *e, size_t write);
/* Forget what was noted, and take back what was not published. Requires commit_lock. */
void index_batch_clear(index_batch *b);
void index_batch_free(index_batch *b);

/* Make room to take changes back. index_undo_apply takes them back. Require commit_lock. */
vel_status index_undo_reserve(vel_engine *e, const index_undo *u);
void index_undo_apply(const index_undo *u);
/* An index goes: forget it. */
void index_undo_forget(index_undo *u, const vel_index *ix);

/* --- index_collision.c: documents of one hash ------------------------------------------------- */

VEL_INLINE void index_store_hash(uint8_t *p, uint64_t hash) {
    store_u64(p, __builtin_bswap64(hash));
}
VEL_INLINE uint64_t index_load_hash(const uint8_t *p) { return __builtin_bswap64(load_u64(p)); }

/* Another document with the same hash as w's. The two share entries. */
typedef struct {
    const uint8_t *id;        /* NULL: there is none. Of the batch, of the slab, or of `cold` */
    uint32_t id_size;
    vel_buffer cold;
} index_collision;
/* Whether there is surely no twin. Requires commit_lock, and partitions_fault_in for the hash. */
bool index_has_no_collision(const index_write *w);
/* Find a twin that has a key, as the earlier operations of the batch have left it. A twin that has
 * expired by `now` does not count. The caller frees out->cold. VEL_OK, VEL_BUSY, VEL_E_*. Requires
 * the same. */
vel_status index_find_collision(vel_engine *e, vel_index *ix, const index_write *w,
                                const uint8_t *key, uint32_t size, int64_t now, bool nonblock,
                                index_collision *out, vel_error *error);

/* --- index_scan.c: reading -------------------------------------------------------------------- */

/* A walk over the entries in [from, to). `from` and `to` are the caller's for the time of the walk:
 * whole or partial keys; to NULL: no end. */
typedef struct {
    vel_index *index;         /* held by the caller */
    const uint8_t *from, *to;
    uint32_t from_size, to_size;
    bool reverse;
    bool begun, done;
    uint32_t last_size;
    uint8_t last[INDEX_ENTRY_MAX];  /* the entry given last */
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

/* Go where a walk goes on in the tree. Requires: the latch, or commit_lock. */
void index_cursor_seek(const index_cursor *c, btree_cursor *at);
/* The next entries in order (reverse: backwards): up to `capacity` hashes of documents, at most
 * INDEX_SLICE a call. keys, unless NULL: gets the keys appended, each as u32 size and bytes.
 * Returns VEL_OK with *count, 0 at the end; VEL_BUSY: those that come next are on disk, and
 * index_fault_in_next gets them; VEL_NOT_FOUND: the index was dropped, or its database closed;
 * VEL_E_NOMEM (only with keys). In a multikey index a document comes once for each of its
 * keys in the range. The walk may miss entries that others insert or remove meanwhile. It meets all
 * others once. With or without the GIL: one slice takes microseconds. */
vel_status index_scan(index_cursor *c, uint64_t *hashes, size_t capacity, size_t *count,
                      vel_buffer *keys);
/* How many entries are in [from, to), in the time of a lookup or two. They are as many documents
 * unless the index is multikey. VEL_OK, VEL_NOT_FOUND as above; VEL_BUSY: *count is an estimate,
 * for what lies at a bound is on disk, and index_fault_in_bounds gets it. */
vel_status index_count_range(vel_index *ix, const uint8_t *from, uint32_t from_size,
                             const uint8_t *to, uint32_t to_size, uint64_t *count);

/* --- index_fault_in.c: what is on disk only (db/keyspaces.h) ---------------------------------- */

/* Bring in what a walk needs next, or what a count needs at its bounds. Without the GIL. locked:
 * the caller holds commit_lock. Then repeat the call that returned VEL_BUSY. VEL_OK or VEL_BUSY;
 * VEL_E_*. */
vel_status index_fault_in_next(vel_engine *e, const index_cursor *c, bool locked, vel_error *error);
vel_status index_fault_in_bounds(vel_engine *e, vel_index *ix, const uint8_t *from,
                                 uint32_t from_size, const uint8_t *to, uint32_t to_size,
                                 vel_error *error);
/* Get the part of the tree that an entry, a key with a hash behind it, belongs to. As
 * keyspaces_fault_in.
 * Requires: commit_lock. */
vel_status index_fault_in(vel_engine *e, vel_index *ix, const uint8_t *key, uint32_t size,
                          uint64_t hash, bool nonblock, vel_error *error);
/* Let a unique index go on at a gap, as keyspaces_fault_in_next. VEL_END: no entry has the key that
 * the cursor was sought by. An index that is too large for memory finds that out without bringing a
 * part. */
vel_status index_fault_in_holders(vel_engine *e, vel_index *ix, const btree_cursor *at,
                                  bool nonblock, vel_error *error);

/* A hash to read the documents of. */
typedef struct {
    uint64_t hash;
    size_t at;                /* out: offset in the arena of the first record */
    uint32_t count;           /* out: how many, each 8-aligned behind the one before; nearly always
                               * 1, or 0: gone meanwhile, or expired */
} index_read;
/* Copy the documents of many hashes into *arena, as engine_read_many does. attached: the thread is
 * attached, and VEL_BUSY comes back when a record is on disk; else it runs without the GIL and
 * reads the disk. locked: the caller holds commit_lock. Returns also VEL_NOT_FOUND: the collection
 * was dropped; VEL_E_*. */
vel_status engine_read_hashes(vel_engine *e, vel_collection *c, index_read *reads, size_t count,
                              bool attached, bool locked, vel_buffer *arena, vel_error *error);

/* Prefetch for documents that will be read soon, in this order. It fetches the first document,
 * whose slot an earlier call has fetched, and the slots of the others. Requires commit_lock. */
void engine_fetch_hashes(const vel_engine *e, const vel_collection *c, const uint64_t *hashes,
                         size_t count);

#ifdef VEL_DEBUG
/* Whether every index has the entries of every document and no other. Requires commit_lock.
 * Returns VEL_OK; VEL_E_CORRUPT with *why; VEL_E_NOMEM. */
vel_status index_check(vel_engine *e, vel_collection *c, const char **why);
#endif

#endif
