# Detects forks without relying on Python's hooks, which hosts such as uWSGI do not run.
# Included by engine.pyx.

cdef extern from "db/engine.h" nogil:
    uint64_t fork_generation
    bint engine_is_inherited(const vel_engine *e)
    uint64_t generation_get "atomic_get_acquire"(uint64_t *at)
    void generation_set "atomic_set_release"(uint64_t *at, uint64_t value)

import threading  # registers its fork hook, which must run before ours
from _thread import RLock as _RLock

cdef uint64_t handled_generation = fork_generation
cdef list fork_handlers = []
cdef dict fork_locks = {}  # by generation: an inherited lock may never be released


def after_fork(handler):
    """Register a function that resets process-wide state in a child. Returns the function."""
    fork_handlers.append(handler)
    return handler


def detect_fork():
    """Run the handlers of `after_fork` if this process is a child that has not run them yet.
    Call it before using the state that they reset."""
    handle_fork()


cdef inline int handle_fork() except -1:
    if generation_get(&handled_generation) != fork_generation:
        run_fork_handlers()
    return 0


cdef int run_fork_handlers() except -1:
    lock = fork_locks.setdefault(fork_generation, _RLock())
    if lock._is_owned():  # called by a handler
        return 0
    with lock:
        if handled_generation != fork_generation:
            for handler in list(fork_handlers):
                handler()
            generation_set(&handled_generation, fork_generation)
    return 0


cdef inline bint has_moved(CollectionBase collection) except -1:
    """Return whether the handle was inherited from a sharing owner, so calls go to `_moved`."""
    if not engine_is_inherited(collection.e):
        return False
    return follow_fork(collection)


cdef bint follow_fork(CollectionBase collection) except -1:
    handle_fork()
    with cython.critical_section(collection):  # acquires the successor that another thread set
        if collection._moved is not None:
            return True
    successor = collection._successor()
    with cython.critical_section(collection):
        if collection._moved is None:
            collection._moved = successor
        return collection._moved is not None


# Where the hooks do run, inherited sockets are closed before the program can reuse their numbers.
os.register_at_fork(after_in_child=detect_fork)
