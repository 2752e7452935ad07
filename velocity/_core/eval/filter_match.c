/* filter_match.c: evaluating filters. See filter.h. */
#define _GNU_SOURCE  /* memmem */
#include "eval/filter.h"
#include "eval/evaluator.h"
#include "value/value_order.h"

/* One evaluation. */
typedef struct {
    const vel_filter *f;
    bool python;   /* the thread state is attached, so Python may be called */
    bool failed;   /* Python raised an exception; the result is meaningless */
} evaluation;

/* The input of a condition: a body for conditions with a path, a value for those without. A list
 * nested in a list is a value for both, with its positions as field names. */
typedef struct {
    const uint8_t *body;
    size_t size;
    const uint8_t *value, *end;
} subject;

static filter_result combine(evaluation *e, uint32_t first, const subject *on,
                             filter_result decisive);

VEL_INLINE filter_result result_of(bool yes) { return yes ? FILTER_YES : FILTER_NO; }
VEL_INLINE filter_result negate(const filter_node *n, filter_result a) {
    if (!n->negated || a == FILTER_MAYBE) return a;
    return a == FILTER_YES ? FILTER_NO : FILTER_YES;
}

/* --- one value -------------------------------------------------------------------------------- */

static bool is_equal(const vel_filter *f, const filter_node *n, const uint8_t *v,
                     const uint8_t *end) {
    const filter_value *want = &f->values[n->value];
    if (!v) return n->parts.kind == KIND_NULL;
    size_t size = (size_t)(want->end - want->at);
    if ((size_t)(end - v) == size && memcmp(v, want->at, size) == 0) return true;
    /* A string has only one encoding, and an int can otherwise equal only a float or a decimal. */
    if (n->parts.kind == KIND_STRING) return false;
    if (n->parts.kind == KIND_INT && *v != TAG_F64 && !tag_is_decimal(*v)) return false;
    /* A name that is inline in the filter may have been assigned a number since. */
    if (f->names->read_only) return value_order(f->names, v, end, want->at, want->end) == 0;
    return value_equal(v, end, want->at, want->end);
}

static bool in_range(const vel_filter *f, const filter_node *n, const uint8_t *v,
                     const uint8_t *end) {
    bool or_equal = n->op == FILTER_LTE || n->op == FILTER_GTE;
    if (!v) return or_equal && n->parts.kind == KIND_NULL;
    value_parts x = parts_read(v);
    int order;
    if (vel_likely(x.kind == KIND_INT && n->parts.kind == KIND_INT)) {
        order = (x.number > n->parts.number) - (x.number < n->parts.number);
    } else if (x.kind == KIND_STRING && n->parts.kind == KIND_STRING) {
        order = bytes_order(x.data, x.size, n->parts.data, n->parts.size);
    } else if (x.kind == KIND_FLOAT && n->parts.kind == KIND_FLOAT &&
               !__builtin_isunordered(x.real, n->parts.real)) {
        order = (x.real > n->parts.real) - (x.real < n->parts.real);
    } else {
        if (value_class_of(x.kind) != value_class_of(n->parts.kind)) return false;
        bool x_nan = x.kind == KIND_FLOAT && x.real != x.real;
        bool nan = n->parts.kind == KIND_FLOAT && n->parts.real != n->parts.real;
        if (x_nan || nan) return or_equal && x_nan && nan;
        const filter_value *limit = &f->values[n->value];
        order = value_order(f->names, v, end, limit->at, limit->end);
    }
    if (order == 0) return or_equal;
    return (order < 0) == (n->op == FILTER_LT || n->op == FILTER_LTE);
}

static bool is_among(const vel_filter *f, const filter_node *n, const uint8_t *v,
                     const uint8_t *end) {
    static const uint8_t null[] = {TAG_NULL};
    if (!v) {
        v = null;
        end = null + 1;
    }
    uint32_t from = n->value, to = n->value + n->value_count;
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        int order = value_order(f->names, v, end, f->values[middle].at, f->values[middle].end);
        if (!order) return true;
        if (order < 0) to = middle;
        else from = middle + 1;
    }
    return false;
}

