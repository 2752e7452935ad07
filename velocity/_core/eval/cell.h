/* cell.h: the values of the expression evaluator, alone and in vectors.
 *
 * A cell has a type byte and eight bytes, like a row of a column (column.h). A value that does not
 * fit in eight bytes is a pointer to its encoding, which value_skip has accepted. Its objects may
 * mix inline names with the numbers of one dictionary.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_CELL_H
#define VEL_CELL_H

#include "eval/column.h"
#include "value/value_write.h"

enum {
    CELL_MISSING = 0, CELL_NULL = COLUMN_NULL, CELL_BOOL = COLUMN_BOOL, CELL_INT = COLUMN_INT,
    CELL_FLOAT = COLUMN_FLOAT,
    CELL_TIME = COLUMN_TIME,      /* in UTC */
    CELL_ENCODED = COLUMN_OTHER,  /* any other value, including a time with a zone */
    CELL_DECLINED = 16            /* an error or a rare case: only Python knows the result */
};

#define CELL_BYTES 9u  /* the longest encoding of a cell that is not CELL_ENCODED */

typedef union { int64_t integer; double real; const uint8_t *encoded; } cell_value;
typedef struct { uint8_t type; cell_value as; } vel_cell;
typedef struct { uint8_t *types; cell_value *values; } vel_vector;

VEL_INLINE vel_cell cell_make(uint8_t type, int64_t bits) {
    return (vel_cell){type, {.integer = bits}};
}
VEL_INLINE vel_cell cell_float(double real) { return (vel_cell){CELL_FLOAT, {.real = real}}; }
VEL_INLINE vel_cell cell_missing(void) { return cell_make(CELL_MISSING, 0); }
VEL_INLINE vel_cell cell_null(void) { return cell_make(CELL_NULL, 0); }
VEL_INLINE vel_cell cell_declined(void) { return cell_make(CELL_DECLINED, 0); }

/* The cell of an encoded value. Requires: value_skip has accepted it. */
VEL_INLINE vel_cell cell_read(const uint8_t *p) {
    if (*p >= TAG_FIXINT) return cell_make(CELL_INT, *p - FIXINT_ZERO);
    if (*p > TAG_TIME) return (vel_cell){CELL_ENCODED, {.encoded = p}};
    if (*p == TAG_F64) return cell_float(load_f64(p + 1));
    if (*p == TAG_TIME) return cell_make(CELL_TIME, load_i64(p + 1));
    if (*p <= TAG_NULL) return cell_null();
    return cell_make(*p <= TAG_TRUE ? CELL_BOOL : CELL_INT, parts_read(p).number);
}
/* The cell of a decimal, which is written to `buffer`. Declined if it is not valid, or if `buffer`
 * is NULL. */
VEL_INLINE vel_cell cell_decimal(vel_decimal d, uint8_t *buffer) {
    if (!buffer || !decimal_write(buffer, d)) return cell_declined();
    return (vel_cell){CELL_ENCODED, {.encoded = buffer}};
}

/* The encoding of a cell, possibly written to `buffer`, and its size. Requires: the cell is neither
 * missing nor declined. */
VEL_INLINE const uint8_t *cell_encode(vel_cell c, uint8_t buffer[CELL_BYTES], size_t *size) {
    if (c.type == CELL_ENCODED) {
        const uint8_t *p = c.as.encoded;
        if (*p >= TAG_SHORT) *size = 1u + *p - TAG_SHORT;
        else if (value_sizes[*p]) *size = value_sizes[*p];
        else {
            value_parts parts = parts_read(p);
            *size = (size_t)(parts.data - p) + parts.size;
        }
        return p;
    }
    if (c.type == CELL_INT) {
        *size = (size_t)(int_write(buffer, c.as.integer) - buffer);
    } else if (c.type == CELL_FLOAT || c.type == CELL_TIME) {
        *buffer = c.type == CELL_FLOAT ? TAG_F64 : TAG_TIME;
        store_i64(buffer + 1, c.as.integer);
        *size = CELL_BYTES;
    } else {
        *buffer = c.type != CELL_BOOL ? TAG_NULL : c.as.integer ? TAG_TRUE : TAG_FALSE;
        *size = 1;
    }
    return buffer;
}

VEL_INLINE bool cell_is_nullish(vel_cell c) { return c.type <= CELL_NULL; }
VEL_INLINE bool cell_is_number(vel_cell c) { return c.type == CELL_INT || c.type == CELL_FLOAT; }
VEL_INLINE bool cell_is_decimal(vel_cell c) {
    return c.type == CELL_ENCODED && tag_is_decimal(*c.as.encoded);
}
VEL_INLINE bool cell_is_naive(vel_cell c) {
    return c.type == CELL_ENCODED && tag_is_naive(*c.as.encoded);
}
/* A short string is its own key (cell_append_key). */
VEL_INLINE bool cell_is_short_string(vel_cell c) {
    return c.type == CELL_ENCODED && *c.as.encoded >= TAG_SHORT;
}
VEL_INLINE bool cell_is_list(vel_cell c) {
    return c.type == CELL_ENCODED && (*c.as.encoded == TAG_LIST8 || *c.as.encoded == TAG_LIST32);
}
VEL_INLINE bool cell_is_object(vel_cell c) {
    return c.type == CELL_ENCODED &&
           (*c.as.encoded == TAG_OBJECT8 || *c.as.encoded == TAG_OBJECT32);
}
/* Only false, null, missing and zero are not true. */
VEL_INLINE bool cell_is_true(vel_cell c) {
    if (c.type == CELL_BOOL || c.type == CELL_INT) return c.as.integer != 0;
    if (cell_is_decimal(c)) return decimal_read(c.as.encoded).coefficient != 0;
    return c.type == CELL_FLOAT ? c.as.real != 0 : !cell_is_nullish(c);
}
/* Whether the cell is a time, with or without a zone. *utc gets its microseconds since 1970. */
VEL_INLINE bool cell_instant(vel_cell c, int64_t *utc) {
    bool zoned = c.type == CELL_ENCODED && *c.as.encoded == TAG_TIME_TZ;
    *utc = zoned ? load_i64(c.as.encoded + 1) : c.as.integer;
    return zoned || c.type == CELL_TIME;
}
/* Whether the cell is a number with the value of an int, which *out gets. */
VEL_INLINE bool cell_integer(vel_cell c, int64_t *out) {
    *out = c.as.integer;
    if (c.type != CELL_FLOAT) return c.type == CELL_INT;
    if (!(c.as.real >= -9223372036854775808.0 && c.as.real < 9223372036854775808.0)) return false;
    *out = (int64_t)c.as.real;
    return (double)*out == c.as.real;
}

