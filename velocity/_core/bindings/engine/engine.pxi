# Engine: a handle of an open database. Included by engine.pyx.

cdef extern from "base/budget.h" nogil:
    void budget_set_limit(uint64_t bytes)


cdef extern from "base/pressure.h":
    void pressure_open(const char *groups, uint64_t limit)

cdef dict known_groups = {}  # keeps every argument of pressure_open alive


def set_memory_limit(uint64_t limit, groups):
    cdef bytes joined = b"".join([group + b"\0" for group in groups])
    joined = known_groups.setdefault(joined, joined)
    budget_set_limit(limit)
    pressure_open(<const char *>joined if joined else NULL, limit)


cdef extern from "db/engine.h" nogil:
    bint engine_evicts_to_log(const vel_engine *e)


cdef extern from "db/cache_growth.h" nogil:
    bint cache_has_outgrown(const vel_engine *e)


cdef extern from "platform/files.h" nogil:
    enum: PLATFORM_PATH_MAX
    int platform_directory_path(int fd, char *out)


@cython.no_gc  # `index_filters` forms no cycles, and must not be cleared before the close
cdef class Engine:
    """A handle of an open database. All methods are thread-safe.

    A write has reached the operating system when it returns, so it survives kill -9, and is on disk
    within flush_interval seconds.

    Args:
        data_dir: The data directory, or None for memory-only.
        of: Another handle, whose engine this one shares. Each handle is closed separately, and the
            engine closes with the last one.
        read_only: Reject writes through this handle.
        bounded: Keep documents on disk and cache `cache_size` bytes (hybrid, persistent).
        container_limit: With `bounded`, keep everything in memory while it fits in a container of
            this many bytes, instead of using `cache_size`.
        keeps_hot_set: Save the cache's keys, and reload their documents after opening (hybrid).
            Requires `bounded` and a writable directory.
        max_memory: The memory limit in bytes, or 0 for none.
        sync_writes: Sync each write before it returns.
        deterministic, monotonic_stamps: See replication/apply.pxi.
        replica: Reject changes, except by the thread that has called set_applying.
        soft_limit: Apply max_memory only to local writes (write/soft_limit.h).

    Raises DatabaseLockedError, CorruptionError, StorageError, MemoryLimitError or ConfigError.
    """

    cdef vel_engine *e
    cdef vel_follower *follower  # only in the root of an engine opened read-only; else NULL
    cdef Engine _local_owner  # in a follower: the directory's latest owner in this process
    cdef uint32_t _catalog_changes  # an owner's catalog changes; in a follower, those applied
    cdef object _changed_names  # a deque with the names in each of the last ones, or None
    cdef Engine _root       # the root handle; None in the root itself
    cdef uint32_t _handles  # open handles of the root; guarded by its critical section
    cdef uint32_t _limits   # HANDLE_CLOSED, READ_ONLY, LOCAL_OWNER; atomic
    cdef public object default  # converts foreign values; None: they are rejected
    # The filters of partial indexes, by address: (collection number, filter, filter text). An index
    # in the core cannot own a Python object. Each Index also keeps its filter alive.
    cdef dict index_filters
    cdef dict filter_addresses  # by collection id: a set with its keys of `index_filters`

    def __cinit__(self, data_dir=None, *, Engine of=None, bint read_only=False, bint create=True,
                  bint bounded=False, cache_size=0, max_memory=0, bint sync_writes=False,
                  double flush_interval=0.05, bint deterministic=False,
                  bint monotonic_stamps=False, bint replica=False, bint soft_limit=False,
                  history_size=0, double history_age=0, container_limit=0,
                  bint keeps_hot_set=False):
        cdef vel_options options
        cdef vel_error error
        cdef vel_status status
        cdef vel_engine *e = NULL
        cdef vel_follower *follower = NULL
        if of is not None:
            self._share(of.root, read_only)
            return
        path = None if data_dir is None else directory_bytes(data_dir)
        memset(&options, 0, sizeof(options))
        memset(&error, 0, sizeof(error))
        if path is not None:
            options.data_dir = <const char *>path
        options.existing = not create or read_only
        options.read_only = read_only
        options.bounded = bounded
        options.keeps_hot_set = keeps_hot_set
        options.sync_writes = sync_writes
        options.deterministic, options.monotonic_stamps = deterministic, monotonic_stamps
        options.replica, options.soft_limit = replica, soft_limit
        options.cache_size = cache_size
        options.max_memory = max_memory
        options.container_limit = container_limit
        options.flush_interval = <int64_t>(flush_interval * 1e9)
        options.history_size = history_size
        options.history_age = <int64_t>(history_age * 1e9)
        with nogil:
            reports_capture()
            if read_only:
                status = follow_open(&options, &follower, &error)
            else:
                status = engine_open(&options, &e, &error)
        self.e = e if follower == NULL else follow_engine(follower)
        self.follower = follower
        self.index_filters, self.filter_addresses = {}, {}
        log_reports()
        if status == VEL_E_MEMORY_LIMIT:
            raise MemoryLimitError(f"{data_dir or 'memory'}: the database does not fit in "
                                   f"max_memory ({max_memory} bytes)", remedy="Increase max_memory")
        if status == VEL_NOT_FOUND:
            raise NotFoundError(f"{data_dir}: no database found", code="database_not_found")
        if status == VEL_BUSY:
            raise UnavailableError(f"{data_dir}: {OWNER_UNRESPONSIVE}", "not-applied")
        if status:
            raise_status(NULL, status, &error)

    cdef int _share(self, Engine root, bint read_only) except -1:
        with cython.critical_section(root):
            root._check()
            root._handles += 1
        self._root, self.e, self.index_filters = root, root.e, root.index_filters
        self.filter_addresses = root.filter_addresses
        self._limits = READ_ONLY if read_only else 0
        if root._local_owner is not None:
            self._limits |= LOCAL_OWNER

    cdef bint _mark_closed(self) noexcept:
        """Mark the handle closed. Return whether the engine must be closed."""
        cdef Engine root = self._root
        if root is None:
            return True
        with cython.critical_section(root):
            if not self._limits & HANDLE_CLOSED:
                atomic_set_release(&self._limits, HANDLE_CLOSED)
                root._handles -= 1
                if not root._handles:
                    atomic_set_release(&root._limits, HANDLE_CLOSED)  # prevents new handles
        return root._handles == 0

    def __dealloc__(self):
        cdef vel_error error
        cdef vel_engine *e = self.e
        if e != NULL and not self._limits & HANDLE_CLOSED and self._mark_closed():
            with nogil:
                engine_close(e, &error)
        if self.follower != NULL:
            follow_free(self.follower)
        elif e != NULL and self._root is None:
            engine_free(e)

    cdef int _check(self, bint write=False) except -1:
        """Raise if the handle is unusable or, with `write`, read-only."""
        cdef uint32_t limits = atomic_get_acquire(&self._limits)
        raise_unusable(self.e)
        if limits & HANDLE_CLOSED:
            raise_status(self.e, VEL_E_CLOSED, NULL)
        if write and limits:
            raise_status(self.e, VEL_E_READ_ONLY, NULL)
        if limits & LOCAL_OWNER:
            follow_local_owner(self._root)
        return 0

    def check_changeable(self):
        """Raise unless this thread may change the database through this handle."""
        self._check(True)
        if not engine_may_change(self.e):
            raise_status(self.e, VEL_E_READ_ONLY, NULL)

    @property
    def uuid(self):
        """The identity of the database. A restored backup has a new one."""
        return self.e.uuid[:16]

    @property
    def has_local_owner(self):
        """Whether each call first applies the writes of an owner in this process."""
        return bool(self._limits & LOCAL_OWNER)

    @property
    def root(self):
        """The root handle, which opened the engine."""
        return self if self._root is None else self._root

    @property
    def handles(self):
        """The number of open handles of the engine, excluding the root."""
        return self._handles if self._root is None else self._root._handles

    @property
    def read_only(self):
        return bool(self._limits & READ_ONLY)

    @property
    def closed(self):
        return bool(self._limits & HANDLE_CLOSED) or engine_usable(self.e) == VEL_E_CLOSED

    @property
    def reads_may_wait(self):
        return engine_evicts_to_log(self.e)

    @property
    def outgrown_limit(self):
        return self.e.options.container_limit if cache_has_outgrown(self.e) else 0

    @property
    def writes_may_wait(self):
        return self.e.options.data_dir != NULL

    @property
    def directory(self):
        """A path to the open data directory, even if it has been moved."""
        cdef char path[PLATFORM_PATH_MAX]
        raise_unusable(self.e)
        if platform_directory_path(self.e.directory.fd, path):
            return os.fsdecode(self.e.options.data_dir)
        return os.fsdecode(<char *>path)

    def __reduce__(self):
        raise TypeError("cannot pickle a database. Send its data directory instead, and open it "
                        "with share=True in both processes")

    def close(self):
        """Close the handle and, if it is the last, sync and close the engine. Idempotent.

        Raises StorageError if the last writes could not be made durable.
        """
        cdef vel_error error
        cdef vel_status status
        if not self._mark_closed():
            return
        memset(&error, 0, sizeof(error))
        with nogil:
            reports_capture()
            status = engine_close(self.e, &error)
        log_reports()
        if status and status != VEL_E_CLOSED:
            raise_status(self.e, status, &error)

    def create_collection(self, name, uint8_t level, bytes metadata not None=b""):
        """Create a collection. Return False if the name exists, at any consistency level."""
        cdef vel_collection *c
        cdef vel_error error
        cdef vel_status status
        encoded = name_bytes(name, COLLECTION_NAME_MAX)
        self.check_changeable()
        cdef const char *bytes = encoded
        cdef size_t size = len(encoded)
        cdef const uint8_t *data = <const uint8_t *><const char *>metadata
        cdef size_t data_size = len(metadata)
        with nogil:
            status = catalog_create(self.e, bytes, size, level, data, data_size, &c, &error)
        count_catalog_change(self.root, (name,))
        if status < 0:
            raise_status(self.e, status, &error)
        return status == VEL_OK

    def rename_collection(self, name, new_name):
        """Rename a collection. Return False if the new name exists."""
        cdef vel_error error
        cdef vel_status status
        encoded = name_bytes(name, COLLECTION_NAME_MAX)
        new_encoded = name_bytes(new_name, COLLECTION_NAME_MAX)
        self.check_changeable()
        cdef const char *bytes = encoded
        cdef const char *new_bytes = new_encoded
        cdef size_t size = len(encoded), new_size = len(new_encoded)
        with nogil:
            status = catalog_rename(self.e, bytes, size, new_bytes, new_size, &error)
        count_catalog_change(self.root, (name, new_name))
        if status == VEL_NOT_FOUND:
            raise collection_not_found(name)
        if status < 0:
            raise_status(self.e, status, &error)
        return status == VEL_OK

    def drop_collection(self, name):
        """Drop a collection and its documents. Return False if it does not exist."""
        cdef vel_collection *c = NULL
        cdef vel_error error
        cdef vel_status status
        encoded = name_bytes(name, COLLECTION_NAME_MAX)
        self.check_changeable()
        cdef const char *bytes = encoded
        cdef size_t size = len(encoded)
        with nogil:
            status = catalog_drop(self.e, bytes, size, &c, &error)
        count_catalog_change(self.root, (name,))
        if status == VEL_OK:
            self._forget_filters(c.id)
        if c != NULL:
            collection_release(c)
        if status < 0:
            raise_status(self.e, status, &error)
        return status == VEL_OK

    def replace_collection(self, CollectionBase collection not None, CollectionBase copy not None):
        """Drop a collection and give its name to another, atomically."""
        cdef vel_error error
        cdef vel_status status
        self.check_changeable()
        collection._check()  # as in set_metadata
        with nogil:
            status = catalog_replace(self.e, collection.c, copy.c, &error)
        count_catalog_change(self.root, (collection.name, copy.name))
        if status == VEL_NOT_FOUND:
            raise collection_dropped_error(collection.name)
        if status:
            raise_status(self.e, status, &error)
        self._forget_filters(collection.c.id)

    cdef int _forget_filters(self, uint32_t id) except -1:
        """Release the filters of a dropped collection's indexes."""
        for address in self.filter_addresses.pop(id, ()):
            self.index_filters.pop(address, None)

    cdef int _forget_filter(self, uint32_t id, size_t address) except -1:
        self.filter_addresses.get(id, set()).discard(address)
        self.index_filters.pop(address, None)

    def list_collections(self, bint copies=False):
        cdef vel_buffer names
        cdef vel_status status
        memset(&names, 0, sizeof(names))
        self._check()
        with nogil:
            status = catalog_list(self.e, copies, &names)
        try:
            if status:
                raise_status(self.e, status, NULL)
            text = (<const char *>names.data)[:names.size].decode()
            return sorted(text.rstrip("\0").split("\0")) if text else []
        finally:
            buffer_free(&names)

    def metadata(self, CollectionBase collection not None):
        """Return the bytes last passed to set_metadata or create_collection."""
        cdef vel_buffer data
        cdef vel_status status
        memset(&data, 0, sizeof(data))
        self._check()
        with nogil:
            status = catalog_metadata(self.e, collection.c, &data)
        try:
            if status:
                raise_status(self.e, status, NULL)
            return (<const char *>data.data)[:data.size] if data.size else b""
        finally:
            buffer_free(&data)

    def set_metadata(self, CollectionBase collection not None, bytes metadata not None):
        """Durably store bytes with a collection. They are opaque to the core."""
        cdef vel_error error
        cdef vel_status status
        cdef const uint8_t *data = <const uint8_t *><const char *>metadata
        cdef size_t size = len(metadata)
        self.check_changeable()
        collection._check()  # a rename waits for the caller (py/embedded/evolve.py)
        with nogil:
            status = catalog_set_metadata(self.e, collection.c, data, size, &error)
        count_catalog_change(self.root, (collection.name,))
        if status:
            collection._check()
            raise_status(self.e, status, &error)

    def apply(self, ops):
        """Apply a batch atomically. engine.pyi describes the form of an operation."""
        cdef _Batch batch = _Batch.__new__(_Batch, self)
        batch.add_ops(ops)
        return batch.commit()

    def apply_sequenced(self, ops):
        """Like `apply`, but return the batch's sequence number."""
        cdef _Batch batch = _Batch.__new__(_Batch, self)
        batch.add_ops(ops)
        batch.run()
        return batch.seq

    def load(self, CollectionBase collection not None, documents, ops=()):
        """Store documents with their versions and times, in one batch that begins with `ops`."""
        cdef _Batch batch = _Batch.__new__(_Batch, self)
        collection._check()
        batch.add_ops(ops)
        batch.add_records(collection, records_of(documents))
        batch.run()

    def flush(self):
        """Block until all earlier writes are on disk."""
        cdef vel_error error
        cdef vel_status status
        self._check()
        with nogil:
            status = engine_enter(self.e)
            if not status:
                status = engine_flush(self.e, &error)
                engine_leave(self.e)
        if status:
            raise_status(self.e, status, &error)

    def compact(self):
        """Rewrite all segments that contain garbage. Return the number of bytes reclaimed."""
        cdef vel_error error
        cdef vel_status status
        cdef uint64_t reclaimed
        self._check(True)
        with nogil:
            reports_capture()
            status = engine_compact(self.e, &reclaimed, &error)
        log_reports()
        if status:
            raise_status(self.e, status, &error)
        return reclaimed

    def evict_all(self):
        """For tests: empty the cache, so that the next calls read from disk."""
        self._check(True)
        with nogil:
            checkpoint_evict_all(self.e)

    cdef int _reap(self) except -1:
        """Remove the expired documents of all collections. Any that cannot be stay due."""
        cdef vel_error error
        cdef c_bool more = True
        cdef vel_status status = VEL_OK
        cdef int64_t now
        if not engine_is_due_now(self.e):
            return 0
        with nogil:
            now = clock_wall_ns()
            status = engine_enter(self.e)
            if not status:
                while more and not status:
                    status = engine_reap(self.e, now, &more, &error)
                engine_leave(self.e)
        if status == VEL_E_CLOSED:
            raise_unusable(self.e)
        return 0

    def stats(self):
        cdef vel_stats s
        self._check()
        with nogil:
            engine_stats(self.e, &s)
        stored = s.live_bytes + s.garbage_bytes
        return {
            "collections": s.collections, "documents": s.documents,
            "memory_usage": s.memory_usage, "record_memory": s.record_memory,
            "table_memory": s.table_memory, "index_memory": s.index_memory,
            "name_memory": s.name_memory, "cache_memory": s.cache_memory,
            "column_memory": s.column_memory, "memory_overhead": s.memory_overhead,
            "disk_usage": s.disk_usage, "live_bytes": s.live_bytes,
            "garbage_bytes": s.garbage_bytes,
            "garbage_ratio": s.garbage_bytes / stored if stored else 0.0, "segments": s.segments,
            "cache_hits": s.cache_hits, "cache_misses": s.cache_misses, "sequence": s.sequence,
            "durable_sequence": s.durable_sequence, "writes": s.writes, "expired": s.expired,
            "compactions": s.compactions, "compacted_bytes": s.compacted_bytes,
            "indexes_building": s.indexes_building, "index_progress": s.index_progress,
            "hot_set_loading": s.hot_set_loading,
            "lock_free_commits": s.lock_free_commits,
            "locked_commits": s.locked_commits,
            **snapshot_statistics(self),
        }

    def health(self, bint probe=False):
        """Return {check name: result}. A result is "ok", "ok: <remark>" or a problem.

        With `probe`, the checks that would wait for a long commit pass or are omitted.
        """
        cdef vel_health h
        self._check()
        with nogil:
            engine_health(self.e, probe, &h)
        # A torn tail or a clock that was ahead is only a remark: the engine has recovered.
        recovery, clock = text_of(h.recovery), text_of(h.clock)
        return {"log": text_of(h.log) or "ok", "disk": text_of(h.disk) or "ok",
                "compaction": text_of(h.compaction) or "ok", "expiry": text_of(h.expiry) or "ok",
                "recovery": f"ok: {recovery}" if recovery else "ok",
                "clock": f"ok: {clock}" if clock else "ok",
                **({} if probe else follower_health(self.root))}
