# The Python interface of the server (serve/server.h). Included by engine.pyx.

cdef extern from "serve/handlers/handler.h" nogil:
    ctypedef enum vel_role:
        ROLE_WRITE
    ctypedef struct collection_role:
        const char *collection
        vel_role role
    ctypedef struct role_table:
        vel_role everywhere
        size_t count
        collection_role *collections
    ctypedef struct vel_roles:
        const role_table *table
    void roles_replace(vel_roles *roles, const role_table *table)
    ctypedef struct vel_handler:
        c_bool transactions
    ctypedef struct handler_result:
        uint64_t seq
        vel_write failed
        const char *why
        c_bool applied
    void handler_open(vel_handler *a, vel_engine *e, bint read_only)
    vel_status handle_request(vel_handler *a, const vel_roles *roles, uint8_t kind,
                              const uint8_t *data, size_t size, call_mode mode, vel_buffer *out,
                              handler_result *result, vel_error *error)

cdef extern from "serve/handlers/handler.h":
    void handler_release_dropped(vel_handler *a)
    void handler_close(vel_handler *a)

cdef extern from "serve/job.h" nogil:
    ctypedef struct vel_arrival:
        char *origin
        c_bool secured, wants_relay
        vel_buffer names
        int socket, relay
        vel_tls *tls
    ctypedef struct vel_job:
        vel_job *next
        vel_job *members
        c_bool resumes
        vel_arrival *arrival
        const vel_roles *roles
        uint32_t slot, generation
        uint8_t kind
        int64_t slow_ns
        vel_buffer payload

cdef extern from "serve/server.h" nogil:
    ctypedef struct vel_server:
        pass
    ctypedef enum server_queue:
        SERVER_CALLS, SERVER_CONTROL
    enum:
        REFUSALS, SERVER_SOCKETS_MAX, CONNECTIONS_MAX, HANDSHAKES_MAX, OUT_MAX
        EVENT_ENDED, EVENT_WARNING, EVENT_ACCEPTED, EVENT_RELAY, EVENT_BURST
    ctypedef struct vel_mark:
        uint64_t seq
        uint32_t generation, request, catalog
    uint64_t engine_recovered(const vel_engine *e)
    ctypedef struct server_counts:
        uint64_t connections, requests, refused
    ctypedef struct server_options:
        int *sockets
        c_bool *secured
        uint32_t socket_count, handshakes_max
        c_bool forwards
        vel_buffer *refusals
        int64_t stall_timeout, handshake_timeout
        vel_mark *marks
        vel_buffer welcome
    vel_status server_open(vel_handler *handler, vel_statements *statements,
                           const server_options *options, vel_server **out, vel_error *error)
    bint server_is_connected(const vel_server *s, uint32_t slot, uint32_t generation)
    bint server_has_hung_up(const vel_server *s, const vel_job *job)
    void mark_leave()
    void server_work_on(vel_server *s, const vel_job *job)
    vel_job *server_take(vel_server *s, server_queue queue, int64_t ns)
    bint server_is_backlogged(vel_server *s, server_queue queue)
    bint server_has_stopped(vel_server *s)
    void server_reply(vel_server *s, vel_job *job, uint8_t kind, const void *payload, size_t size)
    void server_reply_later(vel_server *s, vel_job *job, uint8_t kind, const void *payload,
                            size_t size)
    void server_flush(vel_server *s)
    void server_done(vel_server *s, vel_job *job)
    void server_park(vel_server *s, vel_job *job)
    void server_abandon(vel_server *s, vel_job *job)
    void server_count(vel_server *s, server_counts *out)
    void server_stop(vel_server *s)
    void server_join(vel_server *s)
    void server_free(vel_server *s)

cdef extern from "python/pyfork.h" nogil:
    void pyfork_init()
    void pyfork_busy()
    void pyfork_idle()

MARK_SIZE = sizeof(vel_mark)
MARK_SLOTS = CONNECTIONS_MAX


def read_mark(bytes data not None):
    """Decode a request mark (write/request_mark.h) into (generation, request, sequence number,
    whether it changed the catalog).
    """
    cdef vel_mark mark
    if <size_t>len(data) != sizeof(mark):
        raise ValueError(f"a request mark must be {MARK_SIZE} bytes, got {len(data)}")
    memcpy(&mark, <const char *>data, sizeof(mark))
    return mark.generation, mark.request, mark.seq, mark.catalog != 0


