# Conversion between documents and Arrow's layout: the rows of a stream, and nested columns.
# Included by engine.pyx.

from velocity._core.errors import DuplicateKeyError

cdef extern from "value/arrow.h" nogil:
    ctypedef struct ArrowSchema "struct ArrowSchema":
        int64_t n_children
        void (*release)(ArrowSchema *) noexcept nogil
    ctypedef struct ArrowArray "struct ArrowArray":
        int64_t length
        void (*release)(ArrowArray *) noexcept nogil
    ctypedef struct ArrowArrayStream "struct ArrowArrayStream":
        int (*get_schema)(ArrowArrayStream *, ArrowSchema *) noexcept nogil
        int (*get_next)(ArrowArrayStream *, ArrowArray *) noexcept nogil
        const char *(*get_last_error)(ArrowArrayStream *) noexcept nogil
        void (*release)(ArrowArrayStream *) noexcept nogil
    ctypedef struct arrow_plan:
        pass
    ctypedef struct arrow_options:
        const char *id_field
        bint keep_id
        const int64_t *east_us
        void *declined
    vel_status arrow_plan_new(const ArrowSchema *schema, const arrow_options *options,
                              vel_names *names, arrow_plan **out, vel_error *error)
    bint arrow_plan_set_encoded(arrow_plan *plan, uint32_t number)
    void arrow_plan_free(arrow_plan *plan)
    vel_status arrow_id(const arrow_plan *plan, const ArrowArray *array, int64_t row,
                        vel_buffer *out, vel_error *error)
    vel_status arrow_body(const arrow_plan *plan, const ArrowArray *array, int64_t row,
                          vel_buffer *out, vel_error *error)

cdef extern from "eval/key_table.h" nogil:
    ctypedef struct id_table "key_table":
        uint32_t count
    void key_table_free(id_table *t)
    vel_status key_table_add(id_table *t, const uint8_t *key, size_t size, uint32_t *number)

cdef extern from "db/stamp.h" nogil:
    enum: STAMP_STEP

cdef enum:
    ROWS_TOGETHER = 4096  # small enough for other writers to run between batches
    ROWS_BYTES = 4194304  # a batch ends with the row that exceeds this


@cython.final
cdef class _Rows:
    """A stream and its current batch.

    The producer's callbacks are called without the GIL: they may wait for threads that need it.

    Remembering all ids would take unbounded memory. So an id of an earlier slice is recognized by
    the commit timestamp of its document. Until an id exists, rows are inserted without that read.
    """

    cdef ArrowArrayStream stream
    cdef ArrowSchema schema
    cdef ArrowArray array
    cdef arrow_plan *plan
    cdef object new_id  # None if a column has the ids
    cdef bint replaces  # one of these ids has existed
    cdef list commits   # the first and last commit timestamp of each stored slice, in order
    cdef id_table seen  # the ids of the current slice

    cdef int open(self, object capsule) except -1:
        """Take over the stream, which the capsule would release with the GIL held."""
        cdef ArrowArrayStream *source = <ArrowArrayStream *>PyCapsule_GetPointer(
            capsule, "arrow_array_stream")
        cdef int failed
        if source.release == NULL:
            raise SchemaError("the Arrow stream has already been consumed")
        self.stream = source[0]
        source.release = NULL
        with nogil:
            failed = self.stream.get_schema(&self.stream, &self.schema)
        if failed:
            raise_stream(&self.stream)
        return 0

    cdef int give_back(self, object capsule) except -1:
        """Return the stream, of which no batch has been read, to its capsule."""
        (<ArrowArrayStream *>PyCapsule_GetPointer(capsule, "arrow_array_stream"))[0] = self.stream
        self.stream.release = NULL
        return 0

    cdef bint next(self) except -1:
        """Replace the batch by the next one; False at the end of the stream."""
        cdef int failed
        with nogil:
            self.release_array()
            failed = self.stream.get_next(&self.stream, &self.array)
        if failed:
            raise_stream(&self.stream)
        return self.array.release != NULL

    cdef size_t first_repeat(self, CollectionBase c, const vel_write *w, size_t count) except? 0:
        """Return the first write of a slice whose id is that of an earlier row, or `count`."""
        cdef size_t at, i
        cdef uint32_t number
        cdef vel_status status
        key_table_free(&self.seen)
        for at in range(0, count, READ_AT_ONCE):
            documents = replaced_by(c, w + at, min(count - at, <size_t>READ_AT_ONCE))
            for i in range(at, at + <size_t>len(documents)):
                if status := key_table_add(&self.seen, w[i].id, w[i].id_size, &number):
                    raise_status(NULL, status, NULL)
                if number < i or self.has_stored(documents[i - at]):
                    return i
        return count

    cdef bint has_stored(self, Document document) except -1:
        if document is None or not self.commits:
            return False
        cdef int64_t stamp = record_stamp(document._record), first, last
        if stamp < <int64_t>self.commits[0][0]:
            return False
        first, last = self.commits[bisect_left(self.commits, (stamp + 1,)) - 1]
        # Timestamps from before a rewind of the clock have another phase.
        return stamp <= last and (stamp - first) % STAMP_STEP == 0

    cdef int add_commit(self, CollectionBase c, const vel_write *w, size_t count) except -1:
        """Record a stored slice. Other threads may already have changed some of its documents."""
        cdef size_t low = 0
        cdef int64_t first = 0, last = 0
        while low < count and not (first := stamp_of_write(c, w + low)):
            low += 1
        while low < count and not (last := stamp_of_write(c, w + count - 1)):
            count -= 1
        if first and last:
            self.commits.insert(bisect_left(self.commits, (first, last)), (first, last))
        return 0

    cdef void release_array(self) noexcept nogil:
        if self.array.release != NULL:
            self.array.release(&self.array)
        self.array.release = NULL

    cdef void close(self) noexcept:
        with nogil:
            arrow_plan_free(self.plan)
            key_table_free(&self.seen)
            self.release_array()
            if self.schema.release != NULL:
                self.schema.release(&self.schema)
            if self.stream.release != NULL:
                self.stream.release(&self.stream)


