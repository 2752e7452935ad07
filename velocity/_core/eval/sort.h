/* sort.h: sorts records by a list of fields.
 *
 * Each record gets a key (value_key.h), and keys are compared with memcmp. A list sorts by its
 * least element in ascending order and by its greatest in descending order. A missing field sorts
 * as null. "_id" is the record's id. Every key ends with the id, so no two are equal.
 *
 * If only the first `wanted` records are needed, the others are dropped periodically, so memory
 * stays proportional to `wanted`.
 *
 * Not thread-safe: a sort belongs to one query.
 */
#ifndef VEL_SORT_H
#define VEL_SORT_H

#include "value/names.h"
#include "value/path.h"

#define SORT_FIELDS_MAX 32u

typedef struct { vel_path path; bool descending, id; } sort_field;

typedef struct { uint64_t key, record; uint32_t key_size; } sort_entry;
typedef struct { const uint8_t *key, *record; sort_entry entry; } sort_item;

/* Callback that stores the records of a sort, which are in order, so that it can forget them.
 * Returns false if it cannot, and is then not called again. */
typedef bool (*sort_spill)(void *context);

typedef struct {
    sort_field fields[SORT_FIELDS_MAX];
    uint32_t field_count;
    const vel_names *names;    /* the records' name dictionary; borrowed */
    uint64_t wanted;           /* the number of leading records needed */
    bool headers;              /* keep only the headers of the records */
    vel_buffer records, keys;  /* 8-aligned records; concatenated keys */
    vel_buffer entries;        /* sort_entry */
    vel_buffer cutoff;         /* the key of the last record needed; later keys are dropped at
                                * once */
    sort_spill spill;          /* may be NULL */
    void *spill_context;
    uint64_t memory;           /* bytes at which it is called */
    size_t spills;             /* its successful calls since the sort was empty */
} vel_sort;

/* Begin a sort. The caller calls sort_close, also after a failure. */
void sort_open(vel_sort *s, const vel_names *names, uint64_t wanted);
void sort_close(vel_sort *s);
/* Keep the records without their fields, so that memory does not depend on their size. */
VEL_INLINE void sort_keep_headers(vel_sort *s) { s->headers = true; }
/* Call `spill` whenever the sort needs more than `memory` bytes (query/sort_file.h). */
VEL_INLINE void sort_spill_at(vel_sort *s, uint64_t memory, sort_spill spill, void *context) {
    s->memory = memory;
    s->spill = spill;
    s->spill_context = context;
}
/* Discard the records added so far. */
void sort_clear(vel_sort *s);
/* Add a field to sort by. Returns VEL_OK, VEL_E_INVALID (no path, or too many), VEL_E_NOMEM. */
vel_status sort_by(vel_sort *s, const uint8_t *dotted, size_t size, bool descending);
/* Add a copy of a record. Returns VEL_OK, VEL_E_NOMEM, VEL_E_CORRUPT, VEL_E_STOPPED. A failure may
 * leave the record added, so clear or close the sort. */
vel_status sort_add(vel_sort *s, const uint8_t *record, vel_error *error);
/* Add all records of a buffer, each 8-aligned, and empty it. Returns as sort_add does. */
vel_status sort_records(vel_sort *s, vel_buffer *records, vel_error *error);
/* Sort the records and keep the first `wanted`. Returns VEL_OK, VEL_E_NOMEM, VEL_E_STOPPED. */
vel_status sort_end(vel_sort *s);
/* Requires: sort_end was called. */
VEL_INLINE uint64_t sort_count(const vel_sort *s) { return s->entries.size / sizeof(sort_entry); }
VEL_INLINE const uint8_t *sort_record(const vel_sort *s, uint64_t i) {
    return s->records.data + ((const sort_entry *)(const void *)s->entries.data)[i].record;
}
VEL_INLINE sort_item sort_item_at(const vel_sort *s, uint64_t i) {
    sort_entry entry = ((const sort_entry *)(const void *)s->entries.data)[i];
    return (sort_item){s->keys.data + entry.key, s->records.data + entry.record, entry};
}
/* Compare two sort_items, as for qsort. */
int sort_compare(const void *a, const void *b);

#endif
