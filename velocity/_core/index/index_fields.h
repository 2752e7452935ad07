/* index_fields.h: finds the top-level fields that the indexes of a collection use, in their paths
 * or in their `where`.
 *
 * A write finds all these fields in one pass over the old document and one over the new one. If
 * none of an index's fields changed, that index is skipped. The others take their values from here.
 *
 * Threads: commit_lock, except for reading an index_mask.
 */
#ifndef VEL_INDEX_FIELDS_H
#define VEL_INDEX_FIELDS_H

#include "base/base.h"
#include "value/path.h"

typedef struct index_list index_list;

/* A document's body; NULL if there is no document. */
typedef struct { const uint8_t *body; size_t size; } index_body;

/* A value in a body. */
typedef struct { const uint8_t *at, *end; } index_value;  /* at NULL: missing */

#define INDEX_FIELD_SLOTS 64u

typedef struct {
    const path_part *name;     /* owned by an index or its filter */
    uint32_t number;           /* 0: unresolved, or inline */
    uint32_t next;             /* position + 1 of the next name in the same slot; 0: none */
} index_field_name;

typedef struct index_fields {
    uint32_t names_seen;       /* the name count when it was built */
    uint32_t count;
    uint32_t slots[INDEX_FIELD_SLOTS];  /* by number: position + 1 of the first; 0: none */
    index_value *before, *after;          /* of the current operation, by position */
    index_field_name names[];
} index_fields;

/* Rebuild list->fields, after the list has changed or the collection has new names. Returns VEL_OK
 * or VEL_E_NOMEM. */
vel_status index_fields_make(index_list *list, const vel_names *names);

/* Fill before and after from a document's bodies. changes: if the new body came from a merge, the
 * fields that the merge set. Returns the fields whose bytes differ: bit i % 64 for field i; all
 * bits when one body is missing. */
uint64_t index_fields_find(index_fields *f, index_body before, index_body after,
                           index_body changes);
/* True only if a merge certainly sets none of the fields, so its document need not be examined. */
bool index_fields_untouched(const index_fields *f, index_body changes);

/* A copy of which fields are indexed: bit number % 256 for each name, and bit 0 for inline ones.
 * Other fields can share a bit only in a collection with more names than that. */
typedef struct { uint64_t words[4]; } index_mask;

/* The mask covers the names that were findable before the call. VEL_OK or VEL_E_NOMEM. */
vel_status index_mask_make(index_list *list, const vel_names *names, index_mask *out);
VEL_INLINE bool index_mask_is_empty(const index_mask *m) {
    return !(m->words[0] | m->words[1] | m->words[2] | m->words[3]);
}
/* Whether a valid body has one of the fields. */
bool index_mask_any_in(const index_mask *m, index_body body);
/* Whether two valid bodies differ in these fields, or in their order. */
bool index_mask_differs(const index_mask *m, index_body before, index_body after);

#endif
