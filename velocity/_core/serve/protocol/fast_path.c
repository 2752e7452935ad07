/* fast_path.c: see fast_path.h. */
#include "serve/protocol/fast_path.h"

#include "base/xxh3.h"
#include "value/edit.h"
#include "value/name_define.h"
#include "value/record.h"

#define REQUEST_HEAD 20u
#define OPERATION_HEAD 32u
#define REPLY_HEAD 24u
#define FLAGS (WRITE_KEEP_EXPIRY | WRITE_IF_VERSION | WRITE_IF_MATCHES | WRITE_IF_STAMP)

/* Append the names from known + 1 on, and store their size in bytes at offset `size_at`. */
static vel_status write_names(vel_buffer *out, const vel_names *names, uint32_t known,
                              size_t size_at) {
    uint32_t count = names_extent(names);
    size_t before = out->size;
    if (count <= known) return VEL_OK;
    vel_status status = names_write_as(names, NAMES_FOR_CLIENT, known + 1, count - known, out);
    if (!status) store_u32(out->data + size_at, (uint32_t)(out->size - before));
    return status;
}

uint32_t fast_path_name_tag(const char *name) {
    return (uint32_t)(xxh3_64(name, strlen(name), 0) % 0xFFFFFFu) + 1;
}

vel_status fast_path_write_head(vel_buffer *out, uint32_t collection, const vel_names *names,
                                uint32_t known, uint32_t count, uint8_t flags, uint32_t name_tag) {
    size_t at = out->size;
    vel_status status = buffer_reserve(out, REQUEST_HEAD);
    if (status) return status;
    uint8_t *p = out->data + at;
    store_u32(p, collection);
    store_u32(p + 4, known);
    store_u32(p + 8, 0);
    store_u32(p + 12, count);
    store_u32(p + 16, flags | name_tag << 8);
    out->size += REQUEST_HEAD;
    return names ? write_names(out, names, known, at + 8) : VEL_OK;
}

vel_status fast_path_write_id(vel_buffer *out, const uint8_t *id, size_t id_size) {
    vel_status status = buffer_reserve(out, 2 + id_size);
    if (status) return status;
    store_u16(out->data + out->size, (uint16_t)id_size);
    memcpy(out->data + out->size + 2, id, id_size);
    out->size += 2 + id_size;
    return VEL_OK;
}

/* The size of the expected timestamp, which ends an operation that has one. */
static size_t stamp_size(uint8_t flags) { return flags & WRITE_IF_STAMP ? sizeof(int64_t) : 0; }

vel_status fast_path_write_operation(vel_buffer *out, const vel_write *w) {
    size_t size = OPERATION_HEAD + w->id_size + (size_t)w->body_size + w->expected_size +
                  stamp_size(w->flags);
    vel_status status = buffer_reserve(out, size);
    if (status) return status;
    uint8_t *p = out->data + out->size;
    p[0] = w->kind;
    p[1] = w->require;
    p[2] = w->flags;
    p[3] = 0;
    store_u16(p + 4, (uint16_t)w->id_size);
    store_u16(p + 6, 0);
    store_u32(p + 8, w->body_size);
    store_u32(p + 12, w->expected_size);
    store_u64(p + 16, w->expected_version);
    store_i64(p + 24, w->expiry);
    p += OPERATION_HEAD;
    memcpy(p, w->id, w->id_size);
    if (w->body_size) memcpy(p + w->id_size, w->body, w->body_size);
    if (w->expected_size) memcpy(p + w->id_size + w->body_size, w->expected, w->expected_size);
    out->size += size;
    if (w->flags & WRITE_IF_STAMP)
        store_i64(out->data + out->size - sizeof(int64_t), w->expected_stamp);
    return VEL_OK;
}

static vel_status refuse(const char **why, const char *text) {
    *why = text;
    return VEL_E_CORRUPT;
}

