# Calls that must not wait for the commit lock, and a way for tests to hold it. Included by
# engine.pyx.

cdef extern from "db/yield.h" nogil:
    """
    static __thread int declines_commit_wait;
    #define engine_commit_lock(e) (&(e)->commit_lock)
    """
    bint declines_commit_wait
    ctypedef struct vel_commit_lock:
        pass
    vel_commit_lock *engine_commit_lock(vel_engine *e)
    void commit_lock_take(vel_commit_lock *l)
    bint commit_lock_try(vel_commit_lock *l)
    void commit_lock_release(vel_commit_lock *l)
    void interleave_collection(vel_engine *e, vel_collection *c)


def without_commit_wait(call, /, *args, **kwargs):
    global declines_commit_wait
    cdef bint before = declines_commit_wait
    declines_commit_wait = True
    try:
        return call(*args, **kwargs)
    finally:
        declines_commit_wait = before


cpdef inline int before_commit_wait() except -1:
    if declines_commit_wait:
        raise WouldBlock()
    return 0


def with_commit_lock(Engine engine not None, call):
    with nogil:
        commit_lock_take(engine_commit_lock(engine.e))
    try:
        return call()
    finally:
        commit_lock_release(engine_commit_lock(engine.e))
