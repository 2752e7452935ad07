/* index_apply.c: the index changes of a batch. They are recorded when it is planned, and reverted
 * when it is rolled back. Most insertions are applied before its commit point, and the other
 * changes when it is published. See index.h. */
#include "db/batch_seq.h"
#include "db/yield.h"
#include "index/index.h"
#include "index/index_pending.h"
#include "keydir/partition.h"

#define SLOTS_MIN 64u
#define PREFETCH_BYTES 1024u  /* prefetch distance in the batch's arrays */

/* Invalidate the reads of an index from now until batch_seq_end. */
VEL_INLINE void begin_change(vel_engine *e, vel_index *ix) {
    batch_seq_begin(e, ix->collection);
    uint64_t batch = ix->collection->batch_seq.value;
    if (ix->changed_in == batch) return;
    atomic_set_relaxed(&ix->entries_before, ix->tree.count);
    atomic_set_release(&ix->changed_in, batch);
}

void index_set_ready(vel_engine *e, vel_index *ix) {
    engine_requires_lock(e);
    begin_change(e, ix);
    batch_seq_end(e);
    atomic_set_release(&ix->state, INDEX_READY);
}

VEL_INLINE bool change_tree(vel_index *ix, const uint8_t *entry, uint32_t size, bool insert) {
    latch_close(&ix->latch);
    bool changed = insert ? btree_insert(&ix->tree, entry, size)
                          : btree_remove(&ix->tree, entry, size);
    latch_open(&ix->latch);
    return changed;
}

void index_batch_clear(index_batch *b) {
    for (size_t i = b->published; i < b->count; i++) {
        const index_change *c = &b->changes[i];
        if (c->early) change_tree(c->index, b->bytes.data + c->at, c->size, false);
        if (c->counted) index_multikey_remove(c->index);
    }
    b->count = b->published = b->bytes.size = 0;
    if (b->slot_count) memset(b->slots, 0, b->slot_count * sizeof *b->slots);
    while (b->undos) {
        index_undo *next = b->undos->next;
        free(b->undos);
        b->undos = next;
    }
    if (b->slot_count > 16 * SLOTS_MIN) index_batch_free(b);  /* stay small between batches */
}

void index_batch_free(index_batch *b) {
    free(b->changes);
    free(b->slots);
    buffer_free(&b->bytes);
    index_keys_free(&b->before);
    index_keys_free(&b->after);
    *b = (index_batch){.undos = b->undos};
    if (b->undos) index_batch_clear(b);
}

/* --- recording -------------------------------------------------------------------------------- */

static uint32_t *key_slot(const index_batch *b, const vel_index *ix, const uint8_t *key,
                          uint32_t size) {
    uint64_t at = xxh3_64(key, size, (uint64_t)(uintptr_t)ix);
    for (;; at++) {
        uint32_t *slot = &b->slots[at & (b->slot_count - 1)];
        if (!*slot) return slot;
        const index_change *c = &b->changes[*slot - 1];
        if (c->index == ix && c->size - INDEX_HASH_SIZE == size &&
            memcmp(b->bytes.data + c->at, key, size) == 0)
            return slot;
    }
}

static void link_change(index_batch *b, size_t i) {
    index_change *c = &b->changes[i];
    uint32_t *slot = key_slot(b, c->index, b->bytes.data + c->at, c->size - INDEX_HASH_SIZE);
    c->next = *slot;
    *slot = (uint32_t)i + 1;
}

/* Keep the table at most half full. */
static vel_status key_slots_reserve(index_batch *b) {
    if (b->slot_count >= 2 * (b->count + 1)) return VEL_OK;
    size_t count = b->slot_count ? 2 * b->slot_count : SLOTS_MIN;
    while (count < 2 * (b->count + 1)) count *= 2;
    uint32_t *slots = calloc(count, sizeof *slots);
    if (!slots) return VEL_E_NOMEM;
    free(b->slots);
    b->slots = slots;
    b->slot_count = count;
    for (size_t i = 0; i < b->count; i++)
        if (b->changes[i].index->unique) link_change(b, i);
    return VEL_OK;
}

