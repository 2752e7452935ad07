/* cached_plan.c: see cached_plan.h. */
#include "query/cached_plan.h"

#include "value/value_key.h"
#include "value/value_order.h"

#define KEYS_MAX ((size_t)64 << 10)  /* bytes of all bounds */
#define ENTRY_LIMIT 1000u            /* entries that a cached plan may always examine */
#define WALK_SLACK 64u               /* entries that a walk may read, however few a rival has */
#define WALK_ENTRIES_MIN 4.0         /* minimum entries expected per match: 1 / MATCHES_RESIDUAL */

typedef struct { plan_key_of key_of; const void *all; } plan_values;

void bound_plan_open(bound_plan *b) {
    b->source_count = b->range_count = 0;
    buffer_borrow(&b->bytes, b->bytes_few, sizeof b->bytes_few);
}

void bound_plan_close(bound_plan *b) { buffer_free(&b->bytes); }

bool cached_plan_is_current(const cached_plan *p, const vel_collection *c) {
    for (uint32_t i = 0; i < p->source_count; i++)
        if (index_multikey(p->sources[i].index) != p->sources[i].multikey) return false;
    return p->version == collection_metadata_changes(c) && collection_count(c) <= p->documents;
}

/* --- ranges ----------------------------------------------------------------------------------- */

/* A part of b->bytes, which may still move. */
typedef struct { size_t at, size; } key_part;

VEL_INLINE vel_status add_key(vel_buffer *bytes, const plan_values *values, uint32_t position,
                              bool descending) {
    size_t at = bytes->size;
    vel_status status = values->key_of(values->all, position, bytes);
    if (status) return status;
    if (descending) value_key_invert(bytes->data + at, bytes->size - at);
    return bytes->size > KEYS_MAX ? VEL_E_TOO_LARGE : VEL_OK;
}

VEL_INLINE vel_status add_repeated(vel_buffer *bytes, uint8_t byte, size_t count) {
    if (buffer_reserve(bytes, count)) return VEL_E_NOMEM;
    memset(bytes->data + bytes->size, byte, count);
    bytes->size += count;
    return VEL_OK;
}

static vel_status add_part(vel_buffer *bytes, key_part part) {
    if (bytes->size + part.size > KEYS_MAX) return VEL_E_TOO_LARGE;
    if (buffer_reserve(bytes, part.size)) return VEL_E_NOMEM;
    memcpy(bytes->data + bytes->size, bytes->data + part.at, part.size);
    bytes->size += part.size;
    return VEL_OK;
}

/* The first byte of the least and of the greatest key that a comparison can match. */
typedef struct { uint8_t first, last; } key_class;

static key_class class_of(uint8_t first_byte, bool descending) {
    uint8_t type = descending ? (uint8_t)~first_byte : first_byte;
    key_class c = {type, type};
    if (type >= KEY_NUMBER_BELOW && type <= KEY_NUMBER_ABOVE)
        c = (key_class){KEY_NUMBER_BELOW, KEY_NUMBER_ABOVE};
    if (type == KEY_FALSE || type == KEY_TRUE) c = (key_class){KEY_FALSE, KEY_TRUE};
    return descending ? (key_class){(uint8_t)~c.last, (uint8_t)~c.first} : c;
}

/* Append one end of a range: a bound's key, or else one byte that the caller sets. */
static vel_status add_end(vel_buffer *bytes, plan_bound bound, const plan_values *values,
                          bool descending, bool after, key_part *out) {
    out->at = bytes->size;
    vel_status status = bound.present ? add_key(bytes, values, bound.position, descending)
                                      : add_repeated(bytes, 0, 1);
    if (!status && bound.present && after) status = add_repeated(bytes, 0xFF, INDEX_AFTER);
    out->size = bytes->size - out->at;
    return status;
}

/* Append the two suffixes that all ranges of a source with a bound share. Returns VEL_NOT_FOUND if
 * the ranges are empty. */
