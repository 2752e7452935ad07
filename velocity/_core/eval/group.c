/* group.c: see group.h. */
#include "eval/group.h"

#include "base/limits.h"
#include "value/value_inline.h"

#define CHUNK 512u          /* rows whose groups are found at a time */
#define MEMO_BITS 11
#define MEMO_ROWS_MIN 64u   /* smaller batches do not allocate the memos */
#define TAG_MISSING 0x20    /* a missing part of a stored key; no value has this tag */

vel_status group_open(vel_group *g, const vel_names *names, uint32_t key_count, bool compound,
                      const uint8_t *ops, size_t field_count) {
    *g = (vel_group){.names = names, .compound = compound};
    if (key_count > GROUP_INPUTS_MAX || field_count > GROUP_INPUTS_MAX - key_count ||
        (compound ? !key_count : key_count > 1))
        return VEL_E_INVALID;
    for (size_t i = 0; i < field_count; i++)
        if ((g->ops[i] = ops[i]) >= GROUP_OPS) return VEL_E_INVALID;
    g->key_count = key_count;
    g->field_count = (uint32_t)field_count;
    return VEL_OK;
}

void group_clear(vel_group *g) {
    key_table_free(&g->keys);
    key_table_free(&g->sets);
    buffer_free(&g->bytes);
    buffer_free(&g->scratch);
    free(g->ids);
    free(g->states);
    free(g->memos);
    g->ids = NULL;
    g->states = NULL;
    g->memos = NULL;
    g->capacity = 0;
}

uint32_t group_input_count(const vel_group *g) {
    uint32_t count = g->key_count;
    for (uint32_t i = 0; i < g->field_count; i++) count += g->ops[i] != GROUP_COUNT;
    return count;
}

static vel_status check_memory(const vel_group *g) {
    uint64_t each = sizeof *g->ids + g->field_count * sizeof *g->states;
    return limits_hold(g->keys.count * each + g->bytes.size + key_table_memory(&g->keys) +
                       key_table_memory(&g->sets));
}

/* --- finding the groups ----------------------------------------------------------------------- */

VEL_INLINE vel_cell key_part(const vel_group *g, vel_vector part, size_t row) {
    vel_cell c = vector_get(part, row);
    return c.type == CELL_MISSING && !g->compound ? cell_null() : c;
}

/* Initialize the group that the key table has just numbered. */
static vel_status start_group(vel_group *g, uint32_t group, const vel_vector *key, size_t row) {
    if (group == g->capacity) {
        uint32_t capacity = g->capacity;
        if (array_reserve(g->ids, group, capacity, 1, 16)) return VEL_E_NOMEM;
        size_t count = (size_t)capacity * g->field_count, used = (size_t)group * g->field_count;
        if (array_resize(g->states, used, count)) return VEL_E_NOMEM;
        g->capacity = capacity;
    }
    memset(g->states + (size_t)group * g->field_count, 0, g->field_count * sizeof *g->states);
    g->ids[group] = g->bytes.size;
    for (uint32_t i = 0; i < g->key_count; i++) {
        vel_cell c = key_part(g, key[i], row);
        if (c.type == CELL_MISSING ? buffer_reserve(&g->bytes, 1) : cell_append(c, &g->bytes))
            return VEL_E_NOMEM;
        if (c.type == CELL_MISSING) g->bytes.data[g->bytes.size++] = TAG_MISSING;
    }
    return VEL_OK;
}

VEL_INLINE vel_status find_group(vel_group *g, const vel_vector *key, size_t row, uint32_t *group) {
    static const uint8_t no_key[] = {TAG_NULL};
    const uint8_t *bytes = no_key;
    size_t size = sizeof no_key;
    uint32_t known = g->keys.count;
    vel_status status = VEL_OK;
    if (g->key_count == 1 && cell_is_short_string(vector_get(*key, row))) {
        bytes = key->values[row].encoded;
        size = 1u + *bytes - TAG_SHORT;
    } else if (g->key_count) {
        g->scratch.size = 0;
        for (uint32_t i = 0; i < g->key_count && !status; i++)
            status = cell_append_key(g->names, key_part(g, key[i], row), &g->scratch);
        bytes = g->scratch.data;
        size = g->scratch.size;
    }
    if (!status) status = key_table_add(&g->keys, bytes, size, group);
    return status || *group < known ? status : start_group(g, *group, key, row);
}

