# The calls of a job queue in a replicated log (queue/replicated.h). Included by engine.pyx.

cdef extern from "queue/replicated.h" nogil:
    bint replica_may_unblock(vel_engine *e, vel_collection *c)
    bint replica_may_have_leases(vel_engine *e, const vel_collection *c)
    void replica_use_old_rules(vel_engine *e, bint old)


def use_old_queue_rules(Engine engine not None, bint old):
    replica_use_old_rules(engine.e, old)


def queue_call_jobs(bytes payload not None):
    cdef queue_request request
    if not queue_request_read(payload, <size_t>len(payload), &request) or request.verb < QUEUE_PUT:
        return -1
    if request.verb == QUEUE_TAKE:
        return request.claim.count
    cdef job_target job
    cdef message_list jobs = request.jobs
    while jobs.left:
        if not queue_job_read(request.event.kind, &jobs, &job):
            return -1
    return request.jobs.left


@cython.final
cdef class ReplicaQueue(QueueCalls):
    cdef Marker marker
    cdef queue_progress progress
    cdef uint8_t *mark

    def __init__(self, CollectionBase jobs not None, Marker marker not None):
        self.jobs, self.marker = jobs, marker

    def begin(self, dict state not None, bytes progress):
        memset(&self.progress, 0, sizeof(queue_progress))
        self.progress.clock = state["clock"]
        if progress is not None:
            if len(progress) != sizeof(queue_progress):
                raise CorruptionError("the replica has an invalid position in a call of a queue")
            memcpy(&self.progress, <const char *>progress, sizeof(queue_progress))
        state["progress"] = (<const char *>&self.progress)[:sizeof(queue_progress)]
        self.marker.set(state)
        self.mark = self.marker.body.data + self.marker.body.size - sizeof(queue_progress)
        clock_set_fixed(self.progress.clock + 1)

    def end(self):
        self.mark = NULL
        self.marker.set(None)
        clock_set_fixed(0)
        return self.progress.clock + 2  # see replica_begin_step

    def renew(self, id, token, lease):
        return self.apply(EVENT_RENEW, [(id, token, lease)], 0, 0)[0]

    def change(self, id, token, fields, int64_t delay, int64_t ttl):
        return self.apply_event(job_event(EVENT_CHANGE, delay, 0, 0, ttl), [(id, token, fields)])[0]

    def may_unblock(self):
        return replica_may_unblock(self.jobs.e, self.jobs.c)

    def may_have_large_jobs(self):
        return replica_may_have_leases(self.jobs.e, self.jobs.c)

    def unblock(self):
        cdef queue_call x
        x.claim, x.event = NULL, NULL
        self.execute(&x, -1, 0)

    cdef int execute(self, queue_call *x, int metric, size_t size) except -1:
        x.q.is_replica, x.q.mark, x.q.progress = True, self.mark, self.progress
        try:
            return run_queue_call(self.jobs, x, metric, size)
        finally:
            self.progress = x.q.progress
