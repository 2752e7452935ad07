/* column_scan.c: see column_scan.h. */
#include "query/column_scan.h"

#include "base/limits.h"
#include "keydir/read.h"
#include "query/column_filter.h"
#include "value/unknown_tags.h"

void column_scan_close(vel_column_scan *s) {
    columns_close(&s->columns);
    buffer_free(&s->unsure);
    memory_marks_free(&s->marks);
    walk_close(&s->walk);
}

vel_status column_scan_add(vel_collection *c, vel_column_scan *s, const uint8_t *record) {
    vel_status status = columns_begin(&s->columns, c->names, 1);
    if (!status) status = columns_add(&s->columns, &record, 1);
    if (!status) columns_end(&s->columns);
    return status;
}

/* --- documents in memory ---------------------------------------------------------------------- */

/* Set *matches for a record. An undecided record is copied to s->unsure instead. */
static vel_status filter_record(vel_column_scan *s, const uint8_t *record, bool *matches) {
    vel_record r;
    record_read(record, &r);
    filter_result answer = FILTER_NO;
    if (!r.expiry || r.expiry > s->columns.now)
        answer = filter_try(s->filter, r.body, r.body_size);
    *matches = answer == FILTER_YES;
    return answer == FILTER_MAYBE ? record_append(&s->unsure, record) : VEL_OK;
}

/* Compact `records` to those that match. */
static vel_status filter_records(vel_column_scan *s, const uint8_t **records, size_t *count) {
    size_t kept = 0;
    vel_status status = VEL_OK;
    filter_resolve(s->filter);
    for (size_t i = 0; i < *count && !status; i++) {
        bool matches;
        memory_prefetch(records, i, *count);
        status = filter_record(s, records[i], &matches);
        records[kept] = records[i];
        kept += matches;
    }
    *count = kept;
    return status;
}

static vel_status read_records(void *context, const uint8_t **records, size_t count) {
    vel_column_scan *s = context;
    vel_status status = s->filter ? filter_records(s, records, &count) : VEL_OK;
    if (!status) status = limits_fit_growth(&s->growth);
    return status ? status : columns_add(&s->columns, records, count);
}

static vel_status read_memory(vel_engine *e, vel_collection *c, vel_column_scan *s,
                              vel_error *error) {
    epoch_slot *slot = epoch_pin_take();
    size_t count = 0;
    vel_status status = engine_readable(e, c);
    if (!status) status = memory_mark(e, c, &s->marks, &s->walk, &count, error);
    if (!status) status = columns_begin(&s->columns, c->names, count);
    if (!status) status = memory_read(e, &s->marks, read_records, s);
    if (!status) columns_end(&s->columns);
    epoch_pin_give(slot);
    return status;
}

/* --- cached columns --------------------------------------------------------------------------- */

/* Copy the matching rows to `to`, starting at its row `row`. */
static vel_status take_rows(vel_column *to, size_t row, const cached_column *from, size_t at,
                            size_t count, const uint8_t *matches) {
    uint8_t buffer[9];
    vel_status status = VEL_OK;
    for (size_t end = at + count; at < end && !status; at++) {
        const uint8_t *value_end;
        if (!*matches++) continue;
        const uint8_t *value = cached_value(from, at, buffer, &value_end);
        if (value) status = column_set(to, row, value, value_end);
        row++;
    }
    return status;
}

static vel_status take_columns(vel_column_scan *s, const column_request *r,
                               const column_filter *filter) {
    vel_columns *x = &s->columns;
    uint8_t matches[COLUMN_BLOCK];
    vel_status status = VEL_OK;
    for (size_t at = 0, count; !status && (count = column_filter_next(filter, r, at, matches));
         at += count) {
        size_t found = 0;
        for (size_t i = 0; i < count; i++) found += matches[i];
        for (uint32_t i = 0; i < x->count && !status; i++) {
            const cached_column *from = r->columns[i];
            vel_column *to = &x->columns[i];
            if (found < count || from->codes.count) {
                status = take_rows(to, x->rows, from, at, count, matches);
                continue;
            }
            memcpy(to->types.data + x->rows, from->types + at, count);
            memcpy(to->values.data + (x->rows + 1) * sizeof *from->values, from->values + at,
                   count * sizeof *from->values);
        }
        x->rows += found;
        if (!status) status = limits_fit_growth(&s->growth);
    }
    return status;
}

/* Read all rows from cached columns. Returns VEL_NOT_FOUND if the documents must be read. */
static vel_status read_cached(vel_collection *c, vel_column_scan *s) {
    column_request r = {0};
    column_filter filter;
    uint32_t position;
    vel_status status = s->columns.all ? VEL_NOT_FOUND : columns_begin(&s->columns, c->names, 0);
    for (uint32_t i = 0; i < s->columns.count && !status; i++)
        if (!column_request_add(&r, s->columns.columns[i].number, &position) || position != i)
            return VEL_NOT_FOUND;
    if (status) return status;
    if (!s->filter && !column_request_add(&r, COLUMN_PATH_IDS, &position)) return VEL_NOT_FOUND;
    if (!column_filter_request(&filter, s->filter, &r) || !column_cache_enter(s->walk.view, &r))
        return VEL_NOT_FOUND;
    status = column_filter_open(&filter, &r);
    if (!status) status = columns_begin(&s->columns, c->names, r.rows);
    if (!status) status = take_columns(s, &r, &filter);
    column_cache_leave(c);
    column_filter_close(&filter);
    if (!status) columns_end(&s->columns);
    s->walk.done = true;
    return status;
}

/* --- documents that may be on disk, or are sparse in the slab --------------------------------- */

typedef struct { vel_column_scan *scan; vel_collection *collection; } read_context;

static vel_status read_record(void *context, vel_engine *e, const uint8_t *record) {
    const read_context *r = context;
    bool matches = true;
    (void)e;
    if (r->scan->filter) {
        filter_resolve(r->scan->filter);
        vel_status status = filter_record(r->scan, record, &matches);
        if (status) return status;
    }
    return matches ? column_scan_add(r->collection, r->scan, record) : VEL_OK;
}

static vel_status scan_step(vel_engine *e, vel_collection *c, vel_column_scan *s,
                            vel_error *error) {
    if (limits_check() || limits_fit_growth(&s->growth)) return VEL_E_STOPPED;
    s->columns.now = walk_time(e, &s->walk);
    vel_status status = s->walk.cursor ? VEL_NOT_FOUND : read_cached(c, s);
    if (status != VEL_NOT_FOUND) return status;
    read_context r = {s, c};
    s->columns.keeps_ids = !s->filter;
    status = memory_order_is_faster(e, c, &s->walk)
                 ? read_memory(e, c, s, error)
                 : engine_visit_next(e, c, &s->walk, read_record, &r, error);
    return !status && s->walk.done && !s->filter ? columns_sort(&s->columns) : status;
}

vel_status column_scan_next(vel_engine *e, vel_collection *c, vel_column_scan *s,
                            vel_error *error) {
    return REJECT_UNKNOWN_TAGS(scan_step(e, c, s, error), error);
}
