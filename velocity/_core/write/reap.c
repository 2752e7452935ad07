/* reap.c: removes expired documents in batches, through engine_apply like any other delete. */
#include "write/reap.h"

#include "db/wake.h"
#include "db/yield.h"
#include "keydir/expiries.h"
#include "keydir/partition.h"
#include "keydir/prune.h"
#include "keydir/read.h"
#include "write/apply.h"

/* A step looks for no further documents after any of these. */
#define STEP_BYTES ((uint64_t)1 << 20)
#define STEP_ID_BYTES ((size_t)16 << 10)  /* so that its deletes fit in the smallest reserve */
#define STEP_NS 2000000

/* A list ends after any of these. */
#define LIST_SIZE ((size_t)48 << 10)
#define LIST_BYTES ((uint64_t)8 << 20)  /* of the records examined */
#define LIST_ENTRIES 16384u             /* including stale ones */
#define LIST_SCALE 16u                  /* multiplies them while a list keeps pace with writes */
#define ITEM_HEAD 14u                   /* bytes of an item before its id */

/* The entries that were taken from a collection's heap, and the deletes of their documents. */
typedef struct {
    vel_engine *e;
    vel_collection *c;
    vel_error *error;
    expiry_entry *entries;
    size_t count, capacity;
    vel_buffer writes;        /* vel_write; `id` is an offset in `ids` until writes_of */
    vel_buffer ids;
    uint64_t bytes;           /* of the records examined */
    expiry_entry sought;
    vel_buffer cold;
} reaper;

static void reaper_free(reaper *r) {
    free(r->entries);
    buffer_free(&r->writes);
    buffer_free(&r->ids);
    buffer_free(&r->cold);
}

static vel_write delete_of(vel_collection *c, expiry_entry entry, const uint8_t *id,
                           uint16_t id_size) {
    return (vel_write){.collection = c, .hash = entry.hash, .kind = WRITE_DELETE, .id = id,
                       .id_size = id_size, .flags = WRITE_IF_EXPIRY | WRITE_AUTOMATIC,
                       .expected_stamp = entry.expiry};
}

/* A block_visit: add a delete if the document has the hash and the expiry that are sought. */
static vel_status add_if_expired(void *context, const uint8_t *block) {
    reaper *r = context;
    const uint8_t *record;
    if (r->e->directory && !(block_header(block) & BLOCK_EXPIRES)) return VEL_OK;
    vel_status status = engine_read_block(r->e, block, &r->cold, &record, r->error);
    if (status) return status;
    uint16_t id_size = record_id_size(record);
    r->bytes += record_size(record);
    if (record_expiry(record) != r->sought.expiry ||
        engine_hash(r->e, record_id(record), id_size) != r->sought.hash)
        return VEL_OK;
    vel_write w = delete_of(r->c, r->sought, (const uint8_t *)(uintptr_t)r->ids.size, id_size);
    status = buffer_append(&r->ids, record_id(record), id_size);
    return status ? status : buffer_append(&r->writes, &w, sizeof w);
}

static vel_status find_expired(reaper *r, expiry_entry entry) {
    r->sought = entry;
    vel_status status =
        partitions_visit(r->e, r->c, entry.hash, VISIT_CACHING, add_if_expired, r, r->error);
    return status == VEL_NOT_FOUND ? VEL_OK : status;  /* the collection was dropped */
}

/* Finish the list of deletes. */
static vel_write *writes_of(reaper *r, size_t *count) {
    vel_write *writes = (vel_write *)(void *)r->writes.data;
    *count = r->writes.size / sizeof *writes;
    for (size_t i = 0; i < *count; i++) writes[i].id = r->ids.data + (uintptr_t)writes[i].id;
    return writes;
}

/* Take up to REAP_BATCH due entries, in order and without duplicates. Even after an error it takes
 * the resident ones. Requires: commit_lock. */
static vel_status take_due(reaper *r, int64_t now) {
    vel_expiry *x = r->c->expiry;
    vel_status status = VEL_OK;
    expiry_set_taken(x, *x->next);
    if (expiries_are_missing(r->c, now)) status = expiries_fault_in(r->e, r->c, r->error);
    reap_prune(r->e, r->c);
    for (size_t i = 0; i < REAP_BATCH && x->count && expiry_first(x).expiry <= now; i++) {
        if (array_reserve(r->entries, r->count, r->capacity, 1, 16)) return VEL_E_NOMEM;
        expiry_entry entry = expiry_pop(x);
        if (!r->count || memcmp(&entry, &r->entries[r->count - 1], sizeof entry))
            r->entries[r->count++] = entry;
    }
    return status;
}

