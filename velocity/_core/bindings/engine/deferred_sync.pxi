# Calls whose writes do not wait for their sync, because the caller withholds the results until
# then. Included by engine.pyx.

cdef extern from * nogil:
    """
    static __thread int defers_sync, is_repeatable;
    #define newest_seq(e) atomic_get_acquire(&(e)->log.seq)
    #define newest_durable_seq(e) atomic_get_acquire(&(e)->log.durable_seq)
    """
    bint defers_sync
    bint is_repeatable  # an inline call has not written yet
    uint64_t newest_seq(vel_engine *e)
    uint64_t newest_durable_seq(vel_engine *e)


def without_sync_wait(call, bint is_inline, /):
    global declines_commit_wait, defers_sync, is_repeatable
    if defers_sync or declines_commit_wait:
        raise RuntimeError("without_sync_wait cannot be nested")
    defers_sync = True
    declines_commit_wait = is_repeatable = is_inline
    try:
        return call()
    finally:
        if is_inline and not is_repeatable:
            throttle_end_exemption()
        declines_commit_wait = is_repeatable = defers_sync = False


cdef inline bint waits_for_sync(vel_engine *e) noexcept nogil:
    return e.options.sync_writes and not defers_sync


cdef inline void after_write(vel_status status) noexcept:
    global declines_commit_wait, is_repeatable
    if is_repeatable and status == VEL_OK:
        declines_commit_wait = is_repeatable = False
        throttle_begin_exemption()  # the call can no longer leave its event loop


def sync_progress(Engine engine not None):
    return newest_durable_seq(engine.e), newest_seq(engine.e)


def wait_synced(Engine engine not None):
    cdef vel_error error
    cdef vel_status status
    cdef vel_engine *e = engine.e
    engine._check()
    with nogil:
        status = engine_enter(e)
        if not status:
            status = engine_wait_synced(e, newest_seq(e), &error)
            engine_leave(e)
        gil_request()
    gil_acquired()
    if status:
        raise_status(e, status, &error)
