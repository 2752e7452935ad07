# Waits for the jobs of a queue in this process (queue/timer.h). Included by engine.pyx.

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
    ctypedef struct vel_waiter:
        job_topics topics
        int64_t deadline
        void (*wake)(vel_waiter *w, wait_outcome outcome) noexcept nogil
    uint64_t get_acquire "atomic_get_acquire"(uint64_t *at)
    void set_release "atomic_set_release"(uint64_t *at, uint64_t value)
    bint job_wait_begin(vel_engine *e, vel_collection *c, vel_waiter *w, call_mode mode)
    bint job_wait_end(vel_engine *e, vel_waiter *w, call_mode mode)

cdef extern from "serve/protocol/queue_request.h" nogil:
    enum:
        QUEUE_WAIT, QUEUE_PUT, QUEUE_TAKE
    ctypedef struct queue_request:
        int verb
        claim_options claim
        int64_t duration
        job_event event
        message_list jobs
    bint queue_request_read(const uint8_t *data, size_t size, queue_request *out)
    bint queue_job_read(job_event_kind event, message_list *jobs, job_target *out)


def is_queue_call(bytes payload not None):
    """Return whether the payload of a CALL is that of a queue, and suits a mailbox."""
    cdef queue_request request
    cdef size_t size = len(payload)
    return (size <= MAIL_REQUEST_MAX and queue_request_read(payload, size, &request)
            and request.verb != QUEUE_WAIT)


cdef struct thread_waiter:
    vel_waiter waiter  # first, so that a pointer to it is one to the struct
    uint64_t outcome   # atomic
    PyThread_type_lock woken  # held until then


cdef void wake_thread(vel_waiter *w, wait_outcome outcome) noexcept nogil:
    cdef PyThread_type_lock woken = (<thread_waiter *>w).woken
    set_release(&(<thread_waiter *>w).outcome, outcome)
    PyThread_release_lock(woken)


@cython.final
@cython.no_gc
cdef class JobWaiter:
    """One thread's waits for the jobs of a queue."""

    cdef CollectionBase collection
    cdef thread_waiter w
    cdef uint64_t interrupted  # atomic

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
            if not get_acquire(&self.interrupted):  # read after the lock that `interrupt` takes
                woken = PY_LOCK_ACQUIRED == PyThread_acquire_lock_timed(
                    self.w.woken, request.duration // 1000, 1)
            if not woken:
                job_wait_end(c.e, &self.w.waiter, MODE_BLOCKING)
                PyThread_acquire_lock_timed(self.w.woken, 0, 0)
            gil_request()
        gil_acquired()
        return get_acquire(&self.w.outcome)

    def poll(self, topics):
        cdef CollectionBase c = self.collection
        cdef uint8_t stack[256]
        cdef vel_buffer names
        c._check()
        buffer_borrow(&names, stack, sizeof(stack))
        try:
            self.w.waiter.topics, self.w.waiter.deadline = encode_topics(c, topics, &names), 0
            if not job_wait_begin(c.e, c.c, &self.w.waiter, MODE_ATTACHED):
                before_commit_wait()
                with nogil:
                    job_wait_begin(c.e, c.c, &self.w.waiter, MODE_BLOCKING)
        finally:
            buffer_free(&names)
        PyThread_acquire_lock_timed(self.w.woken, 0, 0)
        return self.w.outcome

    def interrupt(self):
        """End the current wait and all later ones. Thread-safe."""
        cdef vel_engine *e = self.collection.e
        set_release(&self.interrupted, True)
        if not engine_is_inherited(e) and not job_wait_end(e, &self.w.waiter, MODE_ATTACHED):
            before_commit_wait()
            with nogil:
                job_wait_end(e, &self.w.waiter, MODE_BLOCKING)
