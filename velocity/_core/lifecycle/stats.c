/* stats.c: see stats.h. */
#include "lifecycle/stats.h"

#include "checkpoint/checkpoint.h"
#include "db/wake.h"
#include "index/index_pending.h"
#include "keydir/evict.h"
#include "log/manifest.h"

#include <time.h>

#define PROBE_WAIT ((int64_t)200000000)  /* ns; Kubernetes gives a probe one second by default */

static void count_building(const vel_collection *c, vel_stats *out) {
    for (uint32_t i = 0; c->indexes && i < c->indexes->count; i++) {
        const vel_index *ix = c->indexes->at[i];
        double share = index_progress(ix);
        out->indexes_building += index_state_of(ix) != INDEX_READY;
        if (share < out->index_progress) out->index_progress = share;
    }
}

void engine_stats(vel_engine *e, vel_stats *out) {
    *out = (vel_stats){.index_progress = 1};
    commit_lock_take(&e->commit_lock);
    changes_trim(e);
    for (uint32_t i = 0; i < e->alive_count; i++) {
        const vel_collection *c = e->alive[i];
        if (c->dropped) continue;
        if (!collection_is_copy(c)) {
            out->collections++;
            out->documents += c->documents;
        }
        out->table_memory += c->table.memory;
        out->name_memory += c->names_charged;
        out->index_memory += c->ids.memory + index_memory(c);
        count_building(c, out);
    }
    for (uint32_t i = 0; i < e->log.count; i++) {
        const vel_segment *s = e->log.list[i];
        out->live_bytes += s->live_bytes;
        out->garbage_bytes += s->put_bytes - s->live_bytes + s->tombstone_bytes;
    }
    out->segments = e->log.count;
    out->disk_usage = log_disk_usage(&e->log) + e->log.retired_bytes;
    out->memory_usage = e->slab.memory + e->slab.charged + e->scratch.capacity +
                        e->undo_capacity * sizeof *e->undo +
                        (e->collection_count - e->alive_count) * sizeof(vel_collection) +
                        e->limbo.capacity * sizeof *e->limbo.items +
                        e->keyspaces.write_buffer.bytes + atomic_get_relaxed(&e->snapshots.memory);
    /* Hash tables and trees are also allocated in the slabs. */
    out->record_memory = e->slab.used + e->overflow.used - out->table_memory - out->index_memory -
                         keyspaces_memtable_memory(&e->keyspaces);
    out->index_memory += e->expiry.memory;
    out->table_memory += e->keyspaces.packed_memory;
    out->cache_memory = engine_evicts(e) ? cache_memory(&e->cache) : 0;
    out->column_memory = e->column_memory;
    if (engine_evicts_tables(e))
        out->memory_overhead = e->cache.budget / EVICT_SHARE + CHECKPOINT_MEMORY;
    out->cache_hits = counter_sum(&e->cache_hits);
    out->cache_misses = counter_sum(&e->cache_misses);
    out->hot_set_loading = atomic_get_acquire(&e->hot_set.loading);
    out->sequence = e->log.seq;
    out->durable_sequence = atomic_get_relaxed(&e->log.durable_seq);
    out->writes = e->write_count;
    out->locked_commits = e->locked_commits;
    out->lock_free_commits = e->lock_free_commits;
    out->expired = atomic_get_relaxed(&e->expired_count);
    out->compactions = e->compaction_count;
    out->compacted_bytes = e->compaction_reclaimed;
    commit_lock_release(&e->commit_lock);
}

/* Take commit_lock. A probe waits only briefly, and polls because macOS has no timed lock. */
static bool lock_for_health(vel_engine *e, bool probe) {
    int64_t end = clock_monotonic_ns() + PROBE_WAIT;
    while (commit_lock_acquire(&e->commit_lock, probe)) {
        if (clock_monotonic_ns() > end) return false;
        background_yield();
    }
    return true;
}

void engine_health(vel_engine *e, bool probe, vel_health *out) {
    vel_error error;
    memset(out, 0, sizeof *out);
    bool gone = e->directory && manifest_check_exists(e->directory, &error);
    if (!gone && e->directory && !engine_enter(e)) {
        gone = fence_check(e->directory, &error) != VEL_OK;
        engine_leave(e);
    }
    bool locked = lock_for_health(e, probe);
    /* Compaction removes files that a read-only process still has open. */
    if (locked && !gone && e->directory && !e->options.read_only)
        gone = log_check_segments(&e->log, true, &error) != VEL_OK;
    if (gone) snprintf(out->log, sizeof out->log, "%s", error.what);
    else if (atomic_get_acquire(&e->log.failed) && !e->options.read_only)
        snprintf(out->log, sizeof out->log, "%s", e->log.failed_text);
    if (!locked) return;
    const char *disk = e->log.full_text[0] ? e->log.full_text : e->log.unsynced_text;
    snprintf(out->disk, sizeof out->disk, "%s", disk[0] ? disk : e->catalog_text);
    /* The documents were removed some other way. */
    if (!engine_is_due_now(e)) e->expiry_text[0] = 0;
    snprintf(out->expiry, sizeof out->expiry, "%s", e->expiry_text);
    snprintf(out->compaction, sizeof out->compaction, "%s", e->compaction_text);
    time_t future = (time_t)(stamp_future(e) / 1000000000);
    struct tm at;
    if (future && gmtime_r(&future, &at))
        strftime(out->clock, sizeof out->clock,
                 "documents have future timestamps, up to %Y-%m-%dT%H:%M:%SZ, because the clock "
                 "was ahead", &at);
    if (e->torn_bytes)
        snprintf(out->recovery, sizeof out->recovery, "%.280s (%llu bytes)", e->torn_text,
                 (unsigned long long)e->torn_bytes);
    else snprintf(out->recovery, sizeof out->recovery, "%s", e->keyspaces.text);
    commit_lock_release(&e->commit_lock);
}