/* cell_order for any two cells. */
int cell_order_any(const vel_names *names, vel_cell a, vel_cell b);
/* Compare as value_order does, with missing before null: -1, 0 or 1. Requires: not declined. */
VEL_INLINE int cell_order(const vel_names *names, vel_cell a, vel_cell b) {
    const int64_t exact = (int64_t)1 << 53;  /* ints up to this are doubles */
    if (a.type == b.type && (a.type == CELL_INT || a.type == CELL_TIME))
        return (a.as.integer > b.as.integer) - (a.as.integer < b.as.integer);
    if (!cell_is_number(a) || !cell_is_number(b)) return cell_order_any(names, a, b);
    int64_t whole = a.type == CELL_INT ? a.as.integer : b.type == CELL_INT ? b.as.integer : 0;
    double x = a.type == CELL_INT ? (double)whole : a.as.real;
    double y = b.type == CELL_INT ? (double)whole : b.as.real;
    if (vel_unlikely(whole > exact || whole < -exact || __builtin_isunordered(x, y)))
        return cell_order_any(names, a, b);
    return (x > y) - (x < y);
}

/* Append a prefix-free key whose bytes are equal exactly if the cells are. Missing differs from
 * null. Returns VEL_OK, VEL_E_NOMEM, or VEL_E_CORRUPT for a malformed or too deep value. */
vel_status cell_append_key(const vel_names *names, vel_cell c, vel_buffer *out);
/* Append the encoding of a cell. Requires: as for cell_encode. VEL_OK or VEL_E_NOMEM. */
vel_status cell_append(vel_cell c, vel_buffer *out);

#define STRING_HEAD_MAX 5u  /* bytes of the tag and the size of a string */
/* Encode UTF-8 text as a string, in at most STRING_HEAD_MAX + size bytes. Returns the next byte. */
uint8_t *string_write(uint8_t *p, const uint8_t *text, size_t size);

/* Whether the field at p has the inline name of a part. Sets *value to the field's value, or to
 * NULL if it is malformed. */
VEL_INLINE bool field_has_name(const uint8_t *p, const uint8_t *end, const path_part *part,
                               const uint8_t **value) {
    uint32_t size;
    const uint8_t *name = varint_read(p + 1, end, &size);
    *value = name && size <= (size_t)(end - name) ? name + size : NULL;
    return *value && size == part->size && *name == *part->name && !memcmp(name, part->name, size);
}

/* The field of a body that a part of a path names, or missing. Requires: resolved. */
VEL_INLINE vel_cell cell_body_field(const uint8_t *at, const uint8_t *end, const path_part *part) {
    uint32_t left, number = 0, sought = atomic_get_relaxed(&part->number);
    for (at = varint_read(at, end, &left); at && at < end && left; left--) {
        const uint8_t *value;
        bool found = *at ? (value = varint_read(at, end, &number)) && number == sought
                         : field_has_name(at, end, part, &value);
        at = value ? value_skip(value, end) : NULL;
        if (found && at) return cell_read(value);
    }
    return cell_missing();
}
/* Like cell_body_field, for an object. */
VEL_INLINE vel_cell cell_field(vel_cell object, const path_part *part) {
    const uint8_t *p = object.as.encoded;
    value_parts parts = parts_sized(KIND_OBJECT, p, *p == TAG_OBJECT32);
    return cell_body_field(parts.data, parts.data + parts.size, part);
}

/* Iterates over a list. A malformed list ends early. */
typedef struct { const uint8_t *at, *end; uint32_t left; } cell_items;

VEL_INLINE cell_items cell_items_begin(vel_cell list) {
    const uint8_t *p = list.as.encoded;
    value_parts parts = parts_sized(KIND_LIST, p, *p == TAG_LIST32);
    cell_items it = {.end = parts.data + parts.size};
    it.at = varint_read(parts.data, it.end, &it.left);
    return it;
}
VEL_INLINE bool cell_items_next(cell_items *it, vel_cell *out) {
    const uint8_t *next = it->left ? value_skip(it->at, it->end) : NULL;
    if (!next) return false;
    *out = cell_read(it->at);
    it->at = next;
    it->left--;
    return true;
}

VEL_INLINE vel_cell vector_get(vel_vector v, size_t row) {
    return (vel_cell){v.types[row], v.values[row]};
}
VEL_INLINE void vector_set(vel_vector v, size_t row, vel_cell c) {
    v.types[row] = c.type;
    v.values[row] = c.as;
}
/* The type of all rows, or CELL_DECLINED if they differ. Requires: at least one row. */
VEL_INLINE uint8_t vector_type(vel_vector v, size_t rows) {
    return rows == 1 || !memcmp(v.types, v.types + 1, rows - 1) ? v.types[0] : CELL_DECLINED;
}

#endif
