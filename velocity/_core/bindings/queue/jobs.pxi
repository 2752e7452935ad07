# The calls on a job queue of this process (serve/queue_handler.h). Included by engine.pyx.

cdef extern from "pythread.h" nogil:
    ctypedef void *PyThread_type_lock
    enum:
        PY_LOCK_ACQUIRED
    PyThread_type_lock PyThread_allocate_lock()
    void PyThread_free_lock(PyThread_type_lock lock)
    int PyThread_acquire_lock_timed(PyThread_type_lock lock, long long microseconds, int signals)
    void PyThread_release_lock(PyThread_type_lock lock)

cdef extern from "queue/timer.h" nogil:
    ctypedef enum wait_outcome:
        WAIT_NOTHING
    ctypedef struct job_topics:
        pass
    ctypedef struct vel_waiter:
        job_topics topics
        int64_t deadline
        void (*wake)(vel_waiter *w, wait_outcome outcome) noexcept nogil
    int64_t engine_now(const vel_engine *e)
    bint job_wait_begin(vel_engine *e, vel_collection *c, vel_waiter *w, call_mode mode)
    bint job_wait_end(vel_engine *e, vel_waiter *w, call_mode mode)

cdef extern from "serve/queue_handler.h" nogil:
    enum:
        QUEUE_WAIT
    ctypedef struct vel_queue:
        vel_engine *e
        vel_collection *c
        const char *name
        call_mode mode
        vel_error *error
        uint64_t seq
    ctypedef struct claim_options:
        job_topics topics
    ctypedef struct queue_request:
        int verb
        claim_options claim
        int64_t duration
    bint queue_request_read(const uint8_t *data, size_t size, queue_request *out)
    vel_status queue_execute(vel_queue *q, const queue_request *request, vel_buffer *out,
                             c_bool *applied)


def is_queue_call(bytes payload not None):
    """Return whether the payload of a CALL is that of a queue, and suits a mailbox."""
    cdef queue_request request
    cdef size_t size = len(payload)
    return (size <= MAIL_REQUEST_MAX and queue_request_read(payload, size, &request)
            and request.verb != QUEUE_WAIT)


def collection_time(CollectionBase c not None):
    """Return the time of a collection's engine, in ns since 1970."""
    return engine_now(c.e)


def queue_call(CollectionBase c not None, bytes payload not None):
    """Execute a CALL on a queue. Return the payload of its RESULT, or None if it is declined."""
    cdef uint8_t stack[REPLY_STACK_BYTES]
    cdef queue_request request
    cdef vel_buffer out
    cdef vel_error error
    cdef vel_status status
    cdef c_bool applied
    cdef vel_queue q
    if (c._engine._limits or c._is_gone()
            or not queue_request_read(payload, <size_t>len(payload), &request)
            or engine_enter(c.e)):
        return None
    error.path[0] = error.what[0] = 0
    q.e, q.c, q.name, q.mode, q.error, q.seq = c.e, c.c, c._name, MODE_ATTACHED, &error, 0
    buffer_borrow(&out, stack, sizeof(stack))
    status = queue_execute(&q, &request, &out, &applied)
    if status == VEL_BUSY and declines_commit_wait:
        engine_leave(c.e)
        buffer_free(&out)
        raise WouldBlock()
    if status == VEL_BUSY or (q.seq and c.e.options.sync_writes):
        with nogil:
            if status == VEL_BUSY:
                q.mode = MODE_BLOCKING
                write_locks_decline_waits(True)  # Python waits, so that signal handlers can run
                status = queue_execute(&q, &request, &out, &applied)
                write_locks_decline_waits(False)
            if not status:
                status = engine_wait_synced(c.e, q.seq, &error)
            engine_leave(c.e)
            gil_request()
        gil_acquired()
    else:
        engine_leave(c.e)
    try:
        if status < 0 or (status and applied):
            raise_status(c.e, status if status < 0 else VEL_E_NOMEM, &error)
        return None if status else PyBytes_FromStringAndSize(<const char *>out.data, out.size)
    finally:
        buffer_free(&out)


cdef struct thread_waiter:
    vel_waiter waiter  # first, so that a pointer to it is one to the struct
    wait_outcome outcome
    PyThread_type_lock woken  # held until then


cdef void wake_thread(vel_waiter *w, wait_outcome outcome) noexcept nogil:
    (<thread_waiter *>w).outcome = outcome
    PyThread_release_lock((<thread_waiter *>w).woken)


@cython.final
@cython.no_gc
cdef class JobWaiter:
    """One thread's waits for the jobs of a queue."""

    cdef CollectionBase collection
    cdef thread_waiter w
    cdef bint interrupted

    def __cinit__(self, CollectionBase collection not None):
        self.collection, self.w.woken = collection, PyThread_allocate_lock()
        if self.w.woken == NULL:
            raise MemoryError
        PyThread_acquire_lock_timed(self.w.woken, 0, 0)
        self.w.waiter.wake = wake_thread

    def __dealloc__(self):
        if self.w.woken != NULL:
            PyThread_release_lock(self.w.woken)
            PyThread_free_lock(self.w.woken)

    def wait(self, bytes payload not None):
        """Execute the CALL of a wait, and return its outcome. A signal may end it early."""
        cdef CollectionBase c = self.collection
        cdef queue_request request
        cdef bint woken = False
        if (not queue_request_read(payload, <size_t>len(payload), &request)
                or request.verb != QUEUE_WAIT):
            raise QueryError("malformed request: a wait requires topics and a duration")
        c._engine._check()
        self.w.waiter.topics = request.claim.topics
        self.w.waiter.deadline = INT64_MAX if request.duration else 0
        with nogil:
            job_wait_begin(c.e, c.c, &self.w.waiter, MODE_BLOCKING)
            if not self.interrupted:  # read after the lock that `interrupt` takes
                woken = PY_LOCK_ACQUIRED == PyThread_acquire_lock_timed(
                    self.w.woken, request.duration // 1000, 1)
            if not woken:
                job_wait_end(c.e, &self.w.waiter, MODE_BLOCKING)
                PyThread_acquire_lock_timed(self.w.woken, 0, 0)
            gil_request()
        gil_acquired()
        return <int>self.w.outcome

    def interrupt(self):
        """End the current wait and all later ones. Thread-safe."""
        cdef vel_engine *e = self.collection.e
        self.interrupted = True
        if not engine_is_inherited(e) and not job_wait_end(e, &self.w.waiter, MODE_ATTACHED):
            before_commit_wait()
            with nogil:
                job_wait_end(e, &self.w.waiter, MODE_BLOCKING)
