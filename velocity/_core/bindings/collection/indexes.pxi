# Secondary indexes (index/index.h). Included by engine.pyx.

cdef extern from "checkpoint/index_build.h" nogil:
    ctypedef struct index_builder:
        pass
    vel_status index_builder_open(vel_engine *e, vel_collection *c, const index_definition *d,
                                  index_builder **out, vel_index **index, vel_error *error)
    vel_status index_builder_advance(index_builder *b, uint64_t work, vel_error *error)
    bint index_builder_is_open(const index_builder *b)
    bint index_builder_close(index_builder *b)


cdef list conflicts_of(vel_error *error):
    """Return and free the conflicts of VEL_E_UNIQUE: [(values, existing id, conflicting id)]."""
    cdef index_conflict *c = error.conflict
    cdef const char *ids
    found = []
    try:
        while c != NULL:
            ids = <const char *>c.bytes + c.key_size
            values = pykey_values(c.bytes, c.key_size)
            found.append((values[0] if len(values) == 1 else values, ids[:c.id_size].decode(),
                          ids[c.id_size:c.id_size + c.other_size].decode()))
            c = c.next
    finally:
        index_conflict_free(error.conflict)
        error.conflict = NULL
    return found


cdef int raise_conflict(vel_error *error) except -1:
    """Raise UniqueError for a write of a key that another document has."""
    value, existing, other = conflicts_of(error)[0]
    raise UniqueError(f"duplicate value in {text_of(error.what)}: document {existing!r} already "
                      f"has {value!r}, so document {other!r} was not written")