/* Find the groups of a key with one part, without hashing the cells that were seen recently. */
static vel_status find_memoized(vel_group *g, vel_vector key, size_t from, size_t rows,
                                uint32_t *groups) {
    group_memo *memos = g->memos;
    for (size_t i = 0; i < rows; i++) {
        uint8_t type = key.types[from + i];
        int64_t bits = type > CELL_NULL ? key.values[from + i].integer : 0;
        uint64_t mixed = (uint64_t)bits * 0x9E3779B97F4A7C15u;
        group_memo *memo = &memos[mixed >> (64 - MEMO_BITS)];
        if (vel_likely(memo->bits == bits && memo->type == type && memo->group)) {
            groups[i] = memo->group - 1;
            continue;
        }
        vel_status status = find_group(g, &key, from + i, &groups[i]);
        if (status) return status;
        *memo = (group_memo){bits, groups[i] + 1, type};
    }
    return VEL_OK;
}

static vel_status find_groups(vel_group *g, const vel_vector *key, size_t from, size_t rows,
                              bool stable, uint32_t *groups) {
    vel_status status = VEL_OK;
    if (!g->key_count) {
        memset(groups, 0, rows * sizeof *groups);
        return g->keys.count ? VEL_OK : find_group(g, key, from, groups);
    }
    if (g->key_count == 1 && (stable || key->types[from] != CELL_ENCODED)) {
        if (!g->memos && rows >= MEMO_ROWS_MIN)
            g->memos = calloc(1u << MEMO_BITS, sizeof *g->memos);
        /* An address identifies a value only in a stable batch. */
        if (g->memos && (stable || !memchr(key->types + from, CELL_ENCODED, rows)))
            return find_memoized(g, *key, from, rows, groups);
    }
    for (size_t i = 0; i < rows && !status; i++) status = find_group(g, key, from + i, &groups[i]);
    return status;
}

/* --- accumulators ----------------------------------------------------------------------------- */

VEL_INLINE vel_cell kept_value(const vel_group *g, const group_state *s) {
    vel_cell c = s->kept.value;
    if (c.type == CELL_ENCODED) c.as.encoded = g->bytes.data + s->kept.at;
    return c;
}

static vel_status keep_value(vel_group *g, group_state *s, vel_cell c) {
    uint8_t unused[CELL_BYTES];
    size_t size;
    s->kept.value = c.type == CELL_MISSING ? cell_null() : c;
    if (c.type != CELL_ENCODED) return VEL_OK;
    const uint8_t *bytes = cell_encode(c, unused, &size);
    if (size > s->kept.reserved) {
        size_t reserved = size + size / 2;  /* geometric growth bounds the abandoned space */
        if (buffer_reserve(&g->bytes, reserved)) return VEL_E_NOMEM;
        s->kept.at = g->bytes.size;
        s->kept.reserved = reserved;
        g->bytes.size += reserved;
    }
    memcpy(g->bytes.data + s->kept.at, bytes, size);
    return VEL_OK;
}

static vel_status push_value(vel_group *g, group_state *s, vel_cell c) {
    size_t at = g->bytes.size;
    if (buffer_reserve(&g->bytes, sizeof(uint64_t))) return VEL_E_NOMEM;
    g->bytes.size += sizeof(uint64_t);
    if (cell_append(c, &g->bytes)) return VEL_E_NOMEM;
    if (s->items.count++) store_u64(g->bytes.data + s->items.last, at);
    else s->items.first = at;
    s->items.last = at;
    return VEL_OK;
}

static vel_status add_to_set(vel_group *g, group_state *s, vel_cell c) {
    uint32_t number, known = g->sets.count;
    g->scratch.size = 0;
    if (buffer_reserve(&g->scratch, sizeof(uint64_t))) return VEL_E_NOMEM;
    store_u64(g->scratch.data, (uint64_t)(s - g->states));
    g->scratch.size = sizeof(uint64_t);
    vel_status status = cell_append_key(g->names, c, &g->scratch);
    if (!status) status = key_table_add(&g->sets, g->scratch.data, g->scratch.size, &number);
    return status || number < known ? status : push_value(g, s, c);
}

