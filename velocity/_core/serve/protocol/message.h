/* message.h: reads the values of a FRAME_CALL's payload. Each function returns false if the value
 * has another form.
 *
 * Thread-safe: no state. No function reads beyond the bytes that it is given, whatever they are.
 */
#ifndef VEL_MESSAGE_H
#define VEL_MESSAGE_H

#include "value/record.h"

/* One encoded value, as delimited by value_skip, or the bytes of a string. */
typedef struct { const uint8_t *at, *end; } span;

/* The elements of a list that have not been read yet. */
typedef struct {
    const uint8_t *at, *end;
    uint32_t left;
} message_list;

typedef struct {
    span name;
    uint32_t number;
} named_collection;

static inline size_t size_of(span s) { return (size_t)(s.end - s.at); }

static inline bool equals(span s, const char *text) {
    return size_of(s) == strlen(text) && !memcmp(s.at, text, size_of(s));
}

static inline bool read_text(span value, span *out) {
    uint8_t tag = *value.at;
    bool short_ascii = tag >= TAG_SHORT && tag < TAG_FIXINT;
    if (!short_ascii && (tag < TAG_ASCII8 || tag > TAG_UTF8_32)) return false;
    size_t head = short_ascii ? 1 : tag == TAG_ASCII8 || tag == TAG_UTF8_8 ? 2 : 5;
    *out = (span){value.at + head, value.end};
    return (tag == TAG_UTF8_8 || tag == TAG_UTF8_32 ? utf8_valid : ascii_valid)(out->at,
                                                                                size_of(*out));
}

static inline bool read_int(span value, int64_t *out) {
    uint8_t tag = *value.at;
    if (tag >= TAG_FIXINT) *out = (int64_t)tag - FIXINT_ZERO;
    else if (tag == TAG_I8) *out = (int8_t)value.at[1];
    else if (tag == TAG_I16) *out = load_i16(value.at + 1);
    else if (tag == TAG_I32) *out = load_i32(value.at + 1);
    else if (tag == TAG_I64) *out = load_i64(value.at + 1);
    else return false;
    return true;
}

static inline bool read_list(span value, message_list *out) {
    if (*value.at != TAG_LIST8 && *value.at != TAG_LIST32) return false;
    out->end = value.end;
    out->at = varint_read(value.at + (*value.at == TAG_LIST8 ? 2 : 5), value.end, &out->left);
    return out->at && (out->left || out->at == out->end);
}

static inline bool read_element(message_list *list, span *out) {
    *out = (span){list->at, value_skip(list->at, list->end)};
    if (!out->end) return false;
    list->at = out->end;
    return --list->left || list->at == list->end;
}

/* Read a list that has exactly `count` elements. */
static inline bool read_elements(span value, span *out, uint32_t count) {
    message_list list;
    if (!read_list(value, &list) || list.left != count) return false;
    while (list.left)
        if (!read_element(&list, out++)) return false;
    return true;
}

/* Read the next field of a message, which must have this name. */
static inline bool read_field(vel_fields *it, const char *name, span *value) {
    vel_field f;
    if (fields_next(it, &f) || f.number || !equals((span){f.name, f.name + f.name_size}, name))
        return false;
    *value = (span){f.value, f.next};
    return it->left || it->at == it->end;
}

static inline bool read_id(span value, span *out) {
    return read_text(value, out) && size_of(*out) && size_of(*out) <= ID_SIZE_MAX;
}

static inline bool read_collection(span value, named_collection *out) {
    span parts[2];
    int64_t number;
    if (!read_elements(value, parts, 2) || !read_text(parts[0], &out->name) ||
        !read_int(parts[1], &number) || number < 0 || number > UINT32_MAX)
        return false;
    out->number = (uint32_t)number;
    return true;
}

#endif
