# find, find_one, count and find_one_and_update, with fast paths for queries that have a cached
# plan. Included by engine.pyx.

DEF SELECTIONS_MAX = 64    # compiled projections that a handle caches


from cpython.sequence cimport PySequence_Fast_ITEMS

cdef extern from "eval/row_ids.h" nogil:
    size_t ROW_IDS_SORT_BYTES
    vel_status row_ids_add(vel_buffer *ids, size_t row, const uint8_t *record)
    vel_status row_ids_sort(const vel_buffer *ids, size_t offset, size_t count, uint32_t *rows)


cdef inline bint takes_id_order(object filter, object sort) except -1:
    """Return `has_id_order`, without a call of Python for the usual queries."""
    if type(filter) is dict and filter:
        return False
    if sort is None and (filter is None or type(filter) is dict):
        return True
    if type(sort) in (str, list, tuple, dict) and sort:
        return False
    return has_id_order(filter, sort)


cdef int sort_by_id(list documents) except -1:
    """Sort stored documents in place. Requires: no other thread has the list."""
    cdef PyObject **items = PySequence_Fast_ITEMS(documents)
    cdef vel_buffer ids, order, unsorted
    cdef vel_status status
    cdef size_t i, count = len(documents)
    memset(&ids, 0, sizeof(ids))
    memset(&order, 0, sizeof(order))
    memset(&unsorted, 0, sizeof(unsorted))
    try:
        for i in range(count):
            if row_ids_add(&ids, i, (<Document>items[i])._record):
                raise MemoryError()
            offer_gil_at(i)
        check_fit(ids.size, count * ROW_IDS_SORT_BYTES)
        if buffer_reserve(&order, count * sizeof(uint32_t)):
            raise MemoryError()
        with nogil:
            status = row_ids_sort(&ids, 0, count, <uint32_t *>order.data)
        if status or buffer_reserve(&unsorted, count * sizeof(items[0])):
            raise MemoryError()
        memcpy(unsorted.data, items, count * sizeof(items[0]))
        for i in range(count):
            items[i] = (<PyObject **>unsorted.data)[(<uint32_t *>order.data)[i]]
        return 0
    finally:
        buffer_free(&ids)
        buffer_free(&order)
        buffer_free(&unsorted)


cdef inline bint read_shape(query_shape *shape, object filter, object sort, uint64_t limit,
                            bint any_ties) except -1:
    if type(sort) is not AnyTies:
        return query_shape_read(shape, filter, sort, limit, any_ties)
    return query_shape_read(shape, filter, sort.given, limit, True)


