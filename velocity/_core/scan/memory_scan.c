/* memory_scan.c: see memory_scan.h. */
#include "scan/memory_scan.h"

#include "base/limits.h"
#include "db/block.h"
#include "db/work.h"
#include "keydir/read.h"
#include "snapshot/view_read.h"

/* Slices are sized so that the whole bitmap is read only a few times, while blocks retired during a
 * slice wait only tens of milliseconds to be reclaimed. */
#define SLICE_MIN ((size_t)1 << 20)
#define SLICES_MAX 8
#define RETAINED_MAX ((size_t)8 << 20)  /* bytes of copies that end a slice */
#define BATCH 512                  /* records taken from the bitmap at a time */

void memory_marks_free(memory_marks *m) {
    free(m->bits);
    buffer_free(&m->retained);
    *m = (memory_marks){0};
}

/* The bitmap has one bit for every possible slab reference, whether or not it is a document. */
static vel_status grow_bits(memory_marks *m, vel_ref ref) {
    size_t words = (ref >> SLAB_REF_REGION_SHIFT << SLAB_REF_REGION_SHIFT) / 64 +
                   ((size_t)1 << SLAB_REF_REGION_SHIFT) / 64;
    if (array_resize(m->bits, m->words, words)) return VEL_E_NOMEM;
    memset(m->bits + m->words, 0, (words - m->words) * sizeof *m->bits);
    m->words = words;
    return VEL_OK;
}

static vel_status copy_version(memory_marks *m, const vel_version *version, vel_error *error) {
    vel_buffer cold = {0};
    const uint8_t *record;
    vel_status status = version_record(version, MODE_BLOCKING, &cold, &record, error);
    if (!status) status = record_append(&m->retained, record);
    buffer_free(&cold);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

/* Copy all versions, and remove the slots of the records that they replace. */
static vel_status replace_slots(memory_marks *m, view_tags *t, uint64_t *slots, size_t *count,
                                vel_error *error) {
    const vel_engine *e = t->entered->snapshot->e;
    const vel_version *version;
    vel_status status = VEL_OK;
    size_t kept = 0;
    for (size_t i = 0; i < *count && !status; i++) {
        uint64_t tag = slots[i] >> SLAB_REF_BITS;
        const uint8_t *record = block_record(e, slab_at(&e->slab, table_slot_ref(slots[i])));
        version = view_tags_may_have(t, tag) ? view_tags_take(t, tag, record) : NULL;
        if (version) status = copy_version(m, version, error);
        else slots[kept++] = slots[i];
    }
    while (!status && (version = view_tags_take_next(t))) status = copy_version(m, version, error);
    *count = kept;
    return status;
}

vel_status memory_mark(const vel_engine *e, const vel_collection *c, memory_marks *m,
                       vel_walk *walk, size_t *count, vel_error *error) {
    uint64_t slots[TABLE_WALK_MIN];
    size_t target = collection_count(c) / SLICES_MAX;
    if (target < SLICE_MIN) target = SLICE_MIN;
    *count = 0;
    m->retained.size = 0;
    while (!walk->done && *count < target && m->retained.size < RETAINED_MAX) {
        uint64_t from = walk_reached(walk), cursor = walk->cursor;
        bool done;
        size_t found = table_walk(&c->table, &cursor, slots, TABLE_WALK_MIN, &done);
        if (engine_evicts_to_log(e)) break;  /* it has just outgrown its memory */
        walk->cursor = cursor;
        walk->done = done;
        view_tags t;
        vel_status status = view_tags_open(&t, walk->view, from, walk_reached(walk), error);
        if (!status && t.count) status = replace_slots(m, &t, slots, &found, error);
        *count += found + t.count;
        view_tags_close(&t);
        if (status) return status;
        for (size_t i = 0; i < found; i++) {
            vel_ref ref = table_slot_ref(slots[i]);
            if (vel_unlikely(ref / 64 >= m->words) && grow_bits(m, ref)) return VEL_E_NOMEM;
            m->bits[ref / 64] |= (uint64_t)1 << ref % 64;
        }
        work_examine(found);
    }
    return view_stamp(walk->view, &m->stamp, error);
}

/* Visit the records that the view has. */
static vel_status visit_batch(const memory_marks *m, const uint8_t **records, size_t count,
                              records_visit visit, void *context) {
    size_t kept = m->stamp == INT64_MAX ? count : 0;
    for (size_t i = kept; i < count; i++) {
        memory_prefetch(records, i, count);
        records[kept] = records[i];
        kept += record_stamp(records[i]) <= m->stamp;
    }
    return limits_check() ? VEL_E_STOPPED : visit(context, records, kept);
}

vel_status memory_read(const vel_engine *e, memory_marks *m, records_visit visit, void *context) {
    const uint8_t *records[BATCH + 64];
    size_t count = 0;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < m->words && !status; i++) {
        uint64_t word = m->bits[i];
        if (!word) continue;
        m->bits[i] = 0;
        for (; word; word &= word - 1) {
            vel_ref ref = i * 64 + (unsigned)__builtin_ctzll(word);
            records[count++] = block_record(e, slab_at(&e->slab, ref));
        }
        if (count < BATCH) continue;
        status = visit_batch(m, records, count, visit, context);
        count = 0;
    }
    for (size_t at = 0; at < m->retained.size && !status;) {
        records[count] = m->retained.data + at;
        at += vel_align8(record_size(records[count]));
        if (++count < BATCH) continue;
        status = visit_batch(m, records, count, visit, context);
        count = 0;
    }
    return status ? status : visit_batch(m, records, count, visit, context);
}

typedef struct { vel_engine *e; record_visit visit; void *context; int64_t now; } visitor;

static vel_status visit_each(void *context, const uint8_t **records, size_t count) {
    const visitor *v = context;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        memory_prefetch(records, i, count);
        int64_t expiry = record_expiry(records[i]);
        if (!expiry || expiry > v->now) status = v->visit(v->context, v->e, records[i]);
    }
    return status;
}

vel_status memory_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error) {
    vel_status status = VEL_OK;
    if (!memory_order_is_faster(e, c, walk)) {
        int64_t end = clock_monotonic_ns() + LIMITS_STEP_NS;
        while (!walk->done && !status && clock_monotonic_ns() < end)
            if (!(status = limits_check()))
                status = engine_visit_next(e, c, walk, visit, context, error);
        return status;
    }
    visitor v = {e, visit, context, walk_time(e, walk)};
    memory_marks marks = {0};
    size_t count;
    epoch_slot *slot = epoch_pin_take();
    status = engine_readable(e, c);
    if (!status) status = memory_mark(e, c, &marks, walk, &count, error);
    if (!status) status = memory_read(e, &marks, visit_each, &v);
    epoch_pin_give(slot);
    memory_marks_free(&marks);
    return status;
}