static vel_status add_suffixes(const plan_source *s, const plan_values *values, vel_buffer *bytes,
                               key_part suffixes[2]) {
    bool descending = s->index->descending[s->fields];
    plan_bound from = descending ? s->high : s->low, to = descending ? s->low : s->high;
    vel_status status = add_end(bytes, from, values, descending, !from.included, &suffixes[0]);
    if (!status) status = add_end(bytes, to, values, descending, to.included, &suffixes[1]);
    if (status) return status;
    uint8_t *begin = bytes->data + suffixes[0].at, *end = bytes->data + suffixes[1].at;
    key_class class = class_of(from.present ? *begin : *end, descending);
    if (!from.present) *begin = class.first;
    if (!to.present) *end = class.last + 1;
    else if (*end > class.last) return VEL_NOT_FOUND;  /* the bounds have different types */
    return bytes_order(begin, suffixes[0].size, end, suffixes[1].size) < 0 ? VEL_OK : VEL_NOT_FOUND;
}

/* Add range n: a combination of values, followed by each suffix. Its bounds are offsets. Without
 * suffixes, the lower bound is a prefix of the upper one and shares its bytes. */
VEL_INLINE vel_status add_range(const plan_source *s, const plan_values *values, uint32_t n,
                                const key_part *suffixes, bound_plan *b) {
    query_range *range = &b->ranges[b->range_count++];
    size_t at = b->bytes.size;
    vel_status status;
    range->prefix_size = 0;
    for (uint32_t i = 0; i < s->fields; i++) {
        uint32_t position = s->first[i];
        if (n) {
            position += n % s->choices[i];
            n /= s->choices[i];
        }
        if ((status = add_key(&b->bytes, values, position, s->index->descending[i]))) return status;
        if (i + 1 == s->merged) range->prefix_size = (uint32_t)(b->bytes.size - at);
    }
    key_part prefix = {at, b->bytes.size - at};
    range->begin = range->end = (const uint8_t *)at;
    range->begin_size = (uint32_t)(prefix.size + (suffixes ? suffixes[0].size : 0));
    range->end_size = (uint32_t)(prefix.size + (suffixes ? suffixes[1].size : INDEX_AFTER));
    if (!suffixes) return add_repeated(&b->bytes, 0xFF, INDEX_AFTER);
    status = add_part(&b->bytes, suffixes[0]);
    range->end = (const uint8_t *)b->bytes.size;
    if (!status) status = add_part(&b->bytes, prefix);
    return status ? status : add_part(&b->bytes, suffixes[1]);
}

/* Returns VEL_NOT_FOUND, and adds nothing, if the source has no entries for these values. */
VEL_INLINE vel_status add_source(const plan_source *s, const plan_values *values, bound_plan *b) {
    key_part suffixes[2];
    bool bounded = s->low.present || s->high.present;
    if (s->ranges > PLAN_RANGES_MAX - b->range_count) return VEL_E_TOO_LARGE;
    vel_status status = bounded ? add_suffixes(s, values, &b->bytes, suffixes) : VEL_OK;
    if (status) return status;
    b->sources[b->source_count++] =
        (query_source){.index = s->index, .ranges = &b->ranges[b->range_count],
                       .range_count = s->ranges, .merged = s->merged > 0, .multikey = s->multikey};
    for (uint32_t n = 0; n < s->ranges && !status; n++)
        status = add_range(s, values, n, bounded ? suffixes : NULL, b);
    return status;
}

/* Replace the ranges of *b with those of the union or the intersection of these sources. */
static vel_status bind_sources(const plan_source *sources, uint32_t count, bool is_union,
                               const plan_values *values, bound_plan *b) {
    b->source_count = b->range_count = b->bytes.size = 0;
    for (uint32_t i = 0; i < count; i++) {
        vel_status status = add_source(&sources[i], values, b);
        if (status == VEL_NOT_FOUND && is_union) continue;
        if (!status) continue;
        b->source_count = b->range_count = 0;
        return status == VEL_NOT_FOUND ? VEL_OK : status;
    }
    for (size_t i = 0; i < b->range_count; i++) {
        b->ranges[i].begin = b->bytes.data + (size_t)b->ranges[i].begin;
        b->ranges[i].end = b->bytes.data + (size_t)b->ranges[i].end;
    }
    return VEL_OK;
}

uint64_t bound_plan_entries(const bound_plan *b, bool *exact) {
    uint64_t all = 0;
    for (const query_source *s = b->sources; s < b->sources + b->source_count; s++) {
        for (const query_range *r = s->ranges; r < s->ranges + s->range_count; r++) {
            uint64_t count = 0;
            if (index_count_range(s->index, r->begin, r->begin_size, r->end, r->end_size, &count))
                *exact = false;
            all += count;
        }
    }
    return all;
}

/* --- choosing a plan -------------------------------------------------------------------------- */

