/* queue_handler.h: executes a client's calls on a job queue without the GIL.
 *
 * Threads: as in handler.h.
 */
#ifndef VEL_QUEUE_HANDLER_H
#define VEL_QUEUE_HANDLER_H

#include "serve/handlers/handler.h"
#include "serve/protocol/queue_request.h"

/* The payload of a FRAME_RESULT, up to its value. */
#define RESULT_HEAD "\1\0\5value"
#define RESULT_HEAD_SIZE (sizeof RESULT_HEAD - 1)

/* Execute a call and append the payload of its FRAME_RESULT to *out. Returns VEL_OK; VEL_BUSY as
 * the mode specifies; VEL_END for a wait, which the caller begins (queue/timer.h);
 * VEL_MISMATCH if Python must execute it. Unless it returns VEL_OK, *out is unchanged, and the call
 * has had no effect. */
vel_status handle_queue(vel_handler *a, const vel_roles *roles, const queue_request *request,
                        call_mode mode, vel_buffer *out, handler_result *result, vel_error *error);

#endif
