/* edit_apply.c: body_edit. See edit.h.
 *
 * The body is copied once and then edited in place. An edit descends along its path, splices the
 * bytes at its end, and corrects the size of each container on the way back. Positions are offsets
 * in the buffer, which may move. The result has the bytes that the encoder would produce. */
#include "value/edit.h"
#include "value/value_depth.h"
#include "value/value_order.h"
#include "value/value_write.h"

#define DECLINED VEL_MISMATCH
#define PADDING_MAX 1024u         /* nulls before a position beyond the end of a list */
#define POSITION_DIGITS_MAX 9
#define NO_POSITION UINT32_MAX
/* Set operators compare each element with each argument. Beyond this many bytes per program, the
 * general path is faster, because it hashes them. */
#define COMPARED_MAX ((uint64_t)2 * BODY_SIZE_MAX)

typedef struct {
    vel_buffer *out;
    vel_names *names;
    int64_t now;
    uint64_t compared;                   /* bytes, as for COMPARED_MAX */
    edit_operator op;                    /* of the current edit, as are the following */
    const uint8_t *path_end, *argument, *argument_end;
} editor;

/* The inside of a list or an object: a count at `head`, then the entries from `first` to `end`. */
typedef struct {
    size_t head, first, end;
    uint32_t count;
    bool list;
} contents;

/* A field or an element: it starts at `entry`, and its value lies from `value` to `next`. */
typedef struct { size_t entry, value, next; } slot;

/* A component of a path. */
typedef struct {
    const uint8_t *name;
    uint32_t size;
    const uint8_t *rest;                 /* the following components; NULL: none */
} component;

/* --- splicing --------------------------------------------------------------------------------- */

/* Replace the bytes from `from` to `to` with `size` uninitialized bytes. */
VEL_INLINE vel_status resize(editor *x, size_t from, size_t to, size_t size) {
    vel_buffer *out = x->out;
    if (size == to - from) return VEL_OK;
    if (buffer_reserve(out, size)) return VEL_E_NOMEM;
    memmove(out->data + from + size, out->data + to, out->size - to);
    out->size = out->size - (to - from) + size;
    return VEL_OK;
}

static vel_status splice(editor *x, size_t from, size_t to, const uint8_t *p, const uint8_t *end) {
    vel_status status = resize(x, from, to, (size_t)(end - p));
    if (!status) bytes_copy(x->out->data + from, p, (size_t)(end - p));
    return status;
}

static bool contents_read(const editor *x, size_t head, size_t end, bool list, contents *c) {
    const uint8_t *data = x->out->data;
    const uint8_t *first = varint_read(data + head, data + end, &c->count);
    if (!first) return false;
    *c = (contents){head, (size_t)(first - data), end, c->count, list};
    return c->count <= end - c->first;
}

/* Replace the entries from `from` to `to` with `size` uninitialized bytes, so that `count` entries
 * result. *at is the offset of those bytes. */
static vel_status resize_entries(editor *x, contents *c, size_t from, size_t to, size_t size,
                                 uint32_t count, size_t *at) {
    uint8_t varint[5], *varint_end = varint_write(varint, count);
    size_t first = c->head + (size_t)(varint_end - varint), before = x->out->size;
    vel_status status = resize(x, from, to, size);
    if (!status) status = splice(x, c->head, c->first, varint, varint_end);
    *at = from - c->first + first;
    *c = (contents){c->head, first, c->end + x->out->size - before, count, c->list};
    return status;
}

static vel_status remove_entries(editor *x, contents *c, size_t from, size_t to, uint32_t count) {
    size_t at;
    return resize_entries(x, c, from, to, 0, c->count - count, &at);
}

/* --- list operators --------------------------------------------------------------------------- */

/* Find the offset of an element, or of the list's end. Requires: position <= c->count. */
static bool element_at(const editor *x, const contents *c, uint32_t position, size_t *at) {
    const uint8_t *data = x->out->data, *p = data + c->first;
    if (position == c->count) p = data + c->end;
    else while (p && position--) p = value_skip(p, data + c->end);
    *at = p ? (size_t)(p - data) : 0;
    return p != NULL;
}

