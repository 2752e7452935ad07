/* filter.h: compiles a filter once and evaluates it on encoded documents.
 *
 * A filter is a tree. A leaf has a path and a condition on the values that the path selects. AND
 * and OR combine nodes, and every node may be negated ($ne, $nin, $not, $nor). filter_add builds
 * the tree node by node, and filter_seal finalizes it. A sealed filter never changes, except the
 * numbers of the names in its paths: filter_resolve looks them up when the collection has new
 * names.
 *
 * Some conditions need Python (FILTER_TEXT, FILTER_DOCUMENT). Without the GIL they evaluate to
 * FILTER_MAYBE (undecided), and so does a filter whose result depends on one of them. filter_decide
 * calls Python to resolve them.
 *
 * The leaves of a top-level AND that name top-level fields are fused: one pass over the body
 * evaluates them all. The other conditions are tested cheapest first.
 *
 * Threads: one thread builds a filter. Any number of threads may use it once it is sealed.
 */
#ifndef VEL_FILTER_H
#define VEL_FILTER_H

#include "eval/pattern.h"
#include "value/names.h"
#include "value/path.h"
#include "value/record.h"
#include "value/value_parts.h"

#define FILTER_DEPTH_MAX 100      /* levels of $and, $or, $nor, $not, $elemMatch */
#define FILTER_NODES_MAX 10000u
#define FILTER_VALUES_MAX (16u << 20)  /* bytes of all values in a filter */
#define FILTER_FUSED_MAX 16u       /* fused conditions */

typedef enum {
    FILTER_AND, FILTER_OR,      /* without children: true, false */
    FILTER_EXISTS,
    FILTER_TYPE,                /* types: bits 1 << value_kind */
    FILTER_SIZE,                /* size: elements of a list */
    FILTER_MOD,                 /* divisor, remainder */
    FILTER_EQ, FILTER_LT, FILTER_LTE, FILTER_GT, FILTER_GTE,  /* value */
    FILTER_IN,                  /* values */
    FILTER_STARTS, FILTER_CONTAINS,    /* value: a string */
    FILTER_ELEMENT,             /* an element of a list matches all children, which are conditions
                                 * on its fields */
    FILTER_ELEMENT_VALUE,       /* likewise, but conditions on the element itself, without a path */
    FILTER_FIELDS,              /* the fields of an object match all children */
    FILTER_TEXT,                /* text: the index of a condition that Python evaluates, unless
                                 * `pattern` decides it */
    FILTER_BITS,                /* value: a mask, least significant byte first. Tests whether `any`
                                 * (or else all) of its bits equal `set` in the number or the bytes
                                 * at the path */
    FILTER_ORDER,               /* compares the value at the path, without expanding lists, with the
                                 * one at order.path or with `value`. order.signs has a bit for each
                                 * accepted outcome. If a path crosses a list, Python evaluates
                                 * condition order.text */
    FILTER_VALUE,               /* the value at the path exists and, without expanding lists,
                                 * matches all children, which have no path */
    FILTER_DOCUMENT             /* Python evaluates condition `text` on the entire document, unless
                                 * `program` decides it */
} filter_op;

typedef enum { FILTER_NO, FILTER_YES, FILTER_MAYBE } filter_result;

typedef struct { const uint8_t *at, *end; } filter_value;

/* A fast test for common values. */
typedef enum {
    SHORTCUT_NONE,
    SHORTCUT_RANGE,                /* an int is tested against `range` */
    SHORTCUT_SAME                  /* the bytes of a short string or a bool are compared */
} filter_shortcut;

typedef struct {
    uint8_t op;                 /* filter_op */
    bool negated;
    uint8_t shortcut;           /* filter_shortcut, once sealed */
    uint32_t path;              /* index in paths + 1; 0: none, the current value itself */
    uint32_t first, last, next; /* children and next sibling: indexes in nodes, 0: none */
    uint32_t value, value_count;       /* in values; IN: sorted */
    value_parts parts;          /* of the only value, once sealed */
    vel_pattern *pattern;       /* of FILTER_TEXT; owned, may be NULL */
    struct vel_program *program;  /* of FILTER_DOCUMENT; owned, may be NULL */
    union {
        uint32_t types;
        uint64_t size;
        uint32_t text;
        struct { int64_t divisor, remainder; } mod;
        struct { int64_t low, high; } range;  /* SHORTCUT_RANGE; inclusive */
        struct { bool any, set; } bits;
        struct { uint32_t path, text; uint8_t signs; } order;
    };
} filter_node;

/* A fused condition. */
typedef struct {
    uint32_t node;
    uint32_t number;            /* name number; 0: unresolved, or inline. Atomic */
} filter_fused;

typedef struct vel_filter vel_filter;

/* Whether a string matches condition number `text`. Called with an attached thread state. Returns
 * 1, 0, or -1 with an exception. */
typedef int (*filter_text)(void *context, uint32_t text, const uint8_t *bytes, size_t size);

