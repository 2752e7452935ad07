/* arrow.c: see arrow.h. */
#include "value/arrow.h"

#include <time.h>

#include "value/arrow_plan.h"
#include "value/decimal.h"
#include "value/record.h"
#include "value/value_parts.h"
#include "value/value_write.h"

static bool is_null(const struct ArrowArray *a, int64_t at) {
    const uint8_t *valid = a->n_buffers && a->null_count ? a->buffers[0] : NULL;
    return valid && !(valid[at / 8] >> at % 8 & 1);
}

static int64_t read_int(const void *data, int64_t at, uint8_t width, bool is_signed) {
    const uint8_t *p = (const uint8_t *)data + at * width;
    switch (width) {
    case 1: return is_signed ? (int8_t)*p : *p;
    case 2: return is_signed ? load_i16(p) : (uint16_t)load_i16(p);
    case 4: return is_signed ? load_i32(p) : (int64_t)load_u32(p);
    default: return load_i64(p);
    }
}

static double read_half(uint16_t bits) {
    uint32_t exponent = bits >> 10 & 31, part = bits & 1023, sign = bits >> 15;
    if (!exponent) return (sign ? -1.0 : 1.0) * part / (1 << 24);
    uint32_t wide = sign << 31 | (exponent == 31 ? 255 : exponent + 112) << 23 | part << 13;
    float value;
    memcpy(&value, &wide, 4);
    return value;
}

#define FORMATTED_MAX 40  /* bytes of a date or a UUID as text */
#define DAY_MS (DAY_US / 1000)

/* Convert a date to days since 1970. Returns false if the year is outside 1..9999. */
static bool read_days(const column *c, int64_t value, int64_t *days) {
    *days = c->width == 4 ? value : value / DAY_MS - (value % DAY_MS < 0);
    return *days >= TIME_MIN_US / DAY_US && *days <= TIME_MAX_US / DAY_US;
}

/* Format a date as 2024-02-29. Returns the size, or 0 if the year is outside 1..9999. */
static size_t format_date(const column *c, int64_t value, char *text) {
    int64_t days;
    if (!read_days(c, value, &days)) return 0;
    time_t seconds = days * (DAY_MS / 1000);
    struct tm day;
    gmtime_r(&seconds, &day);
    return (size_t)snprintf(text, FORMATTED_MAX, "%04d-%02d-%02d", day.tm_year + 1900,
                            day.tm_mon + 1, day.tm_mday);
}

static size_t format_uuid(const uint8_t *bytes, char *text) {
    size_t size = 0;
    for (int i = 0; i < 16; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10) text[size++] = '-';
        text[size++] = "0123456789abcdef"[bytes[i] >> 4];
        text[size++] = "0123456789abcdef"[bytes[i] & 15];
    }
    return size;
}

/* The contents of a string or bytes value. Dates and UUIDs are formatted into `formatted`. */
static const uint8_t *read_bytes(const column *c, const struct ArrowArray *a, int64_t at,
                                 char formatted[FORMATTED_MAX], size_t *size) {
    if (c->kind == COLUMN_DATE || c->kind == COLUMN_UUID) {
        *size = c->kind == COLUMN_DATE
                    ? format_date(c, read_int(a->buffers[1], at, c->width, true), formatted)
                    : format_uuid((const uint8_t *)a->buffers[1] + at * 16, formatted);
        return (const uint8_t *)formatted;
    }
    if (c->kind == COLUMN_FIXED) {
        *size = (size_t)c->size;
        return (const uint8_t *)a->buffers[1] + at * c->size;
    }
    if (c->kind == COLUMN_VIEW) {  /* 4-byte size, then up to 12 bytes inline, or a prefix, a buffer
                                    * index and an offset */
        const uint8_t *view = (const uint8_t *)a->buffers[1] + at * 16;
        *size = load_u32(view);
        if (*size <= 12) return view + 4;
        return (const uint8_t *)a->buffers[2 + load_u32(view + 8)] + load_u32(view + 12);
    }
    int64_t from = read_int(a->buffers[1], at, c->width, true);
    *size = (size_t)(read_int(a->buffers[1], at + 1, c->width, true) - from);
    return (const uint8_t *)a->buffers[2] + from;
}

