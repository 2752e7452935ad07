# The plan cache, keyed by query shape. Included by engine.pyx.
#
# A shape is a filter and a sort without the values (python/pyquery.h). One plan serves all values,
# so a frequent query costs a dict lookup and the encoding of its keys. CachedPlan, in
# py/embedded/planner/, defines what is cached, and query/cached_plan.h binds it to values.

DEF SHAPES_PER_HASH = 8    # plans that a handle caches for each of the 256 hashes
DEF SHAPE_FILTERS = 64     # compiled filters that a plan caches
DEF TEMPORARY_USES = 64    # lookups of a temporary plan before the index walk is retried
DEF FILTER_ITEMS = 64      # a filter with more items in its lists is not cached
DEF BOUNDS_BYTES = 1 << 26  # of the ranges of a query

cdef extern from "query/cached_plan.h":
    enum:
        PLAN_SOURCES_MAX, PLAN_MERGED_MAX, PLAN_COMBINATIONS_MAX
    ctypedef enum plan_combination:
        PLAN_INTERSECTION, PLAN_UNION, PLAN_JOINED
    ctypedef struct plan_bound:
        uint32_t position
        bint present, included
    ctypedef struct plan_source:
        vel_index *index
        uint64_t multikey
        uint32_t fields, merged
        uint32_t *equal
        plan_bound low, high
        bint prefix
    ctypedef struct plan_guard:
        uint32_t position, range_count
        query_range *ranges
        bint each, excludes
    ctypedef struct plan_order:
        const uint8_t *path
        uint32_t size
        bint descending
    ctypedef struct cached_plan:
        vel_engine *engine
        vel_collection *collection
        uint64_t version, documents, per_document, total, rest
        plan_combination combination
        bint reverse, distinct, reads_id, counts_entries
        query_ties ties
        uint32_t source_count, rival_count, guard_count, order_count
        plan_source *sources
        plan_source *rivals
        plan_guard *guards
        plan_order *order
        plan_source *keyset
    ctypedef struct bound_plan:
        uint64_t budget
        size_t source_count
    ctypedef struct plan_values:
        vel_status (*keys_of)(const void *all, uint32_t position, vel_buffer *out) noexcept
        const void *all
        size_t bytes_max
    void bound_plan_open(bound_plan *b)
    void bound_plan_close(bound_plan *b)
    bint cached_plan_is_current(const cached_plan *p, const vel_collection *c)
    vel_status cached_plan_bind_keys(const cached_plan *p, const plan_values *values,
                                     uint64_t limit, bound_plan *b) except VEL_E_PYTHON
    uint64_t plan_walk_budget(uint64_t rival)
    uint64_t bound_plan_entries(const bound_plan *b)
    void bound_plan_query(const bound_plan *b, uint64_t skip, uint64_t limit, vel_query *q)

# For the planner.
MERGED_MAX, RANGES_MAX, SOURCES_MAX = PLAN_MERGED_MAX, PLAN_COMBINATIONS_MAX, PLAN_SOURCES_MAX


cdef struct bound_query:       # a cached plan bound to a query's values
    query_shape shape          # includes the values
    bound_plan bound
    vel_query q


cdef inline void bound_query_open(bound_query *a) noexcept:
    a.shape.part_count = a.shape.value_count = 0
    bound_plan_open(&a.bound)
    query_clear(&a.q)


cdef inline void bound_query_close(bound_query *a) noexcept:
    query_close(&a.q)
    bound_plan_close(&a.bound)
    query_shape_close(&a.shape)


