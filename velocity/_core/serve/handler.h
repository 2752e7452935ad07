/* handler.h: answers hot requests (fast_path.h) from an engine, without the GIL.
 *
 * If it cannot answer a request, it does nothing and says why. Then a thread with an interpreter
 * repeats the call and raises the exception that the status means. So an error has the same text,
 * whoever asks.
 *
 * Threads: any number may ask. A collection that was asked for stays held until
 * handler_release_dropped finds that it was dropped and that nobody is asking.
 */
#ifndef VEL_HANDLER_H
#define VEL_HANDLER_H

#include "db/engine.h"
#include "serve/fast_path.h"

typedef struct {
    vel_engine *engine;
    bool read_only;                /* writes are left to who raises the error */
    pthread_mutex_t lock;          /* guards what follows; commit_lock may be taken inside */
    vel_collection **collections;  /* by rising ids; each is held */
    uint32_t count, capacity;
    uint32_t active;               /* answers being made; they use collections */
} vel_handler;

void handler_open(vel_handler *a, vel_engine *e, bool read_only);
/* Let go of the collections that were dropped, unless an answer is being made. Requires an attached
 * thread state. */
void handler_release_dropped(vel_handler *a);
/* Requires: nobody asks any more; an attached thread state. */
void handler_close(vel_handler *a);

/* What an answer leaves behind. */
typedef struct {
    uint64_t seq;                  /* for engine_wait_synced, before it is sent; 0: none */
    vel_write failed;              /* the operation that VEL_E_SCHEMA is about */
    const char *why;               /* VEL_E_INVALID: what is wrong with the request; static */
    bool applied;                  /* with an error: there was no memory to say that it was done */
} handler_result;

/* Answer a request: append the answer to *out. Returns VEL_OK; VEL_E_INVALID if the bytes are no
 * request; VEL_E_*. After an error *out is as it was, and nothing was changed unless notes->applied
 * is set. With `nonblock` it returns VEL_BUSY, with nothing done, if it would take more than
 * microseconds because the request is large or may have to read the disk. Without the GIL.
 * Requires: engine_enter. */
vel_status handle_request(vel_handler *a, uint8_t kind, const uint8_t *data, size_t size,
                          bool nonblock, vel_buffer *out, handler_result *notes, vel_error *error);

#endif
