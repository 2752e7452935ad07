/* projection.c: see projection.h. */
#include "value/projection.h"

#include "value/value_inline.h"
#include "value/value_parts.h"

#define VARINT_MAX 5u  /* bytes */

typedef struct {
    const vel_projection *p;
    vel_buffer *out;
} copy;

VEL_INLINE vel_status add_bytes(vel_buffer *out, const uint8_t *from, const uint8_t *to) {
    size_t size = (size_t)(to - from);
    if (buffer_reserve(out, size)) return VEL_E_NOMEM;
    memcpy(out->data + out->size, from, size);
    out->size += size;
    return VEL_OK;
}

/* Reserve one byte for a count of fields or items, which count_end writes at offset *at. */
VEL_INLINE vel_status count_begin(vel_buffer *out, size_t *at) {
    if (buffer_reserve(out, 1)) return VEL_E_NOMEM;
    *at = out->size++;
    return VEL_OK;
}

static vel_status count_end(vel_buffer *out, size_t at, uint32_t count) {
    uint8_t bytes[VARINT_MAX];
    size_t more = (size_t)(varint_write(bytes, count) - bytes) - 1;
    if (more) {
        if (buffer_reserve(out, more)) return VEL_E_NOMEM;
        memmove(out->data + at + 1 + more, out->data + at + 1, out->size - at - 1);
        out->size += more;
        memcpy(out->data + at + 1, bytes + 1, more);
    }
    out->data[at] = bytes[0];
    return VEL_OK;
}

/* A name is published before any record that uses it, so resolve after the record was found. */
static void resolve(const vel_projection *p, projection_node *children, uint32_t count) {
    for (projection_node *child = children; child < children + count; child++)
        names_resolve(p->names, child->name, child->size, &child->number);
}

VEL_INLINE bool is_named(const vel_field *f, const projection_node *node) {
    if (f->number) return f->number == atomic_get_relaxed(&node->number);
    return f->name_size == node->size && memcmp(f->name, node->name, node->size) == 0;
}

VEL_INLINE bool is_container(uint8_t tag) { return tag >= TAG_LIST8 && tag <= TAG_OBJECT32; }

static vel_status add_container(const copy *c, const projection_node *node, const uint8_t *value,
                                int depth);

/* Append what `node` leaves of the field or list item [start, end), and count it. */
static vel_status add_part(const copy *c, const projection_node *node, const uint8_t *start,
                           const uint8_t *value, const uint8_t *end, int depth, uint32_t *count) {
    bool excludes = c->p->kind == PROJECTION_EXCLUDE;
    bool is_list = *value == TAG_LIST8 || *value == TAG_LIST32;
    if (node->sliced ? is_list : node->count && is_container(*value)) {
        ++*count;
        vel_status status = add_bytes(c->out, start, value);
        return status ? status : add_container(c, node, value, depth + 1);
    }
    if (!node->sliced && excludes != (node->count > 0)) return VEL_OK;
    ++*count;
    return add_bytes(c->out, start, end);
}

static vel_status add_in_listed_order(const copy *c, const projection_node *node, vel_fields all,
                                      int depth, uint32_t *count) {
    const projection_node *children = c->p->nodes + node->first;
    for (const projection_node *child = children; child < children + node->count; child++) {
        vel_fields it = all;
        vel_field f;
        vel_status status;
        const uint8_t *start = it.at;
        while (!(status = fields_next(&it, &f)) && !is_named(&f, child)) start = it.at;
        if (!status) status = add_part(c, child, start, f.value, f.next, depth, count);
        if (status && status != VEL_END) return status;
    }
    return VEL_OK;
}

static vel_status add_in_stored_order(const copy *c, const projection_node *node, vel_fields it,
                                      int depth, uint32_t *count) {
    const projection_node *children = c->p->nodes + node->first, *end = children + node->count;
    vel_field f;
    vel_status status;
    for (const uint8_t *start = it.at; !(status = fields_next(&it, &f)); start = it.at) {
        const projection_node *child = children;
        while (child < end && !is_named(&f, child)) child++;
        if (child < end) {
            status = add_part(c, child, start, f.value, f.next, depth, count);
        } else if (c->p->kind == PROJECTION_EXCLUDE) {
            ++*count;
            status = add_bytes(c->out, start, f.next);
        }
        if (status) return status;
    }
    return status == VEL_END ? VEL_OK : status;
}

