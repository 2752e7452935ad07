# Prepared claims: a filter and a sort that are run repeatedly, and whose index ranges and compiled
# filter are built once. Included by engine.pyx.


@cython.final
cdef class _BoundPlan:
    """A cached plan bound to fixed values. Immutable, so any number of threads may use it."""
    cdef _Shape cached
    cdef Filter rest           # the residual filter, or None
    cdef bound_plan b

    def __cinit__(self):
        bound_plan_open(&self.b)

    def __dealloc__(self):
        bound_plan_close(&self.b)

    cdef inline void prepare(self, vel_query *q) noexcept:
        """Set up a query for one document."""
        bound_plan_query(&self.b, 0, 1, q)
        q.distinct = False  # the first match ends the query
        if self.rest is not None:
            q.filter = &self.rest.f


@cython.final
cdef class PreparedClaim:
    """A find_one_and_update with a fixed filter, sort and set of fields, for repeated use.

    The plan is looked up once, and the constant fields are encoded once. The filter is not copied
    and must not be modified afterwards. Thread-safe.
    """
    cdef QueryBase _collection
    cdef object _filter, _sort
    cdef dict _listless        # None: always use the filter
    cdef dict _constants
    cdef tuple _given, _timed  # field names
    cdef bytes _only           # encoded fields that the document must have, or None
    cdef bytes _start          # start of the update's body: field count and constants
    cdef tuple _names          # the bytes before each value of _given, then _timed
    cdef _BoundPlan _bound     # the latest bound plan, or None

    def __init__(self, QueryBase collection not None, dict filter not None, sort,
                 dict constants not None, tuple given=(), tuple timed=(), dict listless=None,
                 dict only=None):
        """Prepare the claim.

        Args:
            constants: Fields that every call sets to the same values.
            given: Names of the fields whose values each call passes.
            timed: Names of the fields that are set to the time of the call.
            listless: A weaker filter. It is used while an index proves that no document has a list
                in a field on which the two filters differ.
            only: Field values that the first matching document must have.
        """
        fields = {**constants, **dict.fromkeys(given + timed)}
        if has_operators(fields) or len(fields) < len(constants) + len(given) + len(timed):
            raise QueryError("a prepared claim must set each field once, without operators")
        self._collection, self._filter, self._sort = collection, filter, sort
        self._constants, self._given, self._timed = constants, given, timed
        self._listless = listless
        self._only = None if only is None else self._encoded(only)
        # A body begins with its field count, and None is encoded as one byte.
        names = [self._encoded({name: None}) for name in given + timed]
        start = self._encoded(fields)
        self._start = start[:len(start) - sum([len(name) - 1 for name in names])]
        names = [name[1:len(name) - 1] for name in names]
        self._names = (*names[:len(given)], *[name + TIME for name in names[len(given):]])

    def take(self, tuple values not None):
        """Atomically update the first matching document and return the result, or None.

        No two callers get the same document in the same state. `values` are those of the `given`
        fields, in order.

        With `only`, the result is False if the first document has other values or no plan is
        cached. Nothing was changed then, and the caller must use the general path.
        """
        cdef vel_query q
        cdef vel_buffer body
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef int64_t now = clock_wall_ns()
        cdef _BoundPlan bound
        with cython.critical_section(self):
            bound = self._bound
        if len(values) != len(self._given):
            from velocity._core.plurals import counted
            raise TypeError(f"expected {counted(len(self._given), 'values')}, got {len(values)}")
        if bound is None or not self._collection._is_current(bound.cached):
            bound = self._prepare()
        if bound is not None:
            buffer_borrow(&body, stack, BODY_STACK_BYTES)
            query_clear(&q)
            bound.prepare(&q)
            try:
                self._encode(values, now, &body)
                found = self._collection._claim_first(&q, &body, now, True, self._only)
                if found is not None or (q.done and not q.records.size):  # or nothing matches
                    return found
            except (IndexGone, SchemaError):
                pass  # the general path reports the error
            finally:
                query_close(&q)
                buffer_free(&body)
        if self._only is not None:
            if bound is None:
                self._cache_plan(self._filter)
                self._cache_plan(self._listless)
            return False
        update = {**self._constants, **dict(zip(self._given, values)),
                  **dict.fromkeys(self._timed, time_decode_ns(now))}
        found = self._collection._claim(self._filter, update, self._sort, False, True)
        if bound is None and found is not None:
            self._cache_plan(self._listless)
        return found

    cdef int _cache_plan(self, filter) except -1:
        if filter is not None:
            self._collection.find_one(filter, sort=self._collection._any_ties(self._sort))
        return 0

    cdef bytes _encoded(self, dict fields):
        cdef vel_buffer body
        memset(&body, 0, sizeof(body))
        try:
            body_encode(fields, self._collection.c.names, &body)
            return (<const char *>body.data)[:body.size]
        finally:
            buffer_free(&body)

    cdef int _encode(self, tuple values, int64_t now, vel_buffer *body) except -1:
        """Append the update's body."""
        cdef Py_ssize_t i, given = len(values)
        cdef int64_t us = now // 1000
        append_bytes(body, self._start)
        for i in range(given):
            append_bytes(body, <bytes>self._names[i])
            value_encode(<object>values[i], self._collection.c.names, body)
        for i in range(given, len(self._names)):
            append_bytes(body, <bytes>self._names[i])
            append(body, &us, sizeof(us))
        return 0

    cdef _BoundPlan _prepare(self):
        """Bind a cached plan. Return None if there is none, or if nothing can match."""
        cdef _BoundPlan bound = None
        if self._listless is not None:
            bound = self._planned(self._listless)
            if bound is not None and not self._has_no_lists(bound.cached):
                bound = None
        if bound is None:
            bound = self._planned(self._filter)
        if bound is not None:
            with cython.critical_section(self):
                self._bound = bound
        return bound

    cdef bint _has_no_lists(self, _Shape cached) except -1:
        """Return whether no document has a list where `_listless` assumes none. This remains true
        while the plan is current.
        """
        source = cached.definition.sources[0]
        if len(cached.definition.sources) > 1:
            return False
        paths = {path for path, _ in source.index.fields}
        return not source.multikey & INDEX_MULTIKEY_MASK and all([
            path in paths for path, condition in self._filter.items()
            if self._listless.get(path, self) != condition])

    cdef _BoundPlan _planned(self, dict filter):
        cdef _BoundPlan made = _BoundPlan.__new__(_BoundPlan)
        cdef query_shape shape
        shape.part_count = shape.value_count = 0
        try:
            made.cached = self._collection._cached_plan(filter, self._sort, 1, &shape, &made.b,
                                                        True)
            if made.cached is None or not made.cached.is_plain or not made.b.source_count:
                return None
            made.b.budget = UINT64_MAX  # it depends on current counts, which the claim outlives
            if made.cached.rest:
                made.rest = made.cached.rest_filter(self._collection, filter, &shape)
            return made
        except (IndexGone, SchemaError):
            return None  # the general path reports the error
        finally:
            query_shape_close(&shape)


cdef bytes TIME = bytes([TAG_TIME])


cdef int append(vel_buffer *to, const void *bytes, size_t size) except -1:
    if buffer_reserve(to, size):
        raise MemoryError()
    if size:
        memcpy(to.data + to.size, bytes, size)
    to.size += size
    return 0


cdef inline int append_bytes(vel_buffer *to, bytes more) except -1:
    return append(to, <const char *>more, <size_t>len(more))
