# The client's fast path for collection calls. Included by engine.pyx, after mailbox.pxi.

cdef extern from "serve/client/exchange.h" nogil:
    ctypedef struct client_socket:
        int fd
        vel_tls *tls
    ctypedef struct exchange_state:
        bint blocking
    bint frame_exchange(client_socket to, uint32_t request, uint8_t kind, const uint8_t *payload,
                        size_t size, int ms, exchange_state *state, vel_buffer *reply)
    void exchange_unblock(exchange_state *state, int fd)
    bint socket_has_input(int fd)

cdef extern from "serve/protocol/transaction_request.h" nogil:
    ctypedef struct transaction_request:
        pass
    bint transaction_request_read(const uint8_t *data, size_t size, transaction_request *out)

DEF WAIT_MS = 1000
DEF FIRST_REQUEST = 3  # lower ids are reserved; see docs/internals/wire-protocol.md


@cython.final
@cython.no_gc
cdef class ConnectionState:
    """The core's part of a client's connection, which has one request in flight at a time."""

    cdef exchange_state exchanges
    cdef readonly uint32_t request  # id of the latest request

    cpdef uint32_t next_request(self) noexcept:
        """Assign the id of a new request."""
        self.request += 1
        if self.request < FIRST_REQUEST:
            self.request = FIRST_REQUEST
        return self.request

    def unblock(self, tuple native):
        """Return the socket to non-blocking mode after `exchange`, so that Python can use it."""
        cdef client_socket socket
        if self.exchanges.blocking:
            unpack_socket(native, &socket)
            exchange_unblock(&self.exchanges, socket.fd)


cdef int unpack_socket(tuple native, client_socket *out) except -1:
    """Read the `native` of a FramedSocket, which the caller must keep alive."""
    cdef TLSFilter filter
    socket, filter = native
    out.fd, out.tls = socket.fileno(), NULL if filter is None else filter.tls
    return 0


def has_input(int fd):
    """Return whether a socket has input, or its peer has closed it."""
    return socket_has_input(fd)


def is_transaction_call(bytes payload not None):
    """Return whether the payload of a CALL is that of a transaction, and fits in a mailbox."""
    cdef transaction_request request
    cdef size_t size = len(payload)
    return size <= MAIL_REQUEST_MAX and transaction_request_read(payload, size, &request)


def exchange(connection not None, FastPathCall call not None):
    """Send a call over a client's connection and return the result of `call.answer`.

    Return ENDED if the server did not receive the call, or WAITING if the caller must read the
    reply from the connection. Waits for at most `connection.silence`.
    """
    cdef uint8_t stack[REPLY_STACK_BYTES]
    cdef ConnectionState state = connection.state
    cdef uint32_t id = state.next_request()
    cdef bytes request = call.payload
    cdef const uint8_t *payload = <const uint8_t *><const char *>request
    cdef size_t size = len(request)
    cdef tuple native = connection.native
    cdef client_socket to
    cdef vel_buffer reply
    cdef bint sent
    cdef double silence = connection.silence
    cdef int ms = <int>min(1000 * silence, WAIT_MS)
    if size > FRAME_PAYLOAD_MAX:
        raise ValueError("the request does not fit in one frame")
    unpack_socket(native, &to)
    buffer_borrow(&reply, stack, sizeof(stack))
    with nogil:
        sent = frame_exchange(to, id, call.kind, payload, size, ms, &state.exchanges, &reply)
        gil_request()
    gil_acquired()
    if not sent:
        return ENDED
    try:
        # Exactly one complete frame, with the expected request id and kind.
        if (FRAME_HEAD < reply.size <= sizeof(stack) and load_u32(reply.data) == reply.size - 4
                and load_u32(reply.data + 4) == id
                and load_u32(reply.data + 8) == <uint32_t>call.kind):
            return call._finish(reply.data + FRAME_HEAD, reply.size - FRAME_HEAD)
        connection.reply_pending = True
        connection.put_back(PyBytes_FromStringAndSize(<const char *>reply.data, reply.size))
        return WAITING
    finally:
        buffer_free(&reply)


cdef class FastPathClient:
    """Makes a collection's calls that the server handles on its fast path.

    A subclass provides `call`, the general path for any connection, `finish`, which reads a pending
    reply from the connection, and `resend`, which handles an exception of its `failure_type`. It
    also sets `server_names` to the instance id of the server last used and its RemoteNames.
    """

    cdef public object backend
    cdef public tuple server_names

    def request(self, str method not None, tuple args not None, dict kwargs not None):
        """Call the collection method of this name and return its result."""
        cdef tuple server_names = self.server_names
        cdef object result = AGAIN, failed = None
        cdef Mailbox box
        handle_fork()
        pool = self.backend.pool
        # An iterator can be consumed only once, and `call` may need it again.
        if server_names is None or not args or type(args[0]) not in (str, list) or pool.closed:
            return self.call(method, args, kwargs)
        try:
            connection = pool._idle.pop()
        except IndexError:
            return self.call(method, args, kwargs)
        box = connection.mailbox
        try:
            if connection.fast_path_ready and connection.instance == server_names[0]:
                begin = getattr(server_names[1], method)
                result = self._send(connection, box, begin(*args, **kwargs))
        except self.failure_type as error:
            result, failed = ENDED, error
        finally:
            if (result is ENDED or connection.reply_pending
                    or (box is not None and box.reply_pending)):
                connection.close()
            else:
                pool.keep(connection)
        if failed is not None:
            return self.resend(method, args, kwargs, failed)
        return self.call(method, args, kwargs) if result is AGAIN or result is ENDED else result

    cdef object _send(self, object connection, Mailbox box, FastPathCall call):
        """Return the call's result, or AGAIN or ENDED if it had no effect."""
        cdef object result = AGAIN
        cdef ConnectionState state = connection.state
        if call.kind == FRAME_APPLY:
            self.backend.writes.count += 1
        while result is AGAIN and len(call.payload) <= <Py_ssize_t>MAIL_REQUEST_MAX:
            if box is None:
                result = exchange(connection, call)
            else:
                result = box.ask(state.next_request(), call, connection.check_alive)
        return self.finish(connection, call) if result is WAITING else result
