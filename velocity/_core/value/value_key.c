/* value_key.c: see value_key.h. */
#include "value/value_key.h"

#define STACK_FIELDS 16u  /* fields of an object that are sorted without an allocation */

typedef struct {
    const vel_names *names;
    size_t limit;
    vel_buffer *out;
} writer;

VEL_INLINE vel_status reserve(writer *w, size_t more) {
    if (vel_unlikely(w->limit - w->out->size < more)) return VEL_E_TOO_LARGE;
    return buffer_reserve(w->out, more);
}

/* Extend out->size over the bytes written into reserved capacity, up to `end`. */
VEL_INLINE vel_status advance_to(writer *w, const uint8_t *end) {
    size_t size = (size_t)(end - w->out->data);
    if (vel_unlikely(size > w->limit)) return VEL_E_TOO_LARGE;
    w->out->size = size;
    return VEL_OK;
}

static vel_status put_byte(writer *w, uint8_t byte) {
    vel_status status = reserve(w, 1);
    if (!status) w->out->data[w->out->size++] = byte;
    return status;
}

/* Store the low `bytes` (1 to 8) bytes of v, big-endian. Requires: space for 8 bytes. */
VEL_INLINE uint8_t *store_big(uint8_t *p, uint64_t v, unsigned bytes) {
    store_u64(p, __builtin_bswap64(v << (64 - 8 * bytes)));
    return p + bytes;
}

static uint64_t ordered_double(double d) {
    uint64_t bits;
    memcpy(&bits, &d, sizeof bits);
    return bits >> 63 ? ~bits : bits | (uint64_t)1 << 63;
}

/* x = 2 * floor + fraction fits in 65 bits: the sign of floor, and 64 more. Requires: space for 9
 * bytes. */
VEL_INLINE uint8_t *write_integer(uint8_t *p, int64_t floor, bool fraction) {
    uint64_t twice = (uint64_t)floor << 1 | fraction, size = floor < 0 ? ~twice : twice;
    unsigned n = (71u - (unsigned)__builtin_clzll(size | 1)) / 8;
    *p = (uint8_t)(floor < 0 ? KEY_NUMBER_NEGATIVE - n : KEY_NUMBER + n);
    return store_big(p + 1, twice, n);
}

static vel_status put_number(writer *w, int64_t floor, bool fraction, double d) {
    vel_status status = buffer_reserve(w->out, 17);
    if (status) return status;
    uint8_t *p = write_integer(w->out->data + w->out->size, floor, fraction);
    return advance_to(w, fraction ? store_big(p, ordered_double(d), 8) : p);
}

static vel_status put_wide(writer *w, uint8_t type, uint64_t payload) {
    vel_status status = reserve(w, 9);
    if (status) return status;
    uint8_t *p = w->out->data + w->out->size;
    *p = type;
    store_big(p + 1, payload, 8);
    w->out->size += 9;
    return VEL_OK;
}

static vel_status put_float(writer *w, double d) {
    if (d != d) return put_byte(w, KEY_NAN);
    if (d >= 9223372036854775808.0) return put_wide(w, KEY_NUMBER_ABOVE, ordered_double(d));
    if (d < -9223372036854775808.0) return put_wide(w, KEY_NUMBER_BELOW, ordered_double(d));
    int64_t floor = (int64_t)d;  /* towards zero */
    bool fraction = (double)floor != d;
    if (fraction && d < 0) floor--;
    return put_number(w, floor, fraction, d);
}

static __attribute__((noinline)) vel_status put_decimal(writer *w, vel_decimal d, bool descending) {
    size_t start = w->out->size;
    key_anchor a = decimal_key_anchor(d, descending);
    vel_status status = a.is_int ? put_number(w, a.integer, false, 0) : put_float(w, a.real);
    if (!status && descending) key_bytes_invert(w->out->data + start, w->out->size - start);
    if (status || a.exact || (status = buffer_reserve(w->out, KEY_EXTENSION_MAX))) return status;
    return advance_to(w, decimal_key_extend(w->out->data + w->out->size, d, descending));
}

