# DocumentTable: documents outside a collection, such as a transaction's writes, with indexes that
# are built on first use. py/api/transactions/lookup.py plans the queries. Included by engine.pyx.

DEF CHUNK_KEYS = 256  # a chunk of SortedKeys is split at twice this size
DEF TABLE_INDEXES_MAX = 32

cdef bytes AFTER_KEY = b"\xfe"  # sorts after all that can follow the key of a value in an entry


cdef Py_ssize_t bisect_left(list keys, object key) except -1:
    """As in the module `bisect`, whose import would slow down that of the engine."""
    cdef Py_ssize_t middle, low = 0, high = len(keys)
    while low < high:
        middle = (low + high) // 2
        if keys[middle] < key:
            low = middle + 1
        else:
            high = middle
    return low


@cython.final
@cython.boundscheck(True)
cdef class SortedKeys:
    """An ordered set of byte strings, in chunks so that a change moves few of them."""

    cdef list _chunks, _lasts  # no chunk is empty

    def __cinit__(self, keys):
        ordered = sorted(keys)
        self._chunks = [ordered[at:at + CHUNK_KEYS] for at in range(0, len(ordered), CHUNK_KEYS)]
        self._lasts = [chunk[len(chunk) - 1] for chunk in self._chunks]

    cdef int add(self, bytes key) except -1:
        cdef Py_ssize_t at = bisect_left(self._lasts, key)
        if not self._chunks:
            self._chunks.append([key])
            self._lasts.append(key)
        elif at == len(self._chunks):
            at -= 1
            self._chunks[at].append(key)
            self._lasts[at] = key
        else:
            self._chunks[at].insert(self._below(at, key), key)
        cdef list chunk = self._chunks[at]
        if len(chunk) == 2 * CHUNK_KEYS:
            self._chunks[at:at + 1] = chunk[:CHUNK_KEYS], chunk[CHUNK_KEYS:]
            self._lasts.insert(at, chunk[CHUNK_KEYS - 1])
        return 0

    cdef int remove(self, bytes key) except -1:
        cdef Py_ssize_t at = bisect_left(self._lasts, key)
        cdef list chunk = self._chunks[at]
        del chunk[bisect_left(chunk, key)]
        if chunk:
            self._lasts[at] = chunk[len(chunk) - 1]
        else:
            del self._chunks[at], self._lasts[at]
        return 0

    cpdef bytes first(self, bytes low, bytes high):
        cdef Py_ssize_t at = bisect_left(self._lasts, low)
        if at == len(self._chunks):
            return None
        chunk = self._chunks[at]
        key = chunk[bisect_left(chunk, low)]
        return key if key < high else None

    def last(self, bytes low, bytes high):
        cdef Py_ssize_t at = bisect_left(self._lasts, high)
        cdef Py_ssize_t below = self._below(at, high)
        if not at and not below:
            return None
        key = self._chunks[at][below - 1] if below else self._lasts[at - 1]
        return key if key >= low else None

    def count(self, bytes low, bytes high):
        cdef Py_ssize_t start = bisect_left(self._lasts, low), end = bisect_left(self._lasts, high)
        cdef Py_ssize_t at, total = self._below(end, high) - self._below(start, low)
        for at in range(start, end):
            total += len(self._chunks[at])
        return total if low < high else 0

    cdef Py_ssize_t _below(self, Py_ssize_t at, bytes key) except -1:
        return bisect_left(self._chunks[at], key) if at < len(self._chunks) else 0


cdef bytes entry_suffix(uint32_t position):
    cdef uint8_t[5] suffix = [0, position >> 24, position >> 16 & 255, position >> 8 & 255,
                              position & 255]
    return (<char *>suffix)[:5]


