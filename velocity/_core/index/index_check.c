/* index_check.c: checks that indexes agree with the documents (debug builds). See index.h. */
#include "db/block.h"
#include "db/engine.h"
#include "index/index.h"
#include "keydir/read.h"

#ifdef VEL_DEBUG

typedef struct {
    vel_engine *e;
    vel_index *ix;
    uint64_t expected;     /* entries */
    uint64_t lists;        /* documents that contain lists */
    index_keys keys;
    vel_buffer cold;
    bool unreadable;       /* a cold record could not be read, so the totals are unknown */
} checker;

static vel_status check_document(checker *k, const uint8_t *record, const char **why) {
    uint8_t entry[INDEX_ENTRY_MAX];
    vel_error error;
    vel_record r;
    record_read(record, &r);
    vel_status status = index_keys_of(k->ix, r.body, r.body_size, &k->keys, &error);
    if (status == VEL_E_NOMEM) return status;
    if (status) {
        *why = "an indexed collection has an unindexable document";
        return VEL_E_CORRUPT;
    }
    for (size_t i = 0; i < k->keys.count; i++) {
        const index_key_span *span = &index_keys_spans(&k->keys)[i];
        memcpy(entry, k->keys.bytes.data + span->at, span->size);
        store_u64(entry + span->size,
                  __builtin_bswap64(engine_hash(k->e, r.id, r.id_size)));
        if (!btree_has(&k->ix->tree, entry, span->size + INDEX_HASH_SIZE)) {
            *why = "a document is missing from an index";
            return VEL_E_CORRUPT;
        }
    }
    k->expected += k->keys.count;
    k->lists += k->keys.lists != 0;
    if (k->keys.lists & ~(uint32_t)index_multikey(k->ix)) {
        *why = "an index field with a list is not marked multikey";
        return VEL_E_CORRUPT;
    }
    return VEL_OK;
}

static vel_status check_documents(checker *k, uint64_t *slots, const char **why) {
    vel_engine *e = k->e;
    uint64_t cursor = 0;
    bool done = false;
    vel_status status = VEL_OK;
    while (!done && !status) {
        size_t count = table_walk(&k->ix->collection->table, &cursor, slots, TABLE_WALK_MIN, &done);
        for (size_t i = 0; i < count && !status; i++) {
            const uint8_t *block = slab_at(&e->slab, table_slot_ref(slots[i]));
            const uint8_t *record;
            vel_error error;
            if (engine_read_block(e, block, &k->cold, &record, &error)) k->unreadable = true;
            else status = check_document(k, record, why);
        }
    }
    return status;
}

/* Returns whether the tree is now fully resident. It is not if a sorted run is unreadable. */
static bool fault_in_all(vel_engine *e, vel_index *ix) {
    vel_error error;
    btree_unloaded at;
    at.low_size = 0;
    while (!keyspaces_fault_in_some(e, &ix->tree, &ix->latch, &at, &error)) {}
    return !ix->tree.unloaded_count;
}

static vel_status check_index(vel_engine *e, vel_index *ix, uint64_t *slots, const char **why) {
    checker k = {.e = e, .ix = ix};
    index_keys_open(&k.keys);
    bool resident = fault_in_all(e, ix);
    vel_status status = btree_check(&ix->tree, why);
    if (!status && resident && index_state_of(ix) == INDEX_READY) {
        status = check_documents(&k, slots, why);
        /* There may be fewer, since colliding documents share entries. */
        if (!status && !k.unreadable && ix->tree.count > k.expected) {
            *why = "an index has entries without a document";
            status = VEL_E_CORRUPT;
        }
        if (!status && !k.unreadable && !ix->lists.unsure && ix->lists.documents != k.lists) {
            *why = "an index miscounts its documents with lists";
            status = VEL_E_CORRUPT;
        }
    }
    index_keys_free(&k.keys);
    buffer_free(&k.cold);
    return status;
}

vel_status index_check(vel_engine *e, vel_collection *c, const char **why) {
    engine_requires_lock(e);
    vel_status status = VEL_OK;
    if (!c->indexes) return VEL_OK;
    uint64_t *slots = malloc(TABLE_WALK_MIN * sizeof *slots);
    if (!slots) return VEL_E_NOMEM;
    for (uint32_t i = 0; i < c->indexes->count && !status; i++)
        status = check_index(e, c->indexes->at[i], slots, why);
    free(slots);
    return status;
}

#endif
