# The client side of fast-path reads and writes (serve/protocol/fast_path.h). Included by
# engine.pyx.
#
# The client decodes documents with its own name dictionary, whose first entries are the server's. A
# FastPathCall holds a request and the state needed to convert the reply into a result.

cdef extern from "serve/protocol/frame.h" nogil:
    enum: FRAME_HEAD, FRAME_PAYLOAD_MAX, FRAME_READ, FRAME_APPLY

cdef extern from "serve/protocol/fast_path.h" nogil:
    enum: FAST_PATH_WANT_CURRENT, FAST_PATH_DONE, FAST_PATH_UNMET, FAST_PATH_RETRY
    ctypedef struct fast_path_reply:
        int result
        uint8_t unmet
        const uint8_t *names
        uint32_t names_size, failed, existed
        uint64_t version
        const uint8_t *rest
        const uint8_t *end
    vel_status fast_path_write_head(vel_buffer *out, uint32_t collection, const vel_names *names,
                                    uint32_t known, uint32_t count, uint8_t flags,
                                    uint32_t name_tag)
    uint32_t fast_path_name_tag(const char *name)
    vel_status fast_path_write_id(vel_buffer *out, const uint8_t *id, size_t id_size)
    vel_status fast_path_write_operation(vel_buffer *out, const vel_write *w)
    vel_status fast_path_read_reply(const uint8_t *data, size_t size, fast_path_reply *out)
    vel_status fast_path_read_record(const fast_path_reply *a, uint32_t count, uint32_t i,
                                     const vel_names *names, const uint8_t **record)
    vel_status fast_path_check_record(const uint8_t *record, size_t size, const vel_names *names)

cdef extern from "value/name_define.h" nogil:
    uint32_t names_count(const vel_names *n)
    vel_status names_write(const vel_names *n, uint32_t first, uint32_t count, vel_buffer *out)
    vel_status names_read(vel_names *n, const uint8_t *payload, size_t size)

cdef extern from "python/pydict.h":
    void pairs_prefetch(object pairs, Py_ssize_t at)

cdef extern from "Python.h":
    bytes PyBytes_FromStringAndSize(const char *bytes, Py_ssize_t size)

AGAIN = object()  # returned by FastPathCall.answer if the call must be resent
ENDED = object()  # returned by an exchange if the server did not execute the call
WAITING = object()  # returned by an exchange if the reply is pending
DEF REPLY_STACK_BYTES = 32768

DEF VERB_GET = 0
DEF VERB_GET_MANY = 1
DEF VERB_WRITE = 2
DEF VERB_DELETE = 3
DEF VERB_WRITE_MANY = 4
DEF VERB_DELETE_MANY = 5
DEF VERB_SWAP = 6


@cython.final
@cython.no_gc
cdef class _SharedNames:
    """A name dictionary whose first `shared` entries have the server's numbers."""

    cdef vel_names *names
    cdef uint32_t shared

    def __cinit__(self, bint is_legacy=False):
        self.names = names_new()
        if self.names == NULL:
            raise MemoryError()
        names_set_legacy(self.names, is_legacy)

    def __dealloc__(self):
        names_free(self.names)

    cdef bint learn(self, const uint8_t *names, uint32_t size) noexcept:
        """Add the server's names. Return False if their numbers are taken by other names."""
        if names_read(self.names, names, size):
            return False
        self.shared = max(self.shared, load_u32(names) - 1 + load_u32(names + 4))
        return True

    cdef _SharedNames copy(self):
        """Return a copy with only the shared names."""
        cdef _SharedNames other = _SharedNames(names_is_legacy(self.names))
        cdef vel_buffer names
        memset(&names, 0, sizeof(names))
        if self.shared:
            if (names_write(self.names, 1, self.shared, &names)
                    or not other.learn(names.data, <uint32_t>names.size)):
                buffer_free(&names)
                raise MemoryError()
            buffer_free(&names)
        return other