@cython.final
@cython.no_gc_clear
cdef class Index:
    """One index of a collection. If it is dropped, calls raise NotFoundError."""

    cdef readonly CollectionBase collection
    cdef vel_index *ix
    cdef object where          # keeps a partial index's filter alive for the core

    def __init__(self):
        raise TypeError("Index cannot be instantiated. Use find_index()")

    def __dealloc__(self):
        if self.ix != NULL:
            index_release(self.ix)

    cdef int _raise(self, vel_status status, vel_error *error) except -1:
        self.collection._check()
        if status == VEL_NOT_FOUND:
            raise NotFoundError(
                f"index {self.name!r} of collection {self.collection.name!r} was dropped")
        raise_status(self.collection.e, status, error)

    @property
    def name(self):
        return text_of(self.ix.name)

    @property
    def fields(self):
        """[(path, direction)], where the direction is 1, or -1 for descending."""
        cdef uint32_t i
        return [((<const char *>self.ix.paths[i].text)[:self.ix.paths[i].text_size].decode(),
                 -1 if self.ix.descending[i] else 1)
                for i in range(self.ix.field_count)]

    @property
    def unique(self):
        return bool(self.ix.unique)

    @property
    def multikey(self):
        """Whether a document may have a list in one of the fields."""
        return index_multikey(self.ix) & INDEX_MULTIKEY_MASK != 0

    @property
    def multikey_fields(self):
        """A mask with bit i set if field i is multikey. The bits above 31 count its changes."""
        return index_multikey(self.ix)

    @property
    def entries(self):
        return index_entries(self.ix)

    @property
    def memory(self):
        """Memory use in bytes."""
        return index_bytes(self.ix)

    def key(self, values):
        """Return the key prefix of all entries with these leading values. With INDEX_AFTER
        appended, it sorts after all of them.
        """
        cdef vel_buffer key
        cdef uint32_t i = 0
        memset(&key, 0, sizeof(key))
        try:
            for value in values:
                if i == self.ix.field_count:
                    from velocity._core.plurals import counted
                    raise ValueError(
                        f"too many values: index {self.name!r} has {counted(i, 'fields')}")
                pykey_append(value, self.ix.descending[i] != 0, <size_t>-1, &key)
                i += 1
            return (<const char *>key.data)[:key.size] if key.size else b""
        finally:
            buffer_free(&key)

    def count_range(self, bytes low not None=b"", bytes high=None):
        """Count the entries e with low <= e < high, including those of a batch in progress."""
        cdef uint64_t count
        cdef const uint8_t *end = NULL
        cdef const uint8_t *begin = low
        cdef uint32_t begin_size = len(low)
        cdef uint32_t end_size = 0 if high is None else len(high)
        cdef vel_status status
        cdef vel_error error
        if high is not None:
            end = high
        status = index_count_range(self.ix, begin, begin_size, end, end_size, &count)
        if status == VEL_BUSY:
            with nogil:
                status = engine_enter(self.collection.e)
                if not status:
                    status = index_count_cold(self.collection.e, self.ix, False, begin, begin_size,
                                              end, end_size, &count, &error)
                    engine_leave(self.collection.e)
        if status:
            self._raise(status, &error)
        return count

    cdef int _scan(self, index_cursor *cursor, uint64_t *hashes, size_t capacity, size_t *count,
                   vel_buffer *keys) except -1:
        """Read the next entries, from disk if necessary."""
        cdef vel_error error
        cdef vel_status status = index_scan(cursor, hashes, capacity, count, keys)
        if status == VEL_BUSY:
            with nogil:
                status = engine_enter(self.collection.e)
                if not status:
                    status = index_scan_cold(self.collection.e, cursor, False, hashes, capacity,
                                             count, keys, &error)
                    engine_leave(self.collection.e)
        if status:
            self._raise(status, &error)
        return 0

    def scan(self, bytes low not None=b"", bytes high=None, bint reverse=False, limit=None):
        """Return (values, id hash) for the entries e with low <= e < high, in index order."""
        cdef index_cursor cursor
        cdef uint64_t hashes[INDEX_SLICE]
        cdef size_t count, i
        cdef uint32_t size
        cdef vel_buffer keys
        cdef const uint8_t *key
        found = []
        self._open(&cursor, low, high, reverse)
        memset(&keys, 0, sizeof(keys))
        try:
            while limit is None or len(found) < limit:
                keys.size = 0
                count = INDEX_SLICE if limit is None else min(INDEX_SLICE, limit - len(found))
                self._scan(&cursor, hashes, count, &count, &keys)
                if not count:
                    break
                key = keys.data
                for i in range(count):
                    size = load_u32(key)
                    found.append((pykey_values(key + 4, size), hashes[i]))
                    key += 4 + size
            return found
        finally:
            buffer_free(&keys)

    def documents(self, bytes low not None=b"", bytes high=None, bint reverse=False, limit=None):
        """Return the documents of the entries e with low <= e < high, in index order.

        A multikey index may yield a document more than once. The result is not a snapshot.
        """
        cdef index_cursor cursor
        cdef uint64_t hashes[INDEX_SLICE]
        cdef index_read reads[INDEX_SLICE]
        cdef size_t count, i
        cdef vel_buffer arena
        found = []
        self._open(&cursor, low, high, reverse)
        memset(&arena, 0, sizeof(arena))
        try:
            while limit is None or len(found) < limit:
                count = INDEX_SLICE if limit is None else min(INDEX_SLICE, limit - len(found))
                self._scan(&cursor, hashes, count, &count, NULL)
                if not count:
                    break
                for i in range(count):
                    reads[i].hash = hashes[i]
                self._read(reads, count, &arena, found)
            return found
        finally:
            buffer_free(&arena)

    cdef int _open(self, index_cursor *cursor, bytes low, bytes high, bint reverse) except -1:
        """The cursor borrows the bounds."""
        cdef const uint8_t *begin = low
        cdef const uint8_t *end = NULL
        cdef uint32_t end_size = 0
        if high is not None:
            end = high
            end_size = <uint32_t>len(high)
        index_cursor_open(cursor, self.ix, begin, <uint32_t>len(low), end, end_size, reverse)
        return 0

    cdef int _read(self, index_read *reads, size_t count, vel_buffer *arena, list found) except -1:
        cdef CollectionBase c = self.collection
        cdef vel_error error
        cdef vel_status status = VEL_BUSY
        cdef size_t i, at
        cdef uint32_t n
        arena.size = 0
        if count <= READ_ATTACHED_MAX:
            status = engine_read_hashes(c.e, c.c, reads, count, MODE_ATTACHED, False, arena, &error)
        if status == VEL_BUSY:
            arena.size = 0
            with nogil:
                status = engine_enter(c.e)
                if not status:
                    status = engine_read_hashes(c.e, c.c, reads, count, MODE_BLOCKING, False, arena,
                                                &error)
                    engine_leave(c.e)
        if status:
            self._raise(status, &error)
        for i in range(count):
            at = reads[i].at
            for n in range(reads[i].count):
                found.append(document_new(c._hold(), c.c.names, arena.data + at))
                at += (record_size(arena.data + at) + 7) & ~<size_t>7
        return 0


