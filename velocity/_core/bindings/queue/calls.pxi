# The writes of a job queue in this process (queue/events.h, queue/claim.h). Included by engine.pyx.

from cpython.list cimport PyList_New, PyList_SET_ITEM

cdef extern from "queue/events.h" nogil:
    enum:
        UNSET, WORKER_SIZE_MAX
    ctypedef enum job_event_kind:
        EVENT_RENEW, EVENT_REVIVE, EVENT_PUT, EVENT_REPLACE, EVENT_CHANGE
    ctypedef struct queue_progress:
        int64_t clock
    ctypedef struct vel_queue:
        vel_engine *e
        vel_collection *c
        const char *name
        int64_t now
        call_mode mode
        vel_error *error
        uint64_t seq
        c_bool is_replica
        queue_progress progress
        uint8_t *mark
    ctypedef struct job_bytes:
        const uint8_t *at
        size_t size
    ctypedef struct job_event:
        job_event_kind kind
        int64_t duration, backoff, at, ttl
    ctypedef struct job_target:
        job_bytes id, fields
        int64_t token, lease
        c_bool applied
    int64_t engine_now(const vel_engine *e)
    int64_t backoff_delay(int64_t first, int64_t attempts, uint64_t seed)
    vel_status jobs_apply(vel_queue *q, const job_event *event, job_target *jobs, size_t count)

cdef extern from "queue/claim.h" nogil:
    ctypedef struct job_topics:
        const uint8_t *at
        const uint8_t *end
    ctypedef struct job_claim:
        int64_t lease, max_attempts, token
        job_bytes worker
    ctypedef struct claim_options:
        job_topics topics
        int64_t count
        job_claim claim
        c_bool checks_schedules, for_message
    vel_status jobs_claim(vel_queue *q, const claim_options *options, vel_buffer *out)

cdef extern from "queue/replicated.h" nogil:
    vel_status replica_unblock(vel_queue *q)

cdef extern from "db/calls.h" nogil:
    enum:
        CALL_PUT, CALL_SWAP, CALL_FIND_AND_UPDATE

cdef extern from "serve/protocol/message.h" nogil:
    ctypedef struct span:
        const uint8_t *at
        const uint8_t *end
    ctypedef struct message_list:
        const uint8_t *at
        const uint8_t *end
        uint32_t left
    bint read_list(span value, message_list *out)
    bint read_element(message_list *list, span *out)


def collection_time(CollectionBase c not None):
    return engine_now(c.e)


def retry_delay(int64_t first, int64_t attempts, uint64_t seed):
    return backoff_delay(first, attempts, seed)


cdef struct queue_call:  # a claim, or else an event, or else replica_unblock
    vel_queue q
    const claim_options *claim
    vel_buffer *out
    const job_event *event
    job_target *jobs
    size_t count


cdef vel_status execute_queue_call(queue_call *x) noexcept nogil:
    x.q.now = engine_now(x.q.e)
    if x.claim != NULL:
        return jobs_claim(&x.q, x.claim, x.out)
    if x.event == NULL:
        return replica_unblock(&x.q)
    return jobs_apply(&x.q, x.event, x.jobs, x.count)


cdef vel_status attempt_queue_call(void *context, uint64_t *seq) noexcept nogil:
    write_locks_decline_waits(True)  # the caller waits, so that signal handlers can run
    cdef vel_status status = execute_queue_call(<queue_call *>context)
    write_locks_decline_waits(False)
    seq[0] = (<queue_call *>context).q.seq
    return status


cdef int run_queue_call(CollectionBase c, queue_call *x, int metric, size_t size) except -1:
    """Return VEL_OK or VEL_END. `size` is the bytes of the arguments. `metric` may be -1."""
    cdef vel_error error
    cdef vel_write w
    cdef vel_status status = VEL_BUSY
    cdef int64_t begun = 0 if c.e.calls == NULL or metric < 0 else clock_wall_ns()
    error.path[0] = error.what[0] = 0
    x.q.e, x.q.c, x.q.name, x.q.error, x.q.seq = c.e, c.c, c._name, &error, 0
    if size <= APPLY_ATTACHED_BYTES and not waits_for_sync(c.e) and not engine_enter(c.e):
        x.q.mode = MODE_ATTACHED
        status = execute_queue_call(x)
        engine_leave(c.e)
        after_write(status)
    if status == VEL_BUSY:
        before_commit_wait()
        x.q.mode = MODE_BLOCKING
        write_begin(&w, c.c, c._name, 0, NULL, 0, WRITE_PUT, REQUIRE_NONE)
        with nogil:
            status = write_in_turn(c.e, &w, 1, attempt_queue_call, x, &error)
            gil_request()
        gil_acquired()
    if status == VEL_MISMATCH:
        c._check(True)
        raise ConfigError(f"an index of queue {c.name!r} was dropped",
                          remedy="Open the database again, which rebuilds it")
    if status < 0:
        raise_status(c.e, status, &error)
    if begun and c.e.calls != NULL:
        calls_add_write(c.e.calls, metric, begun, True)
    return status


cdef object decode_lists(span value, vel_names *names, int levels):
    """Like value_decode, but the outer levels of lists do not count toward the limit on depth."""
    cdef message_list rest
    cdef span item
    if not levels or not read_list(value, &rest):
        return value_decode(value.at, value.end, names)
    cdef list items = PyList_New(rest.left)
    cdef Py_ssize_t i
    for i in range(rest.left):
        read_element(&rest, &item)
        decoded = decode_lists(item, names, levels - 1)
        Py_INCREF(decoded)
        PyList_SET_ITEM(items, i, decoded)
    return items


