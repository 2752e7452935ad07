/* compaction.c: reclaims the space of dead records.
 *
 * A compaction pass visits the segments from oldest to newest and rewrites those for which it is
 * worthwhile. Adjacent inputs are merged into one output, which takes their position in the list.
 * Surviving records keep their log addresses, so no log pointer needs an update. A put is live if
 * its collection still points to its address. A tombstone is needed while an older segment may hold
 * a dead record with its id. It is dropped once every older segment either has no dead puts or was
 * cleaned after the tombstone was written.
 *
 * Every output is compressed. A segment without garbage is rewritten for that reason alone by
 * COMPACT_PLAIN and COMPACT_OLD. This happens once, and is not an error if the disk is too full.
 *
 * A rewrite takes these steps in order:
 *   1. Write and sync the output.
 *   2. Sync the log. The writes that made records dead must be durable before those records are
 *      dropped, because a write that is rolled back needs its old record.
 *   3. Wait for readers, which may have addresses of dead records.
 *   4. Replace the inputs in the list, and store the manifest.
 *   5. Wait for readers of the inputs, then delete their files.
 * If this is interrupted, the inputs are left for the next pass.
 */
#include "compaction/compaction.h"

#include "base/random.h"
#include "base/report.h"
#include "compaction/liveness.h"
#include "compaction/obsolete.h"
#include "compaction/picker.h"
#include "db/catalog.h"
#include "db/wake.h"
#include "ddl/catalog_change.h"
#include "log/faults.h"
#include "log/manifest.h"
#include "replay/entries.h"

#include <fcntl.h>
#include <unistd.h>

#define DELAY_MIN ((int64_t)1000000000)       /* ns of backoff; doubles with each failure */
#define DELAY_MAX (16 * DELAY_MIN)
#define REREAD_DELAY (3 * DELAY_MIN)          /* after a read error; passes skip the segment */
#define COMPRESS_DELAY (60 * DELAY_MIN)       /* after a COMPACT_OLD pass has failed */
#define YIELD_POLL_US 100                     /* interval of polling for catalog_waiters */
#define YIELD_POLLS 100                       /* polls before the pass resumes anyway */
#define MERGES_AT_OPEN 128                    /* see compaction_begin */

typedef struct {
    vel_engine *e;
    compaction_picker picker;
    vel_segment *out;             /* the output being written; NULL between outputs */
    vel_buffer bytes;             /* the uncompressed output segment */
    vel_buffer compressed;        /* its compressed file */
    uint32_t ops;                 /* operations in the output */
    uint64_t next;                /* address after the output's last operation */
    uint32_t first, last;         /* the inputs are the list positions [first, last) */
    uint64_t last_seq;            /* log.seq at the start; see compact_pass */
    int64_t started_stamp;
    uint64_t stamp_steps;         /* stamps.steps when the output was started */
    vel_buffer input;
    liveness puts;                /* liveness of the current input's puts */
    size_t next_put;
    uint64_t reclaimed;
    bool for_jobs;                /* it repays what jobs have borrowed (log/reserve.h) */
    bool no_space;                /* the last output did not fit on the disk */
    vel_error *error;
} compaction;

/* --- writing the output ----------------------------------------------------------------------- */

static vel_status out_begin(compaction *k, const vel_segment *first) {
    vel_engine *e = k->e;
    vel_segment *s = calloc(1, sizeof *s);
    if (!s) return VEL_E_NOMEM;
    k->bytes.size = k->ops = 0;
    k->next = first->first;
    vel_status status = buffer_reserve(&k->bytes, SEGMENT_HEADER_SIZE + FRAME_HEADER_SIZE);
    if (!status) status = random_bytes(&s->salt, sizeof s->salt, k->error);
    if (status) { free(s); return status; }
    s->id = log_take_id(&e->log, &e->commit_lock);
    s->fd = -1;
    s->base_seq = first->base_seq;
    s->first = first->first;
    s->cleaned_stamp = k->started_stamp;
    segment_name(s->path, sizeof s->path, e->directory, s->id, "seg");
    s->kind = SEGMENT_SPARSE;
    k->bytes.size = SEGMENT_HEADER_SIZE + FRAME_HEADER_SIZE;
    k->out = s;
    return VEL_OK;
}

