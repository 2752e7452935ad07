# Changing the schema of a collection that is in use (ddl/evolve.h). Included by engine.pyx.

cdef extern from "ddl/evolve.h" nogil:
    ctypedef struct evolve_checker:
        pass
    vel_status evolve_begin(vel_engine *e, vel_collection *c, vel_schema *next)
    evolve_checker *evolve_checker_open(vel_engine *e, vel_collection *c)
    void evolve_checker_close(evolve_checker *k)
    vel_status evolve_check(evolve_checker *k, vel_index **indexes, size_t count,
                            vel_buffer *report, vel_error *error)
    vel_status evolve_check_some(evolve_checker *k, uint64_t work, vel_index **indexes,
                                 size_t count, vel_buffer *report, vel_error *error)
    void evolve_end(vel_engine *e, vel_collection *c, bint take)
    vel_status evolve_fill(vel_engine *e, vel_collection *c, uint64_t *count, vel_error *error)
    vel_status evolve_find_unfilled(vel_engine *e, vel_collection *c, const vel_schema *schema,
                                    vel_walk *walk, vel_buffer *ids, vel_buffer *sizes,
                                    vel_error *error)

cdef extern from "db/write.h" nogil:
    enum: WRITE_FILL


cdef list sized_strings(const vel_buffer *buffer):
    """Decode strings that are each stored as a u16 size followed by its bytes."""
    cdef size_t at = 0, length
    cdef list texts = []
    while at < buffer.size:
        length = buffer.data[at] | <size_t>buffer.data[at + 1] << 8
        at += 2
        texts.append((<const char *>buffer.data)[at:at + length].decode("utf-8", "replace"))
        at += length
    return texts


@cython.final
@cython.no_gc_clear
cdef class SchemaChange:
    """A change of a collection's schema that has begun. A schema of None removes it.

    It rejects no write until `enforce` has returned. One thread at a time may use it.
    """

    cdef CollectionBase collection
    cdef evolve_checker *checker   # NULL once it has ended

    def __init__(self, CollectionBase collection not None, schema):
        cdef vel_schema *compiled = NULL
        cdef vel_status status
        collection._check(True)
        if schema is not None:
            compiled = compile_schema(collection.c.names, schema)
        with nogil:
            status = evolve_begin(collection.e, collection.c, compiled)
            if not status:
                self.checker = evolve_checker_open(collection.e, collection.c)
                if self.checker == NULL:
                    evolve_end(collection.e, collection.c, False)
                    status = VEL_E_NOMEM
        if status == VEL_BUSY:
            raise ConflictError(f"the schema of collection {collection.name!r} is being changed by "
                                "another thread", remedy="Try again")
        if status:
            raise_status(collection.e, status, NULL)
        self.collection = collection

    def __dealloc__(self):
        self._end(False)

    def advance(self, uint64_t work, indexes):
        """Validate documents until this much work is done in all. Return whether all are valid.

        The indexes must accept the documents as the new schema stores them. Raises SchemaError.
        """
        return self._check(work, indexes, False)

    def enforce(self, indexes):
        """Like `advance`, for all remaining documents. Writes must then conform to both schemas."""
        self._check(0, indexes, True)

    def end(self, bint commits=False):
        """Install the new schema, which requires `enforce`, or discard it. Idempotent."""
        self._end(commits)

    cdef void _end(self, bint commits) noexcept:
        cdef evolve_checker *checker = self.checker
        self.checker = NULL
        if checker == NULL or engine_is_inherited(self.collection.e):
            return
        with nogil:
            evolve_checker_close(checker)
            evolve_end(self.collection.e, self.collection.c, commits)

    cdef bint _check(self, uint64_t work, indexes, bint enforces) except -1:
        cdef CollectionBase c = self.collection
        cdef vel_buffer report, pointers
        cdef vel_status status
        cdef vel_error error
        cdef vel_index **at
        cdef size_t count = 0
        cdef Index index
        if self.checker == NULL:
            raise ValueError("the schema change has ended")
        held = list(indexes)
        memset(&report, 0, sizeof(report))
        memset(&pointers, 0, sizeof(pointers))
        error.path[0] = error.what[0] = 0
        try:
            if buffer_reserve(&pointers, len(held) * sizeof(vel_index *)):
                raise MemoryError()
            at = <vel_index **>pointers.data
            for index in held:
                # Skip an index dropped concurrently: it was not found, or its filter is gone.
                if index is not None and (index.ix.where == NULL or index.where is not None):
                    at[count] = index.ix
                    count += 1
            with nogil:
                status = engine_enter(c.e)
                if not status:
                    if enforces:
                        status = evolve_check(self.checker, at, count, &report, &error)
                    else:
                        status = evolve_check_some(self.checker, work, at, count, &report, &error)
                    engine_leave(c.e)
            if status == VEL_MISMATCH:
                texts = sized_strings(&report)
                shown = "; ".join(f"{id!r}: {why}" for id, why in zip(texts[::2], texts[1::2]))
                raise SchemaError(f"collection {c.name!r} has documents that violate the new "
                                  f"schema, so nothing was changed: {shown}")
            if status != VEL_OK and status != VEL_END:
                c._check()
                raise_status(c.e, status, &error)
            return status == VEL_END
        finally:
            buffer_free(&report)
            buffer_free(&pointers)