static bool has_remainder(const filter_node *n, const value_parts *x) {
    int64_t number = x->number;
    if (x->kind == KIND_FLOAT) {
        /* Truncate to an integer, if it fits in 64 bits. */
        if (!(x->real >= -9223372036854775808.0 && x->real < 9223372036854775808.0)) return false;
        number = (int64_t)x->real;
    } else if (x->kind == KIND_DECIMAL) {
        if (!decimal_truncate(decimal_read(x->data), &number)) return false;
    } else if (x->kind != KIND_INT) {
        return false;
    }
    /* INT64_MIN % -1 overflows. */
    return (n->mod.divisor == -1 ? 0 : number % n->mod.divisor) == n->mod.remainder;
}

static bool has_size(const filter_node *n, const value_parts *x) {
    uint32_t count;
    return x->kind == KIND_LIST && varint_read(x->data, x->data + x->size, &count) &&
           count == n->size;
}

static filter_result test_text(evaluation *e, const filter_node *n, const value_parts *x) {
    const value_parts *want = &n->parts;
    if (x->kind != KIND_STRING) return FILTER_NO;
    switch (n->op) {
    case FILTER_STARTS:
        return result_of(x->size >= want->size && memcmp(x->data, want->data, want->size) == 0);
    case FILTER_CONTAINS:
        return result_of(memmem(x->data, x->size, want->data, want->size) != NULL);
    default: {
        pattern_result found =
            n->pattern ? pattern_search(n->pattern, x->data, x->size) : PATTERN_MAYBE;
        if (found != PATTERN_MAYBE) return result_of(found == PATTERN_YES);
        if (!e->python || e->failed) return FILTER_MAYBE;
        int matches = e->f->text(e->f->context, n->text, x->data, x->size);
        e->failed = matches < 0;
        return result_of(matches > 0);
    }
    }
}

/* Byte i of a sign-extended two's complement number, or of zero-extended bytes. */
VEL_INLINE uint8_t byte_at(const value_parts *x, size_t i) {
    if (x->kind == KIND_BYTES) return i < x->size ? x->data[i] : 0;
    return (uint8_t)(x->number >> (i < 8 ? 8 * i : 63));
}

static bool has_bits(const filter_node *n, value_parts x) {
    if (x.kind == KIND_FLOAT) {
        if (!(x.real >= -9223372036854775808.0 && x.real < 9223372036854775808.0)) return false;
        x.number = (int64_t)x.real;
        if ((double)x.number != x.real) return false;
    } else if (x.kind == KIND_DECIMAL) {
        if (!decimal_to_int(decimal_read(x.data), &x.number)) return false;
    } else if (x.kind != KIND_INT && x.kind != KIND_BYTES) {
        return false;
    }
    for (size_t i = 0; i < n->parts.size; i++) {
        uint8_t mask_byte = n->parts.data[i], byte = byte_at(&x, i);
        uint8_t found = mask_byte & (n->bits.set ? byte : (uint8_t)~byte);
        if (n->bits.any && found) return true;
        if (!n->bits.any && found != mask_byte) return false;
    }
    return !n->bits.any;
}

/* Make an object the subject of conditions on fields. Returns false for any other value. */
static bool object_subject(const uint8_t *v, const uint8_t *end, subject *out) {
    if (*v != TAG_OBJECT8 && *v != TAG_OBJECT32) return false;
    out->body = v + (*v == TAG_OBJECT8 ? 2 : 5);
    out->size = (size_t)(end - out->body);
    return true;
}

/* Whether an element of a list matches all conditions. */
static filter_result any_element(evaluation *e, const filter_node *n, const value_parts *list) {
    uint32_t count;
    if (list->kind != KIND_LIST) return FILTER_NO;
    const uint8_t *end = list->data + list->size;
    const uint8_t *p = varint_read(list->data, end, &count), *next;
    filter_result found = FILTER_NO;
    for (; p && count; count--, p = next) {
        next = value_skip(p, end);
        if (!next) break;
        subject element = {.value = p, .end = next};
        bool list = *p == TAG_LIST8 || *p == TAG_LIST32;
        if (n->op == FILTER_ELEMENT && !list && !object_subject(p, next, &element)) continue;
        filter_result all = combine(e, n->first, &element, FILTER_NO);
        if (all == FILTER_YES) return FILTER_YES;
        if (all == FILTER_MAYBE) found = FILTER_MAYBE;
    }
    return found;
}

