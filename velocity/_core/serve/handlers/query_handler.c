/* query_handler.c: see query_handler.h. */
#include "serve/handlers/query_handler.h"

#include "db/calls.h"
#include "serve/protocol/query_call.h"
#include "serve/protocol/query_reply.h"
#include "write/apply.h"

#include <math.h>

#define ENTRIES_MAX 16384u   /* index entries that a call examines */
#define ENTRIES_SHORT 1024u  /* the same on the event loop, or under the commit lock */
#define BYTES_MAX ((size_t)4 << 20)        /* of the documents that a call holds */
#define BYTES_NONBLOCK ((size_t)256 << 10)

typedef struct {
    vel_statements *table;
    vel_collection *collection;
    const char *name;  /* of the collection, as in the statement */
    call_mode mode;
    bool locked;       /* the search runs under commit_lock */
    int64_t start;     /* monotonic ns; 0 if the call is neither timed nor counted */
    double timeout;    /* seconds */
    uint64_t limit;    /* documents to find */
    record_list found;
    vel_error error;
    vel_filter filter;  /* if the plan has a `rest` */
    bound_plan bound;
    vel_query query;
    query_call call;
} execution;

/* --- searching -------------------------------------------------------------------------------- */

/* Returns VEL_MISMATCH or VEL_BUSY unless the call may examine and hold this much. */
static vel_status check_bounds(execution *x, uint64_t entries, size_t bytes) {
    if (entries > (x->locked ? ENTRIES_SHORT : ENTRIES_MAX) || bytes > BYTES_MAX ||
        bytes > x->table->memory)
        return VEL_MISMATCH;
    if (isfinite(x->timeout) && (double)(clock_monotonic_ns() - x->start) >= x->timeout * 1e9)
        return VEL_MISMATCH;
    bool is_long = entries > ENTRIES_SHORT || bytes > BYTES_NONBLOCK;
    return is_long && x->mode != MODE_BLOCKING ? VEL_BUSY : VEL_OK;
}

/* Run the query to its end, and pass its matches to `order` unless that is NULL. */
static vel_status walk(execution *x, vel_sort *order) {
    vel_query *q = &x->query;
    vel_status status = query_open(q);
    while (!status && !q->done) {
        status = query_step(q, x->mode, &x->error);
        size_t bytes = q->records.size + (order ? order->records.size + order->keys.size : 0);
        if (!status) status = check_bounds(x, q->keys_examined, bytes);
        if (!status && order) status = query_sort(q, order, &x->error);
        if (status || query_is_isolated(q)) continue;
        vel_view *view;
        if (!(status = view_open(q->e, q->c, x->mode, &view))) query_isolate(q, view, order);
    }
    return status;
}

/* Sort the matches, and put those after the offset into the query's records. */
static vel_status walk_and_sort(execution *x) {
    const cached_plan *p = x->bound.plan;
    uint64_t skip = x->call.offset, end = x->limit == UINT64_MAX ? UINT64_MAX : skip + x->limit;
    vel_sort order;
    vel_status status = VEL_OK;
    sort_open(&order, x->collection->names, end);
    for (uint32_t i = 0; i < p->order_count && !status; i++)
        status = sort_by(&order, p->order[i].path, p->order[i].size, p->order[i].descending);
    if (!status) status = walk(x, &order);
    if (!status && query_is_sorted(&x->query)) x->found.count = query_keep_page(&x->query);
    if (!status) status = sort_end(&order);
    uint64_t passed = x->query.passed;
    for (uint64_t i = skip - passed; !status && i < end - passed && i < sort_count(&order); i++) {
        status = record_append(&x->query.records, sort_record(&order, i));
        x->found.count++;
    }
    sort_close(&order);
    return status;
}

/* Find the documents, or for a count only their number. It may be called again. */
static vel_status search(execution *x) {
    const cached_plan *p = x->bound.plan;
    vel_query *q = &x->query;
    query_close(q);
    query_clear(q);
    x->found.count = 0;
    if (!x->bound.source_count) return VEL_OK;
    bound_plan_query(&x->bound, x->call.offset, x->limit, q);
    q->e = x->table->engine;
    q->c = x->collection;
    q->filter = p->rest ? &x->filter : NULL;
    q->count_only = x->call.verb == QUERY_COUNT;
    q->locked = x->locked;
    /* Without a limit, all entries are examined. Do not begin what cannot be finished. */
    uint64_t entries = q->limit == UINT64_MAX ? bound_plan_entries(&x->bound) : q->skip;
    vel_status status = check_bounds(x, entries, 0);
    if (!status) status = p->order_count ? walk_and_sort(x) : walk(x, NULL);
    if (!p->order_count && q->found > q->skip) x->found.count = q->found - q->skip;
    x->found.first = q->records.data;
    return status;
}

