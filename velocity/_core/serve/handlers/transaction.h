/* transaction.h: executes the calls of a client's transaction without the GIL: the commit, the
 * validation of its writes, and the change counts that guard its queries.
 *
 * Threads: as in handler.h.
 */
#ifndef VEL_TRANSACTION_H
#define VEL_TRANSACTION_H

#include "serve/handlers/handler.h"
#include "serve/protocol/transaction_request.h"

/* Execute a call and append the payload of its FRAME_RESULT to *out. Returns VEL_OK; VEL_BUSY as
 * handle_request does; VEL_MISMATCH or VEL_E_* if Python must execute the call. Unless it returns
 * VEL_OK, *out and the database are unchanged. Requires: engine_enter; the client may read all
 * collections and, for a commit, write to them. */
vel_status handle_transaction(vel_handler *a, const vel_roles *roles, transaction_request *request,
                              call_mode mode, vel_buffer *out, handler_result *result,
                              vel_error *error);

#endif
