# Documents outside an engine, as records and a name dictionary: for another process, and for
# storage backends. Included by engine.pyx.

cdef extern from "value/record.h" nogil:
    vel_status record_append(vel_buffer *to, const uint8_t *record)

cdef extern from "value/renumber.h" nogil:
    bint renumbering_pays(const vel_names *names, size_t size)
    vel_names *records_renumber(const vel_names *names, const uint8_t *first, size_t size,
                                vel_buffer *out)

DEF STAMP_MAX = 1 << 62      # ns, in the year 2116; later commit timestamps must not overflow
DEF RENUMBERED_ATTACHED = 4096  # documents that are renumbered without releasing the GIL
DEF RECENT_DICTIONARIES = 32
DEF RECENT_DICTIONARY_BYTES = 16384

cdef dict recent_dictionaries = {}  # the payload of a define -> _SharedNames


def pack_documents(list documents not None):
    """Return (names, records), or None unless all are unmodified documents of one collection."""
    cdef vel_names *names = NULL
    cdef vel_names *own = NULL
    cdef vel_buffer records, renumbered, defined
    cdef vel_buffer *packed = &records
    cdef Document document
    cdef size_t done = 0
    memset(&records, 0, sizeof(records))
    memset(&renumbered, 0, sizeof(renumbered))
    memset(&defined, 0, sizeof(defined))
    try:
        for each in documents:
            if type(each) is not Document:
                return None
            document = <Document>each
            if document._record == NULL or document._fields != NULL:
                return None  # built by the program, or possibly modified
            if names != NULL and document._names != names:
                return None
            names = document._names
            if record_append(&records, document._record):
                raise MemoryError()
            done += 1
            offer_gil_at(done)
        if names == NULL:
            return None
        if renumbering_pays(names, records.size):
            if done < RENUMBERED_ATTACHED:
                own = records_renumber(names, records.data, records.size, &renumbered)
            else:
                with nogil:
                    own = records_renumber(names, records.data, records.size, &renumbered)
            names = own
            if own == NULL:
                return None
            packed = &renumbered
        if names_write(names, 1, names_count(names), &defined):
            raise MemoryError()
        return (PyBytes_FromStringAndSize(<const char *>defined.data, defined.size),
                copied_bytes(packed.data, packed.size))
    finally:
        names_free(own)
        buffer_free(&renumbered)
        buffer_free(&records)
        buffer_free(&defined)


cdef _SharedNames unpack_names(bytes names):
    """Return the name dictionary of a define. Replies to similar queries have the same one, so
    recent ones are reused.
    """
    cdef const uint8_t *defined = names
    cdef _SharedNames shared = recent_dictionaries.get(names)
    if shared is not None:
        return shared
    shared = _SharedNames.__new__(_SharedNames)
    if len(names) < 8 or not load_u32(defined) or not shared.learn(defined, len(names)):
        raise ValueError("malformed message: invalid field names")
    if len(names) <= RECENT_DICTIONARY_BYTES:
        if len(recent_dictionaries) >= RECENT_DICTIONARIES:
            recent_dictionaries.clear()
        recent_dictionaries[names] = shared
    return shared


def unpack_documents(bytes names not None, bytes records not None):
    """Invert pack_documents. Raises ValueError if the input is malformed."""
    cdef _SharedNames shared = unpack_names(names)
    cdef const uint8_t *at = records
    cdef const uint8_t *end = at + len(records)
    cdef list documents = []
    while at < end:
        if fast_path_check_record(at, end - at, shared.names):
            raise ValueError("malformed message: invalid document")
        documents.append(document_new(shared, shared.names, at))
        at += vel_align8(record_size(at))
        offer_gil_at(len(documents))
    return documents


def make_documents(records):
    """Build documents, with their versions and times, from a backend's stored records.

    Args:
        records: Tuples of `(id, fields, version, created, modified, expires)`. Times are in
            nanoseconds since the Unix epoch; `expires` is 0 for a document that never expires.

    Returns:
        One `Document` per record, in order.

    Raises:
        SchemaError: An id is invalid, or a field has a value that documents cannot hold.
    """
    cdef _SharedNames shared = _SharedNames.__new__(_SharedNames)
    cdef vel_record r
    cdef vel_buffer body, record
    cdef Py_ssize_t id_size
    cdef list documents = []
    memset(&r, 0, sizeof(r))
    memset(&body, 0, sizeof(body))
    memset(&record, 0, sizeof(record))
    try:
        for id, fields, version, created, modified, expires in records:
            r.id = <const uint8_t *>id_bytes(id, &id_size)
            r.id_size, r.flags = <uint16_t>id_size, 0
            r.version, r.created, r.modified, r.expiry = version, created, modified, expires
            body.size = 0
            body_encode(fields, shared.names, &body)
            r.body, r.body_size = body.data, <uint32_t>body.size
            if buffer_reserve(&record, record_measure(&r)):
                raise MemoryError()
            record_write(&r, record.data)
            documents.append(document_new(shared, shared.names, record.data))
        return documents
    finally:
        buffer_free(&body)
        buffer_free(&record)


def records_of(documents):
    """Invert make_documents. Raises SchemaError for a document that no database has stored."""
    cdef Document document
    cdef list records = []
    for each in documents:
        if type(each) is not Document:
            raise SchemaError(f"expected a Document, got {type(each).__name__}")
        document = <Document>each
        version = document.version
        created, modified, expires = document._times
        if not (version > 0 and created > 0 and 0 < modified < STAMP_MAX and expires >= 0):
            raise SchemaError(
                f"document {document.id!r} has no valid version and times. Load only documents "
                "that were read from a database")
        records.append((document.id, document.to_dict(), version, created, modified, expires))
        offer_gil_at(len(records))
    return records
