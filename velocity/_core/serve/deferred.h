/* deferred.h: keeps the order of a connection's pipelined requests when one of its writes has been
 * passed to a worker. Later writes follow it there, and so do reads of the same documents. Other
 * reads do not wait.
 *
 * Threads: the server thread.
 */
#ifndef VEL_DEFERRED_H
#define VEL_DEFERRED_H

#include "serve/protocol/frame.h"

#define DEFERRED_BITS 4096u

/* The unanswered requests that a connection has passed to its worker. Zeroed: none. */
typedef struct {
    uint32_t count;
    uint64_t written[DEFERRED_BITS / 64];  /* by hash; a collision only delays a read */
} deferred_requests;

void deferred_add(deferred_requests *d, const vel_message *m);
void deferred_remove(deferred_requests *d);
/* Whether a request must follow them. */
bool deferred_precede(const deferred_requests *d, const vel_message *m);

#endif