/* Copy one operation to the output. */
static vel_status keep(compaction *k, const segment_op *op, uint64_t address) {
    vel_status status = buffer_reserve(&k->bytes, (uint64_t)op->size + OP_SIZE_MIN);
    if (status) return status;
    uint64_t gap = address - k->next;
    if (gap > OP_GAP_MAX) {
        uint8_t *to = k->bytes.data + k->bytes.size;
        memset(to + OP_HEADER_SIZE, 0, OP_SIZE_MIN - OP_HEADER_SIZE);
        store_u64(to + OP_HEADER_SIZE, gap);
        op_seal_sparse(to, OP_SKIP, 0, OP_SIZE_MIN - OP_HEADER_SIZE, 0, k->out->salt);
        k->bytes.size += OP_SIZE_MIN;
        k->ops++;
        gap = 0;
    }
    uint8_t *to = k->bytes.data + k->bytes.size;
    uint32_t payload = record_size(op->payload);
    memcpy(to + OP_HEADER_SIZE, op->payload, payload);
    op_seal_sparse(to, op->kind, op->collection, payload, (uint32_t)gap, k->out->salt);
    if (op->kind == OP_PUT) k->out->put_bytes += class_size(size_class(op->size));
    else k->out->tombstone_bytes += op->size;
    if (record_stamp(op->payload) > k->out->max_stamp)
        k->out->max_stamp = record_stamp(op->payload);
    k->bytes.size += op->size;
    k->next = address + op->size / 8;
    k->ops++;
    return VEL_OK;
}

static vel_status add_liveness_query(compaction *k, const segment_op *op, uint64_t address) {
    const vel_collection *c = op->kind == OP_PUT ? catalog_by_id(k->e, op->collection) : NULL;
    if (!c) return VEL_OK;
    uint64_t hash = engine_hash(k->e, record_id(op->payload), record_id_size(op->payload));
    return liveness_add(&k->puts, c, hash, address);
}

static vel_status keep_if_live(compaction *k, const segment_op *op, uint64_t address) {
    vel_engine *e = k->e;
    /* The manifest that will list the output holds the complete name dictionaries. */
    if (op->kind == OP_DEFINE || op->kind == OP_SKIP) return VEL_OK;
    bool live = false;
    /* catalog_lock keeps the set of collections stable. */
    vel_collection *c = catalog_by_id(e, op->collection);
    if (c && op->kind == OP_PUT) {
        live = liveness_is_live(&k->puts, k->next_put++);
    } else if (c) {
        /* Earlier inputs are cleaned by this rewrite, so only the segments before them count. */
        pthread_mutex_lock(&e->commit_lock);
        live = !compaction_older_clean(e, k->first, record_stamp(op->payload));
        pthread_mutex_unlock(&e->commit_lock);
    }
    return live ? keep(k, op, address) : VEL_OK;
}

static vel_status check_input(compaction *k, const vel_segment *s) {
    segment_frame frame;
    for (uint64_t at = SEGMENT_HEADER_SIZE; at < s->tail; at += frame.length) {
        const char *why = "a frame is missing";
        if (frame_read(k->input.data, s->tail, at, s->salt, &frame, &why))
            return vel_fail(k->error, VEL_E_CORRUPT, 0, s->path, at, "corrupt log data: %s",
                            why);
        k->out->last_seq = frame.seq;
    }
    return VEL_OK;
}

