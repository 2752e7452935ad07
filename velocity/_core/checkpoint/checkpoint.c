/* checkpoint.c: the checkpointer's work. See checkpoint.h. */
#include "checkpoint/checkpoint.h"

#include "checkpoint/pack_keydirs.h"
#include "checkpoint/warm_up.h"
#include "db/wake.h"
#include "db/yield.h"
#include "index/index.h"
#include "keydir/evict.h"
#include "keydir/partition.h"

#define MANIFEST_WAIT ((int64_t)5000000000)  /* ns */
#define FLUSH_MARGIN ((uint64_t)1 << 20)     /* bytes, for headers and concurrent writes */
#define WAITING_BUFFERS 8u  /* on a full disk, the write buffer may grow to this many full ones */

static uint64_t write_buffer_full = WRITE_BUFFER_FULL;

void write_buffer_full_set(uint64_t bytes) {
    write_buffer_full = bytes ? bytes : WRITE_BUFFER_FULL;
}

bool checkpoint_buffer_full(const vel_engine *e) {
    return atomic_get_relaxed(&e->keyspaces.write_buffer.bytes) >= write_buffer_full ||
           atomic_get_relaxed(&e->keyspaces.tail_reads) >= TAIL_READS_FULL ||
           keyspaces_should_flush(&e->keyspaces);
}

/* Whether the last flush did not fit on the disk, and little has changed since. */
static bool flush_is_postponed(const vel_engine *e) {
    const vel_keyspaces *s = &e->keyspaces;
    return atomic_get_relaxed(&s->write_buffer.bytes) < atomic_get_relaxed(&s->retry_bytes) &&
           file_system_free(e->directory->fd) < atomic_get_relaxed(&s->retry_free);
}

bool checkpoint_is_due(const vel_engine *e) {
    const vel_keyspaces *s = &e->keyspaces;
    if (e->options.keeps_tables || atomic_get_acquire(&s->waiting)) return false;
    if (e->options.read_only) return checkpoint_buffer_full(e);
    bool has_keys = keyspaces_most_runs(s) || atomic_get_relaxed(&s->write_buffer.count);
    bool is_stale = atomic_get_relaxed(&s->stale) && has_keys;
    return (is_stale || checkpoint_buffer_full(e)) && !flush_is_postponed(e);
}

/* --- flushing --------------------------------------------------------------------------------- */

run_info checkpoint_next_run(vel_engine *e, uint32_t group) {
    uint64_t id = atomic_add_relaxed(&e->keyspaces.next_run, 1);
    uint64_t salt = xxh3_64(e->uuid, sizeof e->uuid, id ^ (uint64_t)clock_wall_ns());
    return (run_info){.id = id, .salt = salt, .group = group};
}

static vel_status write_runs(vel_engine *e, const vel_write_buffer *j, vel_run *out[RUN_GROUPS],
                             vel_error *error) {
    run_info infos[RUN_GROUPS];
    for (uint32_t group = 0; group < RUN_GROUPS; group++)
        infos[group] = checkpoint_next_run(e, group);
    return runs_flush(j, e->directory, infos, out, error);
}

void checkpoint_mark_lost(vel_engine *e, const vel_error *error) {
    engine_requires_lock(e);
    atomic_set_relaxed(&e->keyspaces.lost, true);
    snprintf(e->keyspaces.text, sizeof e->keyspaces.text, "%.300s", error->what);
}

/* A flush in progress. */
typedef struct {
    vel_write_buffer write_buffer;
    immutable_buffer *read;      /* where the reader finds the buffer; NULL if not needed */
    uint32_t older[RUN_GROUPS];  /* runs that precede it: a writer may add newer ones first */
    vel_run *runs[RUN_GROUPS];
    bool written;                /* flush_try_begin has written them */
    vel_status status;
    vel_error error;
} flush;

