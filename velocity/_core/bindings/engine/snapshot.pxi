# Snapshots of an engine (snapshot/snapshot.h). Included by engine.pyx.

cdef extern from "db/publication.h" nogil:
    ctypedef struct lookup_start:
        pass
    lookup_start lookups_begin(const vel_engine *e, const vel_collection *c)
    bint lookups_saw_one_state(const vel_engine *e, const vel_collection *c, lookup_start start)
    uint64_t collection_batch_seq(const vel_collection *c)
    bint batch_seq_validate(const vel_collection *c, uint64_t seen)

cdef extern from "snapshot/retention.h" nogil:
    enum: SNAPSHOT_IMPLICIT, SNAPSHOT_BRIEF
    ctypedef struct snapshot_stats:
        uint64_t open, revoked, versions, memory, disk
        int64_t oldest_age
    vel_status snapshot_open(vel_engine *e, vel_collection **collections, size_t count,
                             unsigned flags, call_mode mode, vel_snapshot **out)
    void snapshot_close(vel_snapshot *s)
    void snapshot_free(vel_snapshot *s)
    bint snapshot_has_ended(const vel_snapshot *s)
    vel_status snapshot_status(const vel_snapshot *s, vel_error *error)
    snapshot_stats snapshots_measure(vel_engine *e)
    bint retention_nears_limit(const vel_engine *e)
    void c_retention_switch_off "retention_switch_off"(bint off)
    bint retention_is_large(const vel_engine *e)
    bint view_is_due(const vel_view *v)
    bint view_is_listed(const vel_view *v)
    bint view_is_gone(const vel_view *v)
    int64_t view_time(const vel_view *v)

cdef extern from "snapshot/view_read.h" nogil:
    vel_status view_read_many(vel_engine *e, vel_collection *c, vel_view *v, vel_key *keys,
                              size_t count, call_mode mode, read_admission admission, size_t bytes,
                              vel_buffer *arena, read_counts *counts, vel_error *error)


cdef vel_snapshot *open_snapshot(vel_engine *e, vel_collection **collections, size_t count,
                                 unsigned flags, bint declines_waits) except NULL:
    cdef vel_snapshot *s = NULL
    cdef vel_status status = snapshot_open(e, collections, count, flags, MODE_ATTACHED, &s)
    if status == VEL_BUSY:
        if declines_waits:
            raise WouldBlock()
        before_commit_wait()
        with nogil:
            status = engine_enter(e)
            if not status:
                status = snapshot_open(e, collections, count, flags, MODE_BLOCKING, &s)
                engine_leave(e)
            gil_request()
        gil_acquired()
    if status:
        raise_unusable(e)
        raise_status(e, status, NULL)
    return s


cdef void close_snapshot(vel_snapshot *s) noexcept:
    if retention_is_large(s.e):
        with nogil:
            snapshot_close(s)
    else:
        snapshot_close(s)


cdef int check_snapshot(const vel_snapshot *s) except -1:
    """Raise if a snapshot has been closed or revoked."""
    cdef vel_error error
    cdef vel_status status = snapshot_status(s, &error)
    if status == VEL_E_CLOSED:
        raise DatabaseClosedError("the snapshot is closed")
    if status:
        raise_status(s.e, status, &error)
    return 0


cdef int raise_view_gone(const vel_view *view) except -1:
    raise HistoryLostError(
        f"collection {text_of(view.name)!r} was dropped or migrated after the snapshot was opened",
        remedy="Open a new snapshot")


@cython.no_gc_clear
cdef class EngineSnapshot:
    """One state of an engine's collections, until it is closed or garbage collected.

    With `collections`, which are handles, it is an implicit snapshot of only those.
    `idles` means that it may outlast the call.
    """

    cdef Engine engine
    cdef vel_snapshot *s

    def __init__(self, Engine engine not None, list collections=None, bint idles=True):
        cdef size_t i, count = 0 if collections is None else len(collections)
        cdef unsigned flags = (SNAPSHOT_IMPLICIT if count else 0) | (0 if idles else SNAPSHOT_BRIEF)
        engine._check()
        cdef vel_collection **all = <vel_collection **>PyMem_Calloc(count + 1, sizeof(all[0]))
        if all == NULL:
            raise MemoryError()
        try:
            for i in range(count):
                all[i] = (<CollectionBase?>collections[i]).c
            self.engine = engine
            self.s = open_snapshot(engine.e, all, count, flags, is_repeatable)
        finally:
            PyMem_Free(all)

    def __dealloc__(self):
        if self.s != NULL:
            snapshot_free(self.s)

    @property
    def closed(self):
        return snapshot_status(self.s, NULL) == VEL_E_CLOSED or self.engine.closed

    def close(self):
        close_snapshot(self.s)

    cdef int check(self) except -1:
        self.engine._check()
        return check_snapshot(self.s)

    def list_collections(self):
        cdef size_t i
        self.check()
        return sorted([text_of(self.s.views[i].name) for i in range(self.s.view_count)
                       if view_is_listed(&self.s.views[i])])

    cdef vel_view *view_of(self, name) except NULL:
        cdef size_t i
        cdef bytes encoded = name_bytes(name, COLLECTION_NAME_MAX)
        self.check()
        for i in range(self.s.view_count):
            if view_is_listed(&self.s.views[i]) and not strcmp(self.s.views[i].name, encoded):
                return &self.s.views[i]
        raise collection_not_found(name)

    def _locate(self, name):
        """Return the number and the present name of one of its collections."""
        cdef vel_view *view = self.view_of(name)
        if view_is_gone(view):
            raise_view_gone(view)
        return collection_number(view.c, view.name), text_of(collection_name(view.c))

    def _handle(self, kind, QueryBase live not None):
        """Return a handle of class `kind` for its view of a collection. It shares the plans of the
        live handle.
        """
        cdef size_t i
        cdef _HandleOf of = _HandleOf.__new__(_HandleOf)
        of.collection, of.snapshot = live, self
        for i in range(self.s.view_count):
            if self.s.views[i].c == live.c:
                of.view = &self.s.views[i]
        if of.view == NULL:
            raise collection_not_found(live.name)
        handle = kind.__new__(kind, self.engine, of)
        handle._backend = live._backend
        return handle


def snapshot_statistics(Engine engine not None):
    """Return the numbers of an engine's snapshots. It does not wait for a commit."""
    engine._check()
    cdef snapshot_stats s = snapshots_measure(engine.e)
    return {"snapshots": s.open, "snapshots_revoked": s.revoked,
            "snapshot_age": s.oldest_age / 1e9, "snapshot_documents": s.versions,
            "snapshot_memory": s.memory, "snapshot_disk": s.disk}


def snapshots_near_limit(Engine engine not None):
    """Return whether `snapshot_memory` is above half of the size that revokes snapshots."""
    return retention_nears_limit(engine.e)


def retention_switch_off(bint off):
    c_retention_switch_off(off)
