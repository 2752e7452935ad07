/* query_handler.h: executes a FRAME_CALL that finds, counts or claims documents with a prepared
 * statement (statements.h), without the GIL.
 *
 * The work and the memory of a call are bounded. The handler declines a call that exceeds the
 * bounds, has no suitable plan or fails. It then changes nothing, and a Python thread executes the
 * call, so an error has the same message on every path.
 *
 * It also declines a residual filter with more than comparisons, $in, $nin, $exists and logical
 * operators, a projection that is more than a list of paths, and a claim that has `fields`, `ttl`
 * or `array_filters` or has to upsert.
 *
 * Threads: any number may call concurrently.
 */
#ifndef VEL_QUERY_HANDLER_H
#define VEL_QUERY_HANDLER_H

#include "serve/handlers/handler.h"
#include "serve/handlers/statements.h"

/* A call that has been executed, but not yet counted: its time includes the wait for a sync. */
typedef struct {
    int64_t start;  /* monotonic ns; 0: calls are not counted */
    uint8_t kind;   /* vel_call */
} query_timing;

/* Execute a call and append the payload of its FRAME_RESULT to *out. Returns VEL_OK; VEL_BUSY, with
 * MODE_NONBLOCK, if it would read from disk or take too long for an event loop; VEL_MISMATCH if it
 * declines, or the roles do not allow it. Unless it returns VEL_OK, *out is unchanged,
 * and so is the database unless result->applied is set. Requires: engine_enter. */
vel_status handle_query(vel_statements *t, const uint8_t *payload, size_t size, call_mode mode,
                        const vel_roles *roles, vel_buffer *out, handler_result *result,
                        query_timing *timing);
/* Count a call in the statistics. Returns its duration in ns if it is a slow query, otherwise 0. */
int64_t query_timing_end(vel_engine *e, query_timing timing);

#endif
