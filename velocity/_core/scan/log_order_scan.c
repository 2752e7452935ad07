/* log_order_scan.c: see log_order_scan.h. */
#include "scan/log_order_scan.h"

#include "db/work.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "log/compressed.h"

#define CHUNK_MAX ((uint64_t)1 << 20)  /* bytes read at a time */
#define SPARSE_CHUNK_MAX ((size_t)64 << 10)
#define GAP_MAX ((uint64_t)16 << 10)   /* largest gap between documents that is read through */

vel_status log_scan_open(vel_log_scan *s, vel_engine *e, vel_collection *c, bool locked,
                         vel_error *error) {
    *s = (vel_log_scan){.e = e, .c = c, .locked = locked, .end = TABLE_TAGS, .error = error};
    if (!(s->slots = malloc(TABLE_WALK_MIN * sizeof *s->slots))) return VEL_E_NOMEM;
    return locked ? partitions_fault_in_all(e, c, error) : VEL_OK;
}

/* Unpin the documents of the previous slice, and fault in and pin those of the next. */
static vel_status pin_next_slice(vel_log_scan *s, size_t count) {
    if (s->held) partitions_unpin(s->c);
    s->held = true;
    return partitions_pin(s->e, s->c, s->cursor, count, &s->end, s->error);
}

static bool slice_has_more(const vel_log_scan *s) { return log_scan_reached(s) < s->end; }

void log_scan_close(vel_log_scan *s) {
    if (s->held) partitions_unpin(s->c);
    free(s->slots);
    buffer_free(&s->pointers);
    buffer_free(&s->chunk);
}

static vel_status add_pointer(vel_log_scan *s, uint64_t header) {
    vel_status status = buffer_reserve(&s->pointers, sizeof(radix_item));
    if (status) return status;
    radix_item pointer = {header & BLOCK_ADDRESS, header};
    memcpy(s->pointers.data + s->pointers.size, &pointer, sizeof pointer);
    s->pointers.size += sizeof pointer;
    return VEL_OK;
}

/* Visit the in-memory documents of one slice of the table, and collect pointers to the rest. */
static vel_status visit_memory(vel_log_scan *s, size_t *found, log_scan_visit visit,
                               void *context) {
    vel_engine *e = s->e;
    size_t count = partitions_walk(s->c, &s->cursor, s->end, s->slots, &s->done);
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        if (i + 16 < count) {
            const uint8_t *ahead = slab_at(&e->slab, table_slot_ref(s->slots[i + 16]));
            __builtin_prefetch(ahead);
            __builtin_prefetch(ahead + 64);
            __builtin_prefetch(ahead + 128);
        }
        const uint8_t *block = slab_at(&e->slab, table_slot_ref(s->slots[i]));
        uint64_t header = e->directory ? block_header(block) : 0;
        if (block_is_cold(e, block)) status = add_pointer(s, header);
        else status = visit(context, block_record(e, block), header);
    }
    work_examine(count);
    *found += count;
    return status;
}

/* Verify and visit a document whose operation has been read. `at` is its offset in the segment. */
static vel_status visit_op(vel_log_scan *s, const vel_segment *segment, uint64_t at,
                           const uint8_t *op, size_t got, uint64_t header, log_scan_visit visit,
                           void *context) {
    size_t size = got >= OP_HEADER_SIZE ? load_u32(op) : 0;
    vel_status status = logged_put_check(segment, at, op, size, size && size <= got, s->error);
    return status ? status : visit(context, op + OP_HEADER_SIZE, header);
}

/* Visit as many of the leading pointers as one chunk of the segment covers. Returns their
 * number. */
static size_t visit_dense(vel_log_scan *s, vel_segment *segment, const radix_item *pointers,
                          size_t count, log_scan_visit visit, void *context, vel_status *status) {
    uint64_t start = pointers[0].key, end = 0;
    size_t got = 0, n = 0;
    while (n < count && log_segment(&s->e->log, pointers[n].key) == segment) {
        uint64_t at = (pointers[n].key - start) * 8, size = block_bytes(pointers[n].value);
        if (n && (at > end + GAP_MAX || at + size > CHUNK_MAX)) break;
        end = at + size;
        n++;
    }
    uint64_t from = (start - segment->first) * 8;
    *status = buffer_reserve(&s->chunk, end);
    if (!*status) *status = segment_read(segment, from, s->chunk.data, end, &got, s->error);
    for (size_t i = 0; i < n && !*status; i++) {
        uint64_t at = (pointers[i].key - start) * 8;
        *status = visit_op(s, segment, from + at, s->chunk.data + at, got > at ? got - at : 0,
                           pointers[i].value, visit, context);
    }
    return n;
}

