/* view_read.c: see view_read.h. */
#include "snapshot/view_read.h"

#include "snapshot/sorted_keys.h"

/* Append the record of a version to the arena. Returns VEL_NOT_FOUND if it has expired, and
 * otherwise as version_record does. */
static vel_status append_version(const vel_view *v, const vel_version *version, call_mode mode,
                                 vel_buffer *arena, vel_error *error) {
    vel_buffer cold = {0};
    const uint8_t *record;
    vel_status status = version_record(version, mode, &cold, &record, error);
    if (!status && engine_is_expired_at(v->snapshot->e, record_expiry(record), v->snapshot->now))
        status = VEL_NOT_FOUND;
    if (!status) status = record_append(arena, record);
    buffer_free(&cold);
    return status;
}

/* --- by id ------------------------------------------------------------------------------------ */

VEL_INLINE bool is_correct(const vel_view *v, const vel_key *key, const vel_buffer *arena) {
    return key->at && view_has_record(v, arena->data + key->at - 1);
}

static vel_status correct_key(vel_view *v, vel_key *key, call_mode mode, vel_buffer *arena,
                              vel_error *error) {
    vel_snapshot *s = v->snapshot;
    snapshot_list_lock(&s->e->snapshots);
    const vel_version *version =
        versions_find(v->c->versions, s->horizon, (hashed_id){key->hash, key->id, key->id_size});
    pthread_mutex_unlock(&s->e->snapshots.lock);
    if (!version) {
        if (key->at && record_stamp(arena->data + key->at - 1) > s->horizon.stamp) key->at = 0;
        return VEL_OK;
    }
    size_t at = arena->size;
    vel_status status = append_version(v, version, mode, arena, error);
    key->at = status ? 0 : at + 1;
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

vel_status view_read_many(vel_engine *e, vel_collection *c, vel_view *v, vel_key *keys,
                          size_t count, call_mode mode, read_admission admission, size_t bytes,
                          vel_buffer *arena, read_counts *counts, vel_error *error) {
    read_options options = {mode, admission, view_time(v), bytes};
    vel_status status = engine_read_many(e, c, keys, count, options, arena, counts, error);
    if (status || !v || (count == 1 && is_correct(v, keys, arena))) return status;
    if ((status = view_enter(v, error))) return status == VEL_END ? VEL_OK : status;
    for (size_t i = 0, base = arena->size; i < count && !status; i++) {
        if (keys[i].at == KEY_UNREAD || is_correct(v, &keys[i], arena)) continue;
        if (arena->size - base >= bytes) keys[i].at = KEY_UNREAD;
        else status = correct_key(v, &keys[i], mode, arena, error);
    }
    view_leave(v);
    return status;
}

/* --- by hash ---------------------------------------------------------------------------------- */

static bool is_version_of(const vel_version *version, const uint8_t *record) {
    return record_has_id(record, version_id(version).bytes, version->id_size);
}

/* Move the live records that stay to the end of the arena, unless no version follows them. */
static vel_status keep_live(const vel_view *v, const vel_version *const *versions,
                            size_t version_count, vel_buffer *arena, size_t *at, uint32_t *count) {
    size_t from = *at, to = version_count ? arena->size : from;
    uint32_t live = *count;
    *at = to;
    for (*count = 0; live--;) {
        size_t size = vel_align8(record_size(arena->data + from));
        bool stays = record_stamp(arena->data + from) <= v->snapshot->horizon.stamp;
        for (size_t i = 0; i < version_count && stays; i++)
            stays = !is_version_of(versions[i], arena->data + from);
        if (stays && version_count) {
            if (buffer_reserve(arena, size)) return VEL_E_NOMEM;
            arena->size += size;
        }
        if (stays && to != from) memmove(arena->data + to, arena->data + from, size);
        if (stays) to += size;
        *count += stays;
        from += size;
    }
    return VEL_OK;
}

vel_status view_correct_hash(vel_view *v, uint64_t hash, call_mode mode, vel_buffer *arena,
                             size_t *at, uint32_t *count, vel_error *error) {
    vel_snapshot *s = v->snapshot;
    /* Only with a narrow hash is a deleted document likely to have had the same one. */
    bool is_only = *count == 1 && !~s->e->hash_mask;
    if (is_only && view_has_record(v, arena->data + *at)) return VEL_OK;
    const vel_version *few[2];
    vel_buffer found;
    buffer_borrow(&found, (uint8_t *)few, sizeof few);
    snapshot_list_lock(&s->e->snapshots);
    vel_status status = versions_find_hash(v->c->versions, s->horizon, hash, &found);
    pthread_mutex_unlock(&s->e->snapshots.lock);
    const vel_version *const *versions = (const void *)found.data;
    size_t version_count = found.size / sizeof *few;
    if (!status) status = keep_live(v, versions, version_count, arena, at, count);
    for (size_t i = 0; i < version_count && !status; i++) {
        status = append_version(v, versions[i], mode, arena, error);
        *count += !status;
        if (status == VEL_NOT_FOUND) status = VEL_OK;
    }
    buffer_free(&found);
    return status;
}

/* --- by tag ----------------------------------------------------------------------------------- */

#define TAKEN ((uint64_t)1)  /* in the address of a version */

/* A listing has an id twice if it is deleted and inserted meanwhile. This replaces the second. */
static const vel_version ABSENT = {.stamp = MARKER_STAMP};

typedef struct { uint8_t bytes[4]; } tag_key;

static tag_key key_of_tag(uint64_t tag) {
    tag_key key;
    store_u32(key.bytes, __builtin_bswap32((uint32_t)tag));
    return key;
}

static vel_status add_tag(void *context, const vel_version *version, sorted_keys *to) {
    tag_key key = key_of_tag(table_tag(version->hash));
    return sorted_keys_add(to, version, key.bytes, sizeof key);
}

static vel_status list_tag(void *context, const uint8_t *key, uint32_t size,
                           const vel_version *version) {
    radix_item item = {__builtin_bswap32(load_u32(key)), (uintptr_t)version};
    return buffer_append(context, &item, sizeof item);
}

static radix_item *items_of(const view_tags *t) { return (radix_item *)(void *)t->items.data; }

vel_status view_tags_open(view_tags *t, vel_view *v, uint64_t from, uint64_t to, vel_error *error) {
    memset(t, 0, offsetof(view_tags, filter));
    t->stamp = INT64_MAX;
    vel_status status = view_enter(v, error);
    if (status) return status == VEL_END ? VEL_OK : status;
    t->entered = v;
    t->stamp = v->snapshot->horizon.stamp;
    tag_key low = key_of_tag(from), high = key_of_tag(to);
    key_search search = {.order = ORDER_OF_TAGS, .add_keys = add_tag, .visit = list_tag,
                         .context = &t->items, .limit = SIZE_MAX, .mode = MODE_BLOCKING,
                         .range = {low.bytes, high.bytes, sizeof low, sizeof high}};
    status = sorted_keys_search(v, &search);
    if (status || !t->items.size) return status;
    if (buffer_reserve(&t->items, t->items.size)) return VEL_E_NOMEM;
    radix_item *items = items_of(t);
    t->count = t->items.size / sizeof *items;
    radix_sort(items, items + t->count, t->count);
    memset(t->filter, 0, sizeof t->filter);
    for (size_t i = 0; i < t->count; i++)
        t->filter[items[i].key / 64 % TAG_FILTER_WORDS] |= (uint64_t)1 << items[i].key % 64;
    return VEL_OK;
}

void view_tags_close(view_tags *t) {
    if (t->entered) view_leave(t->entered);
    buffer_free(&t->items);
}

const vel_version *view_tags_take(view_tags *t, uint64_t tag, const uint8_t *record) {
    radix_item *items = items_of(t);
    size_t low = 0;
    for (size_t high = t->count; low < high;) {
        size_t middle = (low + high) / 2;
        if (items[middle].key < tag) low = middle + 1;
        else high = middle;
    }
    for (; low < t->count && items[low].key == tag; low++) {
        const vel_version *version = (const vel_version *)(uintptr_t)(items[low].value & ~TAKEN);
        if (!is_version_of(version, record)) continue;
        bool was_taken = items[low].value & TAKEN;
        items[low].value |= TAKEN;
        return was_taken ? &ABSENT : version;
    }
    return NULL;
}

const vel_version *view_tags_take_next(view_tags *t) {
    while (t->next < t->count) {
        uint64_t value = items_of(t)[t->next++].value;
        if (!(value & TAKEN)) return (const vel_version *)(uintptr_t)value;
    }
    return NULL;
}