/* Add a value to an accumulator that stores values. */
VEL_INLINE vel_status store_value(vel_group *g, group_op op, group_state *s, vel_cell c) {
    size_t before = g->bytes.size;
    vel_status status;
    if (op == GROUP_PUSH || op == GROUP_ADD_TO_SET) {
        if (c.type == CELL_MISSING) return VEL_OK;
        status = op == GROUP_PUSH ? push_value(g, s, c) : add_to_set(g, s, c);
    } else {
        if (op == GROUP_FIRST ? s->kept.value.type != CELL_MISSING
                              : op != GROUP_LAST &&
                                    !extreme_is_better(g->names, op, c, kept_value(g, s)))
            return VEL_OK;
        status = keep_value(g, s, c);
    }
    return status || g->bytes.size - before < BUFFER_LARGE ? status : check_memory(g);
}

static vel_status accumulate(vel_group *g, uint32_t field, vel_vector v, const uint32_t *groups,
                             size_t rows) {
    group_op op = g->ops[field];
    group_state *states = g->states + field;
    size_t stride = g->field_count;
    vel_status status = VEL_OK;
    if (op == GROUP_COUNT && !g->key_count)
        states->count += rows;
    else if (op == GROUP_COUNT)
        for (size_t i = 0; i < rows; i++) states[groups[i] * stride].count++;
    else if (op == GROUP_SUM || op == GROUP_AVERAGE)
        for (size_t i = 0; i < rows; i++)
            total_add(&states[groups[i] * stride].total, vector_get(v, i));
    else
        for (size_t i = 0; i < rows && !status; i++)
            status = store_value(g, op, &states[groups[i] * stride], vector_get(v, i));
    return status;
}

vel_status group_add(vel_group *g, const vel_vector *inputs, size_t rows, bool stable) {
    uint32_t groups[CHUNK];
    vel_status status = VEL_OK;
    for (size_t from = 0; from < rows && !status; from += CHUNK) {
        size_t count = rows - from < CHUNK ? rows - from : CHUNK, held = g->bytes.size;
        uint32_t known = g->keys.count;
        if (from) status = limits_check();
        if (!status) status = find_groups(g, inputs, from, count, stable, groups);
        for (uint32_t i = 0, input = g->key_count; i < g->field_count && !status; i++) {
            vel_vector v = {0};
            if (g->ops[i] != GROUP_COUNT) {
                v = (vel_vector){inputs[input].types + from, inputs[input].values + from};
                input++;
            }
            status = accumulate(g, i, v, groups, count);
        }
        if (!status && (g->bytes.size != held || g->keys.count != known)) status = check_memory(g);
    }
    return status;
}

/* --- results ---------------------------------------------------------------------------------- */

void group_key(const vel_group *g, uint32_t group, vel_cell *parts) {
    size_t at = g->ids[group];
    for (uint32_t i = 0; i < g->key_count; i++) {
        const uint8_t *p = g->bytes.data + at, *end = g->bytes.data + g->bytes.size;
        parts[i] = *p == TAG_MISSING ? cell_missing() : cell_read(p);
        at += *p == TAG_MISSING ? 1 : (size_t)(value_skip(p, end) - p);
    }
}

static vel_status list_result(vel_group *g, const group_state *s, vel_cell *out) {
    vel_buffer *list = &g->scratch;
    list->size = 0;
    if (s->items.count > UINT32_MAX) return VEL_E_TOO_LARGE;
    if (!container_begin(list) || buffer_reserve(list, sizeof(uint64_t))) return VEL_E_NOMEM;
    uint8_t *end = varint_write(list->data + list->size, (uint32_t)s->items.count);
    list->size = (size_t)(end - list->data);
    for (size_t i = 0, at = s->items.first; i < s->items.count; i++) {
        if (i) at = load_u64(g->bytes.data + at);
        if (cell_append(cell_read(g->bytes.data + at + sizeof(uint64_t)), list)) return VEL_E_NOMEM;
    }
    if (!container_end(true, 0, list)) return VEL_E_TOO_LARGE;
    *out = cell_read(list->data);
    return VEL_OK;
}

vel_status group_result(vel_group *g, uint32_t group, uint32_t field, vel_cell *out) {
    const group_state *s = &g->states[(size_t)group * g->field_count + field];
    group_op op = g->ops[field];
    if (op == GROUP_PUSH || op == GROUP_ADD_TO_SET) return list_result(g, s, out);
    if (op == GROUP_COUNT) *out = cell_make(CELL_INT, (int64_t)s->count);
    else if (op == GROUP_SUM || op == GROUP_AVERAGE) *out = total_result(&s->total, op, g->decimal);
    else *out = s->kept.value.type == CELL_MISSING ? cell_null() : kept_value(g, s);
    return out->type == CELL_DECLINED ? VEL_MISMATCH : VEL_OK;
}
