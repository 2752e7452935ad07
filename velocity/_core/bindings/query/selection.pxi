# Projections that only include, exclude or slice paths, which the core applies to encoded
# documents. Included by engine.pyx.

cdef extern from "value/projection.h" nogil:
    ctypedef enum projection_kind:
        PROJECTION_LISTED, PROJECTION_INCLUDE, PROJECTION_EXCLUDE
    ctypedef struct projection_node:
        const uint8_t *name
        uint32_t size, first, count, most
        bint sliced
        int64_t skip
    ctypedef struct vel_projection:
        projection_kind kind
        projection_node *nodes
        const vel_names *names
    vel_status projection_append(const vel_projection *p, const uint8_t *record, vel_buffer *out)
    vel_status body_unreadable(vel_error *error)

cdef dict PROJECTION_KINDS = {
    "listed": PROJECTION_LISTED, "include": PROJECTION_INCLUDE, "exclude": PROJECTION_EXCLUDE}


@cython.final
cdef class _Selection:
    """A compiled Selection (py/language/projections.py), for the documents of one collection."""
    cdef vel_projection p
    cdef list names            # keeps the names of the nodes alive

    def __dealloc__(self):
        PyMem_Free(self.p.nodes)

    cdef int load(self, str kind, dict tree, const vel_names *names) except -1:
        cdef list trees = [tree]
        cdef size_t i = 0, first = 1
        cdef bytes name
        self.names = [b""]
        while i < <size_t>len(trees):  # breadth first, so that siblings are consecutive
            if type(trees[i]) is dict:
                self.names += [(<str>each).encode() for each in trees[i]]
                trees += trees[i].values()
            i += 1
        self.p.kind, self.p.names = PROJECTION_KINDS[kind], names
        self.p.nodes = <projection_node *>PyMem_Calloc(len(trees), sizeof(projection_node))
        if self.p.nodes == NULL:
            raise MemoryError()
        for i in range(<size_t>len(trees)):
            name = self.names[i]
            self.p.nodes[i].name, self.p.nodes[i].size = name, <uint32_t>len(name)
            if type(trees[i]) is tuple:
                self.p.nodes[i].sliced = True
                self.p.nodes[i].skip, self.p.nodes[i].most = trees[i]
                continue
            self.p.nodes[i].first, self.p.nodes[i].count = <uint32_t>first, <uint32_t>len(trees[i])
            first += self.p.nodes[i].count
        return 0

    cdef Document part(self, CollectionBase collection, const uint8_t *record):
        """Return a document with the selected fields of a record."""
        cdef vel_buffer out
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef vel_error error
        cdef vel_status status
        buffer_borrow(&out, stack, BODY_STACK_BYTES)
        try:
            status = projection_append(&self.p, record, &out)
            if status == VEL_E_NOMEM:
                raise MemoryError()
            if status:
                raise_status(collection.e, body_unreadable(&error), &error)
            return document_new(collection._hold(), collection.c.names, out.data)
        finally:
            buffer_free(&out)

    cdef int apply(self, CollectionBase collection, list documents) except -1:
        """Replace each of the collection's documents with its selected fields."""
        cdef Py_ssize_t i
        for i in range(len(documents)):
            document = documents[i]
            documents[i] = self.part(collection, (<Document?>document)._record)
            offer_gil_at(i)
        return 0


cdef tuple slice_key(object spec):
    """Return the one or two integers of a $slice, or None for anything else."""
    if type(spec) is not dict or len(<dict>spec) != 1:
        return None
    cut = (<dict>spec).get("$slice")
    if type(cut) is int:
        return cut,
    if type(cut) in (list, tuple) and len(cut) == 2 and type(cut[0]) is type(cut[1]) is int:
        return tuple(cut)
    return None


cdef tuple selection_key(object fields):
    """Return a key that only equivalent `fields` share, or None unless they are paths, flags or
    slices.
    """
    cdef tuple key
    cdef list pairs
    if type(fields) is dict:
        pairs = []
        for path, spec in (<dict>fields).items():
            if type(spec) is not int and type(spec) is not bool:
                spec = slice_key(spec)
            if type(path) is not str or spec is None:
                return None
            pairs.append((path, spec))
        return tuple(pairs) or None
    if type(fields) not in (list, tuple, set, frozenset):
        return None
    key = tuple(fields)
    for path in key:
        if type(path) is not str:
            return None
    return key
