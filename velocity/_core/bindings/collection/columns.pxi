# Columns: the values of all documents at given paths, in buffers that back arrays without a Python
# object per value. Included by engine.pyx.

from cpython.buffer cimport PyBuffer_FillInfo
from cpython.bytes cimport PyBytes_FromStringAndSize

from velocity._core.errors import QueryError

cdef extern from "eval/column.h" nogil:
    enum:
        COLUMN_NULL, COLUMN_BOOL, COLUMN_INT, COLUMN_FLOAT, COLUMN_STRING, COLUMN_BYTES
        COLUMN_TIME, COLUMN_OTHER, COLUMNS_MAX
    ctypedef struct vel_path:
        const uint8_t *text
        uint32_t text_size
    ctypedef struct vel_column:
        vel_path path
        uint32_t number, met, longest
        vel_buffer types, values, text
    ctypedef struct vel_columns:
        vel_column *columns
        uint32_t count
        bint all
        uint64_t expected
        size_t rows
    vel_status columns_open(vel_columns *x, const uint8_t *dotted, size_t size)
    vel_status columns_begin(vel_columns *x, const vel_names *names, size_t rows)
    void column_characters(const vel_column *c, uint32_t width, uint32_t *to)

cdef extern from "query/column_scan.h" nogil:
    ctypedef struct vel_column_scan:
        vel_columns columns
        vel_filter *filter
        vel_walk walk
        vel_buffer unsure
    vel_status column_scan_next(vel_engine *e, vel_collection *c, vel_column_scan *s,
                                vel_error *error)
    vel_status column_scan_add(vel_collection *c, vel_column_scan *s, const uint8_t *record)
    void column_scan_close(vel_column_scan *s)

cdef extern from "db/column_memory.h" nogil:
    void column_cache_free(vel_engine *e, vel_collection *c)

cdef extern from "value/names.h" nogil:
    const uint8_t *names_bytes(const vel_names *n, uint32_t number, uint32_t *size)

cdef extern from "python/pycodec.h":
    object value_decode(const uint8_t *value, const uint8_t *end, vel_names *names)

cdef extern from "python/pytime.h":
    object pytime_make_instant(int64_t utc_us)

cdef extern from "value/value.h" nogil:
    enum:
        TAG_TIME
    bint tag_is_naive(uint8_t tag)


@cython.final
cdef class ColumnBytes:
    """A column's memory, exposed to arrays through the buffer protocol."""

    cdef vel_buffer b

    def __dealloc__(self):
        buffer_free(&self.b)

    def __getbuffer__(self, Py_buffer *view, int flags):
        cdef void *at = self.b.data if self.b.data != NULL else <void *>&self.b
        PyBuffer_FillInfo(view, self, at, <Py_ssize_t>self.b.size, False, flags)


cdef ColumnBytes take_buffer(vel_buffer *b):
    """Shrink a buffer to its size and transfer its ownership to a Python object."""
    cdef ColumnBytes taken = ColumnBytes.__new__(ColumnBytes)
    buffer_shrink(b)
    taken.b = b[0]
    memset(b, 0, sizeof(b[0]))
    return taken


@cython.final
cdef class ColumnData:
    """One column as described in eval/column.h. Owns its memory."""

    cdef readonly str name
    cdef readonly uint32_t met, longest
    cdef readonly size_t count
    cdef readonly ColumnBytes types, values, text
    cdef CollectionBase collection

    def objects(self):
        """Return the rows as a list of Python objects, with datetimes in UTC."""
        cdef list found = []
        cdef const uint8_t *types = self.types.b.data
        cdef const int64_t *values = <const int64_t *>self.values.b.data
        cdef const uint8_t *text = self.text.b.data
        cdef int64_t start, at = 0
        cdef size_t i
        cdef uint8_t type
        cdef vel_growth growth = vel_growth(0, 0)
        for i in range(self.count):
            check_growth(&growth)
            offer_gil_at(i)
            type, start = types[i], at
            if type == COLUMN_STRING or type == COLUMN_BYTES or type == COLUMN_OTHER:
                at = values[i + 1]
            if type == COLUMN_STRING:
                value = PyUnicode_DecodeUTF8(<const char *>text + start, at - start, NULL)
            elif type == COLUMN_BYTES:
                value = PyBytes_FromStringAndSize(<const char *>text + start, at - start)
            elif type == COLUMN_OTHER:
                value = value_decode(text + start, text + at, self.collection.c.names)
            else:
                value = object_of(type, &values[i + 1])
            found.append(value)
        return found

    def starts_with_naive_time(self):
        """Whether all values are encoded, and the first is a date or a naive datetime."""
        return self.met & ~COLUMN_NULL == COLUMN_OTHER and tag_is_naive(self.text.b.data[0])

    def characters(self, uint32_t width):
        """Return the strings in the layout of numpy's U arrays."""
        cdef ColumnBytes out = ColumnBytes.__new__(ColumnBytes)
        cdef vel_column column
        cdef size_t size = self.count * width * 4
        if size == 0:
            return out
        check_fit(0, size)
        if buffer_reserve(&out.b, size):
            raise MemoryError()
        out.b.size = size
        memset(&column, 0, sizeof(column))
        column.types, column.values, column.text = self.types.b, self.values.b, self.text.b
        with nogil:
            column_characters(&column, width, <uint32_t *>out.b.data)
        return out


