/* value.h: the encoding of values and document bodies, and readers that need no Python.
 *
 * A body holds the fields of a document:
 *
 *   body   := varint field_count, field*            (at most BODY_FIELDS_MAX fields)
 *   field  := varint number, [varint size, name bytes  when number is 0], value
 *   value  := tag byte, payload
 *
 * A number above 0 refers to the collection's name dictionary (names.h). Number 0 is followed by
 * the name itself (an inline name), used when the dictionary is sealed or the name cannot have a
 * number. Fields keep the order of the dict. No name occurs twice in one body. Varints are LEB128
 * in their shortest form, at most 5 bytes.
 *
 *   tag        payload                                tag        payload
 *   0x01       none: null                             0x0B/0x0C  bytes: u8 / u32 size, bytes
 *   0x02/0x03  none: false / true                     0x0D/0x0E  ASCII string: u8 / u32 size, bytes
 *   0x04..07   i8, i16, i32, i64 (the smallest        0x0F/0x10  UTF-8 string (not ASCII): u8/u32
 *              that holds it)                         0x11/0x12  list: u8 / u32 size of what
 *   0x08       f64, bits as they are                             follows, varint count, value*
 *   0x09       time: i64 microseconds since 1970 UTC  0x13/0x14  object: u8 / u32 size of what
 *   0x0A       time, i64 as 0x09 and i64 microseconds            follows, then as a body
 *              east of UTC (never 0)                  0x40..7F   ASCII string of tag-0x40 bytes
 *                                                     0x80..FF   the int tag-0x90, -16..111
 *
 * The *native types* do not occur in legacy collections (names_is_legacy):
 *
 *   0x15/0x16  decimal: i8 exponent, i64 / i128 coefficient (the smaller that holds it); decimal.h
 *   0x17       date: i32 days since 1970
 *   0x18       naive time: i64 microseconds since 1970
 *
 * Strings and bytes use the shortest tag that fits, so equal strings have equal bytes. Lists and
 * objects may use either width. They nest at most VALUE_DEPTH_MAX deep, not counting the body. The
 * local date of a time is in the years 1..9999, and its zone is less than a day away from UTC.
 *
 * Thread-safe: the functions read the memory they are given and write only their outputs. No reader
 * reads beyond `end`, even on malformed input.
 */
#ifndef VEL_VALUE_H
#define VEL_VALUE_H

#include "base/base.h"

#define BODY_SIZE_MAX (16u << 20)  /* bytes of one encoded document; this limit never changes */
#define BODY_FIELDS_MAX (1u << 24)
#define VALUE_DEPTH_MAX 128
#define NAME_SIZE_MAX 255          /* bytes of a name that gets a number; longer ones are inline */

enum {
    TAG_NULL = 0x01, TAG_FALSE = 0x02, TAG_TRUE = 0x03,
    TAG_I8 = 0x04, TAG_I16 = 0x05, TAG_I32 = 0x06, TAG_I64 = 0x07, TAG_F64 = 0x08,
    TAG_TIME = 0x09, TAG_TIME_TZ = 0x0A, TAG_BYTES8 = 0x0B, TAG_BYTES32 = 0x0C,
    TAG_ASCII8 = 0x0D, TAG_ASCII32 = 0x0E, TAG_UTF8_8 = 0x0F, TAG_UTF8_32 = 0x10,
    TAG_LIST8 = 0x11, TAG_LIST32 = 0x12, TAG_OBJECT8 = 0x13, TAG_OBJECT32 = 0x14,
    TAG_DECIMAL64 = 0x15, TAG_DECIMAL128 = 0x16, TAG_DATE = 0x17, TAG_NAIVE_TIME = 0x18,
    TAG_SHORT = 0x40, TAG_FIXINT = 0x80, FIXINT_ZERO = 0x90
};

VEL_INLINE bool tag_is_decimal(uint8_t tag) {
    return tag == TAG_DECIMAL64 || tag == TAG_DECIMAL128;
}
VEL_INLINE bool tag_is_naive(uint8_t tag) { return tag == TAG_DATE || tag == TAG_NAIVE_TIME; }
VEL_INLINE bool tag_is_native(uint8_t tag) { return tag_is_decimal(tag) || tag_is_naive(tag); }

