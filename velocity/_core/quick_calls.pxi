# Calls of a client's collection that take little Python. Included by engine.pyx, after mailbox.pxi.

def exchange(connection not None, HotCall call not None):
    """As HotCall.exchange, over a client's connection."""
    connection.asked += 1
    result = call.exchange(connection.socket.fileno(), 1, connection.silence)
    if result is WAITING:
        connection.waits = True
        connection.put_back(call.come)
    return result


cdef class QuickCalls:
    """Makes the calls of one collection that a server's core answers.

    A subclass has `call`, which makes them with any connection, and `finish`, for an answer that
    comes over the connection. It also sets `known`: the instance of the server that was asked last,
    and its RemoteNames.
    """

    cdef public object db
    cdef public tuple known

    def ask(self, str verb not None, tuple args not None, dict kwargs not None):
        """What the collection's method of this name gives."""
        cdef tuple known = self.known
        cdef object result = AGAIN
        cdef Mailbox box
        pool = self.db._pool
        # An iterator can be read once, and `call` may have to read it again.
        if known is None or not args or type(args[0]) not in (str, list) or pool.closed:
            return self.call(verb, args, kwargs)
        try:
            connection = pool._idle.pop()
        except IndexError:
            return self.call(verb, args, kwargs)
        box = connection.mailbox
        try:
            if connection.quick and connection.instance == known[0]:
                begin = getattr(known[1], verb)
                result = self._make(connection, box, begin(*args, **kwargs))
        finally:
            if result is ENDED or connection.waits or (box is not None and box.waits):
                connection.close()
            else:
                pool.keep(connection)
        return self.call(verb, args, kwargs) if result is AGAIN or result is ENDED else result

    cdef object _make(self, object connection, Mailbox box, HotCall call):
        """The result; or AGAIN or ENDED: the call had no effect."""
        cdef object result = AGAIN
        if call.kind == FRAME_APPLY:
            self.db._writes.count += 1
        while result is AGAIN and len(call.payload) <= <Py_ssize_t>MAIL_REQUEST_MAX:
            if box is None:
                result = exchange(connection, call)
            else:
                result = box.ask(call, connection.still_there)
        return self.finish(connection, call) if result is WAITING else result
