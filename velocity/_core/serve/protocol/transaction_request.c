/* transaction_request.c: see transaction_request.h. */
#include "serve/protocol/transaction_request.h"

#define TTL_MAX (100 * 365.25 * 86400.0)  /* seconds, as in the bindings */
#define OPERATION_SIZE_MIN 8u             /* bytes: no operation is shorter */

static bool read_kind(span value, vel_write *w) {
    static const struct { const char *name; uint8_t kind, require, flags; } kinds[] = {
        {"check", WRITE_CHECK, REQUIRE_NONE, 0},
        {"rewrite", WRITE_PUT, REQUIRE_PRESENT, WRITE_KEEP_EXPIRY | WRITE_NO_DEFAULTS},
        {"put", WRITE_PUT, REQUIRE_NONE, 0},
        {"insert", WRITE_PUT, REQUIRE_ABSENT, 0},
        {"replace", WRITE_PUT, REQUIRE_PRESENT, 0},
        {"delete", WRITE_DELETE, REQUIRE_NONE, 0},
        {"done", WRITE_DONE, REQUIRE_NONE, 0},
        {"enqueue", WRITE_ENQUEUE, REQUIRE_NONE, 0},
        {"unchanged", WRITE_UNCHANGED, REQUIRE_NONE, 0},
    };
    span name;
    if (!read_text(value, &name)) return false;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        if (!equals(name, kinds[i].name)) continue;
        write_begin(w, NULL, NULL, 0, NULL, 0, kinds[i].kind, kinds[i].require);
        w->flags = kinds[i].flags;
        return true;
    }
    return false;
}

static bool read_ttl(span value, int64_t *ns) {
    int64_t integer;
    if (*value.at == TAG_NULL) return true;
    double seconds = *value.at == TAG_F64        ? load_f64(value.at + 1)
                     : read_int(value, &integer) ? (double)integer
                                                 : 0;
    if (!(seconds > 0 && seconds <= TTL_MAX)) return false;
    *ns = (int64_t)(seconds * 1e9) + 1;
    return true;
}

/* An operation on a job has its two arguments in place of a time to live. */
static bool read_job_write(span fields, span terms, vel_write *w) {
    span parts[2];
    int64_t duration;
    if (!read_elements(terms, parts, 2) || !read_int(parts[1], &duration)) return false;
    w->body = fields.at;
    w->body_size = (uint32_t)size_of(fields);
    w->expected_version = (uint64_t)duration;
    return read_int(parts[0], &w->expected_stamp);
}

/* `parts` are the id, the fields and the time to live. */
static bool read_write(span kind, const span *parts, vel_write *w) {
    span id;
    if (!read_kind(kind, w)) return false;
    if (w->kind == WRITE_UNCHANGED) {
        if (*parts[0].at != TAG_NULL) return false;
    } else {
        if (!read_id(parts[0], &id)) return false;
        w->id = id.at;
        w->id_size = (uint32_t)size_of(id);
    }
    if (w->kind >= WRITE_DONE) return read_job_write(parts[1], parts[2], w);
    if (w->kind != WRITE_PUT) return *parts[1].at == TAG_NULL && *parts[2].at == TAG_NULL;
    w->body = parts[1].at;
    w->body_size = (uint32_t)size_of(parts[1]);
    return read_ttl(parts[2], &w->expiry);
}

bool transaction_operation_read(message_list *operations, transaction_operation *out) {
    span value, parts[6];
    vel_write *w = &out->write;
    if (!read_element(operations, &value) || !read_elements(value, parts, 6) ||
        !read_collection(parts[1], &out->collection) || !read_write(parts[0], parts + 2, w))
        return false;
    if (w->kind != WRITE_UNCHANGED) {
        if (*parts[5].at == TAG_NULL) return true;
        w->flags |= WRITE_IF_STAMP;
    }
    return read_int(parts[5], &w->expected_stamp);
}

bool transaction_request_read(const uint8_t *data, size_t size, transaction_request *out) {
    vel_fields it;
    span value, method, args, parts[4];
    if (!size || fields_begin(&it, data, size) || !read_field(&it, "method", &value) ||
        !read_text(value, &method))
        return false;
    bool commits = equals(method, "_apply"), counts = equals(method, "change_count");
    if (!commits && !counts && !equals(method, "_fitted")) return false;
    out->size = size;
    if (!commits &&
        !(read_field(&it, "collection", &value) &&
          read_collection(value, &out->operation.collection)))
        return false;
    if (commits && !(read_field(&it, "unmet", &value) && *value.at == TAG_TRUE)) return false;
    if (!read_field(&it, "args", &args) || it.left) return false;
    if (commits) {
        out->call = TRANSACTION_COMMIT;
        return read_elements(args, parts, 1) && read_list(parts[0], &out->operations) &&
               out->operations.left && out->operations.left <= size / OPERATION_SIZE_MIN;
    }
    if (counts) {
        out->call = TRANSACTION_COUNT;
        return read_elements(args, parts, 0);
    }
    out->call = TRANSACTION_VALIDATE;
    return read_elements(args, parts, 4) &&
           read_write(parts[0], parts + 1, &out->operation.write) &&
           out->operation.write.kind == WRITE_PUT;
}
