/* step_log_order.c: the steps of a walk over documents that are not all in memory. See step.h. */
#include "scan/step.h"

#include "db/publication.h"
#include "db/run_view.h"
#include "db/wake.h"
#include "db/work.h"
#include "keydir/lookup.h"
#include "scan/log_order_scan.h"

#define LISTED_DOCUMENTS 4096u  /* per acquisition of commit_lock, without writers */
#define RUN_VIEW_DOCUMENTS 32768u  /* per run view, which passes over the write buffers */

static radix_item *listed_items(const walk_step *s, size_t *count) {
    *count = s->listed.size / sizeof(radix_item);
    return (radix_item *)(void *)s->listed.data;
}

static vel_status sort_listed(walk_step *s) {
    size_t count, sorted = 1;
    radix_item *items = listed_items(s, &count);
    while (sorted < count && items[sorted - 1].key <= items[sorted].key) sorted++;
    if (sorted >= count) return VEL_OK;
    if (buffer_reserve(&s->listed, s->listed.size)) return VEL_E_NOMEM;
    items = listed_items(s, &count);
    radix_sort(items, items + count, count);
    return VEL_OK;
}

/* Mark the listed documents that are cold. Requires: the collection has not changed since. */
static vel_status mark_listed(walk_step *s) {
    size_t count;
    const radix_item *items = listed_items(s, &count);
    scan_marks *m = s->walk->marks;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++)
        if (items[i].value & BLOCK_COLD)
            status = buffer_append(&s->selected, &(uint64_t){items[i].value & BLOCK_ADDRESS}, 8);
    leaf_lock(&m->lock);
    if (!status) status = integer_set_add_all(&m->addresses, &s->selected);
    pthread_mutex_unlock(&m->lock);
    return status;
}

/* List and mark the next documents. Requires: commit_lock. */
static vel_status list_locked(walk_step *s) {
    vel_walk *walk = s->walk;
    uint64_t tag = walk_reached(walk);
    uint64_t count = LISTED_DOCUMENTS + pace_catch_up(&walk->pace, s->c->documents, PACE_GAIN);
    vel_status status =
        log_scan_list(s->e, s->c, &tag, walk_end(walk), count, &s->listed, s->error);
    walk->cursor = tag << 32;
    return status ? status : mark_listed(s);
}

/* A keydir_visit callback. */
static vel_status list_pointer(void *context, uint64_t tag, uint64_t pointer) {
    return buffer_append(context, &(radix_item){tag, pointer | BLOCK_COLD}, sizeof(radix_item));
}

/* list_locked without the lock. Returns VEL_BUSY if that is not possible. Requires: pinned. */
static vel_status list_unlocked(walk_step *s) {
    vel_walk *walk = s->walk;
    uint64_t changes = collection_changes(s->c);
    if (commit_lock_gate_is_open(&s->e->commit_lock)) return VEL_BUSY;  /* the keydir may lag */
    uint64_t documents = collection_count(s->c), from = walk_reached(walk);
    uint64_t count = RUN_VIEW_DOCUMENTS + pace_catch_up(&walk->pace, documents, PACE_GAIN);
    uint64_t to = from + 1 + count * TABLE_TAGS / (documents + 1);
    if (to > walk_end(walk)) to = walk_end(walk);
    vel_status status = keydir_walk(s->e, s->c, from, to, list_pointer, &s->listed);
    if (status) return status;
    if (!publication_try_enter(s->e, &s->c, 1)) return VEL_BUSY;
    status = collection_changes(s->c) == changes ? mark_listed(s) : VEL_BUSY;
    publication_leave(s->e);
    if (!status) walk->cursor = to << 32;
    return status;
}

/* Unless the walk is locked, it pins *pin, which keeps the listed blocks valid. */
static vel_status list_next(walk_step *s, epoch_slot **pin) {
    vel_engine *e = s->e;
    vel_status status;
    if (s->walk->locked) return list_locked(s);
    if (!run_view_try_lock(e)) {
        *pin = epoch_pin_take();
        if (!(status = engine_readable(e, s->c))) status = list_unlocked(s);
        if (status != VEL_BUSY) return status;
        epoch_pin_give(*pin);
        commit_lock_take(&e->commit_lock);
    }
    if (!(status = engine_readable(e, s->c))) status = list_locked(s);
    *pin = epoch_pin_take();
    commit_lock_release(&e->commit_lock);
    return status;
}

/* Defer the tags that have versions, and those of several documents, since a write defers a whole
 * tag. Their documents then count as cold. Requires: the listing is sorted. */
