/* edit_check.c: decides whether an edit program is covered, without a document. See edit.h. */
#include "value/edit.h"
#include "value/value_depth.h"

static const char *const operator_names[EDIT_POP + 1] = {
    [EDIT_SET] = "$set", [EDIT_UNSET] = "$unset", [EDIT_INC] = "$inc", [EDIT_MUL] = "$mul",
    [EDIT_MIN] = "$min", [EDIT_MAX] = "$max", [EDIT_CURRENT_DATE] = "$currentDate",
    [EDIT_SET_ON_INSERT] = "$setOnInsert", [EDIT_PUSH] = "$push", [EDIT_ADD_TO_SET] = "$addToSet",
    [EDIT_PULL] = "$pull", [EDIT_PULL_ALL] = "$pullAll", [EDIT_POP] = "$pop",
};

uint8_t edit_operator_named(const uint8_t *name, size_t size) {
    for (uint8_t op = EDIT_SET; op <= EDIT_POP && size > 1; op++)
        if (name[1] == (uint8_t)operator_names[op][1] && size == strlen(operator_names[op]) &&
            memcmp(name, operator_names[op], size) == 0)
            return op;
    return 0;
}

static bool is_named(const vel_field *f, const char *name) {
    return f->name_size == strlen(name) && memcmp(f->name, name, f->name_size) == 0;
}

/* Names that start with $ are always inline. */
static bool has_modifier(const value_parts *object) {
    vel_fields it;
    vel_field f;
    if (fields_begin(&it, object->data, object->size)) return false;
    while (!fields_next(&it, &f))
        if (f.name_size && f.name[0] == '$') return true;
    return false;
}

static bool read_list(const value_parts *list, edit_elements *out) {
    if (list->kind != KIND_LIST) return false;
    out->end = list->data + list->size;
    return (out->at = varint_read(list->data, out->end, &out->count)) != NULL;
}

static bool read_modifiers(edit_operator op, const value_parts *object, edit_elements *out) {
    vel_fields it;
    vel_field f;
    bool has_each = false;
    if (fields_begin(&it, object->data, object->size)) return false;
    while (!fields_next(&it, &f)) {
        value_parts given = parts_read(f.value);
        if (is_named(&f, "$each")) {
            if (!(has_each = read_list(&given, out))) return false;
        } else if (op != EDIT_PUSH || given.kind != KIND_INT) {
            return false;
        } else if (is_named(&f, "$slice")) {
            out->slice = given.number;
        } else if (is_named(&f, "$position")) {
            out->position = given.number;
        } else {
            return false;
        }
    }
    return has_each;
}

bool edit_elements_read(edit_operator op, const uint8_t *value, const uint8_t *end,
                        edit_elements *out) {
    value_parts given = parts_read(value);
    *out = (edit_elements){value, end, 1, INT64_MAX, INT64_MAX};
    if (op == EDIT_PULL_ALL) return read_list(&given, out);
    if (given.kind != KIND_OBJECT) return true;
    if (op == EDIT_PULL) return false;  /* an object is a filter */
    return !has_modifier(&given) || read_modifiers(op, &given, out);
}

static bool argument_covered(edit_operator op, const vel_field *edit) {
    value_parts given = parts_read(edit->value);
    edit_elements elements;
    switch (op) {
    case EDIT_SET: case EDIT_UNSET: case EDIT_MIN: case EDIT_MAX: case EDIT_SET_ON_INSERT:
        return true;
    case EDIT_INC: case EDIT_MUL:
        return given.kind == KIND_INT || given.kind == KIND_FLOAT || given.kind == KIND_DECIMAL;
    case EDIT_CURRENT_DATE:
        return *edit->value == TAG_TRUE;
    case EDIT_POP:
        return given.kind == KIND_INT && (given.number == 1 || given.number == -1);
    case EDIT_PUSH: case EDIT_ADD_TO_SET: case EDIT_PULL: case EDIT_PULL_ALL:
        return edit_elements_read(op, edit->value, edit->next, &elements);
    case EDIT_BIT:
        return read_list(&given, &elements) && elements.count == 2 &&
               parts_read(elements.at).kind == KIND_INT &&
               parts_read(value_skip(elements.at, elements.end)).kind == KIND_INT;
    case EDIT_RENAME:
        return given.kind == KIND_STRING;
    default:
        return false;
    }
}

typedef struct { const uint8_t *text; size_t size; } edit_path;

/* Whether `inner` is the path `outer`, or a path below it. */
static bool is_within(edit_path inner, edit_path outer) {
    return (inner.size == outer.size || (inner.size > outer.size && inner.text[outer.size] == '.'))
           && memcmp(inner.text, outer.text, outer.size) == 0;
}

/* The number of components of a path, or 0 if it is not covered. */
static size_t count_parts(edit_path path) {
    size_t parts = 0;
    bool at_start = true;
    if (path.size > EDIT_PATH_SIZE_MAX || is_within(path, (edit_path){(const uint8_t *)"_id", 3}))
        return 0;
    for (size_t i = 0; i < path.size; i++) {
        if (at_start && (path.text[i] == '.' || path.text[i] == '$')) return 0;
        parts += at_start;
        at_start = path.text[i] == '.';
    }
    return at_start ? 0 : parts;
}

/* Append a path unless it overlaps an earlier one. Returns as count_parts does. */
static size_t add_path(edit_path *paths, size_t *count, edit_path path) {
    for (size_t i = 0; i < *count; i++)
        if (is_within(path, paths[i]) || is_within(paths[i], path)) return 0;
    paths[(*count)++] = path;
    return count_parts(path);
}

bool edits_covered(const uint8_t *edits, size_t size) {
    edit_path paths[2 * EDITS_MAX];
    size_t count = 0;
    vel_fields it;
    vel_field edit;
    if (fields_begin(&it, edits, size) || it.left > EDITS_MAX) return false;
    while (!fields_next(&it, &edit)) {
        if (!edit.name_size || !argument_covered(edit.name[0], &edit)) return false;
        size_t parts = add_path(paths, &count, (edit_path){edit.name + 1, edit.name_size - 1});
        /* The last component counts as a level, because a list operator puts its argument in it. */
        if (!parts || parts > VALUE_DEPTH_MAX ||
            !value_nests_within(edit.value, VALUE_DEPTH_MAX - parts))
            return false;
        if (edit.name[0] != EDIT_RENAME) continue;
        value_parts target = parts_read(edit.value);
        parts = add_path(paths, &count, (edit_path){target.data, target.size});
        if (!parts || parts > VALUE_DEPTH_MAX) return false;
    }
    return true;
}

bool edits_can_be_sent(const uint8_t *edits, size_t size) {
    vel_fields it;
    vel_field edit;
    if (fields_begin(&it, edits, size)) return false;
    while (!fields_next(&it, &edit))
        if (!edit.name_size || edit.name[0] > EDIT_POP) return false;
    return true;
}
