/* operator_containers.c: see operators.h. */
#include "eval/accumulator.h"
#include "eval/building.h"
#include "value/value_inline.h"

/* --- paths ------------------------------------------------------------------------------------ */

/* Follow a path through objects. Stops early at a list, with *part before the end. */
VEL_INLINE vel_cell descend(const vel_path *path, vel_cell c, uint32_t *part) {
    for (; *part < path->count && !cell_is_list(c); ++*part) {
        if (!cell_is_object(c)) {
            *part = path->count;
            return c.type == CELL_DECLINED ? c : cell_missing();
        }
        c = cell_field(c, &path->parts[*part]);
    }
    return c;
}

/* Build the list of the values that the rest of a path has in the objects of a list. */
static vel_cell build_mapped(vel_evaluator *x, const vel_path *path, vel_cell list, uint32_t from) {
    size_t at = build_begin(x);
    uint32_t count = 0;
    vel_cell item;
    for (cell_items it = cell_items_begin(list); !x->arena_full && cell_items_next(&it, &item);) {
        uint32_t part = from;
        if (!cell_is_object(item)) continue;
        item = descend(path, item, &part);
        if (item.type == CELL_MISSING) continue;
        if (part < path->count) build_mapped(x, path, item, part);
        else build_cell(x, item);
        count++;
    }
    return build_end(x, at, TAG_LIST32, count);
}

vel_cell operator_path(vel_evaluator *x, const program_step *s, vel_cell c, uint32_t from) {
    c = descend(&s->path, c, &from);
    if (vel_likely(from == s->path.count)) return c;
    return s->numbers[0] ? cell_declined() : build_mapped(x, &s->path, c, from);
}

/* --- lists and objects ------------------------------------------------------------------------ */

static vel_cell build_list(vel_evaluator *x, const program_step *s, size_t row) {
    size_t at = build_begin(x);
    for (uint32_t i = 0; i < s->count; i++) {
        vel_cell c = vector_get(evaluator_argument(x, s, i), row);
        if (c.type == CELL_DECLINED) return c;
        build_cell(x, c.type == CELL_MISSING ? cell_null() : c);
    }
    return build_end(x, at, TAG_LIST32, s->count);
}

static vel_cell build_object(vel_evaluator *x, const program_step *s, size_t row) {
    size_t at = build_begin(x);
    uint32_t count = 0, size = 0;
    const uint8_t *name = s->data, *next;
    for (uint32_t i = 0; i < s->count; i++, name = next) {
        vel_cell c = vector_get(evaluator_argument(x, s, i), row);
        next = varint_read(name + 1, s->data + s->size, &size);
        next += size;
        if (c.type == CELL_DECLINED) return c;
        if (c.type == CELL_MISSING) continue;
        build_bytes(x, name, (size_t)(next - name));
        build_cell(x, c);
        count++;
    }
    return build_end(x, at, TAG_OBJECT32, count);
}

static vel_cell contains(const vel_names *names, vel_cell sought, vel_cell list) {
    vel_cell item;
    if (sought.type == CELL_DECLINED || !cell_is_list(list)) return cell_declined();
    for (cell_items it = cell_items_begin(list); cell_items_next(&it, &item);)
        if (!cell_order(names, sought, item)) return cell_make(CELL_BOOL, 1);
    return cell_make(CELL_BOOL, 0);
}

static vel_cell element_at(vel_cell list, vel_cell position) {
    int64_t at;
    vel_cell item;
    if (list.type == CELL_DECLINED || position.type == CELL_DECLINED) return cell_declined();
    if (cell_is_nullish(list) || cell_is_nullish(position)) return cell_null();
    if (!cell_is_list(list) || !cell_integer(position, &at)) return cell_declined();
    cell_items it = cell_items_begin(list);
    if (at < 0) at += it.left;
    if (at < 0 || at >= it.left) return cell_missing();
    while (cell_items_next(&it, &item))
        if (!at--) return item;
    return cell_missing();
}

