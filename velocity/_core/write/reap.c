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
    vel_write w = {.collection = r->c, .hash = r->sought.hash, .kind = WRITE_DELETE,
                   .id = (const uint8_t *)(uintptr_t)r->ids.size, .id_size = id_size,
                   .flags = WRITE_IF_EXPIRY | WRITE_AUTOMATIC, .expected_stamp = r->sought.expiry};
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

/* Take all due entries of a collection, and add the deletes of their documents. */
static vel_status collect_due(reaper *r, int64_t now) {
    vel_status status = VEL_OK;
    for (bool more = true; more && !status;) {
        size_t from = r->count;
        commit_lock_take(&r->e->commit_lock);
        status = take_due(r, now);
        const vel_expiry *x = r->c->expiry;
        more = (x->count && expiry_first(x).expiry <= now) || expiries_are_missing(r->c, now);
        commit_lock_release(&r->e->commit_lock);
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

/* Append a reaper for each collection that is due at `now`. */
static vel_status list_due(vel_engine *e, int64_t now, vel_buffer *reapers, vel_error *error) {
    vel_status status = VEL_OK;
    commit_lock_take(&e->commit_lock);
    for (uint32_t i = 0; i < e->alive_count && !status; i++) {
        reaper r = {.e = e, .c = e->alive[i], .error = error};
        if (collection_is_due(r.c, now)) status = buffer_append(reapers, &r, sizeof r);
    }
    expiries_update_next(e);
    commit_lock_release(&e->commit_lock);
    return status;
}

vel_status engine_reap_ordered(vel_engine *e, int64_t now, vel_error *error) {
    vel_buffer list = {0}, all = {0};
    vel_outcome outcome = {0};
    error_begin(error);
    vel_status status = list_due(e, now, &list, error);
    reaper *reapers = (reaper *)(void *)list.data;
    size_t due = list.size / sizeof *reapers;
    if (due) qsort(reapers, due, sizeof *reapers, compare_collections);
    for (size_t i = 0; i < due && !status; i++) status = add_ordered(&reapers[i], now, &all);
    vel_write *writes = (vel_write *)(void *)all.data;
    size_t count = all.size / sizeof *writes;
    for (size_t i = 0; i < count && !status; i += REAP_BATCH) {
        size_t some = count - i < REAP_BATCH ? count - i : REAP_BATCH;
        status = engine_apply(e, writes + i, some, now, 0, &outcome, error);
    }
    commit_lock_take(&e->commit_lock);
    if (!status) atomic_add_relaxed(&e->expired_count, count);
    for (size_t i = 0; i < due; i++) give_back(&reapers[i], status ? reapers[i].count : 0);
    commit_lock_release(&e->commit_lock);
    for (size_t i = 0; i < due; i++) reaper_free(&reapers[i]);
    buffer_free(&list);
    buffer_free(&all);
    return status;
}
