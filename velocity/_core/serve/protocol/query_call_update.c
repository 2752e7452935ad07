/* query_call_update.c: encodes the update of a call for the write path. See query_call.h. */
#include "db/write.h"
#include "serve/protocol/fast_path.h"
#include "serve/protocol/query_call.h"
#include "value/edit.h"
#include "value/value_inline.h"

/* Whether a value is an object of at least one field, each of which an update simply assigns. */
static bool is_flat(filter_value object) {
    vel_fields it;
    vel_field f;
    bool flat = call_enter(object, KIND_OBJECT, &it) && it.left;
    while (flat && !fields_next(&it, &f))
        flat = f.name_size && !call_name_is_operator(&f) && !call_name_is(&f, "_id") &&
               !memchr(f.name, '.', f.name_size);
    return flat;
}

/* The argument of $set if that is the only operator, and otherwise the update itself. */
static filter_value without_set(filter_value update) {
    vel_fields it;
    vel_field f;
    bool single = call_enter(update, KIND_OBJECT, &it) && it.left == 1 && !fields_next(&it, &f);
    return single && call_name_is(&f, "$set") ? call_value_of(&f) : update;
}

static bool add_edit(uint8_t op, const vel_field *path, const vel_names *names, vel_buffer *out) {
    /* A name that begins with a control character may be a marker (message.pxi). */
    if (!path->name_size || *path->name < ' ' || out->data[0]++ == EDITS_MAX ||
        buffer_reserve(out, path->name_size + 8))
        return false;
    uint8_t *p = out->data + out->size;
    *p++ = 0;
    p = varint_write(p, path->name_size + 1);
    *p++ = op;
    memcpy(p, path->name, path->name_size);
    out->size = (size_t)(p + path->name_size - out->data);
    return value_from_inline(path->value, path->next, names, out);
}

static bool add_edits(filter_value update, const vel_names *names, vel_buffer *out) {
    vel_fields operators, paths;
    vel_field each, path;
    const char *why;
    if (!call_enter(update, KIND_OBJECT, &operators) || !operators.left || buffer_reserve(out, 1))
        return false;
    out->data[out->size++] = 0;  /* the count */
    while (!fields_next(&operators, &each)) {
        uint8_t op = edit_operator_named(each.name, each.name_size);
        if (!op || !call_enter(call_value_of(&each), KIND_OBJECT, &paths) || !paths.left)
            return false;
        while (!fields_next(&paths, &path))
            if (!add_edit(op, &path, names, out)) return false;
    }
    return !fast_path_check_edits(out->data, out->size, names, &why);
}

uint8_t query_call_update(const query_call *call, const vel_names *names, vel_buffer *out) {
    filter_value fields = without_set(call->update);
    if (is_flat(fields))
        return body_from_inline(fields.at, fields.end, names, out) ? WRITE_MERGE : 0;
    return add_edits(call->update, names, out) ? WRITE_EDIT : 0;
}
