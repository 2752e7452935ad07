# A filter and a sort that are asked again and again as they are: what their plan needs (ranges of
# an index, a compiled filter) is made once. Included by engine.pyx.


@cython.final
cdef class _Ready:
    """What a kept plan asks for these values. Constant: any number of threads may use it."""
    cdef _Shape kept
    cdef object rest           # keeps the filter alive
    cdef vel_filter *filter
    cdef uint64_t entry_limit
    cdef vel_buffer bytes      # of the ranges' ends; owned
    cdef query_range ranges[SHAPE_RANGES]
    cdef query_source source   # of the one index

    def __dealloc__(self):
        buffer_free(&self.bytes)

    cdef void ask(self, vel_query *q) noexcept:
        """Fill in a query of one document."""
        q.sources, q.source_count = &self.source, 1
        q.reverse, q.recheck = self.kept.reverse, True
        q.limit, q.entry_limit, q.filter = 1, self.entry_limit, self.filter


cdef _Ready ready_of(_Shape kept, object rest, const bound_query *a):
    """Take over what a query was filled in with."""
    cdef _Ready made = _Ready.__new__(_Ready)
    cdef size_t i
    made.kept, made.rest, made.filter, made.entry_limit = kept, rest, a.q.filter, a.q.entry_limit
    append(&made.bytes, a.bytes.data, a.bytes.size)
    for i in range(a.range_count):
        made.ranges[i] = a.ranges[i]
        made.ranges[i].begin = made.bytes.data + (a.ranges[i].begin - a.bytes.data)
        made.ranges[i].end = made.bytes.data + (a.ranges[i].end - a.bytes.data)
    made.source = a.sources[0]
    made.source.ranges = made.ranges
    return made


@cython.final
cdef class PreparedClaim:
    """find_one_and_update of one filter, sort and set of fields, for who asks again and again: the
    plan is looked for once, and the fields that are the same each time are encoded once.

    It holds the filter, which nobody may change any more. Any thread may use it.
    """
    cdef QueryBase _collection
    cdef object _filter, _sort
    cdef dict _listless        # None: it would be the filter
    cdef dict _constants
    cdef tuple _given, _timed  # names
    cdef bytes _only           # a body; None: any document will do
    cdef bytes _start          # of the update's body: the number of fields, and the constants
    cdef tuple _names          # of _given, then _timed: what stands there before the value
    cdef _Ready _ready         # the last that was made; None: there is none yet

    def __init__(self, QueryBase collection not None, dict filter not None, sort,
                 dict constants not None, tuple given=(), tuple timed=(), dict listless=None,
                 dict only=None):
        """constants: the fields that are set to the same each time. given: names of those whose
        values each call gives. timed: names of those that are set to the time of the call.
        listless: a filter that asks for less, and will do as long as no document has a list in a
        field of which the two ask for different values; an index has to know. only: values that
        the document has to have which is the first to match."""
        fields = {**constants, **dict.fromkeys(given + timed)}
        if has_operators(fields) or len(fields) < len(constants) + len(given) + len(timed):
            raise QueryError("a prepared claim sets fields, each of them once")
        self._collection, self._filter, self._sort = collection, filter, sort
        self._constants, self._given, self._timed = constants, given, timed
        self._listless = listless
        self._only = None if only is None else self._encoded(only)
        # A body begins with the number of its fields, and None takes a byte.
        names = [self._encoded({name: None}) for name in given + timed]
        start = self._encoded(fields)
        self._start = start[:len(start) - sum([len(name) - 1 for name in names])]
        names = [name[1:len(name) - 1] for name in names]
        self._names = (*names[:len(given)], *[name + TIME for name in names[len(given):]])

    def take(self, tuple values not None):
        """Update the first document that matches, and return it as it is then; None: there is
        none. All is one step: no two callers get the same document in the same state. values: of
        the fields that are given, in their order.

        With `only` the result may be False, and nothing was changed then: the first document has
        other values, or no plan can be kept. The caller has to look for itself."""
        cdef vel_query q
        cdef vel_buffer body
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef int64_t now = clock_wall_ns()
        cdef _Ready ready
        with cython.critical_section(self):
            ready = self._ready
        if len(values) != len(self._given):
            raise TypeError(f"{len(self._given)} values are wanted, not {len(values)}")
        if ready is None or not self._collection._is_current(ready.kept):
            ready = self._prepare()
        if ready is not None:
            buffer_borrow(&body, stack, BODY_STACK_BYTES)
            query_clear(&q)
            ready.ask(&q)
            try:
                self._encode(values, now, &body)
                found = self._collection._claim_first(&q, &body, now, True, self._only)
                if found is not None or (q.done and not q.records.size):  # or none matches
                    return found
            except (IndexGone, SchemaError):
                pass  # the general way says what is wrong
            finally:
                query_close(&q)
                buffer_free(&body)
        if self._only is not None:
            if ready is None and self._listless is not None:
                self._collection.find_one(self._listless, self._sort)  # its plan is kept then
            return False
        update = {**self._constants, **dict(zip(self._given, values)),
                  **dict.fromkeys(self._timed, time_decode_ns(now))}
        found = self._collection._claim(self._filter, update, self._sort, False, True)
        if ready is None and found is not None and self._listless is not None:
            self._collection.find_one(self._listless, self._sort)  # its plan is kept from now on
        return found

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

    cdef _Ready _prepare(self):
        """None: no plan can be kept, or nothing can match."""
        cdef _Ready ready = None
        if self._listless is not None:
            ready = self._planned(self._listless)
            if ready is not None and not self._has_no_lists(ready.kept):
                ready = None
        if ready is None:
            ready = self._planned(self._filter)
        if ready is not None:
            with cython.critical_section(self):
                self._ready = ready
        return ready

    cdef bint _has_no_lists(self, _Shape kept) except -1:
        """Whether no document has a list where _listless counts on it. As long as the plan is
        current, that stays so."""
        cdef _CachedSource source = kept.source
        paths = {path for path, _ in source.index.fields}
        return not source.multikey & INDEX_MULTIKEY_MASK and all([
            path in paths for path, wanted in self._filter.items()
            if self._listless.get(path, self) != wanted])

    cdef _Ready _planned(self, dict filter):
        cdef bound_query a
        bound_query_open(&a)
        try:
            kept = self._collection._cached_plan(filter, self._sort, 1, &a)
            if kept is None or not kept.is_plain():
                return None
            a.budget = UINT64_MAX  # it follows from the current counts, which the claim outlives
            rest = kept.prepare(self._collection, filter, 1, &a)
            return None if rest is None else ready_of(kept, rest, &a)
        except (IndexGone, SchemaError):
            return None  # the general way says what is wrong
        finally:
            bound_query_close(&a)


cdef bytes TIME = bytes([TAG_TIME])


cdef inline int append_bytes(vel_buffer *to, bytes more) except -1:
    return append(to, <const char *>more, <size_t>len(more))
