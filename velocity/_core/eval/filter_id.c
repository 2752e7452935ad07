/* filter_id.c: evaluates a filter on a copy of a body that has the record's id as a field. See
 * filter.h. */
#include "eval/filter.h"

#define BODY_FEW 1024u  /* bytes of a copy that needs no malloc */

static const uint8_t id_name[] = {'_', 'i', 'd'};

static uint32_t id_number(const vel_filter *f) {
    return names_find(f->names, id_name, sizeof id_name);
}

static bool is_id(const vel_field *field, uint32_t number) {
    if (field->number) return field->number == number;
    return field->name_size == sizeof id_name && !memcmp(field->name, id_name, sizeof id_name);
}

static uint8_t *write_id(uint8_t *p, uint32_t number, const vel_record *r) {
    bool ascii = ascii_valid(r->id, r->id_size);
    p = varint_write(p, number);
    if (!number) {
        *p++ = sizeof id_name;
        p = (uint8_t *)memcpy(p, id_name, sizeof id_name) + sizeof id_name;
    }
    if (ascii && r->id_size <= SHORT_SIZE_MAX) {
        *p++ = (uint8_t)(TAG_SHORT + r->id_size);
    } else if (r->id_size <= UINT8_MAX) {
        *p++ = ascii ? TAG_ASCII8 : TAG_UTF8_8;
        *p++ = (uint8_t)r->id_size;
    } else {
        *p++ = ascii ? TAG_ASCII32 : TAG_UTF8_32;
        store_u32(p, r->id_size);
        p += 4;
    }
    return (uint8_t *)memcpy(p, r->id, r->id_size) + r->id_size;
}

typedef enum {
    ID_FIRST,     /* needs no search: a path selects the first field of its name */
    ID_IN_PLACE,  /* of a stored "_id", or else last. Python sees the order of the fields */
} id_position;

/* Replace *out with the record's body, with the id as the field with this name number. */
VEL_INLINE vel_status body_with_id(const vel_record *r, uint32_t number, id_position position,
                                   vel_buffer *out) {
    vel_fields it;
    vel_field field;
    out->size = 0;
    if (buffer_reserve(out, (size_t)r->body_size + r->id_size + 24)) return VEL_E_NOMEM;
    if (fields_begin(&it, r->body, r->body_size)) it = (vel_fields){r->body, r->body, 0};
    const uint8_t *first = it.at, *stored = position == ID_FIRST ? first : it.end, *after = stored;
    uint32_t count = it.left + 1;
    for (const uint8_t *at = it.at; stored == it.end && !fields_next(&it, &field); at = it.at) {
        if (!is_id(&field, number)) continue;
        stored = at;
        after = it.at;
        count--;
    }
    uint8_t *p = varint_write(out->data, count);
    memcpy(p, first, (size_t)(stored - first));
    p = write_id(p + (stored - first), number, r);
    memcpy(p, after, (size_t)(it.end - after));
    out->size = (size_t)(p + (it.end - after) - out->data);
    return VEL_OK;
}

static vel_status decide(const vel_filter *f, const uint8_t *body, size_t size, bool *matches) {
    int answer = filter_decide(f, body, size);
    *matches = answer > 0;
    return answer < 0 ? VEL_E_PYTHON : VEL_OK;
}

/* Both functions start again if "_id" gets a name number meanwhile, which happens at most once:
 * another thread may have resolved the filter's paths to it. */
filter_result filter_try_with_id(vel_filter *f, const vel_record *r) {
    uint8_t few[BODY_FEW];
    vel_buffer body;
    filter_result result;
    uint32_t number;
    buffer_borrow(&body, few, sizeof few);
    do {
        number = id_number(f);
        filter_resolve(f);
        result = body_with_id(r, number, ID_FIRST, &body) ? FILTER_MAYBE
                                                          : filter_try(f, body.data, body.size);
    } while (number != id_number(f));
    buffer_free(&body);
    return result;
}

vel_status filter_decide_record(vel_filter *f, const vel_record *r, bool *matches) {
    if (!f->reads_id) return decide(f, r->body, r->body_size, matches);
    vel_buffer body = {0};
    vel_status status;
    uint32_t number;
    do {
        number = id_number(f);
        filter_resolve(f);
        status = body_with_id(r, number, ID_IN_PLACE, &body);
        if (!status) status = decide(f, body.data, body.size, matches);
    } while (!status && number != id_number(f));
    buffer_free(&body);
    return status;
}