vel_status fast_path_read_head(const uint8_t *data, size_t size, fast_path_request *out,
                               const char **why) {
    if (size < REQUEST_HEAD) return refuse(why, "truncated request");
    out->collection = load_u32(data);
    out->known = load_u32(data + 4);
    out->names_size = load_u32(data + 8);
    out->count = load_u32(data + 12);
    out->flags = data[16];
    out->name_tag = load_u32(data + 16) >> 8;
    out->names = data + REQUEST_HEAD;
    out->end = data + size;
    if (out->names_size > size - REQUEST_HEAD) return refuse(why, "truncated field names");
    out->items = out->names + out->names_size;
    if (out->flags & ~FAST_PATH_WANT_CURRENT) return refuse(why, "unknown flags");
    if (out->known > NAMES_MAX) return refuse(why, "too many field names");
    /* The shortest item, a one-byte id, takes three bytes. */
    if (out->count > FAST_PATH_ITEMS_MAX || out->count > (size_t)(out->end - out->items) / 3)
        return refuse(why, "invalid item count");
    return VEL_OK;
}

static bool id_valid(const uint8_t *id, size_t size) {
    return size && size <= ID_SIZE_MAX && utf8_valid(id, size);
}

vel_status fast_path_read_id(const uint8_t **at, const uint8_t *end, const uint8_t **id,
                             uint32_t *id_size, const char **why) {
    const uint8_t *p = *at;
    if (end - p < 2 || end - p - 2 < load_u16(p)) return refuse(why, "truncated id");
    *id_size = load_u16(p);
    *id = p + 2;
    *at = p + 2 + *id_size;
    return id_valid(*id, *id_size) ? VEL_OK : refuse(why, "invalid id");
}

vel_status fast_path_read_operation(const uint8_t **at, const uint8_t *end, vel_write *w,
                                    const char **why) {
    const uint8_t *p = *at;
    if ((size_t)(end - p) < OPERATION_HEAD) return refuse(why, "truncated operation");
    uint32_t id_size = load_u16(p + 4);
    uint64_t size = id_size + (uint64_t)load_u32(p + 8) + load_u32(p + 12) + stamp_size(p[2]);
    if (size > (size_t)(end - p) - OPERATION_HEAD)
        return refuse(why, "truncated operation");
    write_begin(w, NULL, NULL, 0, p + OPERATION_HEAD, id_size, p[0], p[1]);
    w->flags = p[2];
    w->body_size = load_u32(p + 8);
    w->expected_size = load_u32(p + 12);
    w->expected_version = load_u64(p + 16);
    w->expiry = load_i64(p + 24);
    w->body = w->id + id_size;
    w->expected = w->body + w->body_size;
    if (w->flags & WRITE_IF_STAMP) w->expected_stamp = load_i64(w->expected + w->expected_size);
    *at = p + OPERATION_HEAD + size;
    bool has_body = w->kind == WRITE_PUT || w->kind == WRITE_MERGE || w->kind == WRITE_EDIT;
    if ((!has_body && w->kind != WRITE_DELETE) || w->require > REQUIRE_PRESENT ||
        w->flags & ~FLAGS || p[3] || load_u16(p + 6) || (w->body_size != 0) != has_body ||
        (w->expected_size != 0) != !!(w->flags & WRITE_IF_MATCHES))
        return refuse(why, "invalid operation");
    if (w->expiry < 0 || w->expiry > INT64_MAX / 2) return refuse(why, "invalid TTL");
    return id_valid(w->id, id_size) ? VEL_OK : refuse(why, "invalid id");
}

/* --- bodies ----------------------------------------------------------------------------------- */

static bool names_valid_in(const uint8_t *value, const uint8_t *end, const vel_names *names);

/* Whether a name is allowed to be inline instead of numbered. */
static bool may_be_inline(const vel_field *f, const vel_names *names, bool outermost) {
    if (f->name_size && f->name[0] == '$') return !outermost;
    return f->name_size > NAME_SIZE_MAX ||
           (names_sealed(names) && !names_find(names, f->name, f->name_size));
}

static bool names_valid(const uint8_t *body, const uint8_t *end, const vel_names *names,
                        bool outermost) {
    vel_fields it;
    vel_field f;
    if (fields_begin(&it, body, (size_t)(end - body))) return false;
    while (!fields_next(&it, &f))
        if ((!f.number && !may_be_inline(&f, names, outermost)) ||
            !names_valid_in(f.value, f.next, names))
            return false;
    return true;
}

