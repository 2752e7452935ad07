/* value_inline.c: see value_inline.h. */
#include "value/value_inline.h"

#define MARKER_NAME 1  /* the name of a marker's field */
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

/* The state of a conversion. */
typedef struct {
    const vel_names *names;
    vel_buffer *out;
    bool to_inline;  /* write names inline; otherwise write their numbers */
    vel_names *growing;  /* `names`, if missing ones are added; otherwise NULL */
    bool operators;  /* names that begin with $ are allowed, and stay inline */
    vel_names *renumbered;  /* write the numbers of this dictionary instead; or NULL */
    bool late_to_inline;  /* write only the late names inline */
} copy;

static bool add_inline_name(const copy *c, const vel_field *f) {
    uint32_t size = f->name_size;
    const uint8_t *name = f->number ? names_bytes(c->names, f->number, &size) : f->name;
    if (!add_varint(c->out, 0) || !add_varint(c->out, size) || buffer_reserve(c->out, size))
        return false;
    memcpy(c->out->data + c->out->size, name, size);
    c->out->size += size;
    return true;
}

static bool add_number(const copy *c, const vel_field *f) {
    if (f->number || !f->name_size || *f->name == MARKER_NAME || *f->name == '$') return false;
    bool sealed = names_sealed(c->names);
    uint32_t number = names_find(c->names, f->name, f->name_size);
    if (number) return add_varint(c->out, number);
    if (!utf8_valid(f->name, f->name_size)) return false;
    if (sealed) return add_inline_name(c, f);
    if (!c->growing || names_add(c->growing, f->name, f->name_size, &number)) return false;
    return number && add_varint(c->out, number);
}

static bool add_name(const copy *c, const vel_field *f) {
    uint32_t size = f->name_size;
    const uint8_t *name = f->number ? names_bytes(c->names, f->number, &size) : f->name;
    return !(size && *name == MARKER_NAME) && add_inline_name(c, f);
}

/* A name that has no number in the new dictionary either is written inline. */
static bool add_new_number(const copy *c, const vel_field *f) {
    uint32_t size = f->name_size, number;
    const uint8_t *name = f->number ? names_bytes(c->names, f->number, &size) : f->name;
    if (names_add(c->renumbered, name, size, &number)) return false;
    return number ? add_varint(c->out, number) : add_name(c, f);
}

static bool add_unless_late(const copy *c, const vel_field *f) {
    bool keeps_number = f->number && !names_entry(c->names, f->number)->late;
    return keeps_number ? add_varint(c->out, f->number) : add_inline_name(c, f);
}

static bool add_field_name(const copy *c, const vel_field *f) {
    if (f->number > names_count(c->names)) return false;  /* a malformed body */
    if (c->renumbered) return add_new_number(c, f);
    if (c->late_to_inline) return add_unless_late(c, f);
    bool is_inline = c->to_inline || (c->operators && f->name_size && *f->name == '$');
    return is_inline ? add_name(c, f) : add_number(c, f);
}

static bool add_value(const copy *c, const uint8_t *p, const uint8_t *end, int depth);

static bool add_fields(const copy *c, const uint8_t *p, const uint8_t *end, int depth) {
    vel_fields it;
    vel_field f;
    vel_status status = fields_begin(&it, p, (size_t)(end - p));
    if (status || !add_varint(c->out, it.left)) return false;
    while (!(status = fields_next(&it, &f)))
        if (!add_field_name(c, &f) || !add_value(c, f.value, f.next, depth)) return false;
    return status == VEL_END;
}

static bool add_items(const copy *c, const uint8_t *p, const uint8_t *end, int depth) {
    uint32_t count;
    if (!(p = varint_read(p, end, &count)) || !add_varint(c->out, count)) return false;
    for (const uint8_t *next; count; count--, p = next)
        if (!(next = value_skip(p, end)) || !add_value(c, p, next, depth)) return false;
    return p == end;
}

