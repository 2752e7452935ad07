/* nested_column.c: see nested_column.h. */
#include "eval/nested_column.h"

#include "base/limits.h"

#define DECLINED VEL_NOT_FOUND
#define EXACT_INT_MAX ((int64_t)1 << 53)
#define ARROW_DIGITS 38
#define ARROW_LIMIT (DECIMAL_LIMIT * 10000)  /* 10^ARROW_DIGITS */
#define MINUTE_US 60000000

void nested_close(nested_node *n) {
    for (uint32_t i = 0; i < n->child_count; i++) nested_close(&n->children[i]);
    free(n->children);
    buffer_free(&n->valid);
    buffer_free(&n->values);
    buffer_free(&n->text);
}

VEL_INLINE vel_status append(vel_buffer *b, const void *data, size_t size) {
    if (buffer_reserve(b, size)) return VEL_E_NOMEM;
    if (size) memcpy(b->data + b->size, data, size);
    b->size += size;
    return VEL_OK;
}

static vel_status append_zeros(vel_buffer *b, size_t size) {
    if (buffer_reserve(b, size)) return VEL_E_NOMEM;
    if (size) memset(b->data + b->size, 0, size);
    b->size += size;
    return VEL_OK;
}

VEL_INLINE vel_status append_offset(nested_node *n, size_t offset) {
    int32_t narrow = (int32_t)offset;
    return offset < INT32_MAX ? append(&n->values, &narrow, sizeof narrow) : DECLINED;
}

static bool has_offsets(value_kind kind) {
    return kind == KIND_STRING || kind == KIND_BYTES || kind == KIND_LIST;
}

/* Append nulls until the node has `count` values. Nulls are written only when a later value or the
 * end requires it, so an object need not visit the fields that it lacks. */
static vel_status pad(nested_node *n, size_t count) {
    size_t more = count - n->count;
    n->count = count;
    if (n->kind == KIND_NULL) return VEL_OK;
    vel_status status = append_zeros(&n->valid, more);
    if (status || n->kind == KIND_OBJECT) return status;
    size_t width = n->kind == KIND_BOOL ? 1 : n->kind == KIND_DECIMAL ? 16 : 8;
    if (!has_offsets(n->kind)) return append_zeros(&n->values, width * more);
    size_t offset = load_u32(n->values.data + n->values.size - 4);
    while (!status && more--) status = append_offset(n, offset);
    return status;
}

static nested_node *add_child(nested_node *n) {
    if (array_reserve(n->children, n->child_count, n->child_capacity, 1, 1)) return NULL;
    return memset(&n->children[n->child_count++], 0, sizeof *n);
}

static bool is_naive(value_kind kind) { return kind == KIND_DATE || kind == KIND_NAIVE_TIME; }

/* Prepare a node for a value of another kind than it has. */
static vel_status change_kind(nested_node *n, value_kind kind) {
    if (n->kind == KIND_NULL) {
        n->kind = kind;
        if (kind == KIND_LIST && !add_child(n)) return VEL_E_NOMEM;
        return has_offsets(kind) ? append_offset(n, 0) : VEL_OK;
    }
    if (is_naive(n->kind) && is_naive(kind)) {
        n->kind = KIND_NAIVE_TIME;
        return VEL_OK;
    }
    if (n->kind == KIND_FLOAT && kind == KIND_INT) return VEL_OK;
    if (n->kind != KIND_INT || kind != KIND_FLOAT || n->large_int) return DECLINED;
    for (size_t at = 0; at < n->values.size; at += 8) {
        double real = (double)load_i64(n->values.data + at);
        memcpy(n->values.data + at, &real, 8);
    }
    n->kind = KIND_FLOAT;
    return VEL_OK;
}

static vel_status add_int(nested_node *n, int64_t number) {
    n->large_int |= number > EXACT_INT_MAX || number < -EXACT_INT_MAX;
    if (n->kind == KIND_INT) return append(&n->values, &number, 8);
    double real = (double)number;
    return n->large_int ? DECLINED : append(&n->values, &real, 8);
}

static vel_status add_time(nested_node *n, const uint8_t *value, bool is_first) {
    int64_t east_us = *value == TAG_TIME_TZ ? load_i64(value + 9) : 0;
    if (east_us % MINUTE_US || !time_valid(load_i64(value + 1), east_us)) return DECLINED;
    if (is_first) n->east_us = east_us;
    return append(&n->values, value + 1, 8);
}

/* Append zeros to a coefficient. Returns false if it would exceed ARROW_DIGITS. */
static bool scale_up(__int128 *coefficient, int zeros) {
    for (; zeros; zeros--) {
        if (*coefficient <= -ARROW_LIMIT / 10 || *coefficient >= ARROW_LIMIT / 10) return false;
        *coefficient *= 10;
    }
    return true;
}

static vel_status add_decimal(nested_node *n, vel_decimal d) {
    if (!decimal_valid(d) || -d.exponent > ARROW_DIGITS) return DECLINED;
    if (-d.exponent > n->scale) {
        __int128 earlier;
        for (size_t at = 0; at < n->values.size; at += sizeof earlier) {
            memcpy(&earlier, n->values.data + at, sizeof earlier);
            if (!scale_up(&earlier, -d.exponent - n->scale)) return DECLINED;
            memcpy(n->values.data + at, &earlier, sizeof earlier);
        }
        n->scale = -d.exponent;
    }
    if (!scale_up(&d.coefficient, n->scale + d.exponent)) return DECLINED;
    return append(&n->values, &d.coefficient, sizeof d.coefficient);
}

