# The write lock (db/write_lock.h) and the ids of changed documents (db/changed_ids.h), which let
# optimistic calls finish beside other writers. Included by engine.pyx.

from libc.stdlib cimport calloc

cdef extern from "db/engine.h" nogil:
    """
    #define engine_changed_ids(e) (&(e)->changed_ids)
    """
    ctypedef struct vel_write_lock:
        size_t count
    void write_locks_decline_waits(bint declines)
    vel_status write_lock_add(vel_write_lock *l, vel_collection *c)
    void write_lock_request(vel_engine *e, vel_write_lock *l, int64_t lease)
    vel_status write_lock_request_shared(vel_engine *e, vel_write_lock *l, const vel_write *writes,
                                         size_t count)
    vel_status write_lock_wait(vel_engine *e, vel_write_lock *l, bint nonblock)
    void write_lock_make_strict(vel_engine *e, vel_write_lock *l)
    void write_lock_release(vel_engine *e, vel_write_lock *l)

    ctypedef struct vel_changed_ids:
        pass
    ctypedef vel_status (*changed_id_visitor)(void *context, const uint8_t *id,
                                              size_t id_size) noexcept nogil
    vel_changed_ids *engine_changed_ids(vel_engine *e)
    uint64_t changed_ids_track(vel_changed_ids *x, vel_collection *c)
    vel_status changed_ids_visit(const vel_changed_ids *x, const vel_collection *c, uint64_t since,
                                 changed_id_visitor visit, void *context)

cdef extern from "write/apply.h" nogil:
    enum: APPLY_NO_QUEUE

cdef extern from "Python.h":
    """
    static int pause_waiter(PyObject *callback) {
        if (PyErr_CheckSignals()) return -1;
        if (callback == Py_None) return 0;
        PyObject *result = PyObject_CallNoArgs(callback);
        Py_XDECREF(result);
        return result ? 0 : -1;
    }
    """
    int pause_waiter(object callback) noexcept  # leaves an exception set

cdef object wait_callback = None


def while_waiting(callback):
    global wait_callback
    wait_callback = callback
    return callback


cdef vel_status wait_for_turn(vel_engine *e, vel_write_lock *request) noexcept nogil:
    """Wait until a request is granted. Call it outside engine_enter: a signal handler may close
    the engine. The request must not be on the stack, which a switch of greenlets reuses.
    """
    cdef vel_status status = write_lock_wait(e, request, False)
    while status == VEL_BUSY:
        with gil:
            status = VEL_E_PYTHON if pause_waiter(wait_callback) else VEL_OK
        if not status:
            status = write_lock_wait(e, request, False)
    return status


# Applies writes and sets their sequence number, or returns VEL_BUSY to wait for a write lock.
ctypedef vel_status (*write_attempt)(void *context, uint64_t *seq) noexcept nogil


cdef vel_status write_in_turn(vel_engine *e, const vel_write *w, size_t count,
                              write_attempt attempt, void *context,
                              vel_error *error) noexcept nogil:
    """Write to the collections of `w`, blocking on locks and, with sync_writes, on the sync."""
    cdef vel_write_lock *turn = NULL
    cdef vel_status status
    cdef uint64_t seq
    while True:
        status = engine_enter(e)
        if status:
            break
        status = attempt(context, &seq)
        if turn != NULL and status != VEL_BUSY:
            write_lock_release(e, turn)  # before the sync
        if not status and waits_for_sync(e):
            status = engine_wait_synced(e, seq, error)
        engine_leave(e)
        if status != VEL_BUSY:
            break
        status = VEL_OK
        if turn == NULL:
            turn = <vel_write_lock *>calloc(1, sizeof(vel_write_lock))
            status = VEL_E_NOMEM if turn == NULL else write_lock_request_shared(e, turn, w, count)
        if not status:
            status = wait_for_turn(e, turn)
        if status:
            break
    if turn != NULL:
        write_lock_release(e, turn)
        free(turn)
    return status


cdef struct waiting_batch:
    vel_engine *e
    vel_write *w
    size_t count
    int64_t now
    int flags
    vel_outcome *outcome
    vel_error *error
    vel_query *first


cdef vel_status attempt_batch(void *context, uint64_t *seq) noexcept nogil:
    cdef waiting_batch *b = <waiting_batch *>context
    cdef vel_status status
    if b.first == NULL:
        status = jobs_commit(b.e, b.w, b.count, b.now, b.flags, b.outcome, b.error)
    else:
        status = engine_apply_chosen(b.e, b.w, query_choose, b.first, b.now, b.flags, b.outcome,
                                     b.error)
    seq[0] = b.outcome.seq
    return status