static vel_status write_bytes(const column *c, const struct ArrowArray *a, int64_t at,
                              vel_buffer *out, vel_error *error) {
    size_t size;
    char formatted[FORMATTED_MAX];
    const uint8_t *data = read_bytes(c, a, at, formatted, &size);
    if (size > BODY_SIZE_MAX) return reject(error, c, "a document must be at most 16 MiB");
    if (buffer_reserve(out, size + 8)) return VEL_E_NOMEM;
    uint8_t *p = out->data + out->size;
    bool ascii = c->text && ascii_valid(data, size);
    if (c->text && !ascii && !utf8_valid(data, size)) return reject(error, c, "invalid UTF-8");
    if (ascii && size <= SHORT_SIZE_MAX) {
        *p++ = (uint8_t)(TAG_SHORT + size);
    } else {
        uint8_t tag = ascii ? TAG_ASCII8 : c->text ? TAG_UTF8_8 : TAG_BYTES8;
        *p++ = (uint8_t)(tag + (size > 255));
        if (size <= 255) {
            *p++ = (uint8_t)size;
        } else {
            store_u32(p, (uint32_t)size);
            p += 4;
        }
    }
    if (size) memcpy(p, data, size);
    out->size = (size_t)(p - out->data) + size;
    return VEL_OK;
}

/* Requires: `out` has space for a native date. */
static vel_status write_date(const column *c, const struct ArrowArray *a, int64_t at,
                             vel_buffer *out, vel_error *error) {
    int64_t days;
    if (!read_days(c, read_int(a->buffers[1], at, c->width, true), &days))
        return reject(error, c, "dates must be in the years 1 to 9999");
    out->size = (size_t)(naive_write(out->data + out->size, TAG_DATE, days * DAY_US) - out->data);
    return VEL_OK;
}

static vel_status write_value(const column *c, const struct ArrowArray *a, int64_t index,
                              vel_buffer *out, vel_error *error);

/* skipped: the index of a column that is not written as a field, or -1. */
static vel_status write_fields(const column *c, const struct ArrowArray *a, int64_t at,
                               int64_t skipped, vel_buffer *out, vel_error *error) {
    if (buffer_reserve(out, 5)) return VEL_E_NOMEM;
    uint8_t *p = varint_write(out->data + out->size, c->count - (uint32_t)(skipped >= 0));
    out->size = (size_t)(p - out->data);
    for (uint32_t i = 0; i < c->count; i++) {
        const column *field = &c->inner[i];
        if (i == skipped) continue;
        size_t inlined = field->number ? 0 : strlen(field->name);
        if (buffer_reserve(out, 10 + inlined)) return VEL_E_NOMEM;
        p = varint_write(out->data + out->size, field->number);
        if (!field->number) {
            p = varint_write(p, (uint32_t)inlined);
            memcpy(p, field->name, inlined);
            p += inlined;
        }
        out->size = (size_t)(p - out->data);
        vel_status status = write_value(field, a->children[i], at, out, error);
        if (status) return status;
    }
    return VEL_OK;
}

static vel_status write_items(const column *c, const struct ArrowArray *a, int64_t at,
                              vel_buffer *out, vel_error *error) {
    int64_t from = at * c->size, to = from + c->size;
    if (c->kind == COLUMN_LIST) {
        from = read_int(a->buffers[1], at, c->width, true);
        to = read_int(a->buffers[1], at + 1, c->width, true);
    }
    if (to - from > BODY_SIZE_MAX) return reject(error, c, "a document must be at most 16 MiB");
    if (buffer_reserve(out, 5)) return VEL_E_NOMEM;
    out->size = (size_t)(varint_write(out->data + out->size, (uint32_t)(to - from)) - out->data);
    for (int64_t i = from; i < to; i++) {
        vel_status status = write_value(c->inner, a->children[0], i, out, error);
        if (status) return status;
    }
    return VEL_OK;
}

/* Write a list or an object, preceded by its tag and a 4-byte size. */
static vel_status write_container(const column *c, const struct ArrowArray *a, int64_t at,
                                  vel_buffer *out, vel_error *error) {
    size_t begin = out->size;
    out->data[begin] = c->kind == COLUMN_OBJECT ? TAG_OBJECT32 : TAG_LIST32;
    out->size += 5;
    vel_status status = c->kind == COLUMN_OBJECT ? write_fields(c, a, at, -1, out, error)
                                                 : write_items(c, a, at, out, error);
    size_t size = out->size - begin - 5;
    if (!status && size > BODY_SIZE_MAX)
        return reject(error, c, "a document must be at most 16 MiB");
    if (!status) store_u32(out->data + begin + 1, (uint32_t)size);
    return status;
}