@cython.final
cdef class RemoteNames:
    """A client's view of a collection on one server instance: its number and field names.

    Each method builds a FastPathCall with the arguments, result and errors of the collection method
    of the same name. Thread-safe.
    """

    cdef readonly str name
    cdef readonly uint32_t number
    cdef public object default
    cdef uint32_t _name_tag
    cdef _SharedNames _names

    def __init__(self, str name not None, uint32_t number, default=None, bint is_legacy=False):
        self.name, self.number, self.default = name, number, default
        self._name_tag = fast_path_name_tag(name.encode())
        self._names = _SharedNames(is_legacy)

    def get(self, id, default=None):
        return fast_path_call(self, VERB_GET, 0, 0, id, default, None)

    def get_many(self, ids):
        ids = list(ids if type(ids) is list else each(ids, "get", "ids"))
        return fast_path_call(self, VERB_GET_MANY, 0, 0, ids, None, None)

    def insert(self, id, fields=None, ttl=None):
        return self._put(REQUIRE_ABSENT, id, fields, ttl)

    def put(self, id, fields=None, ttl=None):
        return self._put(REQUIRE_NONE, id, fields, ttl)

    def replace(self, id, fields=None, ttl=None):
        return self._put(REQUIRE_PRESENT, id, fields, ttl)

    cdef FastPathCall _put(self, int require, object id, object fields, object ttl):
        if fields is None and isinstance(id, Document):
            id, fields = (<Document>id).id, id
        return fast_path_call(self, VERB_WRITE, WRITE_PUT, require, id, fields, ttl)

    def update(self, id, fields, ttl=None):
        """Merge fields."""
        return fast_path_call(self, VERB_WRITE, WRITE_MERGE, REQUIRE_PRESENT, id, fields, ttl)

    def edit(self, id, update, ttl=None):
        """Apply update operators. Building the call and decoding its reply both raise
        EditDeclinedError if the update must be sent as a CALL instead.
        """
        if ttl is not None and not is_valid_ttl(ttl):
            raise EditDeclinedError
        return fast_path_call(self, VERB_WRITE, WRITE_EDIT, REQUIRE_PRESENT, id, update, ttl)

    def delete(self, id):
        return fast_path_call(self, VERB_DELETE, WRITE_DELETE, REQUIRE_NONE, id, None, None)

    def insert_many(self, pairs, ttl=None):
        pairs = list(pairs if type(pairs) is list else each(pairs, "insert", "pairs"))
        ttl = ttl if pairs else None  # the engine checks it for each document
        return fast_path_call(self, VERB_WRITE_MANY, WRITE_PUT, REQUIRE_ABSENT, pairs, None, ttl)

    def put_many(self, pairs, ttl=None):
        pairs = list(pairs if type(pairs) is list else each(pairs, "put", "pairs"))
        ttl = ttl if pairs else None  # the engine checks it for each document
        return fast_path_call(self, VERB_WRITE_MANY, WRITE_PUT, REQUIRE_NONE, pairs, None, ttl)

    def delete_many(self, ids):
        ids = list(each(ids, "delete", "ids"))
        return fast_path_call(self, VERB_DELETE_MANY, WRITE_DELETE, REQUIRE_NONE, ids, None, None)

    def compare_and_swap(self, id, expected=None, value=None, expected_version=None, replace=False,
                         ttl=None, *, expected_revision=None):
        cdef FastPathCall call
        if value is None:
            raise SchemaError("compare_and_swap requires value, the fields to write on a match")
        if type(value) is not dict:
            value = as_object("value", value, self.default)
        if expected is not None and type(expected) is not dict:
            expected = as_object("expected", expected, self.default)
            if type(expected) is Document:
                expected = (<Document>expected).to_dict()  # as it was read
        call = FastPathCall.__new__(FastPathCall)
        call._expected, call._version, call._replace = expected, expected_version, replace
        call._revision = expected_revision
        return fast_path_begin(call, self, VERB_SWAP, WRITE_PUT, 0, id, value, ttl)

    cdef int _encode(self, _SharedNames names, object id, object fields,
                     vel_buffer *out) except -1:
        if type(fields) is Document:
            fields = document_fields(<Document>fields)
        if body_try_encode(fields, names.names, out) < 0:
            name = self.name.encode()
            return encode_foreign(names.names, name, self.default, id, fields, out)
        return 0

    cdef _SharedNames _learn(self, _SharedNames used, uint32_t confirmed, const fast_path_reply *a):
        """Return the name dictionary for decoding a reply. `used` is that of the request, and the
        server has accepted its first `confirmed` entries.
        """
        cdef _SharedNames names
        used.shared = max(used.shared, confirmed)
        if not a.names_size:
            return used
        if a.names_size < 8 or not load_u32(a.names):
            raise_unreadable()
        if used.learn(a.names, a.names_size):
            return used
        names = used.copy()
        if not names.learn(a.names, a.names_size):
            raise_unreadable()
        if self._names is used:
            self._names = names
        return names