/* Find the tree path of change i and prefetch its leaf, ahead of applying the change. */
VEL_INLINE void prefetch_path(index_batch *b, size_t i) {
    const index_change *c = &b->changes[i];
    btree_find_path(&c->index->tree, &b->prefetched[i % INDEX_PREFETCH], b->bytes.data + c->at,
                    c->size);
}

/* Apply a change after prefetch_path. Returns whether the tree changed. */
VEL_INLINE bool apply_change(index_batch *b, size_t i) {
    const index_change *c = &b->changes[i];
    vel_index *ix = c->index;
    btree_path *path = &b->prefetched[i % INDEX_PREFETCH];
    const uint8_t *entry = b->bytes.data + c->at;
    latch_close(&ix->latch);
    bool changed = c->insert ? btree_insert_near(&ix->tree, path, entry, c->size)
                             : btree_remove_near(&ix->tree, path, entry, c->size);
    latch_open(&ix->latch);
    return changed;
}

/* Early changes are applied by index_reserve, late ones by index_publish. */
VEL_INLINE bool is_early(const index_change *c) { return c->insert && !c->again; }
VEL_INLINE bool is_late(const index_change *c) {
    return !c->shared && (!c->insert || c->again);
}

VEL_INLINE vel_status add_change(index_batch *b, vel_index *ix, const index_write *w,
                                 const uint8_t *key, uint32_t size, bool insert, bool shared) {
    vel_status status = buffer_reserve(&b->bytes, size + INDEX_HASH_SIZE);
    if (!status) status = array_reserve(b->changes, b->count, b->capacity, 1, 16);
    if (!status && ix->unique) status = key_slots_reserve(b);
    if (status) return status;
    uint8_t *to = b->bytes.data + b->bytes.size;
    __builtin_prefetch(to + PREFETCH_BYTES, 1);
    __builtin_prefetch((uint8_t *)&b->changes[b->count] + PREFETCH_BYTES, 1);
    bytes_copy(to, key, size);
    index_store_hash(to + size, w->hash);
    b->changes[b->count] =
        (index_change){.index = ix, .at = b->bytes.size, .size = size + INDEX_HASH_SIZE,
                       .write = w->write, .insert = insert, .again = w->again || w->collision,
                       .shared = shared, .id = w->id, .id_size = w->id_size};
    b->bytes.size += size + INDEX_HASH_SIZE;
    if (ix->unique) link_change(b, b->count);
    if (b->count < INDEX_PREFETCH) prefetch_path(b, b->count);
    b->count++;
    return VEL_OK;
}

/* --- uniqueness ------------------------------------------------------------------------------- */

vel_status index_conflict_make(const uint8_t *key, size_t key_size, const uint8_t *id,
                               size_t id_size, const uint8_t *other, size_t other_size,
                               index_conflict **out) {
    index_conflict *c = malloc(sizeof *c + key_size + id_size + other_size);
    if (!c) return VEL_E_NOMEM;
    c->next = NULL;
    c->key_size = (uint32_t)key_size;
    c->id_size = (uint32_t)id_size;
    c->other_size = (uint32_t)other_size;
    memcpy(c->bytes, key, key_size);
    memcpy(c->bytes + key_size, id, id_size);
    if (other_size) memcpy(c->bytes + key_size + id_size, other, other_size);
    *out = c;
    return VEL_OK;
}

void index_conflict_free(index_conflict *first) {
    while (first) {
        index_conflict *next = first->next;
        free(first);
        first = next;
    }
}

vel_status index_refuse(const vel_index *ix, index_conflict *first, vel_error *error) {
    vel_buffer fields = {0};
    for (uint32_t i = 0; i < ix->field_count; i++) {
        const vel_path *path = &ix->paths[i];
        if (buffer_reserve(&fields, path->text_size + 3u)) break;
        memcpy(fields.data + fields.size, path->text, path->text_size);
        memcpy(fields.data + fields.size + path->text_size, ", ", 3);
        fields.size += path->text_size + 2;
    }
    int size = fields.size > 2 ? (int)fields.size - 2 : 0;
    vel_status status = vel_fail(error, VEL_E_UNIQUE, 0, NULL, 0,
                                 "unique index '%.60s' of collection '%.80s' (on %.*s)", ix->name,
                                 collection_name(ix->collection), size,
                                 size ? (char *)fields.data : "");
    error->conflict = first;
    buffer_free(&fields);
    return status;
}