/* Requires: the value has passed body_validate, which bounds the recursion depth. */
static bool names_valid_in(const uint8_t *p, const uint8_t *end, const vel_names *names) {
    if (vel_likely(*p < TAG_LIST8 || *p > TAG_OBJECT32))
        return !tag_is_native(*p) || !names_is_legacy(names);
    bool wide = *p == TAG_LIST32 || *p == TAG_OBJECT32;
    const uint8_t *inside = p + (wide ? 5 : 2);
    if (*p == TAG_OBJECT8 || *p == TAG_OBJECT32) return names_valid(inside, end, names, false);
    uint32_t count = 0;
    for (p = varint_read(inside, end, &count); count; count--) {
        const uint8_t *next = value_skip(p, end);
        if (!names_valid_in(p, next, names)) return false;
        p = next;
    }
    return true;
}

#define NOT_FOR_DICTIONARY \
    "an inline field name is already in the name dictionary, or a value requires native types"

vel_status fast_path_check_body(const uint8_t *body, size_t size, const vel_names *names,
                                const char **why) {
    size_t where;
    vel_status status = body_validate(body, size, names_count(names), &where, why);
    if (status || !where || names_valid(body, body + size, names, true)) return status;
    return refuse(why, NOT_FOR_DICTIONARY);
}

vel_status fast_path_check_edits(const uint8_t *edits, size_t size, const vel_names *names,
                                 const char **why) {
    size_t where;
    vel_fields it;
    vel_field edit;
    vel_status status = body_validate(edits, size, names_count(names), &where, why);
    if (status) return status;
    if (!edits_can_be_sent(edits, size) || !edits_covered(edits, size) ||
        fields_begin(&it, edits, size))
        return refuse(why, "invalid edit program");
    while (!fields_next(&it, &edit))
        if (!names_valid_in(edit.value, edit.next, names))
            return refuse(why, NOT_FOR_DICTIONARY);
    return VEL_OK;
}

/* --- replies ---------------------------------------------------------------------------------- */

vel_status fast_path_begin_reply(vel_buffer *out, size_t *at) {
    vel_status status = buffer_reserve(out, REPLY_HEAD);
    if (status) return status;
    *at = out->size;
    out->size += REPLY_HEAD;
    return VEL_OK;
}

vel_status fast_path_end_reply(vel_buffer *out, size_t at, const fast_path_reply *a,
                               const vel_names *names, uint32_t known) {
    uint8_t *p = out->data + at;
    p[0] = (uint8_t)a->result;
    p[1] = a->unmet;
    store_u16(p + 2, 0);
    store_u32(p + 4, 0);
    store_u32(p + 8, a->failed);
    store_u32(p + 12, a->existed);
    store_u64(p + 16, a->version);
    return names ? write_names(out, names, known, at + 4) : VEL_OK;
}

vel_status fast_path_read_reply(const uint8_t *data, size_t size, fast_path_reply *out) {
    if (size < REPLY_HEAD || data[0] > FAST_PATH_RETRY || load_u16(data + 2) ||
        load_u32(data + 4) > size - REPLY_HEAD)
        return VEL_E_CORRUPT;
    out->result = data[0];
    out->unmet = data[1];
    out->names_size = load_u32(data + 4);
    out->failed = load_u32(data + 8);
    out->existed = load_u32(data + 12);
    out->version = load_u64(data + 16);
    out->rest = data + REPLY_HEAD;
    out->end = out->names = data + size - out->names_size;
    return VEL_OK;
}

vel_status fast_path_check_record(const uint8_t *record, size_t size, const vel_names *names) {
    const char *why;
    size_t where;
    vel_record r;
    vel_status status = record_validate(record, size, &why);
    if (status) return status;
    record_read(record, &r);
    return body_validate(r.body, r.body_size, names_count(names), &where, &why);
}

vel_status fast_path_read_record(const fast_path_reply *a, uint32_t count, uint32_t i,
                                 const vel_names *names, const uint8_t **record) {
    size_t size = (size_t)(a->end - a->rest);
    *record = NULL;
    if (size / 4 < count) return VEL_E_CORRUPT;
    uint32_t offset = load_u32(a->rest + 4 * (size_t)i);
    if (!offset) return VEL_OK;
    if (offset < 4 * (size_t)count || offset >= size) return VEL_E_CORRUPT;
    *record = a->rest + offset;
    return fast_path_check_record(*record, size - offset, names);
}
