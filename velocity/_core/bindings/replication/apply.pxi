# Engines whose writes come from a replicated log. Included by engine.pyx.
#
# All nodes of a cluster must come to the same state. So the log says the time of each write, an
# entry removes what has expired, and each batch stores how far the log is applied.
#
# Eventual collections are written by each node. Others compare its stamps with theirs, so those of
# a steady engine never go back with the clock.

cdef extern from "base/base.h" nogil:
    void clock_set_fixed(int64_t ns)
    bint clock_is_fixed()

cdef extern from "write/plain_call.h" nogil:
    ctypedef struct vel_plain_call:
        int kind, require, flags
        const uint8_t *name
        const uint8_t *number
        const uint8_t *named_end
        const uint8_t *id
        const uint8_t *fields
        const uint8_t *end
    bint plain_call_read(const uint8_t *call, size_t size, vel_plain_call *out)


def set_fixed_time(int64_t ns):
    """The time is this, ns since 1970, for what this thread does; 0: the time of day again."""
    clock_set_fixed(ns)


@cython.final
cdef class Marker:
    """A document that every batch of an engine stores as well, while it is set. Only one thread may
    write then."""

    cdef Engine engine
    cdef CollectionBase collection
    cdef bytes id
    cdef vel_write write
    cdef vel_buffer body

    def __init__(self, CollectionBase collection, str id):
        self.engine, self.collection, self.id = collection._engine, collection, id.encode()
        write_begin(&self.write, collection.c,
                    engine_hash(collection.e, <const char *>self.id, len(self.id)),
                    <const char *>self.id, len(self.id), WRITE_PUT, REQUIRE_NONE)

    def __dealloc__(self):
        buffer_free(&self.body)

    def set(self, dict fields):
        """None: batches store only what is theirs."""
        self.collection.e.marker = NULL
        if fields is None:
            return
        self.body.size = 0
        document_encode(self.collection, None, fields, &self.body)
        self.write.body, self.write.body_size = self.body.data, <uint32_t>self.body.size
        self.collection.e.marker = &self.write


@cython.final
cdef class BatchApplier:
    """Executes calls of an entry that write one document each: the many that a log has.

    marker: says before each call how far the log is applied. methods: by their names. handles: the
    collections that are known, by name. read: gives the call of its bytes. failed: gives the reply
    for an exception, or raises it.
    """

    cdef Marker marker
    cdef dict methods, handles
    cdef object read, failed

    def __init__(self, Marker marker not None, dict methods not None, dict handles not None,
                 read, failed):
        self.marker, self.methods, self.handles = marker, methods, handles
        self.read, self.failed = read, failed

    def run(self, list calls not None, dict state not None, list replies not None):
        """Go on behind the calls that have replies, up to one that is something else. state: what
        the marker says, with the clock's time of the last call."""
        cdef int64_t clock = state["clock"]
        cdef Py_ssize_t at = len(replies), alone = 0  # calls before `alone` go one by one
        cdef Py_ssize_t count
        cdef _Batch batch
        try:
            while at < len(calls):
                batch = self._gather(calls, at, at + (1 if at < alone else APPLY_ATTACHED_MAX))
                count = max(<Py_ssize_t>batch.count(), 1)
                state["clock"], state["calls"] = clock + count, at + count
                self.marker.set(state)
                clock_set_fixed(clock + 1)
                if not batch.count() or not self._store(batch, clock + 1, replies):
                    if count > 1:
                        alone = at + count
                        continue
                    reply = self._call(self.read(calls[at]))
                    if reply is NotImplemented:
                        return
                    replies.append(reply)
                clock += count
                at += count
        finally:
            state["clock"] = clock
            self.marker.set(None)
            clock_set_fixed(0)

    cdef CollectionBase _find(self, name, number):
        """None: it is not known, or was dropped."""
        cdef CollectionBase found = self.handles.get(name)
        if found is None or found.c.id != number or collection_dropped(found.c):
            return None
        return found

    cdef _Batch _gather(self, list calls, Py_ssize_t first, Py_ssize_t end):
        """Calls in a row, as long as they are plain. Their fields become no Python objects."""
        cdef _Batch batch = _Batch.__new__(_Batch, self.marker.engine)
        cdef vel_plain_call plain
        cdef vel_write *w
        cdef CollectionBase collection = None
        cdef const uint8_t *named = NULL  # where the call before has its name and number
        cdef size_t named_size = 0
        cdef vel_names *any_names = self.marker.collection.c.names  # strings and ints have none
        cdef bytes call
        cdef Py_ssize_t at
        for at in range(first, min(end, len(calls))):
            call = calls[at]
            if not plain_call_read(call, len(call), &plain):
                break
            if (<size_t>(plain.named_end - plain.name) != named_size
                    or memcmp(plain.name, named, named_size)):
                named, named_size = plain.name, <size_t>(plain.named_end - plain.name)
                collection = self._find(value_decode(plain.name, plain.number, any_names),
                                        value_decode(plain.number, plain.named_end, any_names))
            if collection is None:
                break
            try:
                w = batch.add_inline(collection, value_decode(plain.id, plain.fields, any_names),
                                     plain.kind, plain.require, plain.fields, plain.end)
            except SchemaError:
                break
            if w == NULL:
                break
            w.flags = plain.flags
            if batch.bodies.size > APPLY_ATTACHED_BYTES // 2:
                break
        return batch

    cdef bint _store(self, _Batch batch, int64_t now, list replies) except -1:
        """Apply calls as if each came alone, and add their versions to the replies. False: one is
        refused, and nothing has changed."""
        cdef vel_write *w = <vel_write *>batch.writes.data
        cdef vel_outcome outcome
        cdef vel_error error
        cdef size_t i
        if batch.engine._limits or batch.apply(now, APPLY_SEQUENTIAL, &outcome, &error):
            return False
        for i in range(batch.count()):
            replies.append(w[i].version)
            if batch.engine.e.calls != NULL:
                calls_add_write(batch.engine.e.calls, calls_kind(&w[i], False), now, False)
        return True

    cdef object _call(self, dict call):
        """The reply of the collection's method. NotImplemented: it is another call."""
        method, named = self.methods.get(call["method"]), call.get("collection")
        args, kwargs = call.get("args"), call.get("kwargs")
        if method is None or type(named) is not list or type(args) is not list:
            return NotImplemented
        collection = self._find(named[0], named[1])
        if collection is None or (call["method"] == "update" and not is_merge(<list>args, kwargs)):
            return NotImplemented
        try:
            return method(collection, *args, **(kwargs or {}))
        except Exception as error:
            return self.failed(error)


cdef bint is_merge(list args, kwargs) except -1:
    """Whether an update only merges fields: others may ask Python for the time, or for ids."""
    return (len(args) > 1 and type(args[1]) is dict and not has_operators(args[1])
            and not (kwargs and "array_filters" in kwargs))


def has_expired(Engine engine):
    """Whether documents are there that an entry should remove."""
    return bool(engine_is_due_now(engine.e))


def remove_expired(Engine engine):
    """Remove what has expired at the time that the clock shows."""
    engine._reap()
