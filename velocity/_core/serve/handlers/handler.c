/* handler.c: see handler.h. */
#include "serve/handlers/handler.h"

#include "db/calls.h"
#include "db/catalog.h"
#include "db/publication.h"
#include "keydir/read.h"
#include "serve/protocol/frame.h"
#include "snapshot/view_read.h"
#include "value/name_define.h"
#include "value/renumber.h"
#include "write/apply.h"

#define STACK_ITEMS 64u             /* items that need no malloc */
#define READ_GROUP 32u              /* documents read between two checks of the reply's size */

void handler_open(vel_handler *a, vel_engine *e, bool read_only) {
    *a = (vel_handler){.engine = e, .read_only = read_only};
    pthread_mutex_init(&a->lock, NULL);
}

void handler_release_dropped(vel_handler *a) {
    if (pthread_mutex_trylock(&a->lock)) return;  /* a later call releases them */
    uint32_t kept = 0;
    for (uint32_t i = 0; i < a->count && !a->active; i++) {
        if (collection_dropped(a->collections[i])) collection_release(a->collections[i]);
        else a->collections[kept++] = a->collections[i];
    }
    if (!a->active) a->count = kept;
    pthread_mutex_unlock(&a->lock);
}

void handler_close(vel_handler *a) {
    for (uint32_t i = 0; i < a->count; i++) collection_release(a->collections[i]);
    free(a->collections);
    pthread_mutex_destroy(&a->lock);
    *a = (vel_handler){0};
}

/* --- collections ------------------------------------------------------------------------------ */

/* The index of the collection with this id, or its insertion point. Requires the lock. */
static uint32_t index_of(const vel_handler *a, uint32_t id) {
    uint32_t low = 0, high = a->count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (a->collections[middle]->id < id) low = middle + 1;
        else high = middle;
    }
    return low;
}

/* The collection with this id if the handler has a reference to it. Requires the lock. */
static vel_collection *known(const vel_handler *a, uint32_t id) {
    uint32_t at = index_of(a, id);
    return at < a->count && a->collections[at]->id == id ? a->collections[at] : NULL;
}

/* Acquire a collection on its first use. Requires the lock, and releases it for the lookup, which
 * may block. A reference cannot be released without the GIL, so its entry is reserved first, and
 * concurrent first uses each keep their own. */
static vel_status acquire(vel_handler *a, uint32_t id, call_mode mode, vel_collection **out) {
    if (array_reserve(a->collections, a->count, a->capacity, a->active, 16)) return VEL_E_NOMEM;
    pthread_mutex_unlock(&a->lock);
    vel_status status = catalog_find_id(a->engine, id, mode, out);
    leaf_lock(&a->lock);
    if (status) return status;
    uint32_t at = index_of(a, id);
    memmove(a->collections + at + 1, a->collections + at, (a->count - at) * sizeof *a->collections);
    a->collections[at] = *out;
    a->count++;
    return VEL_OK;
}

vel_status handler_enter(vel_handler *a, uint32_t number, call_mode mode, vel_collection **out) {
    uint32_t id = number & ~NUMBER_NATIVE;
    leaf_lock(&a->lock);
    a->active++;
    vel_status status = (*out = known(a, id)) ? VEL_OK : acquire(a, id, mode, out);
    if (!status && (collection_dropped(*out) || !handler_has_number(*out, number)))
        status = VEL_NOT_FOUND;
    if (status) a->active--;
    pthread_mutex_unlock(&a->lock);
    return status;
}

void handler_leave(vel_handler *a) {
    leaf_lock(&a->lock);
    a->active--;
    pthread_mutex_unlock(&a->lock);
}

/* --- requests --------------------------------------------------------------------------------- */

