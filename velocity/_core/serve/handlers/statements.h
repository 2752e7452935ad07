/* statements.h: the prepared statements of a server: the cached plans for the key of a call
 * (query_call.h).
 *
 * Python prepares a statement after it has executed a call, and owns its memory and all that it
 * refers to. The table is set-associative, and a full set evicts its least recently used statement.
 * A statement that leaves the table is retired, and returned to Python once no request uses it.
 *
 * Thread-safe, except for statements_open and statements_close.
 */
#ifndef VEL_STATEMENTS_H
#define VEL_STATEMENTS_H

#include "query/cached_plan.h"
#include "value/projection.h"

#define STATEMENT_SETS 128u
#define STATEMENT_WAYS 8u

typedef struct vel_statement {
    void *owner;
    vel_collection *collection;
    const char *name;            /* of the collection, as in the key; from collection_name */
    const uint8_t *key;
    uint32_t key_size;
    uint32_t plan_count;
    const cached_plan *plans;    /* a call uses the first that suits its values */
    const vel_projection *projection;  /* of the documents found, or NULL */
    uint32_t users;              /* guarded by the table's lock */
    struct vel_statement *next;  /* among the retired; likewise */
} vel_statement;

typedef struct {
    vel_engine *engine;
    double timeout;        /* seconds after which a call without its own timeout is declined */
    size_t memory;         /* bytes of documents above which a call is declined */
    uint64_t executed;     /* calls; atomic */
    pthread_mutex_t lock;  /* guards the fields below; a leaf lock */
    vel_statement *sets[STATEMENT_SETS][STATEMENT_WAYS];  /* most recently used first */
    vel_statement *retired;
} vel_statements;

void statements_open(vel_statements *t, vel_engine *e, double timeout, size_t memory);
/* Return all statements as a list. Requires: no other thread uses the table. It takes no lock, so a
 * forked child may call it. */
vel_statement *statements_close(vel_statements *t);

/* Replace the statement of a key. One without plans only removes its predecessor, and is retired
 * at once. */
void statements_put(vel_statements *t, vel_statement *statement);
/* Retire the statements of dropped or renamed collections, or all. Return the retired statements
 * that no request uses, as a list. */
vel_statement *statements_collect(vel_statements *t, bool all);

/* Find the statement of a key, for use until statements_leave. Returns NULL if there is none. */
vel_statement *statements_enter(vel_statements *t, const uint8_t *key, uint32_t size);
void statements_leave(vel_statements *t, vel_statement *statement);

#endif