static vel_status add_text(nested_node *n, const value_parts *x) {
    if (x->kind == KIND_STRING && !utf8_valid(x->data, x->size)) return DECLINED;
    vel_status status = append_offset(n, n->text.size + x->size);
    return status ? status : append(&n->text, x->data, x->size);
}

static vel_status add_value(nested_node *n, size_t index, const uint8_t *value,
                            const vel_names *names, int depth);

static vel_status add_items(nested_node *n, const value_parts *x, const vel_names *names,
                            int depth) {
    uint32_t count;
    const uint8_t *end = x->data + x->size, *at = varint_read(x->data, end, &count), *next;
    if (!at) return DECLINED;
    size_t from = load_u32(n->values.data + n->values.size - 4);
    vel_status status = append_offset(n, from + count);
    for (uint32_t i = 0; !status && i < count; i++, at = next) {
        if (!(next = value_skip(at, end))) return DECLINED;
        status = add_value(n->children, from + i, at, names, depth);
    }
    return status;
}

/* Find or add the child for a field. The search starts at *i, which receives the child's index. A
 * read-only process may see one name both inline and by number. */
static vel_status find_field(nested_node *n, vel_field field, const vel_names *names, uint32_t *i) {
    if (field.number > names_count(names)) return DECLINED;
    if (field.number) field.name = names_bytes(names, field.number, &field.name_size);
    for (uint32_t left = n->child_count; left; left--, ++*i) {
        if (*i >= n->child_count) *i = 0;
        const nested_node *child = &n->children[*i];
        if (child->number && field.number) {
            if (child->number == field.number) return VEL_OK;
        } else if (!bytes_order(child->name, child->name_size, field.name, field.name_size)) {
            return VEL_OK;
        }
    }
    if (n->child_count == NESTED_FIELDS_MAX) return DECLINED;
    *i = n->child_count;
    nested_node *child = add_child(n);
    if (!child) return VEL_E_NOMEM;
    *child = (nested_node){.name = field.name, .name_size = field.name_size,
                           .number = field.number};
    return VEL_OK;
}

static vel_status add_fields(nested_node *n, size_t index, const value_parts *x,
                             const vel_names *names, int depth) {
    vel_fields it;
    vel_field field;
    if (fields_begin(&it, x->data, x->size)) return DECLINED;
    for (uint32_t i = 0; it.left; i++) {
        if (fields_next(&it, &field)) return DECLINED;
        bool expected = i < n->child_count && field.number && n->children[i].number == field.number;
        vel_status status = expected ? VEL_OK : find_field(n, field, names, &i);
        if (!status) status = add_value(&n->children[i], index, field.value, names, depth);
        if (status) return status;
    }
    return VEL_OK;
}

/* Store value number `index` of a node. Requires: value_skip has accepted the value. */
static vel_status add_value(nested_node *n, size_t index, const uint8_t *value,
                            const vel_names *names, int depth) {
    value_parts x = parts_read(value);
    bool is_first = n->kind == KIND_NULL;
    if (x.kind == KIND_NULL) return VEL_OK;
    if (index < n->count || depth > VALUE_DEPTH_MAX) return DECLINED;
    vel_status status = x.kind == n->kind ? VEL_OK : change_kind(n, x.kind);
    if (!status && n->count < index) status = pad(n, index);
    if (!status) status = append(&n->valid, "\1", 1);
    if (status) return status;
    n->count++;
    switch (x.kind) {
    case KIND_BOOL: return append(&n->values, &(uint8_t){(uint8_t)x.number}, 1);
    case KIND_INT: return add_int(n, x.number);
    case KIND_FLOAT: return append(&n->values, &x.real, 8);
    case KIND_TIME: return add_time(n, value, is_first);
    case KIND_DATE: case KIND_NAIVE_TIME:
        return time_valid(x.number, 0) ? append(&n->values, &x.number, 8) : DECLINED;
    case KIND_DECIMAL: return add_decimal(n, decimal_read(value));
    case KIND_LIST: return add_items(n, &x, names, depth + 1);
    case KIND_OBJECT: return add_fields(n, index, &x, names, depth + 1);
    default: return add_text(n, &x);
    }
}

/* Pad a node to `count` values, and its descendants to match. */
static vel_status finish(nested_node *n, size_t count) {
    vel_status status = pad(n, count);
    if (!status && n->kind == KIND_LIST) count = load_u32(n->values.data + n->values.size - 4);
    for (uint32_t i = 0; !status && i < n->child_count; i++)
        status = finish(&n->children[i], count);
    return status;
}

vel_status nested_build(const vel_column *c, const vel_names *names, nested_node *root) {
    vel_status status = VEL_OK;
    int64_t at = 0;
    vel_growth growth = {0};
    for (size_t row = 0; !status && row < c->types.size; row++) {
        if (c->types.data[row] != COLUMN_OTHER) continue;
        const uint8_t *value = c->text.data + at;
        at = load_i64(c->values.data + sizeof at * (row + 1));
        /* A duplicate field in a malformed body leaves text that belongs to no row. */
        if (value_skip(value, c->text.data + at) != c->text.data + at) return DECLINED;
        status = add_value(root, row, value, names, 0);
        if (!status) status = limits_fit_growth(&growth);
    }
    return status ? status : finish(root, c->types.size);
}