cdef class QueryBase(QueryExecutor):
    """Adds the query entry points on which py/embedded/queries.py builds."""
    cdef dict _shapes           # shape hash -> tuple of _Shape
    cdef dict _selections      # selection_key -> _Selection
    # One entry, under the key None: (index version, the indexes that plans may use).
    cdef readonly dict _usable
    cdef readonly Findings _findings
    cdef uint64_t _page_memory  # that of the workspace, or 0 until a page needs it

    def __cinit__(self, engine, name):
        # Never reassigned: on free-threaded builds, other threads may be reading them.
        cdef QueryBase live = <QueryBase>self._live
        if live is None:
            self._shapes, self._selections, self._usable = {}, {}, {}
            self._findings = Findings()
        else:
            self._shapes, self._selections = live._shapes, live._selections
            self._findings = live._findings

    def _inline_handle(self, kind, default):
        """Return an inline handle of class `kind`, which converts foreign values with `default`."""
        cdef _HandleOf of = _HandleOf.__new__(_HandleOf)
        of.collection = self
        cdef QueryBase handle = kind.__new__(kind, self._engine, of)
        handle._shapes, handle._inline_default = self._shapes, default
        handle._findings = self._findings
        return handle

    def _shape(self, filter, sort, limit=1):
        """Return the query's shape for _cache_plan, or None if its plan cannot be cached."""
        cdef query_shape read
        cdef _Shape shape = None
        try:
            if read_shape(&read, filter, sort, UINT64_MAX if limit is None else limit, False):
                shape = _Shape.__new__(_Shape)
                shape.parts, shape.hash = query_shape_parts(&read), query_shape_hash(&read)
                shape.value_count = read.value_count
        finally:
            query_shape_close(&read)
        return shape

    def _cache_plan(self, _Shape cached, plan, uint64_t version, uint64_t examined, limit):
        """Cache `plan`, a CachedPlan, for queries of this shape.

        `version` is the index version at planning time. The plan examined `examined` entries for
        `limit` documents (None: all). It is abandoned by a query that examines many times more.
        """
        if plan.value_count != cached.value_count:
            return  # the filter was modified meanwhile
        cached.load(self, plan, version, examined, limit)
        others = [other for other in self._shapes.get(cached.hash, ())
                  if not cached.replaces(<_Shape>other)]
        self._shapes[cached.hash] = (cached, *others)[:SHAPES_PER_HASH]

    def _check_usable(self):
        """Raise if the database is closed or the collection was dropped."""
        self._check()

    @property
    def _evicts(self):
        """Whether documents are deleted when the cache is full."""
        return bool(engine_is_cache(self.e))

    def _index_version(self):
        """Return a counter that changes whenever an index is created or dropped."""
        return collection_metadata_changes(self.c)

    @cython.final
    cdef _Shape _cached_plan(self, object filter, object sort, uint64_t limit, query_shape *shape,
                             bound_plan *b, bint any_ties=False):
        """Bind and return a current cached plan that suits the query, or return None.

        `limit` is UINT64_MAX for no limit. Cached plans differ between nodes, so they are not used
        while a replicated log is applied. Raises SchemaError for an invalid value.
        """
        cdef _Shape cached
        if not self._shapes or (self.e.options.deterministic and clock_is_fixed()):
            return None
        if not read_shape(shape, filter, sort, limit, any_ties):
            return None
        if shape.has_native and names_is_legacy(self.c.names):
            return None  # the general path rejects the value
        if shape.item_count > INLINE_ENTRIES:
            self._before_waiting()
        candidates = self._shapes.get(query_shape_hash(shape))
        if candidates is None:
            return None
        for candidate in <tuple>candidates:
            cached = <_Shape>candidate
            if query_shape_equal(shape, cached.parts):
                if not self._is_current(cached):
                    return None
                if cached.bind(shape, limit, b):
                    return cached
        return None

    @cython.final
    cdef inline bint _is_current(self, _Shape cached) except -1:
        """Return whether the indexes are unchanged since the plan was made."""
        if cached_plan_is_current(&cached.plan, self.c):
            return True
        if cached.plan.version != collection_metadata_changes(self.c):
            self._shapes.clear()
        return False

    @cython.final
    cdef inline object _first_bound(self, _Shape cached, dict filter, bound_query *a):
        """Return the first document of a bound plan, or None."""
        if not (cached.is_plain or (cached.plan.ties.end and self._waiting is None)):
            documents = self._run_bound(cached, filter, 0, 1, a)
            return documents[0] if documents else None
        self._check_nowait(False)
        alive = cached.prepare(self, filter, 0, 1, a)
        if alive is None:
            return None
        if not cached.is_plain:
            a.q.e, a.q.c, a.q.view = self.e, self.c, self.view
            if not query_find_untied(&a.q):
                documents = self._run_query(&a.q, filter, cached.order, 0, 0, 1)
                return documents[0] if documents else None
        elif self._waiting is None:
            self._walk(&a.q, NULL)
        else:
            walk_inline(self, &a.q, NULL)
        if not a.q.records.size:
            return None
        return document_new(self._hold(), self.c.names, a.q.records.data)

    @cython.final
    cdef list _run_bound(self, _Shape cached, dict filter, uint64_t skip, uint64_t limit,
                         bound_query *a):
        """Return the documents of a bound plan after `skip`."""
        cdef uint64_t entries = 0
        self._check_nowait(False)
        if not cached.plan.source_count:
            self._before_waiting()
            rest = cached.rest_filter(self, filter, &a.shape)
            return self._run_scan(rest, cached.order or (), skip, limit)[0]
        rest = cached.prepare(self, filter, skip, limit, a)
        if rest is None:
            return []
        if a.q.byte_limit:
            a.q.entry_limit = min(a.q.entry_limit, SHORT_ENTRIES + skip)
        if self._waiting is not None:
            return run_inline(self, &a.q, cached.order, skip, limit)
        if cached.order is not None and not a.q.ties.end and not a.q.byte_limit:
            entries = bound_plan_entries(&a.bound)
        return self._run_query(&a.q, filter, cached.order or (), entries, skip, limit)

    @cython.final
    cdef list _find_cached_list(self, object filter, object sort, uint64_t limit, uint64_t skip,
                                bint short=False):
        """Return the query's documents after `skip`, or None if it has no cached plan or, with
        `short`, would read more than a few.
        """
        cdef bound_query a
        if skip >= <uint64_t>COUNT_MAX or not limit or <uint64_t>COUNT_MAX <= limit < UINT64_MAX:
            return None
        bound_query_open(&a)
        try:
            cached = self._cached_plan(filter, sort, limit, &a.shape, &a.bound)
            if cached is None or (short and not cached.plan.source_count):
                return None
            a.q.byte_limit = SHORT_BYTES if short else 0
            return self._run_bound(cached, <dict>filter, skip, limit, &a)
        except (IndexGone, SchemaError):
            return None  # the general path reports the error
        finally:
            bound_query_close(&a)

    def _find_cached(self, filter, sort, uint64_t skip, limit):
        """Return the result of a query, or None if it has no cached plan."""
        return self._find_cached_list(filter, sort, UINT64_MAX if limit is None else limit, skip)

    def _find_documents(self, filter, sort, uint64_t skip, limit):
        """Return the result of a query, with a cached plan if there is one."""
        documents = self._find_cached_list(filter, sort, UINT64_MAX if limit is None else limit,
                                           skip)
        return self._find_uncached(filter, sort, skip, limit) if documents is None else documents

    def _find_short(self, filter, sort, uint64_t skip, limit):
        """Return the result of a query if a cached plan finds it among a few hundred entries and a
        megabyte of documents. Otherwise return None.
        """
        return self._find_cached_list(filter, sort, UINT64_MAX if limit is None else limit, skip,
                                      True)

    def _cached_entries(self, filter, sort, limit):
        """Return the number of entries in the ranges of a query's cached plan, -1 if that is a
        collection scan, or None if there is none.
        """
        cdef bound_query a
        bound_query_open(&a)
        try:
            cached = self._cached_plan(filter, sort, UINT64_MAX if limit is None else limit,
                                       &a.shape, &a.bound)
            if cached is None:
                return None
            if not cached.plan.source_count:
                return -1
            return bound_plan_entries(&a.bound)
        except SchemaError:
            return None
        finally:
            bound_query_close(&a)

    @cython.final
    cdef _Selection _selection(self, object fields):
        """Return `fields` compiled, or None if the projection must run in Python or is invalid."""
        cdef _Selection selection
        cdef tuple key = selection_key(fields)
        if key is None:
            return None
        selection = self._selections.get(key)
        if selection is None and (made := self._selection_of(fields)) is not None:
            selection = _Selection.__new__(_Selection)
            selection.load(made.kind, made.tree, self.c.names)
            if len(self._selections) >= SELECTIONS_MAX:
                self._selections.clear()
            self._selections[key] = selection
        return selection

    def count(self, filter=None, *, consistency=None, timeout=None):
        if timeout is not None:
            return within(timeout, self.count, filter, consistency=consistency)
        if has_moved(self):
            return self._moved.count(filter, consistency=consistency)
        if filter is not None and type(filter) is not dict:
            filter = self._plain_filter(filter)
        filter = checked_filter(self, filter, None, None, None)
        if consistency is not None:
            self._check_level(consistency, False)
        if not filter:
            return len(self)
        total = self._count_cached(filter)
        if total is not None:
            return total
        return monitored_query(self, "count", self._count, self._plain_filter(filter))

    def _count_cached(self, filter, bint monitored=False):
        """Count the matches with a cached plan. Return None if there is none, or if calls are
        counted and this one is not `monitored`.
        """
        cdef bound_query a
        cdef _Shape cached
        if self.e.calls != NULL and not monitored:
            return None
        bound_query_open(&a)
        try:
            cached = self._cached_plan(filter, COUNTING, UINT64_MAX, &a.shape, &a.bound)
            if cached is None:
                return None
            self._check_nowait(False)
            if not cached.plan.source_count:
                return self._count_filter(cached.rest_filter(self, <dict>filter, &a.shape))
            rest = cached.prepare(self, <dict>filter, 0, UINT64_MAX, &a)
            if rest is None:
                return 0
            if cached.plan.counts_entries:
                return self._count_entries(a.q.sources)
            if self._waiting is not None:
                a.q.count_only = True
                walk_inline(self, &a.q, NULL)
                return a.q.found
            return self._count_query(&a.q, filter, bound_plan_entries(&a.bound))
        except (IndexGone, SchemaError):
            return None  # the general path reports the error
        finally:
            bound_query_close(&a)

    @cython.embedsignature(False)
    def find_one(self, filter=None, *misplaced, sort=None, fields=None, consistency=None,
                 timeout=None):
        ("find_one($self, filter=None, *, sort=None, fields=None, consistency=None, timeout=None)"
         "\n--\n\n")
        if misplaced:
            raise misplaced_arguments()
        if timeout is not None:
            return within(timeout, self.find_one, filter, sort=sort, fields=fields,
                          consistency=consistency)
        if has_moved(self):
            return self._moved.find_one(filter, sort=sort, fields=fields, consistency=consistency)
        filter = checked_filter(self, filter, sort, fields, None)
        if consistency is not None:
            self._check_level(consistency, False)
        if self.e.calls != NULL:
            return monitored_query(self, "find", self._one_monitored, filter, sort, fields)
        if fields is not None:
            return self._find_one_part(filter, sort, fields)
        return self._find_one(filter, sort)

    def _one_monitored(self, filter, sort, fields):
        if fields is not None:
            return self._find_one_part(filter, sort, fields)
        return self._find_one(filter, sort)

    @cython.final
    cdef object _find_one_part(self, object filter, object sort, object fields):
        cdef _Selection selection = self._selection(fields)
        if selection is None:
            document = next(iter(self._find_all(filter, sort, 1, 0, fields)), None)
        elif (document := self._find_one(filter, sort)) is not None:
            document = selection.part(self, (<Document?>document)._record)
        return as_parts(self.name, fields, document)

    @cython.final
    cdef object _find_one(self, object filter, object sort):
        cdef bound_query a
        if sort is None and (id := only_id(filter)) is not None:
            return self._read(id, None)
        if takes_id_order(filter, sort):
            sort = "_id"
        bound_query_open(&a)
        try:
            cached = self._cached_plan(filter, sort, 1, &a.shape, &a.bound)
            if cached is not None:
                return self._first_bound(cached, <dict>filter, &a)
        except (IndexGone, SchemaError):
            pass  # the general path reports the error
        finally:
            bound_query_close(&a)
        documents = self._find_uncached(filter, sort, 0, 1)
        return documents[0] if documents else None

    @cython.embedsignature(False)
    def find(self, filter=None, *misplaced, sort=None, limit=None, offset=0, fields=None,
             consistency=None, timeout=None):
        ("find($self, filter=None, *, sort=None, limit=None, offset=0, fields=None, "
         "consistency=None, timeout=None)\n--\n\n")
        if misplaced:
            raise misplaced_arguments()
        if timeout is not None:
            return within(timeout, self.find, filter, sort=sort, limit=limit, offset=offset,
                          fields=fields, consistency=consistency)
        if has_moved(self):
            return self._moved.find(filter, sort=sort, limit=limit, offset=offset, fields=fields,
                                    consistency=consistency)
        if offset and type(sort) is not str and filter is not None:
            check_offset(filter, sort, offset)
        filter = checked_filter(self, filter, sort, fields, None)
        if consistency is not None:
            self._check_level(consistency, False)
        if self.e.calls != NULL:
            found = monitored_query(self, "find", self._all_monitored, filter, sort, limit, offset,
                                    fields)
        else:
            found = self._find_all(filter, sort, limit, offset, fields)
        return found if fields is None else as_parts(self.name, fields, found)

    def _all_monitored(self, filter, sort, limit, offset, fields):
        return self._find_all(filter, sort, limit, offset, fields)

    @cython.final
    cdef object _find_all(self, object filter, object sort, object limit, object offset,
                          object fields):
        """Return the result of `find`."""
        if takes_id_order(filter, sort):
            if limit is None and type(offset) is int and not offset:
                return self._find_everything(fields)
            sort = "_id"
        return self._find_within_memory(filter, sort, limit, offset, fields)

    @cython.final
    cdef object _find_everything(self, object fields):
        """Return all documents in id order. Unlike a walk of the ids, a scan reads the disk
        sequentially, and does not make later inserts maintain a tree.
        """
        cdef QueryResult result = self._find_within_memory(None, None, None, 0, fields)
        if len(result.documents) > 1:
            sort_by_id(result.documents)
            result._documents_changed()
        return result

    @cython.final
    cdef object _find_within_memory(self, object filter, object sort, object limit, object offset,
                                    object fields):
        """Run a query. One that holds more than its result, because it sorts what it skips or
        projects what it has found, starts again if that is too much.
        """
        if (fields is None and (sort is None or (type(offset) is int and not offset))
                or self._waiting is not None  # it declines before it holds much
                or (self.e.options.deterministic and clock_is_fixed())):
            return self._find_at_once(filter, sort, limit, offset, fields)
        if not self._page_memory:
            self._page_memory = self._workspace.memory
        limits = enter_budget(self._page_memory)
        try:
            return self._find_at_once(filter, sort, limit, offset, fields)
        except MemoryLimitError:
            pass
        finally:
            leave_budget(limits)
        return self._find_in_steps(filter, sort, limit, offset, fields)

    @cython.final
    cdef object _find_at_once(self, object filter, object sort, object limit, object offset,
                              object fields):
        cdef list documents
        cdef bint more
        cdef QueryResult result
        cdef _Selection selection = None if fields is None else self._selection(fields)
        if (type(offset) is not int or not 0 <= offset < COUNT_MAX
                or limit is not None and (type(limit) is not int or not 0 < limit < COUNT_MAX)):
            result = self._find(filter, sort, limit, offset, fields if selection is None else None)
            if selection is not None:
                selection.apply(self, result.documents)
                result._documents_changed()
            return result
        if sort is None and not offset and (id := only_id(filter)) is not None:
            document = self._read(id, None)
            documents = [] if document is None else [document]
        else:
            # Later pages take this path too: they must continue the order of the earlier ones.
            documents = self._find_cached_list(
                filter, sort, UINT64_MAX if limit is None else limit + 1, offset)
        if documents is None:
            if fields is not None and selection is None:
                return self._find(filter, sort, limit, offset, fields)  # validates them first
            documents = self._find_uncached(filter, sort, offset,
                                            None if limit is None else limit + 1)
        more = limit is not None and len(documents) > limit
        if more:
            documents.pop()
        if selection is not None:
            selection.apply(self, documents)
        elif fields is not None:
            documents = self._parts(documents, fields, filter)
        total = not more and (not offset or len(documents) > 0)
        result = QueryResult.__new__(QueryResult)
        result.fill(documents, more, offset + len(documents) if total else None, self, filter)
        return result

    @cython.embedsignature(False)
    def find_one_and_update(self, filter, update, *misplaced, sort=None, upsert=False,
                            return_new=True, fields=None, ttl=None, array_filters=None,
                            consistency=None, timeout=None):
        ("find_one_and_update($self, filter, update, *, sort=None, upsert=False, return_new=True, "
         "fields=None, ttl=None, array_filters=None, consistency=None, timeout=None)\n--\n\n")
        if misplaced:
            raise misplaced_arguments()
        if timeout is not None:
            return within(timeout, self.find_one_and_update, filter, update, sort=sort,
                          upsert=upsert, return_new=return_new, fields=fields, ttl=ttl,
                          array_filters=array_filters, consistency=consistency)
        if fields is not None:
            check_paths(self, None, None, fields, None)
            part = self._returned_part(fields)
            found = self.find_one_and_update(filter, update, sort=sort, upsert=upsert,
                                             return_new=return_new, ttl=ttl,
                                             array_filters=array_filters, consistency=consistency)
            return as_parts(self.name, fields, part(found))
        if has_moved(self):
            return self._moved.find_one_and_update(filter, update, sort=sort, upsert=upsert,
                                                   return_new=return_new, ttl=ttl,
                                                   array_filters=array_filters,
                                                   consistency=consistency)
        check_write(self)
        update = without_unset(update)
        check_filtered_write(filter, update)
        filter = checked_filter(self, filter, sort, None, update)
        if consistency is not None:
            self._check_level(consistency, True)
        if self.e.calls != NULL:
            return monitored_query(self, "find_one_and_update", self._claim_monitored, filter, sort,
                                   update, upsert, return_new, ttl, array_filters)
        return self._claim_one(filter, sort, update, upsert, return_new, ttl, array_filters)

    def _claim_monitored(self, filter, sort, update, upsert, return_new, ttl, array_filters):
        return self._claim_one(filter, sort, update, upsert, return_new, ttl, array_filters)

    @cython.final
    cdef object _claim_one(self, object filter, object sort, object update, object upsert,
                           object return_new, object ttl, object array_filters):
        if ttl is None and array_filters is None:
            found = self._claim_cached(filter, update, sort, return_new)
            if found is not None and (found is not False or not upsert):
                return None if found is False else found
        return self._claim(filter, update, sort, upsert, return_new, ttl, array_filters)

    @cython.final
    cdef object _claim_cached(self, object filter, object update, object sort, bint return_new):
        """Claim a document under the commit lock with a cached plan. Return False if none matches,
        or None to fall back.
        """
        cdef _Shape cached
        cdef bound_query a
        cdef vel_buffer body
        cdef uint8_t stack[BODY_STACK_BYTES]
        bound_query_open(&a)
        buffer_borrow(&body, stack, BODY_STACK_BYTES)
        try:
            cached = self._cached_plan(filter, sort, 1, &a.shape, &a.bound, True)
            if cached is None or not cached.is_plain:
                return None
            alive = cached.prepare(self, <dict>filter, 0, 1, &a)
            if alive is None:
                return None
            if a.q.filter != NULL and a.q.filter.needs_python:
                return None  # it must not run under the lock
            if self._waiting is not None:
                a.q.entry_limit = min(a.q.entry_limit, <uint64_t>INLINE_ENTRIES)
            changes = simple_changes(update)
            if changes is not None:
                body_encode(changes, self.c.names, &body)
            elif self._engine._limits or not edits_encode(update, self.c.names, &body):
                return None
            found = self._claim_first(&a.q, &body, clock_wall_ns(), return_new, None,
                                      WRITE_EDIT if changes is None else WRITE_MERGE)
            return False if found is None and a.q.done and not a.q.records.size else found
        except (IndexGone, SchemaError):
            return None  # the general path reports the error
        finally:
            bound_query_close(&a)
            buffer_free(&body)

    @cython.final
    cdef object _claim_first(self, vel_query *q, const vel_buffer *changes, int64_t now,
                             bint return_new, bytes only, int kind=WRITE_MERGE):
        """Merge `changes` into the query's first document, or edit it, under the commit lock.

        Return None if there is no such document, it does not match the encoded fields `only`, or
        the edit is declined. The caller closes the query.
        """
        cdef vel_write w
        cdef vel_outcome outcome
        cdef vel_error error
        cdef vel_status status = VEL_BUSY
        cdef uint8_t current_stack[BODY_STACK_BYTES]
        self._check_nowait(True)
        buffer_borrow(&outcome.current, current_stack, BODY_STACK_BYTES)
        error.path[0] = error.what[0] = 0
        q.e, q.c, q.mode = self.e, self.c, MODE_ATTACHED
        try:
            write_begin(&w, self.c, self._name, 0, NULL, 0, kind, REQUIRE_PRESENT)
            w.flags = WRITE_KEEP_EXPIRY
            w.body, w.body_size = changes.data, <uint32_t>changes.size
            if only is not None:
                w.flags |= WRITE_IF_MATCHES
                w.expected = <const uint8_t *><const char *>only
                w.expected_size = <uint32_t>len(only)
            if query_open(q):
                raise MemoryError()
            if not waits_for_sync(self.e):
                status = engine_apply_chosen(self.e, &w, query_choose, q, now,
                                             APPLY_ATTACHED | APPLY_WANT_CURRENT, &outcome, &error)
            if status == VEL_BUSY:
                self._before_waiting()
                q.mode = MODE_BLOCKING
                with nogil:
                    status = apply_waiting(self.e, &w, 1, now, APPLY_WANT_CURRENT, &outcome, &error,
                                           q)
                    gil_request()
                gil_acquired()
            after_write(status)
            if status == VEL_OK:
                if return_new:
                    return document_new(self._hold(), self.c.names, outcome.current.data)
                return document_new(self._hold(), self.c.names, q.records.data)
            if status == VEL_NOT_FOUND or status == VEL_MISMATCH:
                return None  # the general path retries
            if status == VEL_E_SCHEMA:
                raise_invalid_document(&w, &error)
            self._raise_query(status, &error)
        finally:
            buffer_free(&outcome.current)

    def _rewrite(self, Document document, fields, ttl=None, bint merge=False):
        """Replace a document's fields if it is unchanged. Return the new document, or None.

        `ttl` is as for `update`. With `merge`, the other fields are kept. `fields` may be an
        EditProgram of this collection, which can raise EditDeclinedError.
        """
        cdef vel_write w
        cdef vel_outcome outcome
        cdef vel_error error
        cdef vel_status status
        cdef vel_buffer body
        cdef uint8_t body_stack[BODY_STACK_BYTES]
        cdef uint8_t current_stack[BODY_STACK_BYTES]
        cdef int64_t now = clock_wall_ns()
        id = document.id
        self._begin(&w, id, WRITE_MERGE if merge else WRITE_PUT, REQUIRE_PRESENT)
        w.flags = WRITE_KEEP_EXPIRY | WRITE_NO_DEFAULTS | WRITE_IF_STAMP
        w.expected_stamp = record_stamp(document._record)
        if ttl is not None:
            w.expiry = expiry_of(ttl, now)
        buffer_borrow(&body, body_stack, BODY_STACK_BYTES)
        buffer_borrow(&outcome.current, current_stack, BODY_STACK_BYTES)
        error.path[0] = error.what[0] = 0
        try:
            if type(fields) is EditProgram:
                w.kind, code = WRITE_EDIT, (<EditProgram>fields).code
                w.body, w.body_size = <const uint8_t *><const char *>code, <uint32_t>len(code)
            else:
                document_encode(self, id, fields, &body)
                w.body, w.body_size = body.data, <uint32_t>body.size
            status = self._apply_one(&w, now, APPLY_WANT_CURRENT, &outcome, &error)
            if status == VEL_OK:
                return document_new(self._hold(), self.c.names, outcome.current.data)
            if status == VEL_MISMATCH and outcome.unmet in (UNMET_EDIT, UNMET_DROPPED):
                raise_mismatch(&w, outcome.unmet)
            if status == VEL_MISMATCH:
                return None
            self._check()
            if status == VEL_E_SCHEMA:
                raise_invalid_document(&w, &error)
            raise_status(self.e, status, &error)
        finally:
            buffer_free(&body)
            buffer_free(&outcome.current)


