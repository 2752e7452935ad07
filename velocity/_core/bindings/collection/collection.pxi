# CollectionBase: reads and writes of documents by id. Included by engine.pyx.

cdef extern from "keydir/read_nowait.h" nogil:
    vel_status engine_read_nowait(vel_engine *e, vel_collection *c, uint64_t hash,
                                  const uint8_t *id, size_t id_size, vel_buffer *out)


@cython.final
@cython.no_gc
cdef class _Hold:
    """Keeps a collection's name dictionary alive for the documents read by one thread stripe.

    If documents referenced the collection itself, all threads would update one reference count, and
    on free-threaded builds reads would contend for its cache line.
    """

    cdef Engine engine
    cdef vel_collection *c

    def __dealloc__(self):
        if self.c != NULL:
            collection_release(self.c)


@cython.final
@cython.no_gc
cdef class _Held:
    """Keeps a large document's block and its name dictionary alive."""

    cdef object owner
    cdef slab_mapping *mapping

    def __dealloc__(self):
        if self.mapping != NULL:
            slab_release(self.mapping)


cdef vel_status read_blocks(vel_engine *e, vel_collection *c, vel_view *view, vel_key *keys,
                            size_t count, call_mode mode, read_admission admission, size_t bytes,
                            vel_buffer *blocks, vel_error *error) noexcept nogil:
    """Read records into blocks of READ_TOGETHER each. A block to be shared is exactly sized.
    After about `bytes`, it stops at a key that it leaves KEY_UNREAD.
    """
    cdef uint8_t stack[ARENA_STACK_BYTES]
    cdef vel_buffer arena
    cdef vel_status status = VEL_OK
    cdef read_counts counts = read_counts(0, 0)
    cdef size_t i, step, held = 0
    buffer_borrow(&arena, stack, sizeof(stack))
    for i in range(0, count, READ_TOGETHER):
        if held >= bytes:
            keys[i].at = KEY_UNREAD
            break
        arena.size, step = 0, min(count - i, <size_t>READ_TOGETHER)
        status = view_read_many(e, c, view, keys + i, step, mode, admission, bytes - held, &arena,
                                &counts, error)
        held += arena.size
        if not status:  # the documents of a large block are copies
            status = <vel_status>limits_fit(held, arena.size)
        buffer_free(&blocks[i // READ_TOGETHER])  # left by an attempt that hit a cold record
        if not status and arena.size > SHARED_MAX:
            blocks[i // READ_TOGETHER] = arena
            buffer_borrow(&arena, stack, sizeof(stack))
        elif not status:
            status = buffer_copy(&blocks[i // READ_TOGETHER], arena.data, arena.size)
        if status:
            break
    if not status:
        engine_count_reads(e, &counts)
    buffer_free(&arena)
    return status


cdef size_t count_read(const vel_key *keys, size_t count) noexcept:
    """Return the number of keys before the first that read_blocks has left unread."""
    cdef size_t i = 0
    while i < count and keys[i].at != KEY_UNREAD:
        i += 1
    return i


cdef bint preload_nowait(vel_engine *e, const vel_write *w) noexcept:
    """Return whether the cold record that a write replaces was read from the page cache."""
    cdef vel_buffer record
    memset(&record, 0, sizeof(record))
    cdef vel_status status = engine_read_nowait(e, w.collection, w.hash, w.id, w.id_size, &record)
    buffer_free(&record)
    return status == VEL_OK


class WouldBlock(BaseException):
    """A call on the event loop would have had to wait, and has had no effect."""


@cython.final
cdef class _HandleOf:
    """Takes the place of the name in the constructor of an inline or a snapshot's handle."""

    cdef CollectionBase collection
    cdef EngineSnapshot snapshot
    cdef vel_view *view


@cython.no_gc_clear
cdef class CollectionBase:
    """The hot methods of a Collection, which call the core directly."""

    cdef readonly Engine _engine
    # In a forked child of a sharing owner: the replacement handle, for methods bound before the
    # fork.
    cdef public object _moved
    # In an inline handle, which raises WouldBlock instead of waiting: the ordinary handle.
    cdef readonly CollectionBase _waiting
    cdef object _inline_default  # its replacement for the engine's `default`
    # In a snapshot's handle: the snapshot, a handle of the live data, and what reads see.
    cdef readonly EngineSnapshot _snapshot
    cdef readonly CollectionBase _live
    cdef vel_view *view
    cdef vel_engine *e
    cdef vel_collection *c
    cdef const char *_name  # the collection's when this handle was made; owned by the engine
    cdef readonly uint32_t _number  # never reused after a drop or a migration
    cdef PyObject *holds[THREAD_STRIPES]  # created on first use, then constant

    def __cinit__(self, Engine engine not None, name):
        cdef vel_status status
        cdef vel_collection *c = NULL
        if type(name) is _HandleOf:
            self._derive(engine, <_HandleOf>name)
            return
        encoded = name_bytes(name, COLLECTION_NAME_MAX)
        engine._check()
        cdef const char *bytes = encoded
        cdef size_t size = len(encoded)
        with nogil:
            status = catalog_find(engine.e, bytes, size, &c)
        if not status:
            self._name = collection_name(c)
            if strcmp(self._name, bytes):  # it has just been renamed
                collection_release(c)
                status = VEL_NOT_FOUND
        if status == VEL_NOT_FOUND:
            raise collection_not_found(name)
        if status:
            raise_status(engine.e, status, NULL)
        self._engine = engine
        self.e = engine.e
        self.c = c
        self._number = collection_number(c, self._name)

    @cython.final
    cdef void _derive(self, Engine engine, _HandleOf of) noexcept:
        self._engine, self.e, self.c = engine, engine.e, of.collection.c
        self._name, self._number = of.collection._name, of.collection._number
        collection_hold(self.c)
        if of.snapshot is None:
            self._waiting = of.collection
        else:
            self._snapshot, self._live, self.view = of.snapshot, of.collection, of.view
            if self._is_explicit():
                self._name = self.view.name

    def __dealloc__(self):
        cdef int stripe
        for stripe in range(THREAD_STRIPES):
            Py_XDECREF(self.holds[stripe])
        if self.c != NULL:
            collection_release(self.c)

    @cython.final
    cdef inline object _hold(self):
        """Return the owner object for the documents that this thread reads."""
        cdef PyObject *hold = object_get_acquire(&self.holds[thread_stripe()])
        return <object>hold if hold != NULL else self._hold_new(thread_stripe())

    @cython.final
    cdef object _hold_new(self, uint32_t stripe):
        if self.view != NULL:
            return self._live._hold()
        cdef _Hold hold = _Hold.__new__(_Hold)
        hold.engine = self._engine.root
        hold.c = self.c
        collection_hold(self.c)
        with cython.critical_section(self):
            if self.holds[stripe] == NULL:
                Py_INCREF(hold)
                object_set_release(&self.holds[stripe], <PyObject *>hold)
        return hold

    def __reduce__(self):
        raise TypeError(f"cannot pickle collection {self.name!r}. Send the data directory and the "
                        "collection name instead, and open the database in the other process")

    @property
    def name(self):
        return text_of(self._name)

    @property
    def _is_legacy(self):
        return not self._number & NUMBER_NATIVE

    @property
    def _rejects_native(self):
        self._check()
        return names_is_legacy(self.c.names)

    @property
    def _level(self):
        return self.c.level

    @property
    def _stale(self):
        """Whether the collection was dropped or renamed, or a fork has replaced the handle."""
        if has_moved(self):
            return True
        if self._engine._limits & LOCAL_OWNER:
            follow_local_owner(self._engine._root)
        return self._is_gone()

    @cython.final
    cdef inline bint _is_gone(self) noexcept:
        return collection_gone(self.c, self._name)

    @cython.final
    cdef inline bint _is_explicit(self) noexcept:
        """Whether the handle is that of an explicit snapshot, which a rename does not affect."""
        return self.view != NULL and not self.view.snapshot.flags & SNAPSHOT_IMPLICIT

    @cython.final
    cdef vel_view *_open_view(self) except NULL:
        """Return the handle's view, or a new one for this call. Pass it to `_close_view`."""
        if self.view != NULL:
            return self.view
        return open_snapshot(self.e, &self.c, 1, SNAPSHOT_IMPLICIT | SNAPSHOT_BRIEF,
                             self._declines_waits()).views

    @cython.final
    cdef void _close_view(self, vel_view *view) noexcept:
        if view != NULL and view != self.view:
            close_snapshot(view.snapshot)
            snapshot_free(view.snapshot)

    @property
    def change_count(self):
        if self.view != NULL:
            self._check()
            return self.view.change_count
        return self._moved.change_count if has_moved(self) else collection_changes(self.c)

    @property
    def _intercepts(self):
        return has_moved(self)

    def _successor(self):
        """In a forked child, return the handle that replaces this one, if any."""

    @property
    def _ready(self):
        """Whether the Python layer has installed the collection's schema."""
        return atomic_get_byte(&self.c.ready) != 0

    def _set_ready(self):
        atomic_set_byte(&self.c.ready, 1)

    cdef int _check(self, bint write=False) except -1:
        """Raise if the database is closed or, with `write`, read-only, or if the collection was
        dropped or renamed.
        """
        self._engine._check(write)
        if engine_is_superseded(self.e):
            raise_status(self.e, VEL_E_LOCKED, NULL)
        if self.view != NULL:
            check_snapshot(self.view.snapshot)
        if self._is_gone():
            if self._is_explicit():
                return raise_view_gone(self.view) if view_is_gone(self.view) else 0
            wait_for_catalog(self._engine.root)
            raise_gone(self.c, self._name)
        return 0

    @cython.final
    cdef inline int _check_nowait(self, bint write) except -1:
        """An inline `_check` for hot paths."""
        yield_gil()
        if (self._engine._limits or engine_usable(self.e) or engine_is_superseded(self.e)
                or self._is_gone()):
            return self._check(write)
        return 0

    @cython.final
    cdef inline bint _may_be_renamed(self) noexcept:
        """For reads, in which the core notices only a drop. If true, call `_check`."""
        return collection_name(self.c) != self._name

    @cython.final
    cdef inline bint _declines_waits(self) noexcept:
        return self._waiting is not None or is_repeatable

    @cython.final
    cdef inline int _before_waiting(self) except -1:
        """Call it before a wait for a lock or the disk, and before work without a small bound."""
        if self._declines_waits():
            raise WouldBlock()
        return 0

    # --- reads

    @cython.final
    cdef object _read(self, object id, object default):
        cdef uint8_t buffer[BODY_STACK_BYTES]
        cdef Py_ssize_t id_size
        cdef const uint8_t *bytes = <const uint8_t *>id_bytes(id, &id_size)
        cdef uint64_t hash = engine_hash(self.e, bytes, id_size)
        cdef size_t size
        cdef vel_status status
        cdef int64_t start = calls_start(self.e.calls, CALL_GET)
        yield_gil()
        if self.view != NULL:
            return self._read_in_view(bytes, id_size, default)
        if self._engine._limits & (HANDLE_CLOSED | LOCAL_OWNER) or self._may_be_renamed():
            self._check()
        status = engine_read(self.e, self.c, hash, bytes, id_size, buffer, sizeof(buffer), &size)
        if status == VEL_OK:
            if start:
                return document_timed(self, buffer, start)
            return document_new(self._hold(), self.c.names, buffer)
        if status == VEL_NOT_FOUND:
            if collection_dropped(self.c):
                self._check()
            if start:
                calls_end(self.e.calls, CALL_GET, start)
            return default
        if status == VEL_E_TOO_LARGE and size >= HELD_MIN:
            return self._read_held(id, default, hash)
        if status == VEL_E_TOO_LARGE and (size < SHARED_MIN or self._declines_waits()):
            document = self._read_larger(bytes, id_size, hash, size, start)
            if document is not None:
                return document
        if has_moved(self):
            return self._moved.get(id, default)
        return read_waiting(self, id, default, hash)

    @cython.final
    cdef object _read_in_view(self, const uint8_t *id, size_t id_size, object default):
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef vel_buffer arena
        cdef vel_key key
        cdef read_counts counts = read_counts(0, 0)
        cdef list documents
        key.id, key.id_size = id, <uint32_t>id_size
        self._check_nowait(False)
        buffer_borrow(&arena, stack, sizeof(stack))
        try:
            if view_read_many(self.e, self.c, self.view, &key, 1, MODE_ATTACHED, ADMIT_ALL,
                              SIZE_MAX, &arena, &counts, NULL):
                documents = []
                self._read_keys(self.view, &key, 1, ADMIT_ALL, True, True, documents)
                return documents[0] if documents else default
            engine_count_reads(self.e, &counts)
            if not key.at:
                return default
            return document_new(self._live._hold(), self.c.names, arena.data + key.at - 1)
        finally:
            buffer_free(&arena)

    @cython.final
    cdef object _read_larger(self, const uint8_t *id, size_t id_size, uint64_t hash, size_t size,
                             int64_t start):
        """Read a record for which copying is cheaper than releasing the GIL. Return None if it has
        changed.
        """
        cdef vel_buffer record
        memset(&record, 0, sizeof(record))
        try:
            if buffer_reserve(&record, size) or engine_read(self.e, self.c, hash, id, id_size,
                                                            record.data, size, &size):
                return None
            if start:
                return document_timed(self, record.data, start)
            return document_new(self._hold(), self.c.names, record.data)
        finally:
            buffer_free(&record)

    @cython.final
    cdef object _read_held(self, object id, object default, uint64_t hash):
        """Read a very large document by reference, without copying its record."""
        cdef Py_ssize_t id_size
        cdef const uint8_t *bytes = <const uint8_t *>id_bytes(id, &id_size)
        cdef const uint8_t *record
        cdef _Held held = _Held.__new__(_Held)
        held.owner = self
        if engine_read_held(self.e, self.c, hash, bytes, id_size, &record, &held.mapping):
            return self._read_slow(id, default, hash)
        return document_begin(held, self.c.names, record, 0)

    @cython.final
    cdef object _read_slow(self, object id, object default, uint64_t hash):
        """Read a large or cold record without the GIL or, if inline, from the page cache."""
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef vel_buffer record
        cdef vel_error error
        cdef vel_status status
        cdef Py_ssize_t id_size
        cdef const uint8_t *bytes = <const uint8_t *>id_bytes(id, &id_size)
        self._check()
        buffer_borrow(&record, stack, sizeof(stack))
        if self._declines_waits():
            status = engine_read_nowait(self.e, self.c, hash, bytes, id_size, &record)
        else:
            with nogil:
                status = engine_enter(self.e)
                if not status:
                    status = engine_read_cold(self.e, self.c, hash, bytes, id_size, &record, &error)
                    engine_leave(self.e)
                gil_request()
            gil_acquired()
        try:
            if status == VEL_BUSY:
                self._before_waiting()
            if status == VEL_NOT_FOUND:
                if collection_dropped(self.c):
                    self._check()
                return default
            if status:
                raise_status(self.e, status, &error)
            if record.capacity < SHARED_MIN:
                return document_new(self._hold(), self.c.names, record.data)
            return document_shared(records_new(self._hold(), &record), self.c.names, 0)
        finally:
            buffer_free(&record)

    def get(self, id, default=None, *, consistency=None):
        if consistency is not None:
            self._check_level(consistency, False)
        return self._read(id, default)

    def __getitem__(self, id):
        document = self._read(id, None)
        if document is None:
            raise document_not_found(self.name, id)
        return document

    def __contains__(self, id):
        cdef Py_ssize_t id_size
        cdef const uint8_t *bytes
        cdef vel_status status
        if not isinstance(id, str):
            return False
        try:
            bytes = <const uint8_t *>id_bytes(id, &id_size)
        except SchemaError:
            return False
        if self.view != NULL:
            return self._read_in_view(bytes, id_size, None) is not None
        yield_gil()
        if self._engine._limits & (HANDLE_CLOSED | LOCAL_OWNER) or self._may_be_renamed():
            self._check()
        status = engine_has(self.e, self.c, engine_hash(self.e, bytes, id_size), bytes, id_size)
        if status == VEL_OK:
            return True
        if status == VEL_NOT_FOUND:
            if collection_dropped(self.c):
                self._check()
            return False
        if has_moved(self):
            return id in self._moved
        return self._read_slow(id, None, engine_hash(self.e, bytes, id_size)) is not None

    def get_many(self, ids, *, consistency=None):
        cdef list id_list, documents = None
        cdef lookup_start before
        cdef vel_view *view
        cdef int64_t start
        if has_moved(self):
            return self._moved.get_many(ids, consistency=consistency)
        if type(ids) is not list:
            check_ids("get_many", ids)
        if consistency is not None:
            self._check_level(consistency, False)
        # Copy the list: the id bytes must stay alive while the GIL is released.
        id_list = checked_copy(ids if type(ids) is list else each(ids, "get", "ids"))
        self._check()
        start = clock_wall_ns() if self.e.calls != NULL else 0
        if self.view == NULL and len(id_list) <= READ_AT_ONCE:
            before = lookups_begin(self.e, self.c)
            documents = self._read_many(NULL, id_list)
            if len(id_list) > 1 and not lookups_saw_one_state(self.e, self.c, before):
                documents = None
        if documents is None:
            view = self._open_view()
            try:
                documents = self._read_many(view, id_list)
            finally:
                self._close_view(view)
        if start:
            calls_add_write(self.e.calls, CALL_GET_MANY, start, True)
        return documents

    @cython.final
    cdef list _read_many(self, vel_view *view, list ids):
        cdef vel_key keys[READ_AT_ONCE]
        cdef Py_ssize_t id_size
        cdef size_t at, i, count
        cdef vel_growth growth = vel_growth(0, 0)
        cdef list documents = []
        for at in range(0, <size_t>len(ids), READ_AT_ONCE):
            if at:
                check_growth(&growth)
                offer_gil()
            count = min(<size_t>len(ids) - at, <size_t>READ_AT_ONCE)
            yield_gil()
            for i in range(count):
                keys[i].id = <const uint8_t *>id_bytes(ids[at + i], &id_size)
                keys[i].id_size = <uint32_t>id_size
            self._read_keys(view, keys, count, ADMIT_ALL, False, True, documents)
        return documents

    @cython.final
    cdef bint _read_keys(self, vel_view *view, vel_key *keys, size_t count,
                         read_admission admission, bint skip_missing, bint wait,
                         list documents, size_t bytes=SIZE_MAX) except -1:
        """Append the documents of up to READ_AT_ONCE keys; a missing one is None, unless skipped.
        Without `wait`, read nothing and return False if the read would block. With `bytes`, only
        the first `count_read` keys are read.
        """
        cdef vel_buffer blocks[READ_BLOCKS]
        cdef vel_error error
        cdef vel_status status = VEL_BUSY
        cdef size_t i
        cdef size_t block_count = (count + READ_TOGETHER - 1) // READ_TOGETHER
        memset(blocks, 0, block_count * sizeof(blocks[0]))
        try:
            if count <= READ_ATTACHED_MAX:
                status = read_blocks(self.e, self.c, view, keys, count, MODE_ATTACHED, admission,
                                     bytes, blocks, &error)
            if status == VEL_BUSY and not wait:
                return False
            if status == VEL_BUSY:
                self._before_waiting()
                with nogil:
                    status = engine_enter(self.e)
                    if not status:
                        status = read_blocks(self.e, self.c, view, keys, count, MODE_BLOCKING,
                                             admission, bytes, blocks, &error)
                        engine_leave(self.e)
                    gil_request()
                gil_acquired()
            if status:
                self._check()
                raise_status(self.e, status, &error)
            if bytes != SIZE_MAX:
                count = count_read(keys, count)
            for i in range(0, count, READ_TOGETHER):
                self._add_documents(keys + i, min(count - i, <size_t>READ_TOGETHER),
                                    &blocks[i // READ_TOGETHER], skip_missing, documents)
            return True
        finally:
            for i in range(block_count):
                buffer_free(&blocks[i])

    @cython.final
    cdef int _add_documents(self, const vel_key *keys, size_t count, vel_buffer *block,
                            bint skip_missing, list documents) except -1:
        """Append the documents whose records are in `block`. They take ownership of it."""
        cdef size_t i
        cdef bint shared = block.size <= SHARED_MAX
        cdef Records records = records_new(self._hold(), block)
        for i in range(count):
            if not keys[i].at:
                if not skip_missing:
                    documents.append(None)
            elif shared:
                documents.append(document_shared(records, self.c.names, keys[i].at - 1))
            else:
                documents.append(document_new(self._hold(), self.c.names,
                                              records.bytes.data + keys[i].at - 1))
        return 0

    @cython.final
    cdef inline int _add_copies(self, vel_buffer *records, list documents) except -1:
        """Like document_new_many, for any number of records. It empties the buffer as it proceeds,
        so that a large result is not in memory twice.
        """
        cdef size_t at = 0, discarded = 0
        hold = self._hold()
        while at < records.size:
            check_fit(records.size, 0)
            documents.append(document_new(hold, self.c.names, records.data + at))
            at += vel_align8(record_size(records.data + at))
            if at - discarded >= DISCARD_STEP:
                buffer_discard(records, discarded, at)
                discarded = at
            offer_gil_at(len(documents))
        records.size = 0
        return 0

    def __len__(self):
        cdef uint64_t seen, count
        cdef vel_view *view
        cdef bint is_due
        if has_moved(self):
            return len(self._moved)
        self._check()
        if self.view == NULL:
            is_due = (collection_is_due_now(self.e, self.c)
                      and self._reap(reap_steps_for_count(self.c)))
        else:
            is_due = view_is_due(self.view)
        if is_due:
            self._before_waiting()
            return self._count_filter({})
        seen = collection_batch_seq(self.c)
        count = collection_count(self.c)
        if self.view != NULL or not batch_seq_validate(self.c, seen):
            view = self._open_view()
            count = view.documents
            self._close_view(view)
        return count

    def _ids(self):
        """Return the ids of all live documents, sorting them without the id tree."""
        cdef vel_buffer arena
        cdef vel_id *found = NULL
        cdef vel_error error
        cdef vel_status status
        cdef size_t count = 0
        self._check()
        memset(&arena, 0, sizeof(arena))
        with nogil:
            status = engine_enter(self.e)
            if not status:
                status = engine_ids(self.e, self.c, &found, &count, &arena, &error)
                engine_leave(self.e)
        try:
            if status:
                self._check()
                raise_status(self.e, status, &error)
            return ids_list(found, count, &arena)
        finally:
            free(found)
            buffer_free(&arena)

    @cython.final
    cdef bint _is_due(self) except -1:
        """Remove a few expired documents, then return whether more may remain."""
        if self.view != NULL:
            return view_is_due(self.view)
        return collection_is_due_now(self.e, self.c) and self._reap(reap_steps_for_read(self.c))

    cpdef _reap_some(self):
        """Call it before opening a view that may use cached columns, which have no expiry."""
        self._is_due()

    @cython.final
    cdef bint _reap(self, uint64_t steps) except -1:
        """Take up to `steps` steps of removing expired documents. Return whether any may remain."""
        cdef vel_error error
        cdef vel_status status = VEL_OK
        cdef int64_t now = engine_now(self.e)
        while steps and not status and collection_is_due(self.c, now):
            self._before_waiting()
            with nogil:
                status = engine_enter(self.e)
                if not status:
                    status = reap_step(self.e, self.c, now, &error)
                    engine_leave(self.e)
            self._check()
            check_limits()
            steps -= 1
        return collection_is_due(self.c, now)

    # --- filters

    def _filter(self, spec):
        """Compile a filter for this collection's documents. Raises QueryError."""
        return filter_new(spec, self.c.names, self if self.view == NULL else self._live)

    def _count_filter(self, filter):
        """Count the documents that match a filter, which may already be compiled."""
        return self._scan_all(filter, 0, None, None)

    @cython.final
    cdef uint64_t _scan_all(self, object filter, object skip, object limit, list documents,
                            vel_sort *order=NULL, uint64_t *examined=NULL,
                            bint headers=False) except? 0:
        """Scan the collection and return the number of matches, adding them to `documents` or
        `order` if given. `examined` receives the number of documents tested. With `headers`, the
        documents lack their fields.
        """
        cdef Filter compiled = filter if isinstance(filter, Filter) else self._filter(filter)
        cdef vel_scan s
        cdef uint64_t held = 0
        cdef vel_error error
        cdef vel_status status
        self._check()
        self._before_waiting()
        compiled.scan_begin(&s, self.c.names, skip, limit,
                            documents is not None or order != NULL)
        if headers:
            scan_collect_headers(&s)
            s.any_order = not skip and limit is None
        try:
            if documents is None and order == NULL:
                self._reap_some()
            s.walk.view = self._open_view()
            while not s.walk.done:
                watch_interrupts(collection_count(self.c))
                with nogil:
                    status = engine_enter(self.e)
                    if not status:
                        status = engine_scan_next(self.e, self.c, &s, &error)
                        engine_leave(self.e)
                check_interrupts()
                if status:
                    self._check()
                    raise_status(self.e, status, &error)
                compiled.scan_decide(&s)
                if documents is not None:
                    held += s.found.size
                    check_held(held + s.count * DOCUMENT_SIZE)
                    self._add_copies(&s.found, documents)
                elif order != NULL:
                    status = sort_records(order, &s.found, &error)
                    if status:
                        raise_status(self.e, status, &error)
                check_limits()
            if examined != NULL:
                examined[0] = s.examined
            return s.count
        finally:
            scan_close(&s)
            self._close_view(s.walk.view)

    # --- writes

    @cython.final
    cdef inline vel_status _apply_one(self, vel_write *w, int64_t now, int flags,
                                      vel_outcome *outcome, vel_error *error) except? VEL_BUSY:
        cdef vel_status status = VEL_BUSY
        cdef vel_engine *e = self.e
        cdef bint waited = False
        if self._engine._limits:
            return VEL_E_CLOSED if self._engine._limits & HANDLE_CLOSED else VEL_E_READ_ONLY
        yield_gil()
        if not flags & APPLY_WANT_CURRENT:  # which begins by reading the record
            engine_prefetch_record(e, w.collection, w.hash)
        if not waits_for_sync(e):
            status = engine_apply(e, w, 1, now, APPLY_ATTACHED | flags, outcome, error)
            if status == VEL_BUSY and self._declines_waits() and preload_nowait(e, w):
                status = engine_apply(e, w, 1, now, APPLY_ATTACHED | flags, outcome, error)
        if status == VEL_BUSY:
            self._before_waiting()
            before_commit_wait()
            with nogil:
                status = apply_waiting(e, w, 1, now, flags, outcome, error)
                gil_request()
            gil_acquired()
            waited = True
        after_write(status)
        if e.calls != NULL:
            calls_add_write(e.calls, calls_kind(w, flags != 0), now, waited)
        return status

    @cython.final
    cdef inline int _begin(self, vel_write *w, object id, int kind, int require) except -1:
        """Initialize a write for `id` and prefetch its hash table slot."""
        cdef Py_ssize_t id_size
        cdef const uint8_t *bytes = <const uint8_t *>id_bytes(id, &id_size)
        write_begin(w, self.c, self._name, engine_hash(self.e, bytes, id_size), bytes, id_size,
                    kind, require)
        engine_prefetch_slot(self.e, self.c, w.hash)
        return 0

    @cython.final
    cdef object _write(self, object id, int kind, int require, int flags, object fields, object ttl,
                       object consistency):
        """Apply one operation. Return the new version or, for a delete, whether it existed. A
        WRITE_EDIT returns None if it has changed nothing and needs the general path.
        """
        cdef vel_write w
        cdef vel_outcome outcome
        cdef vel_error error
        cdef vel_status status
        cdef vel_buffer body
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef int64_t now
        check_write(self)
        if consistency is not None:
            self._check_level(consistency, True)
        self._begin(&w, id, kind, require)
        memset(&outcome, 0, sizeof(outcome))
        error.path[0] = error.what[0] = 0
        w.flags = flags
        now = clock_wall_ns()
        if ttl is not None:
            w.expiry = expiry_of(ttl, now)
        if kind == WRITE_DELETE:
            status = self._apply_one(&w, now, 0, &outcome, &error)
        else:
            buffer_borrow(&body, stack, sizeof(stack))
            try:
                if kind != WRITE_EDIT:
                    document_encode(self, id, fields, &body)
                    if kind == WRITE_PUT:
                        check_encoded(self, id, fields)
                elif not edits_encode(fields, self.c.names, &body):
                    return None
                w.body = body.data
                w.body_size = <uint32_t>body.size
                status = self._apply_one(&w, now, 0, &outcome, &error)
            finally:
                buffer_free(&body)
        if status == VEL_OK:
            return w.version if kind != WRITE_DELETE else w.existed != 0
        if status == VEL_MISMATCH:
            if outcome.unmet == UNMET_EDIT:
                return None
            raise_mismatch(&w, outcome.unmet)
        if status == VEL_E_SCHEMA:
            raise_invalid_document(&w, &error)
        raise_unusable(self.e)
        raise_status(self.e, status, &error)

    @cython.final
    cdef inline object _put(self, object id, int require, object fields, object ttl,
                            object consistency):
        if fields is None and isinstance(id, Document):
            id, fields = (<Document>id).id, id
        return self._write(id, WRITE_PUT, require, 0, fields, ttl, consistency)

    def insert(self, id, fields=None, *, ttl=None, consistency=None):
        if has_moved(self):
            return self._moved.insert(id, fields, ttl=ttl, consistency=consistency)
        return self._put(id, REQUIRE_ABSENT, fields, ttl, consistency)

    def put(self, id, fields=None, *, ttl=None, consistency=None):
        if has_moved(self):
            return self._moved.put(id, fields, ttl=ttl, consistency=consistency)
        return self._put(id, REQUIRE_NONE, fields, ttl, consistency)

    def replace(self, id, fields=None, *, ttl=None, consistency=None):
        if has_moved(self):
            return self._moved.replace(id, fields, ttl=ttl, consistency=consistency)
        return self._put(id, REQUIRE_PRESENT, fields, ttl, consistency)

    def update(self, id, fields, *, upsert=False, ttl=None, array_filters=None, consistency=None):
        if has_moved(self):
            return self._moved.update(id, fields, upsert=upsert, ttl=ttl,
                                      array_filters=array_filters, consistency=consistency)
        if upsert:
            return self._upsert(id, without_unset(fields), ttl=ttl, array_filters=array_filters,
                                consistency=consistency)
        if not is_ordinary_update(fields):
            check_update(fields := without_unset(fields), id)
        if has_operators(fields) or array_filters is not None:
            changes = None if array_filters is not None else simple_changes(fields)
            if changes is None:
                check_update_paths(self, fields := without_unset(fields))
                if consistency is not None:
                    self._check_level(consistency, True)
                if (array_filters is None and not self._engine._limits
                        and (ttl is None or is_valid_ttl(ttl))):
                    version = self._write(id, WRITE_EDIT, REQUIRE_PRESENT, WRITE_KEEP_EXPIRY,
                                          fields, ttl, None)
                    if version is not None:
                        return version
                else:
                    check_write(self)
                return self._apply_operators(id, fields, ttl, array_filters)
            fields = changes
        return self._write(id, WRITE_MERGE, REQUIRE_PRESENT, WRITE_KEEP_EXPIRY, fields, ttl,
                           consistency)

    def delete(self, id, *, consistency=None):
        if has_moved(self):
            return self._moved.delete(id, consistency=consistency)
        return self._write(id, WRITE_DELETE, REQUIRE_NONE, 0, None, None, consistency)

    def __setitem__(self, id, fields):
        if has_moved(self):
            self._moved[id] = fields
        else:
            self._write(id, WRITE_PUT, REQUIRE_NONE, 0, fields, None, None)

    def __delitem__(self, id):
        if has_moved(self):
            del self._moved[id]
        elif not self._write(id, WRITE_DELETE, REQUIRE_NONE, 0, None, None, None):
            raise document_not_found(self.name, id)

    def insert_many(self, pairs, *, ttl=None, consistency=None, timeout=None):
        if timeout is not None:
            return within(timeout, self.insert_many, pairs, ttl=ttl, consistency=consistency)
        if has_moved(self):
            return self._moved.insert_many(pairs, ttl=ttl, consistency=consistency)
        return self._many(pairs, "insert", REQUIRE_ABSENT, ttl, consistency)

    def put_many(self, pairs, *, ttl=None, consistency=None, timeout=None):
        if timeout is not None:
            return within(timeout, self.put_many, pairs, ttl=ttl, consistency=consistency)
        if has_moved(self):
            return self._moved.put_many(pairs, ttl=ttl, consistency=consistency)
        return self._many(pairs, "put", REQUIRE_NONE, ttl, consistency)

    @cython.final
    cdef object _many(self, object pairs, str verb, int require, object ttl, object consistency):
        cdef _Batch batch = _Batch.__new__(_Batch, self._engine)
        cdef bint in_item = False  # whether an error concerns an item, not the iterable
        cdef bint limited = limits_current() != NULL
        check_write(self)
        if consistency is not None:
            self._check_level(consistency, True)
        self._check()
        if type(pairs) is list:
            batch.expect(len(<list>pairs))
        elif isinstance(pairs, Mapping):
            pairs = pairs.items()
        try:
            for pair in pairs if type(pairs) is list else each(pairs, verb, "pairs"):
                in_item = True
                if type(pair) is tuple and len(<tuple>pair) == 2:
                    id, fields = (<tuple>pair)[0], (<tuple>pair)[1]
                else:
                    id, fields = as_pair(pair)
                batch.add(self, id, WRITE_PUT, require, fields, ttl)
                check_encoded(self, id, fields)
                in_item = False
                if limited:
                    check_limits()
        except SchemaError as error:
            if in_item:
                error.amend(position=batch.writes.size // sizeof(vel_write), position_noun="item")
            raise
        return batch.run()

    def delete_many(self, ids, *, consistency=None, timeout=None):
        cdef _Batch batch
        if timeout is not None:
            return within(timeout, self.delete_many, ids, consistency=consistency)
        if has_moved(self):
            return self._moved.delete_many(ids, consistency=consistency)
        if type(ids) is not list:
            check_ids("delete_many", ids)
        check_write(self)
        batch = _Batch.__new__(_Batch, self._engine)
        if consistency is not None:
            self._check_level(consistency, True)
        ids = each(ids, "delete", "ids")
        self._check()
        for id in checked(ids):
            batch.add(self, id, WRITE_DELETE, REQUIRE_NONE, None, None)
        return sum(batch.commit())

    def compare_and_swap(self, id, expected=None, value=None, expected_version=None, replace=False,
                         ttl=None, consistency=None, *, expected_revision=None):
        cdef vel_write w
        cdef vel_outcome outcome
        cdef vel_error error
        cdef vel_status status
        cdef vel_buffer body
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef uint8_t current_stack[BODY_STACK_BYTES]
        cdef size_t split
        cdef int64_t now
        if has_moved(self):
            return self._moved.compare_and_swap(id, expected, value, expected_version, replace,
                                                ttl, consistency,
                                                expected_revision=expected_revision)
        check_write(self)
        if consistency is not None:
            self._check_level(consistency, True)
        if value is None:
            if not isinstance(id, str) and expected is None and expected_version is None:
                return self._swap_request(id, consistency, expected_revision)
            raise SchemaError("compare_and_swap requires value, the fields to write on a match")
        if not (is_ordinary_update(value) and (expected is None or is_ordinary_update(expected))):
            check_swap(self.name, id, expected, value, expected_version, replace, expected_revision)
        if type(value) is not dict:
            value = as_object("value", value, self._engine.default)
        if expected is not None and type(expected) is not dict:
            expected = as_object("expected", expected, self._engine.default)
            if type(expected) is Document:
                expected = (<Document>expected).to_dict()  # as it was read
        self._begin(&w, id, WRITE_PUT, REQUIRE_NONE)
        buffer_borrow(&outcome.current, current_stack, sizeof(current_stack))
        error.path[0] = error.what[0] = 0
        now = clock_wall_ns()
        if ttl is not None:
            w.expiry = expiry_of(ttl, now)
        swap_require(&w, expected is not None, expected_version, replace, expected_revision)
        buffer_borrow(&body, stack, sizeof(stack))
        try:
            document_encode(self, id, value, &body)
            split = body.size
            if expected is not None:
                document_encode(self, id, expected, &body)
                w.flags |= WRITE_IF_MATCHES
                w.expected = body.data + split
                w.expected_size = <uint32_t>(body.size - split)
            w.body = body.data
            w.body_size = <uint32_t>split
            status = self._apply_one(&w, now, APPLY_WANT_CURRENT, &outcome, &error)
            return self._cas_result(&w, status, &outcome, &error)
        finally:
            buffer_free(&outcome.current)
            buffer_free(&body)

    cdef object _cas_result(self, vel_write *w, vel_status status, vel_outcome *outcome,
                            vel_error *error):
        if status == VEL_MISMATCH and outcome.unmet == UNMET_DROPPED:
            raise_gone(self.c, self._name)
        if status and status != VEL_MISMATCH:
            self._check()
            if status == VEL_E_SCHEMA:
                raise_invalid_document(w, error)
            raise_status(self.e, status, error)
        return cas_result_new(status == VEL_OK, self._hold(), self.c.names, &outcome.current)
