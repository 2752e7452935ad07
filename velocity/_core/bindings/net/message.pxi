# Messages between processes. Included by codec.pyx.
#
# A message is a body (value/value.h) with inline names, and may be larger and slightly deeper than
# a document. A value that documents cannot hold is encoded as a marker: an object with the single
# field MARK, which contains a substitute for the value.

cimport cython
from cpython.datetime cimport datetime
from cpython.ref cimport PyObject
from cpython.sequence cimport PySequence_GetItem, PySequence_SetItem
from cpython.unicode cimport PyUnicode_AsUTF8AndSize
from libc.string cimport memcmp

cdef extern from "Python.h":
    bint PyUnicode_IS_ASCII(object text)
    const uint8_t *PyUnicode_1BYTE_DATA(object text)

cdef extern from "value/value.h":
    bint ascii_valid(const uint8_t *s, size_t size)

DEF MESSAGE_DEPTH_MAX = 160  # a document's 128 levels, plus the envelope
DEF RECENT_NAMES = 1024
DEF RECENT_NAME_MAX = 64  # bytes

cdef str MARK = "\x01"
cdef vel_names *no_names = names_new()
cdef list recent_names = [""] * RECENT_NAMES  # indexed by hash


def message_encode(fields not None, mark not None, size_t size_max, bint tuples=True):
    """Encode a dict. Raises SchemaError if the result would exceed `size_max` bytes.

    For a value that documents cannot hold, `mark` returns a substitute or its encoded bytes. If
    `tuples` is false, tuples are encoded as lists.
    """
    cdef writer w = writer(vel_buffer(NULL, 0, 0), size_max, False, tuples, False, 0)
    try:
        put_fields(&w, fields, mark, 0)
        return written(&w)
    finally:
        buffer_free(&w.out)


@cython.final
cdef class CallEncoder:
    """Encodes calls of one method, which differ only in their arguments.

    `fields` are the constant fields of the message. `check` is called with each message that
    contains a marker. `mark` and `size_max` are as for message_encode.
    """

    cdef bytes head
    cdef size_t count, size_max
    cdef object mark, check

    def __init__(self, dict fields not None, mark not None, check not None, size_t size_max):
        assert len(fields) < 100  # the field count must fit one byte
        self.head, self.count = message_encode(fields, mark, size_max)[1:], <size_t>len(fields)
        self.mark, self.check, self.size_max = mark, check, size_max

    def encode(self, tuple args not None, dict kwargs not None):
        """Encode a call: the constant fields, "kwargs" unless it is empty, then "args"."""
        cdef writer w = writer(vel_buffer(NULL, 0, 0), self.size_max, False, True, False, 0)
        try:
            put_count(&w, self.count + (2 if kwargs else 1))
            put_bytes(&w, <const char *>self.head, <size_t>len(self.head))
            if kwargs:
                put_bytes(&w, b"\0\6kwargs", 8)
                put_value(&w, kwargs, self.mark, 0)
            put_bytes(&w, b"\0\4args", 6)
            put_container(&w, args, self.mark, 0)
            message = written(&w)
        finally:
            buffer_free(&w.out)
        if w.marked:
            self.check(message)
        return message


def message_decode(bytes message not None, unmark not None, int raw_level=-1):
    """Decode a message into a dict. Raises ValueError if it is malformed.

    `unmark` converts a marker's substitute back to a value. A list nested `raw_level` containers
    deep in a field is returned undecoded, as bytes.
    """
    cdef const uint8_t *begin = message
    cdef reader r = reader(<PyObject *>unmark, raw_level, begin)
    if not message:
        raise ValueError("malformed message: no data")
    return get_fields(begin, begin + len(message), &r, 0)


def sized_join(bytes head not None, parts not None):
    """Return `head` followed by each part, prefixed with its four-byte size."""
    cdef writer w = writer(vel_buffer(NULL, 0, 0), <size_t>-1, False, False, False, 0)
    cdef uint32_t size
    cdef bytes part
    try:
        put_bytes(&w, <const char *>head, <size_t>len(head))
        for part in parts:
            size = len(part)
            put_bytes(&w, &size, 4)
            put_bytes(&w, <const char *>part, size)
        return written(&w)
    finally:
        buffer_free(&w.out)


