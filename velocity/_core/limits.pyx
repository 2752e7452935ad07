"""The limits of the running call: a timeout, cancellation, a memory budget (base/limits.h), and
how long it keeps the GIL.
"""

cimport cython
from cpython.dict cimport PyDict_Next
from cpython.object cimport PyObject
from cpython.pythread cimport PyThread_get_thread_ident
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.math cimport INFINITY

from sys import getallocatedblocks, getsizeof, getswitchinterval

from velocity._core.errors import NOTHING_CHANGED, MemoryLimitError, QueryError, QueryTimeoutError

cdef extern from "base/limits.h" nogil:
    bint limits_create_key(pthread_key_t *key)
    void limits_begin(vel_limits *l)
    int limits_enter(vel_limits *l)
    void limits_leave(vel_limits *l)
    bint limits_must_complete()
    void limits_cancel(vel_limits *l)
    int64_t clock_monotonic_ns()
    vel_pressure *pressure_state

cdef extern from "platform/cgroup.h" nogil:
    bint platform_cgroup_used(const char *group, uint64_t *bytes)

cdef extern from "Python.h":
    """
    /* Every asyncio task and greenlet has its own context. */
    static void **running_context(void) { return (void **)&PyThreadState_Get()->context; }
    """
    void **running_context()
    object PyContext_CopyCurrent()
    Py_ssize_t Py_REFCNT(PyObject *o)

DEF SECONDS_MAX = 1e8   # longer timeouts are clamped
DEF SHARED_MIN = 8      # an object with this many references is counted as shared
DEF DEPTH_MAX = 200     # of the containers that are measured
DEF CHECKED_BYTES = 1048576  # of one value that are measured between two checks of the limits

include "bindings/steps/gil.pxi"
include "bindings/steps/freeing.pxi"
include "bindings/steps/collector.pxi"

cdef struct Scope:
    vel_limits limits  # first, so that a pointer to it is one to the scope
    PyObject *object   # the Limits

cdef pthread_key_t key
if not limits_create_key(&key):
    raise MemoryError("cannot create a thread-specific key")


cdef pthread_key_t shared_key() noexcept:
    return key


cdef vel_pressure *shared_pressure() noexcept:
    return pressure_state


cdef Limits current():
    """Return the innermost Limits. Limits that C code has entered never enclose Python code."""
    cdef Scope *scope = <Scope *>limits_current()
    return None if scope == NULL else <Limits>scope.object


cdef double seconds_of(object timeout) except -1:
    if timeout is None:
        return INFINITY
    seconds = timeout.total_seconds() if hasattr(timeout, "total_seconds") else timeout
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)) or not seconds > 0:
        raise QueryError(f"timeout must be a positive number of seconds, got {timeout!r:.80}")
    return seconds if seconds < SECONDS_MAX else SECONDS_MAX


@cython.final
cdef class Limits:
    cdef Scope scope
    cdef Limits outer
    cdef object context      # keeps the address in `owner` from being reused
    cdef double seconds
    cdef str remedy
    cdef bint nested, must_complete, entered
    cdef unsigned long thread  # that has entered them
    cdef list callbacks

    def __cinit__(self, timeout=None, *, memory=None, str remedy=None, bint nested=True):
        limits_begin(&self.scope.limits)
        self.scope.object = <PyObject *>self
        self.remedy, self.nested = remedy, nested
        self.seconds = seconds_of(timeout)
        if self.seconds != INFINITY:
            # Whole microseconds, as on macOS's clock, so that a shorter timeout expires at once.
            self.scope.limits.deadline = clock_monotonic_ns() + <int64_t>(self.seconds * 1e6) * 1000
        if memory is not None:
            self.scope.limits.memory = min(memory, LIMITS_NO_BUDGET)

    def __enter__(self):
        return self.enter()

    def __exit__(self, kind, error, trace):
        self.leave()

    cdef Limits enter(self):
        cdef vel_limits *own = &self.scope.limits
        if self.entered:
            raise RuntimeError("the limits are already in use")
        self.outer = current() if self.nested else None
        own.outer = NULL if self.outer is None else &self.outer.scope.limits
        if own.outer != NULL:
            own.memory = min(own.memory, own.outer.memory)
        own.must_complete = self.must_complete or limits_must_complete()
        own.running = running_context()
        if own.running[0] == NULL:
            PyContext_CopyCurrent()  # creates the context
        own.owner, self.context = own.running[0], <object>own.running[0]
        if limits_enter(own):
            raise MemoryError()
        self.entered, self.thread = True, PyThread_get_thread_ident()
        Py_INCREF(self)  # the thread's list points into it
        return self

    cdef int leave(self) except -1:
        if self.entered:
            if self.thread != PyThread_get_thread_ident():  # that thread's list still has them
                raise RuntimeError("limits must be left by the thread that entered them")
            limits_leave(&self.scope.limits)
            self.entered, self.context = False, None
            Py_DECREF(self)
        return 0

    def run(self, function, /, *args, **kwargs):
        with self:
            check_limits()
            return function(*args, **kwargs)

    def cancel(self):
        with cython.critical_section(self):
            limits_cancel(&self.scope.limits)
            callbacks, self.callbacks = self.callbacks, None
        for callback in callbacks or ():
            callback()

    @property
    def cancelled(self):
        return self.scope.limits.cancelled != 0


