/* core_threads.h: declarations shared by the stress program. core_threads.c has the threads and
 * their writes, core_queries.c has the reads that are not by id, core_batches.c has the large
 * batches, and core_lock_free.c has threads that only overwrite.
 */
#ifndef CORE_THREADS_H
#define CORE_THREADS_H

#include "db/engine.h"
#include "query/filter_scan.h"

#define THREADS 4
#define LOADERS 2     /* threads that apply large batches */
#define NAMES 300     /* field names added while other threads look them up */
#define ABOVE 500     /* the shared filter selects n > ABOVE */

#define CHECK(x) ((x) ? (void)0 : check_failed(#x, __FILE__, __LINE__))
static inline void check_failed(const char *what, const char *file, int line) {
    fprintf(stderr, "core_threads: check failed: %s (%s:%d)\n", what, file, line);
    abort();
}

/* A thread, and the collection that it writes in large batches. */
typedef struct {
    struct scene *scene;
    vel_collection *collection;
    uint32_t committed;   /* atomic: the n of its last batch */
    pthread_t thread;
} loader;

typedef struct scene {
    vel_engine *engine;
    vel_collection *users;
    loader loaders[LOADERS];
    int rounds;
    uint32_t workers;     /* atomic: running workers */
    bool until_closed;    /* else `rounds` times */
    vel_filter filter;    /* documents whose n is above ABOVE; shared by all */
} scene;

typedef struct {
    scene *scene;
    unsigned chance;      /* state of rand_r */
    uint64_t won;         /* successful compare-and-swaps */
    pthread_t thread;
} worker;

/* The body {n, copy} or {n, copy, text} of at most 128 bytes; returns its size. */
size_t body_make(uint8_t *body, uint32_t n, bool text);
/* Checks that the record is consistent, and returns its n. */
int64_t record_number(const uint8_t *record, vel_record *r);
/* Create a collection with the field names of body_make. */
vel_collection *collection_make(vel_engine *e, const char *name);
vel_write write_of(const scene *s, vel_collection *c, uint8_t kind, const char *id);
/* Like a thread of a free-threaded interpreter: first non-blocking and attached, then blocking. */
vel_status apply(const scene *s, vel_write *writes, size_t count);
/* Increment a counter with a compare-and-swap, and count it in `won` if that succeeds. */
vel_status count_up(worker *w);
/* The sum of the counters. */
uint64_t counted(const scene *s);
vel_status read_one(const scene *s, vel_collection *c, const char *id, vel_buffer *out);

/* Create the loaders' collections. */
void batches_open(scene *s);
/* The loaders stop early if the workers have finished or the engine closes. */
void batches_start(scene *s);
void batches_join(scene *s);
/* Reads two documents of a loader, and checks that its batches are atomic. */
vel_status batch_read(worker *w);

/* Run threads that increment the counters, until enough of their commits were lock-free. Returns
 * the number of increments. Requires: no other thread is using the engine. */
uint64_t lock_free_threads(scene *s);

/* Create the shared filter and an index on n before the threads start; clean up afterwards. */
void queries_open(scene *s);
void queries_close(scene *s);
/* Runs a random query, or builds an index and drops it. */
vel_status query_any(worker *w);
/* Runs threads that look up names while they are added. Returns when all have been found. */
void names_threads(void);
/* A thread that reads changes until the engine closes: argument is a scene. */
void *watch(void *argument);

#endif