cdef inline object only_id(object filter):
    """Return the id if the filter is only an equality with one that is certainly valid, or None."""
    if type(filter) is not dict or len(<dict>filter) != 1:
        return None
    id = (<dict>filter).get("_id")
    if type(id) is str and 0 < PyUnicode_GET_LENGTH(id) <= ID_SIZE_MAX and (<str>id).isascii():
        return id
    return None


cdef int check_inline_filter(const vel_query *q) except -1:
    """Raise WouldBlock if the filter runs Python code, whose time has no bound."""
    if q.filter != NULL and q.filter.needs_python:
        raise WouldBlock()
    return 0


cdef int walk_inline(QueryBase c, vel_query *q, vel_sort *order) except -1:
    """Like `_walk`, with the GIL held. Raises WouldBlock unless the query is short and cached."""
    cdef vel_error error
    cdef vel_status status
    cdef size_t sorted_size = 0
    check_inline_filter(q)
    q.e, q.c = c.e, c.c
    if query_open(q):
        raise MemoryError()
    while not q.done:
        if q.keys_examined > INLINE_ENTRIES or sorted_size + q.records.size > INLINE_BYTES:
            raise WouldBlock()
        status = query_step(q, MODE_ATTACHED, &error)
        if status == VEL_BUSY:
            raise WouldBlock()
        if not status and order != NULL:
            sorted_size += q.records.size
            status = query_sort(q, order, &error)
            sorted_size -= q.records.size
        if status:
            c._raise_query(status, &error)
        if not query_is_isolated(q):
            query_isolate(q, c._open_view(), order)
    return 0


cdef list run_inline(QueryBase c, vel_query *q, object order, uint64_t skip, uint64_t limit):
    """Like `_run_query`, with walk_inline. `order` is None for the order of the index."""
    cdef vel_sort sorting
    if order is None or q.ties.end:
        q.skip, q.limit = skip, limit
    if order is None:
        walk_inline(c, q, NULL)
        return c._found(q)
    sort_open(&sorting, c.c.names, add_saturated(skip, limit))
    try:
        sort_fields(&sorting, order)
        walk_inline(c, q, &sorting)
        return c._page(q, &sorting, skip, limit)
    finally:
        sort_close(&sorting)
