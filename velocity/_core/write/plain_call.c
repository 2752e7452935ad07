/* plain_call.c: see plain_call.h. */
#include "write/plain_call.h"

#include "value/value_parts.h"

static const struct {
    const char *name;
    int kind, require, flags;
} METHODS[] = {
    {"put", WRITE_PUT, REQUIRE_NONE, 0},
    {"insert", WRITE_PUT, REQUIRE_ABSENT, 0},
    {"replace", WRITE_PUT, REQUIRE_PRESENT, 0},
    {"update", WRITE_MERGE, REQUIRE_PRESENT, WRITE_KEEP_EXPIRY},
};

static bool is_text(const uint8_t *bytes, size_t size, const char *text) {
    return size == strlen(text) && !memcmp(bytes, text, size);
}

static bool next_is(vel_fields *it, const char *name, vel_field *f) {
    return fields_next(it, f) == VEL_OK && !f->number && is_text(f->name, f->name_size, name);
}

/* Parse a field whose value is a list of two items, the first of them a string. */
static bool read_pair(const vel_field *f, const uint8_t **first, const uint8_t **second) {
    uint32_t count;
    value_parts list = parts_read(f->value);
    if (list.kind != KIND_LIST) return false;
    *first = varint_read(list.data, f->next, &count);
    return *first && count == 2 && (*second = value_skip(*first, f->next)) &&
           value_skip(*second, f->next) == f->next && parts_read(*first).kind == KIND_STRING;
}

static bool read_method(const vel_field *f, vel_plain_call *out) {
    if (*f->value < TAG_SHORT) return false;
    for (size_t i = 0; i < sizeof METHODS / sizeof *METHODS; i++) {
        if (!is_text(f->value + 1, (size_t)(f->next - f->value - 1), METHODS[i].name)) continue;
        out->kind = METHODS[i].kind;
        out->require = METHODS[i].require;
        out->flags = METHODS[i].flags;
        return true;
    }
    return false;
}

bool plain_call_read(const uint8_t *call, size_t size, vel_plain_call *out) {
    vel_fields it;
    vel_field f;
    if (fields_begin(&it, call, size) || !next_is(&it, "method", &f) || !read_method(&f, out) ||
        !next_is(&it, "collection", &f) || !read_pair(&f, &out->name, &out->number) ||
        parts_read(out->number).kind != KIND_INT)
        return false;
    out->named_end = f.next;
    out->end = call + size;
    return next_is(&it, "args", &f) && read_pair(&f, &out->id, &out->fields) &&
           fields_next(&it, &f) == VEL_END;
}