/* A value that is not a list counts as a list of that value. */
static vel_cell reduced(vel_evaluator *x, group_op op, vel_cell c) {
    vel_total total = {0};
    vel_cell best = cell_missing();
    cell_items it = {0};
    if (c.type == CELL_DECLINED) return c;
    bool is_total = op == GROUP_SUM || op == GROUP_AVERAGE, alone = !cell_is_list(c);
    if (!alone) it = cell_items_begin(c);
    for (; alone || cell_items_next(&it, &c); alone = false) {
        if (is_total) total_add(&total, c);
        else if (extreme_is_better(x->program->names, op, c, best)) best = c;
    }
    uint8_t *buffer = total.has_decimals ? arena_take(x, DECIMAL_SIZE_MAX) : NULL;
    if (is_total) return total_result(&total, op, buffer);
    return best.type == CELL_MISSING ? cell_null() : best;
}

/* --- filters and joins ------------------------------------------------------------------------ */

/* The filter has a dictionary of its own, so it can read only inline names. */
static vel_cell matches(vel_evaluator *x, const vel_filter *f, vel_cell c) {
    static const uint8_t head[] = {1, 0, 1, 'v'};  /* one field, whose name is inline */
    vel_buffer *body = &x->scratch[0], *converted = &x->scratch[1];
    body->size = converted->size = 0;
    if (c.type == CELL_DECLINED || names_count(f->names) || buffer_reserve(body, sizeof head))
        return cell_declined();
    memcpy(body->data, head, body->size = sizeof head);
    if (c.type == CELL_MISSING) *body->data = 0;
    else if (cell_append(c, body)) return cell_declined();
    value_parts fields = {.data = body->data, .size = c.type == CELL_MISSING ? 1 : body->size};
    if (cell_is_list(c) || cell_is_object(c)) {
        if (!body_to_inline(body->data, body->size, x->program->names, converted))
            return cell_declined();
        fields = parts_read(converted->data);
    }
    filter_result result = filter_try(f, fields.data, fields.size);
    return result == FILTER_MAYBE ? cell_declined() : cell_make(CELL_BOOL, result == FILTER_YES);
}

static vel_cell joined(vel_evaluator *x, const vel_join *join, vel_cell local) {
    vel_buffer *found = &x->scratch[1];
    size_t only;
    if (join_find_only(join, local, &only)) return join_list(join, only);
    if (local.type == CELL_DECLINED ||
        join_find(join, x->program->names, local, &x->scratch[0], found))
        return cell_declined();
    uint32_t count = (uint32_t)(found->size / sizeof(size_t));
    const size_t *matches = (const size_t *)(const void *)found->data;
    if (count == 1) return join_list(join, matches[0]);
    size_t at = build_begin(x);
    for (uint32_t i = 0; i < count && !x->arena_full; i++)
        build_cell(x, join_document(join, matches[i]));
    return build_end(x, at, TAG_LIST32, count);
}

/* --- all rows --------------------------------------------------------------------------------- */

static vel_cell of_row(vel_evaluator *x, const program_step *s, size_t row) {
    if (s->op == STEP_LIST) return within_depth(build_list(x, s, row));
    if (s->op == STEP_OBJECT) return within_depth(build_object(x, s, row));
    vel_cell a = vector_get(evaluator_argument(x, s, 0), row);
    switch (s->op) {
    case STEP_SIZE:
        return cell_is_list(a) ? cell_make(CELL_INT, cell_items_begin(a).left) : cell_declined();
    case STEP_IN:
        return contains(x->program->names, a, vector_get(evaluator_argument(x, s, 1), row));
    case STEP_ELEMENT: return element_at(a, vector_get(evaluator_argument(x, s, 1), row));
    case STEP_REDUCE: return reduced(x, (group_op)s->numbers[0], a);
    case STEP_MATCH: return matches(x, x->filters[s->numbers[0]], a);
    default: return joined(x, &x->joins[s->numbers[0]], a);
    }
}

void operator_field(vel_evaluator *x, const program_step *s, vel_vector out) {
    vel_vector a = evaluator_argument(x, s, 0);
    const path_part *only = s->path.count == 1 ? s->path.parts : NULL;
    for (size_t row = 0, rows = x->rows; row < rows; row++) {
        vel_cell c = vector_get(a, row);
        c = vel_likely(only && cell_is_object(c)) ? cell_field(c, only) : operator_path(x, s, c, 0);
        vector_set(out, row, c);
    }
}

void operator_container(vel_evaluator *x, const program_step *s, vel_vector out) {
    for (size_t row = 0; row < x->rows && !x->arena_full; row++)
        vector_set(out, row, of_row(x, s, row));
}