#define SHORT_SIZE_MAX 63  /* the longest ASCII string whose size is encoded in the tag */
#define FIXINT_MIN (-16)
#define FIXINT_MAX 111

#define DAY_US ((int64_t)86400 * 1000000)
#define TIME_MIN_US ((int64_t)-62135596800 * 1000000)          /* 0001-01-01T00:00 */
#define TIME_MAX_US ((int64_t)253402300800 * 1000000 - 1)      /* the end of the year 9999 */
VEL_INLINE bool time_valid(int64_t utc_us, int64_t east_us) {
    return east_us > -DAY_US && east_us < DAY_US && utc_us >= TIME_MIN_US - DAY_US &&
           utc_us <= TIME_MAX_US + DAY_US && utc_us + east_us >= TIME_MIN_US &&
           utc_us + east_us <= TIME_MAX_US;
}
/* The microseconds since 1970 of the date or naive time at p. Check them with time_valid. */
VEL_INLINE int64_t naive_read(const uint8_t *p) {
    int64_t us;
    if (*p == TAG_NAIVE_TIME) return load_i64(p + 1);
    return ckd_mul(&us, (int64_t)load_i32(p + 1), DAY_US) ? INT64_MAX : us;
}

/* Read a varint. Returns the byte after it, or NULL if it is truncated, too long or not in its
 * shortest form. */
VEL_INLINE const uint8_t *varint_read(const uint8_t *p, const uint8_t *end, uint32_t *out) {
    if (vel_likely(p < end && *p < 0x80)) { *out = *p; return p + 1; }
    uint32_t v = 0;
    for (int shift = 0; shift < 35 && p < end; shift += 7) {
        uint8_t b = *p++;
        if (shift == 28 && b > 0x0F) return NULL;
        v |= (uint32_t)(b & 0x7F) << shift;
        if (b < 0x80) { if (shift && !b) return NULL; *out = v; return p; }
    }
    return NULL;
}

VEL_INLINE uint8_t *varint_write(uint8_t *p, uint32_t v) {
    while (v >= 0x80) { *p++ = (uint8_t)(v | 0x80); v >>= 7; }
    *p++ = (uint8_t)v;
    return p;
}

/* Whether the bytes are UTF-8 (no surrogates, shortest forms), or ASCII. */
bool utf8_valid(const uint8_t *s, size_t size);
bool ascii_valid(const uint8_t *s, size_t size);

/* The encoded size of a value in bytes, indexed by tags below TAG_SHORT. 0 if the value has a size
 * prefix or the tag is invalid. */
extern const uint8_t value_sizes[TAG_SHORT];
/* value_skip for a value with a size prefix. */
const uint8_t *value_skip_sized(const uint8_t *p, const uint8_t *end);
/* The byte after the value at p, or NULL if the value is malformed or goes beyond `end`. A list or
 * an object is skipped by its size; nothing inside it is checked. See also unknown_tags.h. */
VEL_INLINE const uint8_t *value_skip(const uint8_t *p, const uint8_t *end) {
    if (vel_unlikely(p >= end)) return NULL;
    if (*p >= TAG_FIXINT) return p + 1;
    size_t size = *p >= TAG_SHORT ? 1u + *p - TAG_SHORT : value_sizes[*p];
    if (!size) return value_skip_sized(p, end);
    return vel_likely((size_t)(end - p) >= size) ? p + size : NULL;
}

/* One field of a body. */
typedef struct {
    uint32_t number;       /* 0: inline */
    uint32_t name_size;    /* bytes, only when inline */
    const uint8_t *name;
    const uint8_t *value;  /* at its tag */
    const uint8_t *next;   /* the byte after the value */
} vel_field;

typedef struct {
    const uint8_t *at, *end;
    uint32_t left;         /* fields not yet read */
} vel_fields;

