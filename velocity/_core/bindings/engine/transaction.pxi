# TransactionBase: a transaction's frequent calls, on encoded documents. Included by engine.pyx.
#
# It is mixed into py/api/transactions/transaction.py's Transaction. Each method handles the common
# case, and otherwise calls the inherited one, which also raises most errors. A buffered write is a
# Document with a record, which has a version but no times.
#
# Creating the dicts of Transaction costs as much as a write. So the reads and writes are kept as a
# list of steps, until there are many or an inherited method uses the dicts.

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
DEF TRANSACTION_STEPS_MAX = 32  # steps are searched linearly

cdef object UNSEEN = object()


def begin_transaction(type kind not None, db, Engine engine, dict handles not None):
    """Return a new transaction of a subclass of TransactionBase, or None unless `engine` is open
    and writable in this process. `handles` is the database's cache of collections.
    """
    if engine is None or engine._limits or engine_usable(engine.e):
        return None
    cdef TransactionBase t = (<constructible *>kind).tp_new(<constructible *>kind, (), NULL)
    t._db, t._engine, t._handles, t._ended = db, engine, handles, ""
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


cdef object read_document(CollectionBase c, object id):
    """Like `c.get(id)` on a usable handle, but with one lookup for documents of some kilobytes."""
    cdef uint8_t record[DRAFT_STACK_BYTES]
    cdef Py_ssize_t id_size
    cdef size_t size
    cdef const uint8_t *bytes = <const uint8_t *>id_bytes(id, &id_size)
    cdef vel_status status
    if c.e.calls != NULL:
        return c._read(id, None)
    status = engine_read(c.e, c.c, engine_hash(c.e, bytes, id_size), bytes, id_size, record,
                         sizeof(record), &size)
    if status == VEL_NOT_FOUND and not collection_dropped(c.c):
        return None
    return c._read(id, None) if status else document_new(c._hold(), c.c.names, record)


cdef bint encodes(CollectionBase c, object fields, vel_buffer *out) except -1:
    """Append the body of `fields`. Return False if they are invalid or need conversion."""
    if body_try_encode(fields, c.c.names, out) < 0:
        try:
            reraise()
        except SchemaError:
            return False
    return True


cdef bint is_plain_result(JobBase job, object result) except -1:
    """Whether the result of a job is valid without conversion, or is not stored."""
    cdef uint8_t stack[BODY_STACK_BYTES]
    cdef vel_buffer body
    if result is None or not job._keep:
        return True
    buffer_borrow(&body, stack, sizeof(stack))
    try:
        return encodes(job._state.jobs, {"result": result}, &body)
    finally:
        buffer_free(&body)


@cython.final
@cython.no_gc
@cython.freelist(8)
cdef class _Step:
    """A transaction's first read of a document, or a write. `document` is the result."""

    cdef str kind  # of the write, as in Backend.apply; None for a read
    cdef CollectionBase collection
    cdef str name, id
    cdef Document document
    cdef object ttl
    cdef _Step next


cdef int enter_step(tuple tables, _Step step) except -1:
    read, written, _, ops = tables
    if step.kind is None:
        (<dict>read)[step.name, step.id] = step.document
    else:
        (<list>ops).append((step.kind, step.collection, step.id, step.document, step.ttl, None))
        (<dict>written).setdefault(step.name, {})[step.id] = step.document
    return 0


