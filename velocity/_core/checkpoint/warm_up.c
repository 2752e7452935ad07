/* warm_up.c: see warm_up.h. */
#include "checkpoint/warm_up.h"

#include "db/wake.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "scan/log_order_scan.h"

#define TOGETHER 64u                 /* documents that come under one hold of commit_lock */
#define NOTED_MAX ((size_t)4 << 20)  /* documents that are sorted together */

typedef struct { const uint8_t *record; uint64_t header; } arrival;
typedef struct { arrival *at; size_t count, capacity; } arrivals;

/* log_scan_visit */
static vel_status note(void *context, const uint8_t *record, uint64_t header) {
    arrivals *a = context;
    if (array_reserve(a->at, a->count, a->capacity, 1, 1024)) return VEL_E_NOMEM;
    a->at[a->count++] = (arrival){record, header};
    return VEL_OK;
}

static vel_status put_in(vel_engine *e, vel_collection *c, const arrivals *a) {
    vel_status status = VEL_OK;
    for (size_t i = 0; i < a->count && !status;) {
        pthread_mutex_lock(&e->commit_lock);
        status = engine_usable(e);
        for (size_t n = 0; n < TOGETHER && i < a->count && !status; n++, i++) {
            const uint8_t *record = a->at[i].record;
            uint64_t hash = engine_hash(e, record_id(record), record_id_size(record));
            status = engine_put_in_memory(e, c, hash, a->at[i].header, record);
        }
        background_unlock_filled(e);
    }
    return status;
}

static vel_status warm_up_collection(vel_engine *e, vel_collection *c,
                                     void (*periodic)(vel_engine *e), vel_error *error) {
    vel_log_scan log_scan;
    arrivals a = {0};
    vel_status status = log_scan_open(&log_scan, e, c, false, error);
    while (!status && !(log_scan.done && log_scan_ended(&log_scan))) {
        if (log_scan_ended(&log_scan)) {
            status = log_scan_collect(&log_scan, NOTED_MAX);
            continue;
        }
        a.count = 0;
        epoch_slot *slot = epoch_pin_take();
        status = engine_readable(e, c);
        if (!status) status = log_scan_chunk(&log_scan, note, &a);
        epoch_pin_give(slot);
        if (!status) status = put_in(e, c, &a);
        if (atomic_get_relaxed(&e->closing)) status = VEL_E_CLOSED;
        if (periodic) periodic(e);
    }
    log_scan_close(&log_scan);
    free(a.at);
    return collection_dropped(c) ? VEL_OK : status;
}

/* Whether no write can be undone whose old document is on disk only. */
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
    if (!settled) return VEL_OK;  /* it is due again */
    epoch_wait();  /* for those who still look at a block without a record */
    atomic_set_release(&e->has_cold, 0);
    return VEL_OK;
}