/* A position as in a slice: a negative one counts from the end. */
static uint32_t clamped(int64_t position, uint32_t count) {
    if (position < 0) return position < -(int64_t)count ? 0 : (uint32_t)(count + position);
    return position > count ? count : (uint32_t)position;
}

static vel_status insert(editor *x, contents *c, size_t at, const uint8_t *p, const uint8_t *end,
                         uint32_t count) {
    vel_status status = resize_entries(x, c, at, at, (size_t)(end - p), c->count + count, &at);
    if (!status) bytes_copy(x->out->data + at, p, (size_t)(end - p));
    return status;
}

/* Keep the elements before `position`, or with `tail` those from it on. */
static vel_status cut(editor *x, contents *c, uint32_t position, bool tail) {
    size_t at;
    if (!element_at(x, c, position, &at)) return DECLINED;
    return tail ? remove_entries(x, c, c->first, at, position)
                : remove_entries(x, c, at, c->end, c->count - position);
}

static vel_status push(editor *x, contents *c, const edit_elements *given) {
    size_t at;
    if (!element_at(x, c, clamped(given->position, c->count), &at)) return DECLINED;
    vel_status status = insert(x, c, at, given->at, given->end, given->count);
    if (status || given->slice >= c->count) return status;
    return cut(x, c, clamped(given->slice, c->count), given->slice < 0);
}

/* Whether one of the values from p to `end` equals the given one. */
static bool contains(const uint8_t *p, const uint8_t *end, const uint8_t *value,
                     const uint8_t *value_end) {
    for (const uint8_t *next; (next = value_skip(p, end)); p = next)
        if (value_equal(p, next, value, value_end)) return true;
    return false;
}

static vel_status add_to_set(editor *x, contents *c, const edit_elements *given) {
    vel_status status = VEL_OK;
    const uint8_t *next;
    for (const uint8_t *p = given->at; !status && (next = value_skip(p, given->end)); p = next)
        if (!contains(x->out->data + c->first, x->out->data + c->end, p, next))
            status = insert(x, c, c->end, p, next, 1);
    return status;
}

static vel_status pull(editor *x, contents *c, const edit_elements *given) {
    uint8_t *data = x->out->data, *kept = data + c->first;
    const uint8_t *p = kept, *next;
    uint32_t removed = 0;
    for (uint32_t i = 0; i < c->count; i++, p = next) {
        if (!(next = value_skip(p, data + c->end))) return DECLINED;
        if (contains(given->at, given->end, p, next)) {
            removed++;
            continue;
        }
        if (removed) memmove(kept, p, (size_t)(next - p));
        kept += next - p;
    }
    return remove_entries(x, c, (size_t)(kept - data), c->end, removed);
}

static vel_status edit_list(editor *x, contents *c) {
    edit_elements given;
    if (x->op == EDIT_POP) {
        bool first = parts_read(x->argument).number < 0;
        return cut(x, c, clamped(first ? 1 : -1, c->count), first);
    }
    if (!edit_elements_read(x->op, x->argument, x->argument_end, &given)) return DECLINED;
    if (x->op == EDIT_PUSH) return push(x, c, &given);
    x->compared += (uint64_t)given.count * (c->end - c->first + (size_t)(given.end - given.at));
    if (x->compared > COMPARED_MAX) return DECLINED;
    return x->op == EDIT_ADD_TO_SET ? add_to_set(x, c, &given) : pull(x, c, &given);
}

/* --- field operators -------------------------------------------------------------------------- */

static uint8_t *float_write(uint8_t *p, double v) {
    *p = TAG_F64;
    store_f64(p + 1, v);
    return p + 9;
}

static double as_float(const value_parts *v) {
    return v->kind == KIND_INT ? (double)v->number : v->real;
}

