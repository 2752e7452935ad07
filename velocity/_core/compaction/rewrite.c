/* rewrite.c: see rewrite.h.
 *
 * An input is read once. The records that may be needed are copied to the output, and those that
 * the keydirs then show to be dead are removed from it. */
#include "compaction/rewrite.h"

#include "base/random.h"
#include "compaction/liveness.h"
#include "db/catalog.h"
#include "write/throttle.h"

#include <fcntl.h>

#define OPS_BEGIN (SEGMENT_HEADER_SIZE + FRAME_HEADER_SIZE)

typedef struct {
    vel_engine *e;
    const space_plan *plan;
    vel_segment *out;
    vel_buffer bytes;   /* the output */
    uint64_t next;      /* the address after its last operation */
    struct { uint64_t size, next; uint32_t ops; } sealed;  /* the part that is final */
    vel_error *error;
} rewrite;

static vel_segment *input_at(vel_engine *e, uint32_t position) {
    commit_lock_take(&e->commit_lock);  /* a new segment may reallocate the list */
    vel_segment *s = e->log.list[position];
    commit_lock_release(&e->commit_lock);
    return s;
}

/* Append an operation without a checksum. Requires: space for it and OP_SIZE_MIN more. */
static void append(rewrite *w, const segment_op *op, uint64_t address) {
    uint64_t gap = address - w->next;
    if (gap > OP_GAP_MAX) {
        op_write_skip(w->bytes.data + w->bytes.size, gap);
        w->bytes.size += OP_SIZE_MIN;
        gap = 0;
    }
    uint8_t *to = w->bytes.data + w->bytes.size;
    if (to + OP_HEADER_SIZE != op->payload) memmove(to, op->payload - OP_HEADER_SIZE, op->size);
    op_set_gap(to, (uint32_t)gap);
    w->bytes.size += op->size;
    w->next = address + op->size / 8;
}

/* An OP_DEFINE is never needed: the manifest that lists the output has all field names. */
static vel_status append_group(rewrite *w, const op_group *group, liveness *puts) {
    bool may_be_live[OP_GROUP_MAX];
    vel_status status = liveness_add(puts, group, may_be_live);
    for (uint32_t i = 0; !status && i < group->count; i++) {
        const segment_op *op = &group->ops[i];
        bool is_needed_delete = op->kind == OP_DELETE && catalog_by_id(w->e, op->collection) &&
                                record_stamp(op->payload) > w->plan->clean_until;
        if (!may_be_live[i] && !is_needed_delete) continue;
        status = buffer_reserve(&w->bytes, (uint64_t)op->size + OP_SIZE_MIN);
        if (!status) append(w, op, group->addresses[i]);
    }
    return status;
}

/* Remove the dead puts after the sealed part. This works in place: a new OP_SKIP follows a removed
 * operation, which is at least as large. */
static void remove_dead(rewrite *w, const liveness *puts) {
    uint64_t offset = w->sealed.size, next = w->sealed.next, end = w->bytes.size;
    size_t number = 0;
    w->bytes.size = offset;
    w->next = next;
    for (segment_op op; offset < end; offset += op.size) {
        op_view(w->bytes.data + offset, &op);
        uint64_t address = op_address(SEGMENT_SPARSE, 0, &op, &next);
        if (op.kind == OP_DELETE || (op.kind == OP_PUT && liveness_is_live(puts, number++)))
            append(w, &op, address);
    }
}

static void seal_operations(rewrite *w) {
    vel_segment *s = w->out;
    uint64_t offset = w->sealed.size;
    w->sealed.size = w->bytes.size;
    w->sealed.next = w->next;
    for (segment_op op; offset < w->bytes.size; offset += op.size) {
        op_reseal(w->bytes.data + offset, s->salt);
        op_view(w->bytes.data + offset, &op);
        w->sealed.ops++;
        if (op.kind == OP_SKIP) continue;
        if (op.kind == OP_PUT) s->put_bytes += class_size(size_class(op.size));
        else s->tombstone_bytes += op.size;
        if (record_stamp(op.payload) > s->max_stamp) s->max_stamp = record_stamp(op.payload);
    }
}

