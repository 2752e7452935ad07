/* plain_call.h: finds the parts of the calls that a replicated log has most of: put, insert,
 * replace and update with an id and fields, and nothing more. docs/wire.md has the bytes of calls.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLAIN_CALL_H
#define VEL_PLAIN_CALL_H

#include "db/write.h"

/* Values in the call's bytes, each at its tag. `id` ends where `fields` begins, and so on. */
typedef struct {
    int kind, require, flags;  /* of its vel_write */
    const uint8_t *name, *number, *named_end;  /* of the collection; name: a string */
    const uint8_t *id, *fields, *end;          /* id: a string */
} vel_plain_call;

/* False: it is another call. */
bool plain_call_read(const uint8_t *call, size_t size, vel_plain_call *out);

#endif
