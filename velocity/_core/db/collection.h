/* collection.h: one collection: its table of records, its field names, its counts.
 *
 * The struct lives until the engine is freed, also when the collection is dropped. So a handle
 * always points to it. When the collection is dropped and no handle is left, its table, blocks,
 * names and metadata are freed.
 */
#ifndef VEL_COLLECTION_H
#define VEL_COLLECTION_H

#include "base/base.h"
#include "heap/btree.h"
#include "heap/table.h"
#include "value/names.h"

#define COLLECTION_NAME_MAX 255u

typedef struct vel_collection {
    /* Constant after creation. */
    uint32_t id;              /* never used again after a drop */
    uint32_t index;           /* in vel_engine.collections */
    char *name;               /* UTF-8, NUL-terminated */
    uint32_t name_size;       /* bytes */
    uint8_t level;            /* consistency: 0 local .. 3 strong */
    vel_names *names;
    /* Guarded by commit_lock; `dropped`, `documents` and `change_count` are read with atomics. */
    vel_table table;
    struct vel_partitions *partitions;  /* atomic; what the table lacks (partition.h); NULL:
                                         * nothing */
    uint64_t partition_seq;          /* atomic: changes when documents come from the map or leave */
    struct tag_filter *filter;  /* owned; NULL: none (tag_filter.h) */
    uint32_t keydir;             /* key space of where its documents are; 0: none */
    bool records_keydir;           /* the journal gets what changes there */
    uint32_t partition_pins;   /* atomic: who keeps parts of the table from leaving (partition.h) */
    uint64_t documents;       /* also those that are not in the table */
    uint64_t cached;          /* of them in the cache; bounded modes */
    uint32_t handles;         /* atomic: Python objects that use it; once it is dropped the last of
                               * them frees the names */
    uint32_t names_logged;    /* names 1..names_logged are in the log or the manifest */
    uint32_t ready;           /* atomic: the layers above have put it under its schema */
    uint32_t dropped;         /* it is being created, or was dropped: do not use it */
    bool listed;              /* in the manifest, or when next stored; manifest_lock, too */
    uint8_t *metadata;        /* malloc'ed, or NULL: of the layers above; manifest_lock, too */
    uint32_t metadata_size;
    uint64_t metadata_changes; /* atomic: since open; a plan that is kept belongs to one of them */
    uint64_t checked_changes;    /* change_count when columns were last considered; atomic */
    uint64_t change_count;    /* rises by one with each operation applied */
    struct vel_rules *rules;         /* what documents must be like; NULL: anything */
    struct index_list *indexes;  /* NULL: none */
    uint64_t names_charged;   /* bytes of names counted in the slab's budget */
    /* While a batch reserves: the slots it needs here, and the place of their hashes. */
    size_t batch_slots, batch_at;
    bool batch_placed;
    /* The ids in order, once a scan has asked for them (ids.h). */
    bool ids_complete;        /* the tree has been built */
    vel_btree ids;            /* root 0: none */
    uint64_t ids_added;     /* atomic: ids that came into it, or may have, since open */
    pthread_mutex_t ids_lock; /* held by who builds it */
    /* Columns kept beside the records (column_cache.h), and for them the tags of the documents that
     * were changed last, by change_count. */
    pthread_rwlock_t columns_lock;
    struct column_cache *columns;  /* columns_lock; NULL: none */
    uint32_t *changed_tags;        /* [changed_mask + 1]; NULL: nobody wants them. Replaced under */
    uint64_t changed_mask;         /* both locks */
    /* change_count before and after the latest consecutive removals by expiry or eviction. */
    uint64_t automatic_begin, automatic_end;
} vel_collection;

VEL_INLINE bool collection_dropped(const vel_collection *c) {
    return atomic_get_acquire(&c->dropped);
}
VEL_INLINE uint64_t collection_metadata_changes(const vel_collection *c) {
    return atomic_get_relaxed(&c->metadata_changes);
}
VEL_INLINE uint64_t collection_changes(const vel_collection *c) {
    return atomic_get_acquire(&c->change_count);
}
/* Count a change of the document with this hash. Requires commit_lock. */
VEL_INLINE void collection_changed(vel_collection *c, uint64_t hash) {
    if (vel_unlikely(c->changed_tags != NULL))
        c->changed_tags[c->change_count & c->changed_mask] = (uint32_t)table_tag(hash);
    atomic_set_release(&c->change_count, c->change_count + 1);
}
/* Note that the latest change was a removal by expiry or eviction. Requires commit_lock. */
VEL_INLINE void collection_note_automatic(vel_collection *c) {
    if (c->automatic_end != c->change_count - 1) c->automatic_begin = c->change_count - 1;
    c->automatic_end = c->change_count;
}
/* Whether anything but expiry and eviction has changed the collection since it had this
 * change_count. Requires commit_lock. */
VEL_INLINE bool collection_written(const vel_collection *c, uint64_t since) {
    uint64_t written = c->automatic_end == c->change_count ? c->automatic_begin : c->change_count;
    return since < written || since > c->change_count;
}
VEL_INLINE uint64_t collection_ids_added(const vel_collection *c) {
    return atomic_get_acquire(&c->ids_added);
}
/* How many documents there are, with expired ones that are not removed yet. */
VEL_INLINE uint64_t collection_count(const vel_collection *c) {
    return atomic_get_relaxed(&c->documents);
}
/* Hold it once more. The caller holds it already. */
VEL_INLINE void collection_hold(vel_collection *c) { atomic_add_relaxed(&c->handles, 1); }
/* Give up a hold (catalog_find, collection_hold). Requires an attached thread state: names hold
 * str objects. */
void collection_release(vel_collection *c);

#endif