static void flush_begin(vel_engine *e, flush *f) {
    engine_requires_lock(e);
    vel_keyspaces *s = &e->keyspaces;
    vel_write_buffer *j = &s->write_buffer;
    write_buffer_publish(j);
    *f = (flush){.write_buffer = *j};
    for (uint32_t group = 0; group < RUN_GROUPS; group++)
        f->older[group] = atomic_get_relaxed(&s->runs[group].count);
    pthread_mutex_lock(&s->lock);
    if (s->read && (j->first || j->lost)) {
        for (f->read = s->immutable; f->read->write_buffer.first || f->read->write_buffer.lost;)
            f->read++;
        vel_assert(f->read < s->immutable + IMMUTABLE_MAX);
        *f->read = (immutable_buffer){*j, s->memtable};
        s->memtable = NULL;
    }
    if (s->lost) s->read = false;
    j->first = j->last = NULL;
    j->lost = s->checkpointer_notified = false;
    atomic_set_relaxed(&s->tail_reads, 0);
    atomic_set_relaxed(&j->count, 0);
    atomic_set_relaxed(&j->bytes, 0);
    j->published = 0;
    atomic_set_relaxed(&s->retry_bytes, 0);
    atomic_set_relaxed(&s->deferred_limit, 0);
    pthread_mutex_unlock(&s->lock);
}

/* The size up to which the write buffer may grow while its flush is postponed. */
static uint64_t waiting_limit(const vel_keyspaces *s) {
    uint64_t full = s->buffer_limit < WRITE_BUFFER_FULL ? s->buffer_limit : WRITE_BUFFER_FULL;
    return WAITING_BUFFERS * full;
}

static bool flush_may_wait(const vel_engine *e) {
    const vel_keyspaces *s = &e->keyspaces;
    return !e->options.read_only && !s->lost && !s->write_buffer.lost && s->write_buffer.count &&
           s->write_buffer.bytes < waiting_limit(s);
}

/* Whether others need the free space more: the reserve, or documents, which cannot wait. */
static bool flush_yields(vel_engine *e, uint64_t free, bool urgent) {
    uint64_t bytes = e->keyspaces.write_buffer.bytes;
    if (reserve_shortfall(&e->log.reserve, 0)) return true;
    return !urgent && free < 2 * bytes && bytes < waiting_limit(&e->keyspaces) / 4;
}

/* Like flush_begin. A failure after that makes the runs unusable, so if space is short, they are
 * written first. Returns false if it leaves the write buffer for later. */
static bool flush_try_begin(vel_engine *e, bool urgent, flush *f) {
    engine_requires_lock(e);
    vel_keyspaces *s = &e->keyspaces;
    vel_run *runs[RUN_GROUPS] = {0};
    vel_error error = {0};
    uint64_t bytes = s->write_buffer.bytes, free = file_system_free(e->directory->fd);
    bool postponed = !urgent && flush_is_postponed(e), written = false;
    write_buffer_publish(&s->write_buffer);
    if (!postponed && flush_may_wait(e) && free < 2 * bytes + FLUSH_MARGIN) {
        bool yields = flush_yields(e, free, urgent);
        written = !yields && !write_runs(e, &s->write_buffer, runs, &error);
        postponed = yields || (!written && file_error_is_disk_full(&error));
        atomic_set_relaxed(&s->retry_bytes, 2 * bytes);
        atomic_set_relaxed(&s->retry_free, free + free / 2 + LOG_PREALLOC_MIN);
    }
    if (postponed) {
        atomic_set_relaxed(&s->stale, true);
        return false;
    }
    flush_begin(e, f);
    if ((f->written = written)) memcpy(f->runs, runs, sizeof runs);
    return true;
}

/* Requires no lock. Sets the status VEL_BUSY if runs are no longer being written. */
static void flush_write(vel_engine *e, flush *f) {
    error_begin(&f->error);
    if (f->written) f->status = VEL_OK;
    else if (f->write_buffer.lost) f->status = VEL_E_NOMEM;
    else if (atomic_get_relaxed(&e->keyspaces.lost)) f->status = VEL_BUSY;
    else if (f->write_buffer.count) f->status = write_runs(e, &f->write_buffer, f->runs, &f->error);
    if (!f->read) write_buffer_free(&f->write_buffer);
}

