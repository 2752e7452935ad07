/* path.h: compiles a dotted path once and finds the values that it selects in a body.
 *
 * Paths have MongoDB's semantics. Each part is a field name. An intermediate list is traversed in
 * two ways: by position, if the part is a number, and by applying the same part to each element
 * that is an object. The final value is passed unchanged; the visitor decides whether to expand a
 * list. This module distinguishes `null` from missing; comparisons treat them as equal.
 *
 * Threads: a compiled path is immutable except for its name numbers. path_resolve sets these
 * atomically, so any number of threads may resolve and read. A name's number is published before
 * any document that uses it. To see all of a document's names, resolve after finding the document,
 * or under the lock that orders both events.
 */
#ifndef VEL_PATH_H
#define VEL_PATH_H

#include "base/base.h"
#include "value/names.h"
#include "value/value.h"

#define PATH_PARTS_MAX 129u    /* a field plus the maximum nesting depth below it */
#define PATH_SIZE_MAX 65535u   /* bytes */

typedef struct {
    const uint8_t *name;       /* into vel_path.text */
    uint32_t size;             /* bytes of name, at least 1 */
    uint32_t number;           /* name number; 0: unresolved, or inline. Atomic */
    uint32_t position;         /* list index, or PATH_NO_POSITION if the part is not a number */
} path_part;
#define PATH_NO_POSITION UINT32_MAX

typedef struct {
    path_part *parts;          /* owned */
    uint32_t count;
    uint32_t names_seen;       /* the name count at the last resolve. Atomic */
    uint8_t *text;             /* owned: the dotted path */
    uint32_t text_size;        /* bytes */
} vel_path;

/* Compile `a.b.0.c`. The path owns copies until path_free; after a failure it owns nothing. Returns
 * VEL_OK, VEL_E_NOMEM, or VEL_E_INVALID for an empty path, an empty part, too many parts or a text
 * that is too long. */
vel_status path_compile(vel_path *p, const uint8_t *dotted, size_t size);
void path_free(vel_path *p);   /* may be called twice, and on a zeroed path */

void path_resolve_more(vel_path *p, const vel_names *n);
/* Look up the numbers of unresolved names. Costs a load and a compare if no name was added. */
VEL_INLINE void path_resolve(vel_path *p, const vel_names *n) {
    if (vel_unlikely(atomic_get_acquire(&p->names_seen) != names_added(n))) path_resolve_more(p, n);
}

/* Fast path for paths that cross no list. Returns the value and sets *end to the byte after it, or
 * returns NULL if it is missing. If the path crosses a list, returns NULL and sets *list; the
 * caller must then use path_visit. Requires: resolved. */
const uint8_t *path_find(const vel_path *p, const uint8_t *body, size_t size, const uint8_t **end,
                         bool *list);

/* Like path_find, starting from the first part's value, which ends at *end (NULL if missing). */
const uint8_t *path_find_below(const vel_path *p, const uint8_t *value, const uint8_t **end,
                               bool *list);

enum {
    PATH_THROUGH_LIST = 1,  /* reached through the elements of a list, not by position alone */
    PATH_AT_POSITION = 2,   /* the last part was a position: a list there is not expanded */
    PATH_BESIDE_POSITION = 4  /* missing in an element of a list that has the requested position:
                               * counts for filters, but not for indexes or sorts */
};

/* `value` points at the tag, or is NULL if the value is missing. Returns true to stop. */
typedef bool (*path_visitor)(void *context, const uint8_t *value, const uint8_t *end,
                             unsigned flags);

/* Call the visitor for every value that the path selects, in document order. In a list, the match
 * by position precedes the matches through elements. The visitor is not called for an intermediate
 * list with nothing to traverse. Returns whether the visitor stopped the walk. Requires:
 * resolved. */
bool path_visit(const vel_path *p, const uint8_t *body, size_t size, path_visitor visit,
                void *context);
/* Like path_visit, on a list treated as an object with the field names 0, 1, 2, ... */
bool path_visit_list(const vel_path *p, const uint8_t *list, const uint8_t *end, path_visitor visit,
                     void *context);

#endif
