/* column.c: see column.h. */
#include "eval/column.h"

#include "base/limits.h"
#include "eval/row_ids.h"
#include "platform/pages.h"

#define PREFETCH_DISTANCE 24       /* records prefetched ahead of the current one */
#define HUGE_BYTES ((size_t)4 << 20)       /* use huge pages from this size on, as numpy does */
#define HUGE_PAGE ((uintptr_t)2 << 20)
#define CHARACTER_MAX 0x10FFFFu
#define REPLACEMENT_CHARACTER 0xFFFDu      /* substituted for a corrupt character */

/* --- building --------------------------------------------------------------------------------- */

static void column_close(vel_column *c) {
    path_free(&c->path);
    buffer_free(&c->types);
    buffer_free(&c->values);
    buffer_free(&c->text);
}

void columns_close(vel_columns *x) {
    for (uint32_t i = 0; i < x->count; i++) column_close(&x->columns[i]);
    free(x->columns);
    free(x->positions);
    key_table_free(&x->inline_names);
    free(x->inline_positions);
    free(x->others);
    buffer_free(&x->ids);
    memset(x, 0, sizeof *x);
}

/* Page faults on fresh memory cost more than filling it, and huge pages make them rare. This is
 * only a hint. */
static void advise_huge_pages(const vel_buffer *b) {
    uintptr_t from = ((uintptr_t)b->data + HUGE_PAGE - 1) & ~(HUGE_PAGE - 1);
    uintptr_t to = ((uintptr_t)b->data + b->capacity) & ~(HUGE_PAGE - 1);
    if (b->capacity >= HUGE_BYTES && to > from) platform_advise_huge((void *)from, to - from, true);
}

static vel_status reserve(vel_buffer *b, size_t more) {
    if (b->capacity - b->size >= more) return VEL_OK;
    vel_status status = buffer_grow(b, more);
    if (!status) advise_huge_pages(b);
    return status;
}

/* Reserve a column's rows up to x->reserved, and mark those of the slice as not found. */
static vel_status column_begin(const vel_columns *x, vel_column *c) {
    size_t rows = x->reserved - c->types.size;
    if (!c->values.size) {
        if (x->expected > rows) rows = x->expected;
        vel_status status = reserve(&c->values, (rows + 1) * sizeof(int64_t));
        if (status) return status;
        store_i64(c->values.data, 0);
        c->values.size = sizeof(int64_t);
    }
    vel_status status = reserve(&c->types, rows);
    if (!status) status = reserve(&c->values, rows * sizeof(int64_t));
    if (status) return status;
    if (x->reserved > c->types.size)
        memset(c->types.data + c->types.size, 0, x->reserved - c->types.size);
    return VEL_OK;
}

/* Start a column that is discovered midway, with nulls for all earlier rows. */
static vel_status column_begin_late(const vel_columns *x, vel_column *c) {
    vel_status status = column_begin(x, c);
    if (status) return status;
    if (x->from) {
        memset(c->types.data, COLUMN_NULL, x->from);
        c->met |= COLUMN_NULL;
    }
    memset(c->values.data, 0, (x->from + 1) * sizeof(int64_t));
    c->types.size = x->from;
    c->values.size = (x->from + 1) * sizeof(int64_t);
    return VEL_OK;
}

static vel_status columns_grow(vel_columns *x) {
    uint32_t capacity = x->capacity;
    if (array_reserve(x->columns, x->count, capacity, 1, 16)) return VEL_E_NOMEM;
    return array_reserve(x->others, x->count, x->capacity, 1, 16);
}

vel_status columns_open(vel_columns *x, const uint8_t *dotted, size_t size) {
    vel_status status = columns_grow(x);
    if (status) return status;
    vel_column *c = &x->columns[x->count++];
    memset(c, 0, sizeof *c);
    return size ? path_compile(&c->path, dotted, size) : VEL_OK;
}

/* --- slices ----------------------------------------------------------------------------------- */

