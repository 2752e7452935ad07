/* pipeline_scan.c: see pipeline_scan.h. */
#include "query/pipeline_scan.h"

#include "base/limits.h"
#include "keydir/read.h"
#include "query/column_filter.h"
#include "scan/memory_scan.h"
#include "value/projection.h"
#include "value/unknown_tags.h"

#define COPIED_MAX 512u        /* bytes of a record that is worth copying into a batch */
#define COPIES 64u             /* records in such a batch */
#define REREAD_NS 500          /* the cost of postponing a document */

static void begin_step(vel_pipeline_scan *s) {
    s->began = clock_monotonic_ns();
    s->began_cpu = clock_thread_ns();
    s->examined = 0;
    s->overdue = false;
}

/* CPU time decides, so that load on the machine does not add work. */
static bool is_overdue(vel_pipeline_scan *s) {
    int64_t allowed = 2 * LIMITS_STEP_NS + REREAD_NS * (int64_t)s->examined;
    return s->overdue = s->overdue || (clock_monotonic_ns() - s->began > allowed &&
                                       clock_thread_ns() - s->began_cpu > allowed);
}

static vel_status add_records(vel_pipeline_scan *s, const uint8_t *const *records, size_t count) {
    vel_status status = VEL_OK;
    size_t at = 0;
    for (size_t taken; !is_overdue(s) && at < count && !status; at += taken) {
        status = pipeline_next_records(s->pipeline, records + at, count - at, &taken);
        if (status == VEL_MISMATCH && s->declined.size < PIPELINE_DECLINED_MAX)
            status = record_append(&s->declined, records[at]);
    }
    while (at < count && !status) status = record_append_header(&s->postponed, records[at++]);
    if (status == VEL_E_CORRUPT) return body_unreadable(s->error);
    return status == VEL_E_TOO_LARGE ? VEL_MISMATCH : status;
}

VEL_INLINE bool is_selected(const vel_pipeline_scan *s, const uint8_t *record) {
    vel_filter *filter = s->filter;
    if (!filter || s->overdue) return true;
    const uint8_t *body = record_id(record) + record_id_size(record);
    filter_resolve(filter);
    return filter_matches(filter, body, record_size(record) - (size_t)(body - record));
}

/* --- documents in memory ---------------------------------------------------------------------- */

typedef struct { vel_pipeline_scan *scan; int64_t now; } memory_reader;

static vel_status read_records(void *context, const uint8_t **records, size_t count) {
    const memory_reader *r = context;
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        memory_prefetch(records, i, count);
        int64_t expiry = record_expiry(records[i]);
        if ((!expiry || expiry > r->now) && is_selected(r->scan, records[i]))
            records[kept++] = records[i];
    }
    r->scan->examined += count;
    return add_records(r->scan, records, kept);
}

static vel_status read_memory(vel_engine *e, vel_collection *c, vel_pipeline_scan *s) {
    memory_reader r = {s, walk_time(e, &s->walk)};
    memory_marks marks = {0};
    size_t count;
    epoch_slot *slot = epoch_pin_take();
    vel_status status = engine_readable(e, c);
    if (!status) status = memory_mark(e, c, &marks, &s->walk, &count, s->error);
    if (!status) status = memory_read(e, &marks, read_records, &r);
    epoch_pin_give(slot);
    memory_marks_free(&marks);
    return status;
}

/* --- documents that may be on disk, or are sparse in the slab --------------------------------- */

/* A visited record is valid only briefly, so a batch consists of copies. */
typedef struct {
    vel_pipeline_scan *scan;
    size_t count;
    const uint8_t *records[COPIES];
    uint8_t copies[COPIES][COPIED_MAX];
} table_reader;

static vel_status flush(table_reader *r) {
    size_t count = r->count;
    r->count = 0;
    return add_records(r->scan, r->records, count);
}

static vel_status read_record(void *context, vel_engine *e, const uint8_t *record) {
    table_reader *r = context;
    r->scan->examined++;
    if (!is_selected(r->scan, record)) return VEL_OK;
    bool large = record_size(record) > COPIED_MAX;
    if (!large) record = memcpy(r->copies[r->count], record, record_size(record));
    r->records[r->count] = record;
    return ++r->count == COPIES || large ? flush(r) : VEL_OK;
}

static vel_status read_table(vel_engine *e, vel_collection *c, vel_pipeline_scan *s) {
    table_reader *r = malloc(sizeof *r);
    vel_status status = VEL_OK;
    if (!r) return VEL_E_NOMEM;
    r->scan = s;
    r->count = 0;
    do {
        if (!(status = limits_check()))
            status = engine_visit_next(e, c, &s->walk, read_record, r, s->error);
    } while (!status && !s->walk.done && !s->declined.size &&
             clock_monotonic_ns() - s->began < LIMITS_STEP_NS);
    if (!status) status = flush(r);
    free(r);
    return status;
}

/* --- cached columns --------------------------------------------------------------------------- */

