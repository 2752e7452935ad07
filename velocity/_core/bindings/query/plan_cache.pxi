# Plans that are kept by the shape of their query. Included by engine.pyx.
#
# A shape is what a filter and a sort look like without the values (pyquery.h). Its plan is the same
# for all values, so that a query that comes often costs a look into a dict and the encoding of its
# keys. py/kept_plan.py says what is kept of a plan.

DEF SHAPES_ALIKE = 4       # of one hash (256 there are) that one handle keeps
DEF RANGES_STACK_BYTES = 512      # bytes on the stack for the ends of ranges
DEF SHAPE_FILTERS = 64     # compiled ones that a plan keeps
DEF ENTRY_LIMIT = 1000        # entries that a kept plan may look at, however few it was made for
DEF TEMPORARY_USES = 64    # lookups of a temporary plan, after which the walk is tried again
DEF WALK_SLACK = 64        # entries that a walk may read however few a rival has
DEF WALK_LEAST = 4.0       # entries that it is expected to read per match: 1 / MATCHES_RESIDUAL


cdef struct bound_query:             # by a kept plan
    query_shape shape          # and the values
    vel_query q
    vel_buffer bytes           # of the ranges' ends
    uint8_t stack[RANGES_STACK_BYTES]
    query_range ranges[SHAPE_RANGES]
    size_t range_count
    query_source sources[SHAPE_SOURCES]
    size_t source_count
    uint64_t budget            # entries after which a rival is cheaper than walking on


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
    """What a kept plan reads of one index: fields equal to something, then perhaps a range."""
    cdef Index index
    cdef uint64_t multikey     # of the index when it was planned
    cdef uint32_t fields       # of the index that are equal to a value, or to one of a few:
    cdef uint32_t first[INDEX_FIELDS_MAX]    # place in the filter of the first
    cdef uint32_t choices[INDEX_FIELDS_MAX]  # how many, one behind the other
    cdef size_t ranges         # one for each choice of these values
    cdef uint32_t merged       # leading fields that are the prefix of ranges read together, or 0
    cdef object range_of       # of the field behind them: values -> (begin, end); None: no range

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

    cdef inline bint ask(self, bound_query *a) except -1:
        """Add a source for these values; False: nothing can match. The ranges' ends are offsets in
        the bytes still. Raises SchemaError for what is no value."""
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
        """How many entries it has for these values. Requires: `a` has no sources."""
        cdef bint exact
        try:
            if not self.ask(a):
                return 0
            resolve_ranges(a)
            return range_entries(a, &exact)
        finally:
            a.range_count = a.source_count = a.bytes.size = 0

    cdef inline int add_range(self, size_t n, bytes first, bytes last, bound_query *a) except -1:
        """Append the ends of range n: a choice of values, and behind it `first` and `last`. Without
        a `first`, the one begins the other."""
        cdef size_t start = a.bytes.size, size
        cdef query_range *made = &a.ranges[a.range_count]
        cdef uint32_t i, place
        made.prefix_size = 0
        for i in range(self.fields):
            place = self.first[i]
            if self.choices[i] > 1:
                place += <uint32_t>(n % self.choices[i])
                n //= self.choices[i]
            pykey_append(<object>a.shape.values[place], self.index.ix.descending[i] != 0,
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
    """The plan of all queries of one shape."""
    cdef tuple parts           # of the shape
    cdef readonly uint32_t hash  # of these
    cdef uint64_t version      # of the indexes
    cdef _CachedSource source   # what is read of the first index; None: all documents are looked at
    cdef tuple others          # the same of others; None: there is none
    cdef tuple rivals          # sources that may be cheaper for other values; None: there is none
    cdef bint temporary        # it stands in for a walk that was abandoned
    cdef uint64_t uses         # of a temporary one, so far
    cdef bint joins            # documents of any source count, else those that all have
    cdef bint reverse
    cdef bint distinct         # a document may be met several times
    cdef object order          # by which documents are sorted afterwards; None: as they come
    cdef uint64_t documents    # with more in the collection it is planned anew
    cdef list constants        # (place, value): what the plan holds for
    cdef list limits           # (place, types, low, high) of the value, likewise
    cdef tuple rest            # names of the filter that are left to a compiled one
    cdef tuple rest_places     # of their values
    cdef dict filters          # those and their types -> the Filter of these names
    cdef uint64_t each         # entries to look at for each document wanted, at most
    cdef uint64_t all          # or, when all are wanted

    cdef inline bint is_plain(self) noexcept:
        """Whether documents come from one index as they are wanted."""
        return (self.source is not None and self.others is None and self.order is None
                and not self.joins)

    cdef int keep(self, plan, uint64_t version, uint64_t examined, wanted) except -1:
        """Take over a KeptPlan: see QueryBase._cache_plan."""
        cdef list sources = [_CachedSource(source) for source in plan.sources]
        self.version, self.joins, self.reverse = version, plan.kind == "union", plan.reverse
        self.source = sources[0] if sources else None
        self.others = tuple(sources[1:]) or None
        self.rivals = tuple([_CachedSource(source) for source in plan.rivals]) or None
        self.distinct, self.order = plan.distinct, plan.order or None
        self.documents, self.temporary = plan.documents, plan.temporary
        self.constants, self.limits = plan.constants or None, plan.limits or None
        self.rest, self.rest_places = plan.rest, plan.rest_places
        self.filters = {}
        self.all = self.each = 10 * examined
        if wanted is not None and self.order is None:
            self.each = 10 * (examined // <uint64_t>wanted + 1)
        return 0

    cdef bint replaces(self, _Shape other) except -1:
        """Whether an older plan is obsolete. Rivals both stay: each query selects one of them."""
        if self.parts != other.parts:
            return False
        if self.temporary:
            return other.temporary and self.constants == other.constants
        return (self.rivals is None or other.rivals is None
                or self.source.index.ix == other.source.index.ix)

    cdef inline bint suits(self, uint64_t limit, bound_query *a) except -1:
        """Whether it is still a good choice for values that it fits."""
        if self.temporary:
            self.uses += 1
            return self.uses <= TEMPORARY_USES
        return self.rivals is None or self.beats_rivals(limit, a)

    cdef bint beats_rivals(self, uint64_t limit, bound_query *a) except -1:
        """Whether the index counts for these values support the plan, as in py/plan.py. Near the
        break-even point both rivals pass, so that such queries are not planned every time."""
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
        """Whether lists, which no other plan will do for, came to none of its indexes since it was
        made."""
        if self.source is not None and not self.source.is_current():
            return False
        if self.others is not None:
            for other in self.others:
                if not (<_CachedSource>other).is_current():
                    return False
        return collection_count(c) <= self.documents

    cdef inline bint fits(self, bound_query *a) except -1:
        """Whether it holds for the values."""
        if self.limits is None and self.constants is None:
            return True
        for place, allowed, low, high in self.limits or ():
            value = <object>a.shape.values[<uint32_t>place]
            if type(value) not in allowed:
                return False
            if low is not None and not (value >= low[0] if low[1] else value > low[0]):
                return False
            if high is not None and not (value <= high[0] if high[1] else value < high[0]):
                return False
        for place, constant in self.constants or ():
            value = <object>a.shape.values[<uint32_t>place]
            if value is not constant and (
                    value != constant or type(value) is not type(constant)):
                return False
        return True

    cdef inline bint ask(self, bound_query *a) except -1:
        """Fill in a query for these values; False: nothing can match. Raises SchemaError for what
        is no value."""
        if not self.source.ask(a) and not self.joins:
            return False
        if self.others is not None:
            for other in self.others:
                if not (<_CachedSource>other).ask(a) and not self.joins:
                    return False
        resolve_ranges(a)
        a.q.sources, a.q.source_count = a.sources, a.source_count
        if self.others is not None and not self.joins:
            a.q.source_count, a.q.other = 1, &a.sources[1]
        a.q.reverse, a.q.distinct = self.reverse, self.distinct
        a.q.recheck = self.others is None and not self.joins
        return a.source_count > 0

    cdef Filter rest_filter(self, QueryBase collection, dict filter, bound_query *a):
        """What the ranges do not say, compiled."""
        cdef Filter found
        cdef uint32_t place
        cdef list key = [<object>a.shape.values[place] for place in self.rest_places]
        key += [type(value) for value in key]  # 1, 1.0 and True are one key of a dict
        known = tuple(key)
        found = self.filters.get(known)
        if found is None:
            if len(self.filters) >= SHAPE_FILTERS:
                self.filters.clear()
            found = collection._filter({name: filter[name] for name in self.rest})
            self.filters[known] = found
        return found

    cdef object prepare(self, QueryBase collection, dict filter, uint64_t limit, bound_query *a):
        """Fill in a query for these values, as ask does, with what is left to a filter. Returns
        what has to live as long as the query; None: nothing can match."""
        cdef Filter rest
        if not self.ask(a):
            return None
        a.q.limit = limit if self.order is None else UINT64_MAX
        a.q.entry_limit = ENTRY_LIMIT + (self.all if a.q.limit == UINT64_MAX else self.each * limit)
        a.q.entry_limit = min(a.q.entry_limit, a.budget)
        if not self.rest:
            return self
        rest = self.rest_filter(collection, filter, a)
        a.q.filter = &rest.f
        return rest


cdef inline void resolve_ranges(bound_query *a) noexcept:
    """Turn the ends of the ranges from offsets into pointers."""
    cdef size_t n
    for n in range(a.range_count):
        a.ranges[n].begin = a.bytes.data + <size_t>a.ranges[n].begin
        a.ranges[n].end = a.bytes.data + <size_t>a.ranges[n].end


cdef inline double walk_length(double entries, double matches, double limit) noexcept:
    """The expected number of entries read for `limit` of the matches among them."""
    return min(entries, limit * max(entries / max(matches, 1.0), WALK_LEAST))


cpdef uint64_t walk_budget(uint64_t rival) noexcept:
    """Entries after which a walk is abandoned for a plan that reads at most `rival` entries."""
    return 2 * rival + WALK_SLACK


cdef int append(vel_buffer *to, const void *bytes, size_t size) except -1:
    if buffer_reserve(to, size):
        raise MemoryError()
    if size:
        memcpy(to.data + to.size, bytes, size)
    to.size += size
    return 0


cdef uint64_t range_entries(const bound_query *a, bint *exact) noexcept:
    """How many entries are in the ranges. Not exact if some are on disk, or an index is gone."""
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