@cython.final
cdef class TableIndex:
    """An entry is the key of a value at each path, the sort key, and the document's position."""

    cdef readonly SortedKeys entries
    cdef readonly tuple paths, order
    cdef readonly set list_paths
    cdef list _fields  # (name, descending) of each part of a key, or None if one is nested
    cdef object _keys_of

    def __cinit__(self, DocumentTable table, tuple paths, tuple order):
        self.paths, self.order, self.list_paths, self._keys_of = paths, order, set(), table._keys_of
        fields = [(path, False) for path in paths] + [(path, sign < 0) for path, sign in order]
        self._fields = None if ["." for path, _ in fields if "." in path] else fields
        entries = []
        for position, document in enumerate(table.values()):
            check_limits()
            offer_gil_at(position)
            if (own := self.entries_of(document, position)) is None:
                return
            entries += own
        self.entries = SortedKeys(entries)

    cdef list entries_of(self, object document, uint32_t position):
        """Return None if the document has too many."""
        if document is None:
            return []
        key, suffix = b"", entry_suffix(position)
        if self._fields is not None:
            for name, descending in self._fields:
                value = document.id if name == "_id" else document.get(name)
                if isinstance(value, list):
                    break
                key += pykey_bytes(value, descending)
            else:
                return [key + suffix]
        keys = self._keys_of(self, document)
        return None if keys is None else [key + suffix for key in keys]

    cdef int replace(self, object old, object new, uint32_t position) except -1:
        cdef SortedKeys entries = self.entries
        if entries is None:
            return 0
        removed, added = self.entries_of(old, position), self.entries_of(new, position)
        if added is None:
            self.entries = None
        elif added != removed:
            for entry in removed:
                entries.remove(entry)
            for entry in added:
                entries.add(entry)
        return 0


@cython.final
@cython.boundscheck(True)
cdef class DocumentTable(dict):
    """Documents by id, with None for a deleted one. Only item assignment may change it."""

    cdef readonly list ids, undo_ids, undo_documents
    cdef readonly dict positions
    cdef dict _indexes
    cdef SortedKeys _sorted_ids
    cdef object _keys_of

    def __init__(self, documents, keys_of):
        dict.__init__(self, documents)
        self.ids, self.undo_ids, self.undo_documents = list(self), [], []
        self.positions = dict(zip(self.ids, range(len(self))))
        self._indexes, self._keys_of = {}, keys_of

    def __setitem__(self, id, document):
        old = (<dict>self).get(id)
        (<dict>self)[id] = document
        cdef Py_ssize_t position = self.positions.setdefault(id, len(self.ids))
        if position == len(self.ids):
            self.ids.append(id)
        self.undo_ids.append(id)
        self.undo_documents.append(old)
        try:
            for index in self._indexes.values():
                (<TableIndex>index).replace(old, document, position)
            if self._sorted_ids is not None and old is None and document is not None:
                self._sorted_ids.add(id.encode())
            elif self._sorted_ids is not None and old is not None and document is None:
                self._sorted_ids.remove(id.encode())
        except BaseException:
            self._indexes, self._sorted_ids = {}, None
            raise

    def sorted_ids(self):
        if self._sorted_ids is None:
            self._sorted_ids = SortedKeys(
                [id.encode() for id, document in self.items() if document is not None])
        return self._sorted_ids

    cpdef TableIndex index(self, tuple paths, tuple order):
        index = self._indexes.get((paths, order))
        if index is None:
            if len(self._indexes) == TABLE_INDEXES_MAX:
                del self._indexes[next(iter(self._indexes))]
            index = self._indexes[paths, order] = TableIndex(self, paths, order)
        return index

    cpdef object document_of(self, bytes entry):
        cdef Py_ssize_t position = 0
        cdef uint8_t byte
        for byte in entry[len(entry) - 4:]:
            position = position << 8 | byte
        return (<dict>self)[self.ids[position]]

    cdef object first_equal(self, dict filter, object undecided):
        """Return the first match of a filter for which `is_equality` holds, or None."""
        cdef SortedKeys entries = self.index(tuple(filter), ()).entries
        if entries is None:
            return undecided
        key = b""
        for value in filter.values():
            key += pykey_bytes(value, False)
        entry = entries.first(key, key + AFTER_KEY)
        return None if entry is None else self.document_of(entry)


cdef bint is_equality(object filter) except -1:
    """Return whether a filter only compares top-level fields with scalars of the basic types."""
    if type(filter) is not dict:
        return False
    for name, value in (<dict>filter).items():
        if type(name) is not str or "." in <str>name or (<str>name).startswith("$"):
            return False
        kind = type(value)
        if not (kind is str or kind is int or kind is bool or kind is float or kind is bytes
                or value is None):
            return False
    return True
