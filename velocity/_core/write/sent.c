/* sent.c: see sent.h. */
#include "write/sent.h"

#include "value/record.h"
#include "value/value_spelled.h"
#include "value/value_write.h"

#define LIST_HEAD 5u   /* bytes of a list's tag and size */
#define VALUE_MAX 9u   /* bytes of a count, an int, or the head of a string */
#define WRITE_VALUES 7u

static bool list_begin(uint32_t count, size_t more, vel_buffer *out) {
    if (buffer_reserve(out, LIST_HEAD + VALUE_MAX + more)) return false;
    out->data[out->size] = TAG_LIST32;
    out->size = (size_t)(varint_write(out->data + out->size + LIST_HEAD, count) - out->data);
    return true;
}

static bool list_end(size_t begin, vel_buffer *out) {
    size_t size = out->size - begin - LIST_HEAD;
    store_u32(out->data + begin + 1, (uint32_t)size);
    return size <= UINT32_MAX;
}

bool sent_begin(uint32_t count, vel_buffer *out) { return list_begin(count, 0, out); }

bool sent_end(vel_buffer *out) { return list_end(0, out); }

bool sent_add(const uint8_t *record, const vel_names *names, const vel_buffer *node,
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
    return spelled_of_body(r.body, r.body_size, names, out) && list_end(begin, out);
}
