# Change feed readers (db/changes.h) and history pins. Included by engine.pyx.

from collections import deque

cdef extern from "db/changes.h" nogil:
    void changes_pass(vel_changes *r)
    void changes_weaken(vel_changes *r)
    vel_status changes_open(vel_changes *r, vel_engine *e, vel_collection *c,
                            vel_collection *subject, uint64_t since, uint32_t position,
                            call_mode mode, uint64_t *floor, uint64_t *newest)

cdef extern from "db/watchers.h" nogil:
    vel_status watchers_list_written(vel_engine *e, uint64_t seq, uint64_t *through,
                                     vel_buffer *out)
    vel_status watchers_wait_any(vel_engine *e, uint64_t seq, int64_t ns)

cdef extern from "write/cache_mode.h" nogil:
    vel_status changes_open_reclaiming(vel_changes *r, vel_engine *e, vel_collection *c,
                                       vel_collection *subject, uint64_t since, uint32_t position,
                                       uint64_t *floor, uint64_t *newest)

cdef extern from "log/pins.h" nogil:
    int pin_open(const char *path)
    void pin_move(int pin, uint64_t seq)
    void pin_close "file_close"(int pin)


@cython.final
@cython.no_gc_clear
cdef class ChangeReader:
    """A position in a collection's change feed, and an iterator over the changes read so far.

    Only one thread at a time may call `read`.
    """

    cdef vel_changes r
    cdef CollectionBase collection
    cdef Filter filter              # None: every change
    cdef object make                # builds the events; None: they are tuples
    cdef set skipped                # sequence numbers to skip, or None
    cdef uint64_t base              # added to the engine's sequence numbers
    cdef bint stamped               # changes have their timestamp instead of their position
    cdef object ready               # deque of decoded changes not yet returned
    cdef vel_buffer items
    cdef size_t count, at           # number and offset of the undecoded changes in `items`
    cdef bint opened
    cdef bint reading               # guards against reentry from a finalizer or signal handler

    def __cinit__(self, CollectionBase collection not None, since=None, position=None, filter=None,
                  make=None, set skipped=None, uint64_t base=0, bint stamped=False,
                  CollectionBase subject=None):
        cdef uint64_t floor = 0, newest = 0
        cdef uint64_t at = CHANGES_NOW if since is None else since
        cdef uint32_t start_position = 0xFFFFFFFF if position is None else position
        cdef vel_status status
        collection._check()
        if subject is None:
            subject = collection
        elif subject.e != collection.e:
            raise ValueError("the subject must be a collection of the same engine")
        if since:  # 0 is the start of every log, and a number below `base` is beyond its end
            at = at - base if at >= base else CHANGES_NOW - 1
        self.collection, self.base, self.stamped = collection, base, stamped
        if filter is not None:
            self.filter = collection._filter(filter)
        self.make, self.skipped = make, skipped
        self.ready = deque()
        with nogil:
            status = changes_open(&self.r, collection.e, collection.c, subject.c, at,
                                  start_position, MODE_NONBLOCK, &floor, &newest)
        if status == VEL_BUSY or status == VEL_E_MEMORY_LIMIT:
            before_commit_wait()
            with nogil:
                status = changes_open_reclaiming(&self.r, collection.e, collection.c, subject.c,
                                                 at, start_position, &floor, &newest)
        if status == VEL_NOT_FOUND:
            raise HistoryLostError(history_text(since, base, floor, newest), base + floor)
        if status:
            collection._check()
            raise_status(collection.e, status, NULL)
        self.opened = True

    def __dealloc__(self):
        buffer_free(&self.items)
        if self.opened:
            with nogil:
                changes_close(&self.r)

    @property
    def sequence(self):
        """The sequence number up to which the feed has been read."""
        return self.base + self.r.seq

    def __iter__(self):
        return self

    def __next__(self):
        """Return the next change already read. Thread-safe."""
        try:
            return self.ready.popleft()
        except IndexError:
            raise StopIteration from None

    def __length_hint__(self):
        """Count the changes that are read but not returned, including those not yet filtered."""
        return len(self.ready) + self.count

    def read(self):
        """Make changes available for iteration without waiting. Return False if there are none."""
        if self.reading:
            return len(self.ready) > 0
        self.reading = True
        try:
            while not self.ready:
                if not self.count and not self._read_more():
                    return False
                self._decode_all()
                if not self.ready:
                    PyErr_CheckSignals()
            return True
        finally:
            self.reading = False

    cdef bint _read_more(self) except -1:
        """Read the next changes into `items`. Return whether there were any."""
        cdef vel_error error
        cdef vel_status status
        self.collection._check()
        self.at = 0
        while self.skipped is not None and self.r.seq + 1 in self.skipped:
            changes_pass(&self.r)
        with nogil:
            status = changes_read(&self.r, &self.items, &self.count, &error)
        if self.count:  # deliver these before any error: the reader is already past them
            return True
        if status == VEL_NOT_FOUND:
            raise HistoryLostError(
                f"the change stream of collection {self.collection.name!r} fell too far behind: "
                f"the changes after sequence {self.sequence} are no longer retained",
                remedy=WATCH_AGAIN)
        if status:
            self.collection._check()
            raise_status(self.collection.e, status, &error)
        return False

    cdef int _decode_all(self) except -1:
        """Decode the changes that match the filter into `ready`. A filter error is raised only when
        no earlier change is pending.
        """
        if self.filter is not None:
            filter_resolve(&self.filter.f)
        try:
            while self.count:
                self._decode()
        except QueryError:
            if not self.ready:
                raise
        if not self.count and self.items.capacity > CHANGES_BUFFER_MAX:
            buffer_free(&self.items)
        return 0

    cdef int _decode(self) except -1:
        """Decode the next change into `ready` if it matches the filter. The position advances last,
        because any Python code called here may be interrupted.
        """
        cdef change_item *item = <change_item *>(self.items.data + self.at)
        cdef const uint8_t *record = self.items.data + self.at + sizeof(change_item)
        cdef vel_record r
        record_read(record, &r)
        if (self.skipped is None or item.seq not in self.skipped) and (
                self.filter is None or item.deletes
                or filter_decide(&self.filter.f, r.body, r.body_size)):
            id = PyUnicode_DecodeUTF8(<const char *>r.id, r.id_size, NULL)
            document = None
            if not item.deletes:
                document = document_new(self.collection._hold(), self.collection.c.names, record)
            change = (kind_of_change(item, &r), id, document, r.version, self.base + item.seq,
                      r.modified if self.stamped else item.position)
            if self.make is not None:
                change = self.make(*change)
            if change is not None:
                self.ready.append(change)
        self.at += sizeof(change_item) + vel_align8(item.size)
        self.count -= 1
        return 0

    def wait(self, uint64_t sequence, double seconds):
        """Block until changes may follow `sequence`, until `stop`, or for `seconds`.

        Return whether to read again. Writes to other collections do not end the wait.
        """
        cdef vel_status status
        cdef int64_t ns = <int64_t>(seconds * 1e9)
        self.collection._check()
        with nogil:
            status = changes_wait(&self.r, sequence - self.base, ns)
            gil_request()
        gil_acquired()
        if status == VEL_E_CLOSED:
            raise database_closed()
        return status != VEL_BUSY

    def weaken(self):
        """Let the history that this reader retains yield to compact() and to history_age."""
        changes_weaken(&self.r)

    def stop(self):
        """End the current and all future waits, and discard the pending changes."""
        changes_stop(&self.r)
        self.ready.clear()