cdef vel_status apply_waiting(vel_engine *e, vel_write *w, size_t count, int64_t now, int flags,
                              vel_outcome *outcome, vel_error *error,
                              vel_query *first=NULL) noexcept nogil:
    """Apply writes in turn. With `first`, the one write goes to that query's first document."""
    cdef waiting_batch b
    b.e, b.w, b.count, b.now, b.flags = e, w, count, now, flags | APPLY_NO_QUEUE
    b.outcome, b.error, b.first = outcome, error, first
    return write_in_turn(e, w, count, attempt_batch, &b, error)


@cython.final
cdef class WriteLock:
    """A context manager that makes other threads' writes to some collections wait."""

    cdef Engine engine
    cdef tuple collections
    cdef int64_t lease
    cdef vel_write_lock request

    def __cinit__(self, Engine engine not None, collections, seconds=None):
        self.engine, self.collections = engine, tuple(collections)
        self.lease = 0 if seconds is None else max(<int64_t>(min(seconds, TTL_MAX) * 1e9), 1)

    def __dealloc__(self):
        if self.request.count:
            write_lock_release(self.engine.e, &self.request)

    def __enter__(self):
        cdef CollectionBase c
        cdef vel_engine *e = self.engine.e
        cdef vel_status status
        if self.request.count:
            raise RuntimeError("the lock is already in use")
        self.engine._check()
        before_commit_wait()
        try:
            for c in self.collections:
                c._before_waiting()
                if write_lock_add(&self.request, c.c):
                    raise MemoryError()
            if not self.request.count:
                return
            write_lock_request(e, &self.request, self.lease)
            status = write_lock_wait(e, &self.request, True)
            if status == VEL_BUSY:
                with nogil:
                    status = wait_for_turn(e, &self.request)
                    gil_request()
                gil_acquired()
            if status:
                raise_status(e, status, NULL)
        except BaseException:
            write_lock_release(e, &self.request)
            raise

    def make_strict(self):
        write_lock_make_strict(self.engine.e, &self.request)

    def __exit__(self, kind, error, trace):
        write_lock_release(self.engine.e, &self.request)


cdef class LockHolder:
    """Unlike Python code, it runs no signal handler between taking a lock and storing it, or before
    releasing it."""

    cdef object held

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        lock, self.held = self.held, None
        if lock is not None:
            lock.__exit__(kind, error, trace)

    def _hold(self, lock):
        lock.__enter__()
        self.held = lock

    @property
    def locked(self):
        return self.held is not None


cdef inline bint is_unchanged(CollectionBase c, uint64_t point) noexcept:
    """Whether no write has begun since a point. A write moves its index entries first."""
    return collection_batch_seq(c.c) % 2 == 0 and collection_changes(c.c) == point


def track_changes(CollectionBase c not None):
    return changed_ids_track(engine_changed_ids(c.e), c.c)


cdef vel_status append_id(void *ids, const uint8_t *id, size_t id_size) noexcept nogil:
    cdef vel_buffer *out = <vel_buffer *>ids
    cdef uint32_t size = <uint32_t>id_size
    if buffer_reserve(out, sizeof(size) + id_size):
        return VEL_E_NOMEM
    memcpy(out.data + out.size, &size, sizeof(size))
    memcpy(out.data + out.size + sizeof(size), id, id_size)
    out.size += sizeof(size) + id_size
    return VEL_OK


cdef vel_status take_changed_ids(vel_engine *e, vel_collection *c, uint64_t *point,
                                 vel_buffer *ids) noexcept nogil:
    """Requires commit_lock, which it releases."""
    cdef vel_status status = changed_ids_visit(engine_changed_ids(e), c, point[0], append_id, ids)
    point[0] = changed_ids_track(engine_changed_ids(e), c)
    commit_lock_release(engine_commit_lock(e))
    return status


def changed_since(CollectionBase c not None, uint64_t point):
    cdef vel_buffer ids
    cdef vel_status status
    cdef uint32_t size
    cdef size_t at = 0
    cdef dict distinct = {}
    c._check()
    changed_ids_track(engine_changed_ids(c.e), c.c)
    if is_unchanged(c, point):
        return [], point
    memset(&ids, 0, sizeof(ids))
    try:
        if commit_lock_try(engine_commit_lock(c.e)):
            status = take_changed_ids(c.e, c.c, &point, &ids)
        else:
            c._before_waiting()
            before_commit_wait()
            with nogil:
                interleave_collection(c.e, c.c)
                status = take_changed_ids(c.e, c.c, &point, &ids)
                gil_request()
            gil_acquired()
        if status == VEL_E_NOMEM:
            raise MemoryError()
        if status:
            return None, point
        while at < ids.size:
            memcpy(&size, ids.data + at, sizeof(size))
            at += sizeof(size) + size
            distinct[PyUnicode_DecodeUTF8(<const char *>ids.data + at - size, size, NULL)] = None
        return list(distinct), point
    finally:
        buffer_free(&ids)
