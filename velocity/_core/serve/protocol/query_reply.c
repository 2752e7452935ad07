/* query_reply.c: see query_reply.h. */
#include "serve/protocol/query_reply.h"

#include "value/name_define.h"
#include "value/record.h"
#include "value/renumber.h"
#include "value/value_inline.h"
#include "value/value_write.h"

/* The bytes of a string literal. */
#define ADD(out, literal) add(out, literal, sizeof literal - 1)

static bool add(vel_buffer *out, const void *bytes, size_t size) {
    if (buffer_reserve(out, size)) return false;
    memcpy(out->data + out->size, bytes, size);
    out->size += size;
    return true;
}

static bool add_tag(vel_buffer *out, uint8_t tag) { return add(out, &tag, 1); }

static bool add_int(vel_buffer *out, uint64_t number) {
    uint8_t bytes[9];
    return add(out, bytes, (size_t)(int_write(bytes, (int64_t)number) - bytes));
}

/* Begin a body with the one field "value". */
static bool begin_reply(vel_buffer *out) { return ADD(out, "\1\0\5value"); }

/* End a bytes value that began with container_begin: the headers differ only in their tags. */
static bool end_bytes(vel_buffer *out, size_t at) {
    if (!container_end(true, at, out)) return false;
    out->data[at] = out->data[at] == TAG_LIST8 ? TAG_BYTES8 : TAG_BYTES32;
    return true;
}

/* Append two bytes values: the names and the records. */
static bool add_as_numbered(vel_buffer *out, record_list found) {
    static const uint8_t padding[8];
    size_t at = out->size;
    bool added = container_begin(out) &&
                 !names_write(found.names, 1, names_count(found.names), out) && end_bytes(out, at);
    at = out->size;
    added = added && container_begin(out);
    for (const uint8_t *record = found.first; added && found.count; found.count--) {
        size_t size = record_size(record), aligned = vel_align8(size);
        added = add(out, record, size) && add(out, padding, aligned - size);
        record += aligned;
    }
    return added && end_bytes(out, at);
}

/* Like add_as_numbered, but leaves out unused names if there are many. */
static bool add_packed(vel_buffer *out, record_list found) {
    size_t size = 0;
    for (uint64_t i = 0; i < found.count; i++) size += vel_align8(record_size(found.first + size));
    if (!renumbering_pays(found.names, size)) return add_as_numbered(out, found);
    vel_buffer records = {0};
    vel_names *own = records_renumber(found.names, found.first, size, &records);
    bool added = own && add_as_numbered(out, (record_list){own, records.data, found.count});
    names_free(own);
    buffer_free(&records);
    return added;
}

/* A marker is an object with one field, named by the byte 01, whose value is a list. */
typedef struct { size_t object, list; } marker;

static bool begin_marker(vel_buffer *out, const char *kind, uint8_t items, marker *m) {
    m->object = out->size;
    if (!container_begin(out) || !ADD(out, "\1\0\1\1")) return false;
    m->list = out->size;
    return container_begin(out) && add_tag(out, 1 + items) &&
           add_tag(out, (uint8_t)(TAG_SHORT + strlen(kind))) && add(out, kind, strlen(kind));
}

static bool end_marker(vel_buffer *out, marker m) {
    return container_end(true, m.list, out) && container_end(false, m.object, out);
}

vel_status query_reply_count(vel_buffer *out, uint64_t count) {
    return begin_reply(out) && add_int(out, count) ? VEL_OK : VEL_E_NOMEM;
}

vel_status query_reply_document(vel_buffer *out, record_list found) {
    marker m;
    if (!begin_reply(out)) return VEL_E_NOMEM;
    if (!found.count) return add_tag(out, TAG_NULL) ? VEL_OK : VEL_E_NOMEM;
    found.count = 1;
    bool added = begin_marker(out, "read", 2, &m) && add_packed(out, found) && end_marker(out, m);
    return added ? VEL_OK : VEL_E_NOMEM;
}

vel_status query_reply_documents(vel_buffer *out, record_list found, bool more, uint64_t total) {
    static const uint8_t empty_list[] = {TAG_LIST8, 1, 0};
    marker m;
    bool added = begin_reply(out) && begin_marker(out, "result", found.count ? 4 : 3, &m) &&
                 add_tag(out, more ? TAG_TRUE : TAG_FALSE) &&
                 (more ? add_tag(out, TAG_NULL) : add_int(out, total)) &&
                 (found.count ? add_packed(out, found) : add(out, empty_list, sizeof empty_list)) &&
                 end_marker(out, m);
    return added ? VEL_OK : VEL_E_NOMEM;
}
