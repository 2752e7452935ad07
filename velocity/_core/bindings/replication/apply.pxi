# Deterministic engines, which apply a replicated log. Included by engine.pyx.
#
# All nodes of a cluster must reach the same state. The log therefore fixes the time of each write,
# expired documents are removed by log entries, and each batch stores the applied position.
#
# Every node writes eventual collections. Other nodes compare its timestamps with their own, so with
# `monotonic_stamps` they never rewind with the clock.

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
    """Fix this thread's clock at `ns` since the Unix epoch. 0 restores the wall clock."""
    clock_set_fixed(ns)


@cython.final
cdef class Marker:
    """The applied-position marker: while it is set, every batch of the engine also stores this
    document, and only one thread may write.
    """

    cdef Engine engine
    cdef CollectionBase collection
    cdef bytes id
    cdef vel_write write
    cdef vel_buffer body

    def __init__(self, CollectionBase collection, str id):
        self.engine, self.collection, self.id = collection._engine, collection, id.encode()
        write_begin(&self.write, collection.c, NULL,
                    engine_hash(collection.e, <const char *>self.id, len(self.id)),
                    <const char *>self.id, len(self.id), WRITE_PUT, REQUIRE_NONE)

    def __dealloc__(self):
        buffer_free(&self.body)

    def set(self, dict fields):
        """Set the marker's fields, or clear it with None."""
        self.collection.e.marker = NULL
        if fields is None:
            return
        self.body.size = 0
        document_encode(self.collection, None, fields, &self.body)
        self.write.body, self.write.body_size = self.body.data, <uint32_t>self.body.size
        self.collection.e.marker = &self.write


@cython.final
cdef class BatchApplier:
    """Applies the single-document writes of a log entry, which are most of a log.

    Args:
        marker: Set to the applied position before each call.
        methods: Collection methods by name.
        handles: Open collections by name.
        read: Decodes a call.
        failed: Returns the reply for an exception, or raises it.
    """

    cdef Marker marker
    cdef dict methods, handles
    cdef object read, failed

    def __init__(self, Marker marker not None, dict methods not None, dict handles not None,
                 read, failed):
        self.marker, self.methods, self.handles = marker, methods, handles
        self.read, self.failed = read, failed

    def run(self, list calls not None, dict state not None, list replies not None):
        """Apply calls from the first without a reply up to the first of another kind.

        `state` holds the marker's fields, including the clock of the last call.
        """
        cdef int64_t clock = state["clock"]
        # Calls before `unbatched_end` are applied singly.
        cdef Py_ssize_t at = len(replies), unbatched_end = 0
        cdef Py_ssize_t count
        cdef _Batch batch
        try:
            while at < len(calls):
                batch = self._next_batch(calls, at,
                                         at + (1 if at < unbatched_end else APPLY_ATTACHED_MAX))
                count = max(<Py_ssize_t>batch.count(), 1)
                state["clock"], state["calls"] = clock + count, at + count
                self.marker.set(state)
                clock_set_fixed(clock + 1)
                if not batch.count() or not self._store(batch, clock + 1, replies):
                    if count > 1:
                        unbatched_end = at + count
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
        """Return the collection, or None if it is not open, or was dropped or renamed."""
        cdef CollectionBase found = self.handles.get(name)
        if found is None or found._number != number or found._is_gone():
            return None
        return found

    cdef _Batch _next_batch(self, list calls, Py_ssize_t first, Py_ssize_t end):
        """Batch consecutive plain calls, without decoding their fields into Python objects."""
        cdef _Batch batch = _Batch.__new__(_Batch, self.marker.engine)
        cdef vel_plain_call plain
        cdef vel_write *w
        cdef CollectionBase collection = None
        cdef const uint8_t *named = NULL  # collection name and number of the previous call
        cdef size_t named_size = 0
        cdef vel_names *any_names = self.marker.collection.c.names  # unused for strings and ints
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
        """Apply the calls as if one at a time, and append their versions to the replies. If one is
        rejected, change nothing and return False.
        """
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
        """Call the collection's method and return the reply, or NotImplemented for other calls."""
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
    """Return whether an update only merges fields. Others may need the time or ids from Python."""
    return (len(args) > 1 and type(args[1]) is dict and not has_operators(args[1])
            and not (kwargs and "array_filters" in kwargs))
