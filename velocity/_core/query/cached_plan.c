/* cached_plan.c: see cached_plan.h. */
#include "query/cached_plan.h"

#include "value/value_key.h"
#include "value/value_order.h"

#define SERVED_BYTES ((size_t)256 << 10)  /* of the bounds for encoded values */
#define ENTRY_LIMIT 1000u            /* entries that a cached plan may always examine */
#define ENTRIES_PER_RANGE 10u        /* in addition */
#define WALK_SLACK 64u               /* entries that a walk may read, however few a rival has */
#define WALK_ENTRIES_MIN 4.0         /* minimum entries expected per match: 1 / MATCHES_RESIDUAL */

void bound_plan_open(bound_plan *b) {
    b->source_count = 0;
    buffer_borrow(&b->ranges, (uint8_t *)b->ranges_few, sizeof b->ranges_few);
    buffer_borrow(&b->bytes, b->bytes_few, sizeof b->bytes_few);
}

void bound_plan_close(bound_plan *b) {
    buffer_free(&b->ranges);
    buffer_free(&b->bytes);
}

bool cached_plan_is_current(const cached_plan *p, const vel_collection *c) {
    for (const plan_source *s = p->sources; s < p->sources + p->source_count; s++)
        if (s->index && index_multikey(s->index) != s->multikey) return false;
    return p->version == collection_metadata_changes(c) && collection_count(c) <= p->documents;
}

/* --- ranges ----------------------------------------------------------------------------------- */

/* A part of b->bytes, which may still move. */
typedef struct { size_t at, size; } key_part;

VEL_INLINE query_range *ranges_of(const bound_plan *b) {
    return (query_range *)(void *)b->ranges.data;
}
VEL_INLINE size_t range_count(const bound_plan *b) { return b->ranges.size / sizeof(query_range); }

VEL_INLINE bool is_descending(const plan_source *s, uint32_t field) {
    return s->index && s->index->descending[field];
}

VEL_INLINE vel_status add_keys(vel_buffer *bytes, const plan_values *values, uint32_t position,
                               bool descending) {
    size_t at = bytes->size;
    vel_status status = values->keys_of(values->all, position, bytes);
    if (!status && descending) status = value_keys_descend(bytes, at, SIZE_MAX);
    if (status) return status;
    return bytes->size > values->bytes_max ? VEL_E_TOO_LARGE : VEL_OK;
}

VEL_INLINE vel_status add_repeated(vel_buffer *bytes, uint8_t byte, size_t count) {
    if (buffer_reserve(bytes, count)) return VEL_E_NOMEM;
    memset(bytes->data + bytes->size, byte, count);
    bytes->size += count;
    return VEL_OK;
}

static vel_status add_part(vel_buffer *bytes, key_part part) {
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
    vel_status status = bound.present ? add_keys(bytes, values, bound.position, descending)
                                      : add_repeated(bytes, 0, 1);
    if (!status && bound.present && after) status = add_repeated(bytes, 0xFF, INDEX_AFTER);
    out->size = bytes->size - out->at;
    return status;
}

/* The keys of the strings with a prefix start with its key, without the terminator. That is FF if
 * it is inverted, so the upper bound has one more. */
static vel_status add_prefix(const plan_source *s, const plan_values *values, vel_buffer *bytes,
                             key_part suffixes[2]) {
    size_t at = bytes->size;
    vel_status status = add_keys(bytes, values, s->low.position, is_descending(s, s->fields));
    if (status) return status;
    suffixes[0] = (key_part){at, --bytes->size - at};
    suffixes[1] = (key_part){at, suffixes[0].size + 1 + INDEX_AFTER};
    return add_repeated(bytes, 0xFF, 1 + INDEX_AFTER);
}

/* Append the two suffixes that all ranges of a source with a bound share. Returns VEL_NOT_FOUND if
 * the ranges are empty. */
