# The engines of a cluster node: checksum, clock, memory limit, disk space and write access.
# Included by engine.pyx.

cdef extern from "write/replica.h" nogil:
    vel_status replica_track(vel_engine *e, vel_collection *c, vel_error *error)
    uint64_t replica_checksum(const vel_engine *e)
    void replica_skip_ids(vel_engine *e, uint32_t id)
    void engine_set_applier(vel_engine *e, bint applying)
    void engine_set_clock(vel_engine *e, int64_t now)

cdef extern from "ddl/catalog_change.h" nogil:
    void catalog_set_strict_legacy(vel_engine *e, bint strict)

cdef extern from "db/collection.h" nogil:
    ctypedef struct tracked_collection "vel_collection":
        bint tracked
        uint64_t checksum

cdef extern from "write/soft_limit.h" nogil:
    vel_status soft_limit_check(vel_engine *e, uint64_t size, bint headroom, bint nonblock)

cdef extern from "write/size_limit.h" nogil:
    void size_limit_use_for_entries(bint on)

cdef extern from "write/disk_full.h" nogil:
    void disk_full_set_floor(vel_engine *e, uint64_t bytes)
    bint disk_full_reclaim(vel_engine *e, bint thorough)

cdef int CATALOG_CHANGES_KEPT = 256


def use_portable_sizes(bint on):
    """Set whether the log entries that this thread applies are limited by their portable sizes."""
    size_limit_use_for_entries(on)


def set_applying(Engine engine not None, bint applying):
    """Allow this thread, and no other, to change a replica, or allow none."""
    engine_set_applier(engine.e, applying)


def set_engine_time(Engine engine not None, int64_t ns):
    """Set the time at which reads evaluate expiry. The steady clock advances it."""
    engine_set_clock(engine.e, ns)


def track_checksum(CollectionBase collection not None):
    """Include a collection in documents_checksum. The first call reads all its documents."""
    cdef vel_error error
    cdef vel_status status
    collection._check()
    with nogil:
        status = replica_track(collection.e, collection.c, &error)
    if status:
        raise_status(collection.e, status, &error)


def documents_checksum(Engine engine not None):
    """Return the checksum of the tracked collections. Call it on the applying thread."""
    engine._check()
    return replica_checksum(engine.e)


def collection_checksum(CollectionBase collection not None):
    """Return a collection's checksum, or None if it is not tracked. Call it between two batches."""
    collection._check()
    cdef tracked_collection *c = <tracked_collection *>collection.c
    return c.checksum & <uint64_t>INT64_MAX if c.tracked else None


def catalog_version(Engine engine not None):
    """Return a counter of the engine's catalog changes since it was opened."""
    return (<Engine>engine.root)._catalog_changes


def changed_names(Engine engine not None, version):
    cdef Engine root = engine.root
    with cython.critical_section(root):
        if root._changed_names is None:
            root._changed_names = deque(maxlen=CATALOG_CHANGES_KEPT)
        current, changes = root._catalog_changes, list(root._changed_names)
    if version is None or not 0 <= current - version <= len(changes):
        return current, None
    return current, set().union(*changes[len(changes) - (current - version):])


def next_collection_number(Engine engine not None):
    """Return the number that the next collection gets."""
    return engine.e.next_collection_id


def skip_collection_numbers(Engine engine not None, uint32_t number):
    """Give the next collection a number of at least `number`."""
    engine._check(True)
    with nogil:
        replica_skip_ids(engine.e, number)


def set_strict_legacy(Engine engine not None, bint strict):
    """Set whether legacy queues reject native values, as other legacy collections do."""
    engine._check(True)
    with nogil:
        catalog_set_strict_legacy(engine.e, strict)


def check_memory(Engine engine not None, uint64_t size, bint headroom=False):
    """Raise MemoryLimitError if `size` more bytes would exceed a soft max_memory."""
    cdef vel_engine *e = engine.e
    cdef vel_status status = soft_limit_check(e, size, headroom, True)
    if status == VEL_BUSY:
        with nogil:
            status = engine_enter(e)
            if not status:
                status = soft_limit_check(e, size, headroom, False)
                engine_leave(e)
    if status:
        raise_status(e, status, NULL)


def set_disk_floor(Engine engine not None, uint64_t size):
    """Keep `size` bytes of the disk free for the entries of the Raft log (write/disk_full.h)."""
    disk_full_set_floor(engine.e, size)


def reclaim_space(Engine engine not None, bint thorough):
    """Wait until compaction has freed some disk space. Return False if it can free none."""
    cdef bint reclaimed
    with nogil:
        reclaimed = disk_full_reclaim(engine.e, thorough)
    return reclaimed