cdef object enter_budget(uint64_t memory):
    cdef Limits limits = Limits.__new__(Limits)
    limits.scope.limits.memory = memory
    return limits.enter()


cdef int leave_budget(object limits) except -1:
    return (<Limits>limits).leave()


@cython.final
cdef class on_cancel:
    cdef object callback

    def __cinit__(self, callback):
        self.callback = callback

    def __enter__(self):
        cdef Limits limits = current()
        while limits is not None:
            with cython.critical_section(limits):
                limits.callbacks = [*(limits.callbacks or ()), self.callback]
            limits = limits.outer
        if is_cancelled():
            self.callback()

    def __exit__(self, kind, error, trace):
        cdef Limits limits = current()
        while limits is not None:
            with cython.critical_section(limits):
                if limits.callbacks:
                    limits.callbacks = limits.callbacks[:len(limits.callbacks) - 1]
            limits = limits.outer


cdef Limits earliest():
    """Return the limits of the running call that have the earliest deadline, or None."""
    cdef Limits limits = current(), found = None
    while limits is not None:
        if limits.scope.limits.deadline < (
                LIMITS_NO_DEADLINE if found is None else found.scope.limits.deadline):
            found = limits
        limits = limits.outer
    return found


def timeout_error():
    cdef Limits limits = earliest()
    remedy = "Add an index, narrow the query or increase the timeout"
    problem = "the call exceeded its timeout"
    if limits is not None:
        problem, remedy = f"{problem} of {limits.seconds:.3g} s", limits.remedy or remedy
    return QueryTimeoutError(problem, effect=NOTHING_CHANGED, remedy=remedy)


cdef int raise_stopped() except -1:
    cdef vel_limits *limits = limits_current()
    if pressure_is_on() if limits == NULL else limits.exceeded == LIMIT_CONTAINER:
        raise MemoryLimitError(
            "the call needs more memory than is left in the container (cgroup)",
            code="container_memory_limit", effect=NOTHING_CHANGED,
            remedy="Read with a filter, a limit or a cursor, and keep fewer results. Write in "
                   "smaller batches or with batch_size. Otherwise raise the container's limit")
    if limits != NULL and limits.exceeded == LIMIT_MEMORY:
        raise MemoryLimitError(
            f"a sort, group or result of the query exceeds the server's query_memory "
            f"({limits.memory:,} bytes)", code="query_memory_limit", effect=NOTHING_CHANGED,
            remedy="Add an index for the sort, pass a limit, read the result with a cursor, or "
                   "increase query_memory")
    if limits != NULL and limits.exceeded == LIMIT_TIME:
        raise timeout_error()
    raise QueryTimeoutError("the call was cancelled", effect=NOTHING_CHANGED)


def is_limited():
    return limits_current() != NULL


cpdef bint is_bounded() noexcept:
    return limits_current() != NULL or pressure_is_on()


def is_cancelled():
    cdef Limits limits = current()
    while limits is not None and not limits.scope.limits.cancelled:
        limits = limits.outer
    return limits is not None


def within(timeout, function, /, *args, **kwargs):
    if timeout is None:
        return function(*args, **kwargs)
    return Limits(timeout).run(function, *args, **kwargs)


def remaining():
    cdef Limits limits = earliest()
    if limits is None:
        return None
    return max(limits.scope.limits.deadline - clock_monotonic_ns(), 1) * 1e-9


