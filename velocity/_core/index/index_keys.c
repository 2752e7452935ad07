/* index_keys.c: the keys of a document in an index. See index.h. */

#include "db/engine.h"
#include "eval/filter.h"
#include "index/index.h"
#include "value/unknown_tags.h"
#include "value/value_key.h"

void index_keys_open(index_keys *k) {
    buffer_borrow(&k->bytes, k->bytes_few, sizeof k->bytes_few);
    buffer_borrow(&k->spans, (uint8_t *)k->spans_few, sizeof k->spans_few);
    k->count = k->lists = 0;
}

void index_keys_free(index_keys *k) {
    buffer_free(&k->bytes);
    buffer_free(&k->spans);
}

static vel_status key_error(const vel_index *ix, vel_status status, const vel_path *path,
                            const char *why, vel_error *error) {
    if (status == VEL_E_CORRUPT) return body_unreadable(error);
    if (status != VEL_E_TOO_LARGE && status != VEL_E_UNINDEXABLE) return status;
    int size = path->text_size < 80 ? (int)path->text_size : 80;
    return vel_fail(error, VEL_E_UNINDEXABLE, 0, NULL, 0,
                    "index '%.60s' of collection '%.60s': field '%.*s' "
                    "%s", ix->name, collection_name(ix->collection),
                    size, (const char *)path->text, why);
}

#define TOO_LONG "exceeds the index key limit of 1,024 bytes"
#define TWO_LISTS "and another indexed field both contain lists, but at most one may"

static vel_status add_span(index_keys *k, size_t start) {
    vel_status status = buffer_reserve(&k->spans, sizeof(index_key_span));
    if (status) return status;
    index_key_span *span = (index_key_span *)(void *)(k->spans.data + k->spans.size);
    *span = (index_key_span){(uint32_t)start, (uint32_t)(k->bytes.size - start)};
    k->spans.size += sizeof(index_key_span);
    k->count++;
    return VEL_OK;
}

/* --- one field -------------------------------------------------------------------------------- */

typedef struct {
    index_keys *keys;
    const vel_names *names;
    bool descending, list;     /* list: the path crosses a list or ends in one */
    vel_status status;
} field_reader;

static void add_value(field_reader *r, const uint8_t *value, const uint8_t *end) {
    vel_buffer *bytes = &r->keys->bytes;
    size_t start = bytes->size;
    r->status = value_key(value, end, r->names, start + INDEX_KEY_MAX, bytes);
    if (!r->status && r->descending)
        r->status = value_key_descend(bytes, start, start + INDEX_KEY_MAX);
    if (!r->status) r->status = add_span(r->keys, start);
}

static bool is_list(const uint8_t *value) { return *value == TAG_LIST8 || *value == TAG_LIST32; }

/* path_visitor */
static bool visit_value(void *context, const uint8_t *value, const uint8_t *end, unsigned flags) {
    field_reader *r = context;
    uint32_t count = 0;
    bool list = value && is_list(value);
    if (flags & PATH_BESIDE_POSITION) return false;
    if (list || flags & PATH_THROUGH_LIST) r->list = true;
    if (!list || flags & PATH_AT_POSITION) {  /* filters do not expand such a list either */
        add_value(r, value, end);
        return r->status != VEL_OK;
    }
    const uint8_t *p = varint_read(value + (*value == TAG_LIST8 ? 2 : 5), end, &count);
    if (!p) r->status = VEL_E_CORRUPT;
    else if (!count) add_value(r, value, end);
    for (; !r->status && count; count--) {
        const uint8_t *next = value_skip(p, end);
        if (next) add_value(r, p, next);
        else r->status = VEL_E_CORRUPT;
        p = next;
    }
    return r->status != VEL_OK;
}

typedef struct { const uint8_t *key; uint32_t size; } key_ref;

static int compare_keys(const void *a, const void *b) {
    const key_ref *x = a, *y = b;
    int order = memcmp(x->key, y->key, x->size < y->size ? x->size : y->size);
    return order ? order : (x->size > y->size) - (x->size < y->size);
}

static vel_status sort_spans(index_keys *k) {
    index_key_span *spans = (index_key_span *)(void *)k->spans.data;
    size_t kept = 0;
    if (k->count < 2) return VEL_OK;
    key_ref *keys = malloc(k->count * sizeof *keys);
    if (!keys) return VEL_E_NOMEM;
    for (size_t i = 0; i < k->count; i++)
        keys[i] = (key_ref){k->bytes.data + spans[i].at, spans[i].size};
    qsort(keys, k->count, sizeof *keys, compare_keys);
    for (size_t i = 0; i < k->count; i++) {
        if (i && compare_keys(&keys[i - 1], &keys[i]) == 0) continue;
        spans[kept++] = (index_key_span){(uint32_t)(keys[i].key - k->bytes.data), keys[i].size};
    }
    free(keys);
    k->count = kept;
    k->spans.size = kept * sizeof *spans;
    return VEL_OK;
}

/* The distinct keys of one field, in order. */
static vel_status read_field(vel_index *ix, uint32_t i, const uint8_t *body, size_t size,
                             index_keys *k, bool *list, vel_error *error) {
    field_reader r = {k, ix->collection->names, ix->descending[i] != 0, false, VEL_OK};
    k->bytes.size = k->spans.size = k->count = 0;
    path_visit(&ix->paths[i], body, size, visit_value, &r);
    /* The path crosses a list with nothing to traverse. */
    if (!r.status && !k->count) {
        r.list = true;
        add_value(&r, NULL, NULL);
    }
    if (r.status) return key_error(ix, r.status, &ix->paths[i], TOO_LONG, error);
    *list = r.list;
    return sort_spans(k);
}