typedef struct {
    vel_handler *a;
    vel_collection *collection;
    const char *name;      /* of the collection, when the request began */
    fast_path_request request;
    uint32_t known;        /* names that the client has when it receives the reply */
    call_mode mode;
    vel_call call;         /* for the call statistics; CALL_KINDS: nothing was done */
    vel_buffer *out;
    handler_result *result;
    vel_error *error;
} request_state;

static vel_status refuse(request_state *q, const char *why) {
    q->result->why = why;
    return VEL_E_INVALID;
}

/* Assign numbers to the request's new names. *verdict is FAST_PATH_RETRY if they differ from the
 * client's. */
static vel_status define_names(request_state *q, fast_path_result *verdict) {
    const fast_path_request *r = &q->request;
    vel_names *names = q->collection->names;
    const uint8_t *p = r->names + 8, *end = r->names + r->names_size;
    if (!r->names_size) return VEL_OK;
    if (r->names_size < 8 || load_u32(r->names) != r->known + 1)
        return refuse(q, "invalid field names");
    uint32_t count = load_u32(r->names + 4);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t number;
        if (p == end || end - p - 1 < *p || !utf8_valid(p + 1, *p))
            return refuse(q, "invalid field name");
        /* A client repeats the names that it has received while it was encoding the request. */
        if (!name_can_have_number(p + 1, *p) && !entry_is_placeholder(r->known + 1 + i, p + 1, *p))
            return refuse(q, "invalid field name");
        vel_status status = names_add(names, p + 1, *p, &number);
        if (status) return status;
        if (number != r->known + 1 + i) *verdict = FAST_PATH_RETRY;
        p += 1 + *p;
    }
    if (*verdict != FAST_PATH_RETRY) q->known += count;
    return p == end ? VEL_OK : refuse(q, "invalid field names");
}

static vel_status read_ids(request_state *q, vel_key *keys) {
    const fast_path_request *r = &q->request;
    const uint8_t *at = r->items;
    for (uint32_t i = 0; i < r->count; i++)
        if (fast_path_read_id(&at, r->end, &keys[i].id, &keys[i].id_size, &q->result->why))
            return VEL_E_INVALID;
    return at == r->end ? VEL_OK : refuse(q, "unexpected data after the last id");
}

/* Point the keys to copies of their records that the client can read (NAMES_FOR_CLIENT). */
static vel_status inline_late_names(request_state *q, vel_key *keys) {
    vel_buffer copy = {0};
    bool copied = true;
    for (vel_key *key = keys; key < keys + q->request.count && copied; key++) {
        if (!key->at) continue;
        copy.size = 0;
        copied = record_inline_late(q->out->data + key->at - 1, q->collection->names, &copy);
        key->at = q->out->size + 1;
        copied = copied && !record_append(q->out, copy.data);
    }
    buffer_free(&copy);
    return copied ? VEL_OK : VEL_E_NOMEM;
}

/* Append a table of offsets, relative to the table's start, and then the documents. */
static vel_status append_documents(request_state *q, vel_view *view, vel_key *keys) {
    uint32_t count = q->request.count;
    size_t offsets = q->out->size;
    read_counts counts = {0};
    vel_status status = buffer_reserve(q->out, 4 * (size_t)count);
    if (status) return status;
    q->out->size += 4 * (size_t)count;
    for (uint32_t i = 0; i < count && !status; i += READ_GROUP) {
        uint32_t group = count - i < READ_GROUP ? count - i : READ_GROUP;
        status = view_read_many(q->a->engine, q->collection, view, keys + i, group, q->mode,
                                ADMIT_ALL, SIZE_MAX, q->out, &counts, q->error);
        if (!status && q->out->size - offsets > MESSAGE_SIZE_MAX)
            status = vel_fail(q->error, VEL_E_TOO_LARGE, 0, NULL, 0,
                              "the requested documents exceed 1 GiB. Request fewer at a time");
    }
    if (!status && names_any_late(q->collection->names)) status = inline_late_names(q, keys);
    if (status) return status;
    engine_count_reads(q->a->engine, &counts);
    for (uint32_t i = 0; i < count; i++)
        store_u32(q->out->data + offsets + 4 * (size_t)i,
                  keys[i].at ? (uint32_t)(keys[i].at - 1 - offsets) : 0);
    return VEL_OK;
}

