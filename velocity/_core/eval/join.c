/* join.c: see join.h. */
#include "eval/join.h"

#include "base/limits.h"
#include "value/value_depth.h"
#include "value/value_inline.h"

#define OBJECT_HEAD 5u  /* bytes of a wide tag and its size */
#define VARINT_MAX 5u

static const uint8_t id_name[] = {0, 3, '_', 'i', 'd'};  /* inline */

vel_status join_open(vel_join *j, const uint8_t *dotted, size_t size) {
    *j = (vel_join){0};
    return path_compile(&j->path, dotted, size);
}

void join_clear(vel_join *j) {
    buffer_free(&j->documents);
    buffer_free(&j->scratch);
    key_table_free(&j->keys);
    free(j->last);
    free(j->matches);
    *j = (vel_join){.path = j->path, .exact = j->exact};
}

void join_close(vel_join *j) {
    join_clear(j);
    path_free(&j->path);
    *j = (vel_join){0};
}

uint64_t join_memory(const vel_join *j) {
    return j->documents.size + key_table_memory(&j->keys) +
           j->match_count * (uint64_t)(sizeof *j->matches + sizeof *j->last);
}

/* --- building --------------------------------------------------------------------------------- */

/* Append a document with its id, which hides a stored field of that name. */
static vel_status append_document(vel_join *j, const vel_names *names, const vel_record *r) {
    vel_fields it;
    vel_field f;
    j->scratch.size = 0;
    if (!body_to_inline(r->body, r->body_size, names, &j->scratch)) return VEL_MISMATCH;
    value_parts body = parts_read(j->scratch.data);
    if (fields_begin(&it, body.data, body.size)) return VEL_E_CORRUPT;
    size_t most = JOIN_LIST_HEAD + OBJECT_HEAD + VARINT_MAX + sizeof id_name + STRING_HEAD_MAX +
                  r->id_size + body.size;
    if (most > UINT32_MAX) return VEL_E_TOO_LARGE;
    if (buffer_reserve(&j->documents, most)) return VEL_E_NOMEM;
    const path_part id = {.name = id_name + 2, .size = id_name[1]};
    bool hides = cell_body_field(body.data, it.end, &id).type != CELL_MISSING;
    uint8_t *list = j->documents.data + j->documents.size, *object = list + JOIN_LIST_HEAD;
    uint8_t *p = varint_write(object + OBJECT_HEAD, it.left + !hides);
    memcpy(p, id_name, sizeof id_name);
    p = string_write(p + sizeof id_name, r->id, r->id_size);
    for (const uint8_t *from = it.at; fields_next(&it, &f) == VEL_OK; from = it.at) {
        if (hides && !bytes_order(f.name, f.name_size, id.name, id.size)) continue;
        memcpy(p, from, (size_t)(it.at - from));
        p += it.at - from;
    }
    *list = TAG_LIST32;
    store_u32(list + 1, (uint32_t)(p - list) - OBJECT_HEAD);
    list[OBJECT_HEAD] = 1;
    *object = TAG_OBJECT32;
    store_u32(object + 1, (uint32_t)(p - object) - OBJECT_HEAD);
    j->documents.size += (size_t)(p - list);
    return VEL_OK;
}

static vel_status add_key(vel_join *j, const vel_names *names, vel_cell value, size_t document) {
    uint32_t key, known = j->keys.count;
    j->scratch.size = 0;
    if (j->match_count >= UINT32_MAX / 4) return VEL_E_TOO_LARGE;
    if (array_reserve(j->last, known, j->last_capacity, 1, 64) ||
        array_reserve(j->matches, j->match_count, j->match_capacity, 1, 64))
        return VEL_E_NOMEM;
    vel_status status = cell_append_key(names, value, &j->scratch);
    if (!status) status = key_table_add(&j->keys, j->scratch.data, j->scratch.size, &key);
    if (status) return status;
    uint32_t previous = key == known ? 0 : j->last[key];
    if (previous && j->matches[previous - 1].document == document) return VEL_OK;
    j->matches[j->match_count++] = (join_match){document, previous};
    j->last[key] = j->match_count;
    return VEL_OK;
}

vel_status join_add(vel_join *j, const vel_names *names, const uint8_t *record) {
    vel_record r;
    size_t document = j->documents.size;
    record_read(record, &r);
    vel_status status = append_document(j, names, &r);
    if (status) return status;
    if (!value_nests_within(join_list(j, document).as.encoded, VALUE_DEPTH_MAX))
        return VEL_MISMATCH;
    vel_cell value = join_document(j, document), item;
    for (uint32_t i = 0; i < j->path.count; i++) {
        if (cell_is_list(value)) return VEL_MISMATCH;
        value = cell_is_object(value) ? cell_field(value, &j->path.parts[i]) : cell_missing();
    }
    if (value.type == CELL_MISSING && !j->exact) value = cell_null();
    status = add_key(j, names, value, document);
    if (cell_is_list(value) && !j->exact)
        for (cell_items it = cell_items_begin(value); !status && cell_items_next(&it, &item);)
            status = add_key(j, names, item, document);
    return status ? status : limits_hold(join_memory(j));
}

/* --- probing ---------------------------------------------------------------------------------- */

static vel_status append_matches(const vel_join *j, const vel_names *names, vel_cell value,
                                 vel_buffer *key, vel_buffer *found) {
    uint32_t number;
    key->size = 0;
    vel_status status = cell_append_key(names, value, key);
    if (status || !key_table_find(&j->keys, key->data, key->size, &number)) return status;
    for (uint32_t at = j->last[number]; at; at = j->matches[at - 1].previous) {
        if (buffer_reserve(found, sizeof(size_t))) return VEL_E_NOMEM;
        memcpy(found->data + found->size, &j->matches[at - 1].document, sizeof(size_t));
        found->size += sizeof(size_t);
    }
    return VEL_OK;
}

static int offsets_order(const void *a, const void *b) {
    size_t x = *(const size_t *)a, y = *(const size_t *)b;
    return (x > y) - (x < y);
}

static void sort_distinct(vel_buffer *found) {
    size_t *documents = (size_t *)(void *)found->data, count = found->size / sizeof(size_t);
    size_t kept = 1;
    if (count < 2) return;
    qsort(documents, count, sizeof *documents, offsets_order);
    for (size_t i = 1; i < count; i++)
        if (documents[i] != documents[kept - 1]) documents[kept++] = documents[i];
    found->size = kept * sizeof(size_t);
}

vel_status join_find(const vel_join *j, const vel_names *names, vel_cell local, vel_buffer *key,
                     vel_buffer *found) {
    vel_status status = VEL_OK;
    cell_items it = {0};
    found->size = 0;
    if (cell_is_list(local) && !j->exact) it = cell_items_begin(local);
    if (!it.left) {
        bool none = !j->exact && (local.type == CELL_MISSING || cell_is_list(local));
        status = append_matches(j, names, none ? cell_null() : local, key, found);
    }
    while (!status && cell_items_next(&it, &local)) {
        status = append_matches(j, names, local, key, found);
        /* Repeated elements must not make the list grow without bound. */
        if (found->size / sizeof(size_t) > 2 * (size_t)j->match_count) sort_distinct(found);
    }
    sort_distinct(found);
    return status;
}
