# A server's prepared statements (serve/statements.h): copies of cached plans, with which the core
# executes the calls of clients without the GIL. Included by engine.pyx.

from cpython.ref cimport Py_DECREF, Py_INCREF

cdef extern from "query/cached_plan.h" nogil:
    enum:
        PLAN_SOURCES_MAX, PLAN_GUARDS_MAX, PLAN_ORDER_MAX
        KIND_NULL, KIND_BOOL, KIND_INT, KIND_FLOAT, KIND_TIME, KIND_BYTES, KIND_STRING
    ctypedef struct value_span "filter_value":
        const uint8_t *at
        const uint8_t *end
    ctypedef struct plan_bound:
        uint32_t position
        bint present, included
    ctypedef struct plan_source:
        vel_index *index
        uint64_t multikey
        uint32_t fields, ranges, merged
        uint32_t *first
        uint32_t *choices
        plan_bound low, high
    ctypedef struct plan_guard:
        uint32_t position, kinds
        value_span low, high, among
        bint low_included, high_included
    ctypedef struct plan_order:
        const uint8_t *path
        uint32_t size
        bint descending
    ctypedef struct cached_plan:
        uint64_t version, documents, per_document, total, rest
        bint is_union, reverse, distinct
        uint32_t source_count, rival_count, guard_count, order_count
        plan_source *sources
        plan_source *rivals
        plan_guard *guards
        plan_order *order

cdef extern from "serve/query_call.h" nogil:
    enum: QUERY_COUNT
    ctypedef struct query_call:
        int verb
        value_span collection, filter, sort, fields
        uint64_t limit
        uint32_t key_size, value_count
        uint8_t *key
    bint query_call_read(const uint8_t *payload, size_t size, query_call *out)

cdef extern from "serve/statements.h" nogil:
    cdef struct vel_statement:
        void *owner
        vel_collection *collection
        const char *name
        const uint8_t *key
        uint32_t key_size, plan_count
        const cached_plan *plans
        const vel_projection *projection
        vel_statement *next
    ctypedef struct vel_statements:
        uint64_t executed
    void statements_open(vel_statements *t, vel_engine *e, double timeout, size_t memory)
    vel_statement *statements_close(vel_statements *t)
    void statements_put(vel_statements *t, vel_statement *statement)
    vel_statement *statements_collect(vel_statements *t, bint all)

cdef dict SCALAR_KINDS = {
    type(None): KIND_NULL, bool: KIND_BOOL, int: KIND_INT, float: KIND_FLOAT,
    datetime: KIND_TIME, bytes: KIND_BYTES, str: KIND_STRING}


def is_query_call(bytes payload not None):
    """Return whether a statement may exist for the payload of a CALL."""
    cdef query_call call
    return query_call_read(payload, <size_t>len(payload), &call)


def query_call_parts(bytes payload not None):
    """Return the encoded collection, filter, sort and fields of a CALL, or None for another call.
    """
    cdef query_call call
    if not query_call_read(payload, <size_t>len(payload), &call):
        return None
    return (span_bytes(call.collection), span_bytes(call.filter), span_bytes(call.sort),
            span_bytes(call.fields))


cdef bytes span_bytes(value_span span):
    return PyBytes_FromStringAndSize(<const char *>span.at, span.end - span.at)


cdef int copy_source(_CachedSource source, plan_source *to) except -1:
    cdef uint32_t i
    to.index, to.multikey, to.merged = source.index.ix, source.multikey, source.merged
    to.fields, to.ranges = source.fields, <uint32_t>source.ranges
    for i in range(source.fields):
        to.first[i], to.choices[i] = source.first[i], source.choices[i]
    if source.range_of is not None:
        copy_bound(source.range_of.low, &to.low)
        copy_bound(source.range_of.high, &to.high)
    return 0


cdef int copy_bound(object bound, plan_bound *to) except -1:
    if bound is not None:
        to.present, to.position, to.included = True, bound[0], bound[1]
    return 0


