# Part of engine.pyx: what the core reports (report.h) goes to the logger "velocity".

import atexit
import logging

cdef extern from "base/report.h" nogil:
    ctypedef struct report:
        report *next
        int level
        char text[1]
    void reports_capture()
    report *reports_take()
    void reports_begin(void (*deliver)() noexcept nogil)
    void reports_end(int64_t ns)

cdef object logger = logging.getLogger("velocity")
logger.addHandler(logging.NullHandler())


cdef int give_reports() except -1:
    """Log what this thread has kept, or else what others reported."""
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
    give_reports()


def _end_reports():
    """No thread of the core may call the interpreter once that ends."""
    with nogil:
        reports_end(1000000000)


reports_begin(deliver_reports)
atexit.register(_end_reports)
