# Serialization of documents for another process, as records and a name dictionary. Included by
# engine.pyx.

cdef extern from "value/record.h" nogil:
    vel_status record_append(vel_buffer *to, const uint8_t *record)

DEF PACKED_NAMES_MAX = 1000  # with more names, documents are encoded individually


def pack_documents(list documents not None):
    """Return (names, records), or None unless all are unmodified documents of one collection."""
    cdef vel_names *names = NULL
    cdef vel_buffer records, defined
    cdef Document document
    memset(&records, 0, sizeof(records))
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
        if names == NULL or names_count(names) > PACKED_NAMES_MAX:
            return None
        if names_write(names, 1, names_count(names), &defined):
            raise MemoryError()
        return (PyBytes_FromStringAndSize(<const char *>defined.data, defined.size),
                PyBytes_FromStringAndSize(<const char *>records.data, records.size))
    finally:
        buffer_free(&records)
        buffer_free(&defined)


def unpack_documents(bytes names not None, bytes records not None):
    """Invert pack_documents. Raises ValueError if the input is malformed."""
    cdef _SharedNames shared = _SharedNames.__new__(_SharedNames)
    cdef const uint8_t *defined = names
    cdef const uint8_t *at = records
    cdef const uint8_t *end = at + len(records)
    cdef list documents = []
    if len(names) < 8 or not load_u32(defined) or not shared.learn(defined, len(names)):
        raise ValueError("malformed message: bad names of fields")
    while at < end:
        if fast_path_check_record(at, end - at, shared.names):
            raise ValueError("malformed message: a bad document")
        documents.append(document_new(shared, shared.names, at))
        at += vel_align8(record_size(at))
    return documents