/* --- reads ------------------------------------------------------------------------------------ */

static vel_status count(execution *x, vel_buffer *out) {
    vel_engine *e = x->table->engine;
    /* The entries are the matches, unless documents have expired. */
    if (x->bound.plan->counts_entries && x->bound.source_count &&
        !collection_is_due_now(e, x->collection)) {
        uint64_t entries;
        vel_status status = query_entries_count(e, x->collection, NULL, x->bound.sources, x->mode,
                                                &entries, &x->error);
        if (status != VEL_MISMATCH) return status ? status : query_reply_count(out, entries);
    }
    vel_status status = search(x);
    return status ? status : query_reply_count(out, x->found.count);
}

/* Replace the documents found with their projections. */
static vel_status project(execution *x, const vel_projection *projection) {
    vel_buffer *parts = &x->query.read;  /* unused once the query is done */
    const uint8_t *record = x->found.first;
    vel_status status = VEL_OK;
    parts->size = 0;
    for (uint64_t i = 0; i < x->found.count && !status; i++) {
        status = projection_append(projection, record, parts);
        record += vel_align8(record_size(record));
    }
    x->found.first = parts->data;
    return status;
}

static vel_status find(execution *x, const vel_projection *projection, vel_buffer *out) {
    vel_status status = search(x);
    if (!status && projection) status = project(x, projection);
    if (status) return status;
    if (x->call.verb == QUERY_FIND_ONE) return query_reply_document(out, x->found);
    if (x->call.offset && !x->found.count) return VEL_MISMATCH;  /* the total is another query */
    bool more = x->found.count > x->call.limit;
    x->found.count -= more;
    return query_reply_documents(out, x->found, more, x->call.offset + x->found.count);
}

/* --- claims ----------------------------------------------------------------------------------- */

/* A vel_choose. */
static vel_status choose(void *context, vel_write *w, vel_error *error) {
    execution *x = context;
    vel_status status = search(x);
    if (status) return status == VEL_BUSY ? status : VEL_MISMATCH;
    if (!x->found.count) return VEL_NOT_FOUND;
    w->id = record_id(x->found.first);
    w->id_size = record_id_size(x->found.first);
    w->hash = engine_hash(x->table->engine, w->id, w->id_size);
    return VEL_OK;
}

static vel_status apply_claim(execution *x, vel_write *w, vel_buffer *out, handler_result *result) {
    uint8_t stack[1024];
    vel_outcome outcome = {0};
    buffer_borrow(&outcome.current, stack, sizeof stack);
    x->locked = true;
    x->found.count = 1;  /* until a search has found nothing */
    int flags = apply_flags(x->mode) | (x->call.return_new ? APPLY_WANT_CURRENT : 0);
    vel_status status = engine_apply_chosen(x->table->engine, w, choose, x, clock_wall_ns(), flags,
                                            &outcome, &x->error);
    if (status == VEL_E_UNIQUE) index_conflict_free(x->error.conflict);
    if (!status) {
        result->applied = true;
        result->seq = outcome.seq;
        if (x->call.return_new) x->found.first = outcome.current.data;
    }
    if (!status || (status == VEL_NOT_FOUND && !x->found.count && !x->call.upsert))
        status = query_reply_document(out, x->found);
    buffer_free(&outcome.current);
    return status;
}

static vel_status claim(execution *x, vel_buffer *out, handler_result *result) {
    uint8_t stack[1024];
    vel_buffer body;
    vel_write w;
    buffer_borrow(&body, stack, sizeof stack);
    write_begin(&w, x->collection, x->name, 0, NULL, 0, WRITE_DELETE, REQUIRE_PRESENT);
    if (x->call.verb == QUERY_UPDATE_ONE) {
        w.kind = query_call_update(&x->call, x->collection->names, &body);
        w.flags = WRITE_KEEP_EXPIRY;
        w.body = body.data;
        w.body_size = (uint32_t)body.size;
    }
    vel_status status = w.kind ? apply_claim(x, &w, out, result) : VEL_MISMATCH;
    buffer_free(&body);
    return status;
}

/* --- calls ------------------------------------------------------------------------------------ */

