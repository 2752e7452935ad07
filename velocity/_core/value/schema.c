/* schema.c: see schema.h. */
#include "value/schema.h"

#include "base/xxh3.h"
#include "value/decimal_text.h"
#include "value/rfc3339.h"
#include "value/value_parts.h"
#include "value/value_write.h"

#include <math.h>

#define NAME_SLOTS 2048u
static_assert(NAME_SLOTS >= 2 * SCHEMA_FIELDS_MAX, "by_name is at most half full");

/* Value types: the field types, plus these. */
enum { TYPE_NULL = SCHEMA_TYPES, TYPE_UNKNOWN };

typedef struct {
    uint8_t type;            /* schema_type */
    bool required;
    bool expected;           /* its absence matters: it is required or has a default */
    uint32_t name_size;
    uint8_t *name;           /* owned */
    uint8_t *fill;           /* the encoded field with its default value; owned, or NULL */
    uint32_t fill_size;
} schema_field;

/* The attributes of a field that validation reads, packed into one word. */
typedef struct {
    uint16_t ordinal;        /* index in `fields` + 1; 0: none */
    uint8_t type;
    uint8_t expected;
} schema_slot;

struct vel_schema {
    vel_names *names;        /* the collection's; not owned */
    bool strict;
    uint32_t count, capacity, expected;
    uint32_t number_count;   /* entries of by_number */
    schema_slot *by_number;  /* indexed by name number */
    schema_slot *by_name;    /* [NAME_SLOTS]: a hash table of the fields without one; or NULL */
    schema_field *fields;
    size_t fill_size;        /* bytes of all defaults */
};

/* ---- construction ---- */

vel_schema *schema_new(vel_names *names, bool strict) {
    vel_schema *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->names = names;
    s->strict = strict;
    return s;
}

void schema_free(vel_schema *s) {
    if (!s) return;
    for (uint32_t i = 0; i < s->count; i++) {
        free(s->fields[i].name);
        free(s->fields[i].fill);
    }
    free(s->fields);
    free(s->by_number);
    free(s->by_name);
    free(s);
}

static vel_status reserve_field(vel_schema *s, uint32_t number) {
    if (array_reserve(s->fields, s->count, s->capacity, 1, 8)) return VEL_E_NOMEM;
    if (!number && !s->by_name && !(s->by_name = calloc(NAME_SLOTS, sizeof *s->by_name)))
        return VEL_E_NOMEM;
    if (number < s->number_count) return VEL_OK;
    uint32_t count = number + 1;
    if (array_resize(s->by_number, s->number_count, count)) return VEL_E_NOMEM;
    memset(s->by_number + s->number_count, 0, (count - s->number_count) * sizeof *s->by_number);
    s->number_count = count;
    return VEL_OK;
}

/* The slot of an inline name in by_name, or the empty one where it belongs. */
static schema_slot *named_slot(const vel_schema *s, const uint8_t *name, size_t size) {
    for (uint64_t at = xxh3_64(name, size, 0);; at++) {
        schema_slot *slot = &s->by_name[at % NAME_SLOTS];
        if (!slot->ordinal) return slot;
        const schema_field *field = &s->fields[slot->ordinal - 1];
        if (field->name_size == size && memcmp(field->name, name, size) == 0) return slot;
    }
}

static uint8_t *copy_of(const uint8_t *bytes, size_t size) {
    uint8_t *copy = malloc(size + 1);
    if (copy && size) memcpy(copy, bytes, size);
    return copy;
}

vel_status schema_add(vel_schema *s, const uint8_t *name, size_t name_size, schema_type type,
                      bool required, const uint8_t *default_body, size_t default_size) {
    uint32_t number;
    vel_status status = names_add(s->names, name, name_size, &number);
    if (!status) status = reserve_field(s, number);
    if (status) return status;
    schema_field f = {.type = (uint8_t)type, .required = required,
                      .expected = required || default_body, .name_size = (uint32_t)name_size};
    f.name = copy_of(name, name_size);
    if (default_body) {
        /* Skip the leading field count, which is the single byte 1. */
        f.fill_size = (uint32_t)(default_size - 1);
        f.fill = copy_of(default_body + 1, f.fill_size);
    }
    if (!f.name || (default_body && !f.fill)) {
        free(f.name);
        free(f.fill);
        return VEL_E_NOMEM;
    }
    s->fields[s->count++] = f;
    s->expected += f.expected;
    s->fill_size += f.fill_size;
    schema_slot *slot = number ? &s->by_number[number] : named_slot(s, name, name_size);
    *slot = (schema_slot){(uint16_t)s->count, f.type, f.expected};
    return VEL_OK;
}

/* ---- lookup and conversion ---- */

