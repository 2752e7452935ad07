/* transaction.c: the calls of a client's transaction, in the form that the core decodes itself. */
#include "documents.h"
#include "serve/protocol/transaction_request.h"
#include "value/record.h"
#include "value/value_inline.h"

static void check_write(const vel_write *w, const uint8_t *data, size_t size) {
    CHECK((w->kind == WRITE_UNCHANGED) == !w->id_size && w->id_size <= ID_SIZE_MAX);
    CHECK(!w->id_size || utf8_valid(w->id, w->id_size));
    CHECK(w->expiry >= 0 && w->expiry <= INT64_MAX / 2);
    CHECK((w->kind == WRITE_PUT) == (w->body != NULL));
    if (!w->body) return;
    CHECK(w->body > data && w->body + w->body_size <= data + size);
    vel_names *names = names_make(NAMES);
    vel_buffer body = {0};
    if (body_adopt_inline(w->body, w->body + w->body_size, names, &body)) {
        size_t where;
        const char *why;
        CHECK(!body_validate(body.data, body.size, names_count(names), &where, &why));
        /* No name is inline, so `where` marks a native value, which a legacy collection rejects. */
        names_set_legacy(names, true);
        body.size = 0;
        CHECK(!where || !body_adopt_inline(w->body, w->body + w->body_size, names, &body));
    }
    buffer_free(&body);
    names_free(names);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    transaction_request r;
    if (!transaction_request_read(data, size, &r)) return 0;
    if (r.call == TRANSACTION_VALIDATE) check_write(&r.operation.write, data, size);
    if (r.call != TRANSACTION_COMMIT) return 0;
    while (r.operations.left && transaction_operation_read(&r.operations, &r.operation)) {
        CHECK(r.operation.collection.name.at > data &&
              r.operation.collection.name.end < data + size);
        check_write(&r.operation.write, data, size);
    }
    return 0;
}
