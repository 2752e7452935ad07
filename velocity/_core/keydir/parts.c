/* parts.c: see parts.h. */
#include "keydir/parts.h"

#include "db/wake.h"
#include "keydir/shed.h"
#include "keydir/tag_filter.h"

#define SLICE_DOCUMENTS 4096u  /* are brought in together by who wants all */

/* --- opening ---------------------------------------------------------------------------------- */

vel_parts *parts_new(uint64_t count) {
    uint32_t bits = 0;
    while (bits < PARTS_BITS_MAX && count >> bits > PART_DOCUMENTS) bits++;
    size_t words = (((size_t)1 << bits) + 63) / 64;
    vel_parts *p = calloc(1, sizeof *p + words * sizeof *p->away);
    if (!p) return NULL;
    p->shift = TABLE_TAG_BITS - bits;
    p->count = 1u << bits;
    return p;
}

vel_status parts_open(const vel_engine *e, vel_collection *c, uint64_t count) {
    if (!count) return VEL_OK;
    vel_parts *p = parts_new(count);
    if (!p) return VEL_E_NOMEM;
    p->left = p->count;
    p->sparse = engine_sheds(e) && count * PLACE_BYTES > e->cache.budget / SHED_SHARE;
    memset(p->away, 0xff, ((size_t)p->count + 63) / 64 * sizeof *p->away);
    c->parts = p;
    return VEL_OK;
}

void parts_close(vel_collection *c) {
    while (c->parts) {
        vel_parts *p = c->parts;
        c->parts = p->coarser;
        free(p);
    }
    free(c->filter);
}

void parts_forget(vel_collection *c) {
    vel_parts *p = c->parts;
    parts_move_end(c, TURN_RESTORING);
    for (uint32_t i = 0; p && i < p->count; i += 64) atomic_set_release(&p->away[i / 64], 0);
    if (p) p->left = 0;
}

void parts_end(vel_engine *e) {
    vel_parts *ended = NULL;
    for (uint32_t i = 0; !engine_sheds(e); i++) {
        pthread_mutex_lock(&e->commit_lock);
        vel_collection *c = i < e->collection_count ? e->collections[i] : NULL;
        bool whole = c && c->parts && !c->parts->left;
        pthread_mutex_unlock(&e->commit_lock);
        if (!c) return;
        if (!whole) continue;
        epoch_wait();  /* for those who looked before the last part came */
        pthread_mutex_lock(&e->commit_lock);
        ended = c->parts;
        atomic_set_release(&c->parts, NULL);
        pthread_mutex_unlock(&e->commit_lock);
        epoch_wait();
        free(ended);
    }
}

/* --- bringing in ------------------------------------------------------------------------------ */

/* Documents that were read of the map. */
typedef struct {
    map_cursor map;
    vel_buffer hashes, places;  /* of u64; places become references */
} arrivals;

/* Note the document at hand if the table lacks it, and go on. */
static vel_status read_document(arrivals *a) {
    map_cursor *m = &a->map;
    uint64_t hash = table_hash(m->tag);
    if (!parts_away(m->c, hash)) return map_next(m);
    vel_status status = map_check(m);
    if (!status) status = buffer_reserve(&a->hashes, sizeof hash);
    if (!status) status = buffer_reserve(&a->places, sizeof m->place);
    if (status) return status;
    if (!engine_find_location(m->e, m->c, hash, m->place & BLOCK_LOCATION)) {
        store_u64(a->hashes.data + a->hashes.size, hash);
        store_u64(a->places.data + a->places.size, m->place);
        a->hashes.size += sizeof hash;
        a->places.size += sizeof m->place;
    }
    return map_next(m);
}

/* Put a block for each document that was read into the table. */
static vel_status put_in(vel_engine *e, vel_collection *c, arrivals *a) {
    size_t count = a->hashes.size / sizeof(uint64_t), made = 0;
    const uint64_t *hashes = (const uint64_t *)(const void *)a->hashes.data;
    uint64_t *refs = (uint64_t *)(void *)a->places.data;
    if (!count) return VEL_OK;
    vel_status status = table_reserve(&c->table, hashes, count);
    for (; made < count && !status; made++) {
        vel_ref ref;
        if ((status = slab_alloc(&e->slab, sizeof *refs, &ref))) break;
        store_u64(slab_at(&e->slab, ref), refs[made] | BLOCK_COLD);
        refs[made] = ref;
    }
    parts_move_begin(c, TURN_MOVING);
    for (size_t i = 0; i < made; i++) {
        if (status) slab_free(&e->slab, refs[i]);
        else table_insert(&c->table, hashes[i], refs[i]);
    }
    parts_move_end(c, TURN_MOVING);
    if (status) table_unreserve(&c->table);
    return status;
}