cdef job_topics encode_topics(CollectionBase c, topics, vel_buffer *out) except *:
    for topic in topics:
        if type(topic) is not str:
            raise QueryError(f"topic must be a string, got {type(topic).__name__}")
        value_encode(topic, c.c.names, out)
    return job_topics(out.data, out.data + out.size)


cdef class QueueCalls:
    """The writes of a JobStore, in the core."""

    cdef public CollectionBase jobs

    cdef int execute(self, queue_call *x, int metric, size_t size) except -1:
        x.q.is_replica, x.q.mark = False, NULL
        memset(&x.q.progress, 0, sizeof(queue_progress))
        return run_queue_call(self.jobs, x, metric, size)

    @cython.final
    cdef object apply_event(self, job_event event, object targets):
        """Return a bool for each job, or one for all if they are put."""
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef job_target one
        cdef job_target *job
        cdef vel_buffer bodies
        cdef queue_call x
        cdef Py_ssize_t size
        cdef size_t i, at = 0
        cdef CollectionBase c = self.jobs
        cdef bint puts = event.kind == EVENT_PUT or event.kind == EVENT_REPLACE
        cdef tuple given = tuple(targets)  # keeps the ids alive
        c._check_nowait(True)
        if not given:
            return puts or []
        x.claim, x.event, x.count, x.jobs = NULL, &event, len(given), &one
        if x.count > 1:
            x.jobs = <job_target *>calloc(x.count, sizeof(job_target))
            if x.jobs == NULL:
                raise MemoryError
        buffer_borrow(&bodies, stack, sizeof(stack))
        try:
            for i in range(x.count):
                job, at = &x.jobs[i], bodies.size
                target = given[i]
                if type(target) is not tuple and type(target) is not list:
                    raise QueryError(f"a job must be a list, got {type(target).__name__}")
                if puts:
                    id, fields = target
                else:
                    id, job.token, fields = target
                if event.kind == EVENT_RENEW:
                    job.lease, fields = fields, None
                job.applied = False
                job.id.at = <const uint8_t *>id_bytes(id, &size)
                if puts or fields is not None:
                    document_encode(c, id, fields, &bodies)
                job.id.size, job.fields.size = size, bodies.size - at
            at = 0
            for i in range(x.count):
                x.jobs[i].fields.at = bodies.data + at
                at += x.jobs[i].fields.size
            self.execute(&x, CALL_PUT if puts else CALL_SWAP, bodies.size)
            if puts:
                return <bint>x.jobs.applied
            return [<bint>x.jobs[i].applied for i in range(x.count)]
        finally:
            buffer_free(&bodies)
            if x.jobs != &one:
                free(x.jobs)

    def put(self, jobs, int64_t delay, int64_t at, int64_t ttl, bint replace=False):
        cdef job_event_kind kind = EVENT_REPLACE if replace else EVENT_PUT
        return self.apply_event(job_event(kind, delay, 0, at, ttl), jobs)

    def apply(self, int event, jobs, int64_t duration, int64_t backoff):
        if not 0 <= event <= EVENT_REVIVE:
            raise QueryError(f"malformed request: unknown event {event}")
        return self.apply_event(job_event(<job_event_kind>event, duration, backoff, 0, 0), jobs)

    def claim_jobs(self, request):
        topics, count, lease, max_attempts, token, _, worker, checks_schedules = request
        return self.take_new(topics, count, lease, max_attempts, token, worker, checks_schedules)

    @cython.final
    cdef list take_new(self, topics, int64_t count, int64_t lease, int64_t max_attempts,
                       int64_t token, str worker, bint checks_schedules):
        cdef uint8_t names_stack[256]
        cdef uint8_t stack[REPLY_STACK_BYTES]
        cdef vel_buffer names, out
        cdef claim_options o
        cdef queue_call x
        cdef Py_ssize_t size = 0
        cdef CollectionBase c = self.jobs
        c._check_nowait(True)
        o.for_message = False
        if worker:
            o.claim.worker.at = <const uint8_t *>id_bytes(worker, &size)
        if size > WORKER_SIZE_MAX:
            raise QueryError("malformed request: the name of the worker is too long")
        o.count, o.checks_schedules, o.claim.worker.size = max(count, 0), checks_schedules, size
        o.claim.lease, o.claim.max_attempts, o.claim.token = lease, max_attempts, token
        buffer_borrow(&names, names_stack, sizeof(names_stack))
        buffer_borrow(&out, stack, sizeof(stack))
        try:
            o.topics = encode_topics(c, topics, &names)
            x.claim, x.out = &o, &out
            if self.execute(&x, CALL_FIND_AND_UPDATE, names.size):
                return None
            return decode_lists(span(out.data, out.data + out.size), c.c.names, 2)
        finally:
            buffer_free(&names)
            buffer_free(&out)


cdef class QueueStateBase:
    """The attributes of a QueueState that the frequent calls read."""

    cdef public object jobs, _store
    cdef public Renewer _renewer
    cdef public str _worker
    cdef public set listeners
    cdef public int64_t token_range  # see `claim_token`
    cdef public Py_ssize_t running_claims

    def count_claims(self, Py_ssize_t change):
        self.add_claims(change)

    @cython.final
    cdef inline void add_claims(self, Py_ssize_t change) noexcept:
        with cython.critical_section(self):
            self.running_claims += change

    cpdef int64_t claim_token(self) except -1:
        return self.token_range + (new_token() & 0xFFFFFFFF) if self.token_range else new_token()

    @cython.final
    cdef QueueCalls calls(self):
        """Return the store if it is open and in this process, or else None."""
        handle_fork()
        with cython.critical_section(self):
            return self._store if isinstance(self._store, QueueCalls) else None