/* Whether a value (NULL: missing) matches a leaf's condition, without expanding lists. */
static filter_result test_value(evaluation *e, const filter_node *n, const uint8_t *v,
                                const uint8_t *end) {
    switch ((filter_op)n->op) {
    case FILTER_EQ:
        return result_of(is_equal(e->f, n, v, end));
    case FILTER_LT: case FILTER_LTE: case FILTER_GT: case FILTER_GTE:
        return result_of(in_range(e->f, n, v, end));
    case FILTER_IN:
        return result_of(is_among(e->f, n, v, end));
    case FILTER_EXISTS:
        return result_of(v != NULL);
    default:
        break;
    }
    if (!v) return FILTER_NO;
    value_parts x = parts_read(v);
    switch ((filter_op)n->op) {
    case FILTER_TYPE:
        return result_of(n->types >> x.kind & 1);
    case FILTER_SIZE:
        return result_of(has_size(n, &x));
    case FILTER_MOD:
        return result_of(has_remainder(n, &x));
    case FILTER_BITS:
        return result_of(has_bits(n, x));
    case FILTER_ELEMENT: case FILTER_ELEMENT_VALUE:
        return any_element(e, n, &x);
    case FILTER_FIELDS: {
        subject fields;
        if (!object_subject(v, end, &fields)) return FILTER_NO;
        return combine(e, n->first, &fields, FILTER_NO);
    }
    case FILTER_VALUE:
        return combine(e, n->first, &(subject){.value = v, .end = end}, FILTER_NO);
    default:
        return test_text(e, n, &x);
    }
}

/* --- paths ------------------------------------------------------------------------------------ */

/* Whether a condition also applies to the elements of a list at the end of its path. */
VEL_INLINE bool expands_lists(const filter_node *n) {
    return n->op != FILTER_EXISTS && n->op != FILTER_SIZE && n->op != FILTER_ELEMENT &&
           n->op != FILTER_ELEMENT_VALUE && n->op != FILTER_VALUE;
}

static filter_result test_elements(evaluation *e, const filter_node *n, const uint8_t *v,
                                   const uint8_t *end) {
    value_parts list = parts_read(v);
    uint32_t count;
    const uint8_t *p = varint_read(list.data, end, &count), *next;
    filter_result found = FILTER_NO;
    for (; p && count; count--, p = next) {
        next = value_skip(p, end);
        if (!next) break;
        filter_result one = test_value(e, n, p, next);
        if (one == FILTER_YES) return one;
        if (one == FILTER_MAYBE) found = one;
    }
    filter_result of_list = test_value(e, n, v, end);
    return of_list == FILTER_NO ? found : of_list;
}

/* Test the value at the end of a path. */
VEL_INLINE filter_result test_leaf(evaluation *e, const filter_node *n, const uint8_t *v,
                                   const uint8_t *end) {
    if (v && vel_unlikely(*v == TAG_LIST8 || *v == TAG_LIST32) && expands_lists(n))
        return test_elements(e, n, v, end);
    return test_value(e, n, v, end);
}

typedef struct { evaluation *e; const filter_node *n; filter_result answer; } visit;

static bool visit_value(void *context, const uint8_t *v, const uint8_t *end, unsigned flags) {
    visit *at = context;
    filter_result one = flags & PATH_AT_POSITION ? test_value(at->e, at->n, v, end)
                                                 : test_leaf(at->e, at->n, v, end);
    if (one != FILTER_NO) at->answer = one;
    return one == FILTER_YES;
}