cdef int raise_unreadable() except -1:
    raise StorageError(errno.EPROTO, "invalid reply. Check that the server is VelocityDB")


cdef FastPathCall fast_path_call(RemoteNames of, int verb, int kind, int require, object id,
                                 object fields, object ttl):
    return fast_path_begin(FastPathCall.__new__(FastPathCall), of, verb, kind, require, id, fields,
                           ttl)


cdef FastPathCall fast_path_begin(FastPathCall call, RemoteNames of, int verb, int kind,
                                  int require, object id, object fields, object ttl):
    call._of, call._verb, call._write_kind, call._require = of, verb, kind, require
    call._id, call._fields = id, fields
    call._ttl = expiry_of(ttl, 0)
    call.kind = FRAME_READ if verb <= VERB_GET_MANY else FRAME_APPLY
    call._encode()
    return call


@cython.final
cdef class FastPathCall:
    """One call: encodes the request and decodes the reply."""

    cdef readonly int kind       # frame kind
    cdef readonly bytes payload
    cdef RemoteNames _of
    cdef _SharedNames _names     # the dictionary that encoded the payload
    cdef uint32_t _confirmed     # entries that the server has once it replies
    cdef uint8_t _verb, _write_kind, _require
    cdef bint _replace
    cdef int64_t _ttl
    cdef object _id, _fields, _expected, _version, _revision  # _id may be a list of ids or pairs

    cdef int _encode(self) except -1:
        cdef uint8_t stack[BODY_STACK_BYTES * 2]
        cdef vel_buffer items, out
        cdef uint8_t out_stack[BODY_STACK_BYTES * 2]
        cdef const vel_names *names = NULL
        cdef uint32_t known, count = 1
        self._names = self._of._names
        known = self._confirmed = self._names.shared
        buffer_borrow(&items, stack, sizeof(stack))
        buffer_borrow(&out, out_stack, sizeof(out_stack))
        try:
            if self._verb in (VERB_GET_MANY, VERB_WRITE_MANY, VERB_DELETE_MANY):
                count = len(<list>self._id)
            self._add_items(&items)
            if self.kind == FRAME_APPLY:
                names = self._names.names
            if (fast_path_write_head(&out, self._of.number, names, known, count,
                                     FAST_PATH_WANT_CURRENT if self._verb == VERB_SWAP else 0,
                                     self._of._name_tag)
                    or buffer_reserve(&out, items.size)):
                raise MemoryError()
            if names != NULL:
                self._confirmed = max(known, names_extent(names))
            memcpy(out.data + out.size, items.data, items.size)
            self.payload = PyBytes_FromStringAndSize(<const char *>out.data, out.size + items.size)
        finally:
            buffer_free(&items)
            buffer_free(&out)
        return 0

    cdef int _add_items(self, vel_buffer *out) except -1:
        cdef Py_ssize_t size
        cdef const char *bytes
        if self._verb <= VERB_GET_MANY:
            for id in self._id if self._verb == VERB_GET_MANY else (self._id,):
                bytes = id_bytes(id, &size)
                if fast_path_write_id(out, <const uint8_t *>bytes, size):
                    raise MemoryError()
        elif self._verb == VERB_DELETE_MANY:
            for id in <list>self._id:
                self._add(id, None, out)
        elif self._verb == VERB_WRITE_MANY:
            self._add_pairs(out)
        else:
            self._add(self._id, self._fields, out)
        return 0

    cdef int _add_pairs(self, vel_buffer *out) except -1:
        cdef size_t at = 0
        try:
            for pair in <list>self._id:
                pairs_prefetch(self._id, at)
                if type(pair) is not tuple or len(<tuple>pair) != 2:
                    pair = as_pair(pair)
                id, fields = pair
                self._add(id, fields, out)
                at += 1
        except SchemaError as error:
            error.amend(position=at, position_noun="item")
            raise
        return 0

    cdef int _add(self, object id, object fields, vel_buffer *out) except -1:
        """Append an operation."""
        cdef vel_write w
        cdef vel_buffer body
        cdef uint8_t stack[BODY_STACK_BYTES]
        cdef Py_ssize_t id_size
        cdef const char *bytes = id_bytes(id, &id_size)
        cdef size_t split
        write_begin(&w, NULL, NULL, 0, bytes, id_size, self._write_kind, self._require)
        w.expiry = self._ttl
        if self._write_kind == WRITE_MERGE or self._write_kind == WRITE_EDIT:
            w.flags = WRITE_KEEP_EXPIRY
        if self._verb == VERB_SWAP:
            swap_require(&w, self._expected is not None, self._version, self._replace,
                         self._revision)
        buffer_borrow(&body, stack, sizeof(stack))
        try:
            if self._write_kind == WRITE_EDIT:
                if (not edits_encode(fields, self._names.names, &body)
                        or not edits_can_be_sent(body.data, body.size)):
                    raise EditDeclinedError
            elif self._write_kind != WRITE_DELETE:
                self._of._encode(self._names, id, fields, &body)
            split = body.size
            if self._verb == VERB_SWAP and self._expected is not None:
                self._of._encode(self._names, id, self._expected, &body)
                w.flags |= WRITE_IF_MATCHES
            w.body, w.body_size = body.data, <uint32_t>split
            w.expected, w.expected_size = body.data + split, <uint32_t>(body.size - split)
            if fast_path_write_operation(out, &w):
                raise MemoryError()
        finally:
            buffer_free(&body)
        return 0

    def answer(self, const uint8_t[::1] payload not None):
        """Decode a reply into the call's result. Return AGAIN if the call had no effect and must be
        resent with the updated `self.payload`.
        """
        if not payload.shape[0]:
            raise_unreadable()
        return self._finish(&payload[0], payload.shape[0])

    cdef object _finish(self, const uint8_t *payload, size_t size):
        cdef fast_path_reply a
        cdef _SharedNames names
        if fast_path_read_reply(payload, size, &a):
            raise_unreadable()
        if a.result == FAST_PATH_UNMET and a.unmet == UNMET_DROPPED:
            raise collection_dropped_error(self._of.name)
        names = self._of._learn(self._names, 0 if a.result == FAST_PATH_RETRY else self._confirmed,
                                &a)
        if a.result == FAST_PATH_RETRY:
            self._encode()
            return AGAIN
        if self._verb == VERB_GET:
            found = self._document(names, &a, 1, 0)
            return self._fields if found is None else found
        if self._verb == VERB_GET_MANY:
            count = len(<list>self._id)
            return [self._document(names, &a, count, i) for i in range(count)]
        if self._verb == VERB_SWAP:
            return self._swapped(names, &a)
        if a.result == FAST_PATH_UNMET:
            self._raise_unmet(&a)
        if self._verb == VERB_WRITE:
            return a.version
        if self._verb == VERB_DELETE:
            return a.existed != 0
        return len(<list>self._id) if self._verb == VERB_WRITE_MANY else a.existed

    cdef object _document(self, _SharedNames names, const fast_path_reply *a, uint32_t count,
                          uint32_t i):
        cdef const uint8_t *record
        if fast_path_read_record(a, count, i, names.names, &record):
            raise_unreadable()
        return None if record == NULL else document_new(names, names.names, record)

    cdef object _swapped(self, _SharedNames names, const fast_path_reply *a):
        cdef vel_buffer record
        memset(&record, 0, sizeof(record))
        record.data = <uint8_t *>a.rest
        record.size = a.end - a.rest
        if record.size:
            if fast_path_check_record(a.rest, record.size, names.names):
                raise_unreadable()
            record.size = record_size(a.rest)
        return cas_result_new(a.result == FAST_PATH_DONE, names, names.names, &record)

    cdef int _raise_unmet(self, const fast_path_reply *a) except -1:
        id = self._id
        if self._verb == VERB_WRITE_MANY:
            pair = (<list>id)[a.failed]
            id = pair.id if isinstance(pair, Document) else pair[0]
        return raise_unmet(self._of.name, id, a.unmet)
