/* deferred.c: see deferred.h. */
#include "serve/deferred.h"

#include "serve/handlers/handler.h"

/* Returns false for a malformed request, and for one that takes too long to examine here. A large
 * batch is therefore not ordered with reads. */
static bool read_short(const vel_message *m, fast_path_request *r) {
    const char *why;
    return !fast_path_read_head(m->payload, m->size, r, &why) && r->count <= NONBLOCK_ITEMS;
}

static uint32_t bit_of(const fast_path_request *r, const uint8_t *id, uint32_t size) {
    return (uint32_t)(xxh3_64(id, size, r->collection) % DEFERRED_BITS);
}

void deferred_add(deferred_requests *d, const vel_message *m) {
    fast_path_request r;
    vel_write w;
    const char *why;
    d->count++;
    if (m->kind != FRAME_APPLY || !read_short(m, &r)) return;
    while (r.count-- && !fast_path_read_operation(&r.items, r.end, &w, &why)) {
        uint32_t bit = bit_of(&r, w.id, w.id_size);
        d->written[bit / 64] |= (uint64_t)1 << bit % 64;
    }
}

void deferred_remove(deferred_requests *d) {
    if (!--d->count) memset(d->written, 0, sizeof d->written);
}

bool deferred_precede(const deferred_requests *d, const vel_message *m) {
    fast_path_request r;
    const uint8_t *id;
    uint32_t size;
    const char *why;
    if (vel_likely(!d->count)) return false;
    if (m->kind != FRAME_READ || !read_short(m, &r)) return m->kind == FRAME_APPLY;
    while (r.count-- && !fast_path_read_id(&r.items, r.end, &id, &size, &why)) {
        uint32_t bit = bit_of(&r, id, size);
        if (d->written[bit / 64] >> bit % 64 & 1) return true;
    }
    return false;
}