/* field_read for a field whose number has several bytes, or whose name is inline. */
const uint8_t *field_read_other(const uint8_t *p, const uint8_t *end, vel_field *out);
/* Read the field at p. Returns the byte after it, or NULL if it is malformed. */
VEL_INLINE const uint8_t *field_read(const uint8_t *p, const uint8_t *end, vel_field *out) {
    if (vel_unlikely(p >= end || !*p || *p >= 0x80)) return field_read_other(p, end, out);
    out->number = *p++;
    out->name_size = 0;
    out->name = NULL;
    out->value = p;
    return out->next = value_skip(p, end);
}
VEL_INLINE bool field_same_name(const vel_field *a, const vel_field *b) {
    return a->number == b->number &&
           (a->number || (a->name_size == b->name_size &&
                          memcmp(a->name, b->name, a->name_size) == 0));
}

/* field_read for callers that skip most fields. Returns only the number and the value. */
VEL_INLINE const uint8_t *field_skim(const uint8_t *p, const uint8_t *end, uint32_t *number,
                                     const uint8_t **value) {
    if (vel_likely(p < end && *p && *p < 0x80)) {
        *number = *p;
        *value = p + 1;
        return value_skip(p + 1, end);
    }
    vel_field f = {0};
    const uint8_t *next = field_read_other(p, end, &f);
    *number = f.number;
    *value = f.value;
    return next;
}

/* Iterate over the fields of a body. fields_next returns VEL_OK, VEL_END after the last field, or
 * VEL_E_CORRUPT. */
VEL_INLINE vel_status fields_begin(vel_fields *it, const uint8_t *body, size_t size) {
    it->end = body + size;
    it->at = varint_read(body, it->end, &it->left);
    return vel_likely(it->at && it->left <= BODY_FIELDS_MAX) ? VEL_OK : VEL_E_CORRUPT;
}
VEL_INLINE vel_status fields_next(vel_fields *it, vel_field *out) {
    if (!it->left) return it->at == it->end ? VEL_END : VEL_E_CORRUPT;
    const uint8_t *next = field_read(it->at, it->end, out);
    if (vel_unlikely(!next)) return VEL_E_CORRUPT;
    it->left--;
    it->at = next;
    return VEL_OK;
}

/* Check everything: bounds, tags, counts, shortest forms, UTF-8, depth, no trailing bytes, name
 * numbers in 1..name_count, no name twice. Returns VEL_OK, or VEL_E_CORRUPT with the byte offset in
 * *where and a static string in *why. With VEL_OK *where is 0 unless a name is inline or a value
 * has a native type. */
vel_status body_validate(const uint8_t *body, size_t size, uint32_t name_count, size_t *where,
                         const char **why);

/* Fill *error for a body that body_validate would reject. Returns VEL_E_CORRUPT. */
vel_status body_unreadable(vel_error *error);

/* Find a field's value by name number or by inline name, and set *end to the byte after it. Returns
 * NULL if the field is absent or the body is malformed. */
const uint8_t *body_find(const uint8_t *body, size_t size, uint32_t number, const uint8_t **end);
const uint8_t *body_find_inline(const uint8_t *body, size_t size, const uint8_t *name,
                                size_t name_size, const uint8_t **end);

/* Whether two values are equal, as defined for filters and compare-and-swap. Ints, floats and
 * decimals are equal if they are exactly the same number. A bool is not a number. NaN equals NaN.
 * The order of an object's fields does not matter. Times are equal if they are the same instant,
 * and a date equals its naive midnight. Malformed values are unequal. Both values must use the same
 * name dictionary. */
bool value_equal(const uint8_t *a, const uint8_t *a_end, const uint8_t *b, const uint8_t *b_end);

/* Whether every field of `expected` equals the same field of `body`. A missing field equals null.
 */
bool body_matches(const uint8_t *body, size_t size, const uint8_t *expected, size_t expected_size);

/* Append to *out the body `base` with the fields of `changes` set. A field that exists keeps its
 * position; a new one is appended. Returns VEL_OK, VEL_E_NOMEM, VEL_E_TOO_LARGE above
 * BODY_SIZE_MAX, or VEL_E_CORRUPT. On failure *out is unchanged. */
vel_status body_merge(const uint8_t *base, size_t base_size, const uint8_t *changes,
                      size_t changes_size, vel_buffer *out);

#endif
