/* sort.c: see sort.h. */
#include "eval/sort.h"

#include "base/limits.h"
#include "base/merge_sort.h"
#include "value/projection.h"
#include "value/record.h"
#include "value/unknown_tags.h"
#include "value/value_key.h"
#include "value/value_parts.h"

#define TRIM_SLACK 128u   /* records allowed beyond twice `wanted` before trimming */
#define INSERTED_MAX 32u  /* records that are selected by insertion rather than by sorting all */
#define TRIM_BYTES ((size_t)4 << 20)  /* of records, above which there is no such slack */

void sort_open(vel_sort *s, const vel_names *names, uint64_t wanted) {
    memset(s, 0, sizeof *s);
    s->names = names;
    s->wanted = wanted;
}

void sort_clear(vel_sort *s) {
    s->records.size = s->keys.size = s->entries.size = s->cutoff.size = s->spills = 0;
}

void sort_close(vel_sort *s) {
    for (uint32_t i = 0; i < s->field_count; i++) path_free(&s->fields[i].path);
    s->field_count = 0;
    buffer_free(&s->records);
    buffer_free(&s->keys);
    buffer_free(&s->entries);
    buffer_free(&s->cutoff);
}

vel_status sort_by(vel_sort *s, const uint8_t *dotted, size_t size, bool descending) {
    if (s->field_count == SORT_FIELDS_MAX) return VEL_E_INVALID;
    sort_field *field = &s->fields[s->field_count];
    vel_status status = path_compile(&field->path, dotted, size);
    if (status) {
        path_free(&field->path);
        return status;
    }
    field->descending = descending;
    field->id = size == 3 && memcmp(dotted, "_id", 3) == 0;
    s->field_count++;
    return VEL_OK;
}

/* --- keys ----------------------------------------------------------------------------------- */

typedef struct {
    vel_sort *s;
    bool descending, any;
    size_t at, size;           /* the best key so far, at the end of s->keys */
    vel_status status;
} chooser;

static void choose(chooser *c, const uint8_t *value, const uint8_t *end, bool empty_list) {
    vel_buffer *keys = &c->s->keys;
    size_t start = keys->size;
    if (!empty_list) c->status = value_key(value, end, c->s->names, SIZE_MAX, keys);
    else if (!(c->status = buffer_reserve(keys, 1))) keys->data[keys->size++] = KEY_EMPTY_LIST;
    if (c->status) return;
    size_t size = keys->size - start;
    if (c->any) {
        int order = bytes_order(keys->data + start, size, keys->data + c->at, c->size);
        if (c->descending ? order > 0 : order < 0) {
            memmove(keys->data + c->at, keys->data + start, size);
            c->size = size;
        }
        keys->size = c->at + c->size;
        return;
    }
    c->any = true;
    c->at = start;
    c->size = size;
}

static bool visit(void *context, const uint8_t *value, const uint8_t *end, unsigned flags) {
    chooser *c = context;
    if (flags & PATH_BESIDE_POSITION) return false;
    value_parts list = {0};
    uint32_t count = 0;
    const uint8_t *element = NULL, *next, *stop;
    if (value && (list = parts_read(value)).kind == KIND_LIST)
        element = varint_read(list.data, list.data + list.size, &count);
    if (!element || !count) {
        choose(c, value, end, element != NULL);
        return c->status != VEL_OK;
    }
    stop = list.data + list.size;
    for (; count && !c->status && (next = value_skip(element, stop)); count--, element = next)
        choose(c, element, next, false);
    return c->status != VEL_OK;
}

static vel_status add_key(vel_sort *s, const vel_record *r) {
    for (uint32_t i = 0; i < s->field_count; i++) {
        sort_field *field = &s->fields[i];
        size_t at = s->keys.size;
        chooser c = {s, field->descending, false, at, 0, VEL_OK};
        if (field->id) {
            c.status = value_key_text(KEY_STRING, r->id, r->id_size, SIZE_MAX, &s->keys);
        } else {
            path_resolve(&field->path, s->names);
            path_visit(&field->path, r->body, r->body_size, visit, &c);
            if (!c.status && !c.any) choose(&c, NULL, NULL, false);
        }
        if (!c.status && field->descending) c.status = value_key_descend(&s->keys, at, SIZE_MAX);
        if (c.status || field->id) return c.status;
    }
    return value_key_text(KEY_STRING, r->id, r->id_size, SIZE_MAX, &s->keys);
}

/* --- order ---------------------------------------------------------------------------------- */

int sort_compare(const void *a, const void *b) {
    const sort_item *x = a, *y = b;
    return bytes_order(x->key, x->entry.key_size, y->key, y->entry.key_size);
}

/* Remember the key of the last record needed. */
static vel_status set_cutoff(vel_sort *s, const sort_entry *last) {
    s->cutoff.size = 0;
    vel_status status = buffer_reserve(&s->cutoff, last->key_size);
    if (status) return status;
    memcpy(s->cutoff.data, s->keys.data + last->key, last->key_size);
    s->cutoff.size = last->key_size;
    return VEL_OK;
}

/* Whether the record whose key was added last sorts after the cutoff. */
static bool is_past_cutoff(const vel_sort *s, size_t key) {
    if (!s->cutoff.size) return false;
    int after = bytes_order(s->keys.data + key, s->keys.size - key, s->cutoff.data, s->cutoff.size);
    return after > 0;
}