/* --- a document ------------------------------------------------------------------------------- */

/* Append each key of `more` to each key of *k. At least one of the two has a single key. */
static vel_status concatenate(index_keys *k, const index_keys *more) {
    index_keys result;
    vel_status status = VEL_OK;
    const index_key_span *head = index_keys_spans(k), *tail = index_keys_spans(more);
    index_keys_open(&result);
    for (size_t i = 0; i < k->count && !status; i++) {
        for (size_t j = 0; j < more->count && !status; j++) {
            size_t start = result.bytes.size;
            size_t sum = (size_t)head[i].size + tail[j].size;
            if (sum > INDEX_KEY_MAX) status = VEL_E_TOO_LARGE;
            if (!status) status = buffer_reserve(&result.bytes, sum);
            if (status) break;
            memcpy(result.bytes.data + start, k->bytes.data + head[i].at, head[i].size);
            memcpy(result.bytes.data + start + head[i].size, more->bytes.data + tail[j].at,
                   tail[j].size);
            result.bytes.size += sum;
            status = add_span(&result, start);
        }
    }
    k->bytes.size = k->spans.size = k->count = 0;
    if (!status) status = buffer_reserve(&k->bytes, result.bytes.size);
    if (!status) status = buffer_reserve(&k->spans, result.spans.size);
    if (!status) {
        memcpy(k->bytes.data, result.bytes.data, result.bytes.size);
        memcpy(k->spans.data, result.spans.data, result.spans.size);
        k->bytes.size = result.bytes.size;
        k->spans.size = result.spans.size;
        k->count = result.count;
    }
    index_keys_free(&result);
    return status;
}

/* The multikey case: compute the keys of each field separately, then combine them. */
static vel_status read_lists(vel_index *ix, const uint8_t *body, size_t size, index_keys *k,
                             vel_error *error) {
    index_keys field;
    bool list;
    uint32_t lists = 0;  /* bit i: field i has one */
    vel_status status = read_field(ix, 0, body, size, k, &list, error);
    if (!status) lists = list;
    index_keys_open(&field);
    for (uint32_t i = 1; i < ix->field_count && !status; i++) {
        status = read_field(ix, i, body, size, &field, &list, error);
        if (!status && list && lists)
            status = key_error(ix, VEL_E_UNINDEXABLE, &ix->paths[i], TWO_LISTS, error);
        if (!status) lists |= (uint32_t)list << i;
        if (!status)
            status = key_error(ix, concatenate(k, &field), &ix->paths[i], TOO_LONG, error);
    }
    index_keys_free(&field);
    k->lists = lists;
    return status;
}

/* Here and below, if `values` is NULL they are looked up in the body. */
bool index_includes(const vel_index *ix, index_body b, const index_value *values) {
    const vel_filter *where = ix->where;
    if (vel_likely(!where)) return true;
    if (!values) return filter_matches(where, b.body, b.size);
    for (uint32_t i = 0; i < where->fused_count; i++) {
        const index_value *v = &values[ix->where_fields[i]];
        if (filter_try_fused(where, i, v->at, v->end) != FILTER_YES) return false;
    }
    return filter_try_rest(where, b.body, b.size) == FILTER_YES;
}

VEL_INLINE index_value find_value(const vel_index *ix, uint32_t i, index_body b,
                                  const index_value *values, bool *list) {
    if (vel_likely(values && ix->paths[i].count == 1)) return values[ix->fields[i]];
    index_value v = {0};
    bool crosses_list;
    if (values) {
        v = values[ix->fields[i]];
        v.at = path_find_below(&ix->paths[i], v.at, &v.end, &crosses_list);
    } else {
        v.at = path_find(&ix->paths[i], b.body, b.size, &v.end, &crosses_list);
    }
    *list = crosses_list;
    return v;
}

vel_status index_keys_found(vel_index *ix, index_body b, const index_value *values, index_keys *k,
                            vel_error *error) {
    k->bytes.size = k->spans.size = k->count = k->lists = 0;
    for (uint32_t i = 0; i < ix->field_count; i++) {
        bool list = false;
        index_value v = find_value(ix, i, b, values, &list);
        if (list || (v.at && is_list(v.at))) return read_lists(ix, b.body, b.size, k, error);
        size_t start = k->bytes.size;
        vel_status status = value_key(v.at, v.end, ix->collection->names, INDEX_KEY_MAX,
                                      &k->bytes);
        if (!status && ix->descending[i])
            status = value_key_descend(&k->bytes, start, INDEX_KEY_MAX);
        if (vel_unlikely(status)) return key_error(ix, status, &ix->paths[i], TOO_LONG, error);
    }
    return add_span(k, 0);
}

vel_status index_keys_of(vel_index *ix, const uint8_t *body, size_t size, index_keys *k,
                         vel_error *error) {
    index_body b = {body, size};
    for (uint32_t i = 0; i < ix->field_count; i++)
        path_resolve(&ix->paths[i], ix->collection->names);
    if (ix->where) filter_resolve(ix->where);
    k->count = k->lists = 0;
    return REJECT_UNKNOWN_TAGS(
        index_includes(ix, b, NULL) ? index_keys_found(ix, b, NULL, k, error) : VEL_OK, error);
}
