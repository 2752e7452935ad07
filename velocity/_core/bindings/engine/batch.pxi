# Batches of operations. Included by engine.pyx.

cdef extern from "db/write.h" nogil:
    enum:
        REQUIRE_PRESENT_OR_SKIP, REQUIRE_UNWRITTEN

cdef extern from "write/batch_plan.h" nogil:
    enum: APPLY_FITTED
    ctypedef struct write_plan:
        pass

cdef extern from "queue/events.h" nogil:
    enum:
        WRITE_DONE, WRITE_ENQUEUE, UNMET_LEASE
    vel_status jobs_commit(vel_engine *e, vel_write *writes, size_t count, int64_t now, int flags,
                           vel_outcome *outcome, vel_error *error)

cdef extern from "value/record.h" nogil:
    uint32_t record_measure(vel_record *r)
    void record_write(const vel_record *r, uint8_t *to)

cdef extern from "value/value_inline.h" nogil:
    bint body_from_inline(const uint8_t *value, const uint8_t *end, const vel_names *names,
                          vel_buffer *out)

# --- batches ----------------------------------------------------------------------------------

DEF IDS_FREED_AT_ONCE = 4096
DEF FREED_ATTACHED_MAX = 16 << 20  # bytes, which the kernel unmaps in a few milliseconds

# Operations that expect a timestamp, but are skipped if the document no longer exists.
cdef dict IF_PRESENT = {
    f"{kind}_if_present": kind for kind in ("update", "edit", "rewrite", "replace", "delete")
}


cdef inline void free_batch_buffer(vel_buffer *buffer) noexcept:
    if buffer.size <= FREED_ATTACHED_MAX:
        buffer_free(buffer)
    else:
        with nogil:
            buffer_free(buffer)