static vel_status reject(const vel_index *ix, const index_write *w, const uint8_t *key,
                         uint32_t size, const uint8_t *id, uint32_t id_size, vel_error *error) {
    index_conflict *conflict;
    vel_status status = index_conflict_make(key, size, id, id_size, w->id, w->id_size, &conflict);
    return status ? status : index_refuse(ix, conflict, error);
}

/* Reject a key that has an entry with another hash, if a live document with that hash has it. */
static vel_status check_entry(vel_engine *e, vel_index *ix, const index_write *w,
                              const uint8_t *key, uint32_t size, uint64_t hash, int64_t now,
                              bool nonblock, vel_error *error) {
    index_write any = *w;
    index_collision found;
    any.hash = hash;
    any.in_table = any.collision = false;
    vel_status status = partitions_fault_in(e, ix->collection, hash, nonblock, error);
    if (status) return status;
    status = index_find_collision(e, ix, &any, key, size, now, nonblock, &found, error);
    if (!status && found.id) status = reject(ix, w, key, size, found.id, found.id_size, error);
    buffer_free(&found.cold);
    return status;
}

/* The batch's newest change to an entry, or NULL. `chain` lists the changes with its key. */
static const index_change *newest(const index_batch *b, uint32_t chain, uint64_t hash) {
    for (; chain; chain = b->changes[chain - 1].next) {
        const index_change *c = &b->changes[chain - 1];
        const uint8_t *end = b->bytes.data + c->at + c->size;
        if (!c->shared && index_load_hash(end - INDEX_HASH_SIZE) == hash) return c;
    }
    return NULL;
}

/* Reject a key that another document has after the earlier operations of the batch. */
static vel_status check_unique(vel_engine *e, vel_index *ix, const index_write *w,
                               const uint8_t *key, uint32_t size, int64_t now, bool nonblock,
                               vel_error *error) {
    const index_batch *b = e->index_batch;
    index_collision other = {0};
    vel_status status = VEL_OK;
    if (!w->no_collision)
        status = index_find_collision(e, ix, w, key, size, now, nonblock, &other, error);
    if (!status && other.id) status = reject(ix, w, key, size, other.id, other.id_size, error);
    buffer_free(&other.cold);
    if (status) return status;
    uint32_t chain = b->slot_count ? *key_slot(b, ix, key, size) : 0;
    for (uint32_t i = chain; i; i = b->changes[i - 1].next) {
        const index_change *c = &b->changes[i - 1];
        uint64_t hash = index_load_hash(b->bytes.data + c->at + size);
        if (c->insert && hash != w->hash && newest(b, chain, hash) == c)
            return reject(ix, w, key, size, c->id, c->id_size, error);
    }
    btree_cursor cursor;
    do {
        btree_seek(&ix->tree, &cursor, key, size, false);
        while (!status && btree_next(&cursor) && cursor.size == size + INDEX_HASH_SIZE &&
               memcmp(cursor.key, key, size) == 0) {
            uint64_t hash = index_load_hash(cursor.key + size);
            if (hash != w->hash && !newest(b, chain, hash))
                status = check_entry(e, ix, w, key, size, hash, now, nonblock, error);
        }
        if (vel_unlikely(cursor.unloaded) && !status)
            status = index_fault_in_unique(e, ix, &cursor, nonblock, error);
    } while (cursor.unloaded && !status);
    return status == VEL_END ? VEL_OK : status;
}

/* --- planning --------------------------------------------------------------------------------- */

static int compare_spans(const index_keys *a, size_t i, const index_keys *b, size_t j) {
    if (i == a->count) return 1;
    if (j == b->count) return -1;
    const index_key_span *x = &index_keys_spans(a)[i], *y = &index_keys_spans(b)[j];
    int order = memcmp(a->bytes.data + x->at, b->bytes.data + y->at,
                       x->size < y->size ? x->size : y->size);
    return order ? order : (x->size > y->size) - (x->size < y->size);
}

