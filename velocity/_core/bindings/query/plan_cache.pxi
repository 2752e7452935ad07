# The plan cache, keyed by query shape. Included by engine.pyx.
#
# A shape is a filter and a sort without the values (python/pyquery.h). One plan serves all values,
# so a frequent query costs a dict lookup and the encoding of its keys. CachedPlan, in
# py/embedded/planner/, defines what is cached.

DEF SHAPES_PER_HASH = 4    # plans that a handle caches for each of the 256 hashes
DEF RANGES_STACK_BYTES = 512      # stack buffer for range bounds
DEF SHAPE_FILTERS = 64     # compiled filters that a plan caches
DEF ENTRY_LIMIT = 1000        # entries that a cached plan may always examine
DEF TEMPORARY_USES = 64    # lookups of a temporary plan before the index walk is retried
DEF WALK_SLACK = 64        # entries that a walk may read, however few a rival has
DEF WALK_ENTRIES_MIN = 4.0  # minimum entries expected per match: 1 / MATCHES_RESIDUAL


cdef struct bound_query:             # a cached plan bound to a query's values
    query_shape shape          # includes the values
    vel_query q
    vel_buffer bytes           # the range bounds
    uint8_t stack[RANGES_STACK_BYTES]
    query_range ranges[SHAPE_RANGES]
    size_t range_count
    query_source sources[SHAPE_SOURCES]
    size_t source_count
    uint64_t budget            # entries after which a rival is cheaper than continuing


cdef inline void bound_query_open(bound_query *a) noexcept:
    a.shape.part_count = a.shape.value_count = 0
    a.range_count = a.source_count = 0
    a.budget = UINT64_MAX
    buffer_borrow(&a.bytes, a.stack, RANGES_STACK_BYTES)
    query_clear(&a.q)


cdef inline void bound_query_close(bound_query *a) noexcept:
    query_close(&a.q)
    buffer_free(&a.bytes)
    query_shape_close(&a.shape)


@cython.final
cdef class _CachedSource:
    """A cached plan's access to one index: equality on leading fields, then an optional range."""
    cdef Index index
    cdef uint64_t multikey     # the index's multikey state at planning time
    cdef uint32_t fields       # leading fields that equal a value, or one of several
    cdef uint32_t first[INDEX_FIELDS_MAX]    # position of the first value in the filter
    cdef uint32_t choices[INDEX_FIELDS_MAX]  # number of consecutive values
    cdef size_t ranges         # one per combination of these values
    cdef uint32_t merged       # leading fields that form the prefix of merged ranges, or 0
    cdef object range_of       # for the next field: values -> (begin, end); None: no range

    def __init__(self, source):
        self.index, self.multikey = source.index, source.multikey
        self.merged, self.range_of = source.merged, source.range_of
        self.ranges, self.fields = 1, 0
        for first, choices in source.equals:
            self.first[self.fields], self.choices[self.fields] = first, choices
            self.ranges *= <size_t>choices
            self.fields += 1

    cdef inline bint is_current(self) noexcept:
        return index_multikey(self.index.ix) == self.multikey

    cdef inline bint bind(self, bound_query *a) except -1:
        """Add a source for the bound values. Return False if nothing can match.

        Range bounds remain offsets until resolve_ranges. Raises SchemaError for an invalid value.
        """
        cdef bytes first = b"", last = ENTRY_AFTER
        cdef size_t n
        cdef query_source *source = &a.sources[a.source_count]
        if self.range_of is not None:
            part = self.range_of([<object>a.shape.values[n] for n in range(a.shape.value_count)])
            if part is None:
                return False
            first, last = part
        source.index, source.multikey = self.index.ix, self.multikey
        source.ranges, source.range_count = &a.ranges[a.range_count], self.ranges
        source.merged = self.merged > 0
        for n in range(self.ranges):
            self.add_range(n, first, last, a)
        a.source_count += 1
        return True

    cdef uint64_t entries(self, bound_query *a) except? 0:
        """Count the entries for the bound values. Requires: `a` has no sources."""
        cdef bint exact
        try:
            if not self.bind(a):
                return 0
            resolve_ranges(a)
            return range_entries(a, &exact)
        finally:
            a.range_count = a.source_count = a.bytes.size = 0

    cdef inline int add_range(self, size_t n, bytes first, bytes last, bound_query *a) except -1:
        """Append the bounds of range n: a combination of values, followed by `first` or `last`. If
        `first` is empty, the lower bound is a prefix of the upper one and shares its bytes.
        """
        cdef size_t start = a.bytes.size, size
        cdef query_range *made = &a.ranges[a.range_count]
        cdef uint32_t i, position
        made.prefix_size = 0
        for i in range(self.fields):
            position = self.first[i]
            if self.choices[i] > 1:
                position += <uint32_t>(n % self.choices[i])
                n //= self.choices[i]
            pykey_append(<object>a.shape.values[position], self.index.ix.descending[i] != 0,
                         <size_t>-1, &a.bytes)
            if i + 1 == self.merged:
                made.prefix_size = <uint32_t>(a.bytes.size - start)
        size = a.bytes.size - start
        made.begin = made.end = <const uint8_t *>start
        made.begin_size = <uint32_t>(size + <size_t>len(first))
        made.end_size = <uint32_t>(size + <size_t>len(last))
        if first:
            append(&a.bytes, <const char *>first, <size_t>len(first))
            made.end = <const uint8_t *>a.bytes.size
            if buffer_reserve(&a.bytes, size):
                raise MemoryError()
            append(&a.bytes, a.bytes.data + start, size)
        a.range_count += 1
        return append(&a.bytes, <const char *>last, <size_t>len(last))