VEL_INLINE uint8_t type_of(uint8_t tag) {
    static const uint8_t types[256] = {
        TYPE_UNKNOWN, TYPE_NULL, SCHEMA_BOOL, SCHEMA_BOOL, SCHEMA_INT, SCHEMA_INT, SCHEMA_INT,
        SCHEMA_INT, SCHEMA_FLOAT, SCHEMA_TIME, SCHEMA_TIME, SCHEMA_BYTES, SCHEMA_BYTES,
        SCHEMA_STRING, SCHEMA_STRING, SCHEMA_STRING, SCHEMA_STRING, SCHEMA_ARRAY, SCHEMA_ARRAY,
        SCHEMA_OBJECT, SCHEMA_OBJECT, SCHEMA_DECIMAL, SCHEMA_DECIMAL, SCHEMA_DATE,
        SCHEMA_NAIVE_TIME, [TAG_NAIVE_TIME + 1 ... TAG_SHORT - 1] = TYPE_UNKNOWN,
        [TAG_SHORT ... TAG_FIXINT - 1] = SCHEMA_STRING, [TAG_FIXINT ... 255] = SCHEMA_INT};
    return types[tag];
}

static schema_slot find_inline(const vel_schema *s, const vel_field *f) {
    return s->by_name ? *named_slot(s, f->name, f->name_size) : (schema_slot){0};
}

/* The schema's slot for a field of a body. Its ordinal is 0 if the field is undeclared. */
VEL_INLINE schema_slot slot_of(const vel_schema *s, const vel_field *f) {
    if (vel_unlikely(!f->number)) return find_inline(s, f);
    return f->number < s->number_count ? s->by_number[f->number] : (schema_slot){0};
}

#define CONVERTED_MAX DECIMAL_SIZE_MAX  /* bytes of a converted value */

/* These write a converted value, and return the byte after it, or NULL if there is none. */
static uint8_t *to_int(value_parts v, uint8_t *to) {
    if (v.kind == KIND_FLOAT && v.real >= -0x1p63 && v.real < 0x1p63 && v.real == floor(v.real))
        return int_write(to, (int64_t)v.real);
    bool exact = v.kind == KIND_DECIMAL && decimal_to_int(decimal_read(v.data), &v.number);
    return exact ? int_write(to, v.number) : NULL;
}

static uint8_t *to_float(value_parts v, uint8_t *to) {
    double real = (double)v.number;
    bool exact = v.kind == KIND_DECIMAL ? decimal_to_float(decimal_read(v.data), &real)
                                        : v.kind == KIND_INT && !int_order_float(v.number, real);
    *to = TAG_F64;
    store_f64(to + 1, real);
    return exact ? to + 9 : NULL;
}

static uint8_t *to_decimal(value_parts v, uint8_t *to) {
    vel_decimal d;
    bool valid = v.kind == KIND_STRING  ? decimal_parse(v.data, v.size, &d)
                 : v.kind == KIND_FLOAT ? decimal_from_float(v.real, &d)
                                        : parts_decimal(&v, &d);
    return valid ? decimal_write(to, d) : NULL;
}

static uint8_t *to_naive(uint8_t tag, value_parts v, uint8_t *to) {
    bool valid = v.kind == KIND_STRING ? rfc3339_read_naive(v.data, v.size, &v.number)
                                       : v.kind == KIND_DATE || v.kind == KIND_NAIVE_TIME;
    if (!valid || !time_valid(v.number, 0) || (tag == TAG_DATE && v.number % DAY_US)) return NULL;
    return naive_write(to, tag, v.number);
}

static uint8_t *to_time(value_parts v, uint8_t *to) {
    int64_t utc, east;
    if (v.kind != KIND_STRING || v.size > SHORT_SIZE_MAX ||
        !rfc3339_read(v.data, v.size, &utc, &east))
        return NULL;
    *to++ = east ? TAG_TIME_TZ : TAG_TIME;
    store_i64(to, utc);
    if (east) store_i64(to + 8, east);
    return to + (east ? 16 : 8);
}

/* Requires: the value does not have the type. */
static uint8_t *convert(uint8_t type, const vel_field *f, uint8_t to[CONVERTED_MAX]) {
    value_parts v = parts_read(f->value);
    switch (type) {
    case SCHEMA_INT: return to_int(v, to);
    case SCHEMA_FLOAT: return to_float(v, to);
    case SCHEMA_TIME: return to_time(v, to);
    case SCHEMA_DECIMAL: return to_decimal(v, to);
    case SCHEMA_DATE: return to_naive(TAG_DATE, v, to);
    case SCHEMA_NAIVE_TIME: return to_naive(TAG_NAIVE_TIME, v, to);
    default: return NULL;
    }
}