static vel_status write_time(const column *c, int64_t value, uint8_t **p, vel_error *error) {
    int64_t us = value / c->per_us - (value % c->per_us < 0);
    if (ckd_mul(&us, us, c->us_per) || ckd_sub(&us, us, c->east_us) ||
        !time_valid(us, c->east_us))
        return reject(error, c, "datetimes must be in the years 1 to 9999");
    *(*p)++ = c->zoneless ? TAG_NAIVE_TIME : c->east_us ? TAG_TIME_TZ : TAG_TIME;
    store_i64(*p, us);
    *p += 8;
    if (c->east_us) {
        store_i64(*p, c->east_us);
        *p += 8;
    }
    return VEL_OK;
}

/* Divide 256 bits by ten, and return the remainder. */
static unsigned drop_digit(uint64_t words[4]) {
    unsigned __int128 rest = 0;
    for (int i = 3; i >= 0; i--) {
        rest = rest << 64 | words[i];
        words[i] = (uint64_t)(rest / 10);
        rest %= 10;
    }
    return (unsigned)rest;
}

/* Read a decimal with the scale of its column, less the trailing zeros that do not fit. Returns
 * false if a document cannot hold it. */
static bool read_decimal(const column *c, const uint8_t *data, vel_decimal *out) {
    bool negative = data[c->width - 1] >> 7, carry = true;
    uint64_t words[4];
    memset(words, negative ? 0xFF : 0, sizeof words);
    memcpy(words, data, c->width);
    for (int i = 0; negative && i < 4; i++) {
        words[i] = ~words[i] + carry;
        carry &= !words[i];
    }
    for (int64_t exponent = -c->size; exponent >= INT8_MIN && exponent <= INT8_MAX; exponent++) {
        unsigned __int128 low = (unsigned __int128)words[1] << 64 | words[0];
        if (!words[3] && !words[2] && low < (unsigned __int128)DECIMAL_LIMIT) {
            *out = (vel_decimal){(__int128)(negative ? -low : low), (int)exponent};
            return true;
        }
        if (drop_digit(words)) break;
    }
    return false;
}

/* Requires: `out` has space for a decimal. */
static vel_status write_decimal(const column *c, const uint8_t *data, vel_buffer *out,
                                vel_error *error) {
    vel_decimal d;
    if (!read_decimal(c, data, &d))
        return reject(error, c, "a decimal must have at most 34 digits and an exponent from -128 "
                                "to 127. Round the column first");
    out->size = (size_t)(decimal_write(out->data + out->size, d) - out->data);
    return VEL_OK;
}

static vel_status write_encoded(const column *c, const struct ArrowArray *a, int64_t at,
                                vel_buffer *out) {
    size_t size;
    char unused[FORMATTED_MAX];
    const uint8_t *value = read_bytes(c, a, at, unused, &size);
    if (buffer_reserve(out, size)) return VEL_E_NOMEM;
    memcpy(out->data + out->size, value, size);
    out->size += size;
    return VEL_OK;
}

