# Call counts, latency histograms (db/calls.h) and slow queries. Included by engine.pyx.

cdef extern from "base/histogram.h" nogil:
    enum: HISTOGRAM_FIRST, HISTOGRAM_BUCKETS
    ctypedef struct vel_histogram:
        uint64_t *buckets
        uint64_t ns
    void histogram_add(vel_histogram *t, int64_t ns, uint64_t weight)

cdef extern from "db/calls.h" nogil:
    ctypedef int vel_call
    enum:
        CALL_GET, CALL_GET_MANY, CALL_BATCH, CALL_KINDS
    vel_calls *calls_begin(vel_calls **at)
    uint64_t calls_count(const vel_calls *c, vel_call kind)
    vel_histogram *calls_times(vel_calls *c, vel_call kind)
    bint calls_add(vel_calls *c, vel_call kind)
    void calls_take_back(vel_calls *c, vel_call kind)
    int64_t calls_start(vel_calls *c, vel_call kind)
    void calls_end(vel_calls *c, vel_call kind, int64_t start)
    vel_call calls_kind(const vel_write *w, bint with_current)
    void calls_add_write(vel_calls *c, vel_call kind, int64_t now, bint waited)

cdef extern from "db/engine.h" nogil:
    const vel_histogram *engine_sync_times(const vel_engine *e)

# In the order of vel_call.
CALLS = ("get", "get_many", "put", "update", "delete", "compare_and_swap", "batch", "find",
         "find_one_and_update", "count", "aggregate", "search")
assert len(CALLS) == CALL_KINDS


def count_calls(Engine engine not None, slow=None):
    """Start counting and timing the calls of all handles.

    `slow` is the slow-query threshold in seconds; None leaves it unchanged.
    """
    cdef vel_calls *calls = calls_begin(&engine.e.calls)
    if calls == NULL:
        raise MemoryError("out of memory for call statistics")
    if slow is not None:
        calls.slow_ns = <int64_t>(min(slow, TTL_MAX) * 1e9)


cdef tuple times_of(const vel_histogram *t):
    cdef int i
    return t.ns / 1e9, [t.buckets[i] for i in range(HISTOGRAM_BUCKETS)]


def call_times(Engine engine not None):
    """Return {call name: (calls, total seconds of the timed calls, histogram)}.

    The histogram is not cumulative; TIME_BOUNDS holds its upper bounds. The result is empty unless
    count_calls was called.
    """
    cdef vel_calls *calls = engine.e.calls
    cdef int kind
    if calls == NULL:
        return {}
    return {name: (calls_count(calls, kind), *times_of(calls_times(calls, kind)))
            for kind, name in enumerate(CALLS)}


def sync_times(Engine engine not None):
    """Return (total seconds, histogram) for the syncs of the log, as in call_times."""
    return times_of(engine_sync_times(engine.e))


TIME_BOUNDS = tuple([(HISTOGRAM_FIRST << i) / 1e9 for i in range(HISTOGRAM_BUCKETS - 1)])


cdef object document_timed(CollectionBase c, const uint8_t *record, int64_t start):
    """Build the result of a timed `get` and record its latency."""
    document = document_new(c._hold(), c.c.names, record)
    calls_end(c.e.calls, CALL_GET, start)
    return document


cdef object read_waiting(CollectionBase c, object id, object default, uint64_t hash):
    """The slow path of `get`, for a large or cold record. Always timed if calls are counted."""
    cdef int64_t start
    if c.e.calls == NULL:
        return c._read_slow(id, default, hash)
    start = clock_monotonic_ns()
    try:
        document = c._read_slow(id, default, hash)
    except WouldBlock:
        calls_take_back(c.e.calls, CALL_GET)
        raise
    histogram_add(calls_times(c.e.calls, CALL_GET), clock_monotonic_ns() - start, 1)
    return document


def monitored_query(CollectionBase c not None, str name not None, call, query, *more):
    """Return call(query, *more), counted and timed under `name`.

    If the call is slow, invoke c._report_slow(name, seconds, query, *more).
    """
    cdef vel_calls *calls = c.e.calls
    cdef int64_t start, ns
    cdef int kind
    if calls == NULL:
        return call(query, *more)
    kind = CALLS.index(name)
    calls_add(calls, kind)
    start = clock_monotonic_ns()
    try:
        return call(query, *more)
    except WouldBlock:
        calls_take_back(calls, kind)
        start = 0
        raise
    finally:
        if start:
            ns = clock_monotonic_ns() - start
            histogram_add(calls_times(calls, kind), ns, 1)
            if ns >= calls.slow_ns:
                c._report_slow(name, ns / 1e9, query, *more)
