/* report.h: delivers the core's log messages to Python's `logging`.
 *
 * vel_report may be called from any thread and under any lock. Messages are queued until a thread
 * that holds no core lock passes them to `logging`. A thread that opens or closes a database
 * delivers its own messages. A delivery thread, started on demand, delivers all others.
 *
 * Thread-safe. A forked child starts with an empty queue.
 */
#ifndef VEL_REPORT_H
#define VEL_REPORT_H

#include "base/base.h"

/* The values match the levels of `logging`. */
typedef enum { REPORT_INFO = 20, REPORT_WARNING = 30, REPORT_ERROR = 40 } report_level;

typedef struct report {
    struct report *next;
    report_level level;
    char text[];
} report;

/* Log one message: "path: " (unless path is NULL) followed by the text, a sentence without a full
 * stop. Messages are dropped if the queue is full. */
void vel_report(report_level level, const char *path, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Capture this thread's messages until it calls reports_take. */
void reports_capture(void);
/* Take the messages that this thread has captured, and stop capturing. A thread that is not
 * capturing takes the shared queue instead. Returns a list, oldest first, or NULL if there are
 * none. The caller frees its elements. */
report *reports_take(void);

/* Register `deliver`, to be called when a thread that is not capturing logs a message. It runs on a
 * thread that holds no lock. */
void reports_begin(void (*deliver)(void));
/* Wait at most `ns` for all messages to be delivered; drop later ones. Call without the GIL. */
void reports_end(int64_t ns);

#endif
