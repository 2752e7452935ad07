/* column_codes.h: dictionary encoding of a column, so that a row holds only a code.
 *
 * It is used for encoded values that are neither numbers nor times. Codes start at 0 and are never
 * reclaimed.
 *
 * Threads: any number of readers, or one writer.
 */
#ifndef VEL_COLUMN_CODES_H
#define VEL_COLUMN_CODES_H

#include "base/base.h"

#define COLUMN_CODES_MAX 65536u  /* distinct values */
#define COLUMN_CODED_MAX 255u    /* bytes of one value */

/* A zeroed struct is an empty dictionary. */
typedef struct {
    vel_buffer bytes;          /* the values, concatenated */
    uint32_t *starts;          /* [count + 1] the start of each value, and the end; owned */
    uint32_t *slots;           /* [mask + 1] code + 1 by hash, 0: none; owned */
    uint32_t count, mask;
} column_codes;

void codes_free(column_codes *x);
/* Memory used, in bytes. */
uint64_t codes_memory(const column_codes *x);
/* Find a value or add it. Returns VEL_OK, VEL_E_NOMEM, or VEL_E_TOO_LARGE: the value is too long,
 * or there are too many. */
vel_status codes_add(column_codes *x, const uint8_t *value, size_t size, uint32_t *code);

VEL_INLINE const uint8_t *codes_value(const column_codes *x, uint32_t code, const uint8_t **end) {
    *end = x->bytes.data + x->starts[code + 1];
    return x->bytes.data + x->starts[code];
}

#endif