def written_collections(Engine engine not None, uint64_t sequence):
    cdef vel_buffer numbers
    cdef uint64_t through = 0
    cdef size_t i
    memset(&numbers, 0, sizeof(numbers))
    engine._check()
    try:
        if watchers_list_written(engine.e, sequence, &through, &numbers):
            raise MemoryError()
        return through, [(<uint32_t *>numbers.data)[i] for i in range(numbers.size // 4)]
    finally:
        buffer_free(&numbers)


def wait_for_watched_write(Engine engine not None, uint64_t sequence, double seconds):
    cdef vel_status status
    cdef int64_t ns = <int64_t>(seconds * 1e9)
    engine._check()
    with nogil:
        status = watchers_wait_any(engine.e, sequence, ns)
        gil_request()
    gil_acquired()
    if status < 0:
        raise_status(engine.e, status, NULL)


@cython.final
cdef class HistoryPin:
    """Keeps every owner of a directory from compacting away the changes after a sequence number
    (log/pins.h). A new pin keeps all history. Thread-safe.
    """

    cdef bytes path             # None once closed
    cdef int pin
    cdef uint64_t generation    # fork_generation when it was opened

    def __cinit__(self, directory):
        self.pin = -1
        self.path = directory_bytes(directory)
        self._open()

    def __dealloc__(self):
        pin_close(self.pin)

    cdef void _open(self) noexcept:
        pin_close(self.pin)
        self.pin, self.generation = pin_open(self.path), fork_generation

    def move(self, uint64_t sequence):
        """Keep only the changes after `sequence`."""
        with cython.critical_section(self):
            if self.path is None:
                return
            if self.pin < 0 or self.generation != fork_generation:
                self._open()
            pin_move(self.pin, sequence)

    def close(self):
        """Release the pin. Idempotent."""
        with cython.critical_section(self):
            pin_close(self.pin)
            self.pin, self.path = -1, None


cdef str kind_of_change(const change_item *item, const vel_record *r):
    if item.deletes:
        return "expire" if r.expiry else "delete"
    return "insert" if r.version == 1 else "update"


cdef str WATCH_AGAIN = "Read the collection again, then start a new change stream"


cdef str history_text(uint64_t since, uint64_t base, uint64_t floor, uint64_t newest):
    if base and since and not base <= since <= base + newest:
        where = "before the start" if since < base else "beyond the end"
        at = base if since < base else base + newest
        return (f"since={since} is {where} of the log (sequence {at}): it came from another "
                "database, or from before a restore. In a cluster, the numbers of local and "
                f"eventual collections are valid only on the node that issued them. {WATCH_AGAIN}")
    if since > base + newest:
        return (f"since={since} is beyond the end of the log (sequence {newest}): it came from "
                f"another database, or from a write lost in a crash. {WATCH_AGAIN}")
    return (f"the changes after since={since} were removed by compaction (the lowest valid value "
            f"is {base + floor}). {WATCH_AGAIN}")
