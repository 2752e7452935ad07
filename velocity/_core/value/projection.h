/* projection.h: copies a record with only some of its fields, without decoding it.
 *
 * A projection is a tree of field names. A name without children stands for its entire value. The
 * children of any other name apply to an object there, or to each object of a list, at any depth.
 * An inclusion omits the scalars that it meets in their place, and an exclusion keeps them. Both
 * keep the value of a *sliced* name, and only a part of it if that is a list. These are the results
 * of py/language/projections.py.
 *
 * Threads: a projection is immutable except for its name numbers, which are set atomically, so any
 * number of threads may apply it.
 */
#ifndef VEL_PROJECTION_H
#define VEL_PROJECTION_H

#include "value/names.h"
#include "value/record.h"

typedef enum {
    PROJECTION_LISTED,   /* keep the named fields, in the order of the tree */
    PROJECTION_INCLUDE,  /* keep the named fields, in the order of the document */
    PROJECTION_EXCLUDE   /* keep all other fields */
} projection_kind;

typedef struct {
    const uint8_t *name;    /* borrowed */
    uint32_t size;          /* bytes of name */
    uint32_t number;        /* name number; 0: unresolved, or inline. Atomic */
    uint32_t first, count;  /* its children, which are consecutive nodes */
    bool sliced;            /* it has no children */
    int64_t skip;           /* items before the slice; if negative, those from there to the end */
    uint32_t most;          /* items of the slice */
} projection_node;

typedef struct {
    projection_kind kind;
    projection_node *nodes;  /* borrowed; the first is the root, which has no name */
    const vel_names *names;  /* the records' name dictionary; borrowed */
} vel_projection;

/* Append the projection of a record, padded to 8 bytes. The time is proportional to the number of
 * fields times the number of children of a node. Returns VEL_OK, VEL_E_NOMEM or VEL_E_CORRUPT. On
 * failure out->size is unchanged. */
vel_status projection_append(const vel_projection *p, const uint8_t *record, vel_buffer *out);

/* Like record_append, but omit all fields. The id, the version and the times remain. */
vel_status record_append_header(vel_buffer *out, const uint8_t *record);

#endif
