/* transaction_request.h: parses the payload of a FRAME_CALL that a client's transaction makes. See
 * docs/internals/wire-protocol.md.
 *
 * Only the common forms are parsed. Any other payload, valid or not, is declined, and Python then
 * handles it.
 *
 * Thread-safe: no state. No function reads beyond the bytes that it is given, whatever they are.
 */
#ifndef VEL_TRANSACTION_REQUEST_H
#define VEL_TRANSACTION_REQUEST_H

#include "db/write.h"
#include "serve/protocol/message.h"

typedef enum { TRANSACTION_COMMIT, TRANSACTION_VALIDATE, TRANSACTION_COUNT } transaction_call;

/* A condition or a write. All pointers are into the payload. */
typedef struct {
    named_collection collection;
    /* Lacks `collection` and `hash`. `expiry` is a time to live in ns. `body` is the unvalidated
     * value of the fields, with inline names (value/value_inline.h); NULL if it has none. */
    vel_write write;
} transaction_operation;

typedef struct {
    transaction_call call;
    size_t size;                      /* of the payload */
    message_list operations;          /* TRANSACTION_COMMIT: at least one */
    transaction_operation operation;  /* otherwise; TRANSACTION_COUNT sets only its collection */
} transaction_request;

/* Both return false to decline. */
bool transaction_request_read(const uint8_t *data, size_t size, transaction_request *out);
/* Read the next operation of a commit. Requires: operations->left is not 0. */
bool transaction_operation_read(message_list *operations, transaction_operation *out);

#endif
