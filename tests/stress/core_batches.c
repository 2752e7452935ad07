/* core_batches.c: large batches, with which the small writes of core_threads.c interleave
 * (db/yield.h).
 *
 * Each loader rewrites all documents of its own collection with the next n. Some batches also
 * write to the workers' collection, so that the workers must wait, and some have a frame for which
 * the log is prepared (log_prepare_frame).
 */
#include "core_threads.h"
#include "checkpoint/index_build.h"
#include "db/yield.h"
#include "write/apply.h"

#define DOCUMENTS 300
#define REPLACED 40             /* documents that the next batch deletes */
#define BATCHES_MIN 8
#define ROUNDS_PER_BATCH 40     /* bounds the loaders' share of the running time */
#define WRITES (DOCUMENTS + 2 * REPLACED + 1)
#define PADDING ((size_t)4000)  /* bytes per document, for a frame of more than 1 MiB */

typedef struct {
    vel_write writes[WRITES];
    char ids[WRITES][24];
    uint8_t body[128], padded[128 + PADDING];
    size_t count;
} large_batch;

static void add(large_batch *b, const scene *s, vel_collection *c, const uint8_t *body, size_t size,
                const char *prefix, uint32_t number) {
    char *id = b->ids[b->count];
    sprintf(id, "%s%u", prefix, number);
    vel_write *w = &b->writes[b->count++];
    *w = write_of(s, c, body ? WRITE_PUT : WRITE_DELETE, id);
    w->body = body;
    w->body_size = (uint32_t)size;
}

/* The body {n, copy, text} with PADDING bytes of text; returns its size. */
static size_t padded_make(uint8_t *body, uint32_t n) {
    uint8_t *p = body + body_make(body, n, false);
    body[0] = 3;
    *p++ = 3;
    *p++ = TAG_ASCII32;
    store_u32(p, PADDING);
    memset(p + 4, 'x', PADDING);
    return (size_t)(p + 4 + PADDING - body);
}

static void batch_make(large_batch *b, const loader *l, uint32_t n) {
    const scene *s = l->scene;
    bool pads = n % 8 == 3;
    size_t size = body_make(b->body, n, true), padded_size = padded_make(b->padded, n);
    b->count = 0;
    for (uint32_t i = 0; i < DOCUMENTS; i++)
        add(b, s, l->collection, pads ? b->padded : b->body, pads ? padded_size : size, "d", i);
    for (uint32_t i = 0; i < REPLACED; i++) {
        add(b, s, l->collection, b->body, size, "r", n * REPLACED + i);
        if (n > 1) add(b, s, l->collection, NULL, 0, "r", (n - 1) * REPLACED + i);
    }
    if (n % 5 == 0) add(b, s, s->users, b->body, size, "u", 0);
}

/* Apply the loader's next batch. Every other one is also suspended if no thread waits. */
static vel_status load_once(loader *l, large_batch *b) {
    vel_engine *e = l->scene->engine;
    vel_outcome outcome = {0};
    vel_error error;
    uint32_t n = l->committed + 1;
    batch_make(b, l, n);
    yield_interval_set(n % 2 ? 0 : 7);
    vel_status status = engine_enter(e);
    if (status) return status;
    status = engine_apply(e, b->writes, b->count, clock_wall_ns(), 0, &outcome, &error);
    if (!status) status = engine_wait_synced(e, outcome.seq, &error);
    if (!status) {
        CHECK(collection_count(l->collection) == DOCUMENTS + REPLACED);
        atomic_set_seq(&l->committed, n);
    }
    engine_leave(e);
    return status;
}

static void *load(void *argument) {
    loader *l = argument;
    large_batch *b = malloc(sizeof *b);
    vel_status status;
    int left = BATCHES_MIN + l->scene->rounds / ROUNDS_PER_BATCH;
    CHECK(b);
    do status = load_once(l, b);
    while (!status && --left && atomic_get_seq(&l->scene->workers));
    CHECK(status == VEL_OK || status == VEL_E_CLOSED);
    free(b);
    return NULL;
}

void batches_open(scene *s) {
    index_field field = {(const uint8_t *)"n", 1, false};
    index_definition d = {.name = "by n", .fields = &field, .field_count = 1};
    for (int i = 0; i < LOADERS; i++) {
        char name[16];
        vel_index *ix;
        vel_error error;
        sprintf(name, "loaded%d", i);
        s->loaders[i] = (loader){.scene = s, .collection = collection_make(s->engine, name)};
        CHECK(index_create(s->engine, s->loaders[i].collection, &d, &ix, &error) == VEL_OK);
        index_release(ix);
    }
}

void batches_start(scene *s) {
    for (loader *l = s->loaders; l < s->loaders + LOADERS; l++)
        CHECK(pthread_create(&l->thread, NULL, load, l) == 0);
}

void batches_join(scene *s) {
    for (loader *l = s->loaders; l < s->loaders + LOADERS; l++) pthread_join(l->thread, NULL);
    yield_interval_set(0);
}

vel_status batch_read(worker *w) {
    const loader *l = &w->scene->loaders[rand_r(&w->chance) % LOADERS];
    int64_t seen = atomic_get_seq(&l->committed);
    vel_buffer out = {0};
    vel_record r;
    vel_status status = VEL_OK;
    for (int i = 0; i < 2 && !status; i++) {
        char id[16];
        sprintf(id, "d%d", rand_r(&w->chance) % DOCUMENTS);
        status = read_one(w->scene, l->collection, id, &out);
        CHECK(status != VEL_NOT_FOUND || !seen);
        if (status) break;
        int64_t n = record_number(out.data, &r);
        CHECK(n >= seen && r.version == (uint64_t)n);
        seen = n;
    }
    buffer_free(&out);
    return status;
}
