/* name_use.c: see name_use.h. */
#include "value/name_use.h"

#include "value/value_parts.h"

/* --- the names of a body ---------------------------------------------------------------------- */

typedef struct { name_visitor visit; void *context; } visitor;

static bool visit_contents(const visitor *v, const uint8_t *value, int depth);

VEL_INLINE bool visit_value(const visitor *v, const uint8_t *value, int depth) {
    return *value < TAG_LIST8 || *value > TAG_OBJECT32 || visit_contents(v, value, depth + 1);
}

static bool visit_fields(const visitor *v, const uint8_t *body, size_t size, int depth) {
    vel_fields it;
    vel_field f;
    vel_status status = fields_begin(&it, body, size);
    while (!status && !(status = fields_next(&it, &f))) {
        if (f.number) v->visit(v->context, f.number);
        else if (name_can_have_number(f.name, f.name_size)) v->visit(v->context, NAME_SEAL);
        if (!visit_value(v, f.value, depth)) return false;
    }
    return status == VEL_END;
}

static bool visit_contents(const visitor *v, const uint8_t *value, int depth) {
    value_parts parts = parts_read(value);
    if (depth > VALUE_DEPTH_MAX) return false;
    if (parts.kind == KIND_OBJECT) return visit_fields(v, parts.data, parts.size, depth);
    uint32_t count;
    const uint8_t *end = parts.data + parts.size, *p = varint_read(parts.data, end, &count);
    for (const uint8_t *next; p && count; count--, p = next) {
        next = value_skip(p, end);
        if (next && !visit_value(v, p, depth)) return false;
    }
    return p == end;
}

bool body_visit_names(const uint8_t *body, size_t size, name_visitor visit, void *context) {
    return visit_fields(&(visitor){visit, context}, body, size, 0);
}

typedef struct { const vel_names *names; bool all_known; } name_check;

static void check_name(void *context, uint32_t number) {
    name_check *check = context;
    if (number == NAME_SEAL) check->all_known &= names_sealed(check->names);
    else check->all_known &= names_has(check->names, number);
}

bool body_names_are_known(const uint8_t *body, size_t size, const vel_names *n) {
    name_check check = {n, true};
    return body_visit_names(body, size, check_name, &check) && check.all_known;
}

/* --- uses ------------------------------------------------------------------------------------- */

name_use name_use_of(const vel_names *n, uint32_t number) {
    if (number == NAME_SEAL) return atomic_get_relaxed(&n->seal_use);
    return number <= names_count(n) ? atomic_get_relaxed(&names_entry(n, number)->use) : NAME_KEPT;
}

static void count_use(vel_names *n, name_use use, int change) {
    if (use == NAME_UNUSED) atomic_add_relaxed(&n->unused, (uint32_t)change);
    if (use == NAME_ERASED) atomic_add_relaxed(&n->erased, (uint32_t)change);
}

bool name_change_use(vel_names *n, uint32_t number, name_use from, name_use to) {
    if (name_use_of(n, number) != from) return false;
    if (number != NAME_SEAL && !names_has(n, number)) return false;
    uint8_t *use = number == NAME_SEAL ? &n->seal_use : &names_entry(n, number)->use;
    uint8_t expected = (uint8_t)from;
    if (!__atomic_compare_exchange_n(use, &expected, (uint8_t)to, false, __ATOMIC_RELAXED,
                                     __ATOMIC_RELAXED))
        return false;
    count_use(n, to, 1);
    count_use(n, from, -1);
    if (from == NAME_ERASED) __atomic_fetch_add(&n->restored, 1, __ATOMIC_RELEASE);
    return true;
}

void names_change_uses(vel_names *n, uint32_t last, name_use from, name_use to) {
    if (last == NAMES_MAX) name_change_use(n, NAME_SEAL, from, to);
    uint32_t count = names_count(n);
    for (uint32_t number = 1; number <= last && number <= count; number++)
        name_change_use(n, number, from, to);
}

void names_seal(vel_names *n) {
    leaf_lock(&n->lock);
    names_skip_to(n, NAMES_MAX);
    pthread_mutex_unlock(&n->lock);
    name_change_use(n, NAME_SEAL, NAME_ERASED, NAME_KEPT);
}

void name_keep_unused(void *names, uint32_t number) {
    name_change_use(names, number, NAME_UNUSED, NAME_KEPT);
}
