/* changes_ring.c: the change feed of a memory-only engine: a ring buffer of its latest records,
 * kept while a reader exists. See changes.h. */

#include "db/changes.h"
#include "db/engine.h"

vel_status ring_open(vel_change_ring *r, vel_engine *e) {
    engine_requires_lock(e);
    uint64_t limit = e->options.max_memory / 16, capacity = CHANGES_RING_MAX;
    while (limit && capacity > limit) capacity /= 2;
    vel_status status = slab_charge(&e->slab, (int64_t)capacity);
    if (status) return status;
    uint8_t *data = malloc(capacity);  /* untouched memory uses no physical pages */
    if (!data) {
        slab_uncharge(&e->slab, capacity);
        return VEL_E_NOMEM;
    }
    *r = (vel_change_ring){.data = data, .capacity = capacity, .floor = e->log.seq};
    return VEL_OK;
}

void ring_close(vel_change_ring *r, vel_engine *e) {
    engine_requires_lock(e);
    if (!r->data) return;
    slab_uncharge(&e->slab, r->capacity);
    free(r->data);
    buffer_free(&r->scratch);
    *r = (vel_change_ring){0};
}

static void copy_in(vel_change_ring *r, const uint8_t *from, uint64_t size) {
    uint64_t at = r->tail % r->capacity, first = r->capacity - at;
    if (first > size) first = size;
    memcpy(r->data + at, from, first);
    memcpy(r->data, from + first, size - first);
    r->tail += size;
}

static void copy_out(const vel_change_ring *r, uint64_t from, uint8_t *to, uint64_t size) {
    uint64_t at = from % r->capacity, first = r->capacity - at;
    if (first > size) first = size;
    memcpy(to, r->data + at, first);
    memcpy(to + first, r->data, size - first);
}

static uint64_t ring_size(const change_item *x) { return sizeof *x + vel_align8(x->size); }

/* Frame `seq` does not fit. Discard everything up to that frame, so that every reader detects the
 * loss, including one that was at the end. */
static void discard_all(vel_change_ring *r, uint64_t seq) {
    r->head = r->tail += 8;
    r->floor = seq;
}

static void ring_reserve(vel_change_ring *r, uint64_t size) {
    change_item oldest;
    while (r->capacity - (r->tail - r->head) < size) {
        copy_out(r, r->head, (uint8_t *)&oldest, sizeof oldest);
        r->head += ring_size(&oldest);
        r->floor = oldest.seq;
    }
}

bool ring_add(vel_change_ring *r, uint64_t seq, uint32_t position, const vel_collection *c,
              const vel_record *record, bool deletes) {
    change_item x = {seq, position, record->size, c->id, deletes};
    uint64_t size = ring_size(&x);
    r->scratch.size = 0;
    bool fits = size <= r->capacity && !buffer_reserve(&r->scratch, size);
    if (fits) ring_reserve(r, size);
    if (!fits || r->floor == seq) {  /* too large, or the batch overwrote its own start */
        discard_all(r, seq);
        return false;
    }
    memset(r->scratch.data, 0, size);
    memcpy(r->scratch.data, &x, sizeof x);
    record_write(record, r->scratch.data + sizeof x);
    copy_in(r, r->scratch.data, size);
    if (r->scratch.capacity > CHANGES_WINDOW) buffer_free(&r->scratch);
    return true;
}

/* The ring is small and reading only copies, so commit_lock is held briefly. */
vel_status ring_read(const vel_change_ring *ring, vel_changes *r, vel_buffer *out, size_t *count) {
    change_item x;
    if (!ring->data) return VEL_E_CLOSED;
    if (r->at < ring->head) return VEL_NOT_FOUND;
    while (r->at < ring->tail && *count < CHANGES_BATCH && out->size < CHANGES_WINDOW) {
        copy_out(ring, r->at, (uint8_t *)&x, sizeof x);
        uint64_t size = ring_size(&x);
        if (x.seq > r->seq + 1) {
            r->skip = 0;
            atomic_set_release(&r->seq, x.seq - 1);
        }
        if (x.seq > r->seq && x.position >= r->skip &&
            (!r->collection || x.collection == r->collection->id)) {
            vel_status status = buffer_reserve(out, size);
            if (status) return status;
            copy_out(ring, r->at, out->data + out->size, size);
            out->size += size;
            ++*count;
        }
        r->at += size;
    }
    if (r->at == ring->tail) {
        r->skip = 0;
        atomic_set_release(&r->seq, r->engine->log.seq);
    }
    return VEL_OK;
}