static filter_result along_path(evaluation *e, const filter_node *n, const subject *on) {
    visit at = {e, n, FILTER_NO};
    if (!on->body) path_visit_list(&e->f->paths[n->path - 1], on->value, on->end, visit_value, &at);
    else path_visit(&e->f->paths[n->path - 1], on->body, on->size, visit_value, &at);
    return at.answer;
}

/* --- entire documents ------------------------------------------------------------------------- */

static filter_result test_document(evaluation *e, uint32_t condition, const subject *on) {
    if (!on->body) return FILTER_NO;
    if (!e->python || e->failed) return FILTER_MAYBE;
    int matches = e->f->document(e->f->context, condition, on->body, on->size);
    e->failed = matches < 0;
    return result_of(matches > 0);
}

static filter_result test_program(evaluation *e, const filter_node *n, const subject *on) {
    filter_result result =
        n->program && on->body ? evaluator_test(n->program, on->body, on->size) : FILTER_MAYBE;
    return result == FILTER_MAYBE ? test_document(e, n->text, on) : result;
}

static filter_result is_ordered(evaluation *e, const filter_node *n, const subject *on) {
    const vel_filter *f = e->f;
    const uint8_t *a_end = NULL, *b_end = NULL, *a, *b;
    bool list = false, other_list = false;
    if (!on->body) return FILTER_NO;
    a = path_find(&f->paths[n->path - 1], on->body, on->size, &a_end, &list);
    if (n->order.path) {
        b = path_find(&f->paths[n->order.path - 1], on->body, on->size, &b_end, &other_list);
    } else {
        b = f->values[n->value].at;
        b_end = f->values[n->value].end;
    }
    if (list || other_list) return test_document(e, n->order.text, on);
    int order = !a || !b ? (a != NULL) - (b != NULL) : value_order(f->names, a, a_end, b, b_end);
    return result_of(n->order.signs & (order < 0 ? ORDER_LESS : order ? ORDER_GREATER
                                                                      : ORDER_EQUAL));
}

/* --- trees ------------------------------------------------------------------------------------ */

static filter_result evaluate(evaluation *e, const filter_node *n, const subject *on);

/* Combine siblings, stopping at the `decisive` result: FILTER_NO for AND, FILTER_YES for OR. */
static filter_result combine(evaluation *e, uint32_t first, const subject *on,
                             filter_result decisive) {
    filter_result all = decisive == FILTER_NO ? FILTER_YES : FILTER_NO;
    for (uint32_t i = first; i; i = e->f->nodes[i].next) {
        filter_result one = evaluate(e, &e->f->nodes[i], on);
        if (one == decisive) return one;
        if (one == FILTER_MAYBE) all = one;
    }
    return all;
}

static filter_result evaluate(evaluation *e, const filter_node *n, const subject *on) {
    if (n->op == FILTER_AND) return negate(n, combine(e, n->first, on, FILTER_NO));
    if (n->op == FILTER_OR) return negate(n, combine(e, n->first, on, FILTER_YES));
    if (n->op == FILTER_ORDER) return negate(n, is_ordered(e, n, on));
    if (n->op == FILTER_DOCUMENT) return negate(n, test_program(e, n, on));
    return negate(n, n->path ? along_path(e, n, on) : test_value(e, n, on->value, on->end));
}

/* --- top level -------------------------------------------------------------------------------- */

/* test_leaf for a top-level field, using the node's shortcut if it applies. */
VEL_INLINE filter_result test_top(evaluation *e, const filter_node *n, const uint8_t *v,
                                  const uint8_t *end) {
    if (n->shortcut == SHORTCUT_RANGE && *v >= TAG_FIXINT) {
        int64_t number = (int64_t)*v - FIXINT_ZERO;
        return result_of(number >= n->range.low && number <= n->range.high);
    }
    if (n->shortcut == SHORTCUT_RANGE && *v >= TAG_I8 && *v <= TAG_I64) {
        int64_t number = parts_read(v).number;
        return result_of(number >= n->range.low && number <= n->range.high);
    }
    if (n->shortcut == SHORTCUT_SAME && (*v >= TAG_SHORT || *v <= TAG_TRUE)) {
        const filter_value *want = &e->f->values[n->value];
        return result_of(*v == *want->at && want->end - want->at == end - v &&
                         memcmp(v, want->at, (size_t)(end - v)) == 0);
    }
    return test_leaf(e, n, v, end);
}

