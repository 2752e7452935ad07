/* warm_up.c: see warm_up.h. */
#include "checkpoint/warm_up.h"

#include "db/cache_growth.h"
#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "scan/scan.h"

#define LOCKED_BATCH 64u  /* documents installed per acquisition of commit_lock */

/* A logged_visit callback. Appends the header and the record of a cold document to a buffer. */
static vel_status add_record(void *context, const uint8_t *record, uint64_t header) {
    if (!(header & BLOCK_COLD)) return VEL_OK;
    vel_status status = buffer_append(context, &header, sizeof header);
    return status ? status : record_append(context, record);
}

static bool exceeds_limit(const vel_engine *e) {
    if (engine_evicts(e)) return true;
    return e->slab.budget && !e->options.soft_limit && slab_in_use(&e->slab) > e->slab.budget;
}

static vel_status install_batch(vel_engine *e, vel_collection *c, const vel_buffer *loaded) {
    vel_status status = VEL_OK;
    for (size_t at = 0; at < loaded->size && !status;) {
        commit_lock_take(&e->commit_lock);
        status = engine_usable(e);
        for (size_t n = 0; n < LOCKED_BATCH && at < loaded->size && !status; n++) {
            uint64_t header = load_u64(loaded->data + at);
            const uint8_t *record = loaded->data + at + sizeof header;
            uint64_t hash = engine_hash(e, record_id(record), record_id_size(record));
            status = engine_put_in_memory(e, c, hash, header, record);
            if (!status && exceeds_limit(e)) status = VEL_E_MEMORY_LIMIT;
            at += sizeof header + vel_align8(record_size(record));
        }
        evict_if_needed(e);
        background_unlock_filled(e);
    }
    return status;
}

/* Whether the collection's documents could fit, so that its hash table may be loaded at once. */
static bool may_fit(vel_engine *e, const vel_collection *c) {
    if (!e->options.container_limit) return true;
    commit_lock_take(&e->commit_lock);
    uint64_t least = COLD_ENTRY_BYTES + e->record_offset + RECORD_HEADER_SIZE;
    if (!c->dropped && !cache_grow_for(e, (c->documents - c->cached) * least)) cache_outgrow(e);
    commit_lock_release(&e->commit_lock);
    return !engine_evicts(e);
}

static vel_status warm_up_collection(vel_engine *e, vel_collection *c,
                                     void (*periodic)(vel_engine *e), vel_error *error) {
    vel_walk walk = {0};
    vel_buffer loaded = {0};
    uint64_t end;
    if (!may_fit(e, c)) return VEL_E_MEMORY_LIMIT;
    vel_status status = partitions_pin(e, c, 0, UINT64_MAX, &end, error);
    partitions_unpin(c);  /* warm-up ends when eviction begins */
    while (!status && !walk.done) {
        loaded.size = 0;
        status = walk_next(e, c, &walk, add_record, &loaded, error);
        if (!status) status = install_batch(e, c, &loaded);
        if (atomic_get_relaxed(&e->closing)) status = VEL_E_CLOSED;
        if (periodic) periodic(e);
    }
    walk_close(&walk);
    buffer_free(&loaded);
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
        commit_lock_take(&e->commit_lock);
        vel_collection *c = i < e->collection_count ? e->collections[i] : NULL;
        commit_lock_release(&e->commit_lock);
        if (!c) break;
        if (!collection_dropped(c)) status = warm_up_collection(e, c, periodic, error);
    }
    if (!status) status = log_sync_all(&e->log, &e->commit_lock, error);
    if (status) return status;
    partitions_end(e);
    commit_lock_take(&e->commit_lock);
    bool settled = is_settled(e);
    commit_lock_release(&e->commit_lock);
    if (!settled) return VEL_OK;  /* warm-up remains due */
    epoch_wait();  /* for readers that still use a cold block */
    commit_lock_take(&e->commit_lock);
    if (!engine_evicts(e)) atomic_set_release(&e->has_cold, 0);
    commit_lock_release(&e->commit_lock);
    return VEL_OK;
}
