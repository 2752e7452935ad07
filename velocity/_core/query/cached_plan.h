/* cached_plan.h: a cached query plan without Python objects, and its index ranges for given values.
 *
 * A plan serves all filters of one shape. Their values are numbered in order, and the plan refers
 * to them by position. The plan cache (bindings/query/plan_cache.pxi) owns the plans. Embedded
 * calls bind them to Python objects, and a server binds them to the encoded values of a request.
 *
 * Threads: a plan is immutable. A bound_plan belongs to one call.
 */
#ifndef VEL_CACHED_PLAN_H
#define VEL_CACHED_PLAN_H

#include "query/query.h"

#define PLAN_SOURCES_MAX 8u
#define PLAN_RANGES_MAX 64u

typedef struct { uint32_t position; bool present, included; } plan_bound;

/* The access to one index: equality on leading fields, then an optional range. */
typedef struct {
    vel_index *index;
    uint64_t multikey;                   /* index_multikey at planning time */
    uint32_t fields;                     /* leading fields that equal a value, or one of several */
    uint32_t first[INDEX_FIELDS_MAX];    /* position of the first value */
    uint32_t choices[INDEX_FIELDS_MAX];  /* number of consecutive values */
    uint32_t ranges;                     /* one per combination of these values */
    uint32_t merged;                     /* leading fields that are the prefix of merged ranges */
    plan_bound low, high;                /* of the next field */
} plan_source;

/* The plan is valid only if the key of this value is in one of the ranges. */
typedef struct {
    uint32_t position, range_count;
    query_range *ranges;  /* sorted and disjoint */
} plan_guard;

typedef struct { const uint8_t *path; uint32_t size; bool descending; } plan_order;

/* All pointers are borrowed. */
typedef struct {
    uint64_t version;       /* collection_metadata_changes at planning time */
    uint64_t documents;     /* the plan is valid up to this collection size */
    uint64_t per_document;  /* entry limit per requested document */
    uint64_t total;         /* entry limit if all documents are requested */
    uint64_t rest;          /* bit i: the ranges do not cover the filter's key i */
    bool is_union;          /* the union of the sources; otherwise their intersection */
    bool reverse, distinct;
    uint32_t source_count, rival_count, guard_count, order_count;
    plan_source *sources;   /* up to PLAN_SOURCES_MAX; none for a collection scan */
    plan_source *rivals;    /* may be cheaper for other values */
    plan_guard *guards;
    plan_order *order;      /* the sort to apply afterwards */
} cached_plan;

/* Append the ascending key (value_key.h) of the value at a position. */
typedef vel_status (*plan_key_of)(const void *values, uint32_t position, vel_buffer *out);

/* It points into itself, and must not be copied. */
typedef struct {
    const cached_plan *plan;
    uint64_t budget;      /* entries after which a rival is cheaper than continuing */
    size_t source_count;  /* 0: nothing can match */
    size_t range_count;
    query_source sources[PLAN_SOURCES_MAX];
    query_range ranges[PLAN_RANGES_MAX];
    vel_buffer bytes;     /* the bounds of the ranges */
    uint8_t bytes_few[512];
} bound_plan;

void bound_plan_open(bound_plan *b);
void bound_plan_close(bound_plan *b);

/* Whether the indexes are unchanged, and the collection has not outgrown the plan. */
bool cached_plan_is_current(const cached_plan *p, const vel_collection *c);
/* Compute the ranges for a query of `limit` documents (UINT64_MAX: all). Requires: the values are
 * scalars, no bound is NaN, and they cover all positions of the plan. Returns VEL_OK; VEL_MISMATCH
 * if the plan is not valid or not a good choice for them; VEL_E_TOO_LARGE; VEL_E_NOMEM; an error
 * of key_of. */
vel_status cached_plan_bind_keys(const cached_plan *p, plan_key_of key_of, const void *values,
                                 uint64_t limit, bound_plan *b);
/* The same for valid encoded values. */
vel_status cached_plan_bind(const cached_plan *p, const filter_value *values, uint64_t limit,
                            bound_plan *b);
/* The entries after which a walk is abandoned for a plan that reads at most `rival`. */
uint64_t plan_walk_budget(uint64_t rival);
/* Count the entries in the ranges. Clears *exact if the result is an estimate. */
uint64_t bound_plan_entries(const bound_plan *b, bool *exact);
/* Set all inputs of a cleared query except its engine, collection and filter. If the plan sorts
 * afterwards, the query returns all matches. Requires: b->source_count > 0. */
void bound_plan_query(const bound_plan *b, uint64_t skip, uint64_t limit, vel_query *q);

#endif