cdef object object_of(uint8_t type, const int64_t *value):
    if type == COLUMN_NULL:
        return None
    if type == COLUMN_BOOL:
        return value[0] != 0
    if type == COLUMN_INT:
        return value[0]
    if type == COLUMN_FLOAT:
        return (<const double *>value)[0]
    return pytime_make_instant(value[0])


cdef class ColumnsBase(CollectionBase):
    """Adds the column reads from which py/api/dataframes/columns.py builds arrays."""

    def _columns(self, paths, filter=None):
        """Return a ColumnData for each path, with one row per matching document. Without a
        filter, the rows are in id order.

        A path of None selects the ids. If `paths` is None, return the ids and all top-level fields
        in order of first use.
        """
        cdef vel_column_scan s
        cdef Filter compiled = None
        cdef vel_error error
        cdef vel_status status
        if filter is not None and filter != {}:
            compiled = filter if isinstance(filter, Filter) else self._filter(filter)
            if compiled._names != self.c.names:
                raise ValueError("the filter belongs to another collection")
        self._check()
        memset(&s, 0, sizeof(s))
        if compiled is None:
            s.columns.expected = collection_count(self.c)
        else:
            s.filter = &compiled.f
        try:
            self._open_columns(&s.columns, paths)
            self._reap_some()
            s.walk.view = self._open_view()
            while not s.walk.done:
                watch_interrupts(collection_count(self.c))
                with nogil:
                    status = engine_enter(self.e)
                    if not status:
                        status = column_scan_next(self.e, self.c, &s, &error)
                        engine_leave(self.e)
                check_interrupts()
                self._check_columns(status, &error)
                self._decide_rows(&s)
            return self._take_columns(&s.columns, paths)
        finally:
            self._close_view(s.walk.view)
            column_scan_close(&s)

    def _columns_of(self, paths, documents):
        """Like `_columns`, with a row for each of these stored documents."""
        cdef vel_column_scan s
        cdef Document document
        self._check()
        memset(&s, 0, sizeof(s))
        try:
            self._open_columns(&s.columns, paths)
            self._check_columns(columns_begin(&s.columns, self.c.names, 0), NULL)
            for document in documents:
                if document._record == NULL or document._names != self.c.names:
                    raise ValueError("the document belongs to another collection")
                self._check_columns(column_scan_add(self.c, &s, document._record), NULL)
            return self._take_columns(&s.columns, paths)
        finally:
            column_scan_close(&s)

    def _clear_column_cache(self):
        """Free the cached columns. The next read of each counts as its first."""
        cdef vel_status status
        with nogil:
            status = engine_enter(self.e)
            if not status:
                column_cache_free(self.e, self.c)
                engine_leave(self.e)
        self._check()

    @cython.final
    cdef int _open_columns(self, vel_columns *x, object paths) except -1:
        cdef bytes text
        x.all = paths is None
        for path in (None,) if paths is None else paths:
            try:
                text = b"" if path is None else path.encode()
            except UnicodeEncodeError:
                raise QueryError(f"field path must be valid Unicode, got {path!a:.80}") from None
            status = columns_open(x, <const uint8_t *><const char *>text, <size_t>len(text))
            if status == VEL_E_INVALID or (path is not None and not text):
                raise QueryError(
                    f"invalid field path {path!r:.80}: expected names separated by dots")
            self._check_columns(status, NULL)
        return 0

    @cython.final
    cdef int _check_columns(self, vel_status status, vel_error *error) except -1:
        if status == VEL_E_TOO_LARGE:
            raise QueryError(f"the documents have more than {COLUMNS_MAX} fields. Pass the fields "
                             "to read")
        if status:
            self._check()
            raise_status(self.e, status, error)
        return 0

    @cython.final
    cdef int _decide_rows(self, vel_column_scan *s) except -1:
        """Evaluate the filter in Python for the undecided rows, and add the matches."""
        cdef size_t at = 0
        cdef const uint8_t *record
        cdef vel_record r
        while at < s.unsure.size:
            check_limits()
            record = s.unsure.data + at
            record_read(record, &r)
            at += vel_align8(r.size)
            if filter_decide(s.filter, r.body, r.body_size):
                self._check_columns(column_scan_add(self.c, s, record), NULL)
        s.unsure.size = 0
        return 0

    @cython.final
    cdef list _take_columns(self, vel_columns *x, object paths):
        cdef list taken = []
        cdef ColumnData data
        cdef vel_column *c
        cdef uint32_t i
        for i in range(x.count):
            c = &x.columns[i]
            data = ColumnData.__new__(ColumnData)
            data.name = column_name(c, self.c.names)
            data.collection, data.count = self, x.rows
            data.met, data.longest = c.met, c.longest
            data.types, data.values = take_buffer(&c.types), take_buffer(&c.values)
            data.text = take_buffer(&c.text)
            # When all fields are read, order them by name number, which is by first use.
            rank = 0 if i == 0 else c.number if c.number else NAMES_MAX + i
            taken.append((rank if paths is None else i, data))
        return [data for _, data in sorted(taken)]


cdef str column_name(const vel_column *c, const vel_names *names):
    cdef const uint8_t *text = c.path.text
    cdef uint32_t size = c.path.text_size
    if text == NULL and c.number == 0:
        return "_id"
    if text == NULL:
        text = names_bytes(names, c.number, &size)
    return (<const char *>text)[:size].decode()
