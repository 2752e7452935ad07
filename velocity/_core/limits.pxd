# The limits of the running call, for other extension modules. See base/limits.h.

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_CheckSignals
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.string cimport memcpy

cdef extern from "base/limits.h" nogil:
    ctypedef unsigned long pthread_key_t
    enum:
        VEL_E_STOPPED
        LIMIT_NONE, LIMIT_TIME, LIMIT_CANCELLED, LIMIT_MEMORY, LIMIT_CONTAINER
    const int64_t LIMITS_NO_DEADLINE
    const uint64_t LIMITS_NO_BUDGET
    ctypedef struct vel_limits:
        int64_t deadline
        uint64_t memory
        vel_limits *outer
        void **running
        const void *owner
        int exceeded
        bint must_complete
        uint32_t cancelled
    ctypedef struct vel_pressure:
        pass
    ctypedef struct vel_growth:
        uint64_t most_left, entries
    void pressure_use_state(vel_pressure *shared)
    bint pressure_is_on()
    void limits_use_key(pthread_key_t key)
    vel_limits *limits_current()
    int limits_check()
    int limits_hold(uint64_t bytes)
    int limits_fit(uint64_t held, uint64_t more)
    int limits_fit_growth(vel_growth *growth)

cdef pthread_key_t shared_key() noexcept
cdef vel_pressure *shared_pressure() noexcept
cpdef bint is_bounded() noexcept
cpdef list checked_copy(object items)
# Enter `Limits(memory=memory)`, and leave that result. They are faster than a `with` block.
cdef object enter_budget(uint64_t memory)
cdef int leave_budget(object limits) except -1
# Raise the exception for VEL_E_STOPPED.
cdef int raise_stopped() except -1
# Let a thread run that has been waiting for the GIL. Every loop whose length grows with the data
# calls this at least once a millisecond, where it could also release the GIL.
cdef void offer_gil() noexcept
cpdef release(container)

cdef enum:
    ITEMS_PER_OFFER = 128
    BYTES_PER_OFFER = 32768
    COPIED_ATTACHED_MAX = 1048576  # bytes


cdef inline void offer_gil_at(size_t done) noexcept:
    """Call this for each item of a loop. A short loop never offers the GIL."""
    if done % ITEMS_PER_OFFER == ITEMS_PER_OFFER - 1:
        offer_gil()


cdef inline bytes copied_bytes(const void *data, size_t size):
    """Copy memory that no other thread changes. A long copy releases the GIL."""
    if size <= COPIED_ATTACHED_MAX:
        return PyBytes_FromStringAndSize(<const char *>data, <Py_ssize_t>size)
    cdef bytes made = PyBytes_FromStringAndSize(NULL, <Py_ssize_t>size)
    cdef char *to = PyBytes_AS_STRING(made)
    with nogil:
        memcpy(to, data, size)
    return made


cdef inline void limits_attach() noexcept:
    """Call this while a module is imported, if it checks limits in C or Cython."""
    limits_use_key(shared_key())
    pressure_use_state(shared_pressure())


cdef inline int check_limits() except -1:
    """Run the pending signal handlers, and check the limits."""
    PyErr_CheckSignals()
    return raise_stopped() if limits_check() else 0


cdef inline int check_held(uint64_t bytes) except -1:
    return raise_stopped() if limits_hold(bytes) else 0


cdef inline int check_fit(uint64_t held, uint64_t more) except -1:
    return raise_stopped() if limits_fit(held, more) else 0


cdef inline int check_growth(vel_growth *growth) except -1:
    return raise_stopped() if limits_fit_growth(growth) else 0


cdef inline int check_entry(vel_growth *growth) except -1:
    """Like check_growth, in a step that may add an entry to a dict or a set."""
    growth.entries += 1
    return check_growth(growth)
