# Lets other threads run during a long loop that needs the GIL. Included by limits.pyx.
#
# CPython hands the GIL over only to a thread that has waited for a whole switch interval. An
# earlier release restarts that wait, and the releasing thread usually takes the GIL back first.
# Releases are therefore slightly more than one interval apart.

cdef extern from "<sched.h>" nogil:
    int sched_yield()

cdef extern from "base/base.h" nogil:
    int64_t time_get "atomic_get_relaxed"(int64_t *at)
    void time_set "atomic_set_relaxed"(int64_t *at, int64_t value)

DEF WAKING_NS = 1000000  # in which a waiting thread requests the GIL after its interval

cdef int64_t next_offer = 0  # atomic: monotonic ns


cdef void offer_gil() noexcept:
    if clock_monotonic_ns() < time_get(&next_offer):
        return
    with nogil:
        sched_yield()
    cdef double interval = getswitchinterval()
    time_set(&next_offer, clock_monotonic_ns() + <int64_t>(interval * 1e9) + WAKING_NS)
