/* cell.c: see cell.h. */
#include "eval/cell.h"

#include <math.h>

#include "value/value_key.h"
#include "value/value_order.h"

/* No value has these tags. */
#define KEY_OF_OTHER 0x00  /* precedes the order key of a container or a native type */
#define KEY_OF_MISSING 0x20

int cell_order_any(const vel_names *names, vel_cell a, vel_cell b) {
    uint8_t a_buffer[CELL_BYTES], b_buffer[CELL_BYTES];
    size_t a_size, b_size;
    if (a.type == CELL_MISSING || b.type == CELL_MISSING)
        return (a.type != CELL_MISSING) - (b.type != CELL_MISSING);
    const uint8_t *p = cell_encode(a, a_buffer, &a_size), *q = cell_encode(b, b_buffer, &b_size);
    int order = value_order(names, p, p + a_size, q, q + b_size);
    return (order > 0) - (order < 0);
}

vel_status cell_append(vel_cell c, vel_buffer *out) {
    uint8_t buffer[CELL_BYTES];
    size_t size;
    const uint8_t *p = cell_encode(c, buffer, &size);
    if (buffer_reserve(out, size)) return VEL_E_NOMEM;
    memcpy(out->data + out->size, p, size);
    out->size += size;
    return VEL_OK;
}

/* The key of a missing value, a container or a native type. */
static __attribute__((noinline)) vel_status append_other_key(const vel_names *names, vel_cell c,
                                                             vel_buffer *out) {
    uint8_t unused[CELL_BYTES];
    size_t size;
    if (cell_is_decimal(c)) {
        key_anchor a = decimal_key_anchor(decimal_read(c.as.encoded), false);
        vel_cell equal = a.is_int ? cell_make(CELL_INT, a.integer) : cell_float(a.real);
        if (a.exact) return cell_append_key(names, equal, out);
    }
    if (buffer_reserve(out, 1)) return VEL_E_NOMEM;
    out->data[out->size++] = c.type == CELL_MISSING ? KEY_OF_MISSING : KEY_OF_OTHER;
    if (c.type == CELL_MISSING) return VEL_OK;
    const uint8_t *p = cell_encode(c, unused, &size);
    return value_key(p, p + size, names, SIZE_MAX, out);
}

vel_status cell_append_key(const vel_names *names, vel_cell c, vel_buffer *out) {
    int64_t number;
    if (c.type == CELL_MISSING ||
        (c.type == CELL_ENCODED && *c.as.encoded >= TAG_LIST8 && *c.as.encoded < TAG_SHORT))
        return append_other_key(names, c, out);
    if (cell_integer(c, &number)) c = cell_make(CELL_INT, number);
    else if (cell_instant(c, &number)) c = cell_make(CELL_TIME, number);
    else if (c.type == CELL_FLOAT && isnan(c.as.real)) c = cell_float((double)NAN);
    return cell_append(c, out);
}

uint8_t *string_write(uint8_t *p, const uint8_t *text, size_t size) {
    bool ascii = ascii_valid(text, size);
    if (ascii && size <= SHORT_SIZE_MAX) {
        *p++ = (uint8_t)(TAG_SHORT + size);
    } else if (size <= UINT8_MAX) {
        *p++ = ascii ? TAG_ASCII8 : TAG_UTF8_8;
        *p++ = (uint8_t)size;
    } else {
        *p = ascii ? TAG_ASCII32 : TAG_UTF8_32;
        store_u32(p + 1, (uint32_t)size);
        p += STRING_HEAD_MAX;
    }
    memcpy(p, text, size);
    return p + size;
}
