/* expiries.c: see expiries.h. */
#include "keydir/expiries.h"

#include "db/catalog.h"

#define STEP_KEYS 16384u
#define POSITION_SIZE 20u  /* bytes of a key before its log pointer */

/* A position in the keyspace. */
typedef struct { int64_t time; uint32_t collection; uint64_t hash; } position;

static void position_store(uint8_t *to, position p) {
    store_u64(to, __builtin_bswap64((uint64_t)p.time ^ (uint64_t)1 << 63));
    store_u32(to + 8, __builtin_bswap32(p.collection));
    store_u64(to + 12, __builtin_bswap64(p.hash));
}

static position position_load(const uint8_t *key) {
    return (position){(int64_t)(__builtin_bswap64(load_u64(key)) ^ (uint64_t)1 << 63),
                      __builtin_bswap32(load_u32(key + 8)), __builtin_bswap64(load_u64(key + 12))};
}

static bool precedes(position a, position b) {
    if (a.time != b.time) return a.time < b.time;
    return a.collection != b.collection ? a.collection < b.collection : a.hash < b.hash;
}

static position horizon_of(const vel_collection *c) {
    return (position){c->expiry->horizon.expiry, c->id, c->expiry->horizon.hash};
}

/* The first entry of a collection that does not precede a position. */
static expiry_entry entry_from(const vel_collection *c, position p) {
    if (p.time == INT64_MAX) return EXPIRY_NONE;
    if (c->id < p.collection) return (expiry_entry){p.time + 1, 0};
    return (expiry_entry){p.time, c->id == p.collection ? p.hash : 0};
}

void expiries_record(vel_engine *e, const vel_collection *c, uint64_t hash, uint64_t header,
                     int64_t expiry, bool inserted) {
    engine_requires_lock(e);
    if (!c->records_keydir) return;
    uint8_t *key = write_buffer_begin(&e->keyspaces.write_buffer, e->keyspaces.expiries,
                                      EXPIRIES_KEY_SIZE, inserted);
    if (!key) return;
    position_store(key, (position){expiry, c->id, hash});
    store_u64(key + POSITION_SIZE, __builtin_bswap64(header & BLOCK_LOG_POINTER));
}

/* --- faulting in ------------------------------------------------------------------------------ */

typedef struct {
    vel_engine *e;
    vel_collection *c;
    position from;
    uint32_t loaded;          /* entries of `c` */
} step;

/* Whether the step has loaded every entry of a collection from its horizon up to a position. */
static bool is_following(const step *s, const vel_collection *c, position at) {
    return (c == s->c || c->expiry->count < EXPIRIES_SHARED) &&
           !precedes(horizon_of(c), s->from) && !precedes(at, horizon_of(c));
}

static vel_status load_entry(step *s, vel_collection *c, position at) {
    vel_expiries *all = &s->e->expiry;
    vel_status status = expiry_reserve(all, c->expiry, 1);
    if (status) return status;
    expiry_push(all, c->expiry, (expiry_entry){at.time, at.hash});
    position after = {at.time, at.collection + (at.hash == UINT64_MAX), at.hash + 1};
    expiry_set_horizon(all, c->expiry, entry_from(c, after));
    s->loaded += c == s->c;
    return VEL_OK;
}

static vel_status take_step(step *s, vel_error *error) {
    vel_engine *e = s->e;
    const merge_iter *in = keyspaces_reader(&e->keyspaces, e->keyspaces.expiries);
    uint8_t first[POSITION_SIZE];
    vel_collection *owner = s->c;
    position at = s->from;
    position_store(first, at);
    vel_status status = keyspaces_seek(e, e->keyspaces.expiries, first, sizeof first, error);
    for (uint32_t keys = 0; !status; keys++) {
        if ((status = keyspaces_next(e, e->keyspaces.expiries, error))) break;
        if (in->size != KEYSPACE_ID_SIZE + EXPIRIES_KEY_SIZE)
            return vel_fail(error, VEL_E_CORRUPT, 0, NULL, 0, "invalid key in an index file");
        at = position_load(in->key + KEYSPACE_ID_SIZE);
        if (keys == STEP_KEYS || s->loaded == EXPIRIES_SLICE) break;
        if (!owner || owner->id != at.collection) owner = catalog_by_id(e, at.collection);
        if (owner && is_following(s, owner, at)) status = load_entry(s, owner, at);
    }
    if (status == VEL_END) at = (position){INT64_MAX, 0, 0};
    else if (status) return status;
    for (uint32_t i = 0; i < e->alive_count; i++) {
        vel_collection *c = e->alive[i];
        if (is_following(s, c, at)) expiry_set_horizon(&e->expiry, c->expiry, entry_from(c, at));
    }
    return VEL_OK;
}

vel_status expiries_fault_in(vel_engine *e, vel_collection *c, vel_error *error) {
    engine_requires_lock(e);
    vel_error own;
    if (!error) error = &own;
    vel_status status = take_step(&(step){e, c, horizon_of(c), 0}, error);
    if (status == VEL_E_CORRUPT || status == VEL_E_IO) status = e->keyspaces.rebuild(e, error);
    expiries_update_next(e);
    return status;
}

/* --- totals ----------------------------------------------------------------------------------- */

void expiries_update_next(vel_engine *e) {
    engine_requires_lock(e);
    int64_t next = INT64_MAX;
    for (uint32_t i = 0; i < e->alive_count; i++)
        if (e->alive[i]->next_expiry < next) next = e->alive[i]->next_expiry;
    atomic_set_release(&e->expiry.next, next);
}

vel_status expiries_charge(vel_engine *e) {
    engine_requires_lock(e);
    vel_status status = slab_charge(&e->slab, (int64_t)(e->expiry.memory - e->expiry.charged));
    if (!status) e->expiry.charged = e->expiry.memory;
    return status;
}

void expiries_uncharge(vel_engine *e) {
    engine_requires_lock(e);
    if (e->expiry.charged <= e->expiry.memory) return;
    slab_uncharge(&e->slab, e->expiry.charged - e->expiry.memory);
    e->expiry.charged = e->expiry.memory;
}
