/* nested_column.h: splits a column of lists, objects or native types into a tree of Arrow arrays.
 *
 * The tree has a node for the column, for the items of each list node, and for each field of an
 * object node. All values of a node have one kind, except that ints among floats become floats, and
 * dates among naive times become naive times. Columns without such a tree are declined. The caller
 * converts those through Python objects, which also produces the error messages.
 *
 * Not thread-safe: a tree belongs to one call.
 */
#ifndef VEL_NESTED_COLUMN_H
#define VEL_NESTED_COLUMN_H

#include "eval/column.h"

#define NESTED_FIELDS_MAX 1024u  /* of one node, because they are searched linearly */

typedef struct nested_node {
    value_kind kind;       /* KIND_NULL: all values are null, and the buffers are empty */
    size_t count;          /* values, including nulls */
    vel_buffer valid;      /* u8 each: 0 for null or missing */
    /* Bools: u8 each. Ints, floats and times: 8 bytes each. Strings, bytes and lists: a zero, then
     * the i32 end offset of each in `text` or in the child. Objects: empty. Dates and naive times:
     * i64 microseconds. Decimals: the i128 coefficient for `scale`, of at most 38 digits. */
    vel_buffer values;
    vel_buffer text;
    int64_t east_us;       /* the UTC offset of the first time */
    int scale;             /* the most digits that a decimal has after its point */
    bool large_int;        /* it has an int that a float cannot represent exactly */
    const uint8_t *name;   /* of a field; points into the name dictionary or the column */
    uint32_t name_size, number;
    struct nested_node *children;  /* a list's items, or the fields in order of first occurrence */
    uint32_t child_count, child_capacity;
} nested_node;

/* Build the tree of a column into a zeroed *root. Requires: the column has only COLUMN_OTHER and
 * COLUMN_NULL rows. Returns VEL_OK, VEL_E_NOMEM, VEL_E_STOPPED, or VEL_NOT_FOUND if the column is
 * declined or malformed. Call nested_close in any case. */
vel_status nested_build(const vel_column *c, const vel_names *names, nested_node *root);
void nested_close(nested_node *root);

#endif