@cython.final
cdef class _Batch:
    """Writes to be applied atomically. Bodies are encoded back to back; the pointers to them are
    set at commit.
    """

    cdef Engine engine
    cdef vel_buffer writes, bodies  # vel_write; bodies (`body` is an offset until commit)
    cdef list ids                   # keeps the id bytes, and any other objects, alive
    cdef uint64_t seq               # sequence number of the frame, once applied
    cdef bint is_inline             # an operation is of an inline handle

    def __cinit__(self, Engine engine):
        self.engine = engine
        self.ids = []

    def __dealloc__(self):
        free_batch_buffer(&self.writes)
        free_batch_buffer(&self.bodies)
        while self.ids is not None and len(self.ids) > IDS_FREED_AT_ONCE:
            del self.ids[len(self.ids) - IDS_FREED_AT_ONCE:]
            offer_gil()

    cdef inline int expect(self, size_t count) except -1:
        """Reserve capacity for `count` operations."""
        check_fit(self.writes.size + self.bodies.size, count * sizeof(vel_write))
        if buffer_reserve(&self.writes, count * sizeof(vel_write)):
            raise MemoryError()
        return 0

    cdef vel_write *add(self, CollectionBase c, object id, int kind, int require, object fields,
                        object ttl) except NULL:
        cdef vel_write *w = self._begin(c, id, kind, require)
        if kind == WRITE_PUT or kind == WRITE_MERGE or kind >= WRITE_DONE:
            self._add_fields(c, id, fields)
        elif kind == WRITE_EDIT:
            self._add_bytes(<const uint8_t *><const char *>fields, len(fields))
        if ttl is not None:
            w.expiry = expiry_of(ttl, 0)   # relative to the commit time
        return self._end(w)

    cdef inline int _add_fields(self, CollectionBase c, object id, object fields) except -1:
        cdef Document d
        if type(fields) is Document:
            d = <Document>fields
            if d._record != NULL and d._fields == NULL and d._names == c.c.names:
                return self._add_bytes(d._record + d._body_at, d._body_size)
        return document_encode(c, id, fields, &self.bodies)

    cdef int _add_bytes(self, const uint8_t *body, size_t size) except -1:
        if buffer_reserve(&self.bodies, size):
            raise MemoryError()
        memcpy(self.bodies.data + self.bodies.size, body, size)
        self.bodies.size += size
        return 0

    cdef vel_write *add_inline(self, CollectionBase c, object id, int kind, int require,
                               const uint8_t *fields, const uint8_t *end) except? NULL:
        """Add a write whose fields have inline names. NULL if body_from_inline rejects them."""
        cdef vel_write *w = self._begin(c, id, kind, require)
        return self._end(w) if body_from_inline(fields, end, c.c.names, &self.bodies) else NULL

    cdef inline vel_write *_begin(self, CollectionBase c, object id, int kind,
                                  int require) except NULL:
        """Start an operation. Its body, if any, is the data appended to `bodies` next."""
        cdef vel_write *w
        cdef Py_ssize_t size = 0
        cdef const char *bytes = NULL
        offer_gil_at(self.count())
        if c.e != self.engine.e:
            raise SchemaError(f"collection {c.name!r} belongs to another database")
        if c._waiting is not None:
            self.is_inline = True
        if kind != WRITE_UNCHANGED:
            bytes = id_bytes(id, &size)
            self.ids.append(id)
        self.expect(1)
        w = <vel_write *>(self.writes.data + self.writes.size)
        write_begin(w, c.c, c._name, engine_hash(self.engine.e, bytes, size) if size else 0, bytes,
                    size, kind, require)
        w.body = <const uint8_t *>self.bodies.size
        return w

    cdef inline vel_write *_end(self, vel_write *w) noexcept:
        """Finish an operation. Only now is it counted: errors identify an item by that count."""
        w.body_size = <uint32_t>(self.bodies.size - <size_t>w.body)
        self.writes.size += sizeof(vel_write)
        return w

    cdef vel_write *make_record(self, vel_write *w, uint64_t version, int64_t created,
                                int64_t expiry, int64_t modified=0) except NULL:
        """Convert the last operation, a put, into a record with another database's metadata.
        Without `modified`, it gets the batch's commit timestamp.
        """
        cdef size_t at = <size_t>w.body, size
        cdef vel_record r
        memset(&r, 0, sizeof(r))
        r.version, r.created, r.expiry = version, created, expiry
        r.modified = modified or r.created + 1   # else a distinct placeholder of the same size
        r.id, r.id_size, r.body_size = w.id, <uint16_t>w.id_size, w.body_size
        size = record_measure(&r)
        if buffer_reserve(&self.bodies, size):
            raise MemoryError()
        memmove(self.bodies.data + at + size - r.body_size, self.bodies.data + at, r.body_size)
        r.body_size = 0   # the body is already in position
        record_write(&r, self.bodies.data + at)
        self.bodies.size = at + size
        w.body_size = <uint32_t>size
        w.kind, w.flags = WRITE_RECORD, 0 if modified else WRITE_NEW_STAMP
        return w

    cdef int add_records(self, CollectionBase c, records) except -1:
        """Add a write for each item of `records_of`. An expired one deletes its document."""
        cdef int64_t now = clock_wall_ns()
        for id, fields, version, created, modified, expires in records:
            if 0 < expires <= now:
                self.add(c, id, WRITE_DELETE, REQUIRE_NONE, None, None)
            else:
                self.make_record(self.add(c, id, WRITE_PUT, REQUIRE_NONE, fields, None), version,
                                 created, expires, modified)
        return 0

    cdef int add_op(self, object kind, CollectionBase c, object id, object fields, object ttl,
                    object expected) except -1:
        cdef vel_write *w
        if kind == "unchanged" or kind == "unwritten":
            w = self.add(c, None, WRITE_UNCHANGED, REQUIRE_NONE, None, None)
            if kind == "unwritten":  # ignores expiry and eviction
                w.require = REQUIRE_UNWRITTEN
            w.expected_stamp = expected
            return 0
        if kind == "put":
            w = self.add(c, id, WRITE_PUT, REQUIRE_NONE, fields, ttl)
        elif kind == "insert":
            w = self.add(c, id, WRITE_PUT, REQUIRE_ABSENT, fields, ttl)
        elif kind == "replace" or kind == "rewrite":
            w = self.add(c, id, WRITE_PUT, REQUIRE_PRESENT, fields, ttl)
            if kind == "rewrite":
                w.flags = WRITE_KEEP_EXPIRY | WRITE_NO_DEFAULTS
        elif kind == "restore":
            w = self.add(c, id, WRITE_PUT, REQUIRE_NONE, fields, None)
            w.expiry = -<int64_t>ttl   # negative: an absolute time
        elif kind == "merge":
            w = self.add(c, id, WRITE_PUT, REQUIRE_NONE, fields, None)
            self.make_record(w, ttl[0], ttl[1], ttl[2])
        elif kind == "update":
            w = self.add(c, id, WRITE_MERGE, REQUIRE_PRESENT, fields, ttl)
            w.flags = WRITE_KEEP_EXPIRY
        elif kind == "edit" and type(fields) is EditProgram and (<EditProgram>fields).of.c == c.c:
            w = self.add(c, id, WRITE_EDIT, REQUIRE_PRESENT, (<EditProgram>fields).code, ttl)
            w.flags = WRITE_KEEP_EXPIRY
        elif kind == "delete":
            w = self.add(c, id, WRITE_DELETE, REQUIRE_NONE, None, None)
        elif kind == "check":
            w = self.add(c, id, WRITE_CHECK, REQUIRE_NONE, None, None)
        elif kind == "done" or kind == "enqueue":
            first, second = ttl
            return self.add_job(c, id, WRITE_DONE if kind == "done" else WRITE_ENQUEUE, fields,
                                first, second)
        elif kind in IF_PRESENT and expected:
            self.add_op(IF_PRESENT[kind], c, id, fields, ttl, expected)
            (<vel_write *>self.writes.data)[self.count() - 1].require = REQUIRE_PRESENT_OR_SKIP
            return 0
        else:
            raise SchemaError(f"unknown operation kind {kind!r}")
        if expected is not None:
            w.flags |= WRITE_IF_STAMP
            w.expected_stamp = expected
        return 0

    cdef int add_job(self, CollectionBase c, object id, int kind, object fields, int64_t first,
                     int64_t second) except -1:
        cdef vel_write *w = self.add(c, id, kind, REQUIRE_NONE, fields, None)
        w.expected_stamp, w.expected_version = first, second
        return 0

    cdef int add_ops(self, ops) except -1:
        for kind, collection, id, fields, ttl, expected in ops:
            self.add_op(kind, collection, id, fields, ttl, expected)
        return 0

    cdef inline size_t count(self) noexcept:
        return self.writes.size // sizeof(vel_write)

    cdef vel_status apply(self, int64_t now, int flags, vel_outcome *outcome,
                          vel_error *error) noexcept:
        """Apply the batch. Requires: it is not empty and has not been applied."""
        cdef size_t count = self.count(), i
        cdef vel_write *w = <vel_write *>self.writes.data
        cdef vel_status status = VEL_BUSY
        cdef vel_engine *e = self.engine.e
        memset(outcome, 0, sizeof(vel_outcome))
        error.path[0] = error.what[0] = 0
        for i in range(count):
            w[i].body = self.bodies.data + <size_t>w[i].body
            if w[i].expiry:
                w[i].expiry = w[i].expiry + now if w[i].expiry > 0 else -w[i].expiry
        yield_gil()
        if (count <= APPLY_ATTACHED_MAX and self.bodies.size <= APPLY_ATTACHED_BYTES
                and not waits_for_sync(e)):
            status = jobs_commit(e, w, count, now, APPLY_ATTACHED | flags, outcome, error)
        if status == VEL_BUSY and not self.is_inline and not declines_commit_wait:
            with nogil:
                status = apply_waiting(e, w, count, now, flags, outcome, error)
                gil_request()
            gil_acquired()
        after_write(status)
        self.seq = outcome.seq
        return status

    cdef size_t run(self, int flags=0) except? 0:
        """Apply the batch and return the number of operations."""
        cdef size_t count = self.count(), i = 0
        cdef vel_write *w = <vel_write *>self.writes.data
        cdef vel_outcome outcome
        cdef vel_error error
        cdef int64_t now = clock_wall_ns()
        cdef vel_engine *e = self.engine.e
        while i < count and (w[i].kind == WRITE_CHECK or w[i].kind == WRITE_UNCHANGED):
            i += 1
        self.engine._check(i < count)
        if not count:
            return 0
        check_fit(0, count * sizeof(write_plan))
        cdef vel_status status = self.apply(now, flags | APPLY_FITTED, &outcome, &error)
        if status == VEL_BUSY:
            raise WouldBlock()
        if e.calls != NULL:
            calls_add_write(e.calls, CALL_BATCH, now, True)
        if status == VEL_MISMATCH:
            raise_mismatch(&w[outcome.failed], outcome.unmet)
        if status == VEL_E_SCHEMA:
            raise_invalid_document(&w[outcome.failed], &error)
        if status:
            self.engine._check()
            raise_status(e, status, &error)
        return count

    cdef list commit(self, int flags=0):
        """Apply the batch. Return each operation's version; for a delete, 1 if it existed."""
        cdef size_t count = self.run(flags), i
        cdef vel_write *w = <vel_write *>self.writes.data
        return [w[i].existed if w[i].kind == WRITE_DELETE
                else w[i].version if w[i].kind != WRITE_CHECK else 0
                for i in range(count)]


