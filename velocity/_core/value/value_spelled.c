/* value_spelled.c: see value_spelled.h. */
#include "value/value_spelled.h"

#define MARK 1         /* the name of a marker's field */
#define VARINT_MAX 5u  /* bytes */
#define HEAD_WIDE 5u   /* bytes of a container's tag and size */
#define HEAD_NARROW 2u

static bool is_container(uint8_t tag) { return tag >= TAG_LIST8 && tag <= TAG_OBJECT32; }

static const uint8_t *inside(const uint8_t *p) {
    return p + (*p == TAG_LIST8 || *p == TAG_OBJECT8 ? HEAD_NARROW : HEAD_WIDE);
}

static bool add_varint(vel_buffer *out, uint32_t v) {
    if (buffer_reserve(out, VARINT_MAX)) return false;
    out->size = (size_t)(varint_write(out->data + out->size, v) - out->data);
    return true;
}

static bool add_value(const uint8_t *p, const uint8_t *end, const vel_names *names,
                      vel_buffer *out, int depth);

static bool add_fields(const uint8_t *p, const uint8_t *end, const vel_names *names,
                       vel_buffer *out, int depth) {
    vel_fields it;
    vel_field f;
    vel_status status = fields_begin(&it, p, (size_t)(end - p));
    if (status || !add_varint(out, it.left)) return false;
    while (!(status = fields_next(&it, &f))) {
        if (f.number || !f.name_size || *f.name == MARK || *f.name == '$') return false;
        uint32_t number = names_find(names, f.name, f.name_size);
        if (!number || !add_varint(out, number) || !add_value(f.value, f.next, names, out, depth))
            return false;
    }
    return status == VEL_END;
}

static bool add_items(const uint8_t *p, const uint8_t *end, const vel_names *names,
                      vel_buffer *out, int depth) {
    uint32_t count;
    if (!(p = varint_read(p, end, &count)) || !add_varint(out, count)) return false;
    for (const uint8_t *next; count; count--, p = next)
        if (!(next = value_skip(p, end)) || !add_value(p, next, names, out, depth)) return false;
    return p == end;
}

/* Requires: [p, end) is one value, as value_skip has it. */
static bool add_value(const uint8_t *p, const uint8_t *end, const vel_names *names,
                      vel_buffer *out, int depth) {
    size_t at = out->size, size = is_container(*p) ? HEAD_WIDE : (size_t)(end - p);
    if (buffer_reserve(out, size)) return false;
    out->size += size;
    if (!is_container(*p)) {
        memcpy(out->data + at, p, size);
        return true;
    }
    bool list = *p <= TAG_LIST32;
    if (depth == VALUE_DEPTH_MAX ||
        !(list ? add_items : add_fields)(inside(p), end, names, out, depth + 1))
        return false;
    uint8_t *head = out->data + at;
    size = out->size - at - HEAD_WIDE;
    if (size > UINT8_MAX) {
        head[0] = list ? TAG_LIST32 : TAG_OBJECT32;
        store_u32(head + 1, (uint32_t)size);
        return true;
    }
    head[0] = list ? TAG_LIST8 : TAG_OBJECT8;
    head[1] = (uint8_t)size;
    memmove(head + HEAD_NARROW, head + HEAD_WIDE, size);
    out->size -= HEAD_WIDE - HEAD_NARROW;
    return true;
}

bool body_of_spelled(const uint8_t *value, const uint8_t *end, const vel_names *names,
                     vel_buffer *out) {
    size_t where;
    const char *why;
    out->size = 0;
    return value_skip(value, end) == end && (*value == TAG_OBJECT8 || *value == TAG_OBJECT32) &&
           add_fields(inside(value), end, names, out, 0) && out->size <= BODY_SIZE_MAX &&
           !body_validate(out->data, out->size, names_count(names), &where, &why);
}