@cython.final
cdef class _Shape:
    """A query shape and its cached plan."""
    cdef tuple parts           # the shape
    cdef readonly uint32_t hash  # of `parts`
    cdef uint32_t value_count
    cdef cached_plan plan
    cdef object definition     # the CachedPlan, whose indexes and keys `plan` borrows
    cdef list arrays           # the other memory that `plan` borrows
    cdef bint is_plain         # the sources yield the documents in the requested order
    cdef bint temporary        # replaces a walk that was abandoned
    cdef uint64_t uses         # lookups of a temporary plan
    cdef object order          # sort to apply afterwards; None: index order
    cdef tuple rest            # filter fields left to the residual filter
    cdef tuple rest_positions  # positions of their values
    cdef dict filters          # those values and their types -> compiled residual filter

    cdef int load(self, CollectionBase collection, plan, uint64_t version, uint64_t examined,
                  limit) except -1:
        """Build the core's form of a CachedPlan; see QueryBase._cache_plan."""
        cdef cached_plan *p = &self.plan
        self.definition, self.arrays, self.filters = plan, [], {}
        self.order, self.temporary = plan.order or None, plan.temporary
        self.rest, self.rest_positions = plan.rest, plan.rest_positions
        p.version, p.documents, p.rest = version, plan.documents, plan.rest_mask
        p.engine, p.collection = collection.e, collection.c
        p.combination = {"union": PLAN_UNION, "joined": PLAN_JOINED}.get(plan.kind,
                                                                         PLAN_INTERSECTION)
        p.reverse, p.distinct = plan.reverse, plan.distinct
        p.reads_id, p.counts_entries = plan.reads_id, plan.counts_entries
        if plan.ties:
            p.ties.first, p.ties.end, p.ties.by_id = plan.ties
        if plan.keyset is not None:
            p.keyset = self.sources_of([plan.keyset])
        p.total = p.per_document = 10 * examined
        if limit is not None and (self.order is None or p.ties.end):
            p.per_document = 10 * (examined // <uint64_t>limit + 1)
        p.sources, p.source_count = self.sources_of(plan.sources), <uint32_t>len(plan.sources)
        if not self.temporary:
            p.rivals, p.rival_count = self.sources_of(plan.rivals), <uint32_t>len(plan.rivals)
        p.guards, p.guard_count = self.guards_of(plan.guards), <uint32_t>len(plan.guards)
        p.order, p.order_count = self.order_of(plan.order), <uint32_t>len(plan.order)
        self.is_plain = p.source_count > 0 and not p.order_count
        return 0

    cdef void *array_for(self, object items, size_t item_size) except NULL:
        """Return a zeroed array that lives as long as the plan."""
        cdef bytearray array = bytearray(<size_t>len(items) * item_size)
        self.arrays.append(array)
        return <char *>array

    cdef plan_source *sources_of(self, list sources) except NULL:
        cdef plan_source *made = <plan_source *>self.array_for(sources, sizeof(plan_source))
        cdef plan_source *to = made
        for source in sources:
            to.index, to.multikey = index_of(source.index), source.multikey
            to.merged, to.prefix = source.merged, source.prefix
            for position in source.equal:
                to.equal[to.fields] = position
                to.fields += 1
            load_bound(source.low, &to.low)
            load_bound(source.high, &to.high)
            to += 1
        return made

    cdef plan_guard *guards_of(self, list guards) except NULL:
        cdef plan_guard *made = <plan_guard *>self.array_for(guards, sizeof(plan_guard))
        cdef query_range *to
        cdef bytes begin, end
        cdef Py_ssize_t i
        for i, (position, ranges, each, excludes) in enumerate(guards):
            to = <query_range *>self.array_for(ranges, sizeof(query_range))
            made[i].position, made[i].ranges, made[i].each = position, to, each
            made[i].range_count, made[i].excludes = <uint32_t>len(ranges), excludes
            for begin, end in ranges:
                to.begin, to.begin_size = begin, <uint32_t>len(begin)
                to.end, to.end_size = end, <uint32_t>len(end)
                to += 1
        return made

    cdef plan_order *order_of(self, object order) except NULL:
        cdef plan_order *made = <plan_order *>self.array_for(order, sizeof(plan_order))
        cdef bytes path
        cdef Py_ssize_t i
        for i, (field, direction) in enumerate(order):
            path = field.encode()
            self.arrays.append(path)
            made[i].path, made[i].size = path, <uint32_t>len(path)
            made[i].descending = direction < 0
        return made

    cdef bint replaces(self, _Shape other) except -1:
        """Return whether an older plan is obsolete. Rivals coexist, and so do plans for different
        values: each query selects one.
        """
        if self.parts != other.parts:
            return False
        if self.temporary:
            return other.temporary and self.definition.guards == other.definition.guards
        if not other.temporary and self.definition.guards != other.definition.guards:
            return False
        return (not self.definition.rivals or not other.definition.rivals
                or self.plan.sources.index == other.plan.sources.index)

    cdef inline bint bind(self, query_shape *shape, uint64_t limit, bound_plan *b) except -1:
        """Compute the ranges for a query's values. Return False if the plan is not valid or not a
        good choice for them. Raises SchemaError for an invalid value.
        """
        cdef plan_values values
        values.keys_of, values.all, values.bytes_max = query_shape_keys, shape, BOUNDS_BYTES
        if cached_plan_bind_keys(&self.plan, &values, limit, b):
            return False
        if self.temporary:
            self.uses += 1
        return self.uses <= TEMPORARY_USES

    cdef Filter rest_filter(self, QueryBase collection, dict filter, query_shape *shape):
        """Return the compiled residual filter: the conditions that the ranges do not cover."""
        cdef Filter found
        cdef uint32_t position
        cdef list key = []
        if shape.item_count > FILTER_ITEMS:
            return self.compile(collection, filter)
        for position in self.rest_positions:
            value = <object>shape.values[position]
            key.append(value)
            if type(value) is tuple:
                key += [type(item) for item in <tuple>value]
            else:
                key.append(type(value))  # 1, 1.0 and True are equal as dict keys
        cache_key = tuple(key)
        found = self.filters.get(cache_key)
        if found is None:
            if len(self.filters) >= SHAPE_FILTERS:
                self.filters.clear()
            self.filters[cache_key] = found = self.compile(collection, filter)
        return found

    cdef Filter compile(self, QueryBase collection, dict filter):
        cdef Filter made = collection._filter({name: filter[name] for name in self.rest})
        if self.plan.reads_id:
            filter_read_id(&made.f)
        return made

    cdef inline object prepare(self, QueryBase collection, dict filter, uint64_t skip,
                               uint64_t limit, bound_query *a):
        """Set up a.q from the bound ranges. Return an object that must outlive the query, or None
        if nothing can match.
        """
        cdef Filter rest
        if not a.bound.source_count:
            return None
        bound_plan_query(&a.bound, skip, limit, &a.q)
        if not self.plan.rest:
            return self
        rest = self.rest_filter(collection, filter, &a.shape)
        a.q.filter = &rest.f
        return rest


cdef int load_bound(object bound, plan_bound *to) except -1:
    if bound is not None:
        to.present, to.position, to.included = True, bound[0], bound[1]
    return 0


def walk_budget(uint64_t rival):
    """Return the entries after which a walk is abandoned for a plan that reads at most `rival`."""
    return plan_walk_budget(rival)