/* Replace the write buffer with its runs, atomically for the reader and for snapshots. */
static void flush_end(vel_engine *e, flush *f) {
    engine_requires_lock(e);
    immutable_buffer flushed = {0};
    if (f->status < 0) checkpoint_mark_lost(e, &f->error);
    pthread_mutex_lock(&e->keyspaces.lock);
    for (uint32_t group = 0; group < RUN_GROUPS; group++)
        if (f->runs[group])
            runs_add(&e->keyspaces.runs[group], f->runs[group], f->older[group]);
    if (f->read && !f->status) {
        flushed = *f->read;
        *f->read = (immutable_buffer){0};
    }
    pthread_mutex_unlock(&e->keyspaces.lock);
    immutable_buffer_free(&flushed);
    keyspaces_close_readers(&e->keyspaces);  /* they would keep merged runs' files open */
    evict_request(e);
}

void checkpoint_flush(vel_engine *e) {
    engine_requires_lock(e);
    flush f;
    flush_begin(e, &f);
    flush_write(e, &f);
    flush_end(e, &f);
}

static void try_flush(vel_engine *e, bool may_suspend) {
    flush f;
    if (!flush_try_begin(e, false, &f)) return;
    vel_yielder *batch = may_suspend ? yield_suspend(e) : NULL;
    flush_write(e, &f);
    if (batch) yield_resume(e, batch);
    flush_end(e, &f);
}

void checkpoint_try_flush(vel_engine *e) {
    engine_requires_lock(e);
    try_flush(e, false);
}

void checkpoint_flush_if_full(vel_engine *e) {
    engine_requires_lock(e);
    uint32_t runs = keyspaces_most_runs(&e->keyspaces);
    if (e->keyspaces.write_buffer.bytes >= write_buffer_full << runs / 8) checkpoint_try_flush(e);
}

void checkpoint_relieve_stall(vel_engine *e) {
    engine_requires_lock(e);
    /* Another thread may have flushed it already. */
    if (e->keyspaces.write_buffer.bytes <= e->keyspaces.buffer_limit) return;
    atomic_set_relaxed(&e->keyspaces.stale, true);
    /* If merging is also far behind, let the write buffer exceed its limit. */
    if (keyspaces_most_runs(&e->keyspaces) < RUNS_MAX / 2) try_flush(e, yield_is_allowed(e));
    background_wake_checkpointer(e);
}

/* A read-only engine has no run manifest to store. */
static void flush_private(vel_engine *e) {
    commit_lock_take(&e->commit_lock);
    checkpoint_flush(e);
    commit_lock_release(&e->commit_lock);
    checkpoint_remove_obsolete(e);
}

/* Release checkpoint_await_manifest. */
static void manifest_end(vel_engine *e) {
    pthread_mutex_lock(&e->wake_lock);
    atomic_set_release(&e->keyspaces.storing_manifest, false);
    pthread_cond_broadcast(&e->space_wake);
    pthread_mutex_unlock(&e->wake_lock);
}

static bool take(vel_engine *e, bool urgent) {
    checkpoint_snapshot m;
    vel_error error;
    flush f;
    /* Unusable runs are never merged, but the write buffer must still be emptied. */
    if (keyspaces_most_runs(&e->keyspaces) >= RUNS_MAX - 1 &&
        !atomic_get_relaxed(&e->keyspaces.lost))
        return true;
    if (e->options.read_only) {
        flush_private(e);
        return true;
    }
    commit_lock_take(&e->commit_lock);
    if (!flush_try_begin(e, urgent, &f)) {
        commit_lock_release(&e->commit_lock);
        manifest_end(e);
        return false;
    }
    atomic_set_release(&e->keyspaces.storing_manifest, true);
    atomic_set_release(&e->keyspaces.stale, false);
    vel_status status = checkpoint_capture(e, &m);
    if (status == VEL_BUSY) atomic_set_relaxed(&e->keyspaces.stale, true);
    commit_lock_release(&e->commit_lock);
    flush_write(e, &f);
    for (uint32_t group = 0; group < RUN_GROUPS; group++)
        if (f.runs[group]) checkpoint_hold_run(&m, f.runs[group]);
    commit_lock_take(&e->commit_lock);
    flush_end(e, &f);
    commit_lock_release(&e->commit_lock);
    if (!status) status = f.status;
    if (!status) status = log_sync(&e->log, &e->commit_lock, m.seq, &error);
    /* On failure the old run manifest stays valid, with a longer log tail. */
    (void)checkpoint_store(e, &m, status, &error);
    manifest_end(e);
    return true;
}

