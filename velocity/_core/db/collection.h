/* collection.h: a collection: its hash table of records, its field names and its counters.
 *
 * The struct lives until the engine is freed, even if the collection is dropped, so a handle never
 * dangles. Once the collection is dropped and no handle remains, its hash table, blocks, names and
 * metadata are freed.
 *
 * Ordering: `documents`, `change_count`, `ids_added` and `metadata_changes` are released after the
 * change that they count, so a reader that acquires a value sees that change. It may also see one
 * that is not counted yet.
 */
#ifndef VEL_COLLECTION_H
#define VEL_COLLECTION_H

#include "base/base.h"
#include "base/latch.h"
#include "base/seqlock.h"
#include "db/expiry.h"
#include "db/queue_state.h"
#include "db/waiters.h"
#include "heap/btree.h"
#include "heap/table.h"
#include "value/names.h"

#define COLLECTION_NAME_MAX 255u
#define NUMBER_NATIVE (1u << 30)  /* see collection_number */
/* Begins the name of the copy that a migration builds. Lists and backups omit such collections. */
#define COPY_PREFIX "\001migration "

/* The feed readers of a collection (watchers.h). watch_lock guards it. */
typedef struct {
    uint64_t last_write;             /* no later frame changes it; also needs commit_lock */
    struct vel_collection *older, **link;  /* in the engine's list; *link points to this one */
    struct vel_changes *idle;        /* a list */
    struct change_waiter *waiting;   /* a list */
    uint32_t readers;                /* that are running; also read without the lock (relaxed) */
} vel_watchers;

/* The order avoids padding, since a dropped collection keeps its struct until the engine closes. */
typedef struct vel_collection {
    /* Constant after creation, except for the name, which changes under commit_lock. */
    uint32_t id;              /* never reused after a drop */
    uint32_t index;           /* in vel_engine.collections */
    char *name;               /* UTF-8, NUL-terminated; see collection_name */
    vel_names *names;
    uint32_t name_size;       /* bytes */
    uint8_t level;            /* consistency: 0 local .. 3 strong */
    uint8_t ready;            /* atomic: set once the Python layer has installed its schema */
    /* Used only by the thread that applies a replicated log (write/replica.h). */
    bool tracked;             /* `checksum` is maintained */
    uint64_t checksum;
    /* Guarded by commit_lock; `dropped`, `documents` and `change_count` are read with atomics. */
    vel_table table;
    /* Atomic: the partitions that are not resident (keydir/partition.h); NULL if there are none. */
    struct vel_partitions *partitions;
    vel_seqlock partition_seq;  /* changes when documents are faulted in or evicted */
    struct tag_filter *filter;  /* owned; may be NULL (keydir/tag_filter.h) */
    uint32_t partition_pins;  /* atomic: pins that block eviction (keydir/partition.h) */
    uint32_t keydir;          /* keyspace of its keydir; 0: none */
    uint64_t documents;       /* including those that are not resident */
    uint64_t cached;          /* documents in the cache, in bounded modes */
    bool rebuilding;          /* atomic: see partitions_set_rebuilding */
    bool records_keydir;      /* keydir changes are recorded in the write buffer */
    bool listed;              /* in the current or next manifest; also needs manifest_lock */
    uint8_t lane;             /* atomic: that of its latest batch (publication.h) */
    uint32_t handles;         /* atomic: Python references; after a drop the last frees `names` */
    uint32_t names_logged;    /* the numbers up to it are defined in the log or the manifest */
    uint32_t suspension;      /* identifies the last batch on it that has yielded (yield.h) */
    uint32_t dropped;         /* being created, or dropped: must not be used */
    uint32_t metadata_size;
    uint8_t *metadata;        /* malloc'ed or NULL; the Python layer's; also needs manifest_lock */
    uint64_t metadata_changes;  /* atomic: count since open; a change invalidates cached plans */
    struct vel_collection *next_in_batch;
    /* Guarded by the lock of the snapshot list (snapshot/snapshot.h). */
    struct vel_view *views;   /* the newest one, or NULL; atomic */
    struct vel_versions *versions;  /* NULL: none */
    /* Guarded by commit_lock, unless they are atomic. */
    uint64_t tracked_until;   /* atomic: position in the ring of changed ids (changed_ids.h) */
    struct vel_rules *rules;  /* schema state; NULL: no schema */
    struct index_list *indexes;  /* NULL: none */
    uint64_t names_charged;   /* bytes of names charged to the slab's budget */
    /* While a batch reserves: the slots it needs in this table, and the offset of their hashes. */
    uint32_t batch_slots, batch_at;
    bool batch_placed;
    bool reaping_behind;      /* the last step of reaping left due entries; read relaxed */
    /* The ordered ids, built for the first scan that needs them (write/ids.h). */
    bool ids_complete;        /* the tree has been built */
    bool ids_building;        /* a thread is building it */
    uint32_t ids_read_at;     /* monotonic seconds; maintained only in the overflow slab */
    vel_btree ids;            /* root 0: none */
    vel_latch ids_latch;      /* write-locked to change `ids` or `ids_complete` */
    uint64_t ids_added;       /* atomic: ids inserted, or possibly inserted, since open */
    /* Lock-free writers change these two, so they are a cache line away from what those read. */
    uint64_t change_count;    /* incremented by each applied operation */
    vel_seqlock batch_seq;    /* see batch_seq.h */
    /* Cached columns (column_cache.h) and, to update them, the tags of the most recently changed
     * documents, indexed by change_count. Replacing `changed_tags` and `changed_mask` requires both
     * columns_lock and commit_lock. */
    pthread_rwlock_t columns_lock;
    struct column_cache *columns;  /* columns_lock; NULL: none */
    uint32_t *changed_tags;   /* [changed_mask + 1]; NULL: not tracked */
    uint32_t changed_mask;
    uint32_t checked_changes; /* atomic: low bits of change_count when columns were considered */
    vel_expiry *expiry;       /* commit_lock; owned until expiry_close */
    int64_t next_expiry;      /* atomic: no document expires earlier (expiry.h) */
    queue_state *queue;       /* commit_lock; owned; NULL until a call uses it as a queue */
    vel_waiters waiters;      /* for the jobs of a queue; commit_lock */
    vel_watchers watchers;
    struct scan_marks *marks;  /* atomic: a list with those of each running scan (scan_marks.h) */
} vel_collection;

