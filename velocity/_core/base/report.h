/* report.h: brings what an operator must know to Python's `logging`.
 *
 * Any part of the core may report, from any thread and under any lock. The texts wait in a queue
 * until a thread that holds no lock of the core gives them to `logging`. A thread that opens or
 * closes a database delivers its own reports. A new thread delivers all others.
 *
 * Thread-safe. A fork begins with an empty queue.
 */
#ifndef VEL_REPORT_H
#define VEL_REPORT_H

#include "base/base.h"

/* The numbers are those of `logging`. */
typedef enum { REPORT_INFO = 20, REPORT_WARNING = 30, REPORT_ERROR = 40 } report_level;

typedef struct report {
    struct report *next;
    report_level level;
    char text[];
} report;

/* Report one event. The line is "path: " (unless path is NULL) and the text, a sentence without a
 * full stop. If there are many at once some may be lost. */
void vel_report(report_level level, const char *path, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Keep the reports of this thread from now on, until it calls reports_take. */
void reports_capture(void);
/* Take the reports that this thread has kept, and end the keeping. A thread that does not keep any
 * takes those of the others. Returns a list, oldest first, whose members the caller frees; NULL:
 * there are none. */
report *reports_take(void);

/* From now on `deliver` is called when a thread reports that keeps nothing. The thread that calls
 * it holds no lock. */
void reports_begin(void (*deliver)(void));
/* Wait until all reports are delivered, at most ns. Later ones are dropped. Without the GIL. */
void reports_end(int64_t ns);

#endif
