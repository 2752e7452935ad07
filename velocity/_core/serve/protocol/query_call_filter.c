/* query_call_filter.c: compiles the filter of a call into the nodes that filter.pyx builds for it.
 * See query_call.h. */
#include "serve/protocol/query_call.h"

typedef struct { const char *name; filter_op op; bool negated; } known_operator;

static const known_operator field_operators[] = {
    {"$eq", FILTER_EQ, false},   {"$ne", FILTER_EQ, true},  {"$lt", FILTER_LT, false},
    {"$lte", FILTER_LTE, false}, {"$gt", FILTER_GT, false}, {"$gte", FILTER_GTE, false},
    {"$in", FILTER_IN, false},   {"$nin", FILTER_IN, true}, {"$exists", FILTER_EXISTS, false},
    {"$not", FILTER_AND, true},  {0},
};
static const known_operator branch_operators[] = {
    {"$and", FILTER_AND, false}, {"$or", FILTER_OR, false}, {"$nor", FILTER_OR, true}, {0},
};

/* Add the node of the operator that a field names. Returns the node, or 0. */
static uint32_t add_operator(vel_filter *f, uint32_t parent, const known_operator *known,
                             const vel_field *named) {
    uint32_t node;
    while (known->name && !call_name_is(named, known->name)) known++;
    if (!known->name || filter_add(f, parent, known->op, &node)) return 0;
    f->nodes[node].negated = known->negated;
    return node;
}

static bool add_scalar(vel_filter *f, uint32_t node, filter_value value) {
    size_t start = f->bytes.size, size = (size_t)(value.end - value.at);
    if (!call_is_scalar(value) || buffer_reserve(&f->bytes, size)) return false;
    memcpy(f->bytes.data + start, value.at, size);
    f->bytes.size += size;
    return !filter_add_value(f, node, start);
}

static bool add_operators(vel_filter *f, uint32_t parent, uint32_t path, filter_value operators);

static bool add_argument(vel_filter *f, uint32_t node, uint32_t path, filter_value argument) {
    filter_node *n = &f->nodes[node];
    vel_fields it;
    filter_value item;
    if (n->op == FILTER_AND) return add_operators(f, node, path, argument);
    n->path = path;
    if (n->op == FILTER_EXISTS) {
        n->negated = *argument.at == TAG_FALSE;
        return parts_read(argument.at).kind == KIND_BOOL;
    }
    if (n->op != FILTER_IN) return add_scalar(f, node, argument);
    bool added = call_enter(argument, KIND_LIST, &it);
    while (added && call_next_item(&it, &item)) added = add_scalar(f, node, item);
    return added;
}

static bool add_operators(vel_filter *f, uint32_t parent, uint32_t path, filter_value operators) {
    vel_fields it;
    vel_field each;
    bool added = call_enter(operators, KIND_OBJECT, &it) && it.left;
    while (added && !fields_next(&it, &each)) {
        uint32_t node = add_operator(f, parent, field_operators, &each);
        added = node && add_argument(f, node, path, call_value_of(&each));
    }
    return added;
}

static bool add_field(vel_filter *f, uint32_t parent, const vel_field *field) {
    uint32_t path, node;
    if (filter_add_path(f, field->name, field->name_size, &path)) return false;
    if (parts_read(field->value).kind == KIND_OBJECT)
        return add_operators(f, parent, path, call_value_of(field));
    return !filter_add(f, parent, FILTER_EQ, &node) &&
           add_argument(f, node, path, call_value_of(field));
}

static bool add_conditions(vel_filter *f, uint32_t parent, filter_value object, uint64_t keys);

static bool add_branches(vel_filter *f, uint32_t parent, const vel_field *field) {
    vel_fields it;
    filter_value item;
    uint32_t branch, node = add_operator(f, parent, branch_operators, field);
    bool added = node && call_enter(call_value_of(field), KIND_LIST, &it) && it.left;
    while (added && call_next_item(&it, &item))
        added = !filter_add(f, node, FILTER_AND, &branch) &&
                add_conditions(f, branch, item, UINT64_MAX);
    return added;
}

static bool add_conditions(vel_filter *f, uint32_t parent, filter_value object, uint64_t keys) {
    vel_fields it;
    vel_field each;
    bool added = call_enter(object, KIND_OBJECT, &it) && it.left <= 64;
    for (; added && !fields_next(&it, &each); keys >>= 1)
        if (keys & 1)
            added = (call_name_is_operator(&each) ? add_branches : add_field)(f, parent, &each);
    return added;
}

bool query_call_filter(const query_call *call, uint64_t keys, vel_filter *f) {
    if (!add_conditions(f, 0, call->filter, keys)) return false;
    filter_seal(f);
    return true;
}
