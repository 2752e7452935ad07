/* rules.h: the schema state of a collection, which validates its writes. evolve.h changes it.
 *
 * Threads: commit_lock. Functions that do not require it take it.
 */
#ifndef VEL_RULES_H
#define VEL_RULES_H

#include "base/base.h"
#include "value/schema.h"

typedef struct vel_engine vel_engine;
typedef struct vel_collection vel_collection;

/* Guarded by commit_lock. The thread that evolves the schema reads `next` without it. */
typedef struct vel_rules {
    vel_schema *schema;      /* NULL: none */
    vel_schema *next;        /* target of a schema change in progress; NULL: none */
    bool evolving;
    bool both;               /* writes must also conform to `next` */
    bool suspects_complete;  /* no id was omitted from `suspects` */
    vel_buffer suspects;     /* ids of documents that may not conform to `next`: u16 size, bytes */
} vel_rules;

void rules_free(vel_rules *r);
/* Free a schema that has been replaced, once no lock-free write can be using it. It may be NULL.
 * Needs no lock. */
void rules_retire_schema(vel_engine *e, vel_schema *schema);
/* Set the schema for writes (NULL: none) without validating existing documents, at open or create.
 * The collection takes ownership, even on failure. Takes commit_lock. Returns VEL_OK or
 * VEL_E_NOMEM. */
vel_status rules_install(vel_engine *e, vel_collection *c, vel_schema *schema);
/* Validate a body against the current schema, as schema_fit does in the mode `fit`. Takes
 * commit_lock, or returns VEL_BUSY if it is held and the call may not wait. */
vel_status rules_validate(vel_engine *e, vel_collection *c, const uint8_t *body, size_t size,
                          int fit, call_mode mode, vel_buffer *out, vel_error *error);
/* Validate a complete document against `next` before it is written (evolve.h). Requires
 * commit_lock. Returns VEL_OK or VEL_E_SCHEMA. */
vel_status rules_check_next(vel_rules *r, const uint8_t *id, size_t id_size, const uint8_t *body,
                            size_t body_size, vel_error *error);

#endif
