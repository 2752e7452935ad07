# TransactionBase: a transaction's calls by id, on encoded documents. Included by engine.pyx.
#
# It is mixed into py/api/transaction.py's Transaction and keeps the same state, except that a
# buffered write is a Document with a record, which has a version but no times. Each method handles
# the common case, and otherwise calls the inherited one, which also raises most errors.

cdef extern from "db/rules.h" nogil:
    vel_status rules_try_validate(vel_engine *e, vel_collection *c, const uint8_t *body,
                                  size_t size, int mode, vel_buffer *out, vel_error *error)

cdef extern from "value/record.h" nogil:
    int64_t record_stamp(const uint8_t *r)

cdef extern from "value/value.h" nogil:
    vel_status body_merge(const uint8_t *base, size_t base_size, const uint8_t *changes,
                          size_t changes_size, vel_buffer *out)

cdef extern from "value/edit.h" nogil:
    vel_status body_edit(const uint8_t *base, size_t base_size, const uint8_t *edits,
                         size_t edits_size, vel_names *names, int64_t now, vel_buffer *out)

cdef extern from "Python.h":
    ctypedef struct constructible "PyTypeObject":
        object (*tp_new)(constructible *type, object args, PyObject *kwargs)

DEF DRAFT_BODY_AT = 1088       # bytes before the body of a draft: a record's header and its id
DEF DRAFT_STACK_BYTES = 8192
DEF COMMIT_STACK_WRITES = 16

cdef object UNSEEN = object()


def begin_transaction(type kind not None, db, Engine engine, dict handles not None):
    """Return a new transaction of a subclass of TransactionBase, or None unless `engine` is open
    and writable in this process. `handles` is the database's cache of collections.
    """
    if engine is None or engine._limits or engine_usable(engine.e):
        return None
    cdef TransactionBase t = (<constructible *>kind).tp_new(<constructible *>kind, (), NULL)
    t._db, t._engine, t._handles, t._ended = db, engine, handles, ""
    t._read, t._written, t._searched, t._ops = {}, {}, {}, []
    return t


cdef inline void draft_begin(vel_buffer *draft, uint8_t *stack) noexcept:
    """Begin a buffer to which a body is appended, and in which it becomes a record."""
    buffer_borrow(draft, stack, DRAFT_STACK_BYTES)
    draft.size = DRAFT_BODY_AT


cdef Document draft_document(CollectionBase c, object id, uint64_t version, vel_buffer *draft):
    cdef Py_ssize_t id_size
    cdef vel_record r
    memset(&r, 0, sizeof(r))
    r.id = <const uint8_t *>id_bytes(id, &id_size)
    r.id_size, r.body_size = <uint16_t>id_size, <uint32_t>(draft.size - DRAFT_BODY_AT)
    r.version = version
    cdef uint8_t *record = draft.data + draft.size - record_measure(&r)
    r.body_size = 0  # the body is already in position
    record_write(&r, record)
    return document_new(c._hold(), c.c.names, record)


cdef vel_status draft_validate(CollectionBase c, const vel_buffer *draft, int mode,
                               vel_buffer *converted) noexcept:
    """Return the status of rules_validate."""
    cdef vel_error error
    cdef const uint8_t *body = draft.data + DRAFT_BODY_AT
    cdef size_t size = draft.size - DRAFT_BODY_AT
    error.path[0] = error.what[0] = 0
    cdef vel_status status = rules_try_validate(c.e, c.c, body, size, mode, converted, &error)
    if status == VEL_BUSY:
        with nogil:
            status = rules_validate(c.e, c.c, body, size, mode, converted, &error)
            gil_request()
        gil_acquired()
    return status


cdef bint encodes(CollectionBase c, object fields, vel_buffer *out) except -1:
    """Append the body of `fields`. Return False if they are invalid or need conversion."""
    if body_try_encode(fields, c.c.names, out) < 0:
        try:
            reraise()
        except SchemaError:
            return False
    return True