/* `status` is that of reading them. */
static vel_status arrive(vel_engine *e, vel_collection *c, arrivals *a, vel_status status) {
    if (!status) status = put_in(e, c, a);
    buffer_free(&a->hashes);
    buffer_free(&a->places);
    return status;
}

/* Bring in parts from *at on, until there are `enough` documents. *at gets the next one. */
static vel_status bring_parts(vel_engine *e, vel_collection *c, uint64_t *at, size_t enough,
                              vel_error *error) {
    vel_parts *p = c->parts;
    arrivals a = {.map = {.e = e, .c = c, .error = error}};
    vel_status status = map_skip(&a.map, *at << p->shift);
    for (uint64_t met = 0, last = *at; !status && a.map.tag < TABLE_TAGS; met++) {
        if (a.map.tag >> p->shift != last && met >= enough) break;
        last = a.map.tag >> p->shift;
        status = read_document(&a);
    }
    if ((status = arrive(e, c, &a, status))) return status;
    for (; *at < a.map.tag >> p->shift; ++*at) {
        if (!part_is_away(p, *at)) continue;
        atomic_set_release(&p->away[*at / 64], p->away[*at / 64] & ~((uint64_t)1 << *at % 64));
        if (!--p->left && e->opened) background_wake_checkpointer(e);
    }
    return VEL_OK;
}

vel_status parts_bring_tags(vel_engine *e, vel_collection *c, const radix_item *tags, size_t count,
                            vel_error *error) {
    engine_requires_lock(e);
    arrivals a = {.map = {.e = e, .c = c, .error = error}};
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        status = count == 1 ? map_find(&a.map, tags->key) : map_skip(&a.map, tags[i].key);
        while (!status && a.map.tag == tags[i].key) status = read_document(&a);
    }
    return arrive(e, c, &a, status);
}

static vel_status bring_tag(vel_engine *e, vel_collection *c, uint64_t tag, vel_error *error) {
    vel_status status = parts_bring_tags(e, c, &(radix_item){tag, 0}, 1, error);
    if (status || table_has_tag(&c->table, table_hash(tag))) return status;
    return tag_filter_miss(e, c, tag, error);
}

vel_status parts_bring(vel_engine *e, vel_collection *c, uint64_t hash, bool nonblock,
                       vel_error *error) {
    engine_requires_lock(e);
    vel_error own;
    if (vel_likely(!parts_away(c, hash)) || e->keyspaces.replaying) return VEL_OK;
    uint64_t tag = table_tag(hash), part = tag >> c->parts->shift;
    /* A part may change while it is away if the reader sees that. */
    bool by_tag = e->keyspaces.read && !(c->turn & TURN_RESTORING);
    if (by_tag && (table_has_tag(&c->table, hash) || tag_filter_denies(c->filter, tag)))
        return VEL_OK;
    if (nonblock) return VEL_BUSY;
    if (!error) error = &own;
    vel_status status = by_tag && c->parts->sparse ? bring_tag(e, c, tag, error)
                                                   : bring_parts(e, c, &part, 1, error);
    return keyspaces_repair(e, status, error);
}

/* The first part from `at` on that is away; p->count: there is none. */
static uint64_t next_away(const vel_parts *p, uint64_t at) {
    while (at < p->count && !part_is_away(p, at)) at += at % 64 == 0 && !p->away[at / 64] ? 64 : 1;
    return at < p->count ? at : p->count;
}

vel_status parts_bring_next(vel_engine *e, vel_collection *c, uint64_t *tag, vel_error *error) {
    engine_requires_lock(e);
    const vel_parts *p = c->parts;
    vel_error own;
    if (!p || !p->left || *tag >= TABLE_TAGS) {
        *tag = TABLE_TAGS;
        return VEL_OK;
    }
    if (!error) error = &own;
    uint64_t part = *tag >> p->shift, at = next_away(p, part);
    vel_status status = at == part ? bring_parts(e, c, &at, SLICE_DOCUMENTS, error) : VEL_OK;
    if (!status) *tag = at << p->shift;
    return keyspaces_repair(e, status, error);
}

vel_status parts_bring_all(vel_engine *e, vel_collection *c, vel_error *error) {
    engine_requires_lock(e);
    vel_status status = VEL_OK;
    for (uint64_t tag = 0; !status && tag < TABLE_TAGS;)
        status = parts_bring_next(e, c, &tag, error);
    return status;
}
