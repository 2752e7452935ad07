"""Wait primitives for threads and tasks.

Written in Cython because hundreds of waiters wake in a row, each on a cold CPU, where a Python call
costs microseconds.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_CheckSignals
from libc.math cimport INFINITY
from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.string cimport memcpy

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
    uint32_t load_u32(const uint8_t *at)
    void store_u32(uint8_t *at, uint32_t value)
    enum:
        __ATOMIC_SEQ_CST
    int __atomic_exchange_n(int *origin, int value, int order)

DEF FRAME_HEAD = 12  # bytes; wire/frames.py has the layout
DEF FRAME_ERROR = 3
DEF SECONDS_MAX = 1e8  # longer timeouts are infinite


def steady_clock():
    """Return seconds on a monotonic clock that keeps running while the machine is suspended."""
    return clock_steady_ns() * 1e-9


@cython.final
cdef class Wait:
    """An auto-reset event: any thread may end the wait, and one thread waits, possibly
    repeatedly.
    """

    cdef PyThread_type_lock lock  # held unless the wait has ended
    cdef int ended                # atomic
    cdef readonly bint gone       # no thread is waiting any more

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
        """Block until the wait ends or `timeout` seconds pass (negative: no limit). Return whether
        it ended.
        """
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
        """End the wait. Thread-safe, and may be called repeatedly."""
        self._end()

    cdef void _end(self) noexcept:
        if not __atomic_exchange_n(&self.ended, 1, __ATOMIC_SEQ_CST):
            PyThread_release_lock(self.lock)


@cython.final
cdef class WakeQueue:
    """A queue of threads to wake, in which each woken thread wakes the next.

    Waking all at once would only make them contend for the GIL, at three times the CPU time.
    `ended` is called when all are awake.
    """

    cdef object waits, ended

    def __cinit__(self, ended):
        self.waits, self.ended = deque(), ended

    def __len__(self):
        """Return the number of threads not yet woken."""
        return len(self.waits)

    def should_delay(self, Py_ssize_t waiting, bint in_flight):
        """Return whether to delay a batch, because the queued threads may call again at once.

        `waiting` is the number of calls in the batch, and `in_flight` whether another batch is
        running. If none is, about half of the callers go first, so that one always is and no call
        waits needlessly.
        """
        cdef Py_ssize_t count = len(self.waits)
        return count > 0 and (in_flight or waiting < count)

    def wake(self, waits):
        self.waits.extend(waits)
        self.wake_next()

    cpdef wake_next(self):
        """Wake the next thread."""
        cdef Wait wait
        while self.waits:
            try:
                wait = self.waits.popleft()
            except IndexError:  # another thread took it
                return
            wait._end()
            if not self.waits:
                self.ended()
            if not wait.gone:
                return

    def wait(self, Wait wait not None, double timeout):
        """Like Wait.wait, but a woken thread wakes the next one."""
        cdef bint woken = False
        try:
            woken = wait.wait(timeout)
        finally:  # also if a signal interrupts the wait
            wait.gone = not woken
            if woken or wait.wait(0):
                self.wake_next()
        return woken


@cython.final
cdef class TaskWait:
    """A wait that another thread ends and that one asyncio task awaits, once.

    To the task it is a future (asyncio.isfuture). With asyncio's own futures, the loop would
    schedule each task separately, in Python.
    """

    cdef readonly object loop
    cdef public bint _asyncio_future_blocking
    cdef object wakeup, context  # of the task
    cdef object cancellation     # the exception to raise in the task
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
        from asyncio import CancelledError  # programs without tasks need not import it

        if self.ended:
            return False
        self.ended = True
        self.cancellation = CancelledError() if msg is None else CancelledError(msg)
        self.loop.call_soon(self.wakeup, self, context=self.context)
        return True


def wake_tasks(loop, list waits not None):
    """End waits of one event loop, whose tasks then resume in one iteration. Thread-safe."""
    try:
        loop.call_soon_threadsafe(resume_tasks, iter(waits))
    except RuntimeError:  # the loop is closed
        pass


def resume_tasks(waits):
    """End the waits of an iterator, and run their tasks at once. Call it in a loop's callback."""
    cdef TaskWait wait
    for wait in waits:
        if wait.ended or wait.wakeup is None:  # its task was cancelled or interrupted
            continue
        wait.ended = True
        try:
            wait.context.run(wait.wakeup, wait)
        except BaseException:  # such as SystemExit from a task; the loop may be run again
            wait.loop.call_soon(resume_tasks, waits)
            raise


