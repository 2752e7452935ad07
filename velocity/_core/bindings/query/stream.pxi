# The steps of a query whose matches are consumed a few at a time (py/embedded/streams.py).
# Included by engine.pyx.
#
# Nothing is locked or pinned between two calls. An object belongs to one thread at a time. A
# *header* is a document without its fields.
#
# On live data, inserts can be faster than a walk. One that has examined far more than it expected
# is *outrun*: it then ignores the documents that are inserted later, so that it ends.

DEF ROUND = 256            # matches that a walk looks for, or documents that are reread, at a time
DEF OUTRUN_SLACK = 1024    # entries, in addition to twice the expected number
DEF OUTRUN_STEP_NS = 10000000

cdef extern from "query/query.h" nogil:
    const size_t QUERY_STEP_BYTES
    bint query_has_visited(const vel_query *q, uint64_t hash)
    void query_extend(vel_query *q, uint64_t more)
    uint64_t query_remaining(const vel_query *q)
    int64_t query_newest_stamp(vel_engine *e)
    vel_status engine_read_hashes_within(vel_engine *e, vel_collection *c, vel_view *view,
                                         index_read *reads, size_t *count, size_t bytes,
                                         call_mode mode, bint locked, vel_buffer *arena,
                                         vel_error *error)
    bint record_has_id(const uint8_t *record, const uint8_t *id, size_t id_size)

cdef extern from "query/filter_scan.h" nogil:
    void scan_collect_headers(vel_scan *s)


@cython.final
cdef class IndexWalk:
    """Reads the matches of a plan that uses indexes or the ids.

    The caller probably needs only the first `wanted` (None: all). The walk is abandoned after
    `budget` entries (0: never). It returns each document at most once, but `headers` may repeat.
    """
    cdef QueryExecutor collection
    cdef object plan, filter   # they keep the query's inputs alive
    cdef _Sources sources
    cdef bint is_gone          # the next step raises IndexGone
    cdef bytes last_id         # of the last match of a walk over the ids
    cdef vel_query q

    def __cinit__(self, QueryExecutor collection not None, plan, Filter filter, wanted,
                  uint64_t budget, bint headers):
        collection._check()
        self.collection, self.plan, self.filter = collection, plan, filter
        self.sources = _Sources(plan.sources)
        collection._bind(&self.q, self.sources, plan, filter)
        self.q.e, self.q.c, self.q.view = collection.e, collection.c, collection.view
        self.q.distinct, self.q.headers = not headers and plan.kind != "id", headers
        self.q.limit = ROUND if wanted is None else min(max(wanted, 1), ROUND)
        self.q.ties.by_id = 0  # it would leave a tie unfinished
        self.q.entry_limit, self.q.outrun_at = budget, 2 * plan.estimate + OUTRUN_SLACK
        if query_open(&self.q):
            raise MemoryError()

    def __dealloc__(self):
        if self.q.e != NULL:
            query_close(&self.q)

    @property
    def is_between_ties(self):
        """Whether the matches so far precede all later ones in the sort order."""
        return self.q.done

    @property
    def is_sorted(self):
        """Whether the matches since the walk was last between ties are in the sort order."""
        return query_is_sorted(&self.q)

    def step(self):
        """Return the matches among the next entries, or None at the end. Raises IndexGone."""
        cdef vel_error error
        cdef vel_status status
        if self.is_gone:
            raise IndexGone()
        if self.q.done:
            if query_remaining(&self.q):
                return None
            query_extend(&self.q, ROUND)
        self.collection._check_nowait(False)
        check_limits()
        status = steps_attached(&self.q, NULL, True, &error)
        if status == VEL_BUSY or not (status or self.q.done or self.q.records.size):
            status = steps_blocking(&self.q, NULL, True, &error)
        self.is_gone = status == VEL_MISMATCH  # the matches so far count as visited
        if status and not self.is_gone:
            self.collection._raise_query(status, &error)
        documents = self.collection._found(&self.q)
        if documents and self.plan.kind == "id":
            self.last_id = id_encoded(documents[len(documents) - 1])
        return documents

    def has_visited(self, Document document not None):
        """Return whether the walk has passed the stored document with this id."""
        cdef const uint8_t *record = document._record
        if self.last_id is not None:
            id = id_encoded(document)
            return id >= self.last_id if self.q.reverse else id <= self.last_id
        return query_has_visited(
            &self.q, engine_hash(self.q.e, record_id(record), record_id_size(record)))


