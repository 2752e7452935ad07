/* transaction.h: serves FRAME_TRANSACTION (transaction_request.h) without the GIL: a transaction's
 * commit, the validation of its writes, and the change counts that guard its queries.
 *
 * Threads: as in handler.h.
 */
#ifndef VEL_TRANSACTION_H
#define VEL_TRANSACTION_H

#include "serve/handler.h"

/* The part of handle_request for this frame. The reply is encoded like a FRAME_RESULT. Returns
 * VEL_MISMATCH, with nothing done, for a request that Python must handle, such as a malformed one.
 */
vel_status handle_transaction(vel_handler *a, const uint8_t *data, size_t size, bool nonblock,
                              vel_buffer *out, handler_result *result, vel_error *error);

#endif
