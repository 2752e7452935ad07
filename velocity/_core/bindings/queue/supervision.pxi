# The parts of a supervised worker that must work while a handler holds the GIL. Included by
# engine.pyx.

from libc.stdint cimport intptr_t
from posix.mman cimport MAP_FAILED, MAP_SHARED, PROT_READ, PROT_WRITE, mmap, munmap

cdef extern from "base/seqlock.h" nogil:
    ctypedef struct vel_seqlock:
        pass
    void seqlock_begin(vel_seqlock *lock)
    void seqlock_end(vel_seqlock *lock)
    uint64_t seqlock_read(const vel_seqlock *lock)
    bint seqlock_validate(const vel_seqlock *lock, uint64_t seen)

cdef extern from "base/thread.h" nogil:
    ctypedef struct thread_id "pthread_t":
        pass
    int thread_start(thread_id *thread, void *(*main)(void *) noexcept nogil, void *context)

cdef extern from "platform/lifeline.h" nogil:
    void platform_kill_group_at_end(int fd)

DEF SCORE_ID_MAX = 1024  # ID_SIZE_MAX

cdef enum:  # as Progress in py/supervisor/attempts.py
    SCORE_NONE, SCORE_RUNNING, SCORE_SETTLED, SCORE_SUCCEEDED

# One attempt. Times are in ns, of clock_steady_ns.
cdef struct score:
    vel_seqlock lock  # of the fields that are not atomic
    int64_t progress  # atomic
    int64_t token, keep, time_limit, deadline
    int64_t lease  # atomic: its length
    int64_t renewed_until, kept_until  # atomic: its end, as the worker and the supervisor know it
    Py_ssize_t id_size
    char id[SCORE_ID_MAX]


cdef inline int64_t lease_end_of(score *entry) noexcept:
    return max(time_get(&entry.renewed_until), time_get(&entry.kept_until))


@cython.final
cdef class Scoreboard:
    """The attempts of a worker process, in memory that it shares with its supervisor."""

    cdef score *entries
    cdef int64_t *next_heartbeat  # after the entries; 0: none is expected
    cdef Py_ssize_t size
    cdef object free  # positions, oldest first, so that a finished attempt stays visible for long
    cdef uint64_t generation

    def __cinit__(self, int fd, Py_ssize_t concurrency):
        self.size, self.generation = 2 * concurrency, fork_generation
        self.free = deque(range(self.size))
        os.ftruncate(fd, self.byte_size())
        cdef void *memory = mmap(NULL, self.byte_size(), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)
        if memory == MAP_FAILED:
            raise MemoryError
        self.entries = <score *>memory
        self.next_heartbeat = <int64_t *>(self.entries + self.size)

    def __dealloc__(self):
        if self.entries != NULL:
            munmap(self.entries, self.byte_size())

    cdef size_t byte_size(self) noexcept:
        return self.size * sizeof(score) + sizeof(int64_t)

    cdef bint is_ours(self) except -1:
        """False in a fork of the worker, which must not write to it."""
        handle_fork()
        return self.generation == fork_generation

    cdef score *enter(self, str id) except? NULL:
        """Return an entry whose change has begun, or NULL if all are in use."""
        cdef Py_ssize_t size
        cdef const char *text = id_bytes(id, &size)
        cdef score *entry
        if size > SCORE_ID_MAX:
            return NULL
        try:
            entry = self.entries + <Py_ssize_t>self.free.popleft()
        except IndexError:
            return NULL
        seqlock_begin(&entry.lock)
        flag_set(&entry.progress, SCORE_NONE)
        entry.id_size = size
        memcpy(entry.id, text, size)
        return entry

    cdef int leave(self, score *entry, int64_t progress) except -1:
        flag_set(&entry.progress, progress)
        self.free.append(entry - self.entries)
        return 0

    def attempts(self, horizon=None):
        cdef list found = []
        cdef score *entry
        cdef int64_t now = clock_steady_ns(), progress, lease, end
        cdef int64_t notice = 0 if horizon is None else <int64_t>(horizon * 1e9)
        cdef Py_ssize_t position
        for position in range(self.size):
            entry = self.entries + position
            seen = seqlock_read(&entry.lock)
            progress = time_get(&entry.progress)
            lease, end = time_get(&entry.lease), lease_end_of(entry)
            is_urgent = (0 < entry.deadline <= now + min(notice, entry.time_limit // 2)
                         or progress == SCORE_RUNNING and end - now < lease // 2)
            if progress == SCORE_NONE or notice and (progress == SCORE_SUCCEEDED or not is_urgent):
                continue
            id = PyUnicode_DecodeUTF8(entry.id, min(entry.id_size, SCORE_ID_MAX), "replace")
            attempt = (position, progress, id, entry.token, entry.keep, lease, end / 1e9,
                       entry.deadline / 1e9)
            if seqlock_validate(&entry.lock, seen):
                found.append(attempt)
        return found

    def heartbeat(self, double next_in):
        flag_set(self.next_heartbeat, clock_steady_ns() + <int64_t>(next_in * 1e9))

    def silence(self):
        cdef int64_t due = time_get(self.next_heartbeat)
        return max(clock_steady_ns() - due, 0) / 1e9 if due else 0.0

    def note_renewal(self, Py_ssize_t position, int64_t token, double end):
        if 0 <= position < self.size and self.entries[position].token == token:
            flag_set(&self.entries[position].kept_until, <int64_t>(end * 1e9))


cdef void *watch_lifeline(void *fd) noexcept nogil:
    platform_kill_group_at_end(<int><intptr_t>fd)
    return NULL


def kill_group_at_end(int fd):
    cdef thread_id thread
    cdef int error = thread_start(&thread, watch_lifeline, <void *><intptr_t>fd)
    if error:
        raise OSError(error, os.strerror(error))
