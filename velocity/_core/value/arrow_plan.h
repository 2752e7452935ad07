/* arrow_plan.h: the layout of a plan. arrow_plan.c builds it from a schema; arrow.c executes it.
 *
 * Threads: see arrow.h.
 */
#ifndef VEL_ARROW_PLAN_H
#define VEL_ARROW_PLAN_H

#include "value/arrow.h"

typedef enum {
    COLUMN_NULL, COLUMN_BOOL, COLUMN_INT, COLUMN_HALF, COLUMN_FLOAT, COLUMN_DOUBLE,
    COLUMN_TEXT, COLUMN_BYTES, COLUMN_VIEW, COLUMN_FIXED, COLUMN_TIME, COLUMN_LIST,
    COLUMN_FIXED_LIST, COLUMN_OBJECT, COLUMN_CODES, COLUMN_DECIMAL, COLUMN_DATE, COLUMN_UUID,
    COLUMN_ENCODED
} column_kind;

typedef struct column {
    column_kind kind;
    uint8_t width;          /* bytes of an int, a code, a date, a decimal, or an offset */
    bool text;              /* text, not bytes */
    bool is_signed;         /* of ints and codes */
    uint32_t number;        /* name number; 0: inline */
    const char *name;       /* points into the Arrow schema */
    int64_t size;           /* COLUMN_FIXED: bytes; COLUMN_FIXED_LIST: items; COLUMN_DECIMAL: digits
                             * after the point */
    int64_t per_us, us_per; /* times: units per microsecond, and microseconds per unit */
    int64_t east_us;        /* times without a zone: the UTC offset to assume */
    bool zoneless;          /* times that are stored as naive ones */
    bool in_legacy;         /* the collection rejects native types */
    uint32_t count;         /* of inner columns */
    struct column *inner;   /* an object's fields, a list's items, or a dictionary's values */
} column;

struct arrow_plan {
    column row;             /* the table, as one column of objects */
    uint32_t id_column;
    bool keep_id;
};

static inline vel_status reject(vel_error *error, const column *c, const char *why) {
    snprintf(error->what, sizeof(error->what), "column '%.100s': %s", c->name, why);
    return error->status = VEL_E_INVALID;
}

#endif
