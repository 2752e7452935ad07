/* column.h: collects one field of many documents, in the layout of numpy and Arrow.
 *
 * A column has a row for each document: one byte for the type and eight for the value. The value is
 * an int, the bits of a float, 0 or 1 for a bool, or a time in microseconds since 1970 UTC. For all
 * other types it is the end offset of the row's bytes in `text`, which holds raw strings and bytes,
 * and encoded lists and objects. Columns of ints, floats and times are thus directly usable as
 * arrays. A zero precedes the first row, so the end offsets of strings are Arrow's offsets.
 *
 * Rows are added in slices. columns_begin reserves space for a slice, columns_add fills it, and
 * columns_end writes nulls for missing values. Each body is traversed once for all columns that are
 * top-level fields.
 *
 * Not thread-safe: a vel_columns belongs to one call.
 */
#ifndef VEL_COLUMN_H
#define VEL_COLUMN_H

#include "eval/key_table.h"
#include "value/names.h"
#include "value/path.h"
#include "value/record.h"
#include "value/value_parts.h"

#define COLUMNS_MAX 10000u         /* the column limit with `all` */
#define COLUMN_LONGEST UINT32_MAX  /* the strings do not fit a fixed width */

enum {
    COLUMN_NULL = 1, COLUMN_BOOL = 2, COLUMN_INT = 4, COLUMN_FLOAT = 8, COLUMN_STRING = 16,
    COLUMN_BYTES = 32, COLUMN_TIME = 64, COLUMN_OTHER = 128,
    COLUMN_FIXED = COLUMN_NULL | COLUMN_BOOL | COLUMN_INT | COLUMN_FLOAT | COLUMN_TIME
};

/* The type of a value. For a COLUMN_FIXED type, *bits gets the value of the row. */
VEL_INLINE uint8_t column_type(const value_parts *v, int64_t *bits) {
    *bits = v->number;
    switch (v->kind) {
    case KIND_NULL: return COLUMN_NULL;
    case KIND_BOOL: return COLUMN_BOOL;
    case KIND_INT: return COLUMN_INT;
    case KIND_TIME: return COLUMN_TIME;
    case KIND_FLOAT:
        memcpy(bits, &v->real, sizeof *bits);
        return COLUMN_FLOAT;
    case KIND_STRING: return COLUMN_STRING;
    case KIND_BYTES: return COLUMN_BYTES;
    default: return COLUMN_OTHER;
    }
}

typedef struct {
    vel_path path;         /* parts NULL: the id column, or a field identified only by its number */
    uint32_t number;       /* name number of a top-level field; 0: ids, a longer path, or
                            * unresolved */
    uint32_t met;          /* bitwise OR of the types of all rows */
    uint32_t longest;      /* characters of the longest string; COLUMN_LONGEST: one ends in NUL */
    vel_buffer types;      /* u8 each: COLUMN_*; 0 (current slice only): no value found */
    vel_buffer values;     /* i64: a zero, and one for each row */
    vel_buffer text;
} vel_column;

/* Zeroed: no columns, no rows. */
typedef struct {
    vel_column *columns;
    uint32_t count, capacity;
    bool all;              /* create a column for each top-level field that occurs */
    bool keeps_ids;        /* columns_add collects `ids`, for columns_sort */
    vel_buffer ids;        /* see row_ids.h */
    uint64_t expected;     /* upper bound on the number of rows; 0: unknown */
    int64_t now;           /* ns: documents that have expired by then are skipped */
    size_t rows;           /* filled */
    size_t from, reserved;     /* row counts before and including the current slice */
    uint32_t *positions;      /* indexed by name number: column index + 1; 0: none */
    uint32_t position_count;
    key_table inline_names;    /* of the top-level fields that had no number */
    uint32_t *inline_positions;  /* like `positions`, indexed by the numbers of that table */
    uint32_t inline_capacity;
    uint32_t *others;      /* the columns that are in neither */
    uint32_t other_count;
} vel_columns;

void columns_close(vel_columns *x);
/* Add a column for a path; size 0: for the ids. Call it before the first row. Returns VEL_OK,
 * VEL_E_INVALID (not a path) or VEL_E_NOMEM. */
vel_status columns_open(vel_columns *x, const uint8_t *dotted, size_t size);

/* Reserve `rows` more rows, after their documents have been found. VEL_OK or VEL_E_NOMEM. */
vel_status columns_begin(vel_columns *x, const vel_names *names, size_t rows);
/* Add a row for each record that has not expired, at most as many as columns_begin reserved. The
 * records must remain valid during the call. Returns VEL_OK, VEL_E_NOMEM, or VEL_E_TOO_LARGE above
 * COLUMNS_MAX. */
vel_status columns_add(vel_columns *x, const uint8_t *const *records, size_t count);
/* Fill a row without a record. The caller increments x->rows. Returns as columns_add does. */
vel_status column_set(vel_column *c, size_t row, const uint8_t *value, const uint8_t *end);
void columns_end(vel_columns *x);
/* Put all rows in id order. Requires: keeps_ids, and columns_add has filled every row. Returns
 * VEL_OK, VEL_E_NOMEM or VEL_E_STOPPED. */
vel_status columns_sort(vel_columns *x);

/* Write strings in numpy's layout: `width` characters of 4 bytes each, padded with zeros. `to` has
 * space for `width` characters per row. Requires: the column has only strings and nulls, none
 * longer than `width`. */
void column_characters(const vel_column *c, uint32_t width, uint32_t *to);

#endif