/* append_documents of one state. */
static vel_status append_isolated(request_state *q, vel_key *keys) {
    vel_engine *e = q->a->engine;
    size_t before = q->out->size;
    lookup_start start = lookups_begin(e, q->collection);
    vel_status status = append_documents(q, NULL, keys);
    if (status || q->request.count < 2 || lookups_saw_one_state(e, q->collection, start))
        return status;
    vel_view *view;
    if ((status = view_open(e, q->collection, q->mode, &view))) return status;
    q->out->size = before;
    status = append_documents(q, view, keys);
    view_free(view);
    return status;
}

static vel_status read_documents(request_state *q, size_t reply_at) {
    const fast_path_request *r = &q->request;
    vel_key stack[STACK_ITEMS], *keys = stack;
    fast_path_reply reply = {.result = FAST_PATH_DONE};
    if (r->names_size) return refuse(q, "unexpected field names");
    if (r->count > STACK_ITEMS && !(keys = malloc(r->count * sizeof *keys))) return VEL_E_NOMEM;
    vel_status status = read_ids(q, keys);
    if (!status) status = append_isolated(q, keys);
    if (keys != stack) free(keys);
    return status ? status
                  : fast_path_end_reply(q->out, reply_at, &reply, q->collection->names, q->known);
}

static vel_status read_operations(request_state *q, vel_write *writes, int64_t now) {
    const fast_path_request *r = &q->request;
    const uint8_t *at = r->items;
    handler_result *result = q->result;
    for (uint32_t i = 0; i < r->count; i++) {
        vel_write *w = &writes[i];
        if (fast_path_read_operation(&at, r->end, w, &result->why) ||
            (w->body_size && (w->kind == WRITE_EDIT ? fast_path_check_edits : fast_path_check_body)(
                                 w->body, w->body_size, q->collection->names, &result->why)) ||
            (w->expected_size && fast_path_check_body(w->expected, w->expected_size,
                                                      q->collection->names, &result->why)))
            return VEL_E_INVALID;
        w->collection = q->collection;
        w->name = q->name;
        w->hash = engine_hash(q->a->engine, w->id, w->id_size);
        if (w->expiry) w->expiry += now;
    }
    return at == r->end ? VEL_OK : refuse(q, "unexpected data after the last operation");
}

static vel_status write_outcome(request_state *q, const vel_write *writes, bool unmet,
                                const vel_outcome *outcome, fast_path_reply *reply) {
    const vel_buffer *current = &outcome->current;
    if (unmet) {
        reply->result = FAST_PATH_UNMET;
        reply->unmet = (uint8_t)outcome->unmet;
        reply->failed = (uint32_t)outcome->failed;
    } else {
        reply->version = writes[0].version;
        for (uint32_t i = 0; i < q->request.count; i++) reply->existed += writes[i].existed;
    }
    if (!current->size) return VEL_OK;
    vel_status status = buffer_reserve(q->out, current->size);
    if (status) return status;
    memcpy(q->out->data + q->out->size, current->data, current->size);
    q->out->size += current->size;
    return VEL_OK;
}

