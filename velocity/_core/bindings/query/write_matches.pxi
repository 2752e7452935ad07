# Writes by filter and upserts in the core. Included by engine.pyx.
#
# The matches are found without a lock, and written in one batch on the condition that the
# collection has not been written since. The methods here do that once, for a few matches of a
# cached plan. py/embedded/filtered_writes.py does everything else, and reports all errors.

DEF FEW_MATCHES = 100          # the limits of a search that keeps its documents
DEF FEW_ENTRIES = 512
DEF FEW_BYTES = 1048576
DEF KNOWN_BYTES = 33554432     # of records that a batch may keep, or a quarter of the cache
DEF KNOWN_BYTES_MAX = 1073741824  # their offsets must fit in 32 bits

cdef extern from "db/write.h" nogil:
    enum: REQUIRE_KNOWN

cdef extern from "write/batch_plan.h" nogil:
    enum: APPLY_BUDGETED
    uint64_t plan_memory(uint64_t old_size, uint64_t new_size)

cdef extern from "value/edit.h" nogil:
    vel_status body_edit(const uint8_t *base, size_t base_size, const uint8_t *edits,
                         size_t edits_size, vel_names *names, int64_t now, vel_buffer *out)
    void edits_enable_on_insert(uint8_t *edits, size_t size)
    bint edits_can_be_sent(const uint8_t *edits, size_t size)

cdef extern from "db/engine.h" nogil:
    """
    #define engine_has_cold(e) (atomic_get_relaxed(&(e)->has_cold) != 0)
    """
    bint engine_has_cold(const vel_engine *e)

from velocity._core.errors import DuplicateKeyError, MemoryLimitError
from velocity._core.limits cimport limits_check

# Nothing was written. The general path retries, or determines the error to report.
cdef tuple NOT_WRITTEN = (ConflictError, DuplicateKeyError, EditDeclinedError, IndexGone,
                          MemoryLimitError, SchemaError, UniqueError)


cdef int encode_update(CollectionBase c, object update, vel_buffer *out) except -1:
    """Encode an update. Return the kind of its write, or 0 if the core does not cover it."""
    changes = simple_changes(update)
    if changes is None:
        return WRITE_EDIT if edits_encode(update, c.c.names, out) else 0
    try:
        body_encode(changes, c.c.names, out)
    except SchemaError:
        return 0
    return WRITE_MERGE


cdef bint encode_inserted(CollectionBase c, dict fields, object update, int64_t now,
                          vel_buffer *out) except -1:
    """Encode the document that an upsert builds from some fields. False: it is not covered."""
    cdef vel_buffer parts
    cdef uint8_t stack[BODY_STACK_BYTES]
    cdef size_t split
    changes = simple_changes(update)
    buffer_borrow(&parts, stack, sizeof(stack))
    try:
        if changes is not None:
            body_encode({**fields, **changes}, c.c.names, out)
            return True
        body_encode(fields, c.c.names, &parts)
        split = parts.size
        if not edits_encode(update, c.c.names, &parts):
            return False
        edits_enable_on_insert(parts.data + split, parts.size - split)
        return not body_edit(parts.data, split, parts.data + split, parts.size - split, c.c.names,
                             now, out)
    except SchemaError:
        return False
    finally:
        buffer_free(&parts)


cdef dict plain_equalities(dict filter):
    """Return a copy of a filter that only compares top-level fields with scalars, or None."""
    for name, value in filter.items():
        if (is_special(name) and name != "_id") or "." in <str>name:
            return None
        if type(value) not in (str, int, float, bool):
            return None
    return filter.copy()


cdef int add_unwritten(_Batch batch, CollectionBase c, uint64_t point) except -1:
    batch.add(c, None, WRITE_UNCHANGED, REQUIRE_UNWRITTEN, None,
              None).expected_stamp = <int64_t>point
    return 0