/* Evaluate the fused conditions on one field. `left` has a bit for each one not yet evaluated. */
VEL_INLINE filter_result test_field(evaluation *e, const vel_field *field, uint32_t *left) {
    const vel_filter *f = e->f;
    filter_result all = FILTER_YES;
    for (uint32_t bits = *left; bits; bits &= bits - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(bits);
        if (atomic_get_relaxed(&f->fused[i].number) != field->number) continue;
        const filter_node *n = &f->nodes[f->fused[i].node];
        if (vel_unlikely(!field->number)) {
            const path_part *part = &f->paths[n->path - 1].parts[0];
            if (part->size != field->name_size || memcmp(part->name, field->name, part->size))
                continue;
        }
        *left &= ~(1u << i);
        filter_result one = negate(n, test_top(e, n, field->value, field->next));
        if (one == FILTER_NO) return one;
        if (one == FILTER_MAYBE) all = one;
    }
    return all;
}

static filter_result test_fused(evaluation *e, const uint8_t *body, size_t size) {
    const vel_filter *f = e->f;
    filter_result all = FILTER_YES;
    uint32_t left = (1u << f->fused_count) - 1;
    uint64_t mask = atomic_get_relaxed(&f->fused_mask);
    vel_fields it;
    vel_field field;
    if (fields_begin(&it, body, size) == VEL_OK) {
        while (left && fields_next(&it, &field) == VEL_OK) {
            if (!(mask >> field.number % 64 & 1)) continue;
            filter_result one = test_field(e, &field, &left);
            if (one == FILTER_NO) return one;
            if (one == FILTER_MAYBE) all = one;
        }
    }
    for (; left; left &= left - 1) {
        const filter_node *n = &f->nodes[f->fused[__builtin_ctz(left)].node];
        if (negate(n, test_value(e, n, NULL, NULL)) == FILTER_NO) return FILTER_NO;
    }
    return all;
}

VEL_INLINE filter_result test_rest(evaluation *e, const uint8_t *body, size_t size) {
    uint32_t first = e->f->nodes[0].first;
    subject on = {.body = body, .size = size};
    return first ? combine(e, first, &on, FILTER_NO) : FILTER_YES;
}

static filter_result answer(evaluation *e, const uint8_t *body, size_t size) {
    filter_result all = e->f->fused_count ? test_fused(e, body, size) : FILTER_YES;
    if (all == FILTER_NO) return all;
    filter_result rest = test_rest(e, body, size);
    return rest == FILTER_YES ? all : rest;
}

filter_result filter_try(const vel_filter *f, const uint8_t *body, size_t size) {
    evaluation e = {.f = f};
    return answer(&e, body, size);
}

filter_result filter_try_fused(const vel_filter *f, uint32_t i, const uint8_t *value,
                               const uint8_t *end) {
    evaluation e = {.f = f};
    const filter_node *n = &f->nodes[f->fused[i].node];
    return negate(n, value ? test_top(&e, n, value, end) : test_value(&e, n, NULL, NULL));
}

filter_result filter_try_rest(const vel_filter *f, const uint8_t *body, size_t size) {
    evaluation e = {.f = f};
    return test_rest(&e, body, size);
}

int filter_decide(const vel_filter *f, const uint8_t *body, size_t size) {
    evaluation e = {.f = f, .python = true};
    filter_result a = answer(&e, body, size);
    return e.failed ? -1 : a == FILTER_YES;
}

int filter_decide_value(const vel_filter *f, const uint8_t *value, const uint8_t *end) {
    evaluation e = {.f = f, .python = true};
    subject on = {.value = value, .end = end};
    filter_result a = combine(&e, f->nodes[0].first, &on, FILTER_NO);
    return e.failed ? -1 : a == FILTER_YES;
}
