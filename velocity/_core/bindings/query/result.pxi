# Declarations, results and index ranges that the query bindings share. Included by engine.pyx.

from cpython.list cimport PyList_SetSlice

from velocity._core import usage

DEF COUNT_MAX = 1 << 31    # queries with a larger offset or limit are planned every time
DEF ATTACHED_STEPS = 4     # slices read before the GIL is released
DEF INLINE_ENTRIES = 512   # index entries that a query of an inline handle may examine
DEF INLINE_BYTES = 1 << 20  # bytes of records that it may return
DEF SHORT_ENTRIES = 256    # like these two, for a query that _find_short runs
DEF SHORT_BYTES = 1 << 20

cdef extern from "base/xxh3.h" nogil:
    uint64_t xxh3_64(const void *data, size_t size, uint64_t seed)


cdef extern from *:
    """
    static inline int velocity_reraise(void) { return -1; }  /* an exception is set */
    """
    int reraise "velocity_reraise"() except -1

cdef extern from "Python.h":
    Py_ssize_t PyUnicode_GET_LENGTH(object text)

cdef extern from "eval/sort.h" nogil:
    void sort_open(vel_sort *s, const vel_names *names, uint64_t limit)
    void sort_close(vel_sort *s)
    vel_status sort_add(vel_sort *s, const uint8_t *record, vel_error *error)
    vel_status sort_by(vel_sort *s, const uint8_t *dotted, size_t size, bint descending)
    vel_status sort_end(vel_sort *s)
    uint64_t sort_count(const vel_sort *s)
    const uint8_t *sort_record(const vel_sort *s, uint64_t i)

cdef extern from "query/column_cache.h" nogil:
    bint column_cache_is_worthwhile(vel_collection *c)

cdef extern from "query/column_top.h" nogil:
    vel_status engine_top_cached(vel_view *view, vel_filter *f, vel_sort *order, vel_error *error)

cdef extern from "query/filter_scan.h" nogil:
    vel_status engine_count_cached(vel_view *view, vel_filter *f, uint64_t *count)

cdef extern from "eval/filter.h" nogil:
    void filter_read_id(vel_filter *f)
    vel_status filter_decide_record(vel_filter *f, const vel_record *r,
                                    c_bool *matches) except VEL_E_PYTHON with gil

COUNTING = "\0count"  # replaces the sort in the shape of a count

cdef extern from "python/pyquery.h":
    ctypedef struct query_shape:
        uint32_t part_count, value_count
        size_t item_count
        bint has_native
        PyObject **values
    bint query_shape_read(query_shape *s, object filter, object sort, uint64_t limit,
                          bint any_ties)
    vel_status query_shape_keys(const void *shape, uint32_t position, vel_buffer *out)
    void query_shape_close(query_shape *s)
    uint32_t query_shape_hash(const query_shape *s)
    object query_shape_parts(const query_shape *s)
    bint query_shape_equal(const query_shape *s, object parts)

cdef extern from "query/query.h" nogil:
    const size_t INDEX_AFTER
    const uint64_t UINT64_MAX
    ctypedef struct query_range:
        const uint8_t *begin
        const uint8_t *end
        uint32_t begin_size, end_size, prefix_size
    ctypedef struct query_source:
        vel_index *index
        const query_range *ranges
        size_t range_count
        bint merged
        uint64_t multikey
    ctypedef struct query_ties:
        uint32_t first, end
        int by_id
    ctypedef struct vel_query:
        vel_engine *e
        vel_collection *c
        vel_view *view
        const query_source *sources
        size_t source_count
        const query_source *other
        bint reverse, recheck, distinct, count_only, headers, entered, locked, done
        call_mode mode
        vel_filter *filter
        query_ties ties
        uint64_t skip, limit, entry_limit, byte_limit, outrun_at
        uint64_t found, passed, keys_examined, documents_examined
        vel_buffer records
    void query_clear(vel_query *q)
    vel_status query_open(vel_query *q)
    bint query_find_untied(vel_query *q)
    void query_restart(vel_query *q)
    void query_close(vel_query *q)
    vel_status query_step(vel_query *q, call_mode mode, vel_error *error)
    vel_status query_run(vel_query *q, vel_sort *order, bint some, vel_error *error)
    vel_status query_entries_count(vel_engine *e, vel_collection *c, const vel_view *view,
                                   const query_source *s, call_mode mode, uint64_t *count,
                                   vel_error *error)
    bint query_is_isolated(const vel_query *q)
    void query_isolate(vel_query *q, vel_view *view, vel_sort *order)
    bint query_range_is_point(const query_range *r)
    bint query_ids_count(vel_engine *e, vel_collection *c, const query_range *range,
                         uint64_t *count)
    vel_status query_ids_fault_in(vel_engine *e, vel_collection *c, const query_range *range,
                                  vel_error *error)
    bint query_is_sorted(const vel_query *q)
    uint64_t query_keep_page(vel_query *q)
    vel_status query_sort(vel_query *q, vel_sort *order, vel_error *error)
    vel_status query_choose(void *context, vel_write *write, vel_error *error)
    uint64_t collection_metadata_changes(const vel_collection *c)
    vel_status engine_apply_chosen(vel_engine *e, vel_write *write,
                                   vel_status (*choose)(void *, vel_write *, vel_error *),
                                   void *context, int64_t now, int flags, vel_outcome *outcome,
                                   vel_error *error)
    uint32_t record_measure(vel_record *r)
    void record_write(const vel_record *r, uint8_t *to)

