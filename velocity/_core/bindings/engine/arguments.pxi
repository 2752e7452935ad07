# GIL yielding and argument conversion at the start of a call. Included by engine.pyx.

cdef inline void yield_gil() noexcept:
    """Let waiting threads run. Called first in calls that keep the GIL (python/gil.h)."""
    if atomic_get_relaxed(&gil_waiters):
        wait_turn()


cdef void wait_turn() noexcept:
    with nogil:
        gil_wait_turn()


cdef bytes directory_bytes(object data_dir):
    path = os.fsencode(os.path.abspath(data_dir))
    if len(path) > 900:
        raise ConfigError("the absolute path of data_dir must be at most 900 bytes, "
                          f"got {len(path)}")
    return path


cdef void range_begin(vel_range *r, bytes low, bytes high) noexcept:
    memset(r, 0, sizeof(r[0]))
    r.from_, r.from_size = <const uint8_t *><const char *>low, <uint32_t>len(low)
    if high is not None:
        r.to, r.to_size = <const uint8_t *><const char *>high, <uint32_t>len(high)


cdef list ids_list(const vel_id *ids, size_t count, const vel_buffer *arena):
    check_fit(0, count * STRING_SIZE + arena.size)
    cdef list found = []
    cdef size_t i
    for i in range(count):
        found.append(PyUnicode_DecodeUTF8(<const char *>arena.data + ids[i].at, ids[i].size, NULL))
        offer_gil_at(i)
    return found


cdef int64_t expiry_of(object ttl, int64_t now) except -1:
    """Return the absolute expiry time in ns for a TTL in seconds, or 0 (never) for None."""
    if ttl is None:
        return 0
    if type(ttl) is not int and type(ttl) is not float:
        ttl = ttl.total_seconds() if isinstance(ttl, timedelta) else plain(ttl)
        if isinstance(ttl, bool) or not isinstance(ttl, (int, float)):
            raise SchemaError(
                f"ttl must be a number of seconds or a timedelta, got {type(ttl).__name__}")
    cdef double seconds
    try:
        seconds = ttl
    except OverflowError:
        seconds = math.inf
    if not 0 < seconds <= TTL_MAX:
        raise SchemaError(
            f"ttl must be greater than 0 and at most {TTL_MAX:.0f} seconds, got {ttl!r:.80}")
    return now + <int64_t>(seconds * 1e9) + 1


cpdef tuple as_pair(object pair):
    """Convert an item of put_many to (id, fields)."""
    if isinstance(pair, Document):
        return (<Document>pair).id, pair
    if isinstance(pair, Mapping):
        raise SchemaError("expected an (id, fields) pair or a Document, got a dict without an id. "
                          "Use add_many to generate the ids")
    try:
        id, fields = () if isinstance(pair, str) else pair
    except (TypeError, ValueError):
        raise SchemaError("expected an (id, fields) pair or a Document, got "
                          f"{type(pair).__name__}") from None
    return id, fields