/* ---- errors ---- */

static const char *const type_names[] = {"STRING", "INT", "FLOAT", "BOOL", "TIME", "BYTES",
                                         "ARRAY", "OBJECT", "DECIMAL", "DATE", "NAIVE_TIME"};
static const char *const value_names[] = {"str", "int", "float", "bool", "datetime", "bytes",
                                          "list", "dict", "Decimal", "date", "a naive datetime",
                                          "None", "an unknown type"};

/* Set the error `field '<name>'<text>`, truncating a long name. */
static vel_status reject(vel_error *error, const uint8_t *name, uint32_t size, const char *before,
                         const char *expected, const char *after, const char *value) {
    int shown = size < 200 ? (int)size : 200;
    return vel_fail(error, VEL_E_SCHEMA, 0, NULL, 0, "field '%.*s'%s%s%s%s", shown,
                    (const char *)name, before, expected, after, value);
}

/* Store an undeclared name and the declared ones in error->path (see schema_fit). */
static void list_names(const vel_schema *s, const uint8_t *name, uint32_t size, vel_error *error) {
    if (size >= sizeof error->path) return;
    size_t used = size;
    memcpy(error->path, name, size);
    for (uint32_t i = 0; i < s->count; i++) {
        const schema_field *field = &s->fields[i];
        if (used + 1 + field->name_size >= sizeof error->path) continue;
        error->path[used++] = '\n';
        memcpy(error->path + used, field->name, field->name_size);
        used += field->name_size;
    }
    error->path[used] = 0;
}

static vel_status reject_unknown(const vel_schema *s, const vel_field *f, vel_error *error) {
    const uint8_t *name = f->name;
    uint32_t size = f->name_size;
    if (f->number > names_count(s->names)) return body_unreadable(error);
    if (f->number) name = names_bytes(s->names, f->number, &size);
    vel_status status = reject(error, name, size, " (", value_names[type_of(*f->value)], ")",
                               " is not declared in the strict schema");
    if (error) list_names(s, name, size, error);
    return status;
}

static vel_status reject_missing(const schema_field *field, vel_error *error) {
    return reject(error, field->name, field->name_size, " of type ", type_names[field->type],
                  " is required but missing", "");
}

/* Why a value was not converted, by the type of the field and of the value. */
static const char *const unconverted[SCHEMA_TYPES][TYPE_UNKNOWN + 1] = {
    [SCHEMA_INT][SCHEMA_FLOAT] = "a float that is not a 64-bit integer",
    [SCHEMA_INT][SCHEMA_DECIMAL] = "a Decimal that is not a 64-bit integer",
    [SCHEMA_FLOAT][SCHEMA_INT] = "an integer that a float cannot hold exactly",
    [SCHEMA_FLOAT][SCHEMA_DECIMAL] = "a Decimal that a float cannot hold exactly",
    [SCHEMA_TIME][SCHEMA_STRING] =
        "a string that is not an RFC 3339 datetime with a time zone, such as 2026-01-31T12:00:00Z",
    [SCHEMA_DECIMAL][SCHEMA_STRING] =
        "a string that is not a number of at most 34 digits, such as 19.90",
    [SCHEMA_DECIMAL][SCHEMA_FLOAT] = "a float outside the range of decimals",
    [SCHEMA_DATE][SCHEMA_STRING] = "a string that is not a date such as 2026-01-31",
    [SCHEMA_DATE][SCHEMA_NAIVE_TIME] = "a datetime with a time of day",
    [SCHEMA_NAIVE_TIME][SCHEMA_STRING] =
        "a string that is not a datetime without a time zone, such as 2026-01-31T12:00:00",
    [SCHEMA_NAIVE_TIME][SCHEMA_TIME] = "a datetime with a time zone",
};

static vel_status reject_value(const schema_field *field, const vel_field *f, vel_error *error) {
    uint8_t given = type_of(*f->value);
    const char *why = unconverted[field->type][given];
    const char *verb = given == TYPE_NULL ? " is required and must be " : " must be ";
    return reject(error, field->name, field->name_size, verb, type_names[field->type], ", got ",
                  why ? why : value_names[given]);
}

/* ---- validation and rewriting ---- */

typedef struct {
    const vel_schema *s;
    int mode;
    uint32_t converted;      /* fields whose values must be converted */
    uint32_t seen;           /* expected fields that are present */
} validation;

/* Set a bit in `present` for each schema field that the body has. */
static void mark_present(const vel_schema *s, const uint8_t *body, size_t size, uint8_t *present) {
    vel_fields it;
    vel_field f;
    if (fields_begin(&it, body, size)) return;
    while (fields_next(&it, &f) == VEL_OK) {
        uint32_t ordinal = slot_of(s, &f).ordinal;
        if (ordinal--) present[ordinal >> 3] |= (uint8_t)(1 << (ordinal & 7));
    }
}