static vel_status add_fields(const copy *c, const projection_node *node, const uint8_t *body,
                             size_t size, int depth) {
    vel_fields it;
    size_t at;
    uint32_t count = 0;
    vel_status status = fields_begin(&it, body, size);
    if (status || (status = count_begin(c->out, &at))) return status;
    resolve(c->p, c->p->nodes + node->first, node->count);
    status = c->p->kind == PROJECTION_LISTED ? add_in_listed_order(c, node, it, depth, &count)
                                             : add_in_stored_order(c, node, it, depth, &count);
    return status ? status : count_end(c->out, at, count);
}

static vel_status add_items(const copy *c, const projection_node *node, const uint8_t *item,
                            size_t size, int depth) {
    const uint8_t *end = item + size, *next;
    uint32_t left, count = 0;
    size_t at;
    if (!(item = varint_read(item, end, &left))) return VEL_E_CORRUPT;
    vel_status status = count_begin(c->out, &at);
    if (status) return status;
    for (; left && !status; left--, item = next) {
        if (!(next = value_skip(item, end))) return VEL_E_CORRUPT;
        status = add_part(c, node, item, item, next, depth, &count);
    }
    return status ? status : count_end(c->out, at, count);
}

static vel_status add_slice(const copy *c, const projection_node *node, const uint8_t *item,
                            size_t size) {
    const uint8_t *end = item + size, *first;
    uint32_t left, count = 0;
    size_t at;
    if (!(item = varint_read(item, end, &left))) return VEL_E_CORRUPT;
    for (int64_t skip = node->skip < 0 ? left + node->skip : node->skip; skip > 0 && left;
         skip--, left--)
        if (!(item = value_skip(item, end))) return VEL_E_CORRUPT;
    for (first = item; count < left && count < node->most; count++)
        if (!(item = value_skip(item, end))) return VEL_E_CORRUPT;
    if (count_begin(c->out, &at) || add_bytes(c->out, first, item)) return VEL_E_NOMEM;
    return count_end(c->out, at, count);
}

/* Requires: value_skip has accepted the value. */
static vel_status add_container(const copy *c, const projection_node *node, const uint8_t *value,
                                int depth) {
    value_parts inside = parts_read(value);
    bool list = inside.kind == KIND_LIST;
    size_t at = c->out->size;
    if (depth > VALUE_DEPTH_MAX) return VEL_E_CORRUPT;
    if (!container_begin(c->out)) return VEL_E_NOMEM;
    vel_status status =
        node->sliced ? add_slice(c, node, inside.data, inside.size)
                     : (list ? add_items : add_fields)(c, node, inside.data, inside.size, depth);
    if (status) return status;
    return container_end(list, at, c->out) ? VEL_OK : VEL_E_CORRUPT;
}

/* Set the size of the record that begins at offset `at` and ends the buffer, and pad it. */
static vel_status record_end(vel_buffer *out, size_t at) {
    size_t size = out->size - at;
    if (buffer_reserve(out, vel_align8(size) - size)) return VEL_E_NOMEM;
    store_u32(out->data + at, (uint32_t)size);
    out->size = at + vel_align8(size);
    return VEL_OK;
}

vel_status projection_append(const vel_projection *p, const uint8_t *record, vel_buffer *out) {
    vel_record r;
    size_t at = out->size;
    record_read(record, &r);
    vel_status status = add_bytes(out, record, r.body);
    if (!status) status = add_fields(&(copy){p, out}, p->nodes, r.body, r.body_size, 0);
    if (!status) status = record_end(out, at);
    if (status) out->size = at;
    return status;
}

vel_status record_append_header(vel_buffer *out, const uint8_t *record) {
    projection_node root = {0};
    return projection_append(&(vel_projection){PROJECTION_LISTED, &root, NULL}, record, out);
}