/* Merge the two sorted key sets: a key that is in only one of them is inserted or removed. */
static vel_status plan_difference(vel_engine *e, vel_index *ix, const index_write *w,
                                  const index_keys *before, const index_keys *after, int64_t now,
                                  bool nonblock, vel_error *error) {
    vel_status status = VEL_OK;
    bool checks = ix->unique && !w->committed && index_state_of(ix) != INDEX_BUILDING;
    for (size_t i = 0, j = 0; !status && (i < before->count || j < after->count);) {
        int order = compare_spans(before, i, after, j);
        const index_key_span *span = order < 0 ? &index_keys_spans(before)[i]
                                               : &index_keys_spans(after)[j];
        const uint8_t *key = (order < 0 ? before : after)->bytes.data + span->at;
        /* An expired document's key is live again. Its entry exists, but later operations need a
         * recorded change. */
        bool inserts = order > 0 || (order == 0 && checks && w->expired);
        if (checks && inserts)
            status = check_unique(e, ix, w, key, span->size, now, nonblock, error);
        index_collision other = {0};
        if (!status && (order < 0 || (order && ix->tree.unloaded_count)) &&
            vel_unlikely(!w->no_collision)) {
            status =
                index_find_collision(e, ix, w, key, span->size, INT64_MIN, nonblock, &other, error);
            buffer_free(&other.cold);
        }
        /* A blind write is allowed only if it is certain to change the tree. */
        if (vel_unlikely(ix->tree.unloaded_count) && !status &&
            (order ? !e->keyspaces.read || w->collision || other.id : inserts))
            status = index_fault_in(e, ix, key, span->size, w->hash, nonblock, error);
        if (!status && (order || inserts))
            status = add_change(e->index_batch, ix, w, key, span->size, inserts,
                                !inserts && other.id);
        i += order <= 0;
        j += order >= 0;
    }
    return status;
}

/* Record that the document gains its first list, loses its last, or has one in a field that is not
 * yet marked as multikey. */
static vel_status plan_multikey(vel_engine *e, vel_index *ix, const index_write *w, size_t first,
                                bool nonblock, vel_error *error) {
    index_batch *b = e->index_batch;
    uint32_t after = b->after.lists;
    int8_t lists_delta = (int8_t)((after != 0) - (b->before.lists != 0));
    if (!lists_delta && !(after & ~(uint32_t)index_multikey(ix))) return VEL_OK;
    if (b->count == first) {  /* no key changed: attach to a no-op insertion */
        const index_key_span *span = index_keys_spans(&b->after);
        const uint8_t *key = b->after.bytes.data + span->at;
        vel_status status = index_fault_in(e, ix, key, span->size, w->hash, nonblock, error);
        if (!status) status = add_change(b, ix, w, key, span->size, true, true);
        if (status) return status;
    }
    /* A field is marked before its first list entry is inserted, until the last is removed. */
    index_change *c = &b->changes[after ? first : b->count - 1];
    c->lists_delta = lists_delta;
    c->lists = after;
    return VEL_OK;
}

static vel_status plan_one(vel_engine *e, vel_index *ix, const index_write *w, uint64_t changed,
                           int64_t now, bool nonblock, vel_error *error) {
    const index_fields *f = w->collection->indexes->fields;
    index_keys *before = &e->index_batch->before, *after = &e->index_batch->after;
    bool was_in = w->before.body && index_includes(ix, w->before, f->before);
    bool same = w->before.body && !(ix->where_field_mask & changed);
    bool is_in = w->after.body && (same ? was_in : index_includes(ix, w->after, f->after));
    vel_status status = VEL_OK;
    /* Only fields of `where` changed, and the document neither enters nor leaves the index. */
    if (was_in == is_in && !(ix->field_mask & changed) && !(w->expired && ix->unique))
        return VEL_OK;
    before->count = after->count = before->lists = after->lists = 0;
    if (is_in) status = index_keys_found(ix, w->after, f->after, after, error);
    /* A build in progress rejects unindexable documents, and adds the others when it gets there. */
    if (vel_unlikely(status || !index_covers(ix, w->hash))) return status;
    if (was_in) status = index_keys_found(ix, w->before, f->before, before, error);
    size_t first = e->index_batch->count;
    if (!status) status = plan_difference(e, ix, w, before, after, now, nonblock, error);
    if (vel_unlikely(before->lists | after->lists) && !status)
        status = plan_multikey(e, ix, w, first, nonblock, error);
    return status;
}