/* Nonzero when one of eight bytes is 00 or 01. */
VEL_INLINE uint64_t escapes_in(uint64_t bytes) {
    return (bytes - 0x0202020202020202u) & ~bytes & 0x8080808080808080u;
}
VEL_INLINE bool has_escapes(const uint8_t *text, size_t size) {
    uint64_t found = 0;
    if (vel_likely(size >= 8)) {
        for (size_t i = 0; i < size - 8; i += 8) found |= escapes_in(load_u64(text + i));
        return found | escapes_in(load_u64(text + size - 8));
    }
    for (size_t i = 0; i < size; i++) found |= text[i] <= 1;
    return found;
}

static vel_status put_escaped(writer *w, const uint8_t *text, size_t size) {
    size_t escapes = 0;
    for (size_t i = 0; i < size; i++) escapes += text[i] <= 1;
    vel_status status = reserve(w, size + escapes);
    if (status) return status;
    uint8_t *p = w->out->data + w->out->size;
    for (size_t i = 0; i < size; i++) {
        if (text[i] <= 1) *p++ = 1;
        *p++ = (uint8_t)(text[i] + (text[i] <= 1));
    }
    w->out->size = (size_t)(p - w->out->data);
    return VEL_OK;
}

/* Append the type byte, the escaped text and the terminating 00. */
static vel_status put_text(writer *w, uint8_t type, const uint8_t *text, size_t size) {
    vel_status status = reserve(w, size + 2);
    if (status) return status;
    uint8_t *p = w->out->data + w->out->size;
    *p++ = type;
    if (vel_unlikely(has_escapes(text, size))) {
        w->out->size++;
        status = put_escaped(w, text, size);
        return status ? status : put_byte(w, 0);
    }
    bytes_copy(p, text, size);
    p[size] = 0;
    w->out->size += size + 2;
    return VEL_OK;
}

static vel_status put_other(writer *w, const uint8_t *p, const uint8_t *end, int depth);

#define SHORT_TEXT 16u  /* bytes of a short string: two words */
#define SHORT_KEY_SIZE (SHORT_TEXT + 2)

/* Copy up to SHORT_TEXT bytes; returns whether none of them has to be escaped. */
VEL_INLINE bool copy_plain(uint8_t *to, const uint8_t *text, size_t size) {
    if (size >= 8) {
        uint64_t first = load_u64(text), last = load_u64(text + size - 8);
        store_u64(to, first);
        store_u64(to + size - 8, last);
        return !(escapes_in(first) | escapes_in(last));
    }
    if (size >= 4) {
        uint32_t first = load_u32(text), last = load_u32(text + size - 4);
        store_u32(to, first);
        store_u32(to + size - 4, last);
        return !escapes_in((uint64_t)first << 32 | last);
    }
    bool plain = true;
    for (size_t i = 0; i < size; i++) plain &= (to[i] = text[i]) > 1;
    return plain;
}

/* Fast path for short strings, integers, times and missing values. Returns the byte after the key,
 * or NULL if the value needs put_other. Requires: space for SHORT_KEY_SIZE bytes. */
VEL_INLINE uint8_t *write_common(uint8_t *to, const uint8_t *p, const uint8_t *end) {
    if (vel_unlikely(!p)) {
        *to = KEY_NULL;
        return to + 1;
    }
    int64_t integer;
    if (*p >= TAG_FIXINT) {
        integer = *p - FIXINT_ZERO;
    } else if (*p >= TAG_SHORT) {
        size_t size = (size_t)(end - p - 1);
        if (vel_unlikely(size > SHORT_TEXT || !copy_plain(to + 1, p + 1, size))) return NULL;
        *to = KEY_STRING;
        to[size + 1] = 0;
        return to + size + 2;
    } else if (*p == TAG_I64) {
        integer = load_i64(p + 1);
    } else if (*p == TAG_I32) {
        integer = load_i32(p + 1);
    } else if (*p == TAG_I16) {
        integer = load_i16(p + 1);
    } else if (*p == TAG_I8) {
        integer = (int8_t)p[1];
    } else if (*p == TAG_TIME || *p == TAG_TIME_TZ) {
        *to = KEY_TIME;
        return store_big(to + 1, load_u64(p + 1) ^ (uint64_t)1 << 63, 8);
    } else {
        return NULL;
    }
    return write_integer(to, integer, false);
}

