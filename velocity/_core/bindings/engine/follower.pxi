# Read-only followers, which tail the log of a directory's owner (follow/follow.h). Included by
# engine.pyx.

cdef extern from "follow/follow.h" nogil:
    ctypedef struct vel_follower:
        pass
    vel_status follow_open(const vel_options *options, vel_follower **out, vel_error *error)
    vel_engine *follow_engine(const vel_follower *f)
    vel_status c_follow_poll "follow_poll"(vel_follower *f, int64_t ns, vel_error *error)
    vel_status c_follow_run "follow_run"(vel_follower *f, int64_t ns)
    int64_t follow_lag(const vel_follower *f)
    void follow_failure(vel_follower *f, char *out, size_t size)
    uint64_t follow_catalog_changes(const vel_follower *f)
    void follow_wait_catalog(vel_follower *f)
    vel_status follow_index_names(vel_engine *e, const vel_collection *c, vel_buffer *out)
    bint follow_is_behind(const vel_engine *e, const vel_engine *owner)
    void follow_replan(vel_collection *c)
    void follow_free(vel_follower *f)

DEF WAIT_MAX = 1e9  # seconds

cdef str OWNER_UNRESPONSIVE = (
    "timed out waiting for the owner to sync its last writes. Check that process and the disk")


cdef dict follower_health(Engine root):
    cdef char text[320]
    if root.follower == NULL:
        return {}
    with nogil:
        follow_failure(root.follower, text, sizeof(text))
    return {"replica_lag": text_of(text) or "ok"}


cdef void wait_for_catalog(Engine root) noexcept:
    if root.follower != NULL:
        with nogil:
            follow_wait_catalog(root.follower)


def set_local_owner(Engine root not None, Engine owner not None):
    """Make new handles of a follower see all writes of an owner in this process without delay."""
    with cython.critical_section(root):
        if root._local_owner is not owner:
            root._local_owner, root._catalog_changes = owner, owner._catalog_changes - 1


cdef int count_catalog_change(Engine root, tuple names) except -1:
    with cython.critical_section(root):
        atomic_set_release(&root._catalog_changes, root._catalog_changes + 1)
        if root._changed_names is not None:
            root._changed_names.append(names)
    return 0


cdef void follow_local_owner(Engine root) noexcept:
    """Apply the changes that the local owner has made. health() reports a failure."""
    cdef vel_error error
    cdef vel_status status
    cdef Engine owner
    cdef uint32_t applied
    if engine_usable(root.e):
        return  # closed, or inherited by a fork, in which the follower's lock may be held
    with cython.critical_section(root):
        owner, applied = root._local_owner, root._catalog_changes
    cdef uint32_t made = atomic_get_acquire(&owner._catalog_changes)
    if made == applied and not follow_is_behind(root.e, owner.e):
        return
    with nogil:
        status = c_follow_poll(root.follower, <int64_t>(WAIT_MAX * 1e9), &error)
    with cython.critical_section(root):
        if not status and root._local_owner is owner:
            root._catalog_changes = made


def is_follower(Engine engine not None):
    """Return whether the engine was opened with read_only."""
    return (<Engine>engine.root).follower != NULL


def catalog_changes(Engine engine not None):
    """Return a counter that increases when a follower's collections, schemas or indexes change."""
    cdef Engine root = engine.root
    return 0 if root.follower == NULL else follow_catalog_changes(root.follower)


def index_names(CollectionBase collection not None):
    """Return the names of the collection's indexes in this process."""
    cdef vel_buffer names
    cdef vel_status status
    memset(&names, 0, sizeof(names))
    collection._check()
    with nogil:
        status = follow_index_names(collection.e, collection.c, &names)
    try:
        if status:
            raise_status(collection.e, status, NULL)
        text = (<const char *>names.data)[:names.size].decode()
        return text.rstrip("\0").split("\0") if text else []
    finally:
        buffer_free(&names)


def index_matches(Index index not None, fields, bint unique, where):
    """Return whether the index was created with these arguments."""
    condition = None if index.where is None else index.where[2]
    return (index.fields == fields and index.unique == unique and
            condition == (None if where is None else repr(where).encode()))


def follower_lag(Engine engine not None):
    """Return the seconds since a follower was last caught up, or 0 for an owner."""
    cdef Engine root = engine.root
    return 0.0 if root.follower == NULL else follow_lag(root.follower) / 1e9


def follow_catch_up(Engine engine not None, double timeout):
    """Block until all earlier writes are visible here. Raises UnavailableError on timeout."""
    cdef Engine root = engine.root
    cdef vel_error error
    cdef vel_status status
    cdef int64_t ns = <int64_t>(min(timeout, WAIT_MAX) * 1e9)
    engine._check()
    if root.follower == NULL:
        return
    with nogil:
        status = c_follow_poll(root.follower, ns, &error)
    if status == VEL_BUSY:
        raise UnavailableError(
            f"this read-only process did not catch up with the owner within {timeout:g} seconds. "
            "Check health() for the cause", "not-applied")
    if status:
        raise_status(root.e, status, &error)


def clear_plan_cache(CollectionBase collection not None):
    """Invalidate the collection's cached plans after its indexes have changed."""
    follow_replan(collection.c)


def directory_owner(Engine engine not None):
    """Return (pid, description) of the process that owns the directory.

    The pid is None if there is no owner or it is unknown. The description is for error messages,
    and is empty unless the owner is another process.
    """
    cdef Engine root = engine.root
    cdef vel_engine *e = engine.e
    cdef vel_error error
    cdef vel_status status
    cdef int64_t pid = 0
    engine._check()
    if e.options.data_dir == NULL:
        return None, ""
    if root.follower == NULL:
        return e.pid, ""
    with nogil:
        status = lock_probe(e.directory, True, &pid, &error)
    return pid or None, text_of(error.what) if status == VEL_E_LOCKED else ""


def follow_run(Engine engine not None, double seconds):
    """Apply the owner's writes as they arrive, for at most `seconds`. Return True as soon as
    catalog_changes has increased.
    """
    cdef Engine root = engine.root
    cdef vel_status status
    cdef int64_t ns = <int64_t>(seconds * 1e9)
    engine._check()
    with nogil:
        status = c_follow_run(root.follower, ns)
    if status == VEL_E_CLOSED:
        raise_status(root.e, status, NULL)
    return status == VEL_OK
