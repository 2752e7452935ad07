# Execution of query plans. Included by engine.pyx.


DEF CACHED_SHARE = 100  # cached columns are faster if over 1/n of the documents are examined
DEF SORTED_ATTACHED = 256  # documents that are sorted without releasing the GIL
DEF SORTED_CHECKED = 4096  # headers that are taken from a sort between two checks of the limits

cdef extern from "query/sort_file.h" nogil:
    ctypedef struct vel_sort_file:
        pass
    void sort_keep_headers(vel_sort *s)
    void sort_file_open(vel_sort_file *f, vel_sort *sort, uint64_t memory)
    void sort_file_close(vel_sort_file *f)
    vel_status sort_file_next(vel_sort_file *f, const uint8_t **record, vel_error *error)


@cython.final
cdef class _HeaderSort:
    """Reads the result of a sort that keeps only headers, and spills them if they are many."""
    cdef CollectionBase collection
    cdef vel_sort_file f

    def __dealloc__(self):
        sort_file_close(&self.f)

    cdef list take(self, uint64_t skip, uint64_t count):
        """Skip some headers, and return up to `count`. Requires: the sort has ended."""
        cdef const uint8_t *record = NULL
        cdef vel_error error
        cdef vel_status status
        cdef list headers = []
        cdef uint64_t i
        hold = self.collection._hold()
        for i in range(add_saturated(skip, count)):
            status = sort_file_next(&self.f, &record, &error)
            if status == VEL_END:
                break
            if status:
                raise_status(self.collection.e, status, &error)
            if i >= skip:
                headers.append(document_new(hold, self.collection.c.names, record))
            offer_gil_at(i)
            if i % SORTED_CHECKED == SORTED_CHECKED - 1:
                check_limits()
                check_held(len(headers) * DOCUMENT_SIZE)
        return headers


cdef _HeaderSort keep_headers(CollectionBase collection, vel_sort *order, workspace):
    """Make an empty sort keep only headers. It must not be used after the result is freed."""
    cdef _HeaderSort made = _HeaderSort.__new__(_HeaderSort)
    cdef uint64_t memory = UINT64_MAX
    if workspace is not None and workspace.may_spill:
        memory = int(min(workspace.memory, budget() / 2))
    made.collection = collection
    sort_keep_headers(order)
    sort_file_open(&made.f, order, memory)
    return made