/* Put back the first `count` entries, and let other threads reap. Requires: commit_lock. */
static void give_back(reaper *r, size_t count) {
    vel_engine *e = r->e;
    vel_expiry *x = r->c->expiry;
    bool restores = !r->c->dropped && !expiry_reserve(&e->expiry, x, count);
    for (size_t i = 0; restores && i < count; i++) expiry_push(&e->expiry, x, r->entries[i]);
    expiry_set_taken(x, INT64_MAX);
    expiries_update_next(e);
}

/* Find the documents of as many entries as one step allows. The entries that are left move to the
 * front; *left is their number. An unreadable document is left too, and blocks no other. */
static vel_status find_some(reaper *r, size_t *left) {
    int64_t end = clock_monotonic_ns() + STEP_NS;
    vel_status status = VEL_OK;
    bool full = false;
    *left = 0;
    for (size_t i = 0; i < r->count; i++) {
        expiry_entry entry = r->entries[i];
        vel_status found = full ? VEL_OK : find_expired(r, entry);
        if (found) status = found;
        if (full || found) {
            r->entries[i] = r->entries[*left];
            r->entries[(*left)++] = entry;
        }
        full = full || r->bytes > STEP_BYTES || r->ids.size > STEP_ID_BYTES ||
               (r->writes.size && clock_monotonic_ns() > end);
    }
    return status;
}

/* Requires: commit_lock, which it releases. */
static vel_status reap_batch(vel_engine *e, vel_collection *c, int64_t now, vel_error *error) {
    reaper r = {.e = e, .c = c, .error = error};
    vel_outcome outcome = {0};
    size_t left, count;
    error_begin(error);
    vel_status loaded = take_due(&r, now);
    commit_lock_release(&e->commit_lock);
    vel_status found = find_some(&r, &left), status = VEL_OK;
    vel_write *writes = writes_of(&r, &count);
    if (count) status = engine_apply(e, writes, count, now, APPLY_NO_WAIT, &outcome, error);
    interleave_collection(e, c);
    give_back(&r, status ? r.count : left);
    atomic_set_relaxed(&c->reaping_behind, c->next_expiry <= now);
    if (!status) atomic_add_relaxed(&e->expired_count, count);
    if (!status) status = found ? found : loaded;
    snprintf(e->expiry_text, sizeof e->expiry_text, "%.250s", status ? error->what : "");
    commit_lock_release(&e->commit_lock);
    reaper_free(&r);
    return status;
}

/* A deterministic engine removes documents only through the replicated log. */
static bool may_reap(const vel_engine *e) {
    return !e->options.deterministic && !atomic_get_relaxed(&e->log.failed);
}

vel_status reap_step(vel_engine *e, vel_collection *c, int64_t now, vel_error *error) {
    if (!may_reap(e)) return VEL_END;
    interleave_collection(e, c);
    /* Loading entries also fills the heaps of other collections. */
    if (expiries_are_missing(c, now)) commit_lock_await_finish(&e->commit_lock);
    vel_status status = keyspaces_adoption_pending(e) ? VEL_BUSY : VEL_OK;
    bool taken = c->expiry->taken != INT64_MAX;
    if (!status && !taken && !c->dropped && c->next_expiry <= now)
        return reap_batch(e, c, now, error);
    commit_lock_release(&e->commit_lock);
    /* The other thread's step advances `next`, or else ends within about this time. */
    int64_t end = clock_monotonic_ns() + STEP_NS;
    while (taken && collection_is_due(c, now) && clock_monotonic_ns() < end) background_yield();
    return status;
}

/* The next collection in turn that is due at `now`, or NULL. */
static vel_collection *next_due(vel_engine *e, int64_t now) {
    vel_collection *due = NULL;
    commit_lock_take(&e->commit_lock);
    for (uint32_t i = 0; i < e->alive_count && !due; i++) {
        vel_collection *c = e->alive[e->expiry.hand++ % e->alive_count];
        if (collection_is_due(c, now)) due = c;
    }
    if (!due) expiries_update_next(e);
    commit_lock_release(&e->commit_lock);
    return due;
}

vel_status engine_reap(vel_engine *e, int64_t now, bool *more, vel_error *error) {
    vel_collection *c = may_reap(e) && engine_next_expiry(e) <= now ? next_due(e, now) : NULL;
    vel_status status = c ? reap_step(e, c, now, error) : VEL_END;
    *more = !status && engine_next_expiry(e) <= now;
    return status == VEL_END ? VEL_OK : status;
}

