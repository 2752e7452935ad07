# Execution of query plans. Included by engine.pyx.


DEF CACHED_SHARE = 100  # cached columns are faster if over 1/n of the documents are examined


cdef class QueryExecutor(ColumnsBase):
    """Adds the execution of plans made by py/embedded/planner/."""

    def _scan_filter(self, filter, limit=None, skip=0):
        """Return up to `limit` documents that match a filter, compiled or not, after skipping
        `skip`. The order is unspecified.
        """
        cdef list documents = []
        self._scan_all(filter, skip, limit, documents)
        return documents

    @cython.final
    cdef int _walk(self, vel_query *q, vel_sort *order) except -1:
        """Run a query to completion, passing its matches to `order` unless that is NULL. The caller
        closes the query.
        """
        cdef vel_error error
        cdef vel_status status = VEL_OK
        cdef int step
        q.e, q.c = self.e, self.c
        if query_open(q):
            raise MemoryError()
        if order == NULL and q.limit <= ATTACHED_MAX:
            for step in range(ATTACHED_STEPS):
                status = query_step(q, MODE_ATTACHED, &error)
                if status or q.done:
                    break
        while not q.done:
            if status and status != VEL_BUSY:
                self._raise_query(status, &error)
            with nogil:
                status = engine_enter(self.e)
                q.entered = not status
                if not status:
                    for step in range(STEPS):
                        status = query_step(q, MODE_BLOCKING, &error)
                        if not status and order != NULL:
                            status = query_sort(q, order, &error)
                        if status or q.done:
                            break
                if q.entered:
                    engine_leave(self.e)
            if not status:
                PyErr_CheckSignals()
        if status:
            self._raise_query(status, &error)
        return 0

    cdef int _raise_query(self, vel_status status, vel_error *error) except -1:
        if status == VEL_E_PYTHON:
            reraise()
        if status == VEL_MISMATCH:
            raise IndexGone()
        self._check()
        raise_status(self.e, status, error)

    cdef list _found(self, vel_query *q):
        cdef list documents = []
        check_held(q.records.size)
        document_new_many(self._hold(), self.c.names, &q.records, documents)
        return documents

    cdef list _sorted(self, vel_sort *order, uint64_t skip, uint64_t limit):
        cdef vel_status status
        cdef uint64_t i, end
        with nogil:
            status = sort_end(order)
        if status:
            raise_status(self.e, status, NULL)
        end = sort_count(order)
        if limit < end - min(skip, end):
            end = skip + limit
        hold = self._hold()
        return [document_new(hold, self.c.names, sort_record(order, i)) for i in range(skip, end)]

    cdef int _bind(self, vel_query *q, _Sources sources, object plan, Filter filter) except -1:
        """Set up a query from a plan."""
        query_clear(q)
        q.sources, q.source_count = sources.sources, sources.count
        if plan.kind == "intersection":
            q.source_count, q.other = 1, &sources.sources[1]
        q.reverse, q.recheck = plan.reverse, plan.covered
        q.distinct = plan.multikey
        if filter is not None and not plan.covered:
            q.filter = &filter.f
        q.limit = UINT64_MAX
        return 0

    cdef void _sort_open(self, vel_sort *order, uint64_t limit) noexcept:
        sort_open(order, self.c.names, limit, self.e.hash_seed, self.e.hash_mask)

    cdef bint _top_cached(self, Filter filter, vel_sort *order) except -1:
        """Find the top documents in cached columns. Return False if that is not possible."""
        cdef vel_error error
        cdef vel_status status
        cdef vel_filter *f = NULL if filter is None else &filter.f
        with nogil:
            status = engine_enter(self.e)
            if not status:
                status = engine_top_cached(self.e, self.c, f, order, &error)
                engine_leave(self.e)
        if status and status != VEL_NOT_FOUND:
            raise_status(self.e, status, &error)
        return not status

    cdef object _count_columns(self, Filter filter):
        """Count the matches in cached columns, or return None if that is not possible."""
        cdef uint64_t count = 0
        cdef vel_status status
        if not column_cache_is_worthwhile(self.c):
            return None
        with nogil:
            status = engine_enter(self.e)
            if not status:
                status = engine_count_cached(self.e, self.c, &filter.f, &count)
                engine_leave(self.e)
        return None if status else count

    def _run(self, plan, Filter filter, order, uint64_t skip, limit, uint64_t budget=0):
        """Run a plan and return (documents, keys examined, documents examined).

        `documents` is None if the plan was abandoned after `budget` entries (0: no budget). Raises
        IndexGone.
        """
        cdef vel_query q
        cdef _Sources sources
        cdef uint64_t count_max = UINT64_MAX if limit is None else limit
        if plan.kind == "scan":
            return self._run_scan(filter, order, skip, count_max)
        self._check()
        sources = _Sources(plan.sources)
        self._bind(&q, sources, plan, filter)
        q.entry_limit = budget
        try:
            documents = self._run_query(&q, filter, () if plan.ordered else order, plan.estimate,
                                        skip, count_max)
            return documents, q.keys_examined, q.documents_examined
        except IndexGone:
            if not 0 < budget < q.keys_examined:
                raise
            return None, q.keys_examined, q.documents_examined
        finally:
            query_close(&q)

    cdef list _run_query(self, vel_query *q, Filter filter, object order, uint64_t entries,
                         uint64_t skip, uint64_t limit):
        """Run a query that is set up, and return its documents.

        `filter` is the complete filter, `order` the sort to apply afterwards, if any, and `entries`
        the estimated number of entries to examine.
        """
        cdef vel_sort sorting
        if not len(order):
            q.skip, q.limit = skip, limit
            self._walk(q, NULL)
            return self._found(q)
        self._sort_open(&sorting, add_saturated(skip, limit))
        try:
            sort_fields(&sorting, order)
            if (entries > collection_count(self.c) // CACHED_SHARE
                    and column_cache_is_worthwhile(self.c) and self._top_cached(filter, &sorting)):
                q.documents_examined = sort_count(&sorting)
            else:
                self._walk(q, &sorting)
            return self._sorted(&sorting, skip, limit)
        finally:
            sort_close(&sorting)

    def _run_scan(self, Filter filter, order, uint64_t skip, uint64_t limit):
        """Like `_run`, with a full collection scan."""
        cdef vel_sort sorting
        cdef list documents = []
        cdef uint64_t examined = 0
        if filter is None:
            filter = self._filter({})
        if not len(order):
            self._scan_all(filter, skip, None if limit == UINT64_MAX else limit, documents, NULL,
                           &examined)
            return documents, 0, examined
        self._sort_open(&sorting, add_saturated(skip, limit))
        try:
            sort_fields(&sorting, order)
            if self._top_cached(filter, &sorting):
                return self._sorted(&sorting, skip, limit), 0, collection_count(self.c)
            self._scan_all(filter, 0, None, None, &sorting, &examined)
            return self._sorted(&sorting, skip, limit), 0, examined
        finally:
            sort_close(&sorting)

    def _matches(self, Document document, Filter filter):
        """Return whether a document matches a filter of this collection."""
        cdef vel_record r
        record_read(document._record, &r)
        filter_resolve(&filter.f)
        return filter_decide(&filter.f, r.body, r.body_size) == 1

    def _count_plan(self, plan, Filter filter):
        """Count the documents that a plan finds."""
        cdef vel_query q
        cdef _Sources sources
        if plan.kind == "scan":
            return self._count_filter(filter)
        sources = _Sources(plan.sources)
        self._check()
        self._bind(&q, sources, plan, filter)
        try:
            return self._count_query(&q, filter, plan.estimate)
        finally:
            query_close(&q)

    cdef object _count_query(self, vel_query *q, Filter filter, uint64_t entries):
        """Count the matches of a query that is set up and examines about `entries` entries."""
        if entries > collection_count(self.c) // CACHED_SHARE:
            found = self._count_columns(filter)
            if found is not None:
                return found
        q.count_only = True
        self._walk(q, NULL)
        return q.found

    def _count_ranges(self, plan):
        """Count the entries in the ranges of a covering plan, without reading documents.

        Return None if documents may have expired, or an index's multikey state has changed.
        """
        self._check()
        if self._is_due():
            return None
        total = 0
        for source in plan.sources:
            for begin, end in source.ranges:
                total += (<Index>source.index).count_range(begin, end)
            if index_multikey((<Index>source.index).ix) != <uint64_t>source.multikey:
                return None
        return total

    def _with_fields(self, Document document, fields):
        """Return a copy of a stored document with its fields replaced."""
        cdef vel_record r
        cdef vel_buffer body, record
        cdef uint8_t body_stack[BODY_STACK_BYTES]
        cdef uint8_t record_stack[BODY_STACK_BYTES]
        record_read(document._record, &r)
        buffer_borrow(&body, body_stack, BODY_STACK_BYTES)
        buffer_borrow(&record, record_stack, BODY_STACK_BYTES)
        try:
            body_encode(fields, self.c.names, &body)
            r.body, r.body_size = body.data, <uint32_t>body.size
            if buffer_reserve(&record, record_measure(&r)):
                raise MemoryError()
            record_write(&r, record.data)
            return document_new(self._hold(), self.c.names, record.data)
        finally:
            buffer_free(&body)
            buffer_free(&record)


cdef int sort_fields(vel_sort *s, object order) except -1:
    """`order` is ((path, 1 or -1), ...)."""
    cdef bytes text
    for path, direction in order:
        text = (<str>path).encode()
        if sort_by(s, text, <size_t>len(text), direction < 0):
            raise QueryError(f"cannot sort by {path!r:.80}: the field path is invalid or too long, "
                             "or the sort has more than 32 fields")
    return 0


cdef uint64_t add_saturated(uint64_t a, uint64_t b) noexcept:
    return a + b if b <= UINT64_MAX - a else UINT64_MAX
