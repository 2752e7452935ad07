/* arrow_plan.h: what a plan holds. arrow_plan.c makes it of a schema, and arrow.c follows it.
 *
 * Threads: see arrow.h.
 */
#ifndef VEL_ARROW_PLAN_H
#define VEL_ARROW_PLAN_H

#include "value/arrow.h"

typedef enum {
    COLUMN_NULL, COLUMN_BOOL, COLUMN_INT, COLUMN_HALF, COLUMN_FLOAT, COLUMN_DOUBLE,
    COLUMN_TEXT, COLUMN_BYTES, COLUMN_VIEW, COLUMN_FIXED, COLUMN_TIME, COLUMN_LIST,
    COLUMN_FIXED_LIST, COLUMN_OBJECT, COLUMN_CODES, COLUMN_DECIMAL, COLUMN_DATE, COLUMN_UUID
} column_kind;

typedef struct column {
    column_kind kind;
    uint8_t width;          /* bytes of an int, a code, a date, or an offset */
    bool text;              /* text, not bytes */
    bool is_signed;         /* of ints and codes */
    uint32_t number;        /* of the name; 0: inline */
    const char *name;       /* of the schema */
    int64_t size;           /* of COLUMN_FIXED in bytes, of COLUMN_FIXED_LIST in items, of
                             * COLUMN_DECIMAL in digits behind the point */
    int64_t per_us, us_per; /* of times: how many units a microsecond has, or the other way */
    int64_t east_us;        /* of times that name no zone: how far theirs is before UTC */
    bool zoneless;
    uint32_t count;         /* of inner columns */
    struct column *inner;   /* of lists one, of codes their values */
} column;

struct arrow_plan {
    column row;             /* the table, as one column of objects */
    uint32_t id_column;
    bool keep_id;
};

static inline vel_status wrong(vel_error *error, const column *c, const char *why) {
    snprintf(error->what, sizeof(error->what), "column '%.100s': %s", c->name, why);
    return error->status = VEL_E_INVALID;
}

#endif