def check():
    check_limits()


def hold(size):
    cdef uint64_t held = min(size, LIMITS_NO_BUDGET // 2)
    check_held(held)
    check_fit(held, held // 8)  # a dict or a list copies its table when it grows


def expect(size):
    check_fit(0, min(size, LIMITS_NO_BUDGET // 2))


def unlimited(*, bint must_complete=False):
    cdef Limits limits = Limits(nested=False)
    limits.must_complete = must_complete
    return limits


def cgroup_used(bytes group not None):
    cdef uint64_t used
    return used if platform_cgroup_used(group, &used) else None


@cython.final
cdef class Growth:
    cdef vel_growth growth
    cdef size_t checks

    def check(self):
        check_entry(&self.growth)
        offer_gil_at(self.checks)
        self.checks += 1


@cython.final
cdef class Meter:
    cdef uint64_t size, next_check
    cdef vel_growth growth
    cdef readonly bint active

    def __cinit__(self):
        cdef vel_limits *limits = limits_current()
        self.active = limits != NULL and limits.memory != LIMITS_NO_BUDGET

    cpdef add(self, value):
        check_entry(&self.growth)
        if self.active:
            self.size += 8
            self.next_check = self.size + CHECKED_BYTES
            self.measure(<PyObject *>value, 0)
            check_held(self.size)

    cdef int measure(self, PyObject *value, int depth) except -1:
        """Add the bytes of a value and of the objects that it does not share with many others."""
        cdef Py_ssize_t at = 0
        cdef PyObject *item
        if depth > DEPTH_MAX or (depth and Py_REFCNT(value) >= SHARED_MIN):
            return 0
        # A value that contains its parts twice at each level takes exponential time.
        if self.size >= self.next_check:
            self.next_check = self.size + CHECKED_BYTES
            check_held(self.size)
            check_limits()
            offer_gil()
        kind = type(<object>value)
        if kind is int or kind is float:
            self.size += 32
        elif kind is str or kind is bytes:
            self.size += 48 + len(<object>value)
        elif kind is dict:
            self.size += 120 + 32 * len(<dict>value)
            while PyDict_Next(<object>value, &at, NULL, &item):
                self.measure(item, depth + 1)
        elif kind is list or kind is tuple:
            self.size += 56 + 8 * len(<object>value)
            for each in <object>value:
                self.measure(<PyObject *>each, depth + 1)
        else:
            self.size += <uint64_t>getsizeof(<object>value)
        return 0


def size_of(value):
    cdef Meter meter = Meter.__new__(Meter)
    meter.size, meter.next_check = 8, CHECKED_BYTES
    meter.measure(<PyObject *>value, 0)
    return meter.size


def fill(kept, items, double memory):
    cdef Meter meter = Meter.__new__(Meter)
    if memory == INFINITY:
        kept.extend(held(items))
        return True
    for item in checked(items):
        kept.append(item)
        offer_gil_at(len(kept))
        meter.size += 8
        meter.next_check = meter.size + CHECKED_BYTES
        meter.measure(<PyObject *>item, 0)
        if meter.size > memory:
            return False
    return True


def budget():
    cdef vel_limits *limits = limits_current()
    return INFINITY if limits == NULL or limits.memory == LIMITS_NO_BUDGET else limits.memory


@cython.final
cdef class _Checked:
    cdef object items
    cdef Meter meter
    cdef vel_growth growth
    cdef size_t done

    def __iter__(self):
        return self

    def __next__(self):
        check_limits()
        self.done += 1
        offer_gil_at(self.done)
        item = next(self.items)
        if self.meter is not None:
            self.meter.add(item)
        else:
            check_entry(&self.growth)
        return item


cdef object checking(object items, bint metered):
    if not (is_bounded() or are_long_loops_watched()):
        return items
    cdef _Checked found = _Checked.__new__(_Checked)
    found.items, found.meter = iter(items), Meter() if metered else None
    return found


def checked(items):
    return checking(items, False)


def held(items):
    return checking(items, True)


def held_list(items):
    cdef list kept = []
    try:
        for item in checking(items, True):
            kept.append(item)
            offer_gil_at(len(kept))
    except Exception:
        release(kept)
        raise
    return kept


cpdef list checked_copy(object items):
    if type(items) is not list:
        return list(checking(items, False))
    check_fit(0, len(<list>items) * sizeof(void *))
    return list(items)