AFTER = b"\xff" * INDEX_AFTER


cdef object copy_filter(object value):
    """Deep-copy a filter for later use, since the caller may modify it."""
    if type(value) is str or type(value) is int or type(value) is float or value is None:
        return value
    if type(value) is dict or isinstance(value, Mapping):
        return {name: copy_filter(item) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [copy_filter(item) for item in value]
    return value


cdef reject_change():
    raise TypeError("a QueryResult is read-only. Use list(result)")


@cython.final
cdef class QueryResult(list):
    """The documents that a query found, in order.

    A result is a read-only list, so serializers such as FastAPI's accept it. Queries such as `find`
    return it; applications do not need to construct one.

    Args:
        documents: The documents found.
        has_more: Whether more matches follow them.
        total: The number of matches, or `None` to count them on first access.
        collection: The collection in which to count them.
        filter: The filter with which to count them.
    """
    cdef readonly list documents
    """The documents found, at most `limit` of them."""
    cdef readonly bint has_more
    """Whether more matches follow the last document returned."""
    cdef object _total         # None until counted
    cdef object _collection, _filter
    cdef double _staleness

    def __init__(self, list documents, bint has_more, total=None, collection=None, filter=None):
        self.fill(documents, has_more, total, collection, filter)

    cdef int fill(self, list documents, bint has_more, total, collection, filter) except -1:
        self.documents = documents
        self._documents_changed()
        self.has_more = has_more
        self._total = total
        if (isinstance(collection, CollectionBase)
                and (<CollectionBase>collection)._waiting is not None):  # counting may wait
            collection = (<CollectionBase>collection)._waiting
        self._collection = collection
        self._filter = copy_filter(filter) if total is None else None
        return 0

    cpdef _documents_changed(self):
        """Update the list's own items, which C code reads. Applications may modify `documents`."""
        PyList_SetSlice(self, 0, INT64_MAX, self.documents)

    @property
    def sort(self):
        return usage.SORT.__get__(self, QueryResult)

    @property
    def limit(self):
        return usage.LIMIT.__get__(self, QueryResult)

    @property
    def skip(self):
        return usage.SKIP.__get__(self, QueryResult)

    def clear(self):
        reject_change()

    def pop(self, place=-1):
        reject_change()

    def remove(self, document):
        reject_change()

    def append(self, document):
        reject_change()

    def extend(self, documents):
        reject_change()

    def insert(self, place, document):
        reject_change()

    def reverse(self):
        reject_change()

    def __dir__(self):
        return [name for name in dir(QueryResult) if name not in ("sort", "limit", "skip")]

    def __setitem__(self, place, value):
        reject_change()

    def __delitem__(self, place):
        reject_change()

    def __hash__(self):
        return object.__hash__(self)

    def __eq__(self, other):
        """Results are hashable, so two of them compare by identity."""
        return self is other if type(other) is QueryResult else self.documents == other

    def __ne__(self, other):
        return not self == other

    def copy(self):
        """Return the documents as a new list, which can be modified."""
        return self.documents.copy()

    def __iadd__(self, other):
        return [*self, *other]

    def __imul__(self, count):
        return self.documents * count

    def __reversed__(self):
        return reversed(self.documents)

    def __contains__(self, document):
        return document in self.documents

    @property
    def total(self):
        """The number of all matches, regardless of `limit` and `offset`.

        It may be counted on first access, and then reflects writes made since the query. With
        asyncio, await the collection's `count` instead.
        """
        with cython.critical_section(self):
            if self._total is not None:
                return self._total
        total = self._collection.count(self._filter)
        with cython.critical_section(self):
            if self._total is None:  # another thread may have set it
                self._total = total
            return self._total

    @property
    def staleness(self):
        """The replication lag in seconds of the node that served the read.

        It is 0.0 unless the read used a weaker consistency level than the collection's.
        """
        return self._staleness

    def to_pandas(self):
        """Return the documents as a `pandas.DataFrame`, in order. See `Collection.to_pandas`."""
        return frame_builder(self.documents)

    def _set_staleness(self, double seconds):
        self._staleness = seconds

    def __reduce__(self):
        """The copy has no collection, so the total is counted now."""
        return QueryResult, (self.documents, self.has_more, self.total)

    def __iter__(self):
        return iter(self.documents)

    def __len__(self):
        return len(self.documents)

    def __getitem__(self, place):
        return self.documents[place]

    def __repr__(self):
        return query_result_repr(self.documents, self.has_more)

    def _repr_html_(self):
        from velocity._core.html import table  # only notebooks need it
        return table(self.documents, "More documents match." if self.has_more else "")


cdef object frame_builder = None


def set_frame_builder(builder):
    """Set the function that converts the documents of a result to a DataFrame."""
    global frame_builder
    frame_builder = builder


class IndexGone(Exception):
    """A plan cannot be used: its index was dropped, or it was made for other values."""


@cython.final
cdef class IdIndex:
    """The ids of a collection, which the planner uses like a unique Index on "_id"."""
    cdef CollectionBase collection
    cdef readonly str name
    cdef readonly list fields
    cdef readonly bint unique
    cdef readonly int multikey_fields

    def __cinit__(self, CollectionBase collection not None):
        self.collection, self.name, self.fields, self.unique = collection, "_id", [("_id", 1)], True

    def count_range(self, bytes low not None, bytes high not None):
        """Estimate the number of ids whose keys k have low <= k < high."""
        cdef uint64_t count
        cdef CollectionBase c = self.collection
        cdef query_range keys
        cdef vel_error error
        cdef vel_status status
        range_set(&keys, low, high)
        if query_ids_count(c.e, c.c, &keys, &count) or query_range_is_point(&keys):
            return count
        with nogil:
            status = engine_enter(c.e)
            if not status:
                status = query_ids_fault_in(c.e, c.c, &keys, &error)
                engine_leave(c.e)
        if status:
            c._check()
            raise_status(c.e, status, &error)
        query_ids_count(c.e, c.c, &keys, &count)
        return count


cdef vel_index *index_of(object index) except? NULL:
    """Return the core's index of an Index, or NULL for the ids."""
    return NULL if index is None or type(index) is IdIndex else (<Index?>index).ix


@cython.final
cdef class _Sources:
    """A plan's ranges as C structs. The plan keeps the indexes and the bounds alive."""
    cdef query_source *sources
    cdef query_range *ranges
    cdef size_t count

    def __cinit__(self, sources):
        cdef size_t total = 0, i
        for source in sources:
            total += len(source.ranges)
        self.count = len(sources)
        self.sources = <query_source *>PyMem_Calloc(self.count + 1, sizeof(query_source))
        self.ranges = <query_range *>PyMem_Calloc(total + 1, sizeof(query_range))
        if self.ranges == NULL or self.sources == NULL:
            raise MemoryError()
        total = 0
        for i in range(self.count):
            self.sources[i].index = index_of(sources[i].index)
            self.sources[i].ranges = self.ranges + total
            self.sources[i].range_count = len(sources[i].ranges)
            self.sources[i].multikey = sources[i].multikey
            self.sources[i].merged = sources[i].prefixes is not None
            for begin, end in sources[i].ranges:
                range_set(&self.ranges[total], begin, end)
                total += 1
            for n, size in enumerate(sources[i].prefixes or ()):
                (<query_range *>self.sources[i].ranges)[<size_t>n].prefix_size = size

    def __dealloc__(self):
        PyMem_Free(self.sources)
        PyMem_Free(self.ranges)


cdef int range_set(query_range *r, bytes begin, bytes end) except -1:
    r.begin, r.begin_size = begin, <uint32_t>len(begin)
    r.end, r.end_size = end, <uint32_t>len(end)
    return 0