static vel_status apply_all(request_state *q, vel_write *writes, fast_path_reply *reply) {
    uint8_t stack[1024];
    vel_outcome outcome = {0};
    int64_t now = clock_wall_ns();
    int flags = q->request.flags & FAST_PATH_WANT_CURRENT ? APPLY_WANT_CURRENT : 0;
    vel_status status = read_operations(q, writes, now);
    if (status) return status;
    q->call = q->request.count > 1 ? CALL_BATCH : calls_kind(writes, flags != 0);
    buffer_borrow(&outcome.current, stack, sizeof stack);
    status = engine_apply(q->a->engine, writes, q->request.count, now, flags | apply_flags(q->mode),
                          &outcome, q->error);
    if (status == VEL_E_SCHEMA) q->result->failed = writes[outcome.failed];
    if (!status || status == VEL_MISMATCH) {
        q->result->applied = !status;
        q->result->seq = outcome.seq;
        status = write_outcome(q, writes, status == VEL_MISMATCH, &outcome, reply);
    }
    buffer_free(&outcome.current);
    return status;
}

static vel_status apply_operations(request_state *q, size_t reply_at) {
    const fast_path_request *r = &q->request;
    vel_write stack[STACK_ITEMS], *writes = stack;
    fast_path_reply reply = {.result = FAST_PATH_DONE};
    vel_status status = q->a->read_only ? VEL_E_READ_ONLY : define_names(q, &reply.result);
    if (status) return status;
    if (reply.result != FAST_PATH_RETRY) {
        if (r->count > STACK_ITEMS && !(writes = malloc(r->count * sizeof *writes)))
            return VEL_E_NOMEM;
        if (r->count) status = apply_all(q, writes, &reply);
        if (writes != stack) free(writes);
    }
    return status ? status
                  : fast_path_end_reply(q->out, reply_at, &reply, q->collection->names, q->known);
}

/* Requires: handler_enter. */
static vel_status handle_entered(request_state *q, uint8_t kind, size_t reply_at) {
    vel_calls *calls = atomic_get_acquire(&q->a->engine->calls);
    int64_t start = calls ? clock_monotonic_ns() : 0;
    q->known = q->request.known;
    if (q->known > names_extent(q->collection->names))
        return refuse(q, "unknown field name numbers");
    /* A READ without ids is a client checking its handle, not an application call. */
    if (kind == FRAME_READ && q->request.count)
        q->call = q->request.count == 1 ? CALL_GET : CALL_GET_MANY;
    vel_status status =
        kind == FRAME_READ ? read_documents(q, reply_at) : apply_operations(q, reply_at);
    /* A failed request is repeated, and counted then. */
    if (calls && !status && q->call != CALL_KINDS) calls_add_detached(calls, q->call, start);
    return status;
}

vel_status handle_request(vel_handler *a, const vel_roles *roles, uint8_t kind, const uint8_t *data,
                          size_t size, call_mode mode, vel_buffer *out, handler_result *result,
                          vel_error *error) {
    request_state q = {.a = a, .mode = mode, .out = out, .result = result, .error = error,
                       .call = CALL_KINDS};
    size_t before = out->size, reply_at;
    result->seq = 0;
    result->applied = false;
    if (fast_path_read_head(data, size, &q.request, &result->why)) return VEL_E_INVALID;
    if (mode != MODE_BLOCKING && (q.request.count > NONBLOCK_ITEMS || size > NONBLOCK_BYTES))
        return VEL_BUSY;
    vel_status status = fast_path_begin_reply(out, &reply_at);
    if (status) return status;
    status = handler_enter(a, q.request.collection, mode, &q.collection);
    if (!status) {
        uint32_t tag = q.request.name_tag;
        q.name = collection_name(q.collection);
        if (!roles_allow(roles, q.name, kind != FRAME_READ))
            status = VEL_MISMATCH;
        else if (tag && tag != fast_path_name_tag(q.name)) status = VEL_NOT_FOUND;
        if (status) handler_leave(a);
    }
    if (status == VEL_NOT_FOUND) {
        fast_path_reply dropped = {.result = FAST_PATH_UNMET, .unmet = UNMET_DROPPED};
        return fast_path_end_reply(out, reply_at, &dropped, NULL, 0);
    }
    if (!status) {
        status = handle_entered(&q, kind, reply_at);
        handler_leave(a);
    }
    if (status) out->size = before;
    return status;
}
