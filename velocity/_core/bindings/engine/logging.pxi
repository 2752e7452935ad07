# Passes the core's log messages (base/report.h) to the logger "velocity". Included by engine.pyx.

import atexit

from velocity._core.loggers import logger

cdef extern from "base/report.h" nogil:
    ctypedef struct report:
        report *next
        int level
        char text[1]
    void reports_capture()
    report *reports_take()
    void reports_begin(void (*deliver)() noexcept nogil)
    void reports_end(int64_t ns)


cdef int log_reports() except -1:
    """Log the messages that this thread captured, or else those queued by other threads."""
    cdef report *r = reports_take()
    cdef report *next
    cdef list texts = []
    while r != NULL:
        next = r.next
        texts.append((r.level, text_of(r.text)))
        free(r)
        r = next
    for level, text in texts:
        logger.log(level, "%s", text)
    return 0


cdef void deliver_reports() noexcept with gil:
    log_reports()


def _end_reports():
    """Stop delivery: the core's threads must not call into a finalized interpreter."""
    with nogil:
        reports_end(1000000000)


reports_begin(deliver_reports)
atexit.register(_end_reports)
