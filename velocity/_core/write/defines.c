/* defines.c: see defines.h. */
#include "write/defines.h"

/* `extent`: the last of the new names. */
static vel_status add(vel_buffer *defines, define_head head, uint32_t extent) {
    const vel_names *names = head.collection->names;
    size_t at = defines->size;
    vel_status status = buffer_reserve(defines, sizeof head);
    if (status) return status;
    defines->size += sizeof head;
    if (use_is_gap(head.restores)) status = names_write_one(names, head.number, defines);
    else status = names_write_as(names, NAMES_FOR_FILE, head.number + 1, extent - head.number,
                                 defines);
    head.size = (uint32_t)(defines->size - at - sizeof head);
    memcpy(defines->data + at, &head, sizeof head);
    if (status) defines->size = at;
    return status;
}

vel_status defines_add_new(vel_buffer *defines, vel_collection *c, uint32_t extent) {
    define_head head = {.collection = c, .number = c->names_logged};
    vel_status status = add(defines, head, extent);
    if (!status) c->names_logged = extent;
    return status;
}

typedef struct { vel_buffer *defines; vel_collection *c; vel_status status; } user;

static void use_name(void *context, uint32_t number) {
    user *u = context;
    name_use use = name_use_of(u->c->names, number);
    if (use == NAME_KEPT || u->status) return;
    define_head head = {.collection = u->c, .number = number, .restores = use};
    if (use_is_gap(use)) u->status = add(u->defines, head, 0);
    if (!u->status) name_change_use(u->c->names, number, use, NAME_KEPT);
}

vel_status defines_add_used(vel_buffer *defines, vel_collection *c, const uint8_t *body,
                            size_t size) {
    user u = {defines, c, VEL_OK};
    (void)body_visit_unkept(body, size, c->names, use_name, &u);  /* the body is valid */
    return u.status;
}

void defines_revert(const vel_buffer *defines) {
    define_head head;
    for (size_t at = 0; at < defines->size;) {
        defines_next(defines, &at, &head);
        vel_collection *c = head.collection;
        if (use_is_gap(head.restores))
            name_change_use(c->names, head.number, NAME_KEPT, head.restores);
        else if (head.number < c->names_logged) c->names_logged = head.number;
    }
}
