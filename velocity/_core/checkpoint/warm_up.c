/* warm_up.c: see warm_up.h. */
#include "checkpoint/warm_up.h"

#include "db/wake.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "scan/log_order_scan.h"

#define LOCKED_BATCH 64u              /* documents installed per acquisition of commit_lock */
#define SORTED_MAX ((size_t)4 << 20)  /* documents sorted at a time */

typedef struct { const uint8_t *record; uint64_t header; } loaded_record;
typedef struct { loaded_record *at; size_t count, capacity; } load_batch;

/* A log_scan_visit callback. */
static vel_status add_record(void *context, const uint8_t *record, uint64_t header) {
    load_batch *a = context;
    if (array_reserve(a->at, a->count, a->capacity, 1, 1024)) return VEL_E_NOMEM;
    a->at[a->count++] = (loaded_record){record, header};
    return VEL_OK;
}

static bool exceeds_limit(const vel_engine *e) {
    return e->slab.budget && !e->options.soft_limit && slab_in_use(&e->slab) > e->slab.budget;
}

static vel_status install_batch(vel_engine *e, vel_collection *c, const load_batch *a) {
    vel_status status = VEL_OK;
    for (size_t i = 0; i < a->count && !status;) {
        pthread_mutex_lock(&e->commit_lock);
        status = engine_usable(e);
        for (size_t n = 0; n < LOCKED_BATCH && i < a->count && !status; n++, i++) {
            const uint8_t *record = a->at[i].record;
            uint64_t hash = engine_hash(e, record_id(record), record_id_size(record));
            status = engine_put_in_memory(e, c, hash, a->at[i].header, record);
            if (!status && exceeds_limit(e)) status = VEL_E_MEMORY_LIMIT;
        }
        background_unlock_filled(e);
    }
    return status;
}

static vel_status warm_up_collection(vel_engine *e, vel_collection *c,
                                     void (*periodic)(vel_engine *e), vel_error *error) {
    vel_log_scan log_scan;
    load_batch a = {0};
    vel_status status = log_scan_open(&log_scan, e, c, false, error);
    while (!status && !(log_scan.done && log_scan_ended(&log_scan))) {
        if (log_scan_ended(&log_scan)) {
            status = log_scan_collect(&log_scan, SORTED_MAX);
            continue;
        }
        a.count = 0;
        epoch_slot *slot = epoch_pin_take();
        status = engine_readable(e, c);
        if (!status) status = log_scan_chunk(&log_scan, add_record, &a);
        epoch_pin_give(slot);
        if (!status) status = install_batch(e, c, &a);
        if (atomic_get_relaxed(&e->closing)) status = VEL_E_CLOSED;
        if (periodic) periodic(e);
    }
    log_scan_close(&log_scan);
    free(a.at);
    return collection_dropped(c) ? VEL_OK : status;
}

/* Whether no pending write can be rolled back, which could restore a cold block. */
static bool is_settled(vel_engine *e) {
    uint64_t durable = atomic_get_acquire(&e->log.durable_seq);
    return !e->undo_count || e->undo[e->undo_count - 1].seq <= durable;
}

vel_status warm_up_all(vel_engine *e, void (*periodic)(vel_engine *e), vel_error *error) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; !status; i++) {
        pthread_mutex_lock(&e->commit_lock);
        vel_collection *c = i < e->collection_count ? e->collections[i] : NULL;
        pthread_mutex_unlock(&e->commit_lock);
        if (!c) break;
        if (!collection_dropped(c)) status = warm_up_collection(e, c, periodic, error);
    }
    if (!status) status = log_sync_all(&e->log, &e->commit_lock, error);
    if (status) return status;
    partitions_end(e);
    pthread_mutex_lock(&e->commit_lock);
    bool settled = is_settled(e);
    pthread_mutex_unlock(&e->commit_lock);
    if (!settled) return VEL_OK;  /* warm-up remains due */
    epoch_wait();  /* for readers that still use a cold block */
    atomic_set_release(&e->has_cold, 0);
    return VEL_OK;
}