static vel_status write_filled(const validation *v, const uint8_t *body, size_t size,
                               const uint8_t *present, uint32_t fills, vel_buffer *out) {
    const vel_schema *s = v->s;
    vel_fields it;
    vel_field f;
    uint8_t *to = out->data + out->size;
    vel_status status = fields_begin(&it, body, size);
    if (status) return status;
    const uint8_t *pending = it.at;
    to = varint_write(to, it.left + fills);
    while (fields_next(&it, &f) == VEL_OK) {
        uint8_t stored[CONVERTED_MAX];
        schema_slot slot = slot_of(s, &f);
        uint8_t given = type_of(*f.value);
        if (!slot.ordinal || given == TYPE_NULL || given == slot.type) continue;
        size_t stored_size = (size_t)(convert(slot.type, &f, stored) - stored);
        memcpy(to, pending, (size_t)(f.value - pending));
        to += f.value - pending;
        memcpy(to, stored, stored_size);
        to += stored_size;
        pending = f.next;
    }
    memcpy(to, pending, (size_t)(it.end - pending));
    to += it.end - pending;
    for (uint32_t i = 0; fills && i < s->count; i++) {
        const schema_field *field = &s->fields[i];
        if (!field->fill || present[i >> 3] & 1 << (i & 7)) continue;
        memcpy(to, field->fill, field->fill_size);
        to += field->fill_size;
    }
    size_t start = out->size;
    out->size = (size_t)(to - out->data);
    if (out->size - start <= BODY_SIZE_MAX) return VEL_MISMATCH;
    out->size = start;
    return VEL_E_TOO_LARGE;
}

/* Handle a body that lacks expected fields or has values to convert. */
static vel_status complete(const validation *v, const uint8_t *body, size_t size, vel_buffer *out,
                           vel_error *error) {
    const vel_schema *s = v->s;
    uint8_t present[SCHEMA_FIELDS_MAX / 8 + 1] = {0};
    uint32_t fills = 0;
    bool all_seen = v->mode == SCHEMA_PARTIAL || v->seen == s->expected;
    if (!all_seen) mark_present(s, body, size, present);
    for (uint32_t i = 0; !all_seen && i < s->count; i++) {
        const schema_field *field = &s->fields[i];
        if (!field->expected || present[i >> 3] & 1 << (i & 7)) continue;
        if (field->fill && v->mode == SCHEMA_FILL) fills++;
        else if (field->required) return reject_missing(field, error);
    }
    if (!fills && !v->converted) return VEL_OK;
    if (!out) return VEL_MISMATCH;
    size_t needed = size + CONVERTED_MAX * (size_t)v->converted + (fills ? s->fill_size : 0) + 8;
    vel_status status = buffer_reserve(out, needed);
    if (!status) status = write_filled(v, body, size, present, fills, out);
    if (status == VEL_E_TOO_LARGE)
        return vel_fail(error, status, 0, NULL, 0,
                        "the document is too large with the schema's defaults: it must be at most "
                        "%u bytes", BODY_SIZE_MAX);
    return status;
}

/* Validate a value whose type differs from its field's: allow null, count a conversion, or fail. */
static vel_status validate_other(validation *v, const schema_field *field, const vel_field *f,
                                 vel_error *error) {
    uint8_t unused[CONVERTED_MAX];
    if (type_of(*f->value) == TYPE_NULL && !field->required) return VEL_OK;
    if (!convert(field->type, f, unused)) return reject_value(field, f, error);
    v->converted++;
    return VEL_OK;
}

vel_status schema_fit(const vel_schema *s, const uint8_t *body, size_t size, int mode,
                      vel_buffer *out, vel_error *error) {
    validation v = {s, mode, 0, 0};
    vel_fields it;
    vel_field f;
    vel_status status = fields_begin(&it, body, size);
    while (!status && !(status = fields_next(&it, &f))) {
        schema_slot slot = slot_of(s, &f);
        if (vel_unlikely(!slot.ordinal)) {
            if (s->strict) return reject_unknown(s, &f, error);
            continue;
        }
        v.seen += slot.expected;
        if (vel_unlikely(type_of(*f.value) != slot.type))
            status = validate_other(&v, &s->fields[slot.ordinal - 1], &f, error);
    }
    if (vel_unlikely(status == VEL_E_CORRUPT)) return body_unreadable(error);
    if (status != VEL_END) return status;
    if (vel_likely(!v.converted && (mode == SCHEMA_PARTIAL || v.seen == s->expected)))
        return VEL_OK;
    return complete(&v, body, size, out, error);
}