@cython.final
@cython.no_gc_clear
cdef class TableWalk:
    """Reads the headers of the matches in a full collection scan. `any_order` is as in vel_scan."""
    cdef QueryExecutor collection
    cdef Filter filter
    cdef vel_scan s
    cdef uint64_t outrun_at
    cdef int64_t newest        # as in vel_query
    cdef vel_buffer older      # the matches that were not created after that

    def __cinit__(self, QueryExecutor collection not None, Filter filter not None, bint any_order):
        self.collection, self.filter = collection, filter
        self.outrun_at = 2 * collection_count(collection.c) + OUTRUN_SLACK
        filter.scan_begin(&self.s, collection.c.names, 0, None, True)
        scan_collect_headers(&self.s)
        self.s.any_order, self.s.walk.view = any_order, collection.view

    def __dealloc__(self):
        buffer_free(&self.older)
        scan_close(&self.s)

    def step(self):
        """Return the headers of the next matches, or None at the end."""
        cdef QueryExecutor c = self.collection
        cdef vel_error error
        cdef vel_status status
        cdef list headers = []
        if self.s.walk.done:
            return None
        c._check()
        check_limits()
        watch_interrupts(collection_count(c.c))
        with nogil:
            status = engine_enter(c.e)
            if not status:
                if self.s.examined > self.outrun_at:
                    status = self.scan_older(c.e, c.c, &error)
                else:
                    status = engine_scan_next(c.e, c.c, &self.s, &error)
                engine_leave(c.e)
        check_interrupts()
        if status:
            c._check()
            raise_status(c.e, status, &error)
        self.filter.scan_decide(&self.s)
        if self.newest and keep_older(&self.s.found, self.newest, &self.older):
            raise MemoryError()
        document_new_many(c._hold(), c.c.names, &self.older, headers)
        document_new_many(c._hold(), c.c.names, &self.s.found, headers)
        return headers

    cdef vel_status scan_older(self, vel_engine *e, vel_collection *c,
                               vel_error *error) noexcept nogil:
        """Scan for a while, however many new documents match."""
        cdef int64_t end = clock_monotonic_ns() + OUTRUN_STEP_NS
        cdef vel_status status
        if not self.newest:
            self.newest = query_newest_stamp(e)
        while True:
            status = engine_scan_next(e, c, &self.s, error)
            if not status:
                status = keep_older(&self.s.found, self.newest, &self.older)
            if (status or self.s.walk.done or self.s.unsure.size
                    or self.older.size >= QUERY_STEP_BYTES or clock_monotonic_ns() >= end):
                return status


cdef vel_status keep_older(vel_buffer *records, int64_t newest, vel_buffer *kept) noexcept nogil:
    """Empty `records`, and append to `kept` those that were not created after `newest`."""
    cdef vel_record r
    cdef vel_status status = VEL_OK
    cdef size_t at = 0
    while at < records.size and not status:
        record_read(records.data + at, &r)
        if r.created <= newest:
            status = record_append(kept, records.data + at)
        at += vel_align8(r.size)
    records.size = 0
    return status


@cython.final
cdef class Sorter:
    """Sorts stored documents, and keeps the headers of the first `wanted` (None: all)."""
    cdef QueryExecutor collection
    cdef vel_sort s
    cdef _HeaderSort headers
    cdef bint is_sorted

    def __cinit__(self, QueryExecutor collection not None, order, wanted, workspace=None):
        self.collection = collection
        sort_open(&self.s, collection.c.names, UINT64_MAX if wanted is None else wanted)
        self.headers = keep_headers(collection, &self.s, workspace)
        sort_fields(&self.s, order)

    def __dealloc__(self):
        sort_close(&self.s)

    def add(self, documents):
        """Add the documents of an iterable."""
        cdef Document document
        cdef vel_error error
        cdef vel_status status
        for document in documents:
            status = sort_add(&self.s, document._record, &error)
            if status:
                raise_status(self.collection.e, status, &error)

    def add_scan(self, Filter filter not None):
        """Add the matches in a full collection scan. Requires: nothing has been added."""
        self.collection._check()
        if not self.collection._top_cached(filter, &self.s):
            self.collection._scan_all(filter, 0, None, None, &self.s)

    def take(self, uint64_t count):
        """Return the next `count` headers, or those that remain. Nothing may be added afterwards.
        """
        if not self.is_sorted:
            self.collection._sort_end(&self.s)
            self.is_sorted = True
        return self.headers.take(0, count)


