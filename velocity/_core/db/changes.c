/* changes.c: feed readers, and reading changes from the log. See changes.h. */
#include "db/changes.h"

#include "db/engine.h"
#include "db/watchers.h"
#include "db/yield.h"
#include "log/pins.h"

/* The segment that contains frame `seq`, if the log has every frame from there on as originally
 * written. Otherwise returns NULL and sets *floor. Requires commit_lock. */
static vel_segment *find_segment(const vel_log *log, uint64_t seq, uint64_t *floor) {
    log_requires_lock(log);
    uint64_t next = log->seq + 1;
    for (uint32_t i = log->count; i-- > 0;) {
        vel_segment *s = log->list[i];
        if (s->kind != SEGMENT_LOG || s->last_seq + 1 != next) break;
        if (s->base_seq <= seq) return s;
        next = s->base_seq;
    }
    *floor = next - 1;
    return NULL;
}

/* --- readers -------------------------------------------------------------------------------- */

static vel_status open_locked(vel_changes *r, uint64_t since, uint32_t position, uint64_t *floor,
                              uint64_t *newest) {
    vel_engine *e = r->engine;
    vel_status status = engine_usable(e);
    if (status) return status;
    changes_trim(e);
    if (!e->directory && !e->ring.data && (status = ring_open(&e->ring, e))) return status;
    *newest = e->log.seq;
    *floor = e->directory ? 0 : e->ring.floor;
    if (since == CHANGES_NOW) {
        since = visible_seq(e);
    } else {
        bool lost = since > e->log.seq;  /* a power failure lost frames that the caller saw */
        if (position != UINT32_MAX && since) {  /* resuming within a batch: read it again */
            r->skip = position + 1;
            since--;
        }
        if (lost || since < *floor) status = VEL_NOT_FOUND;
        if (!status && e->directory && since < e->log.seq &&
            !find_segment(&e->log, since + 1, floor))
            status = VEL_NOT_FOUND;
        if (status) return status;
    }
    change_place start = since == e->log.seq ? changes_end(e)
                                             : (change_place){.seq = since, .at = e->ring.head};
    r->seq = start.seq;
    r->segment = start.segment;
    r->at = start.at;
    watchers_add(r);
    return VEL_OK;
}

vel_status changes_open(vel_changes *r, vel_engine *e, vel_collection *c, vel_collection *subject,
                        uint64_t since, uint32_t position, call_mode mode, uint64_t *floor,
                        uint64_t *newest) {
    *r = (vel_changes){.engine = e, .collection = c, .subject = subject};
    if (mode == MODE_BLOCKING) commit_lock_take(&e->commit_lock);
    else if (!commit_lock_try(&e->commit_lock)) return VEL_BUSY;
    vel_status status = open_locked(r, since, position, floor, newest);
    if (status) changes_trim(e);
    commit_lock_release(&e->commit_lock);
    return status;
}

void changes_close(vel_changes *r) {
    vel_engine *e = r->engine;
    buffer_free(&r->window);
    if (engine_is_inherited(e)) return;  /* the locks still have the parent's state */
    watchers_remove(r);
    if (e->directory || !commit_lock_try(&e->commit_lock)) return;
    changes_trim(e);
    commit_lock_release(&e->commit_lock);
}

bool changes_are_read(vel_engine *e, const vel_collection *c) {
    engine_requires_mutex(e);
    return atomic_get_relaxed(&c->watchers.readers) || atomic_get_relaxed(&e->readers_of_all);
}

void changes_trim(vel_engine *e) {
    engine_requires_lock(e);
    if (!atomic_get_relaxed(&e->changes)) ring_close(&e->ring, e);
}

void changes_pass(vel_changes *r) {
    if (r->left) r->at = r->next_frame;
    r->left = r->position = r->skip = 0;
    atomic_set_release(&r->seq, r->seq + 1);
}

/* The lowest position of a reader or a pin that is at least `reach`; UINT64_MAX: none. */
static uint64_t lowest_position(const vel_engine *e, uint64_t reach, bool with_weak) {
    engine_requires_lock(e);
    uint64_t held = e->options.read_only ? UINT64_MAX : pins_lowest(e->directory, reach);
    pthread_mutex_t *lock = (pthread_mutex_t *)&e->watch_lock;
    leaf_lock(lock);
    for (const vel_changes *r = e->changes; r; r = r->next) {
        if (atomic_get_relaxed(&r->stopped)) continue;  /* it will read nothing more */
        if (!with_weak && atomic_get_relaxed(&r->weak)) continue;
        uint64_t seq = r->skips ? r->resume.seq : atomic_get_acquire(&r->seq);
        if (seq >= reach && seq < held) held = seq;
    }
    pthread_mutex_unlock(lock);
    return held;
}