@cython.final
@cython.no_gc
cdef class _Statement:
    """Owns a vel_statement and all that it refers to. Immutable once it is in the table."""
    cdef vel_statement s
    cdef cached_plan *plans
    cdef QueryBase collection
    cdef list kept  # the key, the plans with their indexes, the projection and encoded values

    def __cinit__(self, QueryBase collection not None, bytes key not None, list shapes not None,
                  dict filter not None, _Selection selection):
        """Copy the leading plans, up to the first that the core cannot execute."""
        self.collection, self.kept = collection, [key, shapes, selection]
        if selection is not None:
            self.s.projection = &selection.p
        self.plans = <cached_plan *>PyMem_Calloc(len(shapes), sizeof(cached_plan))
        if self.plans == NULL:
            raise MemoryError()
        self.s.owner, self.s.collection, self.s.plans = <void *>self, collection.c, self.plans
        self.s.name = collection._name
        self.s.key, self.s.key_size = key, <uint32_t>len(key)
        for shape in shapes:
            if not self._copy(shape, filter, &self.plans[self.s.plan_count]):
                break
            self.s.plan_count += 1

    def __dealloc__(self):
        PyMem_Free(self.plans)

    cdef bint _copy(self, _Shape shape, dict filter, cached_plan *p) except -1:
        cdef bytes path
        sources, rivals = [shape.source, *(shape.others or ())], shape.rivals or ()
        order = shape.order or ()
        guards = [(at, (type(value),), None, None, (value,)) for at, value in shape.constants or ()]
        guards += shape.limits or ()
        if (shape.source is None or shape.temporary or len(order) > PLAN_ORDER_MAX
                or max(len(sources), len(rivals)) > PLAN_SOURCES_MAX
                or len(guards) > PLAN_GUARDS_MAX):
            return False
        p.version, p.documents = shape.version, shape.documents
        p.per_document, p.total = shape.per_document, shape.total
        p.is_union, p.reverse, p.distinct = shape.is_union, shape.reverse, shape.distinct
        p.rest = sum([2 ** at for at, name in enumerate(filter) if name in shape.rest])
        for source in sources:
            copy_source(source, &p.sources[p.source_count])
            p.source_count += 1
        for source in rivals:
            copy_source(source, &p.rivals[p.rival_count])
            p.rival_count += 1
        for guard in guards:
            self._copy_guard(guard, &p.guards[p.guard_count])
            p.guard_count += 1
        for field, direction in order:
            path = field.encode()
            self.kept.append(path)
            p.order[p.order_count].path, p.order[p.order_count].size = path, <uint32_t>len(path)
            p.order[p.order_count].descending = direction < 0
            p.order_count += 1
        return True

    cdef int _copy_guard(self, tuple guard, plan_guard *to) except -1:
        to.position, types, low, high, among = guard
        to.kinds = sum([2 ** kind for each, kind in SCALAR_KINDS.items() if each in types])
        if low is not None:
            self._encode([low[0]], &to.low)
            to.low_included = low[1]
        if high is not None:
            self._encode([high[0]], &to.high)
            to.high_included = high[1]
        if among is not None:
            self._encode(among, &to.among)
        return 0

    cdef int _encode(self, object values, value_span *to) except -1:
        """Encode values one after another."""
        cdef vel_buffer out
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef bytes encoded
        buffer_borrow(&out, stack, BODY_STACK_BYTES)
        try:
            for value in values:
                value_encode(value, self.collection.c.names, &out)
            encoded = PyBytes_FromStringAndSize(<const char *>out.data, out.size)
        finally:
            buffer_free(&out)
        self.kept.append(encoded)
        to.at = encoded
        to.end = to.at + len(encoded)
        return 0


cdef void release_statements(vel_statement *first) noexcept:
    """Drop the table's reference to each statement of a list."""
    cdef vel_statement *each
    while first != NULL:
        each, first = first, first.next
        Py_DECREF(<object>each.owner)


@cython.final
@cython.no_gc
cdef class Statements:
    """The prepared statements of one server. Thread-safe.

    The core declines a call that takes `timeout` seconds or holds over `memory` bytes of documents.
    """
    cdef Engine engine
    cdef vel_statements table

    def __cinit__(self, Engine engine not None, double timeout, size_t memory):
        self.engine = engine
        statements_open(&self.table, engine.e, timeout, memory)

    def __dealloc__(self):
        if self.engine is not None:
            release_statements(statements_close(&self.table))

    @property
    def executed(self):
        """The number of calls that the core has executed."""
        return self.table.executed

    def prepare(self, bytes payload not None, QueryBase collection not None, filter, sort, fields):
        """Let the core execute the calls like this one, with the plans that are cached now.

        Requires: the call has succeeded, and the other arguments are its decoded parts.
        """
        cdef query_call call
        cdef query_shape shape
        cdef _Statement statement
        cdef _Selection selection = None
        cdef list shapes = []
        cdef vel_engine *e = self.engine.e
        if (collection.e != e or e.options.deterministic or self.engine._limits
                or not query_call_read(payload, <size_t>len(payload), &call)):
            return
        if fields is not None and (selection := collection._selection(fields)) is None:
            return
        try:
            if (query_shape_read(&shape, filter, COUNTING if call.verb == QUERY_COUNT else sort,
                                 call.limit == UINT64_MAX)
                    and shape.value_count == call.value_count):
                for each in collection._shapes.get(query_shape_hash(&shape), ()):
                    if query_shape_equal(&shape, (<_Shape>each).parts):
                        shapes.append(each)
        finally:
            query_shape_close(&shape)
        key = PyBytes_FromStringAndSize(<const char *>call.key, call.key_size)
        statement = _Statement(collection, key, shapes, filter or {}, selection)
        Py_INCREF(statement)
        statements_put(&self.table, &statement.s)
        release_statements(statements_collect(&self.table, False))

    def clear(self):
        """Remove all statements, and with them the references to their collections."""
        release_statements(statements_collect(&self.table, True))