/* Visit the operations of a segment that has been loaded and validated. */
static vel_status walk_input(compaction *k, const vel_segment *s,
                             vel_status (*visit)(compaction *, const segment_op *, uint64_t)) {
    vel_status status = VEL_OK;
    uint64_t next = s->first;
    for (uint64_t at = SEGMENT_HEADER_SIZE; !status && at < s->tail;) {
        uint32_t count = load_u32(k->input.data + at + 16);
        for (at += FRAME_HEADER_SIZE; !status && count; count--) {
            segment_op op;
            op_view(k->input.data + at, &op);
            op.at = at;
            at += op.size;
            status = visit(k, &op, op_address(s->kind, s->first, &op, &next));
        }
        if (atomic_get_relaxed(&k->e->closing)) return VEL_E_CLOSED;
    }
    return status;
}

static vel_status copy_segment(compaction *k, vel_segment *s) {
    k->puts = (liveness){.e = k->e};
    k->next_put = 0;
    vel_status status = segment_load(s, &k->input, k->error);
    if (!status) status = check_input(k, s);
    if (!status) status = walk_input(k, s, add_liveness_query);
    if (!status) status = liveness_resolve(&k->puts, k->error);
    if (!status) status = walk_input(k, s, keep_if_live);
    liveness_free(&k->puts);
    return status;
}

/* Seal the output as a single frame. */
static void out_seal(compaction *k) {
    const vel_segment *s = k->out;
    segment_header h = {s->id, s->base_seq, atomic_get_relaxed(&k->e->log.durable_seq), s->salt,
                        s->kind, s->first, atomic_get_acquire(&k->e->log.native_types)};
    segment_frame frame = {.at = SEGMENT_HEADER_SIZE, .count = k->ops,
                           .length = (uint32_t)(k->bytes.size - SEGMENT_HEADER_SIZE)};
    segment_header_write(k->bytes.data, &h);
    frame_seal(k->bytes.data + frame.at, frame.length, s->last_seq, k->ops, 0, s->salt);
}

/* A pass for garbage or jobs may borrow from the reserve, which removing its inputs refills. */
static vel_status out_write(compaction *k) {
    const vel_segment *s = k->out;
    const vel_buffer *file = &k->compressed;
    reserve_loan loan = {.reserve = &k->e->log.reserve, .size = file->size};
    vel_status status;
    bool repeatable;
    do {
        status = file_write(s->fd, s->path, 0, file->data, file->size, k->error);
        repeatable = status && (k->for_jobs || !compaction_only_compresses(&k->picker)) &&
                     !file_truncate(s->fd, s->path, 0, NULL);
    } while (reserve_retry(&loan, repeatable, k->error));
    return status;
}

static vel_status out_store(compaction *k) {
    vel_segment *s = k->out;
    const vel_buffer *file = &k->compressed;
    k->compressed.size = 0;
    out_seal(k);
    vel_status status =
        compressed_write(k->bytes.data, k->bytes.size, s->first, s->salt, &k->compressed);
    if (status) return status;
    s->tail = s->synced = k->bytes.size;
    s->allocated = file->size;
    s->sealed = s->on_disk = true;
    status = file_open(k->e->directory, s->path, O_RDWR | O_CREAT | O_TRUNC, &s->fd, k->error);
    if (!status) segment_opened(s);
    if (!status) status = out_write(k);
    if (!status) status = file_sync(s->fd, s->path, k->error);
    if (!status)
        status =
            compressed_open(s->fd, s->path, file->size, s->kind, s->salt, &s->compressed, k->error);
    if (!status) status = directory_sync(k->e->directory, k->error);
    return status;
}

/* --- replacing the inputs --------------------------------------------------------------------- */

/* Replace list[first, last) with the output, or with nothing if all records were dead. */
static vel_status replace_inputs(compaction *k) {
    vel_engine *e = k->e;
    vel_segment *with = k->ops ? k->out : NULL;
    vel_status status = with ? out_store(k) : VEL_OK;
    k->no_space = status && file_error_is_disk_full(k->error);
    if (!status) status = log_sync_all(&e->log, &e->commit_lock, k->error);
    if (status) return status;
    epoch_wait();
    pthread_mutex_lock(&e->commit_lock);
    if (with && k->stamp_steps != e->stamps.steps) with->cleaned_stamp = 0;
    status = obsolete_add(e, k->first, k->last, with);
    pthread_mutex_unlock(&e->commit_lock);
    if (status) return status;
    k->last = k->first;
    if (with) {
        k->out = NULL;  /* now owned by the log */
        k->last++;
        k->reclaimed -= with->allocated;
        segment_share(with, &e->log.files);
    }
    return obsolete_remove(e, &k->reclaimed, k->error);
}