def sized_split(bytes data not None, size_t at):
    """Split the output of sized_join, starting at offset `at`. Return None if it is truncated."""
    cdef const char *bytes = data
    cdef size_t end = <size_t>len(data)
    cdef uint32_t size
    parts = []
    while at + 4 <= end:
        memcpy(&size, bytes + at, 4)
        at += 4 + <size_t>size
        if at <= end:
            parts.append(bytes[at - size:at])
    return parts if at == end else None


cdef struct reader:
    PyObject *unmark
    int raw_depth
    const uint8_t *offered  # the position at the last offer of the GIL


cdef struct writer:
    vel_buffer out
    size_t size_max
    bint too_deep  # too deep, possibly cyclic: no further container is entered
    bint tuples  # encode tuples as markers
    bint marked  # the message contains a marker
    size_t offered  # the size at the last offer of the GIL


cdef inline int put_bytes(writer *w, const void *bytes, size_t size) except -1:
    if size > w.size_max or w.out.size > w.size_max - size:
        raise SchemaError(
            f"a message must be at most {w.size_max:,} bytes. Send or request less data at a time")
    if buffer_reserve(&w.out, size) != VEL_OK:
        raise MemoryError
    if size:  # an empty buffer has no address
        memcpy(w.out.data + w.out.size, bytes, size)
    w.out.size += size
    offer_gil_after(w)
    return 0


cdef inline void offer_gil_after(writer *w) noexcept:
    if w.out.size > w.offered + BYTES_PER_OFFER:
        w.offered = w.out.size
        offer_gil()


cdef bytes written(writer *w):
    put_bytes(w, b"", 0)  # the last value may have been too large
    return copied_bytes(w.out.data, w.out.size)


cdef inline int put_count(writer *w, size_t count) except -1:
    cdef uint8_t stack[5]
    if count > BODY_FIELDS_MAX:
        raise SchemaError(f"a list or dict in a message is limited to {BODY_FIELDS_MAX} items")
    return put_bytes(w, stack, <size_t>(varint_write(stack, <uint32_t>count) - stack))


cdef int put_fields(writer *w, dict fields, mark, int depth) except -1:
    cdef const char *text
    cdef Py_ssize_t size
    put_count(w, <size_t>len(fields))
    for name, value in fields.items():
        text = PyUnicode_AsUTF8AndSize(name, &size)
        put_bytes(w, b"\0", 1)
        put_count(w, <size_t>size)
        put_bytes(w, text, <size_t>size)
        put_value(w, value, mark, depth)
    return 0


cdef int put_container(writer *w, value, mark, int depth) except -1:
    cdef size_t begin = w.out.size, size, n
    cdef uint8_t head[5]
    if w.too_deep or depth == MESSAGE_DEPTH_MAX - 1:
        w.too_deep = w.marked = True
        return put_bytes(w, b"\x13\x05\x01\x00\x01\x01\x01", 7)  # {MARK: None}
    head[0] = TAG_OBJECT32 if type(value) is dict else TAG_LIST32
    put_bytes(w, head, 5)
    if type(value) is not dict:
        put_count(w, <size_t>len(value))
        for item in value:
            put_value(w, item, mark, depth + 1)
            offer_gil_after(w)
    else:
        put_fields(w, value, mark, depth + 1)
    size = w.out.size - begin - 5
    if size > <size_t>0xFFFFFFFF:
        raise SchemaError("a message must be at most 4 GiB")
    for n in range(4):
        w.out.data[begin + 1 + n] = <uint8_t>(size >> (8 * n) & 0xFF)
    return 0


cdef bint is_plain(dict value):
    """Return whether a dict needs no marker: its keys are valid strings, and it is not like one."""
    if len(value) == 1 and MARK in value:
        return False
    for name in value:
        if type(name) is not str or not PyUnicode_IS_ASCII(name):
            try:
                if type(name) is not str:
                    return False
                (<str>name).encode()
            except UnicodeEncodeError:
                return False
    return True