cdef bytes index_name(object name):
    if not isinstance(name, str):
        raise SchemaError(f"index name must be a string, got {type(name).__name__}")
    try:
        encoded = name.encode()
    except UnicodeEncodeError:
        raise SchemaError(f"index name must be valid Unicode, got {name!r:.80}") from None
    if not encoded or b"\0" in encoded:
        raise SchemaError(f"index name must not be empty or contain NUL, got {name!r:.80}")
    return encoded


def find_index(CollectionBase collection not None, name):
    """Return the named index if it exists and is ready for use, else None."""
    cdef vel_index *ix = NULL
    cdef vel_status status
    cdef Index index
    encoded = index_name(name)
    collection._check()
    cdef const char *bytes = encoded
    with nogil:
        status = index_find(collection.e, collection.c, bytes, &ix)
    if status < 0:
        raise_unusable(collection.e)
    if ix == NULL:
        return None
    index = Index.__new__(Index)
    index.collection = collection
    index.ix = ix
    # If the filter is missing, the index has just been dropped, and reading it raises.
    index.where = collection._engine.index_filters.get(<size_t>ix.where)
    return index


@cython.final
cdef class _IndexDefinition:
    """An index_definition, and the objects that own its memory."""

    cdef index_definition d
    cdef vel_buffer fields
    cdef bytes name
    cdef list paths
    cdef Filter filter
    cdef bytes condition

    def __cinit__(self, CollectionBase collection not None, name, fields, bint unique, where):
        cdef index_field *f
        self.name = index_name(name)
        self.paths = [path.encode() for path, _ in fields]
        if where is not None:
            # No owner: the engine references the filter, so the filter must not reference it.
            self.filter = filter_new(where, collection.c.names, ())
            if self.filter.f.needs_python or self.filter._predicates:
                raise QueryError("the where filter of a partial index does not support $regex or "
                                 "$jsonSchema, and supports $expr only for comparisons of fields")
            self.d.where = <index_where *>&self.filter.f
            self.condition = condition = repr(where).encode()
            self.d.where_hash = xxh3_64(<const char *>condition, len(condition), 0)
        if buffer_reserve(&self.fields, (len(self.paths) + 1) * sizeof(index_field)):
            raise MemoryError()
        f = <index_field *>self.fields.data
        self.d.name = self.name
        self.d.fields = f
        self.d.field_count = <uint32_t>len(self.paths)
        self.d.unique = unique
        for path, (_, direction) in zip(self.paths, fields):
            f.path = <const uint8_t *><const char *>path
            f.size = <uint32_t>len(path)
            f.descending = direction < 0
            f += 1

    def __dealloc__(self):
        buffer_free(&self.fields)

    cdef int retain_filter(self, CollectionBase collection) except -1:
        """Make the engine keep the filter alive for as long as the index exists."""
        if self.filter is not None:
            entry = (collection._number, self.filter, self.condition)
            collection._engine.index_filters[<size_t>self.d.where] = entry
            addresses = collection._engine.filter_addresses.setdefault(collection.c.id, set())
            addresses.add(<size_t>self.d.where)
        return 0

    cdef int release_filter(self, CollectionBase collection) except -1:
        if self.filter is not None:
            collection._engine._forget_filter(collection.c.id, <size_t>self.d.where)
        return 0


cdef int raise_create_error(CollectionBase collection, name, vel_status status,
                            vel_error *error) except -1:
    if status == VEL_E_UNIQUE:
        shown = "; ".join(f"documents {a!r} and {b!r} both have {value!r}"
                          for value, a, b in conflicts_of(error))
        raise UniqueError(f"cannot create {text_of(error.what)}: {shown}",
                          effect="Nothing was changed")
    if status == VEL_NOT_FOUND:
        collection._check()
        raise NotFoundError(f"index {name!r} was dropped while it was being built")
    raise_status(collection.e, status, error)


