/* index_apply.c: what the operations of a batch change in indexes: noted while it is planned, made
 * when it is published, taken back when it is undone. See index.h. */
#include "index/index.h"
#include "keydir/partition.h"

#define SLOTS_MIN 64u
#define BYTES_AHEAD 1024u  /* of what a batch notes are being fetched */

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
    if (b->slot_count > 16 * SLOTS_MIN) index_batch_free(b);  /* kept small between batches */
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

/* --- noting ----------------------------------------------------------------------------------- */

static uint32_t *place_of(const index_batch *b, const vel_index *ix, const uint8_t *key,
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

static void place_change(index_batch *b, size_t i) {
    index_change *c = &b->changes[i];
    uint32_t *slot = place_of(b, c->index, b->bytes.data + c->at, c->size - INDEX_HASH_SIZE);
    c->next = *slot;
    *slot = (uint32_t)i + 1;
}

/* At most half full. */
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
        if (b->changes[i].index->unique) place_change(b, i);
    return VEL_OK;
}

/* Find the way of a change, so that its leaf is fetched until its turn. */
VEL_INLINE void approach(index_batch *b, size_t i) {
    const index_change *c = &b->changes[i];
    btree_find_path(&c->index->tree, &b->prefetched[i % INDEX_PREFETCH], b->bytes.data + c->at,
                    c->size);
}

/* Make a change that was approached. Returns whether there was something to do. */
VEL_INLINE bool make_change(index_batch *b, size_t i) {
    const index_change *c = &b->changes[i];
    vel_index *ix = c->index;
    btree_path *way = &b->prefetched[i % INDEX_PREFETCH];
    const uint8_t *entry = b->bytes.data + c->at;
    latch_close(&ix->latch);
    bool changed = c->insert ? btree_insert_near(&ix->tree, way, entry, c->size)
                             : btree_remove_near(&ix->tree, way, entry, c->size);
    latch_open(&ix->latch);
    return changed;
}

/* Whether a change is made by index_reserve, or else by index_publish. */
VEL_INLINE bool is_made_early(const index_change *c) { return c->insert && !c->again; }
VEL_INLINE bool is_made_late(const index_change *c) {
    return !c->shared && (!c->insert || c->again);
}

VEL_INLINE vel_status add_change(index_batch *b, vel_index *ix, const index_write *w,
                                 const uint8_t *key, uint32_t size, bool insert, bool shared) {
    vel_status status = buffer_reserve(&b->bytes, size + INDEX_HASH_SIZE);
    if (!status) status = array_reserve(b->changes, b->count, b->capacity, 1, 16);
    if (!status && ix->unique) status = key_slots_reserve(b);
    if (status) return status;
    uint8_t *to = b->bytes.data + b->bytes.size;
    __builtin_prefetch(to + BYTES_AHEAD, 1);
    __builtin_prefetch((uint8_t *)&b->changes[b->count] + BYTES_AHEAD, 1);
    bytes_copy(to, key, size);
    index_store_hash(to + size, w->hash);
    b->changes[b->count] =
        (index_change){.index = ix, .at = b->bytes.size, .size = size + INDEX_HASH_SIZE,
                       .write = w->write, .insert = insert, .again = w->again || w->collision,
                       .shared = shared, .id = w->id, .id_size = w->id_size};
    b->bytes.size += size + INDEX_HASH_SIZE;
    if (ix->unique) place_change(b, b->count);
    if (b->count < INDEX_PREFETCH) approach(b, b->count);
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
                                 "%.*s of collection %.80s (index %.60s)", size,
                                 size ? (char *)fields.data : "", ix->collection->name, ix->name);
    error->conflict = first;
    buffer_free(&fields);
    return status;
}

static vel_status refuse(const vel_index *ix, const index_write *w, const uint8_t *key,
                         uint32_t size, const uint8_t *id, uint32_t id_size, vel_error *error) {
    index_conflict *conflict;
    vel_status status = index_conflict_make(key, size, id, id_size, w->id, w->id_size, &conflict);
    return status ? status : index_refuse(ix, conflict, error);
}

/* Refuse a key whose entry is another hash's, when a document of that has it and lives. */
static vel_status check_holder(vel_engine *e, vel_index *ix, const index_write *w,
                               const uint8_t *key, uint32_t size, uint64_t hash, int64_t now,
                               bool nonblock, vel_error *error) {
    index_write any = *w;
    index_collision holder;
    any.hash = hash;
    any.in_table = any.collision = false;
    vel_status status = partitions_fault_in(e, ix->collection, hash, nonblock, error);
    if (status) return status;
    status = index_find_collision(e, ix, &any, key, size, now, nonblock, &holder, error);
    if (!status && holder.id) status = refuse(ix, w, key, size, holder.id, holder.id_size, error);
    buffer_free(&holder.cold);
    return status;
}