static vel_status grow_positions(vel_columns *x, uint32_t names) {
    if (x->position_count > names) return VEL_OK;
    if (array_resize(x->positions, x->position_count, names + 1)) return VEL_E_NOMEM;
    memset(x->positions + x->position_count, 0,
           (names + 1 - x->position_count) * sizeof *x->positions);
    x->position_count = names + 1;
    return VEL_OK;
}

static void map_column(vel_columns *x, uint32_t index, uint32_t number) {
    x->columns[index].number = number;
    x->positions[number] = index + 1;
}

typedef struct { const uint8_t *bytes; size_t size; } name_key;

/* A key_table has no empty key, so a byte that is not UTF-8 stands for it. */
static name_key key_of(const uint8_t *name, size_t size) {
    return size ? (name_key){name, size} : (name_key){(const uint8_t *)"\xff", 1};
}

/* Column index + 1 of an inline name; 0: none. */
static uint32_t inline_position(const vel_columns *x, const uint8_t *name, size_t size) {
    name_key key = key_of(name, size);
    uint32_t at;
    return key_table_find(&x->inline_names, key.bytes, key.size, &at) ? x->inline_positions[at] : 0;
}

/* Requires: the column's path is one name, which has no inline position. */
static vel_status map_inline_column(vel_columns *x, uint32_t index) {
    name_key key = key_of(x->columns[index].path.text, x->columns[index].path.text_size);
    uint32_t at, count = x->inline_names.count;
    if (array_reserve(x->inline_positions, count, x->inline_capacity, 1, 16)) return VEL_E_NOMEM;
    vel_status status = key_table_add(&x->inline_names, key.bytes, key.size, &at);
    if (!status) x->inline_positions[at] = index + 1;
    return status;
}

/* Decide how rows find the value of a column that has no number so far. */
static vel_status place_column(vel_columns *x, uint32_t index, const vel_names *names) {
    vel_path *path = &x->columns[index].path;
    if (path->parts) path_resolve(path, names);
    uint32_t number = path->count == 1 ? path->parts[0].number : 0;
    if (path->count == 1 && !number) {
        uint32_t position = inline_position(x, path->text, path->text_size);
        if (!position) return map_inline_column(x, index);
        if (position == index + 1) return VEL_OK;
    }
    if (number && number < x->position_count && !x->positions[number]) map_column(x, index, number);
    else x->others[x->other_count++] = index;
    return VEL_OK;
}

vel_status columns_begin(vel_columns *x, const vel_names *names, size_t rows) {
    vel_status status = grow_positions(x, names_count(names));
    x->reserved = x->from + rows;
    x->other_count = 0;
    for (uint32_t i = 0; i < x->count && !status; i++) {
        vel_column *c = &x->columns[i];
        if (!c->number) status = place_column(x, i, names);
        if (!status) status = column_begin(x, c);
    }
    return status;
}

/* The bitwise OR of the rows' types. Sets *missing if a row has no type yet. */
static uint32_t types_seen(const uint8_t *types, size_t count, bool *missing) {
    uint8_t met = 0, none = 0;
    for (size_t i = 0; i < count; i++) {
        met |= types[i];
        none |= !types[i];
    }
    *missing = none;
    return met;
}

void columns_end(vel_columns *x) {
    for (uint32_t i = 0; i < x->count; i++) {
        vel_column *c = &x->columns[i];
        bool missing;
        c->met |= types_seen(c->types.data + x->from, x->rows - x->from, &missing);
        if (missing) {
            int64_t *values = (int64_t *)(void *)c->values.data;
            c->met |= COLUMN_NULL;
            for (size_t row = x->from; row < x->rows; row++) {
                if (c->types.data[row]) continue;
                c->types.data[row] = COLUMN_NULL;
                values[row + 1] = values[row];  /* an empty range, in a string column */
            }
        }
        c->types.size = x->rows;
        c->values.size = (x->rows + 1) * sizeof(int64_t);
    }
    x->from = x->rows;
}