def create_index(CollectionBase collection not None, name, fields, bint unique=False, where=None):
    """Build an index on [(path, 1 or -1)] without blocking writers. Return False if the name
    exists.

    `where` is the filter of a partial index. On UniqueError, SchemaError or QueryError, no index is
    created.
    """
    cdef vel_error error
    cdef vel_status status
    cdef vel_index *ix = NULL
    cdef _IndexDefinition definition
    collection._check(True)
    definition = _IndexDefinition(collection, name, fields, unique, where)
    definition.retain_filter(collection)
    memset(&error, 0, sizeof(error))
    with nogil:
        status = index_create(collection.e, collection.c, &definition.d, &ix, &error)
    if status != VEL_OK or ix.where != definition.d.where:  # a tentative index has its own
        definition.release_filter(collection)
    if ix != NULL:
        index_release(ix)
    if status < 0 or status == VEL_NOT_FOUND:
        raise_create_error(collection, name, status, &error)
    return status == VEL_OK


@cython.final
@cython.no_gc_clear
cdef class TentativeIndex:
    """An index that is built ahead of create_index, in steps. It affects no query and no write.

    The arguments are those of create_index, which must not run concurrently with its methods.
    """

    cdef readonly Index index
    cdef _IndexDefinition definition
    cdef index_builder *builder   # NULL once it is closed

    def __init__(self, CollectionBase collection not None, name, fields, bint unique, where):
        cdef vel_error error
        cdef vel_status status
        cdef Index index = Index.__new__(Index)
        collection._check(True)
        self.definition = _IndexDefinition(collection, name, fields, unique, where)
        memset(&error, 0, sizeof(error))
        with nogil:
            status = index_builder_open(collection.e, collection.c, &self.definition.d,
                                        &self.builder, &index.ix, &error)
        if status:
            raise_create_error(collection, name, status, &error)
        index.collection = collection
        self.index = index
        self.definition.retain_filter(collection)
        index.where = collection._engine.index_filters.get(<size_t>index.ix.where)

    def __dealloc__(self):
        self._close()

    @property
    def is_open(self):
        """Whether it is still tentative: neither created nor discarded."""
        return self.builder != NULL and index_builder_is_open(self.builder)

    def advance(self, uint64_t work):
        """Build until this much work is done in all. Return whether it is complete.

        Raises as create_index does, also for a document that was written meanwhile.
        """
        cdef vel_error error
        cdef vel_status status = VEL_NOT_FOUND
        memset(&error, 0, sizeof(error))
        if self.builder != NULL:
            with nogil:
                status = index_builder_advance(self.builder, work, &error)
        if status != VEL_OK and status != VEL_END:
            raise_create_error(self.index.collection, self.index.name, status, &error)
        return status == VEL_END

    def close(self):
        """Discard the index, unless it was created. Idempotent."""
        self._close()

    cdef int _close(self) except -1:
        cdef index_builder *builder = self.builder
        cdef bint was_created
        self.builder = NULL
        if builder == NULL or engine_is_inherited(self.index.collection.e):
            return 0
        with nogil:
            was_created = index_builder_close(builder)
        if not was_created:
            self.definition.release_filter(self.index.collection)
        return 0


def create_indexes(CollectionBase collection not None, definitions):
    """Build all indexes of a collection in one pass over its documents.

    A definition is (name, fields, unique, where), as for create_index. Requires: the database is
    not yet in use.
    """
    cdef vel_error error
    cdef vel_status status
    cdef vel_buffer all
    cdef _IndexDefinition definition
    cdef size_t count = 0
    made = [_IndexDefinition(collection, *each) for each in definitions]
    memset(&error, 0, sizeof(error))
    memset(&all, 0, sizeof(all))
    if buffer_reserve(&all, (len(made) + 1) * sizeof(index_definition)):
        raise MemoryError()
    for definition in made:
        definition.retain_filter(collection)
        (<index_definition *>all.data)[count] = definition.d
        count += 1
    with nogil:
        status = index_create_all(collection.e, collection.c, <index_definition *>all.data, count,
                                  &error)
        buffer_free(&all)
    if status:
        for definition in made:
            definition.release_filter(collection)
        raise_create_error(collection, "", status, &error)


def drop_index(CollectionBase collection not None, name):
    """Drop an index. Return False if it does not exist."""
    cdef index_where *filter = NULL
    cdef vel_status status
    encoded = index_name(name)
    collection._check(True)
    cdef const char *bytes = encoded
    with nogil:
        status = index_drop(collection.e, collection.c, bytes, &filter)
    if status < 0:
        raise_unusable(collection.e)
    collection._engine._forget_filter(collection.c.id, <size_t>filter)
    return status == VEL_OK
