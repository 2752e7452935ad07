/* index_fields.c: see index_fields.h. */
#include "index/index_fields.h"

#include "eval/filter.h"
#include "index/index.h"

/* Position + 1 of a field, or 0 if no index uses it. */
VEL_INLINE uint32_t find_name(const index_fields *f, uint32_t number, const uint8_t *name,
                              uint32_t size) {
    uint32_t i = f->slots[number % INDEX_FIELD_SLOTS];
    if (vel_likely(number)) {
        while (i && f->names[i - 1].number != number) i = f->names[i - 1].next;
        return i;
    }
    for (; i; i = f->names[i - 1].next) {
        const index_field_name *n = &f->names[i - 1];
        if (!n->number && n->name->size == size && memcmp(n->name->name, name, size) == 0) break;
    }
    return i;
}

/* The position of the field that a path begins with. */
static uint32_t add_name(index_fields *f, const vel_path *path) {
    const path_part *part = &path->parts[0];
    uint32_t number = atomic_get_relaxed(&part->number);
    uint32_t found = find_name(f, number, part->name, part->size);
    if (found) return found - 1;
    uint32_t *slot = &f->slots[number % INDEX_FIELD_SLOTS];
    f->names[f->count] = (index_field_name){part, number, *slot};
    *slot = f->count + 1;
    return f->count++;
}

static void add_index(index_fields *f, vel_index *ix, const vel_names *names) {
    ix->field_mask = ix->where_field_mask = 0;
    for (uint32_t i = 0; i < ix->field_count; i++) {
        path_resolve(&ix->paths[i], names);
        ix->fields[i] = add_name(f, &ix->paths[i]);
        ix->field_mask |= (uint64_t)1 << ix->fields[i] % 64;
    }
    vel_filter *where = ix->where;
    if (!where) return;
    filter_resolve(where);
    for (uint32_t i = 0; i < where->path_count; i++)
        ix->where_field_mask |= (uint64_t)1 << add_name(f, &where->paths[i]) % 64;
    for (uint32_t i = 0; i < where->fused_count; i++)
        ix->where_fields[i] = add_name(f, filter_fused_path(where, i));
}

vel_status index_fields_make(index_list *list, const vel_names *names) {
    size_t capacity = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        const vel_index *ix = list->at[i];
        capacity += ix->field_count + (ix->where ? ix->where->path_count : 0);
    }
    index_fields *f = malloc(sizeof *f + capacity * (sizeof f->names[0] + 2 * sizeof(index_value)));
    if (!f) return VEL_E_NOMEM;
    free(list->fields);
    list->fields = f;
    f->names_seen = names_findable(names);
    f->count = 0;
    memset(f->slots, 0, sizeof f->slots);
    f->before = (index_value *)(void *)&f->names[capacity];
    f->after = f->before + capacity;
    for (uint32_t i = 0; i < list->count; i++) add_index(f, list->at[i], names);
    return VEL_OK;
}

VEL_INLINE bool same_value(const index_value *a, const index_value *b) {
    size_t size = (size_t)(a->end - a->at);
    if (a->at == b->at) return true;
    if (!a->at || !b->at || size != (size_t)(b->end - b->at) || *a->at != *b->at) return false;
    return size == 1 || bytes_equal(a->at, b->at, size);
}

/* Locate the indexed values in a body, stopping after the last one. A malformed field and all later
 * ones count as missing. With `compare`, returns the fields whose bytes differ from the previous
 * contents of `values`: bit i % 64 for field i. */
VEL_INLINE uint64_t find_values(const index_fields *f, index_body b, index_value *values,
                                bool compare) {
    vel_fields it;
    uint64_t changed = 0;
    if (!b.body || fields_begin(&it, b.body, b.size) != VEL_OK) return 0;
    const uint8_t *value, *next;
    uint32_t missing = f->count;
    for (const uint8_t *p = it.at; it.left && missing; it.left--, p = next) {
        uint32_t number, i;
        next = field_skim(p, it.end, &number, &value);
        if (!next) break;
        if (vel_likely(number)) {
            i = find_name(f, number, NULL, 0);
        } else {
            vel_field field;
            field_read(p, it.end, &field);
            i = find_name(f, 0, field.name, field.name_size);
        }
        if (!i) continue;
        index_value found = {value, next};
        if (compare) changed |= (uint64_t)!same_value(&values[i - 1], &found) << (i - 1) % 64;
        values[i - 1] = found;
        missing--;
    }
    return changed;
}

bool index_fields_untouched(const index_fields *f, index_body changes) {
    vel_fields it;
    const uint8_t *value;
    if (!changes.body || fields_begin(&it, changes.body, changes.size) != VEL_OK) return false;
    for (const uint8_t *p = it.at; it.left; it.left--) {
        uint32_t number;
        p = field_skim(p, it.end, &number, &value);
        if (!p || !number || find_name(f, number, NULL, 0)) return false;
    }
    return true;
}

uint64_t index_fields_find(index_fields *f, index_body before, index_body after,
                           index_body changes) {
    uint64_t changed = 0;
    memset(f->before, 0, f->count * sizeof *f->before);
    find_values(f, before, f->before, false);
    if (changes.body) {
        memcpy(f->after, f->before, f->count * sizeof *f->after);
        return find_values(f, changes, f->after, true);
    }
    memset(f->after, 0, f->count * sizeof *f->after);
    find_values(f, after, f->after, false);
    if (!before.body || !after.body) return UINT64_MAX;
    for (uint32_t i = 0; i < f->count; i++)
        changed |= (uint64_t)!same_value(&f->before[i], &f->after[i]) << i % 64;
    return changed;
}

/* --- masks ------------------------------------------------------------------------------------ */

vel_status index_mask_make(index_list *list, const vel_names *names, index_mask *out) {
    vel_status status = index_fields_refresh(list, names);
    *out = (index_mask){0};
    for (uint32_t i = 0; !status && i < list->fields->count; i++) {
        uint32_t number = list->fields->names[i].number;
        out->words[number / 64 % 4] |= (uint64_t)1 << number % 64;
    }
    return status;
}

/* The next field that is in the mask, including its name. */
VEL_INLINE index_value next_masked(const index_mask *m, vel_fields *it) {
    while (it->left && it->at) {
        uint32_t number;
        const uint8_t *field = it->at, *value;
        it->left--;
        it->at = field_skim(field, it->end, &number, &value);
        if (it->at && m->words[number / 64 % 4] >> number % 64 & 1)
            return (index_value){field, it->at};
    }
    return (index_value){0};
}

bool index_mask_any_in(const index_mask *m, index_body body) {
    vel_fields it;
    return fields_begin(&it, body.body, body.size) || next_masked(m, &it).at;
}

bool index_mask_differs(const index_mask *m, index_body before, index_body after) {
    vel_fields first, second;
    if (fields_begin(&first, before.body, before.size) ||
        fields_begin(&second, after.body, after.size))
        return true;
    for (;;) {
        index_value a = next_masked(m, &first), b = next_masked(m, &second);
        if (!same_value(&a, &b)) return true;
        if (!a.at) return false;
    }
}