/* Write the result of $inc or $mul. Returns the byte after it, or NULL to decline. */
static uint8_t *calculate(const editor *x, const uint8_t *stored, uint8_t *to) {
    value_parts a = parts_read(stored), b = parts_read(x->argument);
    bool adds = x->op == EDIT_INC;
    int64_t result;
    if (vel_unlikely(a.kind == KIND_DECIMAL || b.kind == KIND_DECIMAL)) {
        vel_decimal d, operand;
        bool computed = parts_decimal(&a, &d) && parts_decimal(&b, &operand) &&
                        (adds ? decimal_add : decimal_multiply)(d, operand, &d);
        return computed ? decimal_write(to, d) : NULL;
    }
    if (a.kind != KIND_INT && a.kind != KIND_FLOAT) return NULL;
    if (a.kind == KIND_FLOAT || b.kind == KIND_FLOAT)
        return float_write(to, adds ? as_float(&a) + as_float(&b) : as_float(&a) * as_float(&b));
    bool overflows = adds ? ckd_add(&result, a.number, b.number)
                          : ckd_mul(&result, a.number, b.number);
    return overflows ? NULL : int_write(to, result);
}

static int64_t change_bits(const editor *x, int64_t old) {
    uint32_t count;
    const uint8_t *masks = varint_read(parts_read(x->argument).data, x->argument_end, &count);
    return (old & parts_read(masks).number) ^ parts_read(value_skip(masks, x->argument_end)).number;
}

/* Apply an operator that assigns a value. `created`: the slot holds only a placeholder. */
static vel_status assign(editor *x, const slot *s, bool created) {
    const uint8_t *data = x->out->data;
    uint8_t result[DECIMAL_SIZE_MAX], *end = result;
    if (x->op == EDIT_CURRENT_DATE) {
        *end = TAG_TIME;
        store_i64(end + 1, x->now / 1000 - (x->now % 1000 < 0));
        end += 9;
    } else if (x->op == EDIT_UNSET) {
        *end++ = TAG_NULL;  /* a list keeps its length */
    } else if (x->op == EDIT_BIT) {
        value_parts old = parts_read(data + s->value);
        if (!created && old.kind != KIND_INT) return DECLINED;
        end = int_write(end, change_bits(x, created ? 0 : old.number));
    } else if (x->op == EDIT_MUL && created) {
        end = *x->argument == TAG_F64 ? float_write(end, 0) : int_write(end, 0);
        if (tag_is_decimal(*x->argument))
            end = decimal_write(result, (vel_decimal){0, decimal_read(x->argument).exponent});
    } else if ((x->op == EDIT_INC || x->op == EDIT_MUL) && !created) {
        if (!(end = calculate(x, data + s->value, end))) return DECLINED;
    } else if ((x->op == EDIT_MIN || x->op == EDIT_MAX) && !created) {
        int order =
            value_order(x->names, x->argument, x->argument_end, data + s->value, data + s->next);
        if (x->op == EDIT_MIN ? order >= 0 : order <= 0) return VEL_OK;
    }
    return end == result ? splice(x, s->value, s->next, x->argument, x->argument_end)
                         : splice(x, s->value, s->next, result, end);
}

/* --- paths ------------------------------------------------------------------------------------ */

VEL_INLINE bool edits_list(edit_operator op) { return op >= EDIT_PUSH && op <= EDIT_POP; }
/* Whether an operator does nothing if its path is missing. */
VEL_INLINE bool only_removes(edit_operator op) {
    return op == EDIT_UNSET || (op >= EDIT_PULL && op <= EDIT_POP);
}

static component component_read(const editor *x, const uint8_t *name) {
    const uint8_t *p = name;
    while (p < x->path_end && *p != '.') p++;
    return (component){name, (uint32_t)(p - name), p < x->path_end ? p + 1 : NULL};
}

static uint32_t position_of(const component *part) {
    uint32_t position = 0;
    if (part->size > POSITION_DIGITS_MAX || (part->size > 1 && part->name[0] == '0'))
        return NO_POSITION;
    for (uint32_t i = 0; i < part->size; i++) {
        if (part->name[i] < '0' || part->name[i] > '9') return NO_POSITION;
        position = position * 10 + (uint32_t)(part->name[i] - '0');
    }
    return position;
}