cdef list replaced_by(CollectionBase c, const vel_write *w, size_t count):
    """Return the current document of each of up to READ_AT_ONCE writes, or None."""
    cdef vel_key keys[READ_AT_ONCE]
    cdef list documents = []
    cdef size_t i
    for i in range(count):
        keys[i].id, keys[i].id_size = w[i].id, w[i].id_size
    c._read_keys(NULL, keys, count, ADMIT_NONE, False, True, documents)
    return documents


cdef int64_t stamp_of_write(CollectionBase c, const vel_write *w) except -1:
    """Return the commit timestamp of an applied write, or 0 if its document has changed since."""
    cdef Document document = replaced_by(c, w, 1)[0]
    if document is None or document.version != w.version:
        return 0
    return record_stamp(document._record)


def encode_field(CollectionBase c, value):
    """Encode a value for a column of `put_rows`. Raises SchemaError."""
    cdef vel_buffer out
    c._check()
    memset(&out, 0, sizeof(out))
    try:
        value_encode(value, c.c.names, &out)
        return (<const char *>out.data)[:out.size]
    finally:
        buffer_free(&out)


def put_rows(CollectionBase c, ids, bint keep_id, east_us, object stream, encoded, on_decline=None):
    """Store each row of an Arrow stream capsule and return the number of rows.

    `ids` is the name of a column, or a function that generates an id. For `east_us`, see
    arrow_options. `encoded` has the numbers of the columns that hold results of encode_field.

    If the core declines columns, the stream stays in the capsule, and the result is that of
    `on_decline` for their numbers.
    """
    cdef _Rows rows = _Rows.__new__(_Rows)
    cdef vel_error error
    cdef vel_status status
    cdef arrow_options options
    cdef bytearray declined
    cdef int64_t count = 0, at = 0, east = 0 if east_us is None else east_us
    memset(&options, 0, sizeof(options))
    options.keep_id = keep_id
    options.east_us = NULL if east_us is None else &east
    if callable(ids):
        rows.new_id = ids
    else:
        id_field = ids.encode()
        options.id_field = id_field
        rows.commits = []
    try:
        rows.open(stream)
        if on_decline is not None:
            declined = bytearray(rows.schema.n_children)
            options.declined = <void *><char *>declined
        error.path[0] = error.what[0] = 0
        status = arrow_plan_new(&rows.schema, &options, c.c.names, &rows.plan, &error)
        if status == VEL_NOT_FOUND:
            rows.give_back(stream)
            return on_decline([number for number, flag in enumerate(declined) if flag])
        if status:
            raise_rows(c, status, &error)
        for number in encoded:
            if not arrow_plan_set_encoded(rows.plan, number):
                raise ValueError(f"column {number} is not a binary column")
        while rows.next():
            at = 0
            while at < rows.array.length:
                at = put_slice(c, rows, at, min(at + ROWS_TOGETHER, rows.array.length), count)
            count += rows.array.length
        return count
    except MemoryLimitError as refusal:
        if count or at:
            refusal.amend(effect="Earlier rows may have been stored")
        raise
    finally:
        rows.close()


cdef int check_id_column(CollectionBase c, _Batch batch, const vel_write *w, int64_t row) except -1:
    cdef const uint8_t *body = batch.bodies.data + <size_t>w.body
    if body_has_field(body, w.body_size, c.c.names, "_id"):
        given = body_decode(body, w.body_size, c.c.names)["_id"]
        if str(given) != (<const char *>w.id)[:w.id_size].decode():
            raise SchemaError(
                f"collection {c.name!r}: row {row}, the column '_id' must have the document's id, "
                f"got {given!r:.80}. Omit id_field and auto_id to use it, or drop or rename it")
    return 0


