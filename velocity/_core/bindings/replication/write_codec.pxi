# Encoding and applying remote writes of eventual collections (write/write_codec.h). Included by
# engine.pyx.

cdef extern from "write/write_codec.h" nogil:
    ctypedef struct vel_remote_write:
        const uint8_t *id
        const uint8_t *node
        const uint8_t *fields
        size_t id_size, node_size, fields_size
        int64_t clock, version, created, expiry
    bint write_codec_begin(uint32_t count, vel_buffer *out)
    bint write_codec_add(const uint8_t *record, const vel_names *names, const vel_buffer *node,
                         vel_buffer *out)
    bint write_codec_end(vel_buffer *out)
    bint write_codec_read(const uint8_t *write, size_t size, vel_remote_write *out)

cdef extern from "write/apply.h" nogil:
    enum: APPLY_ACCEPTED


def coalesce_changes(changes, dict found not None):
    """Record the latest document of each id in `found`. Return the growth in documents and in
    bytes, and the timestamp of the last document, or 0.
    """
    cdef Py_ssize_t count = len(found), size = 0
    cdef Document last = None, before
    cdef tuple change
    for change in changes:
        if change[2] is not None:
            last, before = change[2], found.get(change[1])
            size += document_bytes(last) - (0 if before is None else document_bytes(before))
            found[change[1]] = last
    return len(found) - count, size, 0 if last is None else last._stamp


def pack_writes(list documents not None, str node not None):
    """Encode documents as remote writes of `node`, in the form of a message's list. Return None if
    one has no record, or has a value that needs a marker.
    """
    cdef vel_buffer writes, name
    cdef Document document
    memset(&writes, 0, sizeof(writes))
    memset(&name, 0, sizeof(name))
    try:
        if not write_codec_begin(<uint32_t>len(documents), &writes):
            return None
        for each in documents:
            if type(each) is not Document or (<Document>each)._record == NULL:
                return None
            document = <Document>each
            if not name.size:
                value_encode(node, document._names, &name)
            if not write_codec_add(document._record, document._names, &name, &writes):
                return None
        if not write_codec_end(&writes):
            return None
        return PyBytes_FromStringAndSize(<const char *>writes.data, writes.size)
    finally:
        buffer_free(&writes)
        buffer_free(&name)


@cython.final
cdef class LastWriteWinsBatch:
    """A batch of the remote writes that are newer than the local state, with their clock records.

    `wins(clock, node, document, clock_record)` returns whether a write is newer than the last two,
    one of which may be None. `read` decodes fields that the core cannot convert directly.
    """

    cdef _Batch batch
    cdef readonly int64_t newest  # the highest clock of all writes

    def __init__(self, CollectionBase collection not None, CollectionBase clock_records not None,
                 list writes not None, wins, read):
        cdef vel_remote_write remote
        cdef bytes write
        cdef list ids = []
        cdef dict clock_fields = {}
        self.batch = _Batch.__new__(_Batch, collection._engine)
        self.batch.expect(2 * <size_t>len(writes))
        for write in writes:
            read_remote_write(write, &remote)
            ids.append(PyUnicode_DecodeUTF8(<const char *>remote.id, remote.id_size, NULL))
            self.newest = max(self.newest, remote.clock)
        cdef list documents = collection.get_many(ids), found = clock_records.get_many(ids)
        for at in range(len(writes)):
            read_remote_write(writes[at], &remote)
            id, document, clock_record = ids[at], documents[at], found[at]
            clock_fields["clock"] = clock = remote.clock
            clock_fields["node"] = node = PyUnicode_DecodeUTF8(
                <const char *>remote.node, remote.node_size, NULL)
            if ((document is None and clock_record is None)
                    or wins(clock, node, document, clock_record)):
                expect_same(self._add(collection, id, &remote, read), document)
                expect_same(self.batch.add(clock_records, id, WRITE_PUT, REQUIRE_NONE, clock_fields,
                                           None), clock_record)

    cdef vel_write *_add(self, CollectionBase c, id, const vel_remote_write *remote,
                         read) except NULL:
        cdef _Batch batch = self.batch
        if not remote.fields_size:
            return batch.add(c, id, WRITE_DELETE, REQUIRE_NONE, None, None)
        cdef vel_write *w = batch.add_inline(c, id, WRITE_PUT, REQUIRE_NONE, remote.fields,
                                             remote.fields + remote.fields_size)
        if w == NULL:
            fields = read((<const char *>remote.fields)[:remote.fields_size])
            w = batch.add(c, id, WRITE_PUT, REQUIRE_NONE, fields, None)
        return batch.make_record(w, <uint64_t>remote.version, remote.created, remote.expiry)

    def apply(self):
        """Apply the batch, once, and return its sequence number. Raises ConflictError if one of the
        documents was written concurrently.
        """
        self.batch.run(APPLY_ACCEPTED)
        return self.batch.seq


cdef int read_remote_write(bytes write, vel_remote_write *out) except -1:
    if not write_codec_read(write, len(write), out):
        raise ValueError("malformed message: invalid write")
    return 0


cdef int expect_same(vel_write *w, Document found) except -1:
    """Make the operation conditional on its document still being `found` (None: absent)."""
    w.flags |= WRITE_IF_STAMP
    w.expected_stamp = 0 if found is None else found._stamp
    return 0