/* Both return VEL_OK, VEL_NOT_FOUND or DECLINED. */
static vel_status find_element(const editor *x, const contents *c, uint32_t position, slot *s) {
    const uint8_t *data = x->out->data, *next;
    if (position >= c->count) return VEL_NOT_FOUND;
    if (!element_at(x, c, position, &s->value)) return DECLINED;
    if (!(next = value_skip(data + s->value, data + c->end))) return DECLINED;
    *s = (slot){s->value, s->value, (size_t)(next - data)};
    return VEL_OK;
}

static vel_status find_field(const editor *x, const contents *c, const component *part, slot *s) {
    const uint8_t *data = x->out->data, *p = data + c->first, *end = data + c->end;
    vel_field f, sought = {.number = names_find(x->names, part->name, part->size),
                           .name = part->name, .name_size = part->size};
    for (; p < end; p = f.next) {
        if (!field_read(p, end, &f)) return DECLINED;
        if (!field_same_name(&f, &sought)) continue;
        *s = (slot){(size_t)(p - data), (size_t)(f.value - data), (size_t)(f.next - data)};
        return VEL_OK;
    }
    return VEL_NOT_FOUND;
}

/* Append the entry of a missing component. Its value is an empty list if a list operator applies to
 * it, and otherwise an empty object. */
static vel_status create(editor *x, contents *c, const component *part, slot *s) {
    uint8_t name[10], *name_end = name;
    uint32_t padding = 0, number = 0, inline_size = 0;
    if (c->list) {
        if ((padding = position_of(part) - c->count) > PADDING_MAX) return DECLINED;
    } else {
        if (names_add(x->names, part->name, part->size, &number)) return VEL_E_NOMEM;
        name_end = varint_write(name, number);
        if (!number) name_end = varint_write(name_end, inline_size = part->size);
    }
    size_t name_size = (size_t)(name_end - name), before = padding + name_size + inline_size, at;
    vel_status status =
        resize_entries(x, c, c->end, c->end, before + 3, c->count + padding + 1, &at);
    if (status) return status;
    uint8_t *p = x->out->data + at;
    memset(p, TAG_NULL, padding);
    memcpy(p + padding, name, name_size);
    memcpy(p + padding + name_size, part->name, inline_size);
    p[before] = !part->rest && edits_list(x->op) ? TAG_LIST8 : TAG_OBJECT8;
    p[before + 1] = 1;
    p[before + 2] = 0;
    *s = (slot){at + padding, at + before, at + before + 3};
    return VEL_OK;
}

static vel_status edit_path(editor *x, contents *c, const uint8_t *path);

/* Edit the container in a slot: at `path` inside it, or with NULL the list itself. */
static vel_status edit_container(editor *x, const slot *s, const uint8_t *path) {
    value_parts v = parts_read(x->out->data + s->value);
    bool list = v.kind == KIND_LIST;
    if (!list && (v.kind != KIND_OBJECT || !path)) return x->op == EDIT_UNSET ? VEL_OK : DECLINED;
    size_t inside = s->next - v.size, before = x->out->size;
    contents c;
    if (!contents_read(x, inside, s->next, list, &c)) return DECLINED;
    vel_status status = path ? edit_path(x, &c, path) : edit_list(x, &c);
    if (status || x->out->size == before) return status;
    size_t size = v.size + x->out->size - before;
    bool wide = size > UINT8_MAX;
    uint8_t head[5] = {list ? wide ? TAG_LIST32 : TAG_LIST8 : wide ? TAG_OBJECT32 : TAG_OBJECT8};
    store_u32(head + 1, (uint32_t)size);
    return splice(x, s->value, inside, head, head + (wide ? 5 : 2));
}

static vel_status edit_path(editor *x, contents *c, const uint8_t *path) {
    component part = component_read(x, path);
    uint32_t position = c->list ? position_of(&part) : 0;
    slot s;
    if (position == NO_POSITION) return x->op == EDIT_UNSET ? VEL_OK : DECLINED;
    vel_status status = c->list ? find_element(x, c, position, &s) : find_field(x, c, &part, &s);
    bool missing = status == VEL_NOT_FOUND;
    if (missing && only_removes(x->op)) return VEL_OK;
    if (missing) status = create(x, c, &part, &s);
    if (status) return status;
    if (part.rest || edits_list(x->op)) return edit_container(x, &s, part.rest);
    if (x->op == EDIT_UNSET && !c->list) return remove_entries(x, c, s.entry, s.next, 1);
    return assign(x, &s, missing);
}