void checkpoint_take(vel_engine *e) { (void)take(e, false); }
bool checkpoint_take_now(vel_engine *e) { return take(e, true); }

static bool manifest_is_stale(const vel_engine *e) {
    return (atomic_get_acquire(&e->keyspaces.stale) && checkpoint_is_due(e)) ||
           atomic_get_acquire(&e->keyspaces.storing_manifest);
}

void checkpoint_await_manifest(vel_engine *e) {
    int64_t left, end = clock_monotonic_ns() + MANIFEST_WAIT;
    background_wake_checkpointer(e);
    pthread_mutex_lock(&e->wake_lock);
    while (!atomic_get_relaxed(&e->closing) && manifest_is_stale(e) &&
           (left = end - clock_monotonic_ns()) > 0)
        cond_wait_ns(&e->space_wake, &e->wake_lock, left);
    pthread_mutex_unlock(&e->wake_lock);
}

static void checkpoint_if_due(vel_engine *e) {
    if (checkpoint_is_due(e)) checkpoint_take(e);
}

/* --- faulting in ------------------------------------------------------------------------------ */

/* Fault in part of a tree. Returns false if it has no unloaded range. Reset *at for each tree. */
static bool fault_in_some(vel_engine *e, uint32_t collection, uint32_t index, btree_unloaded *at) {
    vel_error error;
    vel_status status = VEL_END;
    commit_lock_take(&e->commit_lock);
    vel_collection *c = collection < e->alive_count ? e->alive[collection] : NULL;
    if (c && !c->dropped && !atomic_get_relaxed(&e->closing) && !engine_evicts(e)) {
        vel_index *ix = index && c->indexes && index <= c->indexes->count
                            ? c->indexes->at[index - 1] : NULL;
        if (ix) status = keyspaces_fault_in_some(e, &ix->tree, &ix->latch, at, &error);
        else if (!index && c->ids.root)
            status = keyspaces_fault_in_some(e, &c->ids, &c->ids_latch, at, &error);
        evict_if_needed(e);
    }
    commit_lock_release(&e->commit_lock);
    return !status;
}

/* The number of trees, counting the ordered ids; 0 if there is no such collection. */
static uint32_t tree_count(vel_engine *e, uint32_t collection) {
    commit_lock_take(&e->commit_lock);
    const vel_collection *c = collection < e->alive_count ? e->alive[collection] : NULL;
    uint32_t count = !c ? 0 : c->indexes ? 1 + c->indexes->count : 1;
    commit_lock_release(&e->commit_lock);
    return count;
}

static void fault_in_all(vel_engine *e) {
    btree_unloaded at;
    for (uint32_t i = 0, count; (count = tree_count(e, i)); i++) {
        for (uint32_t n = 0; n < count; n++) {
            at.low_size = 0;
            while (fault_in_some(e, i, n, &at)) {
                background_yield();
                checkpoint_if_due(e);
            }
        }
    }
}

void checkpoint_run(vel_engine *e) {
    vel_error error;
    if (atomic_get_acquire(&e->keyspaces.waiting)) return;  /* open has not finished */
    if (warm_up_is_due(e)) e->warm_up_failed = warm_up_all(e, checkpoint_if_due, &error) != VEL_OK;
    partitions_end(e);
    bool load_all = atomic_get_relaxed(&e->keyspaces.load_all_requested), merged = false;
    do {
        if (merged || checkpoint_is_due(e)) checkpoint_take(e);
        if (load_all) fault_in_all(e);
        load_all = false;
        merged = !atomic_get_relaxed(&e->closing) && checkpoint_merge(e, UINT64_MAX);
    } while (merged || (!atomic_get_relaxed(&e->closing) && checkpoint_buffer_full(e) &&
                        !flush_is_postponed(e)));
    pack_keydirs(e);
}
