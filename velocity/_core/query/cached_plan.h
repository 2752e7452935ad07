/* cached_plan.h: a cached query plan without Python objects, and its index ranges for given values.
 *
 * A plan serves all filters of one shape. Their values are numbered in order, and the plan refers
 * to them by position. The list of an $in is one value, of any length. The plan cache
 * (bindings/query/plan_cache.pxi) owns the plans. Embedded calls bind them to Python objects, and a
 * server binds them to the encoded values of a request.
 *
 * Threads: a plan is immutable. A bound_plan belongs to one call.
 */
#ifndef VEL_CACHED_PLAN_H
#define VEL_CACHED_PLAN_H

#include "query/query.h"

#define PLAN_SOURCES_MAX 16u
#define PLAN_MERGED_MAX 64u         /* ranges */
#define PLAN_COMBINATIONS_MAX 1000u /* ranges for several lists, unless one list has as many */
#define PLAN_RANGES_FEW 16u

typedef struct { uint32_t position; bool present, included; } plan_bound;

/* The access to one index: equality on leading fields, then an optional range. */
typedef struct {
    vel_index *index;                    /* NULL: the ids */
    uint64_t multikey;                   /* index_multikey at planning time */
    uint32_t fields;                     /* leading fields that equal a value, or one of a list */
    uint32_t equal[INDEX_FIELDS_MAX];    /* the positions of those values and lists */
    uint32_t merged;                     /* leading fields that are the prefix of merged ranges */
    plan_bound low, high;                /* of the next field */
    bool prefix;                         /* instead, it is a string that starts with `low` */
} plan_source;

/* The plan is valid only if the keys of this value are in the ranges. */
typedef struct {
    uint32_t position, range_count;
    query_range *ranges;  /* sorted and disjoint */
    bool each;            /* test each key of a list, not their concatenation */
    bool excludes;        /* the reverse: a partial index may suit such a value better */
} plan_guard;

typedef struct { const uint8_t *path; uint32_t size; bool descending; } plan_order;

typedef enum {
    PLAN_INTERSECTION,    /* also for one source or none */
    PLAN_UNION,
    PLAN_JOINED           /* the sources have the same index, and their ranges form one source */
} plan_combination;

/* All pointers are borrowed. */
typedef struct {
    vel_engine *engine;
    vel_collection *collection;
    uint64_t version;       /* collection_metadata_changes at planning time */
    uint64_t documents;     /* the plan is valid up to this collection size */
    uint64_t per_document;  /* entry limit per requested document */
    uint64_t total;         /* entry limit if all documents are requested */
    uint64_t rest;          /* bit i: the ranges do not cover the filter's key i */
    plan_combination combination;
    bool reverse, distinct;
    bool reads_id;          /* the conditions in `rest` refer to "_id" */
    bool counts_entries;    /* each entry in the ranges is one match */
    query_ties ties;
    uint32_t source_count, rival_count, guard_count, order_count;
    plan_source *sources;   /* up to PLAN_SOURCES_MAX; none for a collection scan */
    plan_source *rivals;    /* may be cheaper for other values */
    plan_guard *guards;
    plan_order *order;      /* the sort to apply afterwards */
    plan_source *keyset;    /* NULL, or the range of ids of the matches of the last joined source */
} cached_plan;

/* The values of a query. They are scalars or lists of scalars, and no bound is NaN. */
typedef struct {
    /* Append the ascending key (value_key.h) of the value at a position, or of its items. */
    vel_status (*keys_of)(const void *all, uint32_t position, vel_buffer *out);
    const void *all;
    size_t bytes_max;     /* of the bounds of all ranges */
} plan_values;

/* It points into itself, and must not be copied. */
typedef struct {
    const cached_plan *plan;
    uint64_t budget;      /* entries after which a rival is cheaper than continuing */
    size_t source_count;  /* 0: nothing can match */
    bool has_keyset;
    query_source sources[PLAN_SOURCES_MAX];
    query_range keyset[2];  /* as in vel_query */
    vel_buffer ranges;    /* query_range */
    vel_buffer bytes;     /* the bounds of the ranges */
    query_range ranges_few[PLAN_RANGES_FEW];
    uint8_t bytes_few[512];
} bound_plan;

void bound_plan_open(bound_plan *b);
void bound_plan_close(bound_plan *b);

/* Whether the indexes are unchanged, and the collection has not outgrown the plan. */
bool cached_plan_is_current(const cached_plan *p, const vel_collection *c);
/* Whether the matches are found in no useful order, so that all of them must be sorted. */
VEL_INLINE bool cached_plan_sorts_all(const cached_plan *p) {
    return p->order_count && !p->ties.end;
}
/* Compute the ranges for a query of `limit` documents (UINT64_MAX: all). Requires: the values cover
 * all positions of the plan. Returns VEL_OK; VEL_MISMATCH if the plan is not valid or not a good
 * choice for them; VEL_E_TOO_LARGE; VEL_E_NOMEM; an error of keys_of. */
vel_status cached_plan_bind_keys(const cached_plan *p, const plan_values *values, uint64_t limit,
                                 bound_plan *b);
/* The same for valid encoded values. */
vel_status cached_plan_bind(const cached_plan *p, const filter_value *values, uint64_t limit,
                            bound_plan *b);
/* The entries after which a walk is abandoned for a plan that reads at most `rival`. */
uint64_t plan_walk_budget(uint64_t rival);
/* Estimate the number of entries in the ranges. Never waits. */
uint64_t bound_plan_entries(const bound_plan *b);
/* Set all inputs of a cleared query except its engine, collection and filter. If the plan sorts
 * afterwards, the caller skips and limits. Requires: b->source_count > 0. */
void bound_plan_query(const bound_plan *b, uint64_t skip, uint64_t limit, vel_query *q);

#endif