uint64_t changes_held(const vel_engine *e, bool with_weak) {
    engine_requires_lock(e);
    const vel_log *log = &e->log;
    uint64_t bytes = 0, reach = log->seq;
    for (uint32_t i = log->count; i-- > 0;) {
        if ((bytes += log->list[i]->tail) > CHANGES_HELD_MAX) break;
        reach = log->list[i]->base_seq - 1;
    }
    return lowest_position(e, reach, with_weak);
}

uint64_t changes_unread(const vel_engine *e, bool with_weak) {
    engine_requires_lock(e);
    return lowest_position(e, 0, with_weak);
}

/* --- reading the log -------------------------------------------------------------------------- */

/* One call's view of a segment. */
typedef struct {
    vel_changes *r;
    vel_segment *segment;
    uint64_t tail, last_seq;  /* of the segment, at the time of the lookup */
    uint64_t limit;     /* last sequence number that may be returned */
    uint64_t from;      /* offset of the window's first byte */
    uint64_t checked;   /* offset up to which the window's operations are verified */
    vel_buffer *out;
    size_t *count;
    vel_error *error;
} change_scan;

static vel_status scan_corrupt(const change_scan *k, const char *why) {
    return vel_fail(k->error, VEL_E_CORRUPT, 0, k->segment->path, k->r->at,
                    "corrupt log data: %s", why);
}

/* Ensure that the window holds at least `size` bytes starting at r->at. */
static vel_status window_fill(change_scan *k, uint64_t size) {
    vel_changes *r = k->r;
    if (r->at >= k->from && r->at + size <= k->from + r->window.size) return VEL_OK;
    if (size > k->tail - r->at) return scan_corrupt(k, "a frame extends past the segment's end");
    uint64_t length = size > CHANGES_WINDOW ? size : CHANGES_WINDOW;
    if (length > k->tail - r->at) length = k->tail - r->at;
    r->window.size = 0;
    vel_status status = buffer_reserve(&r->window, length);
    size_t got = 0;
    if (!status)
        status = segment_read(k->segment, r->at, r->window.data, length, &got,
                           k->error);
    if (!status && got < size) return scan_corrupt(k, "the file is truncated");
    if (status) return status;
    k->from = r->at;
    r->window.size = got;
    return VEL_OK;
}

static const uint8_t *window_at(const change_scan *k) {
    return k->r->window.data + (k->r->at - k->from);
}

/* Start frame seq + 1, or skip an earlier frame. A frame that fits in the window is verified as a
 * whole; in a larger one, each operation is verified by its own checksum. */
static vel_status frame_begin(change_scan *k) {
    vel_changes *r = k->r;
    vel_status status = window_fill(k, FRAME_HEADER_SIZE);
    if (status) return status;
    const uint8_t *p = window_at(k);
    uint64_t length = load_u32(p), seq = load_u64(p + 8);
    uint64_t available = k->from + r->window.size - r->at;
    segment_frame frame;
    const char *why;
    if (length < FRAME_HEADER_SIZE || length % 8 || length > k->tail - r->at)
        return scan_corrupt(k, "invalid frame length");
    if (seq <= r->seq) {
        r->at += length;
        return VEL_OK;
    }
    r->next_frame = r->at + length;
    if (length <= available) {
        if (frame_read(p, length, 0, k->segment->salt, &frame, &why)) return scan_corrupt(k, why);
        k->checked = r->next_frame;
    }
    if (seq != r->seq + 1) return scan_corrupt(k, "unexpected sequence number");
    r->left = load_u32(p + 16);
    r->position = 0;
    r->at += FRAME_HEADER_SIZE;
    if (!r->left) return scan_corrupt(k, "a frame has no operations");
    return VEL_OK;
}

