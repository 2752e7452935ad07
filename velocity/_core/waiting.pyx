"""Threads and tasks that wait for what others do. Hundreds of them wake in a row, each on a cold
processor, where a call of Python costs microseconds."""

cimport cython
from cpython.exc cimport PyErr_CheckSignals
from libc.math cimport INFINITY
from libc.stdint cimport int64_t

from collections import deque

cdef extern from "pythread.h" nogil:
    ctypedef void *PyThread_type_lock
    enum:
        PY_LOCK_ACQUIRED, PY_LOCK_INTR
    PyThread_type_lock PyThread_allocate_lock()
    void PyThread_free_lock(PyThread_type_lock lock)
    int PyThread_acquire_lock_timed(PyThread_type_lock lock, long long microseconds, int signals)
    void PyThread_release_lock(PyThread_type_lock lock)

cdef extern from "base/base.h" nogil:
    int64_t clock_monotonic_ns()
    int64_t clock_steady_ns()
    enum:
        __ATOMIC_SEQ_CST
    int __atomic_exchange_n(int *place, int value, int order)

DEF SECONDS_MAX = 1e8  # longer waits have no end


def steady_clock():
    """Seconds by a clock that nobody can set, and that goes on while the machine sleeps."""
    return clock_steady_ns() * 1e-9


@cython.final
cdef class Wait:
    """For what another thread does. One thread waits for it, and may do so again."""

    cdef PyThread_type_lock lock  # held unless it has ended
    cdef int ended                # atomic
    cdef readonly bint gone       # no thread waits for it any more

    def __cinit__(self, bint gone=False):
        self.gone, self.lock = gone, PyThread_allocate_lock()
        if self.lock == NULL:
            raise MemoryError
        PyThread_acquire_lock_timed(self.lock, 0, 0)

    def __dealloc__(self):
        if self.lock != NULL:
            self._end()
            PyThread_free_lock(self.lock)

    cpdef bint wait(self, double timeout) except -1:
        """Return when it has ended, or after seconds; whether it has. Below 0: no limit."""
        cdef bint limited = 0 <= timeout < SECONDS_MAX
        cdef int64_t left = <int64_t>(timeout * 1e6) if limited else -1
        cdef int64_t end = clock_monotonic_ns() // 1000 + left
        cdef int result = PyThread_acquire_lock_timed(self.lock, 0, 0)
        while result != PY_LOCK_ACQUIRED and left:
            with nogil:
                result = PyThread_acquire_lock_timed(self.lock, left, 1)
            if result != PY_LOCK_INTR:
                break
            PyErr_CheckSignals()
            if limited:
                left = max(end - clock_monotonic_ns() // 1000, 0)
        if result == PY_LOCK_ACQUIRED:
            __atomic_exchange_n(&self.ended, 0, __ATOMIC_SEQ_CST)
        return result == PY_LOCK_ACQUIRED

    def end(self):
        """Any thread, more than once."""
        self._end()

    cdef void _end(self) noexcept:
        if not __atomic_exchange_n(&self.ended, 1, __ATOMIC_SEQ_CST):
            PyThread_release_lock(self.lock)


@cython.final
cdef class WakeQueue:
    """Threads whose waits have ended. Each wakes the next one.

    If all were woken at once, they would only wait again, for the GIL: that takes three times the
    processor's time. ended: called when all are awake.
    """

    cdef object waits, ended

    def __cinit__(self, ended):
        self.waits, self.ended = deque(), ended

    def __len__(self):
        """How many are still to be woken."""
        return len(self.waits)

    def holds_back(self, Py_ssize_t waiting, bint underway):
        """Whether to wait for more of them, who may call again at once: so many wait already, and
        others are under way. If none are, half of them go first: then some always are, and nobody
        waits for nothing."""
        cdef Py_ssize_t count = len(self.waits)
        return count > 0 and (underway or waiting < count)

    def wake(self, waits):
        self.waits.extend(waits)
        self.wake_next()

    cpdef wake_next(self):
        """Wake the next one."""
        cdef Wait wait
        while self.waits:
            try:
                wait = self.waits.popleft()
            except IndexError:  # another thread was quicker
                return
            wait._end()
            if not self.waits:
                self.ended()
            if not wait.gone:
                return

    def wait(self, Wait wait not None, double timeout):
        """As Wait.wait. Who was woken wakes the next one."""
        cdef bint woken = False
        try:
            woken = wait.wait(timeout)
        finally:  # also when a signal ends it
            wait.gone = not woken
            if woken or wait.wait(0):
                self.wake_next()
        return woken


@cython.final
cdef class TaskWait:
    """For what another thread does. One task of the event loop awaits it, once.

    To the task it is a future (asyncio.isfuture). A future of asyncio would have the loop schedule
    each task by itself, in Python.
    """

    cdef readonly object loop
    cdef public bint _asyncio_future_blocking
    cdef object wakeup, context  # of the task
    cdef object cancellation     # what it raises there
    cdef bint ended

    def __cinit__(self, loop):
        self.loop = loop

    def __await__(self):
        return self

    def __next__(self):
        if self.ended:
            raise StopIteration
        self._asyncio_future_blocking = True
        return self

    def get_loop(self):
        return self.loop

    def add_done_callback(self, wakeup, *, context):
        self.wakeup, self.context = wakeup, context

    def result(self):
        if self.cancellation is not None:
            raise self.cancellation

    def cancel(self, msg=None):
        from asyncio import CancelledError  # programs without tasks need not load it

        if self.ended:
            return False
        self.ended = True
        self.cancellation = CancelledError() if msg is None else CancelledError(msg)
        self.loop.call_soon(self.wakeup, self, context=self.context)
        return True


def wake_tasks(loop, list waits not None):
    """End waits of one event loop. Their tasks go on in one turn of it. Any thread."""
    try:
        loop.call_soon_threadsafe(_run_tasks, iter(waits))
    except RuntimeError:  # the loop is closed
        pass


def _run_tasks(waits):
    cdef TaskWait wait
    for wait in waits:
        if wait.ended or wait.wakeup is None:  # its task was cancelled, or interrupted before
            continue
        wait.ended = True
        try:
            wait.context.run(wait.wakeup, wait)
        except BaseException:  # a task ends the loop's run, as by SystemExit: it may run again
            wait.loop.call_soon(_run_tasks, waits)
            raise


cdef class Call:
    """What a thread, a task or a client has asked of a node, until it has its reply."""

    cdef readonly object what, place, request, reply
    cdef readonly double until
    cdef readonly bint answered

    def __init__(self, what, place, request, double until=INFINITY):
        self.what, self.place, self.request, self.until = what, place, request, until


def take_calls(waiting, Py_ssize_t most):
    """Calls from the front of a deque, until their bytes would be so many; one at least."""
    cdef list calls = [waiting.popleft()]
    cdef Py_ssize_t size = len((<Call?>calls[0]).what)
    while waiting:
        size += len((<Call?>waiting[0]).what)
        if size >= most:
            break
        calls.append(waiting.popleft())
    return calls


def answer_calls(calls, replies):
    """Give each call its reply, unless it has one. Returns those that had none, by their places."""
    cdef dict places = {}
    cdef list there = None
    cdef Call call
    for call, reply in zip(calls, replies):
        if call.answered:
            continue
        call.reply, call.answered = reply, True
        if there is None or call.place is not (<Call>there[0]).place:
            there = places.setdefault(call.place, [])
        there.append(call)
    return places