/* --- one row ---------------------------------------------------------------------------------- */

static uint32_t count_characters(const uint8_t *text, size_t size) {
    uint32_t count = 0;
    for (size_t i = 0; i < size; i++) count += (text[i] & 0xC0) != 0x80;
    return count;
}

VEL_INLINE void set_row(vel_column *c, size_t row, uint8_t type, int64_t value) {
    c->types.data[row] = type;
    store_i64(c->values.data + sizeof value * (row + 1), value);
}

static vel_status set_text(vel_column *c, size_t row, uint8_t type, const uint8_t *text,
                           size_t size) {
    vel_status status = buffer_reserve(&c->text, size);
    if (status) return status;
    if (size) memcpy(c->text.data + c->text.size, text, size);
    c->text.size += size;
    set_row(c, row, type, (int64_t)c->text.size);
    return VEL_OK;
}

static vel_status set_string(vel_column *c, size_t row, const uint8_t *text, size_t size) {
    if (size > c->longest) {
        uint32_t characters = count_characters(text, size);
        if (characters > c->longest) c->longest = characters;
    }
    if (vel_unlikely(size && !text[size - 1])) c->longest = COLUMN_LONGEST;
    return set_text(c, row, COLUMN_STRING, text, size);
}

static vel_status set_other(vel_column *c, size_t row, const uint8_t *value, const uint8_t *end) {
    value_parts parts = parts_read(value);
    int64_t bits;
    uint8_t type = column_type(&parts, &bits);
    switch (type) {
    case COLUMN_NULL: return VEL_OK;  /* treated as missing */
    case COLUMN_STRING: return set_string(c, row, parts.data, parts.size);
    case COLUMN_BYTES: return set_text(c, row, COLUMN_BYTES, parts.data, parts.size);
    case COLUMN_OTHER: return set_text(c, row, COLUMN_OTHER, value, (size_t)(end - value));
    default: set_row(c, row, type, bits); return VEL_OK;
    }
}

VEL_INLINE vel_status set_value(vel_column *c, size_t row, const uint8_t *value,
                                const uint8_t *end) {
    if (vel_unlikely(*value < TAG_FIXINT)) return set_other(c, row, value, end);
    set_row(c, row, COLUMN_INT, *value - FIXINT_ZERO);
    return VEL_OK;
}

vel_status column_set(vel_column *c, size_t row, const uint8_t *value, const uint8_t *end) {
    return set_value(c, row, value, end);
}

typedef struct { const uint8_t *value, *end; } found_value;

/* Stop at the first value that is reached by list positions alone. */
static bool take_at_position(void *context, const uint8_t *value, const uint8_t *end,
                             unsigned flags) {
    if (flags & PATH_THROUGH_LIST) return false;
    *(found_value *)context = (found_value){value, end};
    return true;
}

/* Fill a column that is not mapped: ids, longer paths and repeated ones. A path through the
 * elements of a list selects many values, which do not make a row. */
static vel_status set_along_path(vel_column *c, size_t row, const uint8_t *id, const uint8_t *body,
                                 const uint8_t *end) {
    bool list;
    found_value found;
    size_t size = (size_t)(end - body);
    if (!c->path.parts) return set_string(c, row, id, (size_t)(body - id));
    found.value = path_find(&c->path, body, size, &found.end, &list);
    if (list) path_visit(&c->path, body, size, take_at_position, &found);
    return found.value ? set_value(c, row, found.value, found.end) : VEL_OK;
}

/* Like path_compile, for a single name that may contain dots. */
static vel_status path_of_name(vel_path *p, const uint8_t *name, uint32_t size) {
    *p = (vel_path){.count = 1, .text_size = size};
    p->text = malloc(size + 1u);
    p->parts = calloc(1, sizeof *p->parts);
    if (!p->text || !p->parts) return VEL_E_NOMEM;
    memcpy(p->text, name, size);
    p->parts[0] = (path_part){.name = p->text, .size = size, .position = PATH_NO_POSITION};
    return VEL_OK;
}