@cython.final
@cython.no_gc_clear
cdef class UnfilledDocuments:
    """An iterator over the documents that are not in a schema's stored form, for one thread.

    An item is a possibly empty list of their ids and sizes in bytes.
    """

    cdef CollectionBase collection
    cdef vel_schema *schema
    cdef vel_walk walk

    def __init__(self, CollectionBase collection not None, schema):
        collection._check()
        self.collection = collection
        self.schema = compile_schema(collection.c.names, schema)

    def __dealloc__(self):
        walk_close(&self.walk)
        schema_free(self.schema)

    def __iter__(self):
        return self

    def __next__(self):
        cdef CollectionBase c = self.collection
        cdef vel_buffer ids, sizes
        cdef vel_status status
        cdef vel_error error
        if self.walk.done:
            raise StopIteration
        memset(&ids, 0, sizeof(ids))
        memset(&sizes, 0, sizeof(sizes))
        error.path[0] = error.what[0] = 0
        with nogil:
            status = engine_enter(c.e)
            if not status:
                status = evolve_find_unfilled(c.e, c.c, self.schema, &self.walk, &ids, &sizes,
                                              &error)
                engine_leave(c.e)
        try:
            if status:
                self.walk.done = True
                c._check()
                raise_status(c.e, status, &error)
            return [(id, (<uint32_t *>sizes.data)[i]) for i, id in enumerate(sized_strings(&ids))]
        finally:
            buffer_free(&ids)
            buffer_free(&sizes)


def fill_listed(CollectionBase collection not None, ids):
    """Like fill_documents for the documents with these ids, as one batch."""
    cdef _Batch batch = _Batch.__new__(_Batch, collection._engine)
    collection._check(True)
    for id in ids:
        batch.add(collection, id, WRITE_FILL, REQUIRE_NONE, None, None).flags = WRITE_KEEP_EXPIRY
    batch.run()


def fill_documents(CollectionBase collection not None):
    """Rewrite documents in the schema's stored form, filling in defaults for missing fields. Return
    the number written.
    """
    cdef vel_status status
    cdef vel_error error
    cdef uint64_t count = 0
    collection._check(True)
    error.path[0] = error.what[0] = 0
    with nogil:
        status = engine_enter(collection.e)
        if not status:
            status = evolve_fill(collection.e, collection.c, &count, &error)
            engine_leave(collection.e)
    if status:
        collection._check()
        raise_status(collection.e, status, &error)
    return count