VEL_INLINE bool collection_dropped(const vel_collection *c) {
    return atomic_get_acquire(&c->dropped);
}
/* The current name. It needs no lock, and stays valid until the engine is freed. The byte after its
 * NUL is 1 if the collection has native types, so turning them on ends handles as a rename does. */
VEL_INLINE const char *collection_name(const vel_collection *c) {
    return atomic_get_acquire(&c->name);
}
VEL_INLINE bool name_is_native(const char *name) { return name[strlen(name) + 1]; }
/* The number by which handles, clients and the Raft log identify a collection, as of this result of
 * collection_name. */
VEL_INLINE uint32_t collection_number(const vel_collection *c, const char *name) {
    return c->id | (name_is_native(name) ? NUMBER_NATIVE : 0);
}
VEL_INLINE bool name_is_copy(const char *name) {
    return !strncmp(name, COPY_PREFIX, sizeof COPY_PREFIX - 1);
}
VEL_INLINE bool collection_is_copy(const vel_collection *c) {
    return name_is_copy(collection_name(c));
}
/* Whether the collection was dropped, or has another name than this result of collection_name.
 * NULL matches any name. */
VEL_INLINE bool collection_gone(const vel_collection *c, const char *name) {
    const char *current = collection_name(c);
    return collection_dropped(c) ||
           (vel_unlikely(current != name) && name &&
            (strcmp(current, name) || name_is_native(current) != name_is_native(name)));
}
VEL_INLINE uint64_t collection_metadata_changes(const vel_collection *c) {
    return atomic_get_acquire(&c->metadata_changes);
}
VEL_INLINE void collection_metadata_changed(vel_collection *c) {
    __atomic_fetch_add(&c->metadata_changes, 1, __ATOMIC_RELEASE);
}
VEL_INLINE uint64_t collection_changes(const vel_collection *c) {
    return atomic_get_acquire(&c->change_count);
}
/* Count a change to the document with this hash. Requires commit_lock. */
VEL_INLINE void collection_changed(vel_collection *c, uint64_t hash) {
    if (vel_unlikely(c->changed_tags != NULL))
        c->changed_tags[c->change_count & c->changed_mask] = (uint32_t)table_tag(hash);
    atomic_set_release(&c->change_count, c->change_count + 1);
}
/* Mark the latest change as a removal by expiry or eviction. Requires commit_lock. */
VEL_INLINE void collection_note_automatic(vel_collection *c) {
    vel_expiry *x = c->expiry;
    if (x->automatic_end != c->change_count - 1) x->automatic_begin = c->change_count - 1;
    x->automatic_end = c->change_count;
}
/* Whether anything other than expiry and eviction has changed the collection since its change_count
 * was `since`. Requires commit_lock. */
VEL_INLINE bool collection_written(const vel_collection *c, uint64_t since) {
    const vel_expiry *x = c->expiry;
    uint64_t written = x->automatic_end == c->change_count ? x->automatic_begin : c->change_count;
    return since < written || since > c->change_count;
}
VEL_INLINE uint64_t collection_batch_seq(const vel_collection *c) {
    return seqlock_read(&c->batch_seq);
}
VEL_INLINE uint64_t collection_ids_added(const vel_collection *c) {
    return atomic_get_acquire(&c->ids_added);
}
/* The number of documents, including expired ones that are not reaped yet. */
VEL_INLINE uint64_t collection_count(const vel_collection *c) {
    return atomic_get_acquire(&c->documents);
}
/* Whether collection_count, the indexes and the ids may include a document that has expired by
 * `now`. Takes no lock. */
VEL_INLINE bool collection_is_due(const vel_collection *c, int64_t now) {
    return atomic_get_acquire(&c->next_expiry) <= now;
}
/* Acquire another reference. The caller must already hold one. */
VEL_INLINE void collection_hold(vel_collection *c) { atomic_add_relaxed(&c->handles, 1); }
/* Release a reference from catalog_find or collection_hold. Requires an attached thread state,
 * because the names hold str objects. */
void collection_release(vel_collection *c);

#endif