cdef class TransactionBase:
    """The frequent methods of a Transaction on an embedded database."""

    cdef readonly object _db
    cdef public str _ended
    cdef public dict _completed
    cdef Engine _engine
    cdef dict _handles
    cdef _Step _first, _last
    cdef uint32_t _step_count
    cdef tuple _tables  # (_read, _written, _searched, _ops), which replace the steps; or None
    cdef vel_growth _growth

    def _check_growth(self):
        check_entry(&self._growth)

    @property
    def _read(self):
        return self._tabulate()[0]

    @property
    def _written(self):
        return self._tabulate()[1]

    @property
    def _searched(self):
        return self._tabulate()[2]

    @property
    def _ops(self):
        return self._tabulate()[3]

    @cython.final
    cdef tuple _tabulate(self):
        """Return the tables, after moving the steps into them."""
        cdef _Step step
        with cython.critical_section(self):
            if self._tables is None:
                self._tables = {}, {}, {}, []
            step, self._first, self._last = self._first, None, None
            while step is not None:
                enter_step(self._tables, step)
                step = step.next
            return self._tables

    @cython.final
    cdef int _add(self, str kind, CollectionBase c, object name, object id, Document document,
                  object ttl) except -1:
        cdef _Step step = _Step.__new__(_Step)
        step.kind, step.collection, step.name, step.id = kind, c, <str>name, <str>id
        step.document, step.ttl = document, ttl
        if self._tables is not None:
            check_entry(&self._growth)
        with cython.critical_section(self):
            if self._tables is not None or self._step_count == TRANSACTION_STEPS_MAX:
                return enter_step(self._tabulate(), step)
            if self._last is None:
                self._first = step
            else:
                self._last.next = step
            self._last = step
            self._step_count += 1
        return 0

    @cython.final
    cdef CollectionBase _collection(self, object name, object id):
        """Return the cached handle of a collection, or None if the call is not a common one."""
        if self._ended or type(name) is not str or type(id) is not str:
            return None
        handle = self._handles.get(name)
        if not isinstance(handle, CollectionBase):
            return None
        cdef CollectionBase c = <CollectionBase>handle
        if c._engine._limits or engine_usable(c.e) or c._is_gone():
            return None
        return c

    @cython.final
    cdef Document _visible(self, CollectionBase c, object name, object id):
        """Like Transaction._document."""
        cdef _Step step
        document = UNSEEN
        with cython.critical_section(self):
            if self._tables is not None:
                written = (<dict>self._tables[1]).get(name)
                if written is not None:
                    document = (<dict>written).get(id, UNSEEN)
                if document is UNSEEN:
                    document = (<dict>self._tables[0]).get((name, id), UNSEEN)
            step = self._first
            while step is not None:
                if step.id == <str>id and step.name == <str>name:
                    document = step.document
                step = step.next
        if document is UNSEEN:
            document = read_document(c, id)
            self._add(None, c, name, id, document, None)
        return document

    @cython.final
    cdef object _write_draft(self, str kind, CollectionBase c, object name, object id,
                             Document old, vel_buffer *draft, int mode, object ttl):
        """Buffer a write and return its version, or None if the schema rejects it."""
        cdef uint8_t stack[DRAFT_STACK_BYTES]
        cdef vel_buffer converted
        cdef vel_status status
        cdef vel_error error
        cdef uint64_t version = 1
        if old is not None:
            version += old._metadata[3] if old._record == NULL else record_version(old._record)
        draft_begin(&converted, stack)
        try:
            status = validate_body(c, draft.data + DRAFT_BODY_AT, draft.size - DRAFT_BODY_AT, mode,
                                   &converted, &error)
            if status < 0:
                return None
            if ttl is not None:
                expiry_of(ttl, 0)
            document = draft_document(c, id, version, &converted if status else draft)
        finally:
            buffer_free(&converted)
        self._add(kind, c, name, id, document, ttl)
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
            check_encoded(c, id, fields)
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
        if c is None or type(fields) is not dict or dict_has_paths(fields):
            return None
        cdef bint operators = dict_has_operators(fields)
        if operators:
            check_update_paths(c, fields)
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
        """Like Transaction._commit, for the steps. Return False to decline."""
        cdef vel_write writes[TRANSACTION_STEPS_MAX]
        cdef uint8_t bodies[DRAFT_STACK_BYTES]
        cdef _Step first, step
        cdef JobBase job
        cdef vel_write *w
        with cython.critical_section(self):
            if self._ended or self._tables is not None:
                return False
            first = step = self._first  # keeps the collections alive
        if self._engine._limits or engine_usable(self._engine.e):
            return False
        if self._completed is not None:
            for each in self._completed:
                if not isinstance(each, JobBase):  # a proxy of a job
                    return False
        cdef _Batch batch = _Batch.__new__(_Batch, self._engine)
        buffer_borrow(&batch.writes, <uint8_t *>writes, sizeof(writes))
        buffer_borrow(&batch.bodies, bodies, sizeof(bodies))
        while step is not None:
            if step.collection._is_gone():
                return False
            if step.kind is None:
                w = batch.add(step.collection, step.id, WRITE_CHECK, REQUIRE_NONE, None, None)
                w.flags = WRITE_IF_STAMP
                if step.document is not None:
                    w.expected_stamp = record_stamp(step.document._record)
            step = step.next
        self._ended = "has already been committed"
        step = first
        while step is not None:
            if step.kind is not None:
                check_write(self._db)
                batch.add_op(step.kind, step.collection, step.id, step.document, step.ttl, None)
            step = step.next
        try:
            if self._completed is not None:
                check_write(self._db)
                for job, result in self._completed.items():
                    fields = JobBase._result_fields(job, result)
                    batch.add_job(job._state.jobs, job.id, WRITE_DONE, fields, job._token,
                                  job._keep)
            batch.run()
        except BaseException as error:
            if isinstance(error, (SchemaError, UniqueError, MemoryLimitError, StorageError)):
                for result in (self._completed or {}).values():
                    if result is not None:  # the inherited commit can drop it
                        self._ended = ""
                        return False
            self._commit_failed(error)
            raise
        if self._completed is not None:
            for job in self._completed:
                JobBase._ended(job, True)
        return True

    @cython.final
    cdef object _find_equal(self, object name, object filter):
        """Like `find_one`, in a collection that has been searched. Return UNSEEN to decline."""
        cdef CollectionBase c = self._collection(name, "")
        if c is None or not is_equality(filter) or not filter:
            return UNSEEN
        cdef tuple tables = self._tabulate()
        written, searches = (<dict>tables[1]).get(name, ()), (<dict>tables[2]).get(name)
        if searches is None or searches.handle is not c:
            return UNSEEN
        if written and type(written) is not DocumentTable:
            return UNSEEN
        if checked_filter(<QueryBase?>c, filter, None, None, None) is not filter:
            return UNSEEN  # the schema has converted an operand
        filter = (<dict>filter).copy()
        document = c.find_one(filter)
        if document is not None and document.id in written:
            return UNSEEN
        if document is None and written:
            document = (<DocumentTable>written).first_equal(filter, UNSEEN)
            if document is UNSEEN:
                return UNSEEN
            if document is not None:
                document = TransactionBase.get(self, name, document.id)
        searches.add_first(filter, len(written), document)
        return document

    def __enter__(self):
        if self._ended:
            return super(TransactionBase, self).__enter__()
        open_block(self)
        return self

    def __exit__(self, kind, error, trace):
        close_block(self)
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

    @cython.embedsignature(False)
    def find_one(self, collection, filter=None, *misplaced, sort=None, fields=None, timeout=None):
        ("find_one($self, collection, filter=None, *, sort=None, fields=None, timeout=None)"
         "\n--\n\n")
        if misplaced:
            raise misplaced_arguments()
        if sort is None and fields is None and timeout is None:
            if (document := self._find_equal(collection, filter)) is not UNSEEN:
                return document
        return super(TransactionBase, self).find_one(collection, filter, sort=sort, fields=fields,
                                                     timeout=timeout)

    def add(self, collection, fields, *, ttl=None):
        if type(fields) is dict and "_id" not in <dict>fields:
            id = self._new_id()
            self.insert(collection, id, fields, ttl=ttl)
            return id
        return super(TransactionBase, self).add(collection, fields, ttl=ttl)

    def insert(self, collection, id, fields=None, *, ttl=None):
        return (self._put("insert", REQUIRE_ABSENT, collection, id, fields, ttl)
                or super(TransactionBase, self).insert(collection, id, fields, ttl=ttl))

    def put(self, collection, id, fields=None, *, ttl=None):
        return (self._put("put", REQUIRE_NONE, collection, id, fields, ttl)
                or super(TransactionBase, self).put(collection, id, fields, ttl=ttl))

    def replace(self, collection, id, fields=None, *, ttl=None):
        return (self._put("replace", REQUIRE_PRESENT, collection, id, fields, ttl)
                or super(TransactionBase, self).replace(collection, id, fields, ttl=ttl))

    def update(self, collection, id, fields, *, upsert=False, ttl=None, array_filters=None):
        version = self._update(collection, id, fields, ttl) if array_filters is None else None
        return version or super(TransactionBase, self).update(
            collection, id, fields, upsert=upsert, ttl=ttl, array_filters=array_filters)

    def done(self, job, result=None):
        if (self._ended or not isinstance(job, JobBase) or not (<JobBase>job).is_in(self._handles)
                or not is_plain_result(job, result)):
            return super(TransactionBase, self).done(job, result)
        if self._completed is None:
            self._completed = {}
        (<JobBase>job)._is_enlisted, self._completed[job] = True, result

    def delete(self, collection, id):
        cdef CollectionBase c = self._collection(collection, id)
        if c is None:
            return super(TransactionBase, self).delete(collection, id)
        if self._visible(c, collection, id) is None:
            return False
        self._add("delete", c, collection, id, None, None)
        return True


cdef extern from "<stdio.h>" nogil:
    int snprintf(char *out, size_t size, const char *format, ...)


def document_states(documents):
    cdef char head[48]
    cdef int size
    cdef list parts = []
    for document in documents:
        id = <str?>document.id
        size = snprintf(head, sizeof(head), "%lld %zd ", <long long>document._stamp, len(id))
        parts.append(head[:size])
        parts.append(id_encoded(id))
    return b"".join(parts)
