/* column_codes.c: see column_codes.h. */
#include "eval/column_codes.h"

#include "base/xxh3.h"

#define SLOTS_MIN 64u  /* the table is kept at most half full */

void codes_free(column_codes *x) {
    buffer_free(&x->bytes);
    free(x->starts);
    free(x->slots);
    *x = (column_codes){0};
}

uint64_t codes_memory(const column_codes *x) {
    if (!x->slots) return 0;
    return x->bytes.capacity + (x->mask + 1) / 2 * sizeof *x->starts +
           (x->mask + 1) * sizeof *x->slots;
}

static uint32_t *slot_of(const column_codes *x, const uint8_t *value, size_t size) {
    uint32_t at = (uint32_t)xxh3_64(value, size, 0) & x->mask;
    for (; x->slots[at]; at = (at + 1) & x->mask) {
        const uint8_t *end, *known = codes_value(x, x->slots[at] - 1, &end);
        if ((size_t)(end - known) == size && !memcmp(known, value, size)) break;
    }
    return &x->slots[at];
}

static vel_status codes_grow(column_codes *x) {
    uint32_t count = x->slots ? 2 * (x->mask + 1) : SLOTS_MIN;
    if (array_resize(x->starts, x->slots ? x->count + 1 : 0, count / 2)) return VEL_E_NOMEM;
    uint32_t *slots = calloc(count, sizeof *slots);
    if (!slots) return VEL_E_NOMEM;
    free(x->slots);
    x->slots = slots;
    x->mask = count - 1;
    x->starts[0] = 0;
    for (uint32_t code = 0; code < x->count; code++) {
        const uint8_t *end, *value = codes_value(x, code, &end);
        *slot_of(x, value, (size_t)(end - value)) = code + 1;
    }
    return VEL_OK;
}

vel_status codes_add(column_codes *x, const uint8_t *value, size_t size, uint32_t *code) {
    if (size > COLUMN_CODED_MAX) return VEL_E_TOO_LARGE;
    if (!x->slots || x->count + 1 == (x->mask + 1) / 2) {
        vel_status status = codes_grow(x);
        if (status) return status;
    }
    uint32_t *slot = slot_of(x, value, size);
    if (!*slot) {
        if (x->count == COLUMN_CODES_MAX) return VEL_E_TOO_LARGE;
        vel_status status = buffer_reserve(&x->bytes, size);
        if (status) return status;
        memcpy(x->bytes.data + x->bytes.size, value, size);
        x->bytes.size += size;
        x->starts[++x->count] = (uint32_t)x->bytes.size;
        *slot = x->count;
    }
    *code = *slot - 1;
    return VEL_OK;
}