/* Column index + 1 of the field at `at`, whose name is inline; 0: none. */
static VEL_ONE_COPY uint32_t position_of_inline(const vel_columns *x, const uint8_t *at,
                                                const uint8_t *end) {
    vel_field field;
    return field_read(at, end, &field) ? inline_position(x, field.name, field.name_size) : 0;
}

/* Create a column for the unmapped top-level field at `at`. */
static vel_status discover_field(vel_columns *x, const uint8_t *at, const uint8_t *end) {
    vel_field field;
    if (!field_read(at, end, &field)) return VEL_E_CORRUPT;
    if (x->count == COLUMNS_MAX) return VEL_E_TOO_LARGE;
    vel_status status = columns_grow(x);
    if (status) return status;
    vel_column *c = &x->columns[x->count++];
    memset(c, 0, sizeof *c);
    if (field.number) {
        map_column(x, x->count - 1, field.number);
    } else {
        status = path_of_name(&c->path, field.name, field.name_size);
        if (!status) status = map_inline_column(x, x->count - 1);
    }
    return status ? status : column_begin_late(x, c);
}

/* Like field_read, but stays in registers in the common case of a one-byte number. */
VEL_INLINE const uint8_t *read_field(const uint8_t *at, const uint8_t *end, uint32_t *number,
                                     const uint8_t **value) {
    if (vel_likely(at < end && (uint8_t)(*at - 1) < 0x7F)) {
        *number = *at;
        *value = at + 1;
        return value_skip(at + 1, end);
    }
    vel_field field;
    at = field_read_other(at, end, &field);
    *number = field.number;
    *value = field.value;
    return at;
}

VEL_INLINE vel_status add_row(vel_columns *x, const uint8_t *record) {
    const uint8_t *id = record_id(record), *body = id + record_id_size(record),
                  *end = record + record_size(record);
    uint32_t fields, left = x->all ? UINT32_MAX : x->count - x->other_count;
    size_t row = x->rows;
    vel_status status = VEL_OK;
    const uint8_t *at = varint_read(body, end, &fields);
    for (; at && fields && left; fields--) {
        uint32_t number;
        const uint8_t *field = at, *value;
        at = read_field(field, end, &number, &value);
        if (vel_unlikely(!at)) break;
        if (vel_unlikely(number >= x->position_count)) continue;  /* corrupt name number */
        uint32_t ordinal = x->positions[number];
        if (vel_unlikely(!number)) ordinal = position_of_inline(x, field, end);
        if (!ordinal && x->all) {
            status = discover_field(x, field, end);
            if (status) return status;
            ordinal = x->count;
        }
        if (!ordinal) continue;
        status = set_value(&x->columns[ordinal - 1], row, value, at);
        if (status) return status;
        left--;
    }
    for (uint32_t i = 0; i < x->other_count && !status; i++)
        status = set_along_path(&x->columns[x->others[i]], row, id, body, end);
    x->rows++;
    return status;
}

vel_status columns_add(vel_columns *x, const uint8_t *const *records, size_t count) {
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        if (i + PREFETCH_DISTANCE < count) {
            __builtin_prefetch(records[i + PREFETCH_DISTANCE]);
            __builtin_prefetch(records[i + PREFETCH_DISTANCE] + 64);
        }
        int64_t expiry = record_expiry(records[i]);
        if (vel_unlikely(expiry) && expiry <= x->now) continue;
        if (x->keeps_ids) status = row_ids_add(&x->ids, x->rows, records[i]);
        if (!status) status = add_row(x, records[i]);
    }
    return status;
}

/* --- sorting ---------------------------------------------------------------------------------- */

