# Leases and their renewal (serve/client/renewal.h). Included by engine.pyx.
#
# A forked child leaves the inherited state untouched: it has no thread that renews, and the lock
# may be held.

cdef extern from "serve/client/renewal.h" nogil:
    ctypedef struct vel_lease:
        const uint8_t *id
        uint32_t id_size
        int64_t token, length, valid_until, is_shared
    ctypedef struct vel_renewer:
        vel_buffer copies
        uint32_t batch_size
        int64_t ahead
    ctypedef struct renewal_target:
        vel_engine *e
        vel_collection *c
        const char *name
        client_socket socket
        int timeout_ms
        uint32_t request
        const uint8_t *head
        size_t head_size
    enum:
        HELD "TAG_TRUE"
    int64_t clock_steady_ns()
    int64_t time_get "atomic_get_relaxed"(int64_t *at)
    void flag_set "atomic_set_relaxed"(int64_t *at, int64_t value)
    void renewer_open(vel_renewer *r)
    void renewer_close(vel_renewer *r)
    int64_t renewer_now(const vel_renewer *r)
    void renewer_advance(vel_renewer *r, int64_t ns)
    vel_status renewer_add(vel_renewer *r, vel_lease *lease, int64_t granted)
    bint renewer_remove(vel_renewer *r, vel_lease *lease)
    void renewer_mirror(vel_renewer *r, vel_lease *lease, int64_t *mirror)
    uint32_t renewer_give_up(vel_renewer *r)
    bint renewer_run(vel_renewer *r, renewal_target *target)
    void renewer_finish(vel_renewer *r, const uint8_t *held)
    void renewer_wait_running(vel_renewer *r)
    void renewer_stop(vel_renewer *r)

from collections import deque

DEF DROPPED_MAX = 256


@cython.final
@cython.no_gc
cdef class Renewer:
    """Renews the leases of one queue, in the thread that calls `run`."""

    cdef vel_renewer r
    cdef uint64_t generation
    cdef object dropped  # the id, token and end of the last leases that were freed unsettled

    def __cinit__(self):
        self.generation, self.dropped = fork_generation, deque(maxlen=DROPPED_MAX)
        renewer_open(&self.r)

    def __dealloc__(self):
        if self.generation == fork_generation:
            renewer_close(&self.r)

    def run(self, CollectionBase collection=None, tuple socket=None, bytes head not None=b"",
            double timeout=0):
        cdef renewal_target target
        cdef bint failed
        memset(&target, 0, sizeof(target))
        if collection is not None:
            target.e, target.c, target.name = collection.e, collection.c, collection._name
        target.socket.fd, target.head, target.head_size = -1, head, len(head)
        if socket is not None:
            unpack_socket(socket, &target.socket)
        target.timeout_ms = <int>(1000 * timeout)
        target.request = 1 << 31  # far from the ids that the connection has used
        with nogil:
            failed = renewer_run(&self.r, &target)
        return self.copied(self.r.batch_size) if failed else None

    cdef list copied(self, uint32_t count):
        cdef message_list rest
        cdef job_target job
        cdef list leases = []
        if not count:
            return leases
        rest.at, rest.left = self.r.copies.data, count
        rest.end = rest.at + self.r.copies.size
        while rest.left and queue_job_read(EVENT_RENEW, &rest, &job):
            id = PyUnicode_DecodeUTF8(<const char *>job.id.at, job.id.size, NULL)
            leases.append([id, job.token, job.lease])
        return leases

    def give_up(self):
        cdef int64_t now = renewer_now(&self.r)
        held = [(id, token) for id, token, _ in self.copied(renewer_give_up(&self.r))]
        return held, [(id, token) for id, token, end in self.dropped.copy() if end > now]

    def finish(self, list held):
        cdef bytes tags = bytes([HELD if each else 0 for each in held or ()])
        renewer_finish(&self.r, <const uint8_t *>tags if len(tags) == self.r.batch_size else NULL)

    def wait_running(self):
        """Wait until a thread is in `run`, where it needs the GIL no longer."""
        with nogil:
            renewer_wait_running(&self.r)

    def advance_clock(self, double seconds):
        """For tests: advance the clock on which its leases are renewed and expire."""
        renewer_advance(&self.r, <int64_t>(seconds * 1e9))

    def stop(self):
        if self.generation == fork_generation:
            renewer_stop(&self.r)


@cython.final
@cython.no_gc
@cython.internal
@cython.freelist(8)
cdef class Lease:
    """A lease that its renewer, if it has one, renews until this object is freed or stopped."""

    cdef vel_lease lease
    cdef Renewer renewer
    cdef str id

    def __dealloc__(self):
        if self.stop() and not self.lease.is_shared:
            self.renewer.dropped.append((self.id, self.lease.token, self.lease.valid_until))

    cdef int begin(self, Renewer renewer, str id, int64_t token, int64_t length,
                   int64_t granted) except -1:
        """It lasts `length` ns, and was granted at or after a time of clock_steady_ns."""
        cdef Py_ssize_t size
        self.id, self.lease.id = id, <const uint8_t *>id_bytes(id, &size)
        self.lease.id_size, self.lease.token, self.lease.length = <uint32_t>size, token, length
        self.lease.valid_until = granted + length
        if renewer is not None and renewer.generation == fork_generation:
            granted += time_get(&renewer.r.ahead)
            self.lease.valid_until = granted + length
            if renewer_add(&renewer.r, &self.lease, granted):
                raise MemoryError
            self.renewer = renewer
        return 0

    cdef bint stop(self) noexcept:
        """Return whether it was being renewed."""
        return (self.renewer is not None and self.renewer.generation == fork_generation
                and renewer_remove(&self.renewer.r, &self.lease))

    cdef void mirror(self, int64_t *end) noexcept:
        """Have its end copied to this address, now and after each renewal. NULL stops that."""
        if self.renewer is not None and self.renewer.generation == fork_generation:
            renewer_mirror(&self.renewer.r, &self.lease, end)

    cdef bint has_expired(self) noexcept:
        """Whether a renewal was refused, or none has succeeded within the lease's length."""
        cdef int64_t now = (clock_steady_ns() if self.renewer is None
                            else renewer_now(&self.renewer.r))
        return now >= time_get(&self.lease.valid_until)
