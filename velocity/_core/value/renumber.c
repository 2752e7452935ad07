/* renumber.c: see renumber.h. */
#include "value/renumber.h"

#include "value/record.h"
#include "value/value_inline.h"

#define NAMES_FEW 64u     /* a dictionary of this size is always sent */
#define NAMES_MANY 1000u  /* a larger one never is: the receiver would not keep it for reuse */
#define NAME_COST 8u      /* bytes of records that take as long to renumber as a name to send */

bool renumbering_pays(const vel_names *names, size_t size) {
    uint32_t count = names_count(names);
    return count > NAMES_FEW && (count > NAMES_MANY || (size_t)count * NAME_COST > size);
}

/* `to`: as for body_renumber, or NULL for body_inline_late. */
static bool add_record(const uint8_t *record, const vel_names *from, vel_names *to,
                       vel_buffer *out) {
    size_t at = out->size, head = (size_t)(record_id(record) - record) + record_id_size(record);
    if (buffer_reserve(out, head)) return false;
    memcpy(out->data + at, record, head);
    out->size += head;
    const uint8_t *body = record + head;
    size_t body_size = record_size(record) - head;
    if (!(to ? body_renumber(body, body_size, from, to, out)
             : body_inline_late(body, body_size, from, out)))
        return false;
    size_t size = out->size - at, padding = vel_align8(size) - size;
    if (size - head > BODY_SIZE_MAX || buffer_reserve(out, padding)) return false;
    store_u32(out->data + at, (uint32_t)size);
    memset(out->data + out->size, 0, padding);
    out->size += padding;
    return true;
}

vel_names *records_renumber(const vel_names *names, const uint8_t *first, size_t size,
                            vel_buffer *out) {
    vel_names *own = names_new();
    for (size_t at = 0; own && at < size; at += vel_align8(record_size(first + at))) {
        if (add_record(first + at, names, own, out)) continue;
        names_free(own);
        return NULL;
    }
    return own;
}

bool record_inline_late(const uint8_t *record, const vel_names *names, vel_buffer *out) {
    return add_record(record, names, NULL, out);
}
