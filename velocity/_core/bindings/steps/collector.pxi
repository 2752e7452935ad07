# Postpones the garbage collector's full passes over large results. Included by limits.pyx.
#
# A full pass holds the GIL while it visits every container, and a growing result causes one pass
# after another. Young objects are still collected.

DEF LARGE_HEAP = 200000   # allocated blocks; a pass over fewer takes some tens of milliseconds
DEF NEVER = 1 << 30       # a threshold for full passes
DEF REVIEW_SECONDS = 0.05  # between two counts of the blocks
DEF QUIET_SECONDS = 10     # after the last long loop
DEF POSTPONED_SECONDS_MAX = 300

cdef extern from "base/base.h" nogil:
    int64_t count_get "atomic_get_relaxed"(int64_t *at)
    void count_add "atomic_add_relaxed"(int64_t *at, int64_t value)

cdef int64_t delays = 0  # atomic: those in use


cdef inline bint are_long_loops_watched() noexcept:
    """Whether every long loop must offer the GIL, which is how a delay notices it."""
    return count_get(&delays) != 0


@cython.final
cdef class FullCollectionDelay:
    """It is compiled, since a Python callback would swallow the exception of a signal handler."""
    cdef object gc
    cdef list callbacks
    cdef object threshold  # the program's own while passes are postponed, or else None
    cdef double reviewed, since
    cdef Py_ssize_t users

    def __cinit__(self):
        import gc
        self.gc, self.callbacks = gc, gc.callbacks

    def __enter__(self):
        with cython.critical_section(self):
            self.users += 1
            if self.users == 1:
                self.callbacks.append(self)
                count_add(&delays, 1)

    def __exit__(self, kind, error, trace):
        callbacks = self.callbacks
        with cython.critical_section(self):
            self.users -= 1
            if not self.users:
                count_add(&delays, -1)
                callbacks.remove(self)
                self.resume()

    def __call__(self, str phase, dict details):
        cdef double now = clock_monotonic_ns() * 1e-9
        if phase != "stop":
            return
        if details["generation"] == 2:
            self.since = now
        elif now - self.reviewed < REVIEW_SECONDS:
            return
        self.reviewed = now
        if now - time_get(&next_offer) * 1e-9 > QUIET_SECONDS or getallocatedblocks() < LARGE_HEAP:
            self.resume()
            self.since = now
        elif self.threshold is not None and now - self.since > POSTPONED_SECONDS_MAX:
            self.resume()
        else:
            self.postpone(now)

    cdef postpone(self, double now):
        young, middle, old = self.gc.get_threshold()
        if old != NEVER:
            self.threshold, self.since = old, now
            self.gc.set_threshold(young, middle, NEVER)

    cdef resume(self):
        if self.threshold is not None:
            young, middle, old = self.gc.get_threshold()
            if old == NEVER:  # or else the program has set another one
                self.gc.set_threshold(young, middle, self.threshold)
            self.threshold = None
