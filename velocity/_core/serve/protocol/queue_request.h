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

#include "queue/claim.h"
#include "queue/events.h"
#include "serve/protocol/message.h"

typedef enum { QUEUE_TIME, QUEUE_WAIT, QUEUE_PUT, QUEUE_TAKE, QUEUE_APPLY, QUEUE_VERBS } queue_verb;

/* All pointers are into the payload. */
typedef struct {
    queue_verb verb;
    size_t size;  /* of the payload */
    named_collection collection;
    claim_options claim;  /* of QUEUE_TAKE; QUEUE_WAIT has only `topics` */
    int64_t duration;     /* of QUEUE_WAIT, in ns; adding it to a time cannot overflow */
    job_event event;      /* of the other writes */
    message_list jobs;    /* of that event: at least one, for queue_job_read */
} queue_request;

VEL_INLINE bool queue_request_writes(const queue_request *r) { return r->verb >= QUEUE_PUT; }

/* Both return false to decline. */
bool queue_request_read(const uint8_t *data, size_t size, queue_request *out);
/* Read the next job of an event. Its `fields` are a value of the message, which need not be valid.
 * Requires: jobs->left is not 0. */
bool queue_job_read(job_event_kind event, message_list *jobs, job_target *out);

#endif
