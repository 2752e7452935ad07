/* value.c: traversal of values and bodies. Validation is in value_check.c, equality in
 * value_compare.c and merging in value_merge.c. See value.h. */
#include "value/value.h"

#include "value/unknown_tags.h"

bool ascii_valid(const uint8_t *s, size_t size) {
    const uint8_t *end = s + size;
    uint64_t high = 0;
    for (; end - s >= 8; s += 8) high |= load_u64(s);
    /* The last word may overlap the one before. */
    if (size >= 8) high |= load_u64(end - 8);
    else if (size >= 4) high = load_u32(s) | load_u32(end - 4);
    else if (size) high = s[0] | s[size / 2] | end[-1];
    return !(high & 0x8080808080808080u);
}

/* The length of the non-ASCII character at s, or 0 if it is not valid UTF-8. */
static size_t utf8_character(const uint8_t *s, size_t left) {
    uint8_t a = s[0];
    if (a < 0xC2 || a > 0xF4) return 0;
    if (left < 2 || (s[1] & 0xC0) != 0x80) return 0;
    if (a < 0xE0) return 2;
    if (left < 3 || (s[2] & 0xC0) != 0x80) return 0;
    if (a == 0xE0 && s[1] < 0xA0) return 0;  /* not the shortest form */
    if (a == 0xED && s[1] > 0x9F) return 0;  /* a surrogate */
    if (a < 0xF0) return 3;
    if (left < 4 || (s[3] & 0xC0) != 0x80) return 0;
    if (a == 0xF0 && s[1] < 0x90) return 0;
    if (a == 0xF4 && s[1] > 0x8F) return 0;  /* past U+10FFFF */
    return 4;
}

bool utf8_valid(const uint8_t *s, size_t size) {
    const uint8_t *end = s + size;
    while (s < end) {
        if (end - s >= 8 && !(load_u64(s) & 0x8080808080808080u)) { s += 8; continue; }
        if (*s < 0x80) { s++; continue; }
        size_t n = utf8_character(s, (size_t)(end - s));
        if (!n) return false;
        s += n;
    }
    return true;
}

VEL_INLINE const uint8_t *skip_bytes(const uint8_t *p, const uint8_t *end, size_t size) {
    return (size_t)(end - p) >= size ? p + size : NULL;
}

const uint8_t value_sizes[TAG_SHORT] = {
    [TAG_NULL] = 1, [TAG_FALSE] = 1, [TAG_TRUE] = 1, [TAG_I8] = 2,  [TAG_I16] = 3,
    [TAG_I32] = 5,  [TAG_I64] = 9,   [TAG_F64] = 9,  [TAG_TIME] = 9, [TAG_TIME_TZ] = 17,
    [TAG_DECIMAL64] = 10, [TAG_DECIMAL128] = 18, [TAG_DATE] = 5, [TAG_NAIVE_TIME] = 9,
};

static __attribute__((noinline, cold)) void count_unknown_tag(void) { unknown_tags_met++; }

const uint8_t *value_skip_sized(const uint8_t *p, const uint8_t *end) {
    switch (*p++) {
    case TAG_BYTES8: case TAG_ASCII8: case TAG_UTF8_8: case TAG_LIST8: case TAG_OBJECT8:
        return end - p < 1 ? NULL : skip_bytes(p + 1, end, *p);
    case TAG_BYTES32: case TAG_ASCII32: case TAG_UTF8_32: case TAG_LIST32: case TAG_OBJECT32:
        return end - p < 4 ? NULL : skip_bytes(p + 4, end, load_u32(p));
    default:
        count_unknown_tag();
        return NULL;
    }
}

const uint8_t *field_read_other(const uint8_t *p, const uint8_t *end, vel_field *out) {
    p = varint_read(p, end, &out->number);
    if (!p) return NULL;
    out->name = NULL;
    out->name_size = 0;
    if (vel_unlikely(!out->number)) {
        p = varint_read(p, end, &out->name_size);
        if (!p || (size_t)(end - p) < out->name_size) return NULL;
        out->name = p;
        p += out->name_size;
    }
    out->value = p;
    return out->next = value_skip(p, end);
}

vel_status body_unreadable(vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, NULL, 0,
                    "a document is corrupt. Run verify to locate it");
}

const uint8_t *body_find(const uint8_t *body, size_t size, uint32_t number, const uint8_t **end) {
    vel_fields it;
    if (!number || fields_begin(&it, body, size) != VEL_OK) return NULL;
    const uint8_t *value, *next;
    for (const uint8_t *p = it.at; it.left; it.left--, p = next) {
        uint32_t found;
        next = field_skim(p, it.end, &found, &value);
        if (!next) return NULL;
        if (found == number) {
            *end = next;
            return value;
        }
    }
    return NULL;
}

const uint8_t *body_find_inline(const uint8_t *body, size_t size, const uint8_t *name,
                                size_t name_size, const uint8_t **end) {
    vel_fields it;
    vel_field f;
    if (fields_begin(&it, body, size) != VEL_OK) return NULL;
    while (fields_next(&it, &f) == VEL_OK) {
        if (!f.number && f.name_size == name_size && memcmp(f.name, name, name_size) == 0) {
            *end = f.next;
            return f.value;
        }
    }
    return NULL;
}