/* Bind the first plan that suits the call's values, and compile the rest of its filter. */
static vel_status bind_plan(execution *x, const vel_statement *statement) {
    vel_status status = VEL_MISMATCH;
    for (uint32_t i = 0; i < statement->plan_count && status == VEL_MISMATCH; i++) {
        if (!cached_plan_is_current(&statement->plans[i], x->collection)) return VEL_MISMATCH;
        status = cached_plan_bind(&statement->plans[i], x->call.values, x->limit, &x->bound);
    }
    if (status || !x->bound.plan->rest) return status;
    if (filter_open(&x->filter, x->collection->names)) return VEL_E_NOMEM;
    if (x->bound.plan->reads_id) filter_read_id(&x->filter);
    return query_call_filter(&x->call, x->bound.plan->rest, &x->filter) ? VEL_OK : VEL_MISMATCH;
}

static vel_status execute(execution *x, const vel_statement *statement, vel_buffer *out,
                          handler_result *result) {
    const query_call *call = &x->call;
    vel_collection *c = x->collection = statement->collection;
    x->name = statement->name;
    if (engine_usable(x->table->engine) || engine_is_superseded(x->table->engine) ||
        collection_gone(c, x->name))
        return VEL_MISMATCH;
    /* One more document shows whether more follow. */
    x->limit = call->limit + (call->verb == QUERY_FIND && call->limit != UINT64_MAX);
    x->found = (record_list){.names = c->names};
    x->filter = (vel_filter){0};
    error_begin(&x->error);
    bound_plan_open(&x->bound);
    query_clear(&x->query);
    vel_status status = bind_plan(x, statement);
    if (!status) status = check_bounds(x, 0, 0);
    if (!status)
        status = query_call_writes(call)     ? claim(x, out, result)
                 : call->verb == QUERY_COUNT ? count(x, out)
                                             : find(x, statement->projection, out);
    query_close(&x->query);
    bound_plan_close(&x->bound);
    filter_close(&x->filter);
    return status;
}

vel_status handle_query(vel_statements *t, const uint8_t *payload, size_t size, call_mode mode,
                        const vel_roles *roles, vel_buffer *out, handler_result *result,
                        query_timing *timing) {
    /* find_one_and_delete has no statistics of its own: it counts as a find and a batch. */
    static const uint8_t kinds[QUERY_VERBS] = {
        [QUERY_FIND] = CALL_FIND, [QUERY_FIND_ONE] = CALL_FIND, [QUERY_COUNT] = CALL_COUNT,
        [QUERY_UPDATE_ONE] = CALL_FIND_AND_UPDATE, [QUERY_DELETE_ONE] = CALL_FIND,
    };
    execution x;  /* too large to clear */
    size_t before = out->size;
    result->seq = 0;
    result->applied = false;
    if (!query_call_read(payload, size, &x.call)) return VEL_MISMATCH;
    vel_statement *statement = statements_enter(t, x.call.key, x.call.key_size);
    if (!statement) return VEL_MISMATCH;
    vel_calls *calls = atomic_get_acquire(&t->engine->calls);
    x.table = t;
    x.mode = mode;
    x.locked = false;
    x.timeout = isfinite(x.call.timeout) ? x.call.timeout : t->timeout;
    x.start = calls || isfinite(x.timeout) ? clock_monotonic_ns() : 0;
    bool allowed = roles_allow(roles, statement->name, query_call_writes(&x.call));
    vel_status status = allowed ? execute(&x, statement, out, result) : VEL_MISMATCH;
    statements_leave(t, statement);
    if (status) {
        out->size = before;
        result->reads = !query_call_writes(&x.call);
        return status == VEL_BUSY ? status : VEL_MISMATCH;
    }
    *timing = (query_timing){calls ? x.start : 0, kinds[x.call.verb]};
    if (calls && result->applied && x.call.verb == QUERY_DELETE_ONE)
        calls_add_detached(calls, CALL_BATCH, x.start);
    atomic_add_relaxed(&t->executed, 1);
    return VEL_OK;
}

int64_t query_timing_end(vel_engine *e, query_timing timing) {
    if (!timing.start) return 0;
    vel_calls *calls = atomic_get_acquire(&e->calls);
    calls_add_detached(calls, timing.kind, timing.start);
    int64_t ns = clock_monotonic_ns() - timing.start;
    return ns < atomic_get_relaxed(&calls->slow_ns) ? 0 : ns ? ns : 1;
}