cdef class TransactionBase:
    """The frequent methods of a Transaction on an embedded database."""

    cdef readonly object _db
    cdef public str _ended
    cdef readonly dict _read, _written, _searched
    cdef readonly list _ops
    cdef Engine _engine
    cdef dict _handles

    @cython.final
    cdef CollectionBase _collection(self, object name, object id):
        """Return the cached handle of a collection, or None if the call is not a common one."""
        if self._ended or type(name) is not str or type(id) is not str:
            return None
        handle = self._handles.get(name)
        if not isinstance(handle, CollectionBase):
            return None
        cdef CollectionBase c = <CollectionBase>handle
        if c._engine._limits or engine_usable(c.e) or collection_dropped(c.c):
            return None
        return c

    @cython.final
    cdef Document _visible(self, CollectionBase c, object name, object id):
        """Like Transaction._document."""
        written = self._written.get(name)
        if written is not None:
            document = (<dict>written).get(id, UNSEEN)
            if document is not UNSEEN:
                return document
        key = name, id
        document = self._read.get(key, UNSEEN)
        if document is UNSEEN:
            document = self._read[key] = c._read(id, None)
        return document

    @cython.final
    cdef int _buffer(self, str kind, CollectionBase c, object name, object id, Document document,
                     object ttl) except -1:
        self._ops.append((kind, c, id, document, ttl, None))
        written = self._written.get(name)
        if written is None:
            self._written[name] = {id: document}
        else:
            (<dict>written)[id] = document
        return 0

    @cython.final
    cdef object _write_draft(self, str kind, CollectionBase c, object name, object id,
                             Document old, vel_buffer *draft, int mode, object ttl):
        """Buffer a write and return its version, or None if the schema rejects it."""
        cdef uint8_t stack[DRAFT_STACK_BYTES]
        cdef vel_buffer converted
        cdef vel_status status
        cdef uint64_t version = 1
        if old is not None:
            version += old._metadata[3] if old._record == NULL else record_version(old._record)
        draft_begin(&converted, stack)
        try:
            status = draft_validate(c, draft, mode, &converted)
            if status < 0:
                return None
            if ttl is not None:
                expiry_of(ttl, 0)
            document = draft_document(c, id, version, &converted if status else draft)
        finally:
            buffer_free(&converted)
        self._buffer(kind, c, name, id, document, ttl)
        return version

    @cython.final
    cdef object _put(self, str kind, int require, object name, object id, object fields,
                     object ttl):
        """Return the new version, or None to decline."""
        cdef uint8_t stack[DRAFT_STACK_BYTES]
        cdef vel_buffer draft
        cdef CollectionBase c = self._collection(name, id)
        if c is None or type(fields) is not dict:
            return None
        cdef Document old = self._visible(c, name, id)
        if require == (REQUIRE_PRESENT if old is None else REQUIRE_ABSENT):
            return None
        draft_begin(&draft, stack)
        try:
            if not encodes(c, fields, &draft):
                return None
            return self._write_draft(kind, c, name, id, old, &draft, SCHEMA_FILL, ttl)
        finally:
            buffer_free(&draft)

    @cython.final
    cdef object _update(self, object name, object id, object fields, object ttl):
        """Return the new version, or None to decline."""
        cdef uint8_t changes_stack[BODY_STACK_BYTES]
        cdef uint8_t stack[DRAFT_STACK_BYTES]
        cdef vel_buffer changes, draft
        cdef vel_status status
        cdef const uint8_t *body
        cdef Document old
        cdef CollectionBase c = self._collection(name, id)
        if c is None or type(fields) is not dict:
            return None
        cdef bint operators = dict_has_operators(fields)
        buffer_borrow(&changes, changes_stack, sizeof(changes_stack))
        draft_begin(&draft, stack)
        try:
            # An invalid update must not add the document to the read set.
            if not (edits_encode(fields, c.c.names, &changes) if operators
                    else encodes(c, fields, &changes)):
                return None
            old = self._visible(c, name, id)
            if old is None or old._record == NULL or old._names != c.c.names:
                return None
            body = old._record + old._body_at
            if operators:
                status = body_edit(body, old._body_size, changes.data, changes.size, c.c.names,
                                   clock_wall_ns(), &draft)
            else:
                status = body_merge(body, old._body_size, changes.data, changes.size, &draft)
            if status:
                return None
            return self._write_draft("rewrite", c, name, id, old, &draft, SCHEMA_FULL, ttl)
        finally:
            buffer_free(&changes)
            buffer_free(&draft)

    @cython.final
    cdef bint _commit_encoded(self) except -1:
        """Like Transaction._commit. Return False to decline."""
        cdef vel_write writes[COMMIT_STACK_WRITES]
        cdef uint8_t bodies[DRAFT_STACK_BYTES]
        cdef CollectionBase c
        cdef Document document
        cdef vel_write *w
        if self._ended or self._engine._limits or engine_usable(self._engine.e):
            return False
        cdef _Batch batch = _Batch.__new__(_Batch, self._engine)
        buffer_borrow(&batch.writes, <uint8_t *>writes, sizeof(writes))
        buffer_borrow(&batch.bodies, bodies, sizeof(bodies))
        for handle, expected in self._searched.values():
            batch.add_op("unchanged", handle, None, None, None, expected)
        for (name, id), document in self._read.items():
            c = self._collection(name, id)
            if c is None or (document is not None and document._record == NULL):
                return False
            batch.ids.append(c)  # a concurrent drop removes it from the cache
            w = batch.add(c, id, WRITE_CHECK, REQUIRE_NONE, None, None)
            w.flags = WRITE_IF_STAMP
            w.expected_stamp = 0 if document is None else record_stamp(document._record)
        self._ended = "has already been committed"
        batch.add_ops(self._ops)
        batch.run()
        return True

    def __enter__(self):
        return super(TransactionBase, self).__enter__() if self._ended else self

    def __exit__(self, kind, error, trace):
        if kind is not None or not self._commit_encoded():
            super(TransactionBase, self).__exit__(kind, error, trace)

    def commit(self):
        if not self._commit_encoded():
            super(TransactionBase, self).commit()

    def get(self, collection, id, default=None):
        cdef Document document
        cdef CollectionBase c = self._collection(collection, id)
        if c is not None:
            document = self._visible(c, collection, id)
            if document is None:
                return default
            if document._record != NULL:
                if record_stamp(document._record):
                    return document
                return Document(id, document.to_dict())._as_version(document.version)
        return super(TransactionBase, self).get(collection, id, default)

    def insert(self, collection, id, fields=None, *, ttl=None):
        return (self._put("insert", REQUIRE_ABSENT, collection, id, fields, ttl)
                or super(TransactionBase, self).insert(collection, id, fields, ttl=ttl))

    def put(self, collection, id, fields=None, *, ttl=None):
        return (self._put("put", REQUIRE_NONE, collection, id, fields, ttl)
                or super(TransactionBase, self).put(collection, id, fields, ttl=ttl))

    def replace(self, collection, id, fields=None, *, ttl=None):
        return (self._put("replace", REQUIRE_PRESENT, collection, id, fields, ttl)
                or super(TransactionBase, self).replace(collection, id, fields, ttl=ttl))

    def update(self, collection, id, fields, *, ttl=None, array_filters=None):
        version = self._update(collection, id, fields, ttl) if array_filters is None else None
        return version or super(TransactionBase, self).update(collection, id, fields, ttl=ttl,
                                                              array_filters=array_filters)

    def delete(self, collection, id):
        cdef CollectionBase c = self._collection(collection, id)
        if c is None:
            return super(TransactionBase, self).delete(collection, id)
        if self._visible(c, collection, id) is None:
            return False
        self._buffer("delete", c, collection, id, None, None)
        return True