cdef int raise_mismatch(vel_write *w, int unmet) except -1:
    """Raise the exception for a write's unmet precondition."""
    id = PyUnicode_DecodeUTF8(<const char *>w.id, w.id_size, NULL) if w.id_size else None
    if unmet == UNMET_DROPPED:
        raise_gone(w.collection, w.name)
    return raise_unmet(text_of(w.name), id, unmet)


cdef int raise_gone(vel_collection *c, const char *name) except -1:
    """Raise the exception for a handle whose collection no longer has its name."""
    how = "renamed" if strcmp(collection_name(c), name) else "migrated"
    raise collection_dropped_error(text_of(name), "dropped" if collection_dropped(c) else how)


cpdef int raise_unmet(str name, object id, int unmet) except -1:
    """Raise the exception for an unmet precondition on document `id` of collection `name`."""
    if unmet == UNMET_PRESENT:
        raise document_exists(name, id)
    if unmet == UNMET_ABSENT:
        raise document_not_found(name, id)
    if unmet == UNMET_DROPPED:
        raise collection_dropped_error(name)
    if unmet == UNMET_EDIT:
        raise EditDeclinedError
    if unmet == UNMET_LEASE:
        raise lease_lost(name, id)
    part = "" if unmet == UNMET_UNCHANGED else f"document {id!r} of "
    raise ConflictError(f"{part}collection {name!r} was modified concurrently",
                        remedy="Retry the transaction")


cdef int raise_invalid_document(vel_write *w, vel_error *error) except -1:
    """Raise SchemaError for a document that violates its collection's schema."""
    name = text_of(collection_name(w.collection))
    id = PyUnicode_DecodeUTF8(<const char *>w.id, w.id_size, NULL)
    undeclared, *declared = text_of(error.path).split("\n")  # see schema_fit
    raise SchemaError(f"collection {name!r}, document {id!r}: {text_of(error.what)}",
                      suggestions=similar(undeclared, declared) if declared else ())