cdef int64_t put_slice(CollectionBase c, _Rows rows, int64_t at, int64_t end,
                       int64_t before) except -1:
    """Store the rows from `at` to `end`, or fewer if they are large. Return the next row to store.
    """
    cdef _Batch batch = _Batch.__new__(_Batch, c._engine)
    cdef vel_error error
    cdef vel_status status = VEL_OK
    cdef vel_write *w
    cdef size_t id_at, body_at, count, i
    cdef int64_t start = at
    cdef Py_ssize_t size
    cdef bint has_ids = rows.new_id is None
    cdef bint inserts = has_ids and not rows.replaces
    c._check()
    batch.expect(<size_t>(end - at))
    error.path[0] = error.what[0] = 0
    with nogil:
        while at < end and batch.bodies.size < ROWS_BYTES and not status:
            id_at = batch.bodies.size
            if has_ids:
                status = arrow_id(rows.plan, &rows.array, at, &batch.bodies, &error)
            body_at = batch.bodies.size
            if not status:
                status = arrow_body(rows.plan, &rows.array, at, &batch.bodies, &error)
            w = <vel_write *>(batch.writes.data + batch.writes.size)
            write_begin(w, c.c, c._name, 0, <const void *>id_at, body_at - id_at, WRITE_PUT,
                        REQUIRE_ABSENT if inserts else REQUIRE_NONE)
            w.body = <const uint8_t *>body_at
            w.body_size = <uint32_t>(batch.bodies.size - body_at)
            batch.writes.size += sizeof(vel_write)
            at += 1
    if status:
        raise_rows(c, status, &error, f"row {before + at}, ")
    w = <vel_write *>batch.writes.data
    count = batch.count()
    for i in range(count):
        if has_ids:
            w[i].id = batch.bodies.data + <size_t>w[i].id
        else:
            id = rows.new_id()
            batch.ids.append(id)
            w[i].id = <const uint8_t *>id_bytes(id, &size)
            w[i].id_size = <uint32_t>size
        if names_has_id(c.c.names):
            check_id_column(c, batch, w + i, before + start + <int64_t>i + 1)
        w[i].hash = engine_hash(c.e, w[i].id, w[i].id_size)
    if rows.replaces and (i := rows.first_repeat(c, w, count)) < count:
        id = (<const char *>w[i].id)[:w[i].id_size].decode()
        raise SchemaError(
            f"collection {c.name!r}: row {before + start + i + 1}, an earlier row has the same id "
            f"{id!r:.80}. Pass a unique column as id_field, or auto_id=True")
    try:
        batch.run()
    except DuplicateKeyError:
        if not inserts:
            raise
        rows.replaces = True
        return start
    if has_ids:
        rows.add_commit(c, w, count)
    return at


cdef int raise_rows(CollectionBase c, vel_status status, vel_error *error, str row="") except -1:
    if status == VEL_E_NOMEM:
        raise MemoryError()
    raise SchemaError(f"collection {c.name!r}: {row}{text_of(error.what)}")


cdef int raise_stream(ArrowArrayStream *s) except -1:
    cdef const char *why
    with nogil:
        why = s.get_last_error(s)
    reason = text_of(why) if why != NULL else "unknown error"
    raise SchemaError(f"cannot read the Arrow stream: {reason}")


cdef extern from "eval/nested_column.h" nogil:
    ctypedef struct nested_node:
        int kind
        size_t count
        vel_buffer valid, values, text
        int64_t east_us
        int scale
        const uint8_t *name
        uint32_t name_size
        nested_node *children
        uint32_t child_count
    vel_status nested_build(const vel_column *c, const vel_names *names, nested_node *root)
    void nested_close(nested_node *root)


def nested_column(ColumnData data not None):
    """Return the tree of a column as described in eval/nested_column.h, or None if it has none.

    A node is (kind, count, valid, values, text, east_us, scale, [(name, child), ...]).
    """
    cdef nested_node root
    cdef vel_column column
    cdef const vel_names *names = data.collection.c.names
    cdef vel_status status
    if data.met & ~COLUMN_NULL != COLUMN_OTHER:
        return None
    memset(&root, 0, sizeof(root))
    memset(&column, 0, sizeof(column))
    column.types, column.values, column.text = data.types.b, data.values.b, data.text.b
    try:
        with nogil:
            status = nested_build(&column, names, &root)
        if status == VEL_E_NOMEM or <int>status == VEL_E_STOPPED:
            raise_status(NULL, status, NULL)
        return None if status else take_node(&root)
    finally:
        nested_close(&root)


cdef tuple take_node(nested_node *n):
    cdef list children = []
    cdef nested_node *child
    cdef uint32_t i
    for i in range(n.child_count):
        child = &n.children[i]
        name = PyUnicode_DecodeUTF8(<const char *>child.name, child.name_size, NULL)
        children.append((name, take_node(child)))
    return (n.kind, n.count, take_buffer(&n.valid), take_buffer(&n.values), take_buffer(&n.text),
            n.east_us, n.scale, children)