static vel_status add_suffixes(const plan_source *s, const plan_values *values, vel_buffer *bytes,
                               key_part suffixes[2]) {
    if (s->prefix) return add_prefix(s, values, bytes, suffixes);
    bool descending = is_descending(s, s->fields);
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

/* Add the range of the keys that start with `head`, the last part of b->bytes, followed by each
 * suffix. Its bounds are offsets. Without suffixes, the lower bound is a prefix of the upper one
 * and shares its bytes. */
VEL_INLINE vel_status add_range(key_part head, size_t merged_size, const key_part *suffixes,
                                bound_plan *b) {
    query_range range = {
        .begin = (const uint8_t *)head.at, .end = (const uint8_t *)head.at,
        .begin_size = (uint32_t)(head.size + (suffixes ? suffixes[0].size : 0)),
        .end_size = (uint32_t)(head.size + (suffixes ? suffixes[1].size : INDEX_AFTER)),
        .prefix_size = (uint32_t)merged_size};
    vel_status status = suffixes ? add_part(&b->bytes, suffixes[0])
                                 : add_repeated(&b->bytes, 0xFF, INDEX_AFTER);
    if (suffixes) {
        range.end = (const uint8_t *)b->bytes.size;
        if (!status) status = add_part(&b->bytes, head);
        if (!status) status = add_part(&b->bytes, suffixes[1]);
    }
    return status ? status : buffer_append(&b->ranges, &range, sizeof range);
}

/* The keys that an index field may have, and the one of the current combination. */
typedef struct { key_part all, current; } key_choice;

/* Make the key at this offset the current one. */
VEL_INLINE void choose(key_choice *c, const vel_buffer *bytes, size_t at) {
    c->current = (key_part){at, value_key_size(bytes->data + at, c->all.at + c->all.size - at)};
}

/* Advance to the next combination. Returns false after the last one. */
static bool next_combination(key_choice *choices, uint32_t count, const vel_buffer *bytes) {
    while (count--) {
        key_choice *c = &choices[count];
        size_t next = c->current.at + c->current.size;
        bool more = next < c->all.at + c->all.size;
        choose(c, bytes, more ? next : c->all.at);
        if (more) return true;
    }
    return false;
}

/* Add a range for each combination of keys. Returns VEL_MISMATCH if they are too many. */
static vel_status add_combinations(const plan_source *s, key_choice *choices, uint32_t lists,
                                   const key_part *suffixes, size_t bytes_max, bound_plan *b) {
    size_t left = s->merged ? PLAN_MERGED_MAX : lists > 1 ? PLAN_COMBINATIONS_MAX : SIZE_MAX;
    vel_status status = VEL_OK;
    do {
        size_t at = b->bytes.size, merged_size = 0;
        if (!left--) return VEL_MISMATCH;
        for (uint32_t i = 0; i < s->fields && !status; i++) {
            status = add_part(&b->bytes, choices[i].current);
            if (i + 1 == s->merged) merged_size = b->bytes.size - at;
        }
        key_part head = {at, b->bytes.size - at};
        if (!status) status = add_range(head, merged_size, suffixes, b);
        if (!status && b->bytes.size > bytes_max) status = VEL_E_TOO_LARGE;
    } while (!status && next_combination(choices, s->fields, &b->bytes));
    return status;
}

/* Add the ranges of a source, which may be none. */
VEL_INLINE vel_status add_ranges(const plan_source *s, const plan_values *values, bound_plan *b) {
    key_choice choices[INDEX_FIELDS_MAX];
    key_part both[2], *suffixes = s->low.present || s->high.present ? both : NULL;
    vel_status status = suffixes ? add_suffixes(s, values, &b->bytes, both) : VEL_OK;
    if (status) return status == VEL_NOT_FOUND ? VEL_OK : status;
    size_t start = b->bytes.size;
    uint32_t lists = 0;
    for (uint32_t i = 0; i < s->fields; i++) {
        size_t at = b->bytes.size;
        status = add_keys(&b->bytes, values, s->equal[i], is_descending(s, i));
        if (status || b->bytes.size == at) return status;  /* or the list is empty */
        choices[i].all = (key_part){at, b->bytes.size - at};
        choose(&choices[i], &b->bytes, at);
        lists += choices[i].current.size < choices[i].all.size;
    }
    if (lists || s->merged)
        return add_combinations(s, choices, lists, suffixes, values->bytes_max, b);
    return add_range((key_part){start, b->bytes.size - start}, 0, suffixes, b);
}

static int compare_ranges(const void *first, const void *second) {
    const query_range *a = first, *b = second;
    return bytes_order(a->begin, a->begin_size, b->begin, b->begin_size);
}

/* Sort ranges and combine those that overlap. Returns how many remain. */
static size_t make_disjoint(query_range *ranges, size_t count) {
    size_t sorted = 1, kept = 1;
    while (sorted < count && compare_ranges(&ranges[sorted - 1], &ranges[sorted]) <= 0) sorted++;
    if (sorted < count) qsort(ranges, count, sizeof *ranges, compare_ranges);
    for (const query_range *r = ranges + 1; r < ranges + count; r++) {
        query_range *last = &ranges[kept - 1];
        if (bytes_order(r->begin, r->begin_size, last->end, last->end_size) >= 0) {
            ranges[kept++] = *r;
        } else if (bytes_order(r->end, r->end_size, last->end, last->end_size) > 0) {
            last->end = r->end;
            last->end_size = r->end_size;
        }
    }
    return kept;
}

/* Turn the offsets of the ranges into pointers, and divide them among the sources in order. Any
 * that is left over is the range of the keyset. */
static void finish_sources(bound_plan *b) {
    query_range *r = ranges_of(b);
    for (size_t i = 0; i < range_count(b); i++) {
        r[i].begin = b->bytes.data + (size_t)r[i].begin;
        r[i].end = b->bytes.data + (size_t)r[i].end;
    }
    if (b->has_keyset) memcpy(b->keyset, &r[range_count(b) - 2], sizeof b->keyset);
    for (query_source *s = b->sources; s < b->sources + b->source_count; s++) {
        size_t count = s->range_count;
        s->ranges = r;
        if (count > 1) s->range_count = make_disjoint(r, count);
        if (s->range_count < count) b->has_keyset = false;  /* other sources match there too */
        r += count;
    }
}

/* Replace the ranges of *b with those of a combination of sources. */
static vel_status bind_sources(const plan_source *sources, uint32_t count, plan_combination how,
                               const plan_source *keyset, const plan_values *values,
                               bound_plan *b) {
    size_t added = 0;
    vel_status status;
    b->source_count = b->ranges.size = b->bytes.size = 0;
    b->has_keyset = false;
    for (const plan_source *s = sources; s < sources + count; s++) {
        size_t before = range_count(b);
        status = add_ranges(s, values, b);
        added = range_count(b) - before;
        if (status || (!added && how == PLAN_INTERSECTION)) {
            b->source_count = 0;
            return status;
        }
        if (how == PLAN_JOINED && b->source_count) b->sources->range_count += added;
        else if (added)
            b->sources[b->source_count++] = (query_source){
                s->index, .range_count = added, .merged = s->merged > 0, .multikey = s->multikey};
    }
    if (keyset && added == 1) {
        if ((status = add_ranges(keyset, values, b))) return status;
        b->has_keyset = range_count(b) == b->sources->range_count + 1;
    }
    finish_sources(b);
    return VEL_OK;
}

uint64_t bound_plan_entries(const bound_plan *b) {
    uint64_t all = 0, count;
    for (const query_source *s = b->sources; s < b->sources + b->source_count; s++) {
        for (const query_range *r = s->ranges; r < s->ranges + s->range_count; r++) {
            if (s->index)
                (void)index_count_range(s->index, r->begin, r->begin_size, r->end, r->end_size,
                                        &count);
            else
                (void)query_ids_count(b->plan->engine, b->plan->collection, r, &count);
            all += count;
        }
    }
    return all;
}

/* --- choosing a plan -------------------------------------------------------------------------- */

static bool guard_allows(const plan_guard *g, const uint8_t *key, size_t size) {
    for (uint32_t low = 0, high = g->range_count; low < high;) {
        uint32_t middle = (low + high) / 2;
        const query_range *r = &g->ranges[middle];
        int order = bytes_order(key, size, r->begin, r->begin_size);
        if (order < 0) high = middle;
        else if (!order || bytes_order(key, size, r->end, r->end_size) < 0) return true;
        else low = middle + 1;
    }
    return false;
}

/* Returns VEL_MISMATCH unless the guard allows its value. Overwrites *keys. */
static vel_status check_guard(const plan_guard *g, const plan_values *values, vel_buffer *keys) {
    keys->size = 0;
    vel_status status = values->keys_of(values->all, g->position, keys);
    for (size_t at = 0, size; !status && at < keys->size; at += size) {
        size = g->each ? value_key_size(keys->data + at, keys->size - at) : keys->size;
        if (!guard_allows(g, keys->data + at, size)) return g->excludes ? VEL_OK : VEL_MISMATCH;
    }
    return !status && g->excludes && keys->size ? VEL_MISMATCH : status;
}

static vel_status count_entries(const plan_source *sources, uint32_t count,
                                const plan_values *values, bound_plan *b, uint64_t *out) {
    vel_status status = bind_sources(sources, count, PLAN_JOINED, NULL, values, b);
    *out = status ? UINT64_MAX : bound_plan_entries(b);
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
    vel_status status = count_entries(p->sources, p->source_count, values, b, &own);
    if (status || own <= WALK_SLACK) return status;
    for (uint32_t i = 0; i < p->rival_count; i++) {
        status = count_entries(&p->rivals[i], 1, values, b, &other);
        if (status && status != VEL_MISMATCH) return status;
        if (other < rival) rival = other;
    }
    if (rival == UINT64_MAX) return VEL_OK;
    if (cached_plan_sorts_all(p))
        return (double)own <= 2 * walk_length(rival, own, limit) ? VEL_OK : VEL_MISMATCH;
    b->budget = plan_walk_budget(rival);
    return walk_length(own, rival, limit) <= (double)b->budget ? VEL_OK : VEL_MISMATCH;
}

vel_status cached_plan_bind_keys(const cached_plan *p, const plan_values *values, uint64_t limit,
                                 bound_plan *b) {
    vel_status status;
    b->plan = p;
    b->budget = UINT64_MAX;
    for (uint32_t i = 0; i < p->guard_count; i++)
        if ((status = check_guard(&p->guards[i], values, &b->bytes))) return status;
    if (p->rival_count && (status = check_rivals(p, values, limit, b))) return status;
    return bind_sources(p->sources, p->source_count, p->combination, p->keyset, values, b);
}

static vel_status encoded_keys(const void *values, uint32_t position, vel_buffer *out) {
    filter_value value = ((const filter_value *)values)[position];
    value_parts list = parts_read(value.at);
    if (list.kind != KIND_LIST) return value_key(value.at, value.end, NULL, SERVED_BYTES, out);
    vel_status status = VEL_OK;
    uint32_t count = 0;
    const uint8_t *item = varint_read(list.data, value.end, &count), *next;
    for (; !status && count--; item = next) {
        next = value_skip(item, value.end);
        status = value_key(item, next, NULL, SERVED_BYTES, out);
    }
    return status;
}

vel_status cached_plan_bind(const cached_plan *p, const filter_value *values, uint64_t limit,
                            bound_plan *b) {
    return cached_plan_bind_keys(p, &(plan_values){encoded_keys, values, SERVED_BYTES}, limit, b);
}

void bound_plan_query(const bound_plan *b, uint64_t skip, uint64_t limit, vel_query *q) {
    const cached_plan *p = b->plan;
    bool intersects = p->source_count > 1 && p->combination == PLAN_INTERSECTION;
    q->sources = b->sources;
    q->source_count = intersects ? 1 : b->source_count;
    q->other = intersects ? &b->sources[1] : NULL;
    q->reverse = p->reverse;
    q->distinct = p->distinct;
    q->recheck = !intersects && p->combination != PLAN_UNION;
    q->ties = p->ties;
    q->keyset = b->has_keyset ? b->keyset : NULL;
    q->skip = cached_plan_sorts_all(p) ? 0 : skip;
    q->limit = cached_plan_sorts_all(p) ? UINT64_MAX : limit;
    uint64_t entries = ENTRY_LIMIT + ENTRIES_PER_RANGE * (range_count(b) - 1) +
                       (q->limit == UINT64_MAX ? p->total : p->per_document * limit);
    q->entry_limit = (entries < b->budget ? entries : b->budget) + p->per_document * skip;
}
