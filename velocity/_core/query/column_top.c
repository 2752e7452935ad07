/* column_top.c: see column_top.h. */
#include "query/column_top.h"

#include "base/radix.h"
#include "query/column_filter.h"
#include "scan/scan.h"
#include "value/value_key.h"

#define TOP_MAX 1024u               /* the largest k; above it, all documents are sorted */
#define TIES_SHARE 8u               /* a scan is faster if over 1/8 of the rows tie with the last */

typedef struct {
    radix_item *rows, *spare;  /* [2 * kept + COLUMN_BLOCK]: candidates, as `rank_of` and tag */
    vel_buffer memory;         /* of both */
    size_t count, wanted;
    size_t kept;               /* `wanted`, or the rows after the last trim, with all their ties */
    uint8_t types;             /* bitwise OR of the column's types */
    bool naive;                /* its encoded values must be dates or naive times, not decimals */
    int64_t flip;              /* -1: descending. ~x reverses the order and never overflows */
    int64_t cutoff;            /* the key of the last of the top `wanted` rows, if has_cutoff */
    bool has_cutoff;
} top_rows;

/* --- keys ------------------------------------------------------------------------------------- */

#define KEY_MISSING INT64_MIN       /* null and missing come first, then NaN */
#define KEY_NAN (INT64_MIN + 1)
#define FLOAT_EXACT ((int64_t)1 << 53)
#define DECIMAL_PLACES 6            /* the key of a decimal counts millionths */

/* Map a float to an int, preserving order. */
static int64_t float_key(double value) {
    int64_t bits;
    if (value != value) return KEY_NAN;
    value += 0.0;  /* turns -0.0 into 0.0 */
    memcpy(&bits, &value, sizeof bits);
    return bits ^ ((bits >> 63) & INT64_MAX);
}

/* The key of a cell in a column with these types. Returns false if it cannot be represented. */
static bool cell_key(uint8_t types, uint8_t type, int64_t value, int64_t *key) {
    *key = KEY_MISSING;
    if (!type || type == COLUMN_NULL) return true;
    *key = value;
    if (type == COLUMN_FLOAT) {
        double real;
        memcpy(&real, &value, sizeof real);
        *key = float_key(real);
        return true;
    }
    if (type == COLUMN_INT && types & COLUMN_FLOAT) {
        *key = float_key((double)value);
        return value >= -FLOAT_EXACT && value <= FLOAT_EXACT;
    }
    return (type == COLUMN_INT || type == COLUMN_TIME) && value > KEY_NAN;
}

/* Like cell_key, for COLUMN_OTHER. */
static bool encoded_key(const top_rows *t, const uint8_t *value, int64_t *key) {
    if (t->naive) return tag_is_naive(*value) && (*key = naive_read(value)) > KEY_NAN;
    if (!tag_is_decimal(*value)) return false;
    vel_decimal d = decimal_read(value);
    d.exponent += DECIMAL_PLACES;
    return d.exponent >= 0 && decimal_truncate(d, key) && *key > KEY_NAN;
}

static bool encoded_keys(const top_rows *t, const cached_column *by, size_t at, size_t count,
                         int64_t *keys) {
    const uint8_t *end;
    for (size_t i = 0; i < count; i++, at++) {
        keys[i] = KEY_MISSING;
        if (by->types[at] == COLUMN_OTHER &&
            !encoded_key(t, codes_value(&by->codes, (uint32_t)by->values[at], &end), &keys[i]))
            return false;
    }
    return true;
}

static bool comparable(uint8_t types) {
    types &= (uint8_t)~COLUMN_NULL;
    return !(types & (uint8_t)~(COLUMN_INT | COLUMN_FLOAT)) || types == COLUMN_TIME ||
           types == COLUMN_OTHER;
}

/* The keys of a block for an ascending sort, possibly in `buffer`. NULL if a cell has no key. */
static const int64_t *block_keys(const top_rows *t, const cached_column *by, size_t at,
                                 size_t count, int64_t *buffer) {
    if (t->types & COLUMN_OTHER) return encoded_keys(t, by, at, count, buffer) ? buffer : NULL;
    uint8_t one = column_one_type(by->types + at, count);
    if (one == COLUMN_TIME || (one == COLUMN_INT && !(t->types & COLUMN_FLOAT)))
        return by->values + at;
    for (size_t i = 0; i < count; i++)
        if (!cell_key(t->types, by->types[at + i], by->values[at + i], &buffer[i])) return NULL;
    return buffer;
}

/* --- rows ------------------------------------------------------------------------------------- */

/* Map a key to an unsigned one, preserving order. */
static uint64_t rank_of(int64_t key) { return (uint64_t)(key ^ INT64_MIN); }

static vel_status make_room(top_rows *t, size_t kept) {
    size_t capacity = 2 * kept + COLUMN_BLOCK;
    t->kept = kept;
    t->memory.size = t->count * sizeof *t->rows;
    vel_status status = buffer_reserve(&t->memory, 2 * capacity * sizeof *t->rows);
    if (status) return status;
    t->rows = (radix_item *)(void *)t->memory.data;
    t->spare = t->rows + capacity;
    return VEL_OK;
}

/* Keep the top rows and those that tie with the last, since only the documents have the ids.
 * Returns VEL_OK, VEL_E_NOMEM, or VEL_NOT_FOUND if these are too many of `all` rows. */
static vel_status trim(top_rows *t, size_t all) {
    if (t->count < t->wanted) return VEL_OK;
    radix_sort(t->rows, t->spare, t->count);
    t->cutoff = (int64_t)t->rows[t->wanted - 1].key ^ INT64_MIN;
    t->has_cutoff = true;
    while (t->rows[t->count - 1].key > rank_of(t->cutoff)) t->count--;
    if (t->count > t->wanted + TOP_MAX + all / TIES_SHARE) return VEL_NOT_FOUND;
    return make_room(t, t->count);
}

