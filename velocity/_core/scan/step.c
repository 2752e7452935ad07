/* step.c: see step.h. */
#include "scan/step.h"

#include "db/work.h"
#include "keydir/partition.h"

#define PREFETCH_RECORDS 16   /* prefetch distance */

void step_free(walk_step *s) {
    buffer_free(&s->slots);
    buffer_free(&s->listed);
    buffer_free(&s->selected);
    buffer_free(&s->cold);
}

vel_status step_visit_live(void *context, const uint8_t *record, uint64_t header) {
    const walk_step *s = context;
    return record_stamp(record) > s->stamp ? VEL_OK : s->visit(s->context, record, header);
}

static vel_status visit_version(walk_step *s, const vel_version *version) {
    const uint8_t *record;
    vel_status status = version_record(version, MODE_BLOCKING, &s->cold, &record, s->error);
    if (status) return status == VEL_NOT_FOUND ? VEL_OK : status;
    return s->visit(s->context, record, 0);
}

/* Visit a live record, or the version that replaces it. */
VEL_INLINE vel_status visit_corrected(walk_step *s, view_tags *t, uint64_t tag,
                                      const uint8_t *record, uint64_t header) {
    const vel_version *version = view_tags_may_have(t, tag) ? view_tags_take(t, tag, record) : NULL;
    return version ? visit_version(s, version) : step_visit_live(s, record, header);
}

vel_status step_visit_deleted(walk_step *s, view_tags *t) {
    vel_status status = VEL_OK;
    for (const vel_version *version; !status && (version = view_tags_take_next(t));)
        status = visit_version(s, version);
    return status;
}

vel_status step_open_tags(walk_step *s, view_tags *t, uint64_t from, uint64_t to) {
    vel_status status = view_tags_open(t, s->walk->view, from, to, s->error);
    s->stamp = t->stamp;
    return status;
}

vel_status step_visit_slots(walk_step *s, view_tags *t) {
    const uint64_t *slots = (const uint64_t *)(const void *)s->slots.data;
    const vel_slab *slab = &s->e->slab;
    size_t i = 0, count = s->slots.size / sizeof *slots;
    vel_status status = VEL_OK;
    for (; i < count && !status; i++) {
        if (i + PREFETCH_RECORDS < count) {
            const uint8_t *ahead = slab_at(slab, table_slot_ref(slots[i + PREFETCH_RECORDS]));
            __builtin_prefetch(ahead);
            __builtin_prefetch(ahead + 64);
        }
        const uint8_t *block = slab_at(slab, table_slot_ref(slots[i])), *record;
        uint64_t header = s->e->directory ? block_header(block) : 0;
        status = engine_read_block(s->e, block, &s->cold, &record, s->error);
        if (!status) status = visit_corrected(s, t, slots[i] >> SLAB_REF_BITS, record, header);
    }
    work_examine(i);
    return status;
}

/* Visit the documents from a tag up to the cursor, whose slots the step has. */
static vel_status visit_leaf(walk_step *s, uint64_t from) {
    view_tags t;
    vel_status status = step_open_tags(s, &t, from, walk_reached(s->walk));
    if (!status) status = step_visit_slots(s, &t);
    if (!status) status = step_visit_deleted(s, &t);
    view_tags_close(&t);
    return status;
}

vel_status step_in_table_order(walk_step *s) {
    vel_walk *walk = s->walk;
    uint64_t from = walk_reached(walk), end = TABLE_TAGS;
    if (buffer_reserve(&s->slots, TABLE_WALK_MIN * sizeof end)) return VEL_E_NOMEM;
    vel_status status = walk->locked ? VEL_OK
                                     : partitions_pin(s->e, s->c, walk->cursor, 0, &end, s->error);
    if (end > walk_end(walk)) end = walk_end(walk);
    epoch_slot *pin = walk->locked ? NULL : epoch_pin_take();
    if (!status && pin) status = engine_readable(s->e, s->c);
    uint64_t *slots = (uint64_t *)(void *)s->slots.data;
    if (!status)
        s->slots.size = sizeof end * partitions_walk(s->c, &walk->cursor, end, slots, &walk->done);
    walk->done = walk_reached(walk) >= walk_end(walk);
    if (pin) partitions_unpin(s->c);
    if (!status) status = visit_leaf(s, from);
    if (pin) epoch_pin_give(pin);
    return status;
}

/* --- one tag ---------------------------------------------------------------------------------- */

typedef struct { walk_step *s; vel_buffer records; /* each after its header */ } tag_copies;

/* A block_visit callback. */
static vel_status copy_block(void *context, const uint8_t *block) {
    tag_copies *to = context;
    walk_step *s = to->s;
    const uint8_t *record;
    uint64_t header = s->e->directory ? block_header(block) : 0;
    vel_status status = engine_read_block(s->e, block, &s->cold, &record, s->error);
    if (!status) status = buffer_append(&to->records, &header, sizeof header);
    return status ? status : record_append(&to->records, record);
}

static vel_status visit_copies(walk_step *s, uint64_t tag, const vel_buffer *records) {
    view_tags t;
    vel_status status = step_open_tags(s, &t, tag, tag + 1);
    for (size_t at = 0; at < records->size && !status;) {
        const uint8_t *record = records->data + at + sizeof(uint64_t);
        status = visit_corrected(s, &t, tag, record, load_u64(records->data + at));
        at += sizeof(uint64_t) + vel_align8(record_size(record));
    }
    if (!status) status = step_visit_deleted(s, &t);
    view_tags_close(&t);
    return status;
}

vel_status step_visit_tag(walk_step *s, uint64_t tag) {
    uint64_t stack[READ_STACK_WORDS];
    tag_copies live = {.s = s};
    buffer_borrow(&live.records, (uint8_t *)stack, sizeof stack);
    vel_status status =
        partitions_visit(s->e, s->c, table_hash(tag), VISIT_ONCE, copy_block, &live, s->error);
    if (!status) status = visit_copies(s, tag, &live.records);
    buffer_free(&live.records);
    return status;
}
