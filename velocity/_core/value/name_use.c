/* name_use.c: see name_use.h. */
#include "value/name_use.h"

#include "value/value_parts.h"

/* --- the names of a body ---------------------------------------------------------------------- */

typedef struct {
    name_visitor visit;
    void *context;
    const vel_names *skips_kept;  /* the dictionary whose kept names are not visited, or NULL */
} visitor;

VEL_INLINE void visit_name(const visitor *v, uint32_t number) {
    if (!v->skips_kept || vel_unlikely(name_use_of(v->skips_kept, number) != NAME_KEPT))
        v->visit(v->context, number);
}

static VEL_ONE_COPY void visit_inline(const visitor *v, const uint8_t *field, const uint8_t *end) {
    vel_field f;
    if (field_read(field, end, &f) && name_can_have_number(f.name, f.name_size))
        visit_name(v, NAME_SEAL);
}

static bool visit_contents(const visitor *v, const uint8_t *value, int depth);

VEL_INLINE bool visit_value(const visitor *v, const uint8_t *value, int depth) {
    return *value < TAG_LIST8 || *value > TAG_OBJECT32 || visit_contents(v, value, depth + 1);
}

static bool visit_fields(const visitor *v, const uint8_t *body, size_t size, int depth) {
    uint32_t count, number;
    const uint8_t *end = body + size, *p = varint_read(body, end, &count), *value;
    for (const uint8_t *next; p && count; count--, p = next) {
        if (!(next = field_skim(p, end, &number, &value))) return false;
        if (vel_likely(number)) visit_name(v, number);
        else visit_inline(v, p, end);
        if (!visit_value(v, value, depth)) return false;
    }
    return p == end;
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
    return visit_fields(&(visitor){visit, context, NULL}, body, size, 0);
}

bool body_visit_unkept(const uint8_t *body, size_t size, const vel_names *n, name_visitor visit,
                       void *context) {
    return visit_fields(&(visitor){visit, context, n}, body, size, 0);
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

static void count_use(vel_names *n, name_use use, int change) {
    if (use == NAME_UNUSED) atomic_add_relaxed(&n->unused, (uint32_t)change);
    if (use_is_gap(use)) atomic_add_relaxed(&n->erased, (uint32_t)change);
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
    if (use_is_gap(from) && to == NAME_KEPT) __atomic_fetch_add(&n->restored, 1, __ATOMIC_RELEASE);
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