cdef class QueryExecutor(ColumnsBase):
    """Adds the execution of plans made by py/embedded/planner/."""

    @property
    def _size(self):
        """The number of documents, including expired ones that have not been removed yet."""
        return collection_count(self.c)

    def _filter_with_id(self, spec):
        """Like `_filter`, but the field "_id" is the document's id."""
        cdef Filter compiled = self._filter(spec)
        filter_read_id(&compiled.f)
        return compiled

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
        cdef vel_status status
        q.e, q.c, q.view = self.e, self.c, self.view
        if query_open(q):
            raise MemoryError()
        status = steps_attached(q, order, False, &error) if query_is_isolated(q) else VEL_OK
        if not (q.done and query_is_isolated(q)) and q.view == NULL:
            if not status or status == VEL_BUSY:
                query_isolate(q, self._open_view(), order)
                status = steps_attached(q, order, False, &error)
        while not q.done and (not status or status == VEL_BUSY):
            status = steps_blocking(q, order, False, &error)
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
        self._add_copies(&q.records, documents)
        return documents

    cdef int _sort_end(self, vel_sort *order) except -1:
        cdef vel_status status
        if sort_count(order) <= SORTED_ATTACHED:
            status = sort_end(order)
        else:
            watch_interrupts(sort_count(order))
            with nogil:
                status = sort_end(order)
            check_interrupts()
        if status:
            raise_status(self.e, status, NULL)
        return 0

    cdef list _sorted(self, vel_sort *order, uint64_t skip, uint64_t limit,
                      _HeaderSort headers=None):
        cdef uint64_t i, end, held = 0
        cdef list documents = []
        self._sort_end(order)
        if headers is not None:
            return headers.take(skip, limit)
        end = sort_count(order)
        if limit < end - min(skip, end):
            end = skip + limit
        hold = self._hold()
        for i in range(skip, end):
            held += record_size(sort_record(order, i)) + DOCUMENT_SIZE
            check_fit(held, 0)
            documents.append(document_new(hold, self.c.names, sort_record(order, i)))
            offer_gil_at(i - skip)
        return documents

    cdef list _page(self, vel_query *q, vel_sort *order, uint64_t skip, uint64_t limit,
                    _HeaderSort headers=None):
        """Return the result of a query that has passed its matches to `order`."""
        if not query_is_sorted(q):
            return self._sorted(order, skip - q.passed, limit, headers)
        query_keep_page(q)
        return self._found(q)

    cdef int _bind(self, vel_query *q, _Sources sources, object plan, Filter filter) except -1:
        """Set up a query from a plan."""
        query_clear(q)
        q.sources, q.source_count = sources.sources, sources.count
        if plan.kind == "intersection":
            q.source_count, q.other = 1, &sources.sources[1]
        q.reverse, q.recheck = plan.reverse, plan.covered
        q.distinct = plan.multikey
        if plan.ties:
            q.ties.first, q.ties.end, q.ties.by_id = plan.ties
        if filter is not None and not plan.covered:
            q.filter = &filter.f
        q.limit = UINT64_MAX
        return 0

    cdef bint _top_cached(self, Filter filter, vel_sort *order) except -1:
        """Find the top documents in cached columns. Return False if that is not possible."""
        cdef vel_error error
        cdef vel_status status
        cdef vel_filter *f = NULL if filter is None else &filter.f
        self._reap_some()
        cdef vel_view *view = self._open_view()
        try:
            watch_interrupts(collection_count(self.c))
            with nogil:
                status = engine_enter(self.e)
                if not status:
                    status = engine_top_cached(view, f, order, &error)
                    engine_leave(self.e)
            check_interrupts()
        finally:
            self._close_view(view)
        if status and status != VEL_NOT_FOUND:
            raise_status(self.e, status, &error)
        return not status

    cdef inline bint _prefers_columns(self, uint64_t entries) noexcept:
        """Whether to try cached columns for a query that would examine this many entries."""
        return (entries > collection_count(self.c) // CACHED_SHARE
                and column_cache_is_worthwhile(self.c))

    cdef object _count_columns(self, Filter filter):
        """Count the matches in cached columns, or return None if that is not possible."""
        cdef uint64_t count = 0
        cdef vel_status status
        self._reap_some()
        cdef vel_view *view = self._open_view()
        try:
            watch_interrupts(collection_count(self.c))
            with nogil:
                status = engine_enter(self.e)
                if not status:
                    status = engine_count_cached(view, &filter.f, &count)
                    engine_leave(self.e)
            check_interrupts()
        finally:
            self._close_view(view)
        return None if status else count

    cdef Filter _compiled(self, object filter):
        """Compile a filter for cached columns, which decline conditions on "_id"."""
        return filter if filter is None or type(filter) is Filter else self._filter(filter)

    def _run(self, plan, Filter filter, order, uint64_t skip, limit, uint64_t budget=0,
             bint headers=False):
        """Run a plan and return (documents, keys examined, documents examined).

        `documents` is None if the plan was abandoned after `budget` entries (0: no budget). With
        `headers`, they may lack their fields. Raises IndexGone.
        """
        cdef vel_query q
        cdef _Sources sources
        cdef uint64_t count_max = UINT64_MAX if limit is None else limit
        if plan.kind == "scan":
            return self._run_scan(filter, order, skip, count_max, headers)
        self._check()
        sources = _Sources(plan.sources)
        self._bind(&q, sources, plan, filter)
        q.entry_limit = budget
        try:
            documents = self._run_query(&q, filter, () if plan.ordered and not plan.ties else order,
                                        plan.estimate, skip, count_max, headers)
            return documents, q.keys_examined, q.documents_examined
        except IndexGone:
            if not 0 < budget < q.keys_examined:
                raise
            return None, q.keys_examined, q.documents_examined
        finally:
            query_close(&q)

    cdef list _run_query(self, vel_query *q, object filter, object order, uint64_t entries,
                         uint64_t skip, uint64_t limit, bint headers=False):
        """Run a query that is set up, and return its documents.

        `filter` is the complete filter, compiled or not, `order` the sort to apply afterwards, if
        any, and `entries` the estimated number of entries to examine.
        """
        cdef vel_sort sorting
        if not len(order) or q.ties.end:
            q.skip, q.limit = skip, limit
        if not len(order):
            q.headers = headers
            self._walk(q, NULL)
            return self._found(q)
        sort_open(&sorting, self.c.names, add_saturated(skip, limit))
        try:
            kept = keep_headers(self, &sorting, self._workspace) if headers else None
            sort_fields(&sorting, order)
            if (not q.ties.end and self._prefers_columns(entries)
                    and self._top_cached(self._compiled(filter), &sorting)):
                q.documents_examined = sort_count(&sorting)
            else:
                self._walk(q, &sorting)
            return self._page(q, &sorting, skip, limit, kept)
        finally:
            sort_close(&sorting)

    def _run_scan(self, Filter filter, order, uint64_t skip, uint64_t limit, bint headers=False):
        """Like `_run`, with a full collection scan."""
        cdef vel_sort sorting
        cdef list documents = []
        cdef uint64_t examined = 0
        if filter is None:
            filter = self._filter({})
        if not len(order):
            self._scan_all(filter, skip, None if limit == UINT64_MAX else limit, documents, NULL,
                           &examined, headers)
            return documents, 0, examined
        sort_open(&sorting, self.c.names, add_saturated(skip, limit))
        try:
            kept = keep_headers(self, &sorting, self._workspace) if headers else None
            sort_fields(&sorting, order)
            if self._top_cached(filter, &sorting):
                return self._sorted(&sorting, skip, limit, kept), 0, collection_count(self.c)
            self._scan_all(filter, 0, None, None, &sorting, &examined)
            return self._sorted(&sorting, skip, limit, kept), 0, examined
        finally:
            sort_close(&sorting)

    def _matches(self, Document document, Filter filter):
        """Return whether a document matches a filter of this collection."""
        return record_matches(document._record, filter)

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

    cdef object _count_query(self, vel_query *q, object filter, uint64_t entries):
        """Count the matches of a query that is set up. The arguments are as for `_run_query`."""
        if self._prefers_columns(entries):
            found = self._count_columns(self._compiled(filter))
            if found is not None:
                return found
        q.count_only = True
        self._walk(q, NULL)
        return q.found

    def _first_from(self, Index index not None, uint64_t multikey, bytes low not None):
        """Return the first document whose key in an index is at least `low`, or None. Raises
        IndexGone, also unless `multikey` is still the index's `multikey_fields`.
        """
        cdef vel_query q
        cdef query_range keys
        cdef query_source source = query_source(index.ix, &keys, 1, False, multikey)
        range_set(&keys, low, AFTER)
        query_clear(&q)
        q.sources, q.source_count, q.recheck, q.limit = &source, 1, True, 1
        try:
            self._walk(&q, NULL)
            return next(iter(self._found(&q)), None)
        finally:
            query_close(&q)

    def _count_ranges(self, plan):
        """Return `_count_entries` for a covering plan."""
        cdef _Sources sources = _Sources(plan.sources)
        self._check()
        return self._count_entries(sources.sources)

    cdef object _count_entries(self, const query_source *source):
        """Count the committed entries of a source, without reading documents.

        Return None if documents may have expired, the index was dropped or its multikey state has
        changed, it has changed since the snapshot, or the ids cannot be counted.
        """
        cdef uint64_t count
        cdef vel_error error
        cdef vel_status status
        if self._is_due():
            return None
        status = query_entries_count(self.e, self.c, self.view, source, MODE_ATTACHED, &count,
                                     &error)
        if status == VEL_BUSY:
            self._before_waiting()
            before_commit_wait()
            with nogil:
                status = engine_enter(self.e)
                if not status:
                    status = query_entries_count(self.e, self.c, self.view, source, MODE_BLOCKING,
                                                 &count, &error)
                    engine_leave(self.e)
        if status == VEL_MISMATCH:
            return None
        if status:
            self._raise_query(status, &error)
        return count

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


cdef vel_status steps_attached(vel_query *q, vel_sort *order, bint some, vel_error *error) noexcept:
    """Take the first steps with the GIL held. The arguments are as for query_run."""
    cdef vel_status status = VEL_OK
    cdef int step
    for step in range(ATTACHED_STEPS):
        status = query_step(q, MODE_ATTACHED, error)
        if not status and order != NULL:
            status = query_sort(q, order, error)
        if status or q.done or (some and q.records.size):
            break
    return status


cdef vel_status steps_blocking(vel_query *q, vel_sort *order, bint some, vel_error *error) noexcept:
    """Call query_run without the GIL."""
    cdef vel_status status
    with nogil:
        status = engine_enter(q.e)
        q.entered = not status
        if not status:
            status = query_run(q, order, some, error)
        if q.entered:
            engine_leave(q.e)
    q.entered = False
    return status


cdef bint record_matches(const uint8_t *record, Filter filter) except -1:
    cdef vel_record r
    cdef c_bool matches
    record_read(record, &r)
    filter_resolve(&filter.f)
    if filter_decide_record(&filter.f, &r, &matches):
        raise MemoryError()
    return matches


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
