# Conversion between documents and Arrow's layout: the rows of a stream, and nested columns.
# Included by engine.pyx.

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
    bint key_table_find(const id_table *t, const uint8_t *key, size_t size, uint32_t *number)
    vel_status key_table_add(id_table *t, const uint8_t *key, size_t size, uint32_t *number)

cdef enum:
    IDS_REMEMBERED = 1000000  # limits the memory for finding a repeated id
    ROWS_TOGETHER = 4096  # small enough for other writers to run between batches
    ROWS_BYTES = 4194304  # a batch ends with the row that exceeds this


@cython.final
cdef class _Rows:
    """A stream and its current batch.

    The producer's callbacks are called without the GIL: they may wait for threads that need it.
    """

    cdef ArrowArrayStream stream
    cdef ArrowSchema schema
    cdef ArrowArray array
    cdef arrow_plan *plan
    cdef object new_id     # None if a column has the ids
    cdef object on_repeat  # None once it has been called
    cdef id_table seen     # hashes of ids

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

    cdef int check_repeat(self, const vel_write *w, int64_t row) except -1:
        cdef uint64_t hash = xxh3_64(w.id, w.id_size, 0)
        cdef uint32_t count = self.seen.count, number = count
        cdef vel_status status
        if count == IDS_REMEMBERED:
            if not key_table_find(&self.seen, <const uint8_t *>&hash, sizeof(hash), &number):
                return 0
        elif status := key_table_add(&self.seen, <const uint8_t *>&hash, sizeof(hash), &number):
            raise_status(NULL, status, NULL)
        if number < count:
            report, self.on_repeat = self.on_repeat, None
            report((<const char *>w.id)[:w.id_size].decode(), number + 1, row)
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


def put_rows(CollectionBase c, ids, bint keep_id, east_us, on_repeat, object stream, encoded,
             on_decline=None):
    """Store each row of an Arrow stream capsule and return the number of rows.

    `ids` is the name of a column, or a function that generates an id. `on_repeat` is called with
    the first repeated id and its two row numbers, before the second is stored. For `east_us`,
    see arrow_options. `encoded` has the numbers of the columns that hold results of encode_field.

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
        rows.on_repeat = on_repeat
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


cdef int64_t put_slice(CollectionBase c, _Rows rows, int64_t at, int64_t end,
                       int64_t before) except -1:
    """Store the rows from `at` to `end`, or fewer if they are large. Return the next row."""
    cdef _Batch batch = _Batch.__new__(_Batch, c._engine)
    cdef vel_error error
    cdef vel_status status = VEL_OK
    cdef vel_write *w
    cdef size_t id_at, body_at, i
    cdef int64_t first = before + at + 1
    cdef Py_ssize_t size
    cdef bint has_ids = rows.new_id is None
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
                        REQUIRE_NONE)
            w.body = <const uint8_t *>body_at
            w.body_size = <uint32_t>(batch.bodies.size - body_at)
            batch.writes.size += sizeof(vel_write)
            at += 1
    if status:
        raise_rows(c, status, &error, f"row {before + at}, ")
    w = <vel_write *>batch.writes.data
    for i in range(batch.writes.size // sizeof(vel_write)):
        if has_ids:
            w[i].id = batch.bodies.data + <size_t>w[i].id
        else:
            id = rows.new_id()
            batch.ids.append(id)
            w[i].id = <const uint8_t *>id_bytes(id, &size)
            w[i].id_size = <uint32_t>size
        if rows.on_repeat is not None:
            rows.check_repeat(&w[i], first + <int64_t>i)
        w[i].hash = engine_hash(c.e, w[i].id, w[i].id_size)
    batch.run()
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
