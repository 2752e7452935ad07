/* write_codec.c: see write_codec.h. */
#include "write/write_codec.h"

#include "value/record.h"
#include "value/value_inline.h"
#include "value/value_parts.h"
#include "value/value_write.h"

#define VALUE_MAX 9u   /* maximum bytes of a count, an int or a string header */
#define WRITE_VALUES 7u

static bool list_begin(uint32_t count, size_t more, vel_buffer *out) {
    if (!container_begin(out) || buffer_reserve(out, VALUE_MAX + more)) return false;
    out->size = (size_t)(varint_write(out->data + out->size, count) - out->data);
    return true;
}

bool write_codec_begin(uint32_t count, vel_buffer *out) { return list_begin(count, 0, out); }

bool write_codec_end(vel_buffer *out) { return container_end(true, 0, out); }

bool write_codec_add(const uint8_t *record, const vel_names *names, const vel_buffer *node,
                     vel_buffer *out) {
    size_t begin = out->size;
    vel_record r;
    record_read(record, &r);
    if (!list_begin(WRITE_VALUES, WRITE_VALUES * VALUE_MAX + r.id_size + node->size, out))
        return false;
    uint8_t *to = out->data + out->size;
    *to = TAG_UTF8_32;
    store_u32(to + 1, r.id_size);
    to += 5;
    to = int_write((uint8_t *)memcpy(to, r.id, r.id_size) + r.id_size, r.modified);
    to = int_write((uint8_t *)memcpy(to, node->data, node->size) + node->size, (int64_t)r.version);
    to = int_write(int_write(to, r.created), r.expiry);
    out->size = (size_t)(to - out->data);
    return body_to_inline(r.body, r.body_size, names, out) && container_end(true, begin, out);
}

/* Parse the value at *at and advance past it. Returns false if there is no value of that kind. */
VEL_INLINE bool next_is(value_kind kind, const uint8_t **at, const uint8_t *end, value_parts *out) {
    const uint8_t *next = value_skip(*at, end);
    if (!next || (*out = parts_read(*at)).kind != kind) return false;
    *at = next;
    return true;
}

bool write_codec_read(const uint8_t *write, size_t size, vel_remote_write *out) {
    const uint8_t *at = write, *end = write + size;
    value_parts list, id, clock, node, version, created, expiry, fields;
    uint32_t count;
    if (!next_is(KIND_LIST, &at, end, &list) || at != end ||
        !(at = varint_read(list.data, end, &count)) || count != WRITE_VALUES ||
        !next_is(KIND_STRING, &at, end, &id) || !next_is(KIND_INT, &at, end, &clock) ||
        !next_is(KIND_STRING, &at, end, &node) || !next_is(KIND_INT, &at, end, &version) ||
        !next_is(KIND_INT, &at, end, &created) || !next_is(KIND_INT, &at, end, &expiry))
        return false;
    *out = (vel_remote_write){id.data, node.data, at, id.size, node.size, (size_t)(end - at),
                              clock.number, version.number, created.number, expiry.number};
    if (next_is(KIND_NULL, &at, end, &fields)) out->fields_size = 0;
    else if (!next_is(KIND_OBJECT, &at, end, &fields)) return false;
    return at == end;
}