struct vel_filter {
    const vel_names *names;     /* the collection's; borrowed */
    filter_node *nodes;         /* nodes[0] is the root: an AND */
    vel_path *paths;
    filter_value *values;
    uint32_t node_count, path_count, value_count;
    uint32_t node_capacity, path_capacity, value_capacity;
    vel_buffer bytes;           /* of the values */
    uint32_t names_seen;        /* the name count when the paths were resolved; atomic */
    bool needs_python;          /* evaluation may have to call Python */
    bool reads_id;              /* see filter_read_id */
    uint32_t fused_count;
    filter_fused fused[FILTER_FUSED_MAX];
    uint64_t fused_mask;        /* bit (number % 64) of each name fused so far; atomic */
    filter_text text;
    filter_text document;       /* like `text`, but receives a body */
    void *context;              /* passed to `text` and `document` */
};

/* Start with an AND without children: node 0. Returns VEL_OK or VEL_E_NOMEM. */
vel_status filter_open(vel_filter *f, const vel_names *names);
void filter_close(vel_filter *f);  /* a zeroed filter may be closed, too */

enum { ORDER_LESS = 1, ORDER_EQUAL = 2, ORDER_GREATER = 4 };  /* of order.signs */

/* Add a node as the last child of `parent`. *out gets its index. Returns VEL_OK, VEL_E_NOMEM, or
 * VEL_E_TOO_LARGE above FILTER_NODES_MAX. */
vel_status filter_add(vel_filter *f, uint32_t parent, filter_op op, uint32_t *out);
/* Give a FILTER_TEXT node its pattern, so that Python is called only where pattern.h cannot decide.
 * Returns VEL_OK or VEL_E_NOMEM. */
vel_status filter_set_pattern(vel_filter *f, uint32_t node, const uint8_t *text, size_t size,
                              uint32_t flags);
/* Give a FILTER_DOCUMENT node a program (program.h) whose one output is the condition, so that
 * Python is called only for the documents that it declines. Returns as program_open does. */
vel_status filter_set_program(vel_filter *f, uint32_t node, const uint8_t *code, size_t size);
/* Add a path. *out gets the number for the `path` of nodes. Returns as path_compile does, or
 * VEL_E_TOO_LARGE above FILTER_NODES_MAX. */
vel_status filter_add_path(vel_filter *f, const uint8_t *dotted, size_t size, uint32_t *out);
/* Add a value to a node. The value is what was appended to f->bytes since `start`. Add all values
 * of a node before those of another. VEL_E_TOO_LARGE above FILTER_VALUES_MAX. */
vel_status filter_add_value(vel_filter *f, uint32_t node, size_t start);
/* Finalize the filter: sort values, order conditions and choose the fused ones. Never fails. */
void filter_seal(vel_filter *f);

/* The path of fused[i]. It has one part. */
VEL_INLINE const vel_path *filter_fused_path(const vel_filter *f, uint32_t i) {
    return &f->paths[f->nodes[f->fused[i].node].path - 1];
}

/* filter_resolve looks up the names in the paths if the dictionary has grown. Call it after finding
 * a body and before testing it. filter_resolve_new is its slow path. */
void filter_resolve_new(vel_filter *f);
VEL_INLINE void filter_resolve(vel_filter *f) {
    if (vel_unlikely(atomic_get_acquire(&f->names_seen) != names_added(f->names)))
        filter_resolve_new(f);
}

/* Whether a body matches, without Python. Requires: sealed, resolved. Safe on any bytes; malformed
 * values count as missing. */
filter_result filter_try(const vel_filter *f, const uint8_t *body, size_t size);
/* Whether a value matches the condition fused[i]. value NULL: it is missing. */
filter_result filter_try_fused(const vel_filter *f, uint32_t i, const uint8_t *value,
                               const uint8_t *end);
/* filter_try without the fused conditions. */
filter_result filter_try_rest(const vel_filter *f, const uint8_t *body, size_t size);
/* filter_try with Python: 1, 0, -1 with an exception. Requires: an attached thread state, no lock,
 * not pinned. */
int filter_decide(const vel_filter *f, const uint8_t *body, size_t size);
/* Like filter_decide, for one value. The filter's conditions have no path. */
int filter_decide_value(const vel_filter *f, const uint8_t *value, const uint8_t *end);

/* Requires: resolved, !needs_python. */
VEL_INLINE bool filter_matches(const vel_filter *f, const uint8_t *body, size_t size) {
    return filter_try(f, body, size) == FILTER_YES;
}

/* --- filter_id.c: filters that refer to the id of a record ------------------------------------ */

/* Let the functions below present a record's id as its field "_id", instead of a stored one. Call
 * it before the filter is shared. */
VEL_INLINE void filter_read_id(vel_filter *f) { f->reads_id = true; }
filter_result filter_try_with_id(vel_filter *f, const vel_record *r);
/* filter_try for a record. FILTER_MAYBE is also the result if memory runs out. */
VEL_INLINE filter_result filter_try_record(vel_filter *f, const vel_record *r) {
    return vel_unlikely(f->reads_id) ? filter_try_with_id(f, r)
                                     : filter_try(f, r->body, r->body_size);
}
/* filter_decide for a record. Returns VEL_OK, VEL_E_NOMEM, or VEL_E_PYTHON with an exception. */
vel_status filter_decide_record(vel_filter *f, const vel_record *r, bool *matches);

#endif
