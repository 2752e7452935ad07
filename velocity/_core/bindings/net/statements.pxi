# A server's prepared statements (serve/handlers/statements.h): the cached plans with which the core
# executes the calls of clients without the GIL. Included by engine.pyx.

from cpython.ref cimport Py_DECREF, Py_INCREF

cdef extern from "serve/protocol/query_call.h" nogil:
    enum: QUERY_COUNT
    ctypedef struct value_span "filter_value":
        const uint8_t *at
        const uint8_t *end
    ctypedef struct query_call:
        int verb
        value_span collection, filter, sort, fields
        uint64_t limit
        uint32_t key_size, value_count
        uint8_t *key
    bint query_call_writes(const query_call *call)
    bint query_call_read(const uint8_t *payload, size_t size, query_call *out)

cdef extern from "serve/handlers/statements.h" nogil:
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


@cython.final
@cython.no_gc
cdef class _Statement:
    """Owns a vel_statement and all that it refers to. Immutable once it is in the table."""
    cdef vel_statement s
    cdef cached_plan *plans
    cdef QueryBase collection
    cdef list kept  # the key, the projection, and the shapes, which own the plans' arrays

    def __cinit__(self, QueryBase collection not None, bytes key not None, list shapes not None,
                  _Selection selection):
        """Use the leading plans, up to the first that the core cannot execute."""
        cdef _Shape shape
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
            if not shape.plan.source_count or shape.temporary:
                break
            self.plans[self.s.plan_count] = shape.plan
            self.s.plan_count += 1

    def __dealloc__(self):
        PyMem_Free(self.plans)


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
            if (read_shape(&shape, filter, COUNTING if call.verb == QUERY_COUNT else sort,
                           call.limit, query_call_writes(&call))
                    and shape.value_count == call.value_count):
                for each in collection._shapes.get(query_shape_hash(&shape), ()):
                    if query_shape_equal(&shape, (<_Shape>each).parts):
                        shapes.append(each)
        finally:
            query_shape_close(&shape)
        key = PyBytes_FromStringAndSize(<const char *>call.key, call.key_size)
        statement = _Statement(collection, key, shapes, selection)
        Py_INCREF(statement)
        statements_put(&self.table, &statement.s)
        release_statements(statements_collect(&self.table, False))

    def clear(self):
        """Remove all statements, and with them the references to their collections."""
        release_statements(statements_collect(&self.table, True))