/* Requires: value_skip accepted the value, or p is NULL (missing). */
VEL_INLINE vel_status put_value(writer *w, const uint8_t *p, const uint8_t *end, int depth) {
    vel_status status = buffer_reserve(w->out, SHORT_KEY_SIZE);
    if (vel_unlikely(status)) return status;
    const uint8_t *to = write_common(w->out->data + w->out->size, p, end);
    return vel_likely(to) ? advance_to(w, to) : put_other(w, p, end, depth);
}

static vel_status put_list(writer *w, const uint8_t *p, const uint8_t *end, int depth) {
    uint32_t count;
    vel_status status = put_byte(w, KEY_LIST);
    if (!(p = varint_read(p, end, &count))) return VEL_E_CORRUPT;
    for (; !status && count; count--) {
        const uint8_t *next = value_skip(p, end);
        if (!next) return VEL_E_CORRUPT;
        status = put_value(w, p, next, depth + 1);
        p = next;
    }
    return status ? status : put_byte(w, 0);
}

/* Compare fields by name. Requires: `name` is set, even for numbered fields. */
static int compare_fields(const void *a, const void *b) {
    const vel_field *f = a, *g = b;
    size_t shorter = f->name_size < g->name_size ? f->name_size : g->name_size;
    int order = shorter ? memcmp(f->name, g->name, shorter) : 0;
    return order ? order : (f->name_size > g->name_size) - (f->name_size < g->name_size);
}

/* Read the fields sorted by name, so that equal objects have equal keys in any field order. */
static vel_status read_sorted(const writer *w, vel_fields *it, vel_field *fields, uint32_t count) {
    bool sorted = true;
    for (uint32_t i = 0; i < count; i++) {
        vel_field *f = &fields[i];
        if (fields_next(it, f) != VEL_OK) return VEL_E_CORRUPT;
        if (f->number) {
            if (f->number > names_count(w->names)) return VEL_E_CORRUPT;
            f->name = names_bytes(w->names, f->number, &f->name_size);
        }
        sorted = sorted && (!i || compare_fields(f - 1, f) < 0);
    }
    if (!sorted) qsort(fields, count, sizeof *fields, compare_fields);
    return VEL_OK;
}

static vel_status put_fields(writer *w, const vel_field *fields, uint32_t count, int depth) {
    vel_status status = put_byte(w, KEY_OBJECT);
    for (uint32_t i = 0; !status && i < count; i++) {
        status = put_text(w, 1, fields[i].name, fields[i].name_size);
        if (!status) status = put_value(w, fields[i].value, fields[i].next, depth + 1);
    }
    return status ? status : put_byte(w, 0);
}

static vel_status put_object(writer *w, const uint8_t *p, const uint8_t *end, int depth) {
    vel_fields it;
    vel_field on_stack[STACK_FIELDS], *fields = on_stack;
    if (fields_begin(&it, p, (size_t)(end - p)) != VEL_OK || it.left > (size_t)(end - p))
        return VEL_E_CORRUPT;
    uint32_t count = it.left;
    if (w->limit - w->out->size < (size_t)count * 3) return VEL_E_TOO_LARGE;  /* before sorting */
    if (count > STACK_FIELDS && !(fields = malloc(count * sizeof *fields))) return VEL_E_NOMEM;
    vel_status status = read_sorted(w, &it, fields, count);
    if (!status) status = put_fields(w, fields, count, depth);
    if (fields != on_stack) free(fields);
    return status;
}