/* --- deterministic engines -------------------------------------------------------------------- */

/* Take a batch of due entries. *more: further ones are due. */
static vel_status take_more(reaper *r, int64_t now, bool *more) {
    commit_lock_take(&r->e->commit_lock);
    vel_status status = r->c->dropped ? VEL_OK : take_due(r, now);
    const vel_expiry *x = r->c->expiry;
    *more = (x->count && expiry_first(x).expiry <= now) || expiries_are_missing(r->c, now);
    commit_lock_release(&r->e->commit_lock);
    return status;
}

/* Take all due entries of a collection, and add the deletes of their documents. */
static vel_status collect_due(reaper *r, int64_t now) {
    vel_status status = VEL_OK;
    for (bool more = true; more && !status;) {
        size_t from = r->count;
        status = take_more(r, now, &more);
        for (size_t i = from; i < r->count && !status; i++) status = find_expired(r, r->entries[i]);
    }
    return status;
}

static int compare_ids(const void *a, const void *b) {
    const vel_write *x = a, *y = b;
    return bytes_order(x->id, x->id_size, y->id, y->id_size);
}

static int compare_collections(const void *a, const void *b) {
    const reaper *x = a, *y = b;
    return (x->c->id > y->c->id) - (x->c->id < y->c->id);
}

/* Append the deletes of all due documents of a collection, in order and without duplicates. */
static vel_status add_ordered(reaper *r, int64_t now, vel_buffer *all) {
    size_t count;
    vel_status status = collect_due(r, now);
    vel_write *writes = writes_of(r, &count);
    if (count) qsort(writes, count, sizeof *writes, compare_ids);
    for (size_t i = 0; i < count && !status; i++)
        if (!i || compare_ids(&writes[i - 1], &writes[i]))
            status = buffer_append(all, &writes[i], sizeof *writes);
    buffer_free(&r->writes);
    return status;
}

/* Append a reaper for each collection that is due at `now`, or for `only`. */
static vel_status list_due(vel_engine *e, const vel_collection *only, int64_t now,
                           vel_buffer *reapers, vel_error *error) {
    vel_status status = VEL_OK;
    commit_lock_take(&e->commit_lock);
    for (uint32_t i = 0; i < e->alive_count && !status; i++) {
        reaper r = {.e = e, .c = e->alive[i], .error = error};
        if ((!only || only == r.c) && collection_is_due(r.c, now))
            status = buffer_append(reapers, &r, sizeof r);
    }
    expiries_update_next(e);
    commit_lock_release(&e->commit_lock);
    return status;
}

/* Apply a buffer of deletes in batches. */
static vel_status delete_all(vel_engine *e, vel_buffer *all, int64_t now, vel_error *error) {
    vel_write *writes = (vel_write *)(void *)all->data;
    size_t count = all->size / sizeof *writes;
    vel_outcome outcome = {0};
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i += REAP_BATCH) {
        size_t some = count - i < REAP_BATCH ? count - i : REAP_BATCH;
        status = engine_apply(e, writes + i, some, now, 0, &outcome, error);
        if (!status) atomic_add_relaxed(&e->expired_count, some);
    }
    return status;
}

vel_status engine_reap_ordered(vel_engine *e, vel_collection *only, int64_t now, vel_error *error) {
    vel_buffer list = {0}, all = {0};
    error_begin(error);
    vel_status status = list_due(e, only, now, &list, error);
    reaper *reapers = (reaper *)(void *)list.data;
    size_t due = list.size / sizeof *reapers;
    if (due) qsort(reapers, due, sizeof *reapers, compare_collections);
    for (size_t i = 0; i < due && !status; i++) status = add_ordered(&reapers[i], now, &all);
    if (!status) status = delete_all(e, &all, now, error);
    commit_lock_take(&e->commit_lock);
    for (size_t i = 0; i < due; i++) give_back(&reapers[i], status ? reapers[i].count : 0);
    commit_lock_release(&e->commit_lock);
    for (size_t i = 0; i < due; i++) reaper_free(&reapers[i]);
    buffer_free(&list);
    buffer_free(&all);
    return status;
}

/* What a list has, and what it has cost. */
typedef struct {
    vel_buffer *items;
    uint64_t bytes, entries;
    int64_t owed;  /* the documents that it still needs to keep pace with the writes */
} listing;

static bool is_full(const listing *l) {
    uint64_t scale = l->owed > 0 ? LIST_SCALE : 1;
    return l->items->size >= scale * LIST_SIZE || l->bytes >= scale * LIST_BYTES ||
           l->entries >= scale * LIST_ENTRIES;
}