/* --- a pass ----------------------------------------------------------------------------------- */

static void out_abandon(compaction *k) {
    if (!k->out) return;
    if (k->out->fd >= 0) {
        file_close(k->out->fd);
        file_discard(k->e->directory, k->out->path);
    }
    free(k->out->compressed);
    free(k->out);
    k->out = NULL;
}

static vel_status compact_inputs(compaction *k) {
    vel_engine *e = k->e;
    uint32_t count = k->last - k->first;
    vel_segment **inputs = malloc(count * sizeof *inputs);
    if (!inputs) return VEL_E_NOMEM;
    pthread_mutex_lock(&e->commit_lock);  /* a new segment may reallocate the list */
    memcpy(inputs, e->log.list + k->first, count * sizeof *inputs);
    pthread_mutex_unlock(&e->commit_lock);
    vel_status status = out_begin(k, inputs[0]);
    k->no_space = false;
    for (uint32_t i = 0; !status && i < count; i++) {
        status = copy_segment(k, inputs[i]);
        bool unreadable = status == VEL_E_IO;
        if (unreadable) status = VEL_E_CORRUPT;  /* the pass skips it in the same way */
        if (status != VEL_E_CORRUPT) continue;
        pthread_mutex_lock(&e->commit_lock);
        inputs[i]->corrupt = k->picker.pass;
        inputs[i]->reread_at = unreadable ? clock_monotonic_ns() + REREAD_DELAY : 0;
        pthread_mutex_unlock(&e->commit_lock);
    }
    if (!status) status = replace_inputs(k);
    out_abandon(k);
    free(inputs);
    return status;
}

/* Yield catalog_lock, so that other threads wait for one output rather than for the entire pass. */
static void yield_catalog_lock(vel_engine *e) {
    if (!atomic_get_relaxed(&e->catalog_waiters)) return;
    pthread_mutex_unlock(&e->catalog_lock);
    for (int i = 0; i < YIELD_POLLS && atomic_get_relaxed(&e->catalog_waiters); i++)
        usleep(YIELD_POLL_US);
    pthread_mutex_lock(&e->catalog_lock);
}

/* Only this function changes the list, apart from new segments at its end. It skips a segment that
 * is corrupt or whose output does not fit on the disk, and finally returns the first such error. */