/* Plan a write, unless it cannot affect the index. */
VEL_INLINE vel_status plan_if_changed(vel_engine *e, vel_index *ix, index_write *w,
                                      uint64_t changed, int64_t now, bool nonblock,
                                      vel_error *error) {
    if (!((ix->field_mask | ix->where_field_mask) & changed) && !(w->expired && ix->unique))
        return VEL_OK;
    /* Check once for all removals and blind insertions. */
    if ((w->before.body || ix->tree.unloaded_count) && !w->no_collision)
        w->no_collision = index_has_no_collision(w);
    return plan_one(e, ix, w, changed, now, nonblock, error);
}

static vel_status plan_growing(vel_engine *e, vel_index *ix, index_write *w, uint64_t changed,
                               int64_t now, bool nonblock, vel_error *error) {
    if (!(w->no_collision = index_has_no_collision(w)) && ix->pending->marks->addresses.count) {
        vel_status status = index_pending_share(ix->pending, table_tag(w->hash));
        if (!status) status = index_pending_admit(ix->pending, w->hash);
        if (status < 0) return status;
    }
    if (!w->block || !index_is_pending(ix, block_header(slab_at(&e->slab, w->block))))
        return plan_if_changed(e, ix, w, changed, now, nonblock, error);
    index_write insert = *w;
    insert.before = (index_body){0};
    return plan_one(e, ix, &insert, UINT64_MAX, now, nonblock, error);
}

/* Plan a write to an index that is being built. */
static VEL_ONE_COPY vel_status plan_building(vel_engine *e, vel_index *ix, index_write *w,
                                             uint64_t changed, int64_t now, bool nonblock,
                                             vel_error *error) {
    vel_error *rejection = &ix->pending->rejection;
    if (rejection->status) return VEL_OK;
    vel_status status = plan_growing(e, ix, w, changed, now, nonblock, error);
    if (!index_is_tentative(ix) || (status != VEL_E_UNIQUE && status != VEL_E_UNINDEXABLE))
        return status;
    *rejection = *error;
    rejection->status = status;
    if (status != VEL_E_UNIQUE) rejection->conflict = NULL;
    error_begin(error);
    error->conflict = NULL;
    ix->covered = 0;  /* a rebuild of the tree must not meet this document */
    return VEL_OK;
}

vel_status index_plan(vel_engine *e, index_write *w, int64_t now, bool nonblock,
                      vel_error *error) {
    engine_requires_lock(e);
    index_list *list = w->collection->indexes;
    const vel_names *names = w->collection->names;
    vel_status status = index_fields_refresh(list, names);
    if (status || (!atomic_get_relaxed(&w->collection->marks) &&
                   index_fields_untouched(list->fields, w->changes)))
        return status;
    uint64_t changed = index_fields_find(list->fields, w->before, w->after, w->changes);
    for (uint32_t i = 0; i < list->count && !status; i++) {
        vel_index *ix = list->at[i];
        if (vel_unlikely(ix->pending != NULL))
            status = plan_building(e, ix, w, changed, now, nonblock, error);
        else
            status = plan_if_changed(e, ix, w, changed, now, nonblock, error);
    }
    return status;
}

/* --- reserving -------------------------------------------------------------------------------- */

static vel_status make_undo(const index_batch *b, size_t from, size_t to, index_undo **out) {
    size_t head = sizeof(index_undo) + (to - from) * sizeof(*out)->items[0];
    size_t size = b->changes[to - 1].at + b->changes[to - 1].size - b->changes[from].at;
    index_undo *u = malloc(head + size);
    if (!u) return VEL_E_NOMEM;
    u->next = NULL;
    u->write = b->changes[from].write;
    u->count = (uint32_t)(to - from);
    memcpy((uint8_t *)u + head, b->bytes.data + b->changes[from].at, size);
    for (size_t i = from; i < to; i++) {
        const index_change *c = &b->changes[i];
        u->items[i - from].index = c->index;
        u->items[i - from].at = (uint32_t)(head + c->at - b->changes[from].at);
        u->items[i - from].size = c->size;
        u->items[i - from].insert = c->insert;
    }
    *out = u;
    return VEL_OK;
}

static vel_status make_undos(index_batch *b) {
    index_undo **last = &b->undos;
    vel_status status = VEL_OK;
    for (size_t from = 0, to; from < b->count && !status; from = to) {
        for (to = from + 1; to < b->count && b->changes[to].write == b->changes[from].write;) to++;
        if (!(status = make_undo(b, from, to, last))) last = &(*last)->next;
    }
    return status;
}