@cython.final
cdef class _MatchBatch:
    """A batch that applies one update to many documents, or deletes them."""

    cdef CollectionBase collection
    cdef _Batch batch   # a condition, then the writes, which usually share one body
    cdef int kind
    cdef object resolver  # with one, each write has a body of its own (resolved_updates.pxi)

    cdef bint open(self, CollectionBase c, object filter, object update, object array_filters,
                   uint64_t point) except -1:
        """`update` is None to delete. Return False if the core does not cover it."""
        self.collection, self.batch = c, _Batch.__new__(_Batch, c._engine)
        add_unwritten(self.batch, c, point)
        if update is None:
            self.kind = WRITE_DELETE
        elif array_filters is None:
            self.kind = encode_update(c, update, &self.batch.bodies)
        if not self.kind:
            self.resolver = resolver_of(c, update, filter, array_filters)
            self.kind = 0 if self.resolver is None else WRITE_EDIT
        return self.kind

    cdef int add(self, const void *id, size_t id_size, int64_t stamp, bint required,
                 size_t body_at=0) except -1:
        """Add a match. Unless it is `required`, it is skipped if it has expired."""
        cdef CollectionBase c = self.collection
        self.batch.expect(1)
        cdef vel_write *w = <vel_write *>self.batch.writes.data + self.batch.count()
        write_begin(w, c.c, c._name, engine_hash(c.e, id, id_size), id, id_size, self.kind,
                    REQUIRE_PRESENT if required else REQUIRE_PRESENT_OR_SKIP)
        w.flags, w.expected_stamp = WRITE_KEEP_EXPIRY | WRITE_IF_STAMP, stamp
        w.body = <const uint8_t *>body_at
        self.batch._end(w)
        return 0

    cdef int add_resolved(self, list documents, bint required) except -1:
        """Add matches whose updates the resolver computes. Raises EditDeclinedError."""
        cdef Document document
        cdef const char *bytes
        cdef Py_ssize_t size
        cdef size_t at
        if (updates := self.resolver(documents)) is None:
            raise EditDeclinedError
        for document, update in zip(documents, updates):
            at = self.batch.bodies.size
            if not edits_encode(update, self.collection.c.names, &self.batch.bodies):
                raise EditDeclinedError
            self.batch.ids.append(id := document.id)
            bytes = id_bytes(id, &size)
            self.add(bytes, size, record_stamp(document._record), required, at)
            hold_bodies(self.batch)
        return 0

    cdef Py_ssize_t run(self) except -1:
        """Apply the batch, and return the number of documents written."""
        cdef size_t i, count = self.batch.run(APPLY_BUDGETED)
        cdef const vel_write *w = <vel_write *>self.batch.writes.data
        cdef Py_ssize_t written = 0
        for i in range(1, count):
            written += w[i].existed
        return written


cdef int hold_bodies(_Batch batch) except -1:
    """Stop a batch whose bodies alone exceed the budget. A condition and one write never do."""
    return check_held(batch.bodies.size) if batch.count() > 2 else 0