static vel_status compact_pass(compaction *k) {
    vel_engine *e = k->e;
    vel_status status = VEL_OK;
    vel_error skipped = {0};
    /* Do this first, so that a persistent failure here does not roll the log on every attempt. */
    if (e->log.obsolete_bytes) status = obsolete_remove(e, &k->reclaimed, k->error);
    if (status) return status;
    pthread_mutex_lock(&e->commit_lock);
    if (e->jobs_need_space && k->picker.extent == COMPACT_WORTHWHILE) {
        k->picker.extent = COMPACT_ALL;
        k->picker.compress = k->for_jobs = true;  /* their originals may have been compressed */
        e->jobs_need_space = false;
    }
    compaction_hold(&k->picker);
    if (compaction_should_roll(&k->picker)) log_roll(&e->log);
    compaction_pick(&k->picker);
    e->compaction_seq = e->log.seq;
    pthread_mutex_unlock(&e->commit_lock);
    status = log_seal(&e->log, &e->commit_lock, false, k->error);
    int fault = status ? 0 : pause_point(PAUSE_COMPACTION, e->directory->path);
    if (fault) status = file_fail(k->error, fault, e->directory->path, "compact the log");
    if (!status) status = obsolete_remove_dead(&k->picker, &k->reclaimed, k->error);
    for (uint32_t position = 0; !status;) {
        pthread_mutex_lock(&e->commit_lock);
        k->started_stamp = clock_wall_ns();  /* timestamps may be ahead of it, and later rewind */
        /* In a deterministic engine, the next batch may have the last timestamp again. */
        int64_t passed = e->stamps.last - (e->options.deterministic && e->stamps.last);
        if (k->started_stamp > passed) k->started_stamp = passed;
        k->stamp_steps = e->stamps.steps;
        compaction_hold(&k->picker);
        /* Writers may add segments faster than they are rewritten, so leave the newer ones. */
        bool done = position >= e->log.count || e->log.list[position]->base_seq > k->last_seq + 1;
        uint32_t end = done ? position : compaction_inputs_end(&k->picker, position);
        pthread_mutex_unlock(&e->commit_lock);
        if (done) break;
        if (end == position) {
            position++;
            continue;
        }
        k->first = position;
        k->last = end;
        status = compact_inputs(k);
        yield_catalog_lock(e);
        if (k->picker.extent == COMPACT_OLD) break;  /* garbage must not wait for a long pass */
        if (k->no_space && end > position + 1) {
            k->picker.one_input = true;
            status = VEL_OK;
            continue;
        }
        bool corrupt = status == VEL_E_CORRUPT;
        if (corrupt || k->no_space) {
            if (!skipped.status && (corrupt || k->picker.extent != COMPACT_PLAIN))
                skipped = *k->error;
            status = VEL_OK;
        }
        if (!corrupt) position = k->last;  /* else retry without the corrupt segment */
    }
    if (!status && skipped.status) *k->error = skipped;
    return status ? status : skipped.status;
}

/* A segment that was found corrupt, or NULL. Requires commit_lock. */
static const vel_segment *corrupt_segment(const vel_engine *e) {
    engine_requires_lock(e);
    for (uint32_t i = 0; i < e->log.count; i++)
        if (e->log.list[i]->corrupt) return e->log.list[i];
    return NULL;
}

/* Record the result of a pass for stats and health, and update the backoff. */
static void record_pass(const compaction *k, vel_status status) {
    vel_engine *e = k->e;
    char *text = e->compaction_text;
    size_t size = sizeof e->compaction_text;
    pthread_mutex_lock(&e->commit_lock);
    const vel_segment *corrupt = corrupt_segment(e);
    e->compaction_count++;
    e->compaction_reclaimed += k->reclaimed;
    bool helped = k->reclaimed && file_error_is_disk_full(k->error), was_healthy = !*text;
    bool failed = status && status != VEL_E_CLOSED && !helped;
    int64_t delay = 2 * e->compaction_delay;
    if (delay < DELAY_MIN) delay = DELAY_MIN;
    e->compaction_delay = !failed ? 0 : delay < DELAY_MAX ? delay : DELAY_MAX;
    e->compaction_next = clock_monotonic_ns() + e->compaction_delay;
    e->compaction_unfinished = status && status != VEL_E_CLOSED;
    if (e->compaction_unfinished) background_retry_later(e);
    if (e->compaction_unfinished) snprintf(text, size, "%.250s", k->error->what);
    else if (corrupt && corrupt->reread_at)
        snprintf(text, size, "cannot read %.200s", corrupt->path);
    else if (corrupt) snprintf(text, size, "corrupt log data in %.200s", corrupt->path);
    else *text = 0;
    if (was_healthy && *text)
        vel_report(REPORT_WARNING, e->directory->path, "compaction failed: %.250s", text);
    pthread_mutex_unlock(&e->commit_lock);
}

/* The database is healthy without background compression, so only corruption is reported. The
 * backoff of a failed pass for garbage stays in effect. */
static void record_compression(const compaction *k, vel_status status) {
    vel_engine *e = k->e;
    pthread_mutex_lock(&e->commit_lock);
    if (status) e->compression_next = clock_monotonic_ns() + COMPRESS_DELAY;
    bool records = !e->compaction_unfinished && (!status || status == VEL_E_CORRUPT);
    pthread_mutex_unlock(&e->commit_lock);
    if (records) record_pass(k, status);
}

