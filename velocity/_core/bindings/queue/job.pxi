# The state of a claimed job, on every backend. py/api/queue/job.py has its methods. Included by
# engine.pyx.

cdef dict NO_JOB_FIELDS = {}


cdef class JobBase:
    cdef public object id, topic, body, priority, attempts, fence, key, _lost
    cdef public bint _is_enlisted
    cdef public long _pid
    cdef readonly object _queue, _token, _keep
    cdef readonly QueueStateBase _state
    cdef readonly Renewer _renewer
    cdef readonly int64_t _length, _time_limit
    cdef readonly bint _is_running  # whether the handler of a worker is
    cdef int64_t deadline  # of clock_steady_ns, for the time limit; 0: none
    cdef Lease lease       # None for a job from a receipt, which its first holder may be renewing
    cdef Scoreboard scoreboard
    cdef score *entry      # in that, while the handler runs; or NULL

    @cython.final
    cdef Lease current_lease(self):
        with cython.critical_section(self):
            return self.lease

    @cython.final
    cdef bint is_in(self, dict handles) except -1:
        """Whether its collection is one of a database's cached handles."""
        jobs = self._state.jobs
        return isinstance(jobs, CollectionBase) and handles.get((<CollectionBase>jobs).name) is jobs

    cpdef _begin_lease(self, int64_t length, double granted):
        cdef Lease before, lease = Lease.__new__(Lease)
        lease.begin(self._renewer, self.id, self._token, length, <int64_t>(granted * 1e9))
        with cython.critical_section(self):
            before, self.lease, self._length = self.lease, lease, length
            if before is not None:
                before.stop()
            if self.is_scored():
                self.score_lease()
        if before is not None:
            flag_set(&lease.lease.is_shared, time_get(&before.lease.is_shared))

    @cython.final
    cdef bint is_overdue(self) noexcept:
        return 0 < self.deadline <= clock_steady_ns()

    def _time_left(self):
        return (self.deadline - clock_steady_ns()) / 1e9 if self.deadline else float("inf")

    def _has_expired(self):
        cdef Lease lease = self.current_lease()
        if self.is_overdue():
            return True
        if lease is None or not lease.has_expired():
            return False
        cdef bint is_refused = not time_get(&lease.lease.valid_until)
        with cython.critical_section(self):  # a supervisor may have renewed it
            return (is_refused or self.entry == NULL
                    or time_get(&self.entry.kept_until) <= clock_steady_ns())

    # --- the handler of a worker ---

    @cython.final
    cdef bint is_scored(self) except -1:
        return self.entry != NULL and self.scoreboard.is_ours()

    @cython.final
    cdef void score_lease(self) noexcept:
        self.lease.mirror(&self.entry.renewed_until)
        flag_set(&self.entry.kept_until, 0)
        flag_set(&self.entry.lease, self._length)

    def _begin_handler(self, Scoreboard scoreboard):
        self._is_running = True
        if scoreboard is None:
            return
        cdef score *entry = scoreboard.enter(self.id)
        if entry == NULL:
            return
        with cython.critical_section(self):
            self.scoreboard, self.entry = scoreboard, entry
            entry.token, entry.keep = self._token, self._keep
            entry.time_limit, entry.deadline = self._time_limit, self.deadline
            self.score_lease()
            flag_set(&entry.progress, SCORE_RUNNING)
            seqlock_end(&entry.lock)

    def _end_handler(self, bint has_returned, result):
        cdef bint is_late = self.is_overdue()
        cdef bint is_complete = has_returned and not is_late and (result is None or not self._keep)
        with cython.critical_section(self):
            self._is_running = False
            if not is_late:
                self.deadline = 0
            if self.is_scored():
                self.lease.mirror(NULL)
                self.scoreboard.leave(self.entry, SCORE_SUCCEEDED if is_complete else SCORE_NONE)
                self.entry = NULL
            return is_late and self._lost is not False

    # --- settlement ---

    def _share_lease(self):
        cdef Lease lease = self.current_lease()
        if lease is not None:
            flag_set(&lease.lease.is_shared, True)

    cpdef _stop_renewal(self):
        cdef Lease lease = self.current_lease()
        if lease is not None:
            lease.stop()

    cpdef bint _ended(self, bint held) except -1:
        with cython.critical_section(self):
            if self._lost is None or held:  # of two threads that settle it, one succeeds
                self._lost = not held
            if held and self.is_scored():
                flag_set(&self.entry.progress, SCORE_SETTLED)
        JobBase._stop_renewal(self)
        return held

    def _settle(self, int event, fields, int64_t duration, int64_t backoff):
        if self._lost is not None or self._is_running and self.is_overdue():
            return False  # a worker keeps the lease of an overdue job until it ends the attempt
        cdef QueueCalls calls = self._state.calls()
        target = [self.id, self._token, fields]
        try:
            if calls is None:
                applied = self._state.settle(event, [target], duration, backoff)
            else:
                applied = calls.apply_event(
                    job_event(<job_event_kind>event, duration, backoff, 0, 0), (target,))
        except BaseException as error:
            self._settlement_failed(error)
            raise
        return JobBase._ended(self, applied[0])

    cpdef _result_fields(self, result):
        return {"result": result} if self._keep else NO_JOB_FIELDS


def make_jobs(queue, taken, token, double granted, Renewer renewer):
    lease, time_limit, keep, jobs = taken
    return new_jobs(queue._job_class, queue, queue._state, queue._keep,
                    [lease, time_limit, keep, *jobs], token, granted, renewer)


cdef list new_jobs(type kind, queue, QueueStateBase state, keep, list taken, token, double granted,
                   Renewer renewer):
    cdef JobBase job
    cdef list jobs = []
    cdef Py_ssize_t i
    if len(taken) <= 3:
        return jobs
    cdef int64_t length = taken[0], time_limit = taken[1]
    for i in range(3, len(taken)):
        job = (<constructible *>kind).tp_new(<constructible *>kind, (), NULL)
        job.id, job.topic, job.body, job.priority, job.attempts, job.fence, job.key = taken[i]
        job._queue, job._state, job._token, job._renewer = queue, state, token, renewer
        job._time_limit = time_limit
        job._length, job._keep = length, taken[2] if keep == UNSET else keep
        if granted:
            JobBase._begin_lease(job, length, granted)
            job.deadline = time_limit and <int64_t>(granted * 1e9) + time_limit
        jobs.append(job)
    return jobs