cdef vel_status read_known(vel_engine *e, vel_write *w, size_t count, vel_buffer *records,
                           vel_error *error) noexcept nogil:
    """Read the records that writes of one collection replace, up to a limit, so that the batch
    need not read them from the disk under the commit lock.
    """
    cdef index_read reads[ROUND]
    cdef uint64_t point = collection_changes(w.collection)
    cdef size_t most = max(<size_t>KNOWN_BYTES, <size_t>e.options.cache_size // 4)
    cdef size_t i, step, until, done = 0
    cdef vel_status status = VEL_OK
    most = min(most, <size_t>KNOWN_BYTES_MAX)
    while not status and done < count and records.size < most:
        if limits_fit(records.size, records.size):  # the batch checks what it reads itself
            break
        until = min(most, records.size + QUERY_STEP_BYTES)
        step = min(count - done, <size_t>ROUND)
        for i in range(step):
            reads[i].hash = w[done + i].hash
        status = <vel_status>limits_check()
        if not status:
            status = engine_read_hashes_within(e, w.collection, NULL, reads, &step, until,
                                               MODE_BLOCKING, False, records, error)
        if not status:
            for i in range(step):
                if reads[i].count == 1:  # otherwise the batch reads it
                    w[done + i].expected_size = <uint32_t>reads[i].at + 1
            done += step
    for i in range(done):  # only now has the buffer stopped moving
        if w[i].expected_size and record_has_id(records.data + w[i].expected_size - 1, w[i].id,
                                                w[i].id_size):
            w[i].expected = records.data + w[i].expected_size - 1
            w[i].expected_version, w[i].require = point, REQUIRE_KNOWN
    return status


cdef int add_current(_MatchBatch matches, dict stamps, bint required) except -1:
    """Read the documents a few at a time, and add them with their resolved updates."""
    cdef list ids = list(stamps), some, documents
    cdef Py_ssize_t at = 0
    while at < len(ids):
        some, documents = read_ids(matches.collection, ids, at), []
        for id, document in zip(ids[at:at + len(some)], some):
            if document is not None and record_stamp((<Document>document)._record) == stamps[id]:
                documents.append(document)
            elif document is not None or required:
                raise_unmet(matches.collection.name, id, UNMET_UNCHANGED)
        matches.add_resolved(documents, required)
        at += len(some)
    return 0


def write_ids(CollectionBase c not None, filter, update, array_filters, dict stamps not None,
              uint64_t point, bint required):
    cdef _MatchBatch matches = _MatchBatch.__new__(_MatchBatch)
    cdef vel_buffer records
    cdef vel_error error
    cdef vel_status status = VEL_OK
    cdef vel_write *first
    cdef const char *bytes
    cdef Py_ssize_t size, count = len(stamps)
    c._check(True)
    if not matches.open(c, filter, update, array_filters, point):
        raise EditDeclinedError
    matches.batch.expect(count)
    if matches.resolver is None:
        for id, stamp in stamps.items():
            bytes = id_bytes(id, &size)
            matches.add(bytes, size, stamp, required)
    else:
        add_current(matches, stamps, required)
    count = matches.batch.count() - 1
    first = <vel_write *>matches.batch.writes.data + 1
    memset(&records, 0, sizeof(records))
    try:
        if count and engine_has_cold(c.e):
            with nogil:
                status = engine_enter(c.e)
                if not status:
                    status = read_known(c.e, first, count, &records, &error)
                    engine_leave(c.e)
        if status:
            c._check()
            raise_status(c.e, status, &error)
        check_limits()
        return matches.run()
    finally:
        buffer_free(&records)


def write_computed(CollectionBase c not None, ops):
    cdef _Batch batch = _Batch.__new__(_Batch, c._engine)
    for kind, collection, id, fields, ttl, expected in ops:
        batch.add_op(kind, collection, id, fields, ttl, expected)
        hold_bodies(batch)
    return batch.commit(APPLY_BUDGETED)


def match_memory():
    return plan_memory(0, 0)


def update_memory(CollectionBase c not None, Document document not None, change):
    cdef vel_record r
    cdef vel_buffer body
    cdef uint8_t stack[BODY_STACK_BYTES]
    cdef bytes code
    record_read(document._record, &r)
    buffer_borrow(&body, stack, sizeof(stack))
    try:
        if type(change) is not EditProgram:
            document_encode(c, document.id, change, &body)
        else:
            code = (<EditProgram>change).code
            if body_edit(r.body, r.body_size, code, len(code), c.c.names, clock_wall_ns(), &body):
                raise EditDeclinedError
        return plan_memory(r.size, r.size - r.body_size + body.size)
    finally:
        buffer_free(&body)


def add_stamps(dict stamps not None, list documents not None):
    cdef Document document
    for document in documents:
        stamps[document.id] = record_stamp(document._record)
        offer_gil_at(len(stamps))


cdef inline bint can_write_few(QueryBase c) noexcept:
    return not (c._engine._limits or c._waiting is not None or c.e.options.deterministic)


cdef bint find_few(QueryBase c, object filter, uint64_t limit, bound_query *a) except -1:
    """Find the matches in a.q.records. Return False unless a cached plan does so in a few steps."""
    cdef vel_query *q = &a.q
    cdef vel_error error
    cdef vel_status status
    cdef _Shape cached = c._cached_plan(filter, None, UINT64_MAX, &a.shape, &a.bound)
    if cached is None or not cached.plan.source_count:
        return False
    c._check_nowait(True)
    if (alive := cached.prepare(c, <dict>filter, 0, limit, a)) is None:
        return True
    if q.filter != NULL and q.filter.needs_python:
        return False
    q.e, q.c = c.e, c.c
    if query_open(q):
        raise MemoryError()
    while not q.done:
        if q.found > FEW_MATCHES or q.keys_examined > FEW_ENTRIES or q.records.size > FEW_BYTES:
            return False
        status = query_step(q, MODE_ATTACHED, &error)
        if status == VEL_BUSY:
            with nogil:
                status = engine_enter(q.e)
                if not status:
                    status = query_step(q, MODE_BLOCKING, &error)
                    engine_leave(q.e)
                gil_request()
            gil_acquired()
        if status == VEL_MISMATCH:
            return False
        if status:
            c._raise_query(status, &error)
    return True


cpdef Py_ssize_t write_few(QueryBase c, object filter, object update, object array_filters,
                           object limit, bint upsert=False) except -2:
    cdef bound_query a
    cdef _MatchBatch matches
    cdef const uint8_t *record
    cdef size_t at = 0
    cdef uint64_t point = collection_changes(c.c)
    if not can_write_few(c):
        return -1
    if limit is not None and (type(limit) is not int or not 0 < limit < COUNT_MAX):
        return -1
    bound_query_open(&a)
    try:
        if not find_few(c, filter, UINT64_MAX if limit is None else limit, &a):
            return -1
        matches = _MatchBatch.__new__(_MatchBatch)
        if not matches.open(c, filter, update, array_filters, point):
            return -1
        if not a.q.records.size:
            if upsert:
                inserts = matches.resolver is None
                return 1 if inserts and insert_missing(c, filter, update, point) is not None else -1
            return 0 if is_unchanged(c, point) else -1
        if matches.resolver is not None:
            matches.add_resolved(c._found(&a.q), True)
            return matches.run()
        while at < a.q.records.size:
            record = a.q.records.data + at
            matches.add(record_id(record), record_id_size(record), record_stamp(record), True)
            at += (record_size(record) + 7) & ~7
        return matches.run()
    except NOT_WRITTEN:
        return -1
    finally:
        bound_query_close(&a)


cdef object insert_missing(QueryBase c, dict filter, object update, uint64_t point):
    """Insert and return the document of an upsert that had no match at `point`. Return None to fall
    back.
    """
    cdef _Batch batch = _Batch.__new__(_Batch, c._engine)
    cdef vel_write *w
    cdef vel_outcome outcome
    cdef vel_error error
    cdef vel_status status
    cdef int64_t now = clock_wall_ns()
    cdef dict fields = plain_equalities(filter)
    if fields is None:
        return None
    w = batch._begin(c, fields.pop("_id") if "_id" in fields else c._new_id(), WRITE_PUT,
                     REQUIRE_ABSENT)
    if not encode_inserted(c, fields, update, now, &batch.bodies):
        return None
    batch._end(w)
    add_unwritten(batch, c, point)
    status = batch.apply(now, APPLY_WANT_CURRENT, &outcome, &error)
    try:
        if status == VEL_OK:
            return document_new(c._hold(), c.c.names, outcome.current.data)
        if status == VEL_MISMATCH or status == VEL_BUSY:
            return None
        raise_status(c.e, status, &error)
    finally:
        buffer_free(&outcome.current)


cdef object insert_if_none(QueryBase c, object filter, object update):
    """Search with a cached plan, and call insert_missing if nothing matches."""
    cdef bound_query a
    cdef uint64_t point = collection_changes(c.c)
    if not can_write_few(c):
        return None
    bound_query_open(&a)
    try:
        if not find_few(c, filter, 1, &a) or a.q.records.size:
            return None
        return insert_missing(c, filter, update, point)
    except NOT_WRITTEN:
        return None
    finally:
        bound_query_close(&a)


cdef object take_cached(QueryBase c, object filter, object sort):
    """Like `_claim_cached`, but delete the document."""
    cdef _Shape cached
    cdef bound_query a
    cdef vel_buffer nothing
    memset(&nothing, 0, sizeof(nothing))
    bound_query_open(&a)
    try:
        cached = c._cached_plan(filter, sort, 1, &a.shape, &a.bound, True)
        if cached is None or not cached.is_plain:
            return None
        alive = cached.prepare(c, <dict>filter, 0, 1, &a)
        if alive is None or (a.q.filter != NULL and a.q.filter.needs_python):
            return None
        if c._waiting is not None:
            a.q.entry_limit = min(a.q.entry_limit, <uint64_t>INLINE_ENTRIES)
        return c._claim_first(&a.q, &nothing, clock_wall_ns(), False, None, WRITE_DELETE)
    except (IndexGone, SchemaError):
        return None  # the general path reports the error
    finally:
        bound_query_close(&a)


cdef inline bint is_ordinary_call(CollectionBase c, object consistency) except -1:
    """Whether a write needs no check of its level and no statistics."""
    check_write(c)
    return consistency is None and c.e.calls == NULL


cdef class MatchWriter(QueryBase):
    """The writes by filter of an embedded collection. Each falls back to that of Collection."""

    def update_where(self, filter, fields, *, limit=None, upsert=False, array_filters=None,
                     batch_size=None, consistency=None, timeout=None):
        cdef Py_ssize_t count
        if (timeout is None and batch_size is None and is_ordinary_call(self, consistency)
                and not has_moved(self)):
            fields = without_unset(fields)
            check_filtered_write(filter, fields)
            filter = checked_filter(self, filter, None, None, fields)
            count = write_few(self, filter, fields, array_filters, limit, upsert)
            if count >= 0:
                return count
        general = self._moved.update_where if has_moved(self) else self._general_update_where
        return general(filter, fields, limit=limit, upsert=upsert, array_filters=array_filters,
                       batch_size=batch_size, consistency=consistency, timeout=timeout)

    def delete_where(self, filter, *, limit=None, batch_size=None, consistency=None, timeout=None):
        cdef Py_ssize_t count
        if (timeout is None and batch_size is None and is_ordinary_call(self, consistency)
                and not has_moved(self)):
            check_filtered_write(filter)
            filter = checked_filter(self, filter, None, None, None)
            count = write_few(self, filter, None, None, limit)
            if count >= 0:
                return count
        general = self._moved.delete_where if has_moved(self) else self._general_delete_where
        return general(filter, limit=limit, batch_size=batch_size, consistency=consistency,
                       timeout=timeout)

    @cython.embedsignature(False)
    def find_one_and_delete(self, filter, *misplaced, sort=None, fields=None, consistency=None,
                            timeout=None):
        ("find_one_and_delete($self, filter, *, sort=None, fields=None, consistency=None, "
         "timeout=None)\n--\n\n")
        if misplaced:
            raise misplaced_arguments()
        if (timeout is None and fields is None and is_ordinary_call(self, consistency)
                and not has_moved(self)):
            check_filtered_write(filter)
            filter = checked_filter(self, filter, sort, None, None)
            if (document := take_cached(self, filter, sort)) is not None:
                return document
        return self._general_find_one_and_delete(filter, sort=sort, fields=fields,
                                                 consistency=consistency, timeout=timeout)

    def _claim(self, filter, update, sort, upsert, return_new, ttl=None, array_filters=None):
        if upsert and sort is None and ttl is None and array_filters is None:
            if (document := insert_if_none(self, filter, update)) is not None:
                return document if return_new else None
        return self._general_claim(filter, update, sort, upsert, return_new, ttl, array_filters)

    def _edit_program(self, update, Document document=None, filter=None, array_filters=None):
        program = edit_program(self, update) if array_filters is None else None
        if program is not None or document is None:
            return program
        resolver = resolver_of(self, update, filter, array_filters)
        updates = None if resolver is None else resolver([document])
        return None if updates is None else edit_program(self, updates[0])

    def _apply_operators(self, id, update, ttl, array_filters):
        document = self._read(id, None)
        if document is not None and (ttl is None or is_valid_ttl(ttl)):
            if (program := self._edit_program(update, document, None, array_filters)) is not None:
                try:
                    if (written := self._rewrite(document, program, ttl)) is not None:
                        return written.version
                except NOT_WRITTEN:
                    pass
        return self._general_apply_operators(id, update, ttl, array_filters)

    def _upsert(self, id, fields, *, ttl=None, array_filters=None, consistency=None):
        cdef vel_write w
        cdef vel_outcome outcome
        cdef vel_error error
        cdef vel_status status
        cdef vel_buffer body
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef int64_t now = clock_wall_ns()
        check_write(self)
        check_update_paths(self, fields)
        buffer_borrow(&body, stack, sizeof(stack))
        try:
            if (array_filters is None and consistency is None
                    and type(fields) is dict and not dict_has_paths(fields)):
                self._check_nowait(True)
                self._begin(&w, id, WRITE_PUT, REQUIRE_ABSENT)
                status = engine_has(self.e, self.c, w.hash, w.id, w.id_size)
                if status == VEL_OK:
                    try:
                        return self.update(id, fields, ttl=ttl)
                    except NotFoundError:
                        pass
                elif encode_inserted(self, {}, fields, now, &body):
                    w.body, w.body_size = body.data, <uint32_t>body.size
                    w.expiry = 0 if ttl is None else expiry_of(ttl, now)
                    memset(&outcome, 0, sizeof(outcome))
                    error.path[0] = error.what[0] = 0
                    status = self._apply_one(&w, now, 0, &outcome, &error)
                    if status == VEL_OK:
                        return w.version
                    if status == VEL_E_SCHEMA:
                        raise_invalid_document(&w, &error)
                    if status != VEL_MISMATCH:
                        raise_status(self.e, status, &error)
        finally:
            buffer_free(&body)
        return self._general_upsert(id, fields, ttl=ttl, array_filters=array_filters,
                                    consistency=consistency)
