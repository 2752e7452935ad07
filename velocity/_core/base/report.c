/* report.c: see report.h. */
#include "base/report.h"

#include <stdarg.h>

#include "base/thread.h"

#define REPORTS_MAX 256  /* queue limit; further messages are dropped */

typedef struct {
    report *first, *last;
    uint32_t count;
} report_queue;

static thread_local bool capturing;
static thread_local report_queue captured;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;  /* innermost; guards the rest */
static pthread_cond_t idle;
static report_queue queue;
static void (*deliver_callback)(void);  /* NULL: messages are discarded */
static bool delivering;           /* the delivery thread runs and will check the queue again */

static void queue_add(report_queue *q, report *r) {
    if (q->count == REPORTS_MAX) {
        free(r);
        return;
    }
    if (q->last) q->last->next = r;
    else q->first = r;
    q->last = r;
    q->count++;
}

static report *queue_take(report_queue *q) {
    report *first = q->first;
    *q = (report_queue){0};
    return first;
}

static void *deliver_main(void *unused) {
    leaf_lock(&lock);
    while (queue.first && deliver_callback) {
        void (*deliver)(void) = deliver_callback;
        pthread_mutex_unlock(&lock);
        deliver();
        leaf_lock(&lock);
    }
    delivering = false;
    pthread_cond_broadcast(&idle);
    pthread_mutex_unlock(&lock);
    return unused;
}

/* Requires: lock. If the thread cannot be started, the next message retries. */
static void start_delivery(void) {
    pthread_t thread;
    if (delivering) return;
    delivering = !thread_start(&thread, deliver_main, NULL);
    if (delivering) pthread_detach(thread);
}

void vel_report(report_level level, const char *path, const char *format, ...) {
    char what[VEL_WHAT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(what, sizeof what, format, args);
    va_end(args);
    size_t size = (path ? strlen(path) + 2 : 0) + strlen(what) + 1;
    report *r = malloc(sizeof *r + size);
    if (!r) return;
    r->next = NULL;
    r->level = level;
    snprintf(r->text, size, "%s%s%s", path ? path : "", path ? ": " : "", what);
    if (capturing) {
        queue_add(&captured, r);
        return;
    }
    leaf_lock(&lock);
    if (deliver_callback) {
        queue_add(&queue, r);
        start_delivery();
    } else {
        free(r);
    }
    pthread_mutex_unlock(&lock);
}

void reports_capture(void) { capturing = true; }

report *reports_take(void) {
    if (capturing) {
        capturing = false;
        return queue_take(&captured);
    }
    leaf_lock(&lock);
    report *first = queue_take(&queue);
    pthread_mutex_unlock(&lock);
    return first;
}

static void before_fork(void) { leaf_lock(&lock); }
static void in_parent(void) { pthread_mutex_unlock(&lock); }
static void in_child(void) {
    delivering = false;
    queue = (report_queue){0};  /* the parent delivers them */
    cond_init(&idle);
    pthread_mutex_unlock(&lock);
}

void reports_begin(void (*deliver)(void)) {
    cond_init(&idle);
    pthread_atfork(before_fork, in_parent, in_child);
    deliver_callback = deliver;
}

void reports_end(int64_t ns) {
    int64_t end = clock_monotonic_ns() + ns, left;
    leaf_lock(&lock);
    while (delivering && (left = end - clock_monotonic_ns()) > 0) cond_wait_ns(&idle, &lock, left);
    deliver_callback = NULL;
    pthread_mutex_unlock(&lock);
}