@cython.final
cdef class _Shape:
    """A query shape and its cached plan."""
    cdef tuple parts           # the shape
    cdef readonly uint32_t hash  # of `parts`
    cdef uint64_t version      # index version
    cdef _CachedSource source   # access to the first index; None: a full scan
    cdef tuple others          # accesses to further indexes, or None
    cdef tuple rivals          # sources that may be cheaper for other values, or None
    cdef bint temporary        # replaces a walk that was abandoned
    cdef uint64_t uses         # lookups of a temporary plan
    cdef bint is_union         # the union of the sources; otherwise their intersection
    cdef bint reverse
    cdef bint distinct         # a document may be found more than once
    cdef object order          # sort to apply afterwards; None: index order
    cdef uint64_t documents    # replan if the collection grows beyond this
    cdef list constants        # (position, value): the values for which the plan is valid
    cdef list limits           # (position, types, low, high, set of values or None): likewise
    cdef tuple rest            # filter fields left to the residual filter
    cdef tuple rest_positions  # positions of their values
    cdef dict filters          # those values and their types -> compiled residual filter
    cdef uint64_t per_document  # entry limit per requested document
    cdef uint64_t total        # entry limit if all documents are requested

    cdef inline bint is_plain(self) noexcept:
        """Return whether one index yields the documents in the requested order."""
        return (self.source is not None and self.others is None and self.order is None
                and not self.is_union)

    cdef int load(self, plan, uint64_t version, uint64_t examined, limit) except -1:
        """Copy a CachedPlan; see QueryBase._cache_plan."""
        cdef list sources = [_CachedSource(source) for source in plan.sources]
        self.version, self.is_union, self.reverse = version, plan.kind == "union", plan.reverse
        self.source = sources[0] if sources else None
        self.others = tuple(sources[1:]) or None
        self.rivals = tuple([_CachedSource(source) for source in plan.rivals]) or None
        self.distinct, self.order = plan.distinct, plan.order or None
        self.documents, self.temporary = plan.documents, plan.temporary
        self.constants, self.limits = plan.constants or None, plan.limits or None
        self.rest, self.rest_positions = plan.rest, plan.rest_positions
        self.filters = {}
        self.total = self.per_document = 10 * examined
        if limit is not None and self.order is None:
            self.per_document = 10 * (examined // <uint64_t>limit + 1)
        return 0

    cdef bint replaces(self, _Shape other) except -1:
        """Return whether an older plan is obsolete. Rivals coexist: each query selects one."""
        if self.parts != other.parts:
            return False
        if self.temporary:
            return other.temporary and self.constants == other.constants
        return (self.rivals is None or other.rivals is None
                or self.source.index.ix == other.source.index.ix)

    cdef inline bint suits(self, uint64_t limit, bound_query *a) except -1:
        """Return whether the plan is still a good choice for values for which it is valid."""
        if self.temporary:
            self.uses += 1
            return self.uses <= TEMPORARY_USES
        return self.rivals is None or self.beats_rivals(limit, a)

    cdef bint beats_rivals(self, uint64_t limit, bound_query *a) except -1:
        """Return whether the index counts for these values support the plan, as in the planner.
        Near the break-even point both rivals pass, so that such queries are not planned every time.
        """
        cdef uint64_t own, rival = UINT64_MAX
        try:
            own = self.source.entries(a)
            if own <= WALK_SLACK:
                return True
            for other in self.rivals:
                rival = min(rival, (<_CachedSource>other).entries(a))
        except SchemaError:
            return False  # planning reports it
        if self.order is not None:
            return own <= 2 * walk_length(rival, own, limit)
        if walk_length(own, rival, limit) > walk_budget(rival):
            return False
        a.budget = walk_budget(rival)
        return True

    cdef inline bint is_current(self, vel_collection *c) except -1:
        """Return whether the plan is still valid: the multikey state of its indexes is unchanged,
        and the collection has not outgrown it.
        """
        if self.source is not None and not self.source.is_current():
            return False
        if self.others is not None:
            for other in self.others:
                if not (<_CachedSource>other).is_current():
                    return False
        return collection_count(c) <= self.documents

    cdef inline bint is_valid_for(self, bound_query *a) except -1:
        """Return whether the plan is valid for the bound values."""
        if self.limits is None and self.constants is None:
            return True
        for position, allowed, low, high, among in self.limits or ():
            value = <object>a.shape.values[<uint32_t>position]
            if type(value) not in allowed or (among is not None and value not in among):
                return False
            if type(value) is datetime and value.utcoffset() is None:
                return False  # planning reports it
            if low is not None and not (value >= low[0] if low[1] else value > low[0]):
                return False
            if high is not None and not (value <= high[0] if high[1] else value < high[0]):
                return False
        for position, constant in self.constants or ():
            value = <object>a.shape.values[<uint32_t>position]
            if value is not constant and (
                    value != constant or type(value) is not type(constant)):
                return False
        return True

    cdef inline bint bind(self, bound_query *a) except -1:
        """Set up a.q for the bound values. Return False if nothing can match. Raises SchemaError
        for an invalid value.
        """
        if not self.source.bind(a) and not self.is_union:
            return False
        if self.others is not None:
            for other in self.others:
                if not (<_CachedSource>other).bind(a) and not self.is_union:
                    return False
        resolve_ranges(a)
        a.q.sources, a.q.source_count = a.sources, a.source_count
        if self.others is not None and not self.is_union:
            a.q.source_count, a.q.other = 1, &a.sources[1]
        a.q.reverse, a.q.distinct = self.reverse, self.distinct
        a.q.recheck = self.others is None and not self.is_union
        return a.source_count > 0

    cdef Filter rest_filter(self, QueryBase collection, dict filter, bound_query *a):
        """Return the compiled residual filter: the conditions that the ranges do not cover."""
        cdef Filter found
        cdef uint32_t position
        cdef list key = [<object>a.shape.values[position] for position in self.rest_positions]
        key += [type(value) for value in key]  # 1, 1.0 and True are equal as dict keys
        cache_key = tuple(key)
        found = self.filters.get(cache_key)
        if found is None:
            if len(self.filters) >= SHAPE_FILTERS:
                self.filters.clear()
            found = collection._filter({name: filter[name] for name in self.rest})
            self.filters[cache_key] = found
        return found

    cdef object prepare(self, QueryBase collection, dict filter, uint64_t limit, bound_query *a):
        """Like `bind`, and also set the limits and the residual filter. Return an object that must
        outlive the query, or None if nothing can match.
        """
        cdef Filter rest
        if not self.bind(a):
            return None
        a.q.limit = limit if self.order is None else UINT64_MAX
        a.q.entry_limit = ENTRY_LIMIT + (
            self.total if a.q.limit == UINT64_MAX else self.per_document * limit)
        a.q.entry_limit = min(a.q.entry_limit, a.budget)
        if not self.rest:
            return self
        rest = self.rest_filter(collection, filter, a)
        a.q.filter = &rest.f
        return rest


cdef inline void resolve_ranges(bound_query *a) noexcept:
    """Convert the range bounds from offsets to pointers."""
    cdef size_t n
    for n in range(a.range_count):
        a.ranges[n].begin = a.bytes.data + <size_t>a.ranges[n].begin
        a.ranges[n].end = a.bytes.data + <size_t>a.ranges[n].end


cdef inline double walk_length(double entries, double matches, double limit) noexcept:
    """Return the expected number of entries read to find `limit` of the matches."""
    return min(entries, limit * max(entries / max(matches, 1.0), WALK_ENTRIES_MIN))


cpdef uint64_t walk_budget(uint64_t rival) noexcept:
    """Return the entries after which a walk is abandoned for a plan that reads at most `rival`."""
    return 2 * rival + WALK_SLACK


cdef int append(vel_buffer *to, const void *bytes, size_t size) except -1:
    if buffer_reserve(to, size):
        raise MemoryError()
    if size:
        memcpy(to.data + to.size, bytes, size)
    to.size += size
    return 0


cdef uint64_t range_entries(const bound_query *a, bint *exact) noexcept:
    """Count the entries in the ranges. Clears *exact if a range is unloaded or an index dropped."""
    cdef uint64_t all = 0, count
    cdef size_t i, n
    for i in range(a.source_count):
        for n in range(a.sources[i].range_count):
            if index_count_range(
                    a.sources[i].index, a.sources[i].ranges[n].begin,
                    a.sources[i].ranges[n].begin_size, a.sources[i].ranges[n].end,
                    a.sources[i].ranges[n].end_size, &count) != VEL_OK:
                exact[0] = False
            all += count
    return all
