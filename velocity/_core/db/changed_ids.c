/* changed_ids.c: see changed_ids.h. */
#include "db/changed_ids.h"

#include "value/record.h"

#define RING_MAX ((size_t)2 << 20)  /* bytes: about 60,000 changes */
#define RING_MIN ((size_t)4 << 10)
#define MEMORY_SHARE 128            /* the ring takes at most this fraction of max_memory */

/* Follows each id, because the ring is read backwards. */
typedef struct {
    uint64_t change_count;  /* after the change */
    uint32_t collection, id_size;
} trailer;

static_assert(ID_SIZE_MAX + sizeof(trailer) <= RING_MIN, "an entry must fit");

void changed_ids_open(vel_changed_ids *x, uint64_t max_memory) {
    *x = (vel_changed_ids){.capacity = RING_MAX};
    while (max_memory && x->capacity > RING_MIN && x->capacity > max_memory / MEMORY_SHARE)
        x->capacity /= 2;
}

void changed_ids_close(vel_changed_ids *x) {
    free(x->ring);
    x->ring = NULL;
}

static void ring_write(vel_changed_ids *x, const void *from, size_t size) {
    size_t at = x->written & (x->capacity - 1);
    size_t first = size < x->capacity - at ? size : x->capacity - at;
    memcpy(x->ring + at, from, first);
    memcpy(x->ring, (const uint8_t *)from + first, size - first);
    atomic_set_relaxed(&x->written, x->written + size);
}

/* Read the bytes before *end, and move it back. Returns false if they are not in the ring. */
static bool ring_read_back(const vel_changed_ids *x, uint64_t *end, void *to, size_t size) {
    if (!x->ring || *end < size || x->written - (*end - size) > x->capacity) return false;
    *end -= size;
    size_t at = *end & (x->capacity - 1);
    size_t first = size < x->capacity - at ? size : x->capacity - at;
    memcpy(to, x->ring + at, first);
    memcpy((uint8_t *)to + first, x->ring, size - first);
    return true;
}

void changed_ids_append(vel_changed_ids *x, const vel_write *w) {
    trailer t = {w->collection->change_count, w->collection->id, w->id_size};
    if (!x->ring && !(x->ring = malloc(x->capacity))) return;  /* readers notice the gap */
    ring_write(x, w->id, w->id_size);
    ring_write(x, &t, sizeof t);
}

vel_status changed_ids_visit(const vel_changed_ids *x, const vel_collection *c, uint64_t since,
                             changed_id_visitor visit, void *context) {
    uint8_t id[ID_SIZE_MAX];
    uint64_t end = x->written, next = c->change_count;
    if (since > next || next - since > x->capacity / sizeof(trailer)) return VEL_END;
    while (next > since) {
        trailer t;
        if (!ring_read_back(x, &end, &t, sizeof t) || !ring_read_back(x, &end, id, t.id_size))
            return VEL_END;
        if (t.collection != c->id) continue;
        if (t.change_count != next--) return VEL_END;
        vel_status status = visit(context, id, t.id_size);
        if (status) return status;
    }
    return VEL_OK;
}