/* Select the top rows. Returns as trim does, or VEL_NOT_FOUND if a value has no key. */
static vel_status find(top_rows *t, const column_filter *filter, const column_request *r,
                       const cached_column *by, const uint32_t *tags) {
    uint8_t matches[COLUMN_BLOCK + 8];
    int64_t buffer[COLUMN_BLOCK];
    for (size_t at = 0; at < r->rows; at++) t->types |= by->types[at];
    if (!comparable(t->types)) return VEL_NOT_FOUND;
    t->naive = t->types & COLUMN_OTHER && tag_is_naive(*by->codes.bytes.data);
    for (size_t at = 0, count; (count = column_filter_next(filter, r, at, matches)); at += count) {
        const int64_t *keys = block_keys(t, by, at, count, buffer);
        if (!keys) return VEL_NOT_FOUND;
        if (t->has_cutoff && t->flip)
            column_keep_range(keys, count, ~t->cutoff, INT64_MAX, 0, matches);
        else if (t->has_cutoff)
            column_keep_range(keys, count, INT64_MIN, t->cutoff, 0, matches);
        memset(matches + count, 0, 8);
        for (size_t i = 0; i < count; i += 8) {
            if (!load_u64(matches + i)) continue;
            for (size_t n = i; n < i + 8; n++) {
                if (!matches[n]) continue;
                /* block_keys has not checked a block that it returned as it is. */
                if (keys != buffer && keys[n] <= KEY_NAN) return VEL_NOT_FOUND;
                t->rows[t->count++] = (radix_item){rank_of(keys[n] ^ t->flip), tags[at + n]};
            }
        }
        if (t->count < 2 * t->kept && t->has_cutoff) continue;
        vel_status status = trim(t, r->rows);
        if (status) return status;
    }
    return trim(t, r->rows);
}

/* --- documents -------------------------------------------------------------------------------- */

/* Whether a document's current value is still in the top k. It is not if a writer has moved it past
 * the cutoff, since rows that were not selected may then precede it. */
static bool still_in_top(const top_rows *t, const sort_field *field, const vel_record *r) {
    const uint8_t *end;
    bool list;
    int64_t bits = 0;
    uint8_t type = 0;
    const uint8_t *value = path_find(&field->path, r->body, r->body_size, &end, &list);
    if (value) {
        value_parts parts = parts_read(value);
        type = *value == TAG_TIME_TZ ? COLUMN_OTHER : column_type(&parts, &bits);
    }
    int64_t key = 0;
    bool has_key = type == COLUMN_OTHER ? encoded_key(t, value, &key)
                                        : cell_key(t->types, type, bits, &key);
    if (!has_key || type & ~(t->types | COLUMN_NULL)) return false;
    return !t->has_cutoff || (key ^ t->flip) <= t->cutoff;
}

typedef struct {
    top_rows *t;
    vel_filter *f;
    vel_sort *order;
    vel_error *error;
} feeder;

/* record_visit */
static vel_status feed_document(void *context, vel_engine *e, const uint8_t *record) {
    const feeder *g = context;
    vel_record r;
    record_read(record, &r);
    if (!still_in_top(g->t, g->order->fields, &r) ||
        (g->f && filter_try(g->f, r.body, r.body_size) != FILTER_YES))
        return VEL_OK;
    return sort_add(g->order, record, g->error);
}

/* Add the documents of the selected rows to the sort. Several documents may share a tag. */
static vel_status feed_sort(vel_view *view, vel_filter *f, top_rows *t, vel_sort *order,
                            vel_error *error) {
    vel_status status = VEL_OK;
    if (f) filter_resolve(f);
    for (size_t i = 0; i < t->count; i++) t->rows[i].key = t->rows[i].value;
    size_t tags = radix_sort_unique(t->rows, t->spare, t->count);
    feeder g = {t, f, order, error};
    for (size_t i = 0; i < tags && !status; i++)
        status = view_visit_tag(view, t->rows[i].key, feed_document, &g, error);
    return status;
}

static vel_status select_top(vel_view *view, vel_filter *f, vel_sort *order, top_rows *t,
                             vel_error *error) {
    vel_collection *c = view->c;
    column_request r = {0};
    column_filter filter;
    uint32_t position;
    if (!column_filter_request(&filter, f, &r) ||
        !column_request_add(&r, order->fields->path.parts[0].number, &position) ||
        !column_cache_enter(view, &r))
        return VEL_NOT_FOUND;
    vel_status status = column_filter_open(&filter, &r);
    if (!status) status = find(t, &filter, &r, r.columns[position], c->columns->tags);
    column_cache_leave(c);
    column_filter_close(&filter);
    if (!status) status = feed_sort(view, f, t, order, error);
    if (status) sort_clear(order);
    return status;
}

vel_status engine_top_cached(vel_view *view, vel_filter *f, vel_sort *order, vel_error *error) {
    const sort_field *field = order->fields;
    bool has_one_key = order->field_count == 1 || field[1].id;
    if (!has_one_key || field->id || field->path.count != 1 || !order->wanted ||
        order->wanted > TOP_MAX)
        return VEL_NOT_FOUND;
    path_resolve(&order->fields->path, order->names);
    top_rows t = {.wanted = order->wanted, .flip = field->descending ? -1 : 0};
    vel_status status = make_room(&t, t.wanted);
    if (!status) status = select_top(view, f, order, &t, error);
    buffer_free(&t.memory);
    return status;
}