/* Apply one edit to the body that begins at offset `start`. */
static vel_status edit_body(editor *x, size_t start, edit_operator op, const uint8_t *path,
                            const uint8_t *path_end) {
    contents c;
    x->op = op;
    x->path_end = path_end;
    return contents_read(x, start, x->out->size, false, &c) ? edit_path(x, &c, path) : DECLINED;
}

/* Find the field at a path, which must not pass through a list. Returns as find_field does, or
 * `through_scalar` if it passes through a scalar. */
static vel_status find_nested(editor *x, size_t start, const uint8_t *path, const uint8_t *path_end,
                              vel_status through_scalar, slot *s) {
    x->path_end = path_end;
    for (size_t end = x->out->size;; end = s->next) {
        contents c;
        component part = component_read(x, path);
        if (!contents_read(x, start, end, false, &c)) return DECLINED;
        vel_status status = find_field(x, &c, &part, s);
        if (status || !(path = part.rest)) return status;
        value_parts inner = parts_read(x->out->data + s->value);
        if (inner.kind != KIND_OBJECT) return inner.kind == KIND_LIST ? DECLINED : through_scalar;
        start = s->next - inner.size;
    }
}

/* The field goes last in its new object, even if it replaces another. */
static vel_status rename_field(editor *x, size_t start, const uint8_t *from,
                               const uint8_t *from_end) {
    value_parts target = parts_read(x->argument);
    const uint8_t *to = target.data, *to_end = to + target.size;
    size_t depth = 1;
    vel_buffer value;
    slot s;
    if (find_nested(x, start, to, to_end, VEL_NOT_FOUND, &s) == DECLINED) return DECLINED;
    vel_status status = find_nested(x, start, from, from_end, DECLINED, &s);
    if (status) return status == VEL_NOT_FOUND ? VEL_OK : status;
    for (const uint8_t *p = to; p < to_end; p++) depth += *p == '.';
    if (!value_nests_within(x->out->data + s.value, VALUE_DEPTH_MAX - depth)) return DECLINED;
    if (buffer_copy(&value, x->out->data + s.value, s.next - s.value)) return VEL_E_NOMEM;
    x->argument = value.data;
    x->argument_end = value.data + value.size;
    status = edit_body(x, start, EDIT_UNSET, from, from_end);
    if (!status) status = edit_body(x, start, EDIT_UNSET, to, to_end);
    if (!status) status = edit_body(x, start, EDIT_SET, to, to_end);
    buffer_free(&value);
    return status;
}

void edits_enable_on_insert(uint8_t *edits, size_t size) {
    vel_fields it;
    vel_field edit;
    if (fields_begin(&it, edits, size)) return;
    while (!fields_next(&it, &edit))
        if (edit.name[0] == EDIT_SET_ON_INSERT) edits[edit.name - edits] = EDIT_SET;
}

vel_status body_edit(const uint8_t *base, size_t base_size, const uint8_t *edits, size_t edits_size,
                     vel_names *names, int64_t now, vel_buffer *out) {
    editor x = {.out = out, .names = names, .now = now};
    size_t start = out->size;
    vel_fields it;
    vel_field edit;
    if (!base_size || fields_begin(&it, edits, edits_size)) return DECLINED;
    vel_status status = buffer_reserve(out, base_size);
    if (status) return status;
    memcpy(out->data + start, base, base_size);
    out->size += base_size;
    while (!status && !fields_next(&it, &edit)) {
        edit_operator op = edit.name[0];
        const uint8_t *path = edit.name + 1, *path_end = edit.name + edit.name_size;
        x.argument = edit.value;
        x.argument_end = edit.next;
        if (op == EDIT_RENAME) status = rename_field(&x, start, path, path_end);
        else if (op != EDIT_SET_ON_INSERT) status = edit_body(&x, start, op, path, path_end);
    }
    if (!status && out->size - start > BODY_SIZE_MAX) status = DECLINED;
    if (status) out->size = start;
    return status;
}
