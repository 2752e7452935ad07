# The expression evaluator: eval/pipeline.h documents these declarations. Included by engine.pyx.

cdef extern from "query/pipeline_scan.h" nogil:
    enum:
        CELL_MISSING, CELL_NULL, CELL_BOOL, CELL_INT, CELL_FLOAT, CELL_BYTES
        GROUP_INPUTS_MAX, PIPELINE_BATCH
    ctypedef union cell_value:
        int64_t integer
        double real
    ctypedef struct vel_cell:
        uint8_t type
        cell_value value "as"
    ctypedef struct vel_vector:
        pass
    ctypedef struct program_step:
        unsigned short count
    ctypedef struct vel_program:
        pass
    ctypedef struct vel_evaluator:
        uint32_t rows
    ctypedef struct key_table:
        uint32_t count
    ctypedef struct vel_group:
        key_table keys
    ctypedef struct vel_join:
        c_bool exact
    ctypedef struct vel_pipeline:
        vel_program program
        vel_evaluator evaluator
        vel_group group
        c_bool grouped, expands
    ctypedef struct vel_pipeline_scan:
        vel_pipeline *pipeline
        vel_filter *filter
        vel_walk walk
        vel_buffer declined, postponed
        c_bool from_columns
    ctypedef struct body_field "vel_field":
        uint32_t number, name_size
        const uint8_t *name
        const uint8_t *value
        const uint8_t *next
    ctypedef struct body_fields "vel_fields":
        pass
    vel_status body_fields_begin "fields_begin"(body_fields *it, const uint8_t *body, size_t size)
    vel_status body_fields_next "fields_next"(body_fields *it, body_field *out)
    const uint8_t *value_end "value_skip"(const uint8_t *p, const uint8_t *end)
    uint32_t name_count_of "names_count"(const vel_names *n)
    vel_cell cell_read(const uint8_t *p)
    vel_cell cell_missing()
    const uint8_t *cell_encode(vel_cell c, uint8_t *buffer, size_t *size)
    vel_cell vector_get(vel_vector v, size_t row)
    const program_step *program_output(const vel_program *p)
    vel_vector evaluator_argument(const vel_evaluator *x, const program_step *s, uint32_t i)
    void group_key(const vel_group *g, uint32_t group, vel_cell *parts)
    vel_status group_result(vel_group *g, uint32_t group, uint32_t field, vel_cell *out)
    vel_status join_open(vel_join *j, const uint8_t *dotted, size_t size)
    void join_close(vel_join *j)
    void join_clear(vel_join *j)
    uint64_t join_memory(const vel_join *j)
    vel_status join_add(vel_join *j, const vel_names *names, const uint8_t *record)
    vel_status pipeline_open(vel_pipeline *p, const vel_names *names, const uint8_t *code,
                             size_t size, const vel_filter **filters, uint32_t filter_count,
                             const vel_join *joins, uint32_t join_count)
    vel_status pipeline_group(vel_pipeline *p, uint32_t key_count, bint compound,
                              const uint8_t *ops, size_t field_count)
    void pipeline_close(vel_pipeline *p)
    vel_status pipeline_next_records(vel_pipeline *p, const uint8_t **records, size_t count,
                                     size_t *taken)
    vel_status pipeline_add_row(vel_pipeline *p, vel_cell *cells)
    vel_status pipeline_scan_next(vel_engine *e, vel_collection *c, vel_pipeline_scan *s,
                                  vel_error *error)

cdef extern from "python/pynames.h":
    PyObject *numbered_name "pynames_object"(vel_names *n, uint32_t number) except NULL

DEF BATCH_BYTES_MAX = 1048576  # of the documents in a batch
DEF OUTPUT_BYTES_MAX = 8388608  # of the output documents of one call, and their sources

cpdef enum:  # the edits of an output document
    SET_FIELD, KEEP_FIELDS, DROP_FIELDS, ID_FIRST


class DeclinedError(Exception):
    """The evaluator cannot continue, so Python must run the stages from the start."""


def tests_any_value(Filter filter not None):
    """Return whether the evaluator can apply a standalone filter to values of any collection."""
    return not filter.f.needs_python and not name_count_of(filter.f.names)