typedef struct {
    column_request request;
    uint8_t positions[PROGRAM_STEPS_MAX];  /* of each STEP_LOAD, in the request */
    size_t from;                /* the first row of the block */
    const uint16_t *selected;   /* the next rows, relative to `from`; NULL: consecutive ones */
    uint16_t matching[COLUMN_BLOCK];
} column_reader;

/* Request the columns of a program. Returns false if it needs the documents. */
static bool request_columns(vel_program *p, column_reader *r) {
    program_resolve(p);
    for (uint32_t i = 0, position; i < p->count; i++) {
        const program_step *s = &p->steps[i];
        if (s->op == STEP_ID || s->op == STEP_SOURCE) return false;
        /* Stored lists rarely have few enough distinct values for a column. */
        if (s->op == STEP_UNWIND && p->steps[step_argument(s, 0)].op == STEP_LOAD) return false;
        if (s->op != STEP_LOAD) continue;
        if (!column_request_add(&r->request, column_path_of(&s->path), &position)) return false;
        r->positions[i] = (uint8_t)position;
    }
    return true;
}

static void load_column(const column_reader *r, const cached_column *column, vel_vector out,
                        size_t count) {
    const uint8_t *types = column->types + r->from, *bytes = column->codes.bytes.data;
    const int64_t *values = column->values + r->from;
    const uint32_t *starts = column->codes.starts;
    const uint16_t *selected = r->selected;
    if (!selected) {
        memcpy(out.types, types, count);
        memcpy(out.values, values, count * sizeof *values);
    }
    for (size_t i = 0; selected && i < count; i++)
        vector_set(out, i, cell_make(types[selected[i]], values[selected[i]]));
    for (size_t i = 0; starts && i < count; i++)
        if (out.types[i] == CELL_ENCODED)
            out.values[i].encoded = bytes + starts[out.values[i].integer];
}

static void load_columns(const void *context, vel_evaluator *x, size_t count) {
    const column_reader *r = context;
    evaluator_begin(x, count);
    for (uint32_t i = 0; i < x->program->count; i++)
        if (x->program->steps[i].op == STEP_LOAD)
            load_column(r, r->request.columns[r->positions[i]], evaluator_register(x, i), count);
}

/* Add the matching rows of the block that begins at r->from. Rows have no ids, so they cannot be
 * postponed: expensive ones are declined. */
static vel_status add_block(vel_pipeline_scan *s, column_reader *r, const uint8_t *matches,
                            size_t count) {
    const pipeline_source source = {load_columns, r, true};
    size_t found = count;
    s->examined += count;
    r->selected = NULL;
    if (memchr(matches, 0, count)) {
        r->selected = r->matching;
        found = 0;
        for (size_t i = 0; i < count; found += matches[i++]) r->matching[found] = (uint16_t)i;
    }
    for (size_t taken; found; found -= taken) {
        vel_status status =
            is_overdue(s) ? VEL_MISMATCH : pipeline_next(s->pipeline, &source, found, &taken);
        if (status) return status;
        if (r->selected) r->selected += taken;
        else r->from += taken;
    }
    return VEL_OK;
}

/* Add all rows of cached columns. Returns VEL_NOT_FOUND if the documents must be read. */
static vel_status read_cached(vel_collection *c, vel_pipeline_scan *s) {
    column_reader r = {0};
    column_filter filter;
    uint8_t matches[COLUMN_BLOCK];
    if (!request_columns(&s->pipeline->program, &r) ||
        !column_filter_request(&filter, s->filter, &r.request) ||
        !column_cache_enter(s->walk.view, &r.request))
        return VEL_NOT_FOUND;
    program_resolve(&s->pipeline->program);  /* for the names inside cached objects */
    vel_status status = column_filter_open(&filter, &r.request);
    begin_step(s);
    for (size_t at = 0, count;
         !status && (count = column_filter_next(&filter, &r.request, at, matches)); at += count) {
        r.from = at;
        status = add_block(s, &r, matches, count);
    }
    column_cache_leave(c);
    column_filter_close(&filter);
    if (status != VEL_MISMATCH && status != VEL_E_TOO_LARGE && status != VEL_E_CORRUPT)
        return status;
    group_clear(&s->pipeline->group);  /* only its document can explain such a row */
    return VEL_NOT_FOUND;
}

/* --- all documents ---------------------------------------------------------------------------- */

static vel_status scan_step(vel_engine *e, vel_collection *c, vel_pipeline_scan *s,
                            vel_error *error) {
    if (limits_check()) return VEL_E_STOPPED;
    s->error = error;
    vel_status status = s->walk.cursor ? VEL_NOT_FOUND : read_cached(c, s);
    if (status != VEL_NOT_FOUND) {
        s->walk.done = s->from_columns = true;
        return status;
    }
    begin_step(s);
    return memory_order_is_faster(e, c, &s->walk) ? read_memory(e, c, s) : read_table(e, c, s);
}

vel_status pipeline_scan_next(vel_engine *e, vel_collection *c, vel_pipeline_scan *s,
                              vel_error *error) {
    return REJECT_UNKNOWN_TAGS(scan_step(e, c, s, error), error);
}