static void defer_listed(walk_step *s, view_tags *t) {
    size_t count;
    radix_item *items = listed_items(s, &count);
    scan_marks *m = s->walk->marks;
    const vel_version *version = view_tags_take_next(t);
    leaf_lock(&m->lock);
    for (size_t i = 0; i < count; i++) {
        uint64_t tag = items[i].key, value = items[i].value;
        for (; version && table_tag(version->hash) < tag; version = view_tags_take_next(t))
            marks_defer(m, table_tag(version->hash));
        bool shared = (i && items[i - 1].key == tag) || (i + 1 < count && items[i + 1].key == tag);
        if (!shared && !(version && table_tag(version->hash) == tag)) continue;
        marks_defer(m, tag);
        if (value & BLOCK_COLD) integer_set_remove(&m->addresses, value & BLOCK_ADDRESS);
        items[i].value = BLOCK_COLD;
    }
    for (; version; version = view_tags_take_next(t)) marks_defer(m, table_tag(version->hash));
    pthread_mutex_unlock(&m->lock);
}

/* Add the slots of the listed documents that are in memory to the step. */
static vel_status add_resident(walk_step *s) {
    size_t count;
    const radix_item *items = listed_items(s, &count);
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        uint64_t slot = items[i].key << SLAB_REF_BITS | items[i].value;
        if (!(items[i].value & BLOCK_COLD)) status = buffer_append(&s->slots, &slot, sizeof slot);
    }
    return status;
}

static vel_status visit_listed(walk_step *s, uint64_t from) {
    view_tags t;
    vel_status status = step_open_tags(s, &t, from, walk_reached(s->walk));
    bool has_marks = s->selected.size && !s->walk->locked;
    if (!status && has_marks) status = sort_listed(s);
    if (!status && has_marks) defer_listed(s, &t);
    if (!status) status = add_resident(s);
    if (!status) status = step_visit_slots(s, &t);
    if (!status) status = step_visit_deleted(s, &t);
    view_tags_close(&t);
    return status;
}

/* The first phase: list the next documents, and visit those in memory. */
static vel_status step_listing(walk_step *s) {
    uint64_t from = walk_reached(s->walk);
    epoch_slot *pin = NULL;
    vel_status status = list_next(s, &pin);
    if (!status) status = visit_listed(s, from);
    if (pin) epoch_pin_give(pin);
    /* With so little to visit, the walk would hold the lock nearly all the time. */
    bool is_short = s->slots.size / sizeof(uint64_t) < LISTED_DOCUMENTS / 2;
    if (pin && is_short && walk_reached(s->walk) < walk_end(s->walk)) background_yield();
    return status;
}

/* Move the next members of one of the marks' sets to the step. */
static vel_status select_from(walk_step *s, integer_set *set) {
    scan_marks *m = s->walk->marks;
    leaf_lock(&m->lock);
    vel_status status = m->lost ? VEL_E_NOMEM : log_scan_select(set, &s->walk->sizes, &s->selected);
    for (size_t at = 0; at < s->selected.size; at += sizeof(uint64_t))
        integer_set_remove(set, load_u64(s->selected.data + at));
    pthread_mutex_unlock(&m->lock);
    return status;
}

/* The second phase: read the next marked documents. Later writes do not affect their visit. */
static vel_status step_marked(walk_step *s) {
    vel_walk *walk = s->walk;
    epoch_slot *pin = walk->locked ? NULL : epoch_pin_take();
    vel_status status = pin ? engine_readable(s->e, s->c) : VEL_OK;
    if (!status) status = select_from(s, &walk->marks->addresses);
    if (!status) status = view_stamp(walk->view, &s->stamp, s->error);
    if (!status)
        status =
            log_scan_read(s->e, s->c, &s->selected, &walk->sizes, step_visit_live, s, s->error);
    if (pin) epoch_pin_give(pin);
    return status;
}

/* The last phase: look up the next deferred tags. */
static vel_status step_deferred(walk_step *s) {
    vel_status status = select_from(s, &s->walk->marks->deferred);
    for (size_t at = 0; at < s->selected.size && !status; at += sizeof(uint64_t))
        status = step_visit_tag(s, load_u64(s->selected.data + at));
    work_examine(s->selected.size / sizeof(uint64_t));
    return status;
}

typedef vel_status (*phase)(walk_step *s);

/* Returns NULL at the end. */
static phase next_phase(const vel_walk *walk) {
    scan_marks *m = walk->marks;
    if (walk_reached(walk) < walk_end(walk)) return step_listing;
    leaf_lock(&m->lock);
    bool has_deferred = m->deferred.count || m->lost;
    phase next = m->addresses.count ? step_marked : has_deferred ? step_deferred : NULL;
    pthread_mutex_unlock(&m->lock);
    return next;
}

vel_status step_in_log_order(walk_step *s) {
    vel_walk *walk = s->walk;
    if (!walk->marks && !(walk->marks = marks_open(s->e, s->c, true))) return VEL_E_NOMEM;
    phase take = next_phase(walk);
    vel_status status = take ? take(s) : VEL_OK;
    walk->done = !next_phase(walk);
    return status;
}