def take_batch(documents, Py_ssize_t most):
    """Return the next documents of an iterator: at most `most`, and fewer if they are large."""
    cdef list batch = []
    cdef size_t size = 0
    for document in documents:
        batch.append(document)
        size += (<Document?>document)._body_size
        if len(batch) >= min(most, <Py_ssize_t>PIPELINE_BATCH) or size > <size_t>BATCH_BYTES_MAX:
            break
    return batch


@cython.final
cdef class Evaluator:
    """One run of a program on documents of a collection. Not thread-safe."""
    cdef vel_pipeline p
    cdef CollectionBase collection
    cdef object owner          # keeps the name dictionary alive
    cdef vel_names *names
    cdef tuple filter_objects
    cdef const vel_filter **filters
    cdef vel_join *joins
    cdef Py_ssize_t join_count
    cdef object key            # as passed to `group`
    cdef tuple fields
    cdef size_t decoded_size   # bytes of the values that the current `reshape` has decoded
    cdef readonly bint from_columns

    def __cinit__(self, CollectionBase collection not None, bytes code not None, filters, paths):
        cdef Py_ssize_t i
        cdef bytes path
        collection._check()
        self.collection, self.owner, self.names = collection, collection._hold(), collection.c.names
        self.filter_objects, paths = tuple(filters), tuple(paths)
        self.filters = <const vel_filter **>PyMem_Calloc(len(self.filter_objects) + 1,
                                                         sizeof(vel_filter *))
        self.joins = <vel_join *>PyMem_Calloc(len(paths) + 1, sizeof(vel_join))
        if self.filters == NULL or self.joins == NULL:
            raise MemoryError()
        self.join_count = len(paths)
        for i in range(len(self.filter_objects)):
            self.filters[i] = &(<Filter?>self.filter_objects[i]).f
        for i in range(self.join_count):
            path = paths[i]
            self.check(join_open(&self.joins[i], path, len(path)))
        self.check(pipeline_open(&self.p, self.names, code, len(code), self.filters,
                                 len(self.filter_objects), self.joins, self.join_count))

    def __dealloc__(self):
        cdef Py_ssize_t i
        pipeline_close(&self.p)
        for i in range(self.join_count):
            join_close(&self.joins[i])
        PyMem_Free(self.joins)
        PyMem_Free(self.filters)

    cdef int check(self, vel_status status) except -1:
        if status == VEL_MISMATCH or status == VEL_E_TOO_LARGE or status == VEL_E_CORRUPT:
            raise DeclinedError()
        if status == VEL_E_INVALID:
            raise ValueError("the evaluator's program is invalid")
        if status:
            raise_status(NULL, status, NULL)
        return 0

    cdef object decoded(self, vel_cell cell):
        """Raises ValueError if the value is nested too deeply."""
        cdef uint8_t buffer[CELL_BYTES]
        cdef size_t size
        cdef const uint8_t *at
        if cell.type == CELL_INT:
            return cell.value.integer
        if cell.type == CELL_FLOAT:
            return cell.value.real
        at = cell_encode(cell, buffer, &size)
        self.decoded_size += size
        return value_decode(at, at + size, self.names)

    cdef bint run(self, list documents, size_t *taken) except -1:
        """Process some leading documents. Return False if the first is declined."""
        cdef const uint8_t *records[PIPELINE_BATCH]
        cdef size_t count = 0
        cdef Document document
        cdef vel_error error
        cdef vel_status status
        while count < <size_t>min(len(documents), <Py_ssize_t>PIPELINE_BATCH):
            document = <Document?>documents[count]
            if document._record == NULL or document._names != self.names:
                break
            records[count] = document._record
            count += 1
        taken[0] = 1
        if not count:
            return False
        if self.p.expands:  # one document can make any number of rows
            watch_interrupts(WATCHED_MIN)
            with nogil:
                status = pipeline_next_records(&self.p, records, count, taken)
        else:
            status = pipeline_next_records(&self.p, records, count, taken)
        check_interrupts()
        if status == VEL_E_CORRUPT:
            raise_status(self.collection.e, body_unreadable(&error), &error)
        return status != VEL_MISMATCH and not self.check(status)

    # --- groups

    def group(self, key, fields, bytes operators not None):
        """End the program in a group. `key` is the names of a compound key, or whether there is a
        key.
        """
        cdef bint compound = isinstance(key, list)
        if self.fields is not None or len(fields) != len(operators):
            raise ValueError("a program has one group, with an operator for each field")
        self.key, self.fields = tuple(key) if compound else bool(key), tuple(fields)
        self.check(pipeline_group(&self.p, len(key) if compound else self.key, compound, operators,
                                  len(operators)))

    def join(self, Py_ssize_t number, documents, bint exact=False, uint64_t most=2**64 - 1):
        """Replace the foreign documents of a join. Return False, and keep none, if they need more
        than `most` bytes.
        """
        cdef Document document
        cdef size_t done = 0
        if not 0 <= number < self.join_count:
            raise IndexError(number)
        join_clear(&self.joins[number])
        self.joins[number].exact = exact
        for each in documents:
            document = <Document?>each
            if document._record == NULL:
                raise DeclinedError()
            self.check(join_add(&self.joins[number], document._names, document._record))
            if join_memory(&self.joins[number]) > most:
                join_clear(&self.joins[number])
                return False
            check_limits()
            done += 1
            offer_gil_at(done)
        return True

    def add(self, list documents not None):
        """Group some leading documents. Return their number, and False if they were declined."""
        cdef size_t taken = 0
        added = self.run(documents, &taken)
        return taken, added

    def add_row(self, list values not None):
        """Group a row of encoded outputs. A missing value has no bytes."""
        cdef vel_cell cells[GROUP_INPUTS_MAX]
        cdef Py_ssize_t i
        cdef const uint8_t *at
        cdef bytes value
        if not self.p.grouped or len(values) != program_output(&self.p.program).count:
            raise ValueError("a row must have a value for each output of the program")
        for i in range(len(values)):
            value = values[i]
            at = value
            if value and value_end(at, at + len(value)) == NULL:
                raise ValueError("a value is malformed")
            cells[i] = cell_read(at) if value else cell_missing()
        self.check(pipeline_add_row(&self.p, cells))

    def scan(self, Filter filter, decline):
        """Group all matches of a filter, and call `decline` with lists of declined documents."""
        cdef CollectionBase c = self.collection
        cdef vel_pipeline_scan s
        cdef vel_error error
        cdef vel_status status
        cdef list declined
        if filter is not None and (filter.f.needs_python or filter.f.names != self.names):
            raise DeclinedError()
        c._check()
        memset(&s, 0, sizeof(s))
        s.pipeline = &self.p
        s.filter = NULL if filter is None else &filter.f
        c._reap_some()
        s.walk.view = c._open_view()
        try:
            while not s.walk.done:
                watch_interrupts(WATCHED_MIN if self.p.expands else collection_count(c.c))
                with nogil:
                    status = engine_enter(c.e)
                    if not status:
                        status = pipeline_scan_next(c.e, c.c, &s, &error)
                        engine_leave(c.e)
                check_interrupts()
                if status == VEL_MISMATCH:
                    raise DeclinedError()
                if status:
                    c._check()
                    raise_status(c.e, status, &error)
                if s.declined.size:
                    declined = []
                    document_new_many(self.owner, self.names, &s.declined, declined)
                    decline(declined)
                self.add_postponed(s.walk.view, &s.postponed, filter, decline)
            self.from_columns = s.from_columns
        finally:
            walk_close(&s.walk)
            c._close_view(s.walk.view)
            buffer_free(&s.declined)
            buffer_free(&s.postponed)

    cdef int add_postponed(self, vel_view *view, vel_buffer *headers, Filter filter,
                           decline) except -1:
        """Read documents again, and group those that match. Empties the buffer."""
        cdef Document document
        cdef size_t at = 0, size = 0, taken = 0
        cdef const uint8_t *header
        cdef list batch = []
        while at < headers.size:
            check_limits()
            header = headers.data + at
            at += vel_align8(record_size(header))
            id = PyUnicode_DecodeUTF8(<const char *>record_id(header), record_id_size(header), NULL)
            document = self.collection._read_many(view, [id])[0]
            if document is not None and (filter is None
                                         or record_matches(document._record, filter)):
                batch.append(document)
                size += document._body_size
            if len(batch) == PIPELINE_BATCH or size > <size_t>BATCH_BYTES_MAX or at == headers.size:
                while batch:
                    if not self.run(batch, &taken):
                        decline(batch[:taken])
                    del batch[:taken]
                size = 0
        headers.size = 0
        return 0

    cdef object group_id(self, uint32_t group):
        cdef vel_cell parts[GROUP_INPUTS_MAX]
        cdef Py_ssize_t i
        group_key(&self.p.group, group, parts)
        if type(self.key) is not tuple:
            return self.decoded(parts[0]) if self.key else None
        id = {}
        for i in range(len(self.key)):
            if parts[i].type != CELL_MISSING:
                id[self.key[i]] = self.decoded(parts[i])
        return id

    def groups(self):
        """Return a dict for each group, in order of first occurrence."""
        cdef vel_cell cell
        cdef uint32_t group, field
        cdef vel_growth growth = vel_growth(0, 0)
        found = LongList()
        try:
            for group in range(self.p.group.keys.count):
                result = {"_id": self.group_id(group)}
                for field in range(len(self.fields)):
                    self.check(group_result(&self.p.group, group, field, &cell))
                    result[self.fields[field]] = self.decoded(cell)
                found.append(result)
                check_growth(&growth)
                offer_gil_at(group)
                if group % PIPELINE_BATCH == PIPELINE_BATCH - 1:
                    check_limits()
        except ValueError as error:
            if type(error) is not ValueError:
                raise
            raise DeclinedError() from None
        return found

    # --- output documents

    cdef dict stored(self, Document document, frozenset wanted, frozenset replaced):
        """Return the id and the wanted fields. Those that will be replaced are None."""
        cdef body_fields it
        cdef body_field f
        cdef dict fields = {"_id": document.id} if wanted is None or "_id" in wanted else {}
        cdef Py_ssize_t most = -1 if wanted is None else len(wanted)
        cdef vel_status status = body_fields_begin(&it, document._record + document._body_at,
                                                   document._body_size)
        while not status and len(fields) != most:
            status = body_fields_next(&it, &f)
            if status:
                break
            if f.number > name_count_of(self.names):
                raise ValueError("malformed document")
            name = (<object>numbered_name(self.names, f.number) if f.number
                    else PyUnicode_DecodeUTF8(<const char *>f.name, f.name_size, NULL))
            if (wanted is None or name in wanted) and name != "_id":
                fields[name] = (None if name in replaced
                                else value_decode(f.value, f.next, self.names))
        if status < 0:
            raise ValueError("malformed document")
        return fields

    cdef vel_cell output(self, uint32_t number, size_t row) noexcept:
        return vector_get(evaluator_argument(&self.p.evaluator, program_output(&self.p.program),
                                             number), row)

    cdef dict edited(self, dict fields, list edits, size_t row):
        cdef int kind
        cdef uint32_t number
        cdef vel_cell cell
        for kind, name, number in edits:
            if kind == SET_FIELD and number < program_output(&self.p.program).count:
                cell = self.output(number, row)
                if cell.type == CELL_MISSING:
                    fields.pop(name, None)
                else:
                    fields[name] = self.decoded(cell)
            elif kind == KEEP_FIELDS:
                fields = {each: value for each, value in fields.items() if each in name}
            elif kind == DROP_FIELDS:
                for each in name:
                    fields.pop(each, None)
            elif name in fields:
                fields = {name: fields[name], **fields}
        return fields

    def reshape(self, list documents not None, frozenset wanted, frozenset replaced not None,
                list edits not None):
        """Process some leading documents. Return their number and their output documents, which are
        None if Python must make them. language/native/stages.py describes the other arguments.
        """
        cdef size_t taken = 0, row
        cdef list results = []
        cdef vel_cell source
        cdef Document document
        if not self.run(documents, &taken) or not program_output(&self.p.program).count:
            return taken, None
        self.decoded_size = 0
        try:
            for row in range(self.p.evaluator.rows):
                source = self.output(0, row)
                if source.type != CELL_INT or <uint64_t>source.value.integer >= taken:
                    return taken, None
                document = <Document>documents[source.value.integer]
                results.append(self.edited(self.stored(document, wanted, replaced), edits, row))
                self.decoded_size += document._body_size
                offer_gil_at(row)
                if row % PIPELINE_BATCH == PIPELINE_BATCH - 1:
                    check_limits()
                if self.decoded_size > <size_t>OUTPUT_BYTES_MAX and self.p.expands:
                    return taken, None  # Python's $unwind and $lookup stream them
        except ValueError:
            return taken, None
        return taken, results