/* Bytes to read from a SEGMENT_SPARSE: through the last of the closely spaced pointers. This is an
 * upper bound, because log addresses also count the address gaps. */
static size_t sparse_size(const radix_item *pointers, size_t count) {
    uint64_t size = block_bytes(pointers[0].value);
    for (size_t n = 1; n < count; n++) {
        uint64_t at = (pointers[n].key - pointers[0].key) * 8,
                 end = at + block_bytes(pointers[n].value);
        if (at > size + COMPRESSED_BLOCK || end > SPARSE_CHUNK_MAX) break;
        size = end;
    }
    return size;
}

/* visit_dense for a SEGMENT_SPARSE, where operations are located by walking the chunk. */
static size_t visit_sparse(vel_log_scan *s, vel_segment *segment, const radix_item *pointers,
                           size_t count, log_scan_visit visit, void *context, vel_status *status) {
    uint64_t from, at = 0, address = pointers[0].key;
    size_t got, n = 0, size = sparse_size(pointers, count);
    *status = buffer_reserve(&s->chunk, size);
    if (!*status)
        *status = segment_read_op(segment, address, s->chunk.data, size, &got, &from, s->error);
    while (!*status && n < count && at + OP_HEADER_SIZE <= got) {
        segment_op op;
        const uint8_t *p = s->chunk.data + at;
        op_view(p, &op);
        if (n) address += op.gap;
        if (n && (op.size < OP_SIZE_MIN || op.size > got - at)) break;
        if (address == pointers[n].key) {
            *status =
                visit_op(s, segment, from + at, p, got - at, pointers[n].value, visit, context);
            n++;
        }
        address += op_extent(&op);
        at += op.size;
    }
    if (!n && !*status)
        *status = logged_put_check(segment, from, s->chunk.data, 0, false, s->error);
    return n;
}

static vel_status sort_pointers(vel_log_scan *s) {
    size_t count = s->pointers.size / sizeof(radix_item);
    vel_status status = buffer_reserve(&s->pointers, s->pointers.size);
    if (status) return status;
    radix_item *pointers = (radix_item *)(void *)s->pointers.data;
    radix_sort(pointers, pointers + count, count);
    s->at = 0;
    return VEL_OK;
}

bool log_scan_ended(const vel_log_scan *s) {
    return s->at == s->pointers.size / sizeof(radix_item);
}

vel_status log_scan_chunk(vel_log_scan *s, log_scan_visit visit, void *context) {
    const radix_item *pointers = (const radix_item *)(const void *)s->pointers.data + s->at;
    size_t count = s->pointers.size / sizeof(radix_item) - s->at;
    vel_segment *segment = log_segment(&s->e->log, pointers->key);
    vel_status status = VEL_OK;
    s->chunk.size = 0;
    s->at += (segment->kind == SEGMENT_SPARSE ? visit_sparse : visit_dense)(
        s, segment, pointers, count, visit, context, &status);
    /* The segment files of a dropped collection may already be removed. */
    if (status == VEL_E_CORRUPT && atomic_get_acquire(&s->c->dropped)) return VEL_NOT_FOUND;
    return status;
}

static vel_status visit_nothing(void *context, const uint8_t *record, uint64_t header) {
    return VEL_OK;
}

vel_status log_scan_collect(vel_log_scan *s, size_t count) {
    vel_status status = pin_next_slice(s, count);
    s->pointers.size = 0;
    while (slice_has_more(s) && !status && s->pointers.size < count * sizeof(radix_item)) {
        size_t found = 0;
        epoch_slot *slot = epoch_pin_take();
        status = engine_readable(s->e, s->c);
        if (!status) status = visit_memory(s, &found, visit_nothing, NULL);
        epoch_pin_give(slot);
    }
    return status ? status : sort_pointers(s);
}

vel_status log_scan_next(vel_log_scan *s, size_t count, log_scan_visit visit, void *context) {
    vel_status status = s->locked ? VEL_OK : pin_next_slice(s, count);
    epoch_slot *slot = s->locked ? NULL : epoch_pin_take();
    if (!status && slot) status = engine_readable(s->e, s->c);
    s->pointers.size = 0;
    for (size_t found = 0; found < count && slice_has_more(s) && !status;)
        status = visit_memory(s, &found, visit, context);
    if (!status) status = sort_pointers(s);
    while (!status && !log_scan_ended(s)) status = log_scan_chunk(s, visit, context);
    if (slot) epoch_pin_give(slot);
    return status;
}
