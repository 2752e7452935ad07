/* reap.c: removes expired documents in batches, through engine_apply like any other delete. */
#include "write/reap.h"

#include "db/catalog.h"
#include "keydir/partition.h"
#include "keydir/prune.h"
#include "keydir/read.h"
#include "write/apply.h"

#define REAP_BATCH 256

typedef struct {
    vel_write writes[REAP_BATCH];
    size_t id_at[REAP_BATCH];    /* offsets in ids */
    vel_buffer ids;
    size_t count;
} reaper;

/* Whether an earlier entry has already added this document: several documents with the same hash
 * can expire at the same time. Entries arrive in order of expiry. */
static bool is_in_batch(const reaper *r, const vel_collection *c, const expiry_entry *entry,
                        const uint8_t *record) {
    for (size_t i = r->count; i-- > 0 && r->writes[i].expected_stamp == entry->expiry;)
        if (r->writes[i].hash == entry->hash && r->writes[i].collection == c &&
            record_has_id(record, r->ids.data + r->id_at[i], r->writes[i].id_size))
            return true;
    return false;
}

/* Find the document of an expiry entry and, if it still has that expiry, add a delete for it. */
static vel_status find_expired(vel_engine *e, const expiry_entry *entry, reaper *r,
                               vel_error *error) {
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    vel_buffer cold = {0};
    vel_status status = VEL_NOT_FOUND;
    pthread_mutex_lock(&e->commit_lock);
    vel_collection *c = catalog_by_id(e, entry->collection);
    vel_status fault_status = c ? partitions_fault_in(e, c, entry->hash, false, error) : VEL_OK;
    if (fault_status) {
        status = fault_status;
    } else if (c) {
        table_probe_begin(&c->table, entry->hash, &probe);
        while (status == VEL_NOT_FOUND && (ref = table_probe_next(&probe, &position))) {
            const uint8_t *block = slab_at(&e->slab, ref), *record;
            if (e->directory && !(block_header(block) & BLOCK_EXPIRES)) continue;
            vel_status read = engine_read_block(e, block, &cold, &record, error);
            if (read) { status = read; break; }
            uint16_t id_size = record_id_size(record);
            /* Another document's slot may have the same tag, and the same expiry too. */
            if (record_expiry(record) != entry->expiry ||
                engine_hash(e, record_id(record), id_size) != entry->hash ||
                is_in_batch(r, c, entry, record))
                continue;
            if ((status = buffer_reserve(&r->ids, id_size))) break;
            memcpy(r->ids.data + r->ids.size, record_id(record), id_size);
            r->id_at[r->count] = r->ids.size;
            r->ids.size += id_size;
            r->writes[r->count++] = (vel_write){
                .collection = c, .hash = entry->hash, .id_size = id_size, .kind = WRITE_DELETE,
                .flags = WRITE_IF_EXPIRY | WRITE_AUTOMATIC, .expected_stamp = entry->expiry};
            status = VEL_OK;
        }
    }
    pthread_mutex_unlock(&e->commit_lock);
    buffer_free(&cold);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

/* Pop the due entries. Even after an error, *count entries were popped: the resident ones. */
static vel_status take_due(vel_engine *e, int64_t now, expiry_entry *due, size_t *count,
                           bool *more, vel_error *error) {
    pthread_mutex_lock(&e->commit_lock);
    vel_status status = expiries_fault_in(e, now, error);
    reap_prune(e);
    for (*count = 0; *count < REAP_BATCH && expiry_pop(&e->expiry, now, &due[*count]);) ++*count;
    *more = engine_next_expiry(e) <= now;
    pthread_mutex_unlock(&e->commit_lock);
    return status;
}

static vel_status reap_batch(vel_engine *e, int64_t now, bool *more, vel_error *error) {
    expiry_entry due[REAP_BATCH];
    size_t count;
    reaper *r = calloc(1, sizeof *r);
    error_begin(error);
    if (!r) return VEL_E_NOMEM;
    atomic_set_seq(&e->reaping, 1);
    vel_status status = VEL_OK, read_status = take_due(e, now, due, &count, more, error);
    bool retry[REAP_BATCH] = {false};
    for (size_t i = 0; i < count; i++) {
        /* An unreadable document must not block the others: it is retried later. */
        vel_status found = find_expired(e, &due[i], r, error);
        if (!found) continue;
        read_status = found;
        retry[i] = true;
    }
    for (size_t i = 0; i < r->count; i++) r->writes[i].id = r->ids.data + r->id_at[i];
    vel_outcome outcome = {0};
    if (r->count)
        status = engine_apply(e, r->writes, r->count, now, APPLY_NO_WAIT, &outcome, error);
    pthread_mutex_lock(&e->commit_lock);
    bool reserved = !expiry_reserve(&e->expiry, count);
    for (size_t i = 0; reserved && i < count; i++)
        if (status || retry[i])
            expiry_push(&e->expiry, due[i].expiry, due[i].collection, due[i].hash);
    if (!status) e->expired_count += r->count;
    snprintf(e->expiry_text, sizeof e->expiry_text, "%.250s",
             status || read_status ? error->what : "");
    pthread_mutex_unlock(&e->commit_lock);
    buffer_free(&r->ids);
    free(r);
    atomic_set_seq(&e->reaping, 0);
    return status ? status : read_status;
}

vel_status engine_reap(vel_engine *e, int64_t now, bool *more, vel_error *error) {
    *more = false;
    if (e->options.deterministic) return VEL_OK;  /* only via the log */
    if (!engine_is_due(e, now) || atomic_get_relaxed(&e->log.failed)) return VEL_OK;
    if (vel_unlikely(atomic_get_acquire(&e->keyspaces.waiting))) {
        pthread_mutex_lock(&e->commit_lock);
        bool waits = keyspaces_adoption_pending(e);
        pthread_mutex_unlock(&e->commit_lock);
        if (waits) return VEL_BUSY;
    }
    pthread_mutex_lock(&e->reap_lock);
    vel_status status = engine_next_expiry(e) <= now ? reap_batch(e, now, more, error) : VEL_OK;
    pthread_mutex_unlock(&e->reap_lock);
    return status;
}

/* --- deterministic engines -------------------------------------------------------------------- */

typedef struct {
    vel_buffer entries;  /* expiry_entry: all that were popped */
    vel_buffer writes;   /* vel_write; `id` is an offset in the reaper's ids at first */
} due_list;

/* Pop one batch of entries, and add the deletes of their documents to the list. */
static vel_status collect_due(vel_engine *e, int64_t now, due_list *list, reaper *r, bool *more,
                              vel_error *error) {
    size_t count;
    if (buffer_reserve(&list->entries, REAP_BATCH * sizeof(expiry_entry))) return VEL_E_NOMEM;
    expiry_entry *due = (expiry_entry *)(void *)(list->entries.data + list->entries.size);
    vel_status status = take_due(e, now, due, &count, more, error);
    list->entries.size += count * sizeof *due;
    r->count = 0;
    for (size_t i = 0; i < count && !status; i++) status = find_expired(e, &due[i], r, error);
    if (!status) status = buffer_reserve(&list->writes, r->count * sizeof(vel_write));
    for (size_t i = 0; i < r->count && !status; i++) {
        r->writes[i].id = (const uint8_t *)(uintptr_t)r->id_at[i];
        memcpy(list->writes.data + list->writes.size, &r->writes[i], sizeof(vel_write));
        list->writes.size += sizeof(vel_write);
    }
    return status;
}

static int compare_documents(const void *a, const void *b) {
    const vel_write *x = a, *y = b;
    if (x->collection != y->collection) return x->collection->id < y->collection->id ? -1 : 1;
    return bytes_order(x->id, x->id_size, y->id, y->id_size);
}

/* A document may be listed twice. Its second delete has no effect. */
static vel_status delete_ordered(vel_engine *e, int64_t now, const due_list *list,
                                 const uint8_t *ids, vel_error *error) {
    vel_write *writes = (vel_write *)(void *)list->writes.data;
    size_t count = list->writes.size / sizeof *writes;
    vel_outcome outcome = {0};
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count; i++) writes[i].id = ids + (uintptr_t)writes[i].id;
    if (count) qsort(writes, count, sizeof *writes, compare_documents);
    for (size_t i = 0; i < count && !status; i += REAP_BATCH) {
        size_t some = count - i < REAP_BATCH ? count - i : REAP_BATCH;
        status = engine_apply(e, writes + i, some, now, 0, &outcome, error);
    }
    return status;
}

vel_status engine_reap_ordered(vel_engine *e, int64_t now, vel_error *error) {
    due_list list = {0};
    reaper *r = calloc(1, sizeof *r);
    vel_status status = VEL_OK;
    error_begin(error);
    if (!r) return VEL_E_NOMEM;
    atomic_set_seq(&e->reaping, 1);
    for (bool more = true; more && !status;) status = collect_due(e, now, &list, r, &more, error);
    if (!status) status = delete_ordered(e, now, &list, r->ids.data, error);
    const expiry_entry *due = (const expiry_entry *)(void *)list.entries.data;
    size_t popped = list.entries.size / sizeof *due;
    pthread_mutex_lock(&e->commit_lock);
    if (!status) e->expired_count += list.writes.size / sizeof(vel_write);
    bool restores = status && !expiry_reserve(&e->expiry, popped);
    for (size_t i = 0; restores && i < popped; i++)
        expiry_push(&e->expiry, due[i].expiry, due[i].collection, due[i].hash);
    pthread_mutex_unlock(&e->commit_lock);
    atomic_set_seq(&e->reaping, 0);
    buffer_free(&list.entries);
    buffer_free(&list.writes);
    buffer_free(&r->ids);
    free(r);
    return status;
}
