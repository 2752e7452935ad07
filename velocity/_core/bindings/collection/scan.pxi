# Scans over a range of ids, in id order. Included by engine.pyx.
#
# A scan reads a slice of the range ahead and yields it item by item. If the collection has changed
# since the slice was read, each document is read again before it is yielded. If ids were added, the
# rest of the slice is discarded and the scan resumes after the last id yielded. Each document is
# therefore current when it is reached. Slices grow while no ids are added, and otherwise shrink to
# the number of items that were yielded. In a snapshot, a slice never needs to be read again.

DEF SLICE_FIRST = 32           # small, so that the first item arrives early
DEF SLICE_MAX = 256            # amortizes the call, yet needs little memory
DEF SLICE_BYTES = 1048576      # a slice ends after about this many


@cython.final
cdef class Scan:
    """An iterator over the documents of a range, or over their ids.

    `low` and `high` are the encoded bounds of the range. `limit` is the maximum number of items, or
    None. Threads may share a scan: each document goes to one of them.
    """
    cdef CollectionBase collection
    cdef bytes low, high       # the range that remains after `buffered`
    cdef bint reverse, ids
    cdef bint more             # that range may not be empty
    cdef list buffered         # the current slice: documents or ids
    cdef Py_ssize_t at         # index of its next item
    cdef uint64_t changes      # the collection's change count before the slice was read
    cdef uint64_t ids_added    # the collection's count of added ids at that time
    cdef size_t size           # size of the next slice
    cdef uint64_t left         # remaining limit
    cdef uint64_t passed       # ids without a document; slices grow with them despite a limit
    cdef read_admission admission
    cdef vel_growth growth     # for check_growth: the caller may keep the items

    def __init__(self, CollectionBase collection not None, bytes low not None, bytes high,
                 bint reverse=False, limit=None, bint ids=False):
        self.collection, self.low, self.high = collection, low, high
        self.reverse, self.ids = reverse, ids
        self.more, self.buffered = True, []
        self.left = UINT64_MAX if limit is None else limit
        self.size = SLICE_FIRST if limit is None else SLICE_MAX
        self.admission = ADMIT_SCATTERED if self.left <= SLICE_MAX else ADMIT_NONE

    def __repr__(self):
        return lazy_repr("Scan")(self)

    def __iter__(self):
        return self

    def __next__(self):
        item = self._take(True)
        if item is None:
            raise StopIteration
        return item

    @property
    def buffered_count(self):
        """The number of items that are left of the current slice."""
        return len(self.buffered) - self.at

    def next_nowait(self):
        """Return the next item, or None if that would block or the scan has ended."""
        return self._take(False)

    cdef object _take(self, bint wait):
        yield_gil()
        with cython.critical_section(self):
            while self.left:
                item = self._next_buffered()
                if item is not None:
                    self.left -= 1
                    return item
                if not self.more or not self._read(wait):
                    break
                if self.more and not self.buffered:  # many more documents may be skipped
                    if not wait:
                        break
                    yield_gil()
                    check_limits()
        return None

    cdef object _next_buffered(self):
        """Return the next buffered item, or None if another slice must be read."""
        cdef Document document
        while self.at < len(self.buffered):
            item = self.buffered[self.at]
            if self.at and not self._is_current(item):  # the first item was read by this call
                item = self._reread(item)
                if item is self:
                    self._discard_slice()
                    return None
            self.at += 1
            if type(item) is str:
                return item
            if item is None:
                continue
            document = <Document>item
            if not engine_is_expired_at(self.collection.e, record_expiry(document._record),
                                        view_time(self.collection.view)):
                return document.id if self.ids else document
        return None

    cdef bint _is_current(self, object item) except -1:
        """Return whether nothing has changed since the item was read."""
        cdef CollectionBase c = self.collection
        if c.view != NULL:
            if snapshot_has_ended(c.view.snapshot) or c._engine._limits or c._is_gone():
                c._check()
            return True
        if collection_changes(c.c) != self.changes or c._is_gone():
            return False
        if collection_ids_added(c.c) != self.ids_added:  # counted after the change
            return False
        if c._engine._limits & HANDLE_CLOSED or engine_usable(c.e):
            return False
        return type(item) is not str or not collection_is_due_now(c.e, c.c)

    cdef object _reread(self, object item):
        """Read a buffered item again. Return None if it was deleted, or self if the slice must be
        discarded because ids may have been added or the record is cold.
        """
        cdef CollectionBase c = self.collection
        cdef uint8_t record[BODY_STACK_BYTES]
        cdef const uint8_t *id
        cdef Py_ssize_t id_size
        cdef size_t size
        cdef uint64_t hash
        cdef vel_status status
        if collection_ids_added(c.c) != self.ids_added or c._engine._limits & HANDLE_CLOSED:
            return self
        if type(item) is str:
            id = <const uint8_t *>id_bytes(item, &id_size)
            status = engine_has(c.e, c.c, engine_hash(c.e, id, id_size), id, id_size)
        else:
            id = record_id((<Document>item)._record)
            id_size = record_id_size((<Document>item)._record)
            hash = engine_hash(c.e, id, id_size)
            status = engine_read(c.e, c.c, hash, id, id_size, record, sizeof(record), &size)
            if not status and record_stamp(record) != record_stamp((<Document>item)._record):
                return document_new(c._hold(), c.c.names, record)
        if status == VEL_NOT_FOUND and not collection_dropped(c.c):
            return None
        return self if status else item

    cdef int _discard_slice(self) except -1:
        """Discard the buffered items that were not yielded, and resume after the last that was."""
        cdef bytes last = id_encoded(self.buffered[self.at - 1])
        if self.reverse:
            self.high = last
        else:
            self.low = last + b"\0"
        self.size = self.at
        self.buffered, self.at, self.more = [], 0, True
        return 0

    cdef bint _read(self, bint wait) except -1:
        """Read the next slice. Return False if there is none, or if that would block."""
        cdef CollectionBase c = self.collection
        cdef vel_range r
        cdef vel_buffer arena
        cdef vel_id found[SLICE_MAX]
        cdef vel_key keys[SLICE_MAX]
        cdef vel_error error
        cdef vel_status status
        cdef size_t i, count = 0, size = min(self.size, max(self.left, self.passed))
        cdef size_t listed
        cdef c_bool settled = False
        cdef list before = self.buffered, items = []
        cdef bytes low = self.low, high = self.high
        # Checked before the ids are read: a document reaped later may still be among them.
        cdef bint as_documents = not self.ids or c._is_due()
        cdef uint64_t changes = collection_changes(c.c), ids_added = collection_ids_added(c.c)
        c._check()
        if before:
            check_growth(&self.growth)
            offer_gil()
        range_begin(&r, low, high)
        memset(&arena, 0, sizeof(arena))
        try:
            status = view_ids_read(c.e, c.c, c.view, &r, self.reverse, size, True, found, &count,
                                   &arena, &settled, &error)
            if status == VEL_BUSY and wait:
                with nogil:
                    status = engine_enter(c.e)
                    if not status:
                        status = view_ids_read(c.e, c.c, c.view, &r, self.reverse, size, False,
                                               found, &count, &arena, &settled, &error)
                        engine_leave(c.e)
            if status == VEL_BUSY:
                return False
            if status:
                c._check()
                raise_status(c.e, status, &error)
            listed = count
            if settled and not as_documents:
                items = ids_list(found, count, &arena)
            else:
                for i in range(count):
                    keys[i].id, keys[i].id_size = arena.data + found[i].at, found[i].size
                if not c._read_keys(c.view, keys, count, self.admission, True, wait, items,
                                    SLICE_BYTES):
                    return False
                count = count_read(keys, count)
            if self.buffered is not before:
                return True  # another thread has read the slice
            if count:
                i = count - 1
                last = (<const char *>arena.data + found[i].at)[:found[i].size]
                self.low, self.high = (low, last) if self.reverse else (last + b"\0", high)
            self.more = count < listed or count == size
            self.passed += count - len(items)
            self.buffered, self.at = items, 0
            self.changes, self.ids_added = changes, ids_added
            self.size = count if count < listed else min(2 * size, <size_t>SLICE_MAX)
            return count > 0
        finally:
            buffer_free(&arena)


cdef bytes id_encoded(object item):
    """Return an id, or a document's id, as UTF-8."""
    if type(item) is str:
        return (<str>item).encode("utf-8", "surrogatepass")
    cdef const uint8_t *record = (<Document>item)._record
    return (<const char *>record_id(record))[:record_id_size(record)]
