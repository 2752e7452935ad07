/* transaction_request.c: see transaction_request.h. */
#include "serve/transaction_request.h"

#include "value/record.h"

#define TTL_MAX (100 * 365.25 * 86400.0)  /* seconds, as in the bindings */
#define OPERATION_SIZE_MIN 8u             /* bytes: no operation is shorter */

/* One encoded value, as delimited by value_skip, or the bytes of a string. */
typedef struct { const uint8_t *at, *end; } span;

static size_t size_of(span s) { return (size_t)(s.end - s.at); }

static bool equals(span s, const char *text) {
    return size_of(s) == strlen(text) && !memcmp(s.at, text, size_of(s));
}

static bool read_text(span value, span *out) {
    uint8_t tag = *value.at;
    bool short_ascii = tag >= TAG_SHORT && tag < TAG_FIXINT;
    if (!short_ascii && (tag < TAG_ASCII8 || tag > TAG_UTF8_32)) return false;
    size_t head = short_ascii ? 1 : tag == TAG_ASCII8 || tag == TAG_UTF8_8 ? 2 : 5;
    *out = (span){value.at + head, value.end};
    return (tag == TAG_UTF8_8 || tag == TAG_UTF8_32 ? utf8_valid : ascii_valid)(out->at,
                                                                                size_of(*out));
}

static bool read_int(span value, int64_t *out) {
    uint8_t tag = *value.at;
    if (tag >= TAG_FIXINT) *out = (int64_t)tag - FIXINT_ZERO;
    else if (tag == TAG_I8) *out = (int8_t)value.at[1];
    else if (tag == TAG_I16) *out = load_i16(value.at + 1);
    else if (tag == TAG_I32) *out = load_i32(value.at + 1);
    else if (tag == TAG_I64) *out = load_i64(value.at + 1);
    else return false;
    return true;
}

static bool read_list(span value, transaction_list *out) {
    if (*value.at != TAG_LIST8 && *value.at != TAG_LIST32) return false;
    out->end = value.end;
    out->at = varint_read(value.at + (*value.at == TAG_LIST8 ? 2 : 5), value.end, &out->left);
    return out->at && (out->left || out->at == out->end);
}

static bool read_element(transaction_list *list, span *out) {
    *out = (span){list->at, value_skip(list->at, list->end)};
    if (!out->end) return false;
    list->at = out->end;
    return --list->left || list->at == list->end;
}

/* Read a list that has exactly `count` elements. */
static bool read_elements(span value, span *out, uint32_t count) {
    transaction_list list;
    if (!read_list(value, &list) || list.left != count) return false;
    while (list.left)
        if (!read_element(&list, out++)) return false;
    return true;
}

static bool read_collection(span value, transaction_operation *out) {
    span parts[2], name;
    int64_t number;
    if (!read_elements(value, parts, 2) || !read_text(parts[0], &name) ||
        !read_int(parts[1], &number) || number < 0 || number > UINT32_MAX)
        return false;
    out->name = name.at;
    out->name_size = (uint32_t)size_of(name);
    out->number = (uint32_t)number;
    return true;
}

static bool read_kind(span value, vel_write *w) {
    static const struct { const char *name; uint8_t kind, require, flags; } kinds[] = {
        {"check", WRITE_CHECK, REQUIRE_NONE, 0},
        {"rewrite", WRITE_PUT, REQUIRE_PRESENT, WRITE_KEEP_EXPIRY | WRITE_NO_DEFAULTS},
        {"put", WRITE_PUT, REQUIRE_NONE, 0},
        {"insert", WRITE_PUT, REQUIRE_ABSENT, 0},
        {"replace", WRITE_PUT, REQUIRE_PRESENT, 0},
        {"delete", WRITE_DELETE, REQUIRE_NONE, 0},
        {"unchanged", WRITE_UNCHANGED, REQUIRE_NONE, 0},
    };
    span name;
    if (!read_text(value, &name)) return false;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        if (!equals(name, kinds[i].name)) continue;
        write_begin(w, NULL, 0, NULL, 0, kinds[i].kind, kinds[i].require);
        w->flags = kinds[i].flags;
        return true;
    }
    return false;
}

static bool read_ttl(span value, int64_t *ns) {
    int64_t integer;
    if (*value.at == TAG_NULL) return true;
    double seconds = *value.at == TAG_F64        ? load_f64(value.at + 1)
                     : read_int(value, &integer) ? (double)integer
                                                 : 0;
    if (!(seconds > 0 && seconds <= TTL_MAX)) return false;
    *ns = (int64_t)(seconds * 1e9) + 1;
    return true;
}

/* `parts` are the id, the fields and the time to live. */
static bool read_write(span kind, const span *parts, vel_write *w) {
    span id;
    if (!read_kind(kind, w)) return false;
    if (w->kind == WRITE_UNCHANGED) {
        if (*parts[0].at != TAG_NULL) return false;
    } else {
        if (!read_text(parts[0], &id) || !size_of(id) || size_of(id) > ID_SIZE_MAX) return false;
        w->id = id.at;
        w->id_size = (uint32_t)size_of(id);
    }
    if (w->kind != WRITE_PUT) return *parts[1].at == TAG_NULL && *parts[2].at == TAG_NULL;
    w->body = parts[1].at;
    w->body_size = (uint32_t)size_of(parts[1]);
    return read_ttl(parts[2], &w->expiry);
}

bool transaction_operation_read(transaction_list *operations, transaction_operation *out) {
    span value, parts[6];
    vel_write *w = &out->write;
    if (!read_element(operations, &value) || !read_elements(value, parts, 6) ||
        !read_collection(parts[1], out) || !read_write(parts[0], parts + 2, w))
        return false;
    if (w->kind != WRITE_UNCHANGED) {
        if (*parts[5].at == TAG_NULL) return true;
        w->flags |= WRITE_IF_STAMP;
    }
    return read_int(parts[5], &w->expected_stamp);
}

/* Read the next field of a message, which must have this name. */
static bool read_field(vel_fields *it, const char *name, span *value) {
    vel_field f;
    if (fields_next(it, &f) || f.number || !equals((span){f.name, f.name + f.name_size}, name))
        return false;
    *value = (span){f.value, f.next};
    return it->left || it->at == it->end;
}

bool transaction_request_read(const uint8_t *data, size_t size, transaction_request *out) {
    vel_fields it;
    span value, method, args, parts[4];
    if (!size || fields_begin(&it, data, size) || !read_field(&it, "method", &value) ||
        !read_text(value, &method))
        return false;
    bool commits = equals(method, "_apply"), counts = equals(method, "change_count");
    if (!commits && !counts && !equals(method, "_fitted")) return false;
    out->size = size;
    if (!commits &&
        !(read_field(&it, "collection", &value) && read_collection(value, &out->operation)))
        return false;
    out->returns_unmet = commits && it.left == 2;
    if (out->returns_unmet && !(read_field(&it, "unmet", &value) && *value.at == TAG_TRUE))
        return false;
    if (!read_field(&it, "args", &args) || it.left) return false;
    if (commits) {
        out->call = TRANSACTION_COMMIT;
        return read_elements(args, parts, 1) && read_list(parts[0], &out->operations) &&
               out->operations.left && out->operations.left <= size / OPERATION_SIZE_MIN;
    }
    if (counts) {
        out->call = TRANSACTION_COUNT;
        return read_elements(args, parts, 0);
    }
    out->call = TRANSACTION_VALIDATE;
    return read_elements(args, parts, 4) &&
           read_write(parts[0], parts + 1, &out->operation.write) &&
           out->operation.write.kind == WRITE_PUT;
}