static vel_status copy_input(rewrite *w, vel_segment *input) {
    segment_reader reader = segment_reader_of(input);
    liveness puts = {.e = w->e};
    op_group group;
    vel_status status = VEL_OK;
    while (!status && !(status = segment_reader_next(&reader, &group, w->error))) {
        throttle_note_progress(w->e);
        status = atomic_get_relaxed(&w->e->closing) ? VEL_E_CLOSED : append_group(w, &group, &puts);
        if (liveness_forget_resolved(&puts)) seal_operations(w);  /* while they are cached */
    }
    if (status == VEL_END) status = liveness_resolve(&puts, w->error);
    if (!status) remove_dead(w, &puts);
    if (!status) seal_operations(w);
    if (reader.seq) w->out->last_seq = reader.seq;
    liveness_free(&puts);
    segment_reader_close(&reader);
    return status;
}

static vel_status output_begin(rewrite *w) {
    const vel_segment *first = input_at(w->e, w->plan->first);
    vel_segment *s = w->out;
    s->fd = -1;
    s->kind = SEGMENT_SPARSE;
    s->base_seq = first->base_seq;
    s->first = w->next = w->sealed.next = first->first;
    vel_status status = random_bytes(&s->salt, sizeof s->salt, w->error);
    s->salt = w->plan->compress ? s->salt | 1 : s->salt & ~SALT_COMPRESSED;
    if (!status) status = buffer_reserve(&w->bytes, OPS_BEGIN);
    if (!status) w->bytes.size = w->sealed.size = OPS_BEGIN;
    return status;
}

/* Turn the output into the contents of its file, with a single frame. */
static vel_status output_end(rewrite *w) {
    vel_log *log = &w->e->log;
    vel_segment *s = w->out;
    s->id = log_take_id(log, &w->e->commit_lock);
    segment_name(s->path, sizeof s->path, log->directory, s->id, "seg");
    segment_header h = {s->id, s->base_seq, atomic_get_relaxed(&log->durable_seq), s->salt,
                        s->kind, s->first};
    segment_header_write(w->bytes.data, &h);
    s->tail = s->synced = w->bytes.size;
    frame_seal(w->bytes.data + SEGMENT_HEADER_SIZE, (uint32_t)(s->tail - SEGMENT_HEADER_SIZE),
               s->last_seq, w->sealed.ops, 0, s->salt);
    vel_status status = compressed_convert(&w->bytes, s->first, s->salt, w->plan->compress);
    s->allocated = w->bytes.size;
    return status;
}

static vel_status output_write(rewrite *w, bool borrows) {
    const vel_segment *s = w->out;
    reserve_loan loan = {.reserve = &w->e->log.reserve, .size = s->allocated};
    vel_status status;
    bool repeatable;
    do {
        status = file_write(s->fd, s->path, 0, w->bytes.data, s->allocated, w->error);
        repeatable = status && borrows && !file_truncate(s->fd, s->path, 0, NULL);
    } while (reserve_retry(&loan, repeatable, w->error));
    return status;
}

static vel_status output_store(rewrite *w, bool borrows) {
    const vel_directory *directory = w->e->directory;
    vel_segment *s = w->out;
    vel_error *error = w->error;
    vel_status status = file_open(directory, s->path, O_RDWR | O_CREAT | O_TRUNC, &s->fd, error);
    if (status) return status;
    segment_opened(s);
    s->sealed = s->on_disk = true;
    status = output_write(w, borrows);
    if (!status) status = file_sync(s->fd, s->path, error);
    if (status) return status;
    status = compressed_open(s->fd, s->path, s->allocated, s->kind, s->salt, &s->compressed, error);
    return status ? status : directory_sync(directory, error);
}

vel_status rewrite_segments(vel_engine *e, const space_plan *plan, bool borrows,
                            rewrite_result *result, vel_error *error) {
    rewrite w = {.e = e, .plan = plan, .out = calloc(1, sizeof *w.out), .error = error};
    *result = (rewrite_result){0};
    if (!w.out) return VEL_E_NOMEM;
    w.bytes = e->compaction_buffer;
    w.bytes.size = 0;
    vel_status status = output_begin(&w);
    for (uint32_t i = plan->first; !status && i < plan->end; i++) {
        vel_segment *input = input_at(e, i);
        status = copy_input(&w, input);
        if (status == VEL_E_IO || status == VEL_E_CORRUPT) result->invalid = input;
    }
    if (!status && w.sealed.ops) status = output_end(&w);
    if (!status && w.sealed.ops) status = output_store(&w, borrows);
    if (!status && w.sealed.ops) result->output = w.out;
    else log_segment_drop(&e->log, w.out);
    e->compaction_buffer = w.bytes;
    return status;
}