cdef int put_value(writer *w, value, mark, int depth) except -1:
    kind = type(value)
    if kind is list or (kind is dict and is_plain(value)):
        return put_container(w, value, mark, depth)
    if (kind is str or kind is int or kind is float or kind is bool or kind is bytes
            or value is None or kind is datetime):
        try:
            return value_encode(value, no_names, &w.out)
        except SchemaError:  # such as an int over 64 bits: the peer rejects it
            pass
    elif not w.tuples and isinstance(value, tuple):
        return put_container(w, value, mark, depth)
    w.marked, marked = True, mark(value)
    if isinstance(marked, bytes):
        return put_bytes(w, <const char *><bytes>marked, <size_t>len(<bytes>marked))
    return put_container(w, {MARK: marked}, mark, depth)


cdef object get_name(const char *text, size_t size):
    """Decode a field name through a cache, so that recurring names are built and hashed once."""
    cdef Py_ssize_t cached_size
    if size > RECENT_NAME_MAX:
        return text[:size].decode()
    cdef Py_ssize_t slot = <Py_ssize_t>(xxh3_64(text, size, 0) % RECENT_NAMES)
    name = PySequence_GetItem(recent_names, slot)  # safe on free-threaded builds
    cdef const char *cached = PyUnicode_AsUTF8AndSize(name, &cached_size)
    if <size_t>cached_size != size or memcmp(cached, text, size):
        name = text[:size].decode()
        PySequence_SetItem(recent_names, slot, name)
    return name


cdef dict get_fields(const uint8_t *p, const uint8_t *end, reader *r, int depth):
    cdef uint32_t count, number, size
    cdef dict fields = {}
    p = varint_read(p, end, &count)
    while p is not NULL and count:
        p = varint_read(p, end, &number)
        if p is NULL or number:
            break
        p = varint_read(p, end, &size)
        if p is NULL or <size_t>(end - p) < size:
            break
        name = get_name(<const char *>p, size)
        p += size
        fields[name] = get_value(&p, end, r, depth)
        count -= 1
    if p is not end or count:
        raise ValueError("malformed message: invalid object")
    return fields


cdef object get_scalar(const uint8_t *p, const uint8_t *next):
    """Decode a scalar. value_decode trusts an ASCII tag, and a str wrongly marked as ASCII corrupts
    the interpreter, so verify it.
    """
    value = value_decode(p, next, no_names)
    if (type(value) is str and PyUnicode_IS_ASCII(value)
            and not ascii_valid(PyUnicode_1BYTE_DATA(value), len(<str>value))):
        raise ValueError("malformed message: invalid ASCII string")
    return value


cdef object get_value(const uint8_t **at, const uint8_t *end, reader *r, int depth):
    cdef const uint8_t *p = at[0]
    cdef const uint8_t *next = value_skip(p, end)
    cdef uint32_t count
    if next is NULL:
        raise ValueError("malformed message: unknown type tag or truncated value")
    at[0] = next
    if p - r.offered > BYTES_PER_OFFER:
        r.offered = p
        offer_gil()
    if not TAG_LIST8 <= p[0] <= TAG_OBJECT32:
        return get_scalar(p, next)
    if depth == MESSAGE_DEPTH_MAX:
        raise ValueError("malformed message: nested too deeply")
    cdef bint is_list = p[0] <= TAG_LIST32
    if is_list and depth == r.raw_depth:
        return (<const char *>p)[:next - p]
    p += 2 if p[0] == TAG_LIST8 or p[0] == TAG_OBJECT8 else 5
    if not is_list:
        fields = get_fields(p, next, r, depth + 1)
        return (<object>r.unmark)(fields[MARK]) if len(fields) == 1 and MARK in fields else fields
    p = varint_read(p, next, &count)
    items = []
    while p is not NULL and count:
        items.append(get_value(&p, next, r, depth + 1))
        count -= 1
    if p is not next:
        raise ValueError("malformed message: invalid list")
    return items
