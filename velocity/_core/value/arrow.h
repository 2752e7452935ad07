/* arrow.h: converts rows of Arrow arrays to document bodies, without a Python object per value.
 *
 * The structs are those of Arrow's C data interface, whose layout is frozen:
 * https://arrow.apache.org/docs/format/CDataInterface.html
 *
 * Threads: a plan may be used by one thread at a time. See names.h for the rules on adding names.
 */
#ifndef VEL_ARROW_H
#define VEL_ARROW_H

#include "value/names.h"

struct ArrowSchema {
    const char *format, *name, *metadata;
    int64_t flags, n_children;
    struct ArrowSchema **children, *dictionary;
    void (*release)(struct ArrowSchema *);
    void *private_data;
};

struct ArrowArray {
    int64_t length, null_count, offset, n_buffers, n_children;
    const void **buffers;
    struct ArrowArray **children, *dictionary;
    void (*release)(struct ArrowArray *);
    void *private_data;
};

struct ArrowArrayStream {
    int (*get_schema)(struct ArrowArrayStream *, struct ArrowSchema *out);
    int (*get_next)(struct ArrowArrayStream *, struct ArrowArray *out);
    const char *(*get_last_error)(struct ArrowArrayStream *);
    void (*release)(struct ArrowArrayStream *);
    void *private_data;
};

/* The mapping from the columns of a table to fields. */
typedef struct arrow_plan arrow_plan;

typedef struct {
    const char *id_field;    /* the column that supplies the ids, or NULL */
    bool keep_id;            /* it is also stored as a field */
    const int64_t *east_us;  /* the UTC offset of times without a zone. If NULL, they stay naive */
    bool *declined;          /* a zeroed flag for each column, or NULL if nothing else converts */
} arrow_options;

/* Create a plan for a table's schema. The caller frees it with arrow_plan_free.
 *
 * py/tools/formats/arrow/values.py defines the conversion. The core declines each column that it
 * could not convert alike: it then sets their flags in options->declined and returns VEL_NOT_FOUND.
 * Otherwise returns VEL_OK, VEL_E_NOMEM, or VEL_E_INVALID with the reason in *error. */
vel_status arrow_plan_new(const struct ArrowSchema *schema, const arrow_options *options,
                          vel_names *names, arrow_plan **out, vel_error *error);
/* Declare that a binary column without nulls holds valid encoded values, which use the plan's
 * names. Returns false if there is no such column. */
bool arrow_plan_set_encoded(arrow_plan *plan, uint32_t number);
void arrow_plan_free(arrow_plan *plan);

/* Append the id of a row to *out, as text. Requires: row < array->length, and an id_field.
 * Returns VEL_OK, VEL_E_NOMEM, or VEL_E_INVALID with the reason in *error. */
vel_status arrow_id(const arrow_plan *plan, const struct ArrowArray *array, int64_t row,
                    vel_buffer *out, vel_error *error);
/* Append the body of a row to *out. Requires: row < array->length. Returns as arrow_id does. */
vel_status arrow_body(const arrow_plan *plan, const struct ArrowArray *array, int64_t row,
                      vel_buffer *out, vel_error *error);

#endif