def reread(CollectionBase collection not None, list headers not None, size_t start,
           Filter filter not None):
    """Read the documents of some headers from index `start`, fewer if they are large.

    Return those that still exist and match, and the index at which to continue.
    """
    cdef index_read reads[ROUND]
    cdef vel_buffer arena
    cdef const uint8_t *header
    cdef const uint8_t *record
    cdef list documents = []
    cdef size_t i, count = min(<size_t>len(headers) - start, <size_t>ROUND)
    collection._check_nowait(False)
    check_limits()
    for i in range(count):
        header = (<Document?>headers[start + i])._record
        reads[i].hash = engine_hash(collection.e, record_id(header), record_id_size(header))
    memset(&arena, 0, sizeof(arena))
    try:
        count = read_some(collection, reads, count, &arena)
        hold = collection._hold()
        for i in range(count):
            header = (<Document>headers[start + i])._record
            record = record_of(header, arena.data + reads[i].at, reads[i].count)
            if record != NULL and (record_stamp(record) == record_stamp(header)
                                   or record_matches(record, filter)):
                documents.append(document_new(hold, collection.c.names, record))
        return documents, start + count
    finally:
        buffer_free(&arena)


cpdef list read_ids(CollectionBase c, list ids, size_t start):
    cdef index_read reads[ROUND]
    cdef vel_buffer arena
    cdef const char *id
    cdef const uint8_t *record
    cdef Py_ssize_t size
    cdef list documents = []
    cdef size_t i, count = min(<size_t>len(ids) - start, <size_t>ROUND)
    c._check()
    check_limits()
    for i in range(count):
        id = id_bytes(ids[start + i], &size)
        reads[i].hash = engine_hash(c.e, id, size)
    memset(&arena, 0, sizeof(arena))
    try:
        count = read_some(c, reads, count, &arena)
        hold = c._hold()
        for i in range(count):
            id = id_bytes(ids[start + i], &size)
            record = record_with_id(<const uint8_t *>id, size, arena.data + reads[i].at,
                                    reads[i].count)
            documents.append(None if record == NULL else document_new(hold, c.c.names, record))
        return documents
    finally:
        buffer_free(&arena)


cdef size_t read_some(CollectionBase c, index_read *reads, size_t count,
                      vel_buffer *arena) except? 0:
    """Read the documents of the first requests, up to the size of a step. Return how many."""
    cdef vel_error error
    cdef size_t done = count
    cdef vel_status status = engine_read_hashes_within(
        c.e, c.c, c.view, reads, &done, QUERY_STEP_BYTES, MODE_ATTACHED, False, arena, &error)
    if status == VEL_BUSY:
        arena.size, done = 0, count
        with nogil:
            status = engine_enter(c.e)
            if not status:
                status = engine_read_hashes_within(c.e, c.c, c.view, reads, &done, QUERY_STEP_BYTES,
                                                   MODE_BLOCKING, False, arena, &error)
                engine_leave(c.e)
    if status:
        c._check()
        raise_status(c.e, status, &error)
    return done


cdef const uint8_t *record_of(const uint8_t *header, const uint8_t *record, size_t count) noexcept:
    """Find a header's document among consecutive records. One that was deleted and inserted again
    is another document, which may have a header of its own.
    """
    cdef vel_record old, now
    record_read(header, &old)
    record = record_with_id(old.id, old.id_size, record, count)
    if record == NULL:
        return NULL
    record_read(record, &now)
    return record if now.created <= old.created else NULL


cdef const uint8_t *record_with_id(const uint8_t *id, size_t id_size, const uint8_t *record,
                                   size_t count) noexcept:
    """Find a document among consecutive records."""
    cdef size_t i
    for i in range(count):
        if record_has_id(record, id, id_size):
            return record
        record += vel_align8(record_size(record))
    return NULL


def selector(QueryBase collection not None, fields):
    """Return a function that projects a stored document, or None if that requires Python."""
    cdef _Selection selection = collection._selection(fields)
    if selection is None:
        return None
    return lambda document: selection.part(collection, (<Document?>document)._record)