static vel_status put_sized(writer *w, const uint8_t *p, const uint8_t *end, int depth) {
    const uint8_t *narrow = p + 2, *wide = p + 5;
    if (*p >= TAG_SHORT) return put_text(w, KEY_STRING, p + 1, (size_t)(end - p - 1));
    switch (*p) {
    case TAG_ASCII8: case TAG_UTF8_8:
        return put_text(w, KEY_STRING, narrow, (size_t)(end - narrow));
    case TAG_ASCII32: case TAG_UTF8_32:
        return put_text(w, KEY_STRING, wide, (size_t)(end - wide));
    case TAG_BYTES8: return put_text(w, KEY_BYTES, narrow, (size_t)(end - narrow));
    case TAG_BYTES32: return put_text(w, KEY_BYTES, wide, (size_t)(end - wide));
    default: break;
    }
    if (depth > VALUE_DEPTH_MAX) return VEL_E_CORRUPT;
    switch (*p) {
    case TAG_LIST8: return put_list(w, narrow, end, depth);
    case TAG_LIST32: return put_list(w, wide, end, depth);
    case TAG_OBJECT8: return put_object(w, narrow, end, depth);
    case TAG_OBJECT32: return put_object(w, wide, end, depth);
    default: return VEL_E_CORRUPT;
    }
}

static vel_status put_other(writer *w, const uint8_t *p, const uint8_t *end, int depth) {
    switch (*p) {
    case TAG_NULL: return put_byte(w, KEY_NULL);
    case TAG_FALSE: return put_byte(w, KEY_FALSE);
    case TAG_TRUE: return put_byte(w, KEY_TRUE);
    case TAG_F64: return put_float(w, load_f64(p + 1));
    case TAG_DECIMAL64: case TAG_DECIMAL128:
        if (!decimal_valid(decimal_read(p))) return VEL_E_CORRUPT;
        return put_decimal(w, decimal_read(p), false);
    case TAG_DATE: case TAG_NAIVE_TIME:
        return put_wide(w, KEY_NAIVE, (uint64_t)naive_read(p) ^ (uint64_t)1 << 63);
    default: return put_sized(w, p, end, depth);
    }
}

/* Append to *out, and restore its size on failure. */
#define WRITE_OR_RESTORE(w, call)                                                                  \
    size_t start = (w).out->size;                                                                  \
    vel_status status = start <= (w).limit ? (call) : VEL_E_TOO_LARGE;                             \
    if (status) (w).out->size = start;                                                             \
    return status

static __attribute__((noinline)) vel_status any_key(const uint8_t *value, const uint8_t *end,
                                                    const vel_names *names, size_t limit,
                                                    vel_buffer *out) {
    writer w = {names, limit, out};
    WRITE_OR_RESTORE(w, put_value(&w, value, end, 0));
}

/* Most keys are written without a function call, which avoids saving registers. */
vel_status value_key(const uint8_t *value, const uint8_t *end, const vel_names *names,
                     size_t limit, vel_buffer *out) {
    if (vel_unlikely(out->capacity - out->size < SHORT_KEY_SIZE))
        return any_key(value, end, names, limit, out);
    const uint8_t *to = write_common(out->data + out->size, value, end);
    if (vel_unlikely(!to || (size_t)(to - out->data) > limit))
        return any_key(value, end, names, limit, out);
    out->size = (size_t)(to - out->data);
    return VEL_OK;
}

vel_status value_key_int(int64_t value, size_t limit, vel_buffer *out) {
    writer w = {NULL, limit, out};
    WRITE_OR_RESTORE(w, put_number(&w, value, false, 0));
}

vel_status value_key_float(double value, size_t limit, vel_buffer *out) {
    writer w = {NULL, limit, out};
    WRITE_OR_RESTORE(w, put_float(&w, value));
}

vel_status value_key_text(uint8_t type, const uint8_t *text, size_t size, size_t limit,
                          vel_buffer *out) {
    writer w = {NULL, limit, out};
    WRITE_OR_RESTORE(w, put_text(&w, type, text, size));
}

