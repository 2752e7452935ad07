/* fast_path.c: fast path requests (reads and writes of documents) and their replies.
 *
 * Input: u8 kind (even: ids, odd: operations; above 127: a reply, with the number of ids in the
 * remaining bits), u8 count of names, then the payload.
 */
#include "fuzz.h"
#include "serve/protocol/fast_path.h"
#include "value/record.h"

static vel_names *some_names(uint8_t count) {
    vel_names *names = names_new();
    for (uint32_t i = 0, number; i < count; i++) {
        uint8_t name[2] = {(uint8_t)('a' + i % 26), (uint8_t)('a' + i / 26)};
        CHECK(!names_add(names, name, 2, &number) && number == i + 1);
    }
    return names;
}

/* An accepted request encodes to the same bytes. */
static void check_operation(const uint8_t *from, const uint8_t *to, const vel_write *w) {
    vel_buffer out = {0};
    size_t stamp_size = w->flags & WRITE_IF_STAMP ? sizeof w->expected_stamp : 0;
    CHECK(w->id >= from && w->expected + w->expected_size + stamp_size == to);
    CHECK(!fast_path_write_operation(&out, w));
    CHECK(out.size == (size_t)(to - from) && !memcmp(out.data, from, out.size));
    buffer_free(&out);
}

static void read_request(const uint8_t *data, size_t size, bool ids, const vel_names *names) {
    fast_path_request r;
    const char *why = NULL;
    if (fast_path_read_head(data, size, &r, &why)) {
        CHECK(why);
        return;
    }
    const uint8_t *at = r.items;
    for (uint32_t i = 0; i < r.count; i++) {
        const uint8_t *from = at, *id;
        uint32_t id_size;
        vel_write w;
        vel_status status = ids ? fast_path_read_id(&at, r.end, &id, &id_size, &why)
                                : fast_path_read_operation(&at, r.end, &w, &why);
        if (status) {
            CHECK(why);
            return;
        }
        CHECK(at > from && at <= r.end);
        if (ids) continue;
        check_operation(from, at, &w);
        if (w.body_size) (void)fast_path_check_body(w.body, w.body_size, names, &why);
        if (w.expected_size) (void)fast_path_check_body(w.expected, w.expected_size, names, &why);
    }
}

static void read_answer(const uint8_t *data, size_t size, uint32_t count, const vel_names *names) {
    fast_path_reply a;
    if (fast_path_read_reply(data, size, &a)) return;
    CHECK(a.rest <= a.end && a.end <= data + size && a.names + a.names_size == data + size);
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *record;
        vel_record r;
        if (fast_path_read_record(&a, count, i, names, &record) || !record) continue;
        record_read(record, &r);
        CHECK(r.body + r.body_size <= a.end);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < 3) return 0;
    vel_names *names = some_names(data[1]);
    uint8_t *exact = malloc(size - 2);  /* so that a read beyond it is seen */
    memcpy(exact, data + 2, size - 2);
    if (data[0] > 127) read_answer(exact, size - 2, data[0] & 15, names);
    else read_request(exact, size - 2, data[0] % 2 == 0, names);
    free(exact);
    names_free(names);
    return 0;
}