/* List the documents of an entry. *stale: it has none. */
static vel_status list_entry(reaper *r, expiry_entry entry, listing *l, bool *stale) {
    size_t count;
    r->writes.size = r->ids.size = r->bytes = 0;
    vel_status status = find_expired(r, entry);
    const vel_write *writes = writes_of(r, &count);
    for (size_t i = 0; i < count && !status; i++) {
        uint8_t head[ITEM_HEAD];
        store_u32(head, r->c->id);
        store_u64(head + 4, (uint64_t)entry.expiry);
        store_u16(head + 12, (uint16_t)writes[i].id_size);
        status = buffer_append(l->items, head, sizeof head);
        if (!status) status = buffer_append(l->items, writes[i].id, writes[i].id_size);
    }
    l->bytes += r->bytes;
    l->entries++;
    l->owed -= (int64_t)count;
    *stale = !status && !count;
    return status;
}

/* List a collection's due documents until the list is full. Their entries stay in the heap. */
static vel_status list_collection(reaper *r, int64_t now, listing *l) {
    vel_status status = VEL_OK;
    for (bool more = true; more && !status && !is_full(l);) {
        size_t kept = r->count;
        status = take_more(r, now, &more);
        for (size_t i = kept; i < r->count; i++) {
            bool stale = false;
            if (!status && !is_full(l)) status = list_entry(r, r->entries[i], l, &stale);
            if (!stale) r->entries[kept++] = r->entries[i];
        }
        r->count = kept;
    }
    commit_lock_take(&r->e->commit_lock);
    give_back(r, r->count);
    commit_lock_release(&r->e->commit_lock);
    reaper_free(r);
    return status;
}

vel_status reap_list(vel_engine *e, int64_t now, vel_buffer *list, bool *more, vel_error *error) {
    vel_buffer due = {0};
    uint64_t added = atomic_get_relaxed(&e->expiry.live) + atomic_get_relaxed(&e->expired_count);
    listing l = {.items = list};
    if (e->expiry.added_at_list) l.owed = 2 * (int64_t)(added - e->expiry.added_at_list);
    error_begin(error);
    vel_status status = list_due(e, NULL, now, &due, error);
    reaper *reapers = (reaper *)(void *)due.data;
    size_t count = due.size / sizeof *reapers, first = e->expiry.hand++;  /* each has its turn */
    for (size_t i = 0; i < count && !status && !is_full(&l); i++) {
        reaper *r = &reapers[(first + i) % count];
        if (!collection_is_copy(r->c)) status = list_collection(r, now, &l);
    }
    l.owed = 0;
    *more = is_full(&l);
    e->expiry.added_at_list = *more ? added : 0;
    buffer_free(&due);
    return status;
}

static vel_collection *live_collection(vel_engine *e, uint32_t id) {
    vel_collection *found = NULL;
    commit_lock_take(&e->commit_lock);
    for (uint32_t i = 0; i < e->alive_count && !found; i++)
        if (e->alive[i]->id == id && !e->alive[i]->dropped) found = e->alive[i];
    commit_lock_release(&e->commit_lock);
    return found;
}

/* Append the deletes of a list's documents. */
static vel_status read_list(vel_engine *e, const uint8_t *at, const uint8_t *end, int64_t now,
                            vel_buffer *writes) {
    vel_collection *c = NULL;
    vel_status status = VEL_OK;
    while (!status && at < end) {
        size_t left = (size_t)(end - at);
        uint16_t size = left < ITEM_HEAD ? 0 : load_u16(at + 12);
        if (!size || size > left - ITEM_HEAD) return VEL_E_INVALID;
        const uint8_t *id = at + ITEM_HEAD;
        expiry_entry entry = {(int64_t)load_u64(at + 4), engine_hash(e, id, size)};
        if (!c || c->id != load_u32(at)) c = live_collection(e, load_u32(at));
        vel_write w = delete_of(c, entry, id, size);
        if (c && entry.expiry > 0 && entry.expiry <= now)
            status = buffer_append(writes, &w, sizeof w);
        at = id + size;
    }
    return status;
}

vel_status reap_listed(vel_engine *e, const uint8_t *list, size_t size, int64_t now,
                       vel_error *error) {
    vel_buffer all = {0};
    error_begin(error);
    vel_status status = read_list(e, list, list + size, now, &all);
    if (!status) status = delete_all(e, &all, now, error);
    buffer_free(&all);
    return status;
}