/* Returns VEL_MISMATCH unless the guard allows its value. Overwrites *key. */
static vel_status check_guard(const plan_guard *g, const plan_values *values, vel_buffer *key) {
    key->size = 0;
    vel_status status = values->key_of(values->all, g->position, key);
    if (status) return status;
    for (uint32_t low = 0, high = g->range_count; low < high;) {
        uint32_t middle = (low + high) / 2;
        const query_range *r = &g->ranges[middle];
        int order = bytes_order(key->data, key->size, r->begin, r->begin_size);
        if (order < 0) high = middle;
        else if (!order || bytes_order(key->data, key->size, r->end, r->end_size) < 0)
            return VEL_OK;
        else low = middle + 1;
    }
    return VEL_MISMATCH;
}

static vel_status source_entries(const plan_source *s, const plan_values *values, bound_plan *b,
                                 uint64_t *out) {
    bool exact;
    vel_status status = bind_sources(s, 1, false, values, b);
    *out = bound_plan_entries(b, &exact);
    return status;
}

/* The expected number of entries read to find `limit` of the matches. */
static double walk_length(uint64_t entries, uint64_t matches, uint64_t limit) {
    double each = (double)entries / (double)(matches ? matches : 1);
    double length = (double)limit * (each > WALK_ENTRIES_MIN ? each : WALK_ENTRIES_MIN);
    return length < (double)entries ? length : (double)entries;
}

uint64_t plan_walk_budget(uint64_t rival) { return 2 * rival + WALK_SLACK; }

/* Returns VEL_MISMATCH if the index counts for these values favor a rival, as in the planner. Near
 * the break-even point both rivals pass, so that such queries are not planned every time. */
static vel_status check_rivals(const cached_plan *p, const plan_values *values, uint64_t limit,
                               bound_plan *b) {
    uint64_t own, other, rival = UINT64_MAX;
    vel_status status = source_entries(p->sources, values, b, &own);
    if (status || own <= WALK_SLACK) return status;
    for (uint32_t i = 0; i < p->rival_count; i++) {
        if ((status = source_entries(&p->rivals[i], values, b, &other))) return status;
        if (other < rival) rival = other;
    }
    if (p->order_count)
        return (double)own <= 2 * walk_length(rival, own, limit) ? VEL_OK : VEL_MISMATCH;
    b->budget = plan_walk_budget(rival);
    return walk_length(own, rival, limit) <= (double)b->budget ? VEL_OK : VEL_MISMATCH;
}

vel_status cached_plan_bind_keys(const cached_plan *p, plan_key_of key_of, const void *all,
                                 uint64_t limit, bound_plan *b) {
    plan_values values = {key_of, all};
    vel_status status;
    b->plan = p;
    b->budget = UINT64_MAX;
    for (uint32_t i = 0; i < p->guard_count; i++)
        if ((status = check_guard(&p->guards[i], &values, &b->bytes))) return status;
    if (p->rival_count && (status = check_rivals(p, &values, limit, b))) return status;
    return bind_sources(p->sources, p->source_count, p->is_union, &values, b);
}

static vel_status encoded_key(const void *values, uint32_t position, vel_buffer *out) {
    filter_value value = ((const filter_value *)values)[position];
    return value_key(value.at, value.end, NULL, KEYS_MAX, out);
}

vel_status cached_plan_bind(const cached_plan *p, const filter_value *values, uint64_t limit,
                            bound_plan *b) {
    return cached_plan_bind_keys(p, encoded_key, values, limit, b);
}

void bound_plan_query(const bound_plan *b, uint64_t skip, uint64_t limit, vel_query *q) {
    const cached_plan *p = b->plan;
    bool intersects = p->source_count > 1 && !p->is_union;
    q->sources = b->sources;
    q->source_count = intersects ? 1 : b->source_count;
    q->other = intersects ? &b->sources[1] : NULL;
    q->reverse = p->reverse;
    q->distinct = p->distinct;
    q->recheck = p->source_count == 1 && !p->is_union;
    q->skip = p->order_count ? 0 : skip;
    q->limit = p->order_count ? UINT64_MAX : limit;
    uint64_t entries = ENTRY_LIMIT + (q->limit == UINT64_MAX ? p->total : p->per_document * limit);
    q->entry_limit = (entries < b->budget ? entries : b->budget) + p->per_document * skip;
}
