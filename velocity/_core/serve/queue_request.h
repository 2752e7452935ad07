/* queue_request.h: parses the payload of a FRAME_CALL on a job queue. See
 * docs/internals/wire-protocol.md.
 *
 * Only the common forms are parsed. Any other payload, valid or not, is declined, and Python then
 * handles it.
 *
 * Thread-safe: no state. No function reads beyond the bytes that it is given, whatever they are.
 */
#ifndef VEL_QUEUE_REQUEST_H
#define VEL_QUEUE_REQUEST_H

#include "queue/jobs.h"
#include "serve/message.h"

typedef enum {
    QUEUE_TIME, QUEUE_WAIT, QUEUE_PUT, QUEUE_CLAIM, QUEUE_CHANGE, QUEUE_RENEW, QUEUE_VERBS
} queue_verb;

/* All pointers are into the payload. Durations are in ns, and adding one to a time cannot overflow.
 */
typedef struct {
    queue_verb verb;
    size_t size;  /* of the payload */
    named_collection collection;
    message_list jobs;    /* QUEUE_PUT: at least one */
    put_options put;      /* QUEUE_PUT; QUEUE_CHANGE has only a `delay` and a `ttl` */
    claim_options claim;  /* QUEUE_CLAIM; QUEUE_WAIT has only `topics` */
    job_input job;        /* QUEUE_CHANGE, QUEUE_RENEW */
    int64_t token;        /* likewise */
    int64_t duration;     /* of QUEUE_WAIT, or the lease of QUEUE_RENEW */
} queue_request;

VEL_INLINE bool queue_request_writes(const queue_request *r) { return r->verb >= QUEUE_PUT; }

/* Both return false to decline. */
bool queue_request_read(const uint8_t *data, size_t size, queue_request *out);
/* Read the next job of a put. Requires: jobs->left is not 0. */
bool queue_job_read(message_list *jobs, job_input *out);

#endif