void compaction_retry(vel_engine *e) {
    int64_t now = clock_monotonic_ns();
    bool later = false;
    pthread_mutex_lock(&e->commit_lock);
    for (uint32_t i = 0; i < e->log.count; i++) {
        vel_segment *s = e->log.list[i];
        later |= now < s->reread_at;
        if (!s->reread_at || now < s->reread_at) continue;
        s->corrupt = 0;
        s->reread_at = 0;
        e->compaction_unfinished = true;
    }
    if (e->compaction_unfinished && now >= e->compaction_next) background_wake_compactor(e);
    else later |= e->compaction_unfinished;
    pthread_mutex_unlock(&e->commit_lock);
    if (later) background_retry_later(e);
}

/* Sessions that are too short to finish a pass can leave very many files; merge them right away. */
void compaction_begin(vel_engine *e) {
    uint64_t reclaimed;
    vel_error error;
    if (!e->directory || e->options.read_only) return;
    pthread_mutex_lock(&e->commit_lock);
    bool urgent = compaction_merges(&e->log) > MERGES_AT_OPEN,
         worthwhile = compaction_is_worthwhile(e), merges = compaction_should_merge(e);
    pthread_mutex_unlock(&e->commit_lock);
    /* A failure is recorded for the health check. */
    if (urgent) (void)engine_compact(e, COMPACT_SMALL, &reclaimed, &error);
    else if (worthwhile) background_wake_compactor(e);
    else if (merges) background_request_merge(e);
}

vel_status engine_compact(vel_engine *e, compact_extent extent, uint64_t *reclaimed,
                          vel_error *error) {
    *reclaimed = 0;
    if (!e->directory) return engine_usable(e);
    vel_status status = engine_enter(e);
    if (status) return status;
    compaction k = {.e = e, .picker = {.e = e, .extent = extent}, .error = error};
    k.picker.compress = extent == COMPACT_ALL;
    /* Writers on a full disk wait for such a pass. */
    bool for_garbage = extent != COMPACT_OLD && extent != COMPACT_SMALL;
    error_begin(error);
    pthread_mutex_lock(&e->compaction_lock);
    pthread_mutex_lock(&e->catalog_lock);
    k.picker.pass = e->compaction_count + 1;
    reserve_begin_pass(&e->log.reserve);
    if (for_garbage) background_notify_pass(e, PASS_BEGINS);
    k.last_seq = atomic_get_acquire(&e->log.seq);
    if (atomic_get_relaxed(&e->log.failed)) status = log_refuse(&e->log, error);
    else status = manifest_check_exists(e->directory, error);
    if (!status) status = compact_pass(&k);
    /* The skipped segments may fit in the space that later ones have freed. */
    if (status == VEL_E_IO && file_error_is_disk_full(error) && (int64_t)k.reclaimed > 0 &&
        !atomic_get_relaxed(&e->log.failed))
        status = compact_pass(&k);
    if (!status && k.picker.compress) {
        k.picker.extent = COMPACT_PLAIN;
        status = compact_pass(&k);
    }
    if ((int64_t)k.reclaimed < 0) k.reclaimed = 0;  /* merging alone may cost a few bytes */
    if (extent != COMPACT_OLD) record_pass(&k, status);
    else record_compression(&k, status);
    if (k.for_jobs || extent == COMPACT_ALL) reserve_renew_allowance(&e->log.reserve);
    if (for_garbage) background_notify_pass(e, PASS_ENDS);
    pthread_mutex_unlock(&e->catalog_lock);
    pthread_mutex_unlock(&e->compaction_lock);
    background_wake_flusher(e);  /* the runs and the run manifest need a checkpoint */
    buffer_free(&k.bytes);
    buffer_free(&k.compressed);
    buffer_free(&k.input);
    *reclaimed = k.reclaimed;
    engine_leave(e);
    return status;
}