/* --- reading ---------------------------------------------------------------------------------- */

/* These return the offset after a part of a key, which may exceed `size`. `flip` undoes the
 * inversion of a descending key. */
static size_t skip_text(const uint8_t *key, size_t at, size_t size, uint8_t flip) {
    const uint8_t *end = at < size ? memchr(key + at, flip, size - at) : NULL;
    return end ? (size_t)(end - key) + 1 : size;
}

VEL_INLINE bool is_number(uint8_t type) {
    return type >= KEY_NUMBER_BELOW && type <= KEY_NUMBER_ABOVE;
}

/* Skip the key of an int or a float. */
VEL_INLINE size_t skip_number(const uint8_t *key, size_t at, size_t size, uint8_t flip) {
    uint8_t type = key[at++] ^ flip;
    if (type == KEY_NUMBER_BELOW || type == KEY_NUMBER_ABOVE) return at + 8;
    at += (size_t)(type > KEY_NUMBER ? type - KEY_NUMBER : KEY_NUMBER_NEGATIVE - type);
    return at <= size && (key[at - 1] ^ flip) & 1 ? at + 8 : at;
}

static size_t skip_key(const uint8_t *key, size_t at, size_t size, uint8_t flip, int depth) {
    if (at >= size || depth > VALUE_DEPTH_MAX) return size;
    uint8_t type = key[at++] ^ flip;
    if (is_number(type)) {
        at = skip_number(key, at - 1, size, flip);
        uint8_t marker = depth ? (uint8_t)~flip : 0xFF;
        if (at >= size || !decimal_key_is_extended(key + at, key + size, marker)) return at;
        at += KEY_MARKER_SIZE;
        return skip_text(key, at + 2, size, key[at] & 0x80 ? 0xFF : 0);
    }
    if (type == KEY_TIME || type == KEY_NAIVE) return at + 8;
    if (type == KEY_STRING || type == KEY_BYTES) return skip_text(key, at, size, flip);
    if (type != KEY_LIST && type != KEY_OBJECT) return at;
    while (at < size && key[at] != flip) {
        if (type == KEY_OBJECT) at = skip_text(key, at + 1, size, flip);
        at = skip_key(key, at, size, flip, depth + 1);
    }
    return at + 1;
}

size_t value_key_size(const uint8_t *key, size_t size) {
    size_t end = size ? skip_key(key, 0, size, *key > KEY_NAIVE ? 0xFF : 0, 0) : 0;
    return end < size ? end : size;
}

/* --- descending keys -------------------------------------------------------------------------- */

static vel_status put_descending(writer *w, uint8_t *key, size_t size) {
    vel_decimal d;
    size_t anchor_size = is_number(*key) ? skip_number(key, 0, size, 0) : size;
    if (anchor_size < size && decimal_key_read(key + anchor_size, key + size, false, &d))
        return put_decimal(w, d, true);
    key_bytes_invert(key, size);
    vel_status status = reserve(w, size);
    return status ? status : buffer_append(w->out, key, size);
}

static __attribute__((noinline)) vel_status descend_each(vel_buffer *keys, size_t start,
                                                         size_t limit) {
    uint8_t on_stack[64];
    vel_buffer old;
    writer w = {NULL, limit, keys};
    buffer_borrow(&old, on_stack, sizeof on_stack);
    vel_status status = buffer_append(&old, keys->data + start, keys->size - start);
    keys->size = start;
    for (size_t at = 0, size; !status && at < old.size; at += size) {
        size = value_key_size(old.data + at, old.size - at);
        status = put_descending(&w, old.data + at, size);
    }
    buffer_free(&old);
    return status;
}

vel_status value_keys_descend(vel_buffer *keys, size_t start, size_t limit) {
    size_t size = keys->size - start;
    if (size > KEY_EXTENSION_MIN && memchr(keys->data + start, 0xFF, size - KEY_MARKER_SIZE))
        return descend_each(keys, start, limit);
    key_bytes_invert(keys->data + start, size);
    return VEL_OK;
}