/* The document gains its first list, or has lists in other fields. */
static void apply_multikey(index_change *c) {
    if ((c->counted = c->lists_delta > 0)) index_multikey_add(c->index, c->lists);
    else index_multikey_mark(c->index, c->lists);
}

/* An insertion may split a node at every level, so reserving for many at once would take several
 * times the memory that they use. Insert them one by one instead, prefetching the next leaves. */
static vel_status insert_early(vel_engine *e, bool *late) {
    index_batch *b = e->index_batch;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < b->count && !status; i++) {
        index_change *c = &b->changes[i];
        vel_index *ix = c->index;
        __builtin_prefetch((uint8_t *)c + PREFETCH_BYTES);
        yield_step(e, "index");
        begin_change(e, ix);
        if (vel_unlikely(c->lists)) apply_multikey(c);
        if (c->again) {
            ix->batch_inserts += c->insert;
            *late = true;
        } else if (c->insert && !(status = btree_reserve(&ix->tree, 1))) {
            c->early = apply_change(b, i);
        }
        if (i + INDEX_PREFETCH < b->count && is_early(&b->changes[i + INDEX_PREFETCH]))
            prefetch_path(b, i + INDEX_PREFETCH);
    }
    /* The paths of the first changes have been overwritten; find them again. */
    for (size_t i = 0; i < INDEX_PREFETCH && b->count > INDEX_PREFETCH; i++)
        if (is_late(&b->changes[i])) prefetch_path(b, i);
    return status;
}

vel_status index_reserve(vel_engine *e) {
    engine_requires_lock(e);
    index_batch *b = e->index_batch;
    bool late = false;
    vel_status status = insert_early(e, &late);
    for (size_t i = 0; late && i < b->count; i++) {
        vel_index *ix = b->changes[i].index;
        if (ix->batch_inserts && !status) status = btree_reserve(&ix->tree, ix->batch_inserts);
        ix->batch_inserts = 0;
    }
    if (!status && e->options.sync_writes) status = make_undos(b);
    return status;
}

/* --- publishing ------------------------------------------------------------------------------- */

index_undo *index_publish(vel_engine *e, size_t write) {
    engine_requires_lock(e);
    index_batch *b = e->index_batch;
    index_undo *u = b->undos && b->undos->write == write ? b->undos : NULL;
    for (uint32_t i = 0; b->published < b->count; b->published++, i++) {
        const index_change *c = &b->changes[b->published];
        bool changed = c->early;
        if (c->write != write) break;
        __builtin_prefetch((const uint8_t *)c + PREFETCH_BYTES);
        if (is_late(c)) changed = apply_change(b, b->published);
        if (vel_unlikely(c->lists_delta < 0)) index_multikey_remove(c->index);
        size_t ahead = b->published + INDEX_PREFETCH;
        if (ahead < b->count && is_late(&b->changes[ahead])) prefetch_path(b, ahead);
        if (u && !changed) u->items[i].index = NULL;  /* nothing to roll back */
    }
    if (u) b->undos = u->next;
    return u;
}

vel_status index_undo_reserve(vel_engine *e, const index_undo *u) {
    engine_requires_lock(e);
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < u->count; i++)
        if (u->items[i].index && !u->items[i].insert) u->items[i].index->batch_inserts++;
    for (uint32_t i = 0; i < u->count; i++) {
        vel_index *ix = u->items[i].index;
        if (!ix) continue;
        if (ix->batch_inserts && !status) status = btree_reserve(&ix->tree, ix->batch_inserts);
        ix->batch_inserts = 0;
    }
    return status;
}

void index_undo_apply(vel_engine *e, const index_undo *u) {
    for (uint32_t i = u->count; i-- > 0;) {
        vel_index *ix = u->items[i].index;
        if (!ix) continue;
        begin_change(e, ix);
        change_tree(ix, (const uint8_t *)u + u->items[i].at, u->items[i].size, !u->items[i].insert);
    }
}

void index_undo_forget(index_undo *u, const vel_index *ix) {
    for (uint32_t i = 0; i < u->count; i++)
        if (u->items[i].index == ix) u->items[i].index = NULL;
}
