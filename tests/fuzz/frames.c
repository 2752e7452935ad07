/* frames.c: a stream of wire frames, in chunks of any size.
 *
 * Input: u8 chunk size, then the stream. The same messages must come out for every chunk size.
 */
#include "base/xxh3.h"
#include "fuzz.h"
#include "serve/protocol/frame.h"

typedef struct {
    uint64_t hash;
    size_t count, used;
    bool refused;
} outcome;

/* A message's hash, chained. */
static void note(outcome *o, const vel_message *m) {
    CHECK(m->size <= MESSAGE_SIZE_MAX);
    uint64_t parts[] = {o->hash, m->request, m->kind, m->size, xxh3_64(m->payload, m->size, 0)};
    o->hash = xxh3_64(parts, sizeof parts, 0);
    o->count++;
}

static outcome read_all(const uint8_t *data, size_t size, size_t piece) {
    frame_reader reader = {0};
    outcome o = {0};
    for (size_t from = 0; from < size && !o.refused; from += piece) {
        size_t length = piece < size - from ? piece : size - from;
        uint8_t *exact = malloc(length);  /* so that a read beyond it is seen */
        memcpy(exact, data + from, length);
        const uint8_t *at = exact;
        const char *why;
        vel_message m;
        vel_status status;
        while (!(status = frame_next(&reader, &at, exact + length, &m, &why))) note(&o, &m);
        CHECK(status == VEL_END ? at == exact + length : why != NULL);
        o.refused = status != VEL_END;
        free(exact);
    }
    frame_reader_free(&reader);
    return o;
}

/* Decoded messages round-trip through the encoder. */
static void check_written(const uint8_t *data, size_t size) {
    vel_buffer out = {0}, again = {0};
    frame_reader reader = {0};
    const uint8_t *at = data;
    const char *why;
    vel_message m;
    while (!frame_next(&reader, &at, data + size, &m, &why))
        CHECK(!frame_put(&out, m.request, m.kind, m.payload, m.size));
    frame_reader_free(&reader);
    at = out.data;
    while (at && !frame_next(&reader, &at, out.data + out.size, &m, &why))
        CHECK(!frame_put(&again, m.request, m.kind, m.payload, m.size));
    CHECK(out.size == again.size && (!out.size || !memcmp(out.data, again.data, out.size)));
    frame_reader_free(&reader);
    buffer_free(&out);
    buffer_free(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < 2) return 0;
    outcome whole = read_all(data + 1, size - 1, size - 1);
    outcome pieces = read_all(data + 1, size - 1, 1 + (size_t)data[0]);
    CHECK(whole.count == pieces.count && whole.hash == pieces.hash);
    CHECK(whole.refused == pieces.refused);
    check_written(data + 1, size - 1);
    return 0;
}