/* The newest change that the batch makes to an entry; NULL: none. `chain`: of its key. */
static const index_change *newest(const index_batch *b, uint32_t chain, uint64_t hash) {
    for (; chain; chain = b->changes[chain - 1].next) {
        const index_change *c = &b->changes[chain - 1];
        const uint8_t *end = b->bytes.data + c->at + c->size;
        if (!c->shared && index_load_hash(end - INDEX_HASH_SIZE) == hash) return c;
    }
    return NULL;
}

/* Refuse a key that another document has, after the operations before in the batch. */
static vel_status check_unique(vel_engine *e, vel_index *ix, const index_write *w,
                               const uint8_t *key, uint32_t size, int64_t now, bool nonblock,
                               vel_error *error) {
    const index_batch *b = e->index_batch;
    index_collision other = {0};
    vel_status status = VEL_OK;
    if (!w->no_collision)
        status = index_find_collision(e, ix, w, key, size, now, nonblock, &other, error);
    if (!status && other.id) status = refuse(ix, w, key, size, other.id, other.id_size, error);
    buffer_free(&other.cold);
    if (status) return status;
    uint32_t chain = b->slot_count ? *place_of(b, ix, key, size) : 0;
    for (uint32_t i = chain; i; i = b->changes[i - 1].next) {
        const index_change *c = &b->changes[i - 1];
        uint64_t hash = index_load_hash(b->bytes.data + c->at + size);
        if (c->insert && hash != w->hash && newest(b, chain, hash) == c)
            return refuse(ix, w, key, size, c->id, c->id_size, error);
    }
    btree_cursor cursor;
    do {
        btree_seek(&ix->tree, &cursor, key, size, false);
        while (!status && btree_next(&cursor) && cursor.size == size + INDEX_HASH_SIZE &&
               memcmp(cursor.key, key, size) == 0) {
            uint64_t hash = index_load_hash(cursor.key + size);
            if (hash != w->hash && !newest(b, chain, hash))
                status = check_holder(e, ix, w, key, size, hash, now, nonblock, error);
        }
        if (vel_unlikely(cursor.unloaded) && !status)
            status = index_fault_in_holders(e, ix, &cursor, nonblock, error);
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

/* Both sets are in order: what is in one of them alone comes or goes. */
static vel_status note_difference(vel_engine *e, vel_index *ix, const index_write *w,
                                  const index_keys *before, const index_keys *after, int64_t now,
                                  bool nonblock, vel_error *error) {
    vel_status status = VEL_OK;
    bool checks = ix->unique && index_state_of(ix) != INDEX_BUILDING;
    for (size_t i = 0, j = 0; !status && (i < before->count || j < after->count);) {
        int order = compare_spans(before, i, after, j);
        const index_key_span *spot = order < 0 ? &index_keys_spans(before)[i]
                                           : &index_keys_spans(after)[j];
        const uint8_t *key = (order < 0 ? before : after)->bytes.data + spot->at;
        /* What had expired counts again: noted for operations behind; its entry is there. */
        bool comes = order > 0 || (order == 0 && checks && w->expired);
        if (checks && comes)
            status = check_unique(e, ix, w, key, spot->size, now, nonblock, error);
        index_collision other = {0};
        if (!status && (order < 0 || (order && ix->tree.unloaded_count)) &&
            vel_unlikely(!w->no_collision)) {
            status =
                index_find_collision(e, ix, w, key, spot->size, INT64_MIN, nonblock, &other, error);
            buffer_free(&other.cold);
        }
        /* A change may be blind if it is sure to change something. */
        if (vel_unlikely(ix->tree.unloaded_count) && !status &&
            (order ? !e->keyspaces.read || w->collision || other.id : comes))
            status = index_fault_in(e, ix, key, spot->size, w->hash, nonblock, error);
        if (!status && (order || comes))
            status = add_change(e->index_batch, ix, w, key, spot->size, comes, !comes && other.id);
        i += order <= 0;
        j += order >= 0;
    }
    return status;
}

/* Note that the document comes to have lists, or to have none, or has them at a field where no
 * other has one. */
static vel_status note_lists(vel_engine *e, vel_index *ix, const index_write *w, size_t first,
                             bool nonblock, vel_error *error) {
    index_batch *b = e->index_batch;
    uint32_t after = b->after.lists;
    int8_t listed = (int8_t)((after != 0) - (b->before.lists != 0));
    if (!listed && !(after & ~(uint32_t)index_multikey(ix))) return VEL_OK;
    if (b->count == first) {  /* its keys stay as they are: one comes that is there */
        const index_key_span *spot = index_keys_spans(&b->after);
        const uint8_t *key = b->after.bytes.data + spot->at;
        vel_status status = index_fault_in(e, ix, key, spot->size, w->hash, nonblock, error);
        if (!status) status = add_change(b, ix, w, key, spot->size, true, true);
        if (status) return status;
    }
    /* Lists are known before there are entries of them, and until there is none. */
    index_change *c = &b->changes[after ? first : b->count - 1];
    c->listed = listed;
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
    /* Only what `where` looks at has changed, and the document stays where it was. */
    if (was_in == is_in && !(ix->field_mask & changed) && !(w->expired && ix->unique))
        return VEL_OK;
    before->count = after->count = before->lists = after->lists = 0;
    if (is_in) status = index_keys_found(ix, w->after, f->after, after, error);
    /* An index that is being built refuses what does not fit, and takes the rest in its turn. */
    if (vel_unlikely(status || !index_covers(ix, w->hash))) return status;
    if (was_in) status = index_keys_found(ix, w->before, f->before, before, error);
    size_t first = e->index_batch->count;
    if (!status) status = note_difference(e, ix, w, before, after, now, nonblock, error);
    if (vel_unlikely(before->lists | after->lists) && !status)
        status = note_lists(e, ix, w, first, nonblock, error);
    return status;
}

vel_status index_plan(vel_engine *e, index_write *w, int64_t now, bool nonblock,
                      vel_error *error) {
    engine_requires_lock(e);
    index_list *list = w->collection->indexes;
    const vel_names *names = w->collection->names;
    vel_status status = VEL_OK;
    if (vel_unlikely(!list->fields || list->fields->names_seen != names_count(names)))
        status = index_fields_make(list, names);
    if (status || index_fields_untouched(list->fields, w->changes)) return status;
    uint64_t changed = index_fields_find(list->fields, w->before, w->after, w->changes);
    for (uint32_t i = 0; i < list->count && !status; i++) {
        vel_index *ix = list->at[i];
        if (!((ix->field_mask | ix->where_field_mask) & changed) && !(w->expired && ix->unique))
            continue;
        /* Once for all the entries that go, or that come blindly. */
        if ((w->before.body || ix->tree.unloaded_count) && !w->no_collision)
            w->no_collision = index_has_no_collision(w);
        status = plan_one(e, ix, w, changed, now, nonblock, error);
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

/* A document comes to have lists, or has them at other fields. */
static void note_listed(index_change *c) {
    if ((c->counted = c->listed > 0)) index_multikey_add(c->index, c->lists);
    else index_multikey_mark(c->index, c->lists);
}

/* In a tree an insertion may split a node of every level: room for many at once would be a multiple
 * of what they take. The leaves of the next ones are fetched meanwhile. */
static vel_status insert_early(index_batch *b, bool *late) {
    vel_status status = VEL_OK;
    for (size_t i = 0; i < b->count && !status; i++) {
        index_change *c = &b->changes[i];
        vel_index *ix = c->index;
        __builtin_prefetch((uint8_t *)c + BYTES_AHEAD);
        if (vel_unlikely(c->lists)) note_listed(c);
        if (c->again) {
            ix->batch_inserts += c->insert;
            *late = true;
        } else if (c->insert && !(status = btree_reserve(&ix->tree, 1))) {
            c->early = make_change(b, i);
        }
        if (i + INDEX_PREFETCH < b->count && is_made_early(&b->changes[i + INDEX_PREFETCH]))
            approach(b, i + INDEX_PREFETCH);
    }
    /* The ways of the first changes were those of others since. */
    for (size_t i = 0; i < INDEX_PREFETCH && b->count > INDEX_PREFETCH; i++)
        if (is_made_late(&b->changes[i])) approach(b, i);
    return status;
}

vel_status index_reserve(vel_engine *e) {
    engine_requires_lock(e);
    index_batch *b = e->index_batch;
    bool late = false;
    engine_bump_index_seq(e);
    vel_status status = insert_early(b, &late);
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
        __builtin_prefetch((const uint8_t *)c + BYTES_AHEAD);
        if (is_made_late(c)) changed = make_change(b, b->published);
        if (vel_unlikely(c->listed < 0)) index_multikey_remove(c->index);
        size_t ahead = b->published + INDEX_PREFETCH;
        if (ahead < b->count && is_made_late(&b->changes[ahead])) approach(b, ahead);
        if (u && !changed) u->items[i].index = NULL;  /* it is not undone either */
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

void index_undo_apply(const index_undo *u) {
    for (uint32_t i = u->count; i-- > 0;)
        if (u->items[i].index)
            change_tree(u->items[i].index, (const uint8_t *)u + u->items[i].at, u->items[i].size,
                        !u->items[i].insert);
}

void index_undo_forget(index_undo *u, const vel_index *ix) {
    for (uint32_t i = 0; i < u->count; i++)
        if (u->items[i].index == ix) u->items[i].index = NULL;
}