@cython.final
cdef class PipelinedRequest:
    """A request to a server. Once `waiter` has ended, it has either a reply or a failure."""

    cdef bytes payload          # while it is queued
    cdef readonly uint32_t id   # once it is in flight
    cdef readonly int64_t end   # the offset after its last byte, in all that the connection sends
    cdef readonly object waiter
    cdef public int kind        # of the request, and then of the reply
    cdef public bytes reply     # its payload, or None
    cdef public object failure


cdef class RequestQueue:
    """The part of Pipeline (py/client/pipeline.py) that runs for every request."""

    cdef readonly object loop    # None if the callers are threads
    cdef readonly object queued
    cdef public dict in_flight   # by id
    cdef readonly int64_t taken  # bytes that `take_frames` has returned
    cdef public bint stopping
    cdef public bint _flush_due  # `_schedule_flush` need not be called
    cdef object next_id, append, popleft

    def __init__(self, loop, next_id):
        self.loop, self.next_id, self.in_flight, self.queued = loop, next_id, {}, deque()
        self.append, self.popleft = self.queued.append, self.queued.popleft

    @property
    def busy(self):
        """Whether any request is queued or in flight."""
        return bool(self.in_flight or self.queued)

    def begin(self, uint8_t kind, bytes payload not None):
        """Queue a request that fits in one frame. The caller must wait for its `waiter` next."""
        cdef PipelinedRequest request = PipelinedRequest.__new__(PipelinedRequest)
        request.kind, request.payload = kind, payload
        request.waiter = Wait() if self.loop is None else TaskWait.__new__(TaskWait, self.loop)
        self.append(request)
        if not self._flush_due:
            self._schedule_flush()
        return request

    def take_frames(self):
        """Put the queued requests in flight, unless `stopping` is set, and return their frames."""
        cdef list frames = []
        cdef PipelinedRequest request
        cdef Py_ssize_t size, _
        cdef uint8_t *at
        for _ in range(0 if self.stopping else len(self.queued)):
            request, id = self.popleft(), self.next_id()
            self.in_flight[id] = request
            size = len(request.payload)
            frame = PyBytes_FromStringAndSize(NULL, FRAME_HEAD + size)
            self.taken += FRAME_HEAD + size
            request.id, request.end = id, self.taken
            at = <uint8_t *>PyBytes_AS_STRING(frame)
            store_u32(at, <uint32_t>(FRAME_HEAD - 4 + size))
            store_u32(at + 4, request.id)
            store_u32(at + 8, <uint32_t>request.kind)
            memcpy(at + FRAME_HEAD, PyBytes_AS_STRING(request.payload), size)
            request.payload = None
            frames.append(frame)
        return b"".join(frames)

    def _take_results(self, bytes received not None, list answered not None):
        """Set the replies at the start of `received` that are one complete frame and no error, and
        add their waits to `answered`. Return the remaining bytes.
        """
        cdef const uint8_t *at = <const uint8_t *>PyBytes_AS_STRING(received)
        cdef int64_t size, left = len(received)
        cdef uint32_t kind
        cdef PipelinedRequest request
        while left >= FRAME_HEAD:
            size, kind = <int64_t>load_u32(at) + 4, load_u32(at + 8)  # above 255: with flags
            if not FRAME_HEAD <= size <= left or kind > 255 or kind == FRAME_ERROR:
                break
            request = self.in_flight.pop(load_u32(at + 4), None)
            if request is None:
                break
            answered.append(request.waiter)
            request.reply = (<const char *>at)[FRAME_HEAD:size]
            request.kind = kind
            at += size
            left -= size
        return (<const char *>at)[:left]


cdef class PendingRequest:
    """A request of a thread, a task or a client to a node, and its reply."""

    cdef readonly object payload, origin, request, reply
    cdef readonly double deadline
    cdef readonly bint answered

    def __init__(self, payload, origin, request, double deadline=INFINITY):
        self.payload, self.origin, self.request, self.deadline = payload, origin, request, deadline


def take_calls(waiting, Py_ssize_t size_max):
    """Pop calls from the front of a deque while their total size stays below `size_max`. Pops at
    least one.
    """
    cdef list calls = [waiting.popleft()]
    cdef Py_ssize_t size = len((<PendingRequest?>calls[0]).payload)
    while waiting:
        size += len((<PendingRequest?>waiting[0]).payload)
        if size >= size_max:
            break
        calls.append(waiting.popleft())
    return calls


def answer_calls(calls, replies):
    """Set the reply of each call that has none, and return those calls grouped by origin."""
    cdef dict by_origin = {}
    cdef list group = None
    cdef PendingRequest call
    for call, reply in zip(calls, replies):
        if call.answered:
            continue
        call.reply, call.answered = reply, True
        if group is None or call.origin is not (<PendingRequest>group[0]).origin:
            group = by_origin.setdefault(call.origin, [])
        group.append(call)
    return by_origin
