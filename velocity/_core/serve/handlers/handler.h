/* handler.h: serves fast path requests (fast_path.h) from an engine, without the GIL.
 *
 * If a request fails, the handler changes nothing and returns the status. A Python thread then
 * repeats the call and raises the corresponding exception, so an error has the same message on
 * every path.
 *
 * Threads: any number may call concurrently. The handler keeps a reference to each collection that
 * it has used, until handler_release_dropped finds it dropped while no request is active.
 */
#ifndef VEL_HANDLER_H
#define VEL_HANDLER_H

#include "db/engine.h"
#include "serve/handlers/roles.h"
#include "serve/protocol/fast_path.h"
#include "serve/protocol/message.h"

/* The largest request that is handled with MODE_NONBLOCK. */
#define NONBLOCK_ITEMS 256u
#define NONBLOCK_BYTES ((size_t)64 << 10)

typedef struct {
    vel_engine *engine;
    bool read_only;                /* writes fail here, and Python raises the error */
    bool transactions;             /* the engine is the entire database: see transaction.h */
    pthread_mutex_t lock;          /* guards the fields below; a leaf lock */
    vel_collection **collections;  /* referenced; sorted by id */
    uint32_t count, capacity;
    uint32_t active;               /* requests in progress, which use the collections */
} vel_handler;

void handler_open(vel_handler *a, vel_engine *e, bool read_only);
/* Release the dropped collections, unless a request is in progress. Requires an attached thread
 * state. */
void handler_release_dropped(vel_handler *a);
/* Requires: no more requests; an attached thread state. */
void handler_close(vel_handler *a);

/* Find a collection by its id, for use until handler_leave. Returns VEL_OK; VEL_NOT_FOUND if it
 * does not exist or was dropped; VEL_BUSY; VEL_E_NOMEM. */
vel_status handler_enter(vel_handler *a, uint32_t number, call_mode mode, vel_collection **out);
void handler_leave(vel_handler *a);
VEL_INLINE bool handler_has_number(const vel_collection *c, uint32_t number) {
    return collection_number(c, collection_name(c)) == number;
}
/* The collection's name, for a vel_write. NULL unless it is the one in the call, and Python has
 * installed the schema. */
VEL_INLINE const char *handler_usable_name(const vel_collection *c, named_collection named) {
    const char *name = collection_name(c);
    return equals(named.name, name) && atomic_get_acquire(&c->ready) ? name : NULL;
}

/* The results of a request, besides its reply. */
typedef struct {
    uint64_t seq;                  /* for engine_wait_synced, before the reply is sent; 0: none */
    vel_write failed;              /* the operation that caused VEL_E_SCHEMA */
    const char *why;               /* VEL_E_INVALID: what is wrong with the request; static */
    bool applied;                  /* with an error: applied, but no memory for the reply */
    bool reads;                    /* with VEL_BUSY from server_handle: the request only reads */
} handler_result;

/* Handle a request and append the reply to *out. Returns VEL_OK; VEL_E_INVALID if the request is
 * malformed; VEL_MISMATCH if the roles do not allow it; VEL_E_*.
 * After an error *out is unchanged, and so is the database unless
 * result->applied is set. With MODE_NONBLOCK it returns VEL_BUSY, with nothing done, if the request
 * is large or must wait for a lock or the disk. Without the GIL. Requires: engine_enter. */
vel_status handle_request(vel_handler *a, const vel_roles *roles, uint8_t kind, const uint8_t *data,
                          size_t size, call_mode mode, vel_buffer *out, handler_result *result,
                          vel_error *error);

#endif
