# The removal of expired documents from a replica (write/reap.h). Included by engine.pyx.

cdef extern from "write/reap.h" nogil:
    vel_status engine_reap_ordered(vel_engine *e, vel_collection *only, int64_t now,
                                   vel_error *error)
    vel_status reap_list(vel_engine *e, int64_t now, vel_buffer *list, c_bool *more,
                         vel_error *error)
    vel_status reap_listed(vel_engine *e, const uint8_t *list, size_t size, int64_t now,
                           vel_error *error)


def has_expired(Engine engine):
    """Return whether there are expired documents for a log entry to remove."""
    return bool(engine_is_due_now(engine.e))


def remove_expired(Engine engine, CollectionBase only=None):
    """Remove the documents that have expired at the current, possibly fixed, time."""
    cdef vel_error error
    cdef vel_status status
    cdef vel_engine *e = engine.e
    cdef vel_collection *c = NULL if only is None else only.c
    if not e.options.deterministic:
        engine._reap()
    elif engine_is_due_now(e):
        engine.check_changeable()
        with nogil:
            status = engine_enter(e)
            if not status:
                status = engine_reap_ordered(e, c, clock_wall_ns(), &error)
                engine_leave(e)
        if status:
            raise_status(e, status, &error)


def list_expired(Engine engine not None):
    """Return an encoded list of some expired documents, and whether there may be more."""
    cdef vel_error error
    cdef vel_status status
    cdef vel_engine *e = engine.e
    cdef vel_buffer found
    cdef c_bool more = False
    memset(&found, 0, sizeof(found))
    with nogil:
        status = engine_enter(e)
        if not status:
            status = reap_list(e, engine_now(e), &found, &more, &error)
            engine_leave(e)
    try:
        if status:
            raise_status(e, status, &error)
        return (<const char *>found.data)[:found.size] if found.size else b"", bool(more)
    finally:
        buffer_free(&found)


def remove_listed(Engine engine not None, bytes listed not None):
    """Remove the documents of a result of list_expired, except those that were written since."""
    cdef vel_error error
    cdef vel_status status
    cdef vel_engine *e = engine.e
    cdef const uint8_t *data = listed
    cdef size_t size = len(listed)
    engine.check_changeable()
    with nogil:
        status = engine_enter(e)
        if not status:
            status = reap_listed(e, data, size, clock_wall_ns(), &error)
            engine_leave(e)
    if status == VEL_E_INVALID:
        raise SchemaError("the list of expired documents is malformed")
    if status:
        raise_status(e, status, &error)