/* Put the first `kept` items at the start, in order, overwriting others. Most take one comparison,
 * because they follow the last one so far. Requires: kept > 0. */
static void select_first(sort_item *all, size_t count, size_t kept) {
    for (size_t i = 1; i < count; i++) {
        sort_item item = all[i];
        size_t last = i < kept ? i : kept - 1, low = 0;
        if (i >= kept && sort_compare(&item, &all[last]) >= 0) continue;
        for (size_t high = last; low < high;) {
            size_t middle = (low + high) / 2;
            if (sort_compare(&item, &all[middle]) < 0) high = middle;
            else low = middle + 1;
        }
        memmove(all + low + 1, all + low, (last - low) * sizeof *all);
        all[low] = item;
    }
}

vel_status sort_end(vel_sort *s) {
    uint64_t count = sort_count(s), kept = count < s->wanted ? count : s->wanted;
    sort_entry *entries = (sort_entry *)(void *)s->entries.data;
    /* The items, half of them again for merging, and copies of those that are kept. */
    uint64_t copies = kept < count ? (s->records.size + s->keys.size) / count * kept : 0;
    if (limits_fit(0, count * sizeof(sort_item) * 3 / 2 + copies)) return VEL_E_STOPPED;
    sort_item *all = malloc((count + 1) * sizeof *all);
    if (!all) return VEL_E_NOMEM;
    for (uint64_t i = 0; i < count; i++) all[i] = sort_item_at(s, i);
    vel_status status = VEL_OK;
    if (kept && kept <= INSERTED_MAX) {
        select_first(all, count, kept);
    } else if ((status = merge_sort(all, count, sizeof *all, sort_compare))) {
        free(all);
        return status;
    }
    if (kept == count) {
        for (uint64_t i = 0; i < count; i++) entries[i] = all[i].entry;
    } else {
        vel_buffer records = {0}, keys = {0};
        for (uint64_t i = 0; i < kept && !status; i++) {
            entries[i] = all[i].entry;
            entries[i].record = records.size;
            entries[i].key = keys.size;
            status = record_append(&records, all[i].record);
            if (!status) status = buffer_reserve(&keys, all[i].entry.key_size);
            if (status) break;
            memcpy(keys.data + keys.size, all[i].key, all[i].entry.key_size);
            keys.size += all[i].entry.key_size;
        }
        if (!status) {
            buffer_free(&s->records);
            buffer_free(&s->keys);
            s->records = records;
            s->keys = keys;
            s->entries.size = kept * sizeof *entries;
            if (kept) status = set_cutoff(s, &entries[kept - 1]);
        } else {
            buffer_free(&records);
            buffer_free(&keys);
        }
    }
    free(all);
    return status;
}

static uint64_t held_bytes(const vel_sort *s) {
    return s->records.size + s->keys.size + s->entries.size;
}

/* Includes the two arrays that sort_end allocates. */
static uint64_t peak_bytes(const vel_sort *s) {
    return held_bytes(s) + 2 * sort_count(s) * sizeof(sort_item);
}

/* Drop the records that are not needed, and spill the others unless few remain. */
static vel_status make_room(vel_sort *s) {
    vel_status status = sort_end(s);
    if (status || peak_bytes(s) <= s->memory / 2) return status;
    if (s->spill(s->spill_context)) {
        s->records.size = s->keys.size = s->entries.size = 0;
        s->spills++;
    } else {
        s->spill = NULL;
    }
    return VEL_OK;
}

static vel_status add_record(vel_sort *s, const uint8_t *record, vel_error *error) {
    size_t key = s->keys.size, at = s->records.size;
    vel_record r;
    record_read(record, &r);
    vel_status status = buffer_reserve(&s->entries, sizeof(sort_entry));
    if (!status) status = add_key(s, &r);
    if (!status && is_past_cutoff(s, key)) {
        s->keys.size = key;
        return VEL_OK;
    }
    if (!status)
        status = s->headers ? record_append_header(&s->records, record)
                            : record_append(&s->records, record);
    if (status) {
        s->keys.size = key;
        return status == VEL_E_CORRUPT ? body_unreadable(error) : status;
    }
    sort_entry entry = {key, at, (uint32_t)(s->keys.size - key)};
    memcpy(s->entries.data + s->entries.size, &entry, sizeof entry);
    s->entries.size += sizeof entry;
    uint64_t count = sort_count(s);
    uint64_t slack = s->records.size < TRIM_BYTES ? TRIM_SLACK : 0;
    if (s->wanted < UINT64_MAX / 4 && count >= 2 * s->wanted + slack) return sort_end(s);
    if (s->spill && peak_bytes(s) > s->memory && (status = make_room(s))) return status;
    return limits_hold(held_bytes(s));
}

vel_status sort_add(vel_sort *s, const uint8_t *record, vel_error *error) {
    return REJECT_UNKNOWN_TAGS(add_record(s, record, error), error);
}

static vel_status add_records(vel_sort *s, vel_buffer *records, vel_error *error) {
    vel_status status = VEL_OK;
    for (size_t at = 0; at < records->size && !status;) {
        const uint8_t *record = records->data + at;
        status = add_record(s, record, error);
        at += vel_align8(record_size(record));
    }
    records->size = 0;
    return status;
}

vel_status sort_records(vel_sort *s, vel_buffer *records, vel_error *error) {
    return REJECT_UNKNOWN_TAGS(add_records(s, records, error), error);
}