@cython.final
@cython.no_gc
cdef class FastPathHandler:
    """Handles the fast-path frames READ and APPLY for an open database. Thread-safe.

    With `transactions`, a SocketServer also executes the calls of transactions in the core.
    """

    cdef Engine engine
    cdef vel_handler a

    def __cinit__(self, Engine engine not None, bint transactions=False):
        engine._check()
        self.engine = engine
        handler_open(&self.a, engine.e, engine._limits & READ_ONLY)
        self.a.transactions = transactions

    def __dealloc__(self):
        if self.engine is not None:
            handler_close(&self.a)

    def answer(self, int kind, const uint8_t[::1] payload not None):
        """Handle a request and return the reply's payload. Raises the same errors as the
        collection's method, or ValueError for a malformed request.
        """
        cdef handler_result result
        cdef vel_error error
        cdef vel_buffer out
        cdef vel_status status
        cdef const uint8_t *data = &payload[0] if payload.shape[0] else NULL
        cdef size_t size = payload.shape[0]
        cdef vel_engine *e = self.engine.e
        self.engine._check()
        memset(&out, 0, sizeof(out))
        memset(&result, 0, sizeof(result))
        error.path[0] = error.what[0] = 0
        with nogil:
            status = engine_enter(e)
            if not status:
                status = handle_request(&self.a, NULL, kind, data, size, MODE_BLOCKING, &out,
                                        &result, &error)
                if not status:
                    status = engine_wait_synced(e, result.seq, &error)
                engine_leave(e)
        try:
            if status == VEL_E_INVALID:
                raise ValueError(f"malformed request: {text_of(result.why)}")
            if status == VEL_E_SCHEMA:
                raise_invalid_document(&result.failed, &error)
            if status:
                raise_status(e, status, &error)
            return copied_bytes(out.data, out.size)
        finally:
            buffer_free(&out)


@cython.final
@cython.no_gc
cdef class SocketServer:
    """Serves on listening sockets, and takes ownership of their descriptors.

    The arguments are those of server_options (serve/server.h), with times in seconds. `sockets`
    maps each descriptor to whether it requires TLS.
    """

    cdef FastPathHandler _handler
    cdef Statements _statements
    cdef vel_server *s
    cdef bint _joined
    cdef tuple _borrowed  # the memory that the options refer to
    cdef set _roles       # each Roles that a connection has had

    def __cinit__(self, FastPathHandler handler not None, Statements statements not None,
                  dict sockets not None, tuple refusals not None, *, double stall_timeout,
                  double handshake_timeout, int64_t handshakes_max, bint forwards,
                  uint8_t[::1] marks, bytes welcome not None):
        cdef server_options o
        cdef vel_error error
        cdef vel_status status
        cdef size_t i
        if len(sockets) > <Py_ssize_t>SERVER_SOCKETS_MAX or len(refusals) != REFUSALS:
            raise ValueError(
                f"expected at most {SERVER_SOCKETS_MAX} sockets and {REFUSALS} refusals")
        memset(&o, 0, sizeof(o))
        for fd, secured in sockets.items():
            o.sockets[o.socket_count], o.secured[o.socket_count] = fd, secured
            o.socket_count += 1
        for i in range(<size_t>REFUSALS):
            o.refusals[i].data = <uint8_t *><const char *><bytes>refusals[i]
            o.refusals[i].size = len(<bytes>refusals[i])
        if marks is not None:
            if <size_t>marks.shape[0] < CONNECTIONS_MAX * sizeof(vel_mark):
                raise ValueError(f"marks must hold at least {CONNECTIONS_MAX} request marks")
            o.marks = <vel_mark *>&marks[0]
        o.welcome.data, o.welcome.size = <uint8_t *><const char *>welcome, len(welcome)
        o.forwards = forwards
        o.stall_timeout = <int64_t>(stall_timeout * 1e9)
        o.handshake_timeout = <int64_t>(min(handshake_timeout, stall_timeout) * 1e9)
        o.handshakes_max = <uint32_t>max(1, min(handshakes_max, <int64_t>HANDSHAKES_MAX))
        error.path[0] = error.what[0] = 0
        self._handler, self._statements = handler, statements
        self._borrowed, self._roles = (refusals, marks, welcome), set()
        with nogil:
            status = server_open(&handler.a, &statements.table, &o, &self.s, &error)
        if status:
            raise_status(NULL, status, &error)
        pyfork_init()

    def __dealloc__(self):
        if self.s != NULL:
            self.stop()
            self.join()
            server_free(self.s)

    def register_thread(self):
        """Register the current thread before its first `take` (python/pyfork.h)."""
        with nogil:
            pyfork_busy()

    def take(self, bint control=False, double timeout=-1.0):
        """Wait, without the GIL, for the next Request of the call queue or the `control` queue of
        short requests. Return None on timeout, or if the server has stopped.
        """
        cdef vel_job *job
        cdef server_queue queue = SERVER_CONTROL if control else SERVER_CALLS
        cdef int64_t ns = <int64_t>(timeout * 1e9) if timeout >= 0 else -1
        handler_release_dropped(&self._handler.a)
        with nogil:
            pyfork_idle()
            job = server_take(self.s, queue, ns)
            pyfork_busy()
            gil_request()
        gil_acquired()
        return None if job == NULL else request_of(self, job)

    def flush(self):
        """Send the replies from `Request.answer_later`. Does not block."""
        server_flush(self.s)

    @property
    def backlogged(self):
        """Whether the next request would find no thread in `take`."""
        return server_is_backlogged(self.s, SERVER_CALLS)

    @property
    def stopped(self):
        return server_has_stopped(self.s)

    def counts(self):
        """Return (open connections, total requests, total refused connections)."""
        cdef server_counts counts
        server_count(self.s, &counts)
        return counts.connections, counts.requests, counts.refused

    def stop(self):
        """Stop accepting connections and discard requests that have not begun. Does not block."""
        server_stop(self.s)

    def join(self):
        """Wait until the server has stopped."""
        if not self._joined:
            self._joined = True
            with nogil:
                server_join(self.s)


def recovered_sequence(Engine engine not None):
    """Return the last sequence number that was in the log when the database was opened."""
    return engine_recovered(engine.e)