/* index: relative to the parent array, before this array's offset is added. */
static vel_status write_value(const column *c, const struct ArrowArray *a, int64_t index,
                              vel_buffer *out, vel_error *error) {
    int64_t at = index + a->offset;
    if (buffer_reserve(out, DECIMAL_SIZE_MAX)) return VEL_E_NOMEM;
    uint8_t *p = out->data + out->size;
    double real = 0;
    vel_status status = VEL_OK;
    if (c->kind == COLUMN_NULL || is_null(a, at)) {
        *p = TAG_NULL;
        out->size++;
        return VEL_OK;
    }
    if (c->in_legacy && (c->zoneless || c->kind == COLUMN_DATE || c->kind == COLUMN_DECIMAL))
        return reject(error, c, LEGACY_PROBLEM);
    switch (c->kind) {
    case COLUMN_BOOL:
        *p++ = ((const uint8_t *)a->buffers[1])[at / 8] >> at % 8 & 1 ? TAG_TRUE : TAG_FALSE;
        out->size = (size_t)(p - out->data);
        return VEL_OK;
    case COLUMN_INT: {
        int64_t number = read_int(a->buffers[1], at, c->width, c->is_signed);
        if (!c->is_signed && number < 0)
            return reject(error, c, "integers must be at most 2**63-1");
        out->size = (size_t)(int_write(p, number) - out->data);
        return VEL_OK;
    }
    case COLUMN_TIME:
        status = write_time(c, read_int(a->buffers[1], at, 8, true), &p, error);
        out->size = (size_t)(p - out->data);
        return status;
    case COLUMN_DECIMAL:
        return write_decimal(c, (const uint8_t *)a->buffers[1] + at * c->width, out, error);
    case COLUMN_ENCODED: return write_encoded(c, a, at, out);
    case COLUMN_CODES:
        return write_value(c->inner, a->dictionary,
                           read_int(a->buffers[1], at, c->width, c->is_signed), out, error);
    case COLUMN_DATE: return write_date(c, a, at, out, error);
    case COLUMN_TEXT: case COLUMN_BYTES: case COLUMN_VIEW: case COLUMN_FIXED: case COLUMN_UUID:
        return write_bytes(c, a, at, out, error);
    case COLUMN_LIST: case COLUMN_FIXED_LIST: case COLUMN_OBJECT:
        return write_container(c, a, at, out, error);
    case COLUMN_HALF: real = read_half(((const uint16_t *)a->buffers[1])[at]); break;
    case COLUMN_FLOAT: real = ((const float *)a->buffers[1])[at]; break;
    default: real = ((const double *)a->buffers[1])[at];
    }
    *p = TAG_F64;
    memcpy(p + 1, &real, 8);
    out->size += 9;
    return VEL_OK;
}

#define ID_TYPES "id must be a string or an integer"

vel_status arrow_id(const arrow_plan *plan, const struct ArrowArray *array, int64_t row,
                    vel_buffer *out, vel_error *error) {
    const column *c = &plan->row.inner[plan->id_column];
    const struct ArrowArray *a = array->children[plan->id_column];
    int64_t at = row + array->offset + a->offset;
    if (c->kind == COLUMN_CODES && !is_null(a, at)) {
        a = a->dictionary;
        at = read_int(array->children[plan->id_column]->buffers[1], at, c->width, c->is_signed) +
             a->offset;
        c = c->inner;
    }
    if (c->kind == COLUMN_NULL || is_null(a, at)) return reject(error, c, "id must not be null");
    if (buffer_reserve(out, ID_SIZE_MAX)) return VEL_E_NOMEM;
    char *text = (char *)out->data + out->size;
    if (c->kind == COLUMN_INT) {
        long long number = read_int(a->buffers[1], at, c->width, c->is_signed);
        out->size += (size_t)(c->is_signed ? sprintf(text, "%lld", number)
                                           : sprintf(text, "%llu", (unsigned long long)number));
        return VEL_OK;
    }
    if (!c->text && c->kind != COLUMN_ENCODED) return reject(error, c, ID_TYPES);
    size_t size;
    char formatted[FORMATTED_MAX];
    const uint8_t *data = read_bytes(c, a, at, formatted, &size);
    if (c->kind == COLUMN_ENCODED) {
        value_parts id = parts_read(data);
        if (id.kind != KIND_STRING && id.kind != KIND_INT) return reject(error, c, ID_TYPES);
        bool is_int = id.kind == KIND_INT;
        size = is_int ? (size_t)sprintf(formatted, "%lld", (long long)id.number) : id.size;
        data = is_int ? (const uint8_t *)formatted : id.data;
    }
    if (!size || size > ID_SIZE_MAX || !utf8_valid(data, size))
        return reject(error, c, "id must be 1 to 1024 bytes of UTF-8");
    memcpy(text, data, size);
    out->size += size;
    return VEL_OK;
}

vel_status arrow_body(const arrow_plan *plan, const struct ArrowArray *array, int64_t row,
                      vel_buffer *out, vel_error *error) {
    if (is_null(array, row + array->offset)) {  /* its columns have arbitrary values */
        snprintf(error->what, sizeof(error->what), "a row must not be null");
        return error->status = VEL_E_INVALID;
    }
    size_t begin = out->size;
    int64_t skipped = plan->keep_id ? -1 : (int64_t)plan->id_column;
    vel_status status =
        write_fields(&plan->row, array, row + array->offset, skipped, out, error);
    if (!status && out->size - begin > BODY_SIZE_MAX)
        return reject(error, &plan->row.inner[0], "a document must be at most 16 MiB");
    return status;
}