/* The offset in the text of the bytes of a row that has some. */
static int64_t text_start(const vel_column *c, size_t row) {
    while (row && c->types.data[row - 1] & COLUMN_FIXED) row--;
    return load_i64(c->values.data + sizeof(int64_t) * row);
}

/* Fill the reserved buffers of `to` with these rows of `from`. */
static void gather(vel_column *to, const vel_column *from, const uint32_t *order, size_t rows) {
    const int64_t *values = (const int64_t *)(const void *)from->values.data;
    int64_t value = 0;
    store_i64(to->values.data, 0);
    for (size_t row = 0; row < rows; row++) {
        if (row + PREFETCH_DISTANCE < rows)
            __builtin_prefetch(values + order[row + PREFETCH_DISTANCE] + 1);
        uint8_t type = from->types.data[order[row]];
        if (type != COLUMN_NULL) value = values[order[row] + 1];  /* else as in columns_end */
        if (!(type & COLUMN_FIXED)) {
            int64_t start = text_start(from, order[row]);
            size_t size = (size_t)(value - start);
            if (size) memcpy(to->text.data + to->text.size, from->text.data + start, size);
            to->text.size += size;
            value = (int64_t)to->text.size;
        }
        set_row(to, row, type, value);
    }
    to->types.size = from->types.size;
    to->values.size = from->values.size;
}

static vel_status reorder(vel_column *c, const uint32_t *order, size_t rows) {
    vel_column sorted = {.number = c->number, .met = c->met, .longest = c->longest};
    if (limits_check() || limits_fit(0, c->types.size + c->values.size + c->text.size))
        return VEL_E_STOPPED;
    vel_status status = reserve(&sorted.types, c->types.size);
    if (!status) status = reserve(&sorted.values, c->values.size);
    if (!status) status = reserve(&sorted.text, c->text.size);
    if (!status) {
        gather(&sorted, c, order, rows);
        vel_column unsorted = {.types = c->types, .values = c->values, .text = c->text};
        sorted.path = c->path;
        *c = sorted;
        column_close(&unsorted);
    } else {
        column_close(&sorted);
    }
    return status;
}

vel_status columns_sort(vel_columns *x) {
    if (x->rows < 2) return VEL_OK;
    if (limits_fit(0, x->rows * (ROW_IDS_SORT_BYTES + sizeof(uint32_t)))) return VEL_E_STOPPED;
    uint32_t *order = malloc(x->rows * sizeof *order);
    vel_status status = order ? row_ids_sort(&x->ids, 0, x->rows, order) : VEL_E_NOMEM;
    buffer_free(&x->ids);
    for (uint32_t i = 0; i < x->count && !status; i++)
        status = reorder(&x->columns[i], order, x->rows);
    free(order);
    return status;
}

/* --- strings ---------------------------------------------------------------------------------- */

static const uint8_t *read_character(const uint8_t *p, const uint8_t *end, uint32_t *out) {
    uint32_t first = *p++;
    *out = first;
    if (first < 0x80) return p;
    int more = first >= 0xF0 ? 3 : first >= 0xE0 ? 2 : 1;
    *out = first & (0x3Fu >> more);
    for (; more && p < end; more--) *out = *out << 6 | (*p++ & 0x3F);
    if (vel_unlikely(*out > CHARACTER_MAX)) *out = REPLACEMENT_CHARACTER;
    return p;
}

void column_characters(const vel_column *c, uint32_t width, uint32_t *to) {
    int64_t at = 0;
    memset(to, 0, c->types.size * (size_t)width * sizeof *to);
    if (!c->text.size) return;
    for (size_t i = 0; i < c->types.size; i++, to += width) {
        if (c->types.data[i] != COLUMN_STRING) continue;
        int64_t stop = load_i64(c->values.data + sizeof stop * (i + 1));
        const uint8_t *p = c->text.data + at, *end = c->text.data + stop;
        for (uint32_t *next = to; p < end && next < to + width; next++)
            p = read_character(p, end, next);
        at = stop;
    }
}
