/* value_write.h: writes scalars in their shortest encodings. Thread-safe: no state. */
#ifndef VEL_VALUE_WRITE_H
#define VEL_VALUE_WRITE_H

#include "value/value.h"

/* Write an int with its tag: up to 9 bytes. Returns the byte after it. */
VEL_INLINE uint8_t *int_write(uint8_t *p, int64_t v) {
    if (vel_likely(v >= FIXINT_MIN && v <= FIXINT_MAX)) {
        *p++ = (uint8_t)(FIXINT_ZERO + v);
        return p;
    }
    if (v == (int8_t)v) {
        *p++ = TAG_I8;
        *p++ = (uint8_t)v;
        return p;
    }
    if (v == (int16_t)v) {
        *p = TAG_I16;
        store_i16(p + 1, (int16_t)v);
        return p + 3;
    }
    if (v == (int32_t)v) {
        *p = TAG_I32;
        store_i32(p + 1, (int32_t)v);
        return p + 5;
    }
    *p = TAG_I64;
    store_i64(p + 1, v);
    return p + 9;
}

/* Write microseconds since 1970 as TAG_DATE or TAG_NAIVE_TIME: up to 9 bytes. Returns the byte
 * after it. Requires: time_valid, and midnight for a date. */
VEL_INLINE uint8_t *naive_write(uint8_t *p, uint8_t tag, int64_t us) {
    *p = tag;
    if (tag == TAG_DATE) store_i32(p + 1, (int32_t)(us / DAY_US));
    else store_i64(p + 1, us);
    return p + value_sizes[tag];
}

#define TEXT_HEAD_MAX 5u  /* bytes before the characters of a string */

/* Write a string of valid UTF-8 with its tag. Returns the byte after it. */
VEL_INLINE uint8_t *text_write(uint8_t *p, const uint8_t *text, uint32_t size) {
    bool ascii = ascii_valid(text, size);
    if (ascii && size <= SHORT_SIZE_MAX) {
        *p++ = (uint8_t)(TAG_SHORT + size);
    } else if (size <= UINT8_MAX) {
        *p++ = ascii ? TAG_ASCII8 : TAG_UTF8_8;
        *p++ = (uint8_t)size;
    } else {
        *p = ascii ? TAG_ASCII32 : TAG_UTF8_32;
        store_u32(p + 1, size);
        p += TEXT_HEAD_MAX;
    }
    memcpy(p, text, size);
    return p + size;
}

/* Write a character (no surrogate) as UTF-8: up to 4 bytes. Returns the byte after it. */
VEL_INLINE uint8_t *utf8_write(uint8_t *p, uint32_t c) {
    if (c < 0x80) {
        *p++ = (uint8_t)c;
        return p;
    }
    if (c < 0x800) {
        *p++ = (uint8_t)(0xC0 | c >> 6);
    } else {
        if (c < 0x10000) {
            *p++ = (uint8_t)(0xE0 | c >> 12);
        } else {
            *p++ = (uint8_t)(0xF0 | c >> 18);
            *p++ = (uint8_t)(0x80 | (c >> 12 & 0x3F));
        }
        *p++ = (uint8_t)(0x80 | (c >> 6 & 0x3F));
    }
    *p++ = (uint8_t)(0x80 | (c & 0x3F));
    return p;
}

#endif