bool container_begin(vel_buffer *out) {
    if (buffer_reserve(out, HEAD_WIDE)) return false;
    out->size += HEAD_WIDE;
    return true;
}

bool container_end(bool list, size_t at, vel_buffer *out) {
    uint8_t *head = out->data + at;
    size_t size = out->size - at - HEAD_WIDE;
    if (size > UINT8_MAX) {
        head[0] = list ? TAG_LIST32 : TAG_OBJECT32;
        store_u32(head + 1, (uint32_t)size);
        return size <= UINT32_MAX;
    }
    head[0] = list ? TAG_LIST8 : TAG_OBJECT8;
    head[1] = (uint8_t)size;
    memmove(head + HEAD_NARROW, head + HEAD_WIDE, size);
    out->size -= HEAD_WIDE - HEAD_NARROW;
    return true;
}

/* Append a list or an object whose contents are [p, end). */
static bool add_container(const copy *c, bool list, const uint8_t *p, const uint8_t *end,
                          int depth) {
    size_t at = c->out->size;
    return container_begin(c->out) && (list ? add_items : add_fields)(c, p, end, depth) &&
           container_end(list, at, c->out);
}

/* Requires: [p, end) is one value, as delimited by value_skip. */
static bool add_value(const copy *c, const uint8_t *p, const uint8_t *end, int depth) {
    if (is_container(*p))
        return depth < VALUE_DEPTH_MAX &&
               add_container(c, *p <= TAG_LIST32, inside(p), end, depth + 1);
    if (tag_is_native(*p) && !c->to_inline && !c->renumbered && names_is_legacy(c->names))
        return false;
    if (buffer_reserve(c->out, (size_t)(end - p))) return false;
    memcpy(c->out->data + c->out->size, p, (size_t)(end - p));
    c->out->size += (size_t)(end - p);
    return true;
}

static bool add_body(const copy *c, const uint8_t *value, const uint8_t *end) {
    vel_buffer *out = c->out;
    size_t at = out->size, where;
    const char *why;
    if (value_skip(value, end) == end && (*value == TAG_OBJECT8 || *value == TAG_OBJECT32) &&
        add_fields(c, inside(value), end, 0) &&
        out->size - at <= BODY_SIZE_MAX &&
        !body_validate(out->data + at, out->size - at, names_count(c->names), &where, &why))
        return true;
    out->size = at;
    return false;
}

bool body_from_inline(const uint8_t *value, const uint8_t *end, const vel_names *names,
                      vel_buffer *out) {
    return add_body(&(copy){.names = names, .out = out}, value, end);
}

bool body_adopt_inline(const uint8_t *value, const uint8_t *end, vel_names *names,
                       vel_buffer *out) {
    return add_body(&(copy){.names = names, .out = out, .growing = names}, value, end);
}

bool value_from_inline(const uint8_t *value, const uint8_t *end, const vel_names *names,
                       vel_buffer *out) {
    return add_value(&(copy){.names = names, .out = out, .operators = true}, value, end, 0);
}

bool body_to_inline(const uint8_t *body, size_t size, const vel_names *names, vel_buffer *out) {
    copy c = {.names = names, .out = out, .to_inline = true};
    return add_container(&c, false, body, body + size, 0);
}

bool body_renumber(const uint8_t *body, size_t size, const vel_names *from, vel_names *to,
                   vel_buffer *out) {
    return add_fields(&(copy){.names = from, .out = out, .renumbered = to}, body, body + size, 0);
}

bool body_inline_late(const uint8_t *body, size_t size, const vel_names *names, vel_buffer *out) {
    copy c = {.names = names, .out = out, .late_to_inline = true};
    return add_fields(&c, body, body + size, 0);
}

bool value_to_inline(const uint8_t *value, const uint8_t *end, const vel_names *names,
                     vel_buffer *out) {
    return add_value(&(copy){.names = names, .out = out, .to_inline = true}, value, end, 0);
}
