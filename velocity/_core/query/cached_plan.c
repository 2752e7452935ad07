/* cached_plan.c: see cached_plan.h. */
#include "query/cached_plan.h"

#include "value/value_key.h"
#include "value/value_order.h"

#define KEYS_MAX ((size_t)64 << 10)  /* bytes of all bounds */
/* These equal the constants of bindings/query/plan_cache.pxi. */
#define ENTRY_LIMIT 1000u
#define WALK_SLACK 64u
#define WALK_ENTRIES_MIN 4.0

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

static vel_status add_key(vel_buffer *bytes, filter_value value, bool descending) {
    size_t at = bytes->size;
    vel_status status = value_key(value.at, value.end, NULL, KEYS_MAX, bytes);
    if (!status && descending) value_key_invert(bytes->data + at, bytes->size - at);
    return status;
}

static vel_status add_repeated(vel_buffer *bytes, uint8_t byte, size_t count) {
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

static value_class class_of(filter_value value) {
    return value_class_of(parts_read(value.at).kind);
}

/* The first byte of the least and of the greatest key that a comparison can match. */
static const uint8_t class_keys[][2] = {
    [CLASS_NULL] = {KEY_NULL, KEY_NULL}, [CLASS_NUMBER] = {KEY_NUMBER_BELOW, KEY_NUMBER_ABOVE},
    [CLASS_STRING] = {KEY_STRING, KEY_STRING}, [CLASS_BYTES] = {KEY_BYTES, KEY_BYTES},
    [CLASS_BOOL] = {KEY_FALSE, KEY_TRUE}, [CLASS_TIME] = {KEY_TIME, KEY_TIME},
};

/* Append one end of a range: a bound's key, or else the byte `open`. */
static vel_status add_end(vel_buffer *bytes, plan_bound bound, const filter_value *values,
                          bool descending, bool after, uint8_t open, key_part *out) {
    out->at = bytes->size;
    vel_status status = bound.present ? add_key(bytes, values[bound.position], descending)
                                      : add_repeated(bytes, open, 1);
    if (!status && bound.present && after) status = add_repeated(bytes, 0xFF, INDEX_AFTER);
    out->size = bytes->size - out->at;
    return status;
}

/* Append the two suffixes that all ranges of a source share. Returns VEL_NOT_FOUND if the ranges
 * are empty. */
static vel_status add_suffixes(const plan_source *s, const filter_value *values, vel_buffer *bytes,
                               key_part *begin, key_part *end) {
    if (!s->low.present && !s->high.present) {
        *begin = (key_part){0, 0};
        *end = (key_part){bytes->size, INDEX_AFTER};
        return add_repeated(bytes, 0xFF, INDEX_AFTER);
    }
    value_class class = class_of(values[(s->low.present ? s->low : s->high).position]);
    if (s->high.present && class_of(values[s->high.position]) != class) return VEL_NOT_FOUND;
    bool descending = s->index->descending[s->fields];
    plan_bound from = descending ? s->high : s->low, to = descending ? s->low : s->high;
    const uint8_t *keys = class_keys[class];
    uint8_t first = descending ? (uint8_t)~keys[1] : keys[0];
    uint8_t last = descending ? (uint8_t)~keys[0] : keys[1];
    vel_status status = add_end(bytes, from, values, descending, !from.included, first, begin);
    if (!status) status = add_end(bytes, to, values, descending, to.included, last + 1, end);
    if (status) return status;
    int order = bytes_order(bytes->data + begin->at, begin->size, bytes->data + end->at, end->size);
    return order < 0 ? VEL_OK : VEL_NOT_FOUND;
}

/* Add range n: a combination of values, followed by each suffix. Its bounds are offsets. */
static vel_status add_range(const plan_source *s, const filter_value *values, uint32_t n,
                            key_part begin, key_part end, bound_plan *b) {
    query_range *range = &b->ranges[b->range_count++];
    key_part prefix = {b->bytes.size, 0};
    vel_status status = VEL_OK;
    range->prefix_size = 0;
    for (uint32_t i = 0; i < s->fields && !status; i++) {
        status = add_key(&b->bytes, values[s->first[i] + n % s->choices[i]],
                         s->index->descending[i]);
        n /= s->choices[i];
        prefix.size = b->bytes.size - prefix.at;
        if (i + 1 == s->merged) range->prefix_size = (uint32_t)prefix.size;
    }
    if (!status) status = add_part(&b->bytes, begin);
    range->begin = (const uint8_t *)prefix.at;
    range->begin_size = (uint32_t)(prefix.size + begin.size);
    range->end = (const uint8_t *)b->bytes.size;
    range->end_size = (uint32_t)(prefix.size + end.size);
    if (!status) status = add_part(&b->bytes, prefix);
    return status ? status : add_part(&b->bytes, end);
}

/* Returns VEL_NOT_FOUND, and adds nothing, if the source has no entries for these values. */
static vel_status add_source(const plan_source *s, const filter_value *values, bound_plan *b) {
    key_part begin, end;
    if (s->ranges > PLAN_RANGES_MAX - b->range_count) return VEL_E_TOO_LARGE;
    vel_status status = add_suffixes(s, values, &b->bytes, &begin, &end);
    if (status) return status;
    b->sources[b->source_count++] =
        (query_source){.index = s->index, .ranges = &b->ranges[b->range_count],
                       .range_count = s->ranges, .merged = s->merged > 0, .multikey = s->multikey};
    for (uint32_t n = 0; n < s->ranges && !status; n++)
        status = add_range(s, values, n, begin, end, b);
    return status;
}

/* Replace the ranges of *b with those of the union or the intersection of these sources. */
static vel_status bind_sources(const plan_source *sources, uint32_t count, bool is_union,
                               const filter_value *values, bound_plan *b) {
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

/* Whether a < b, or a <= b. A missing value is unbounded. */
static bool precedes(filter_value a, filter_value b, bool or_equal) {
    return !a.at || !b.at || value_order(NULL, a.at, a.end, b.at, b.end) < (or_equal ? 1 : 0);
}

static bool is_among(filter_value value, filter_value all) {
    for (const uint8_t *next; all.at && all.at < all.end; all.at = next) {
        next = value_skip(all.at, all.end);
        if (value_equal(value.at, value.end, all.at, next)) return true;
    }
    return !all.at;
}

static bool is_valid_for(const cached_plan *p, const filter_value *values) {
    for (const plan_guard *g = p->guards; g < p->guards + p->guard_count; g++) {
        filter_value value = values[g->position];
        if (!(g->kinds >> parts_read(value.at).kind & 1) || !is_among(value, g->among) ||
            !precedes(g->low, value, g->low_included) ||
            !precedes(value, g->high, g->high_included))
            return false;
    }
    return true;
}

static vel_status source_entries(const plan_source *s, const filter_value *values, bound_plan *b,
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

/* Returns VEL_MISMATCH if the index counts for these values favor a rival. */
static vel_status check_rivals(const cached_plan *p, const filter_value *values, uint64_t limit,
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
    b->budget = 2 * rival + WALK_SLACK;
    return walk_length(own, rival, limit) <= (double)b->budget ? VEL_OK : VEL_MISMATCH;
}

vel_status cached_plan_bind(const cached_plan *p, const filter_value *values, uint64_t limit,
                            bound_plan *b) {
    if (!is_valid_for(p, values)) return VEL_MISMATCH;
    b->plan = p;
    b->budget = UINT64_MAX;
    vel_status status = p->rival_count ? check_rivals(p, values, limit, b) : VEL_OK;
    return status ? status : bind_sources(p->sources, p->source_count, p->is_union, values, b);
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