static vel_status item_add(change_scan *k, const segment_op *op) {
    vel_changes *r = k->r;
    if (r->collection && op->collection != r->collection->id) return VEL_OK;
    if (op->kind == OP_DEFINE || r->position < r->skip) return VEL_OK;
    uint32_t size = record_size(op->payload);
    change_item item = {r->seq + 1, r->position, size, op->collection, op->kind == OP_DELETE};
    vel_status status = buffer_reserve(k->out, sizeof item + vel_align8(size));
    if (status) return status;
    memcpy(k->out->data + k->out->size, &item, sizeof item);
    memcpy(k->out->data + k->out->size + sizeof item, op->payload, op->payload_size);
    k->out->size += sizeof item + op->payload_size;
    ++*k->count;
    return VEL_OK;
}

static vel_status op_next(change_scan *k) {
    vel_changes *r = k->r;
    segment_op op;
    const char *why;
    vel_status status = window_fill(k, OP_HEADER_SIZE);
    if (!status) {
        uint32_t size = load_u32(window_at(k));
        if (size < OP_SIZE_MIN || size > OP_SIZE_MAX)
            return scan_corrupt(k, "invalid operation size");
        status = window_fill(k, size);
    }
    if (status) return status;
    const uint8_t *p = window_at(k);
    if (r->at < k->checked) op_view(p, &op);
    else if (op_read(p, p + load_u32(p), k->segment->salt, &op, &why)) return scan_corrupt(k, why);
    if ((status = item_add(k, &op))) return status;
    r->at += op.size;
    r->position++;
    if (--r->left == 0) changes_pass(r);
    return VEL_OK;
}

/* Read from one segment until its end, the limit, or a full batch. Requires: pinned. */
static vel_status scan_segment(change_scan *k) {
    vel_changes *r = k->r;
    vel_status status = VEL_OK;
    r->window.size = 0;
    while (!status && *k->count < CHANGES_BATCH && k->out->size < CHANGES_WINDOW) {
        if (!r->left) {
            if (r->seq >= k->limit) break;
            if (r->seq == k->last_seq) break;
            status = frame_begin(k);
        }
        if (!status && r->left) status = op_next(k);
    }
    if (r->window.capacity > 4 * CHANGES_WINDOW) buffer_free(&r->window);
    return status;
}

/* A batch's changes are delivered once it has ended. */
static void lock_for_reading(const vel_changes *r) {
    if (r->collection) interleave_collection(r->engine, r->collection);
    else commit_lock_take(&r->engine->commit_lock);
}

/* Look up the segment of frame seq + 1 and take an epoch pin. Returns VEL_END if that frame does
 * not exist yet. */
static vel_status scan_begin(change_scan *k, epoch_slot **slot) {
    vel_changes *r = k->r;
    vel_engine *e = r->engine;
    uint64_t floor;
    lock_for_reading(r);
    vel_status status = engine_usable(e);
    k->limit = visible_seq(e);
    if (!status && (watchers_skip(r) || r->seq >= k->limit)) status = VEL_END;
    if (!status && !(k->segment = find_segment(&e->log, r->seq + 1, &floor)))
        status = VEL_NOT_FOUND;
    if (!status) {
        k->tail = k->segment->tail;
        k->last_seq = k->segment->last_seq;
        *slot = epoch_pin_take();  /* keeps the segment open until the pin is released */
    }
    commit_lock_release(&e->commit_lock);
    if (!status && k->segment->id != r->segment) {
        vel_assert(!r->left);
        r->segment = k->segment->id;
        r->at = SEGMENT_HEADER_SIZE;
    }
    return status;
}

static vel_status read_log(vel_changes *r, vel_buffer *out, size_t *count, vel_error *error) {
    vel_status status = VEL_OK;
    while (!status && !*count && !atomic_get_relaxed(&r->stopped)) {
        change_scan k = {.r = r, .out = out, .count = count, .error = error};
        epoch_slot *slot;
        if ((status = scan_begin(&k, &slot))) break;
        status = scan_segment(&k);
        epoch_pin_give(slot);
    }
    return status == VEL_END ? VEL_OK : status;
}

vel_status changes_read(vel_changes *r, vel_buffer *out, size_t *count, vel_error *error) {
    vel_engine *e = r->engine;
    out->size = *count = 0;
    vel_status status = engine_enter(e);
    if (status) return status;
    error_begin(error);
    if (e->directory) {
        status = read_log(r, out, count, error);
    } else {
        lock_for_reading(r);
        if (!watchers_skip(r)) status = ring_read(&e->ring, r, out, count);
        commit_lock_release(&e->commit_lock);
    }
    if (!status) watchers_try_idle(r);
    engine_leave(e);
    return status;
}
