/* plain_call.h: parses the most common calls in a replicated log: put, insert, replace and update
 * with only an id and fields. docs/internals/wire-protocol.md specifies the encoding of calls.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLAIN_CALL_H
#define VEL_PLAIN_CALL_H

#include "db/write.h"

/* Pointers to the type tags of the call's values. `id` ends where `fields` begins, and so on. */
typedef struct {
    int kind, require, flags;                  /* of its vel_write */
    const uint8_t *name, *number, *named_end;  /* of the collection; name: a string */
    const uint8_t *id, *fields, *end;          /* id: a string */
} vel_plain_call;

/* Returns false for any other call. */
bool plain_call_read(const uint8_t *call, size_t size, vel_plain_call *out);

#endif
