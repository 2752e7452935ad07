# QueueBase: the frequent calls of an embedded queue. Included by engine.pyx.
#
# It is mixed into py/api/queue/queue.py's Queue. Each method passes arguments that need no
# conversion straight to QueueCalls, and otherwise calls the inherited one.

from cpython.long cimport PyLong_AsLongLongAndOverflow

DEF TOPIC_SIZE_MAX = 255

cdef extern from "Python.h":
    bint is_compact_ascii "PyUnicode_IS_COMPACT_ASCII"(object text)

cdef extern from *:
    """
    #define state_advance(at) __atomic_add_fetch(at, 0x9E3779B97F4A7C15u, __ATOMIC_RELAXED)
    """
    uint64_t state_advance(uint64_t *at)

cdef extern from "base/xxh3.h":
    uint64_t xxh3_avalanche(uint64_t x)

cdef uint64_t token_state


@after_fork
def _seed_tokens():
    global token_state
    token_state = int.from_bytes(os.urandom(8), "little")


_seed_tokens()


cpdef int64_t new_token() except -1:
    handle_fork()
    return xxh3_avalanche(state_advance(&token_state)) >> 1


cpdef str new_job_id():
    cdef char text[32]
    cdef const char *digits = b"0123456789abcdef"
    cdef uint64_t now = <uint64_t>clock_wall_ns(), random = new_token()
    cdef int i
    for i in range(16):
        text[15 - i], text[31 - i] = digits[now >> 4 * i & 15], digits[random >> 4 * i & 15]
    return text[:32].decode("ascii")


cdef inline bint is_plain_topic(object topic) except -1:
    return type(topic) is str and is_compact_ascii(topic) and 0 < len(<str>topic) <= TOPIC_SIZE_MAX


cdef inline bint fits_int64(object number) except -1:
    cdef int overflow = True
    if type(number) is int:
        PyLong_AsLongLongAndOverflow(number, &overflow)
    return not overflow


cdef class QueueBase:
    cdef public QueueStateBase _state
    cdef public object _lease, _max_attempts, _keep

    def put(self, body, *, topic="default", priority=0, delay=None, at=None, id=None, ttl=None,
            key=None, replace=False):
        cdef QueueCalls calls = self._state.calls()
        if not (calls is not None and delay is None and at is None and id is None and ttl is None
                and key is None and replace is False and is_plain_topic(topic)
                and fits_int64(priority)):
            return super(QueueBase, self).put(body, topic=topic, priority=priority, delay=delay,
                                              at=at, id=id, ttl=ttl, key=key, replace=replace)
        if BLOCKS.next is not None:  # saves the lookup of the attribute
            check_write(self._jobs)
        id = new_job_id()
        fields = {"topic": topic, "priority": priority, "attempts": 0, "body": body}
        return id if calls.apply_event(job_event(EVENT_PUT, 0, 0, 0, 0), ((id, fields),)) else None

    def claim(self, topics=None, *, wait=0, lease=None, renew=True, **unknown):
        cdef double granted = 0
        cdef int64_t token = 0
        cdef QueueStateBase state = self._state
        cdef QueueCalls calls = state.calls()
        cdef list taken = None
        if (calls is not None and lease is None and (topics is None or is_plain_topic(topics))
                and (wait is None or (type(wait) is int or type(wait) is float) and wait >= 0)
                and renew is True and not state.listeners and not unknown):
            if BLOCKS.next is not None:
                check_write(self._jobs)
            state.add_claims(1)
            try:
                with cython.critical_section(state):
                    renewer = state._renewer
                if renewer is not None:
                    granted, token = clock_steady_ns() / 1e9, state.claim_token()
                    taken = calls.take_new(() if topics is None else (topics,), 1, self._lease,
                                           self._max_attempts, token, state._worker, True)
            finally:
                state.add_claims(-1)
            if taken is not None and len(taken) > 3:
                return new_jobs(self._job_class, self, state, self._keep, taken, token, granted,
                                renewer)[0]
            if taken is not None and wait == 0:
                return None
        return super(QueueBase, self).claim(topics, wait=wait, lease=lease, renew=renew, **unknown)
