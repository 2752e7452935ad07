# The client side of a mailbox (serve/transport/mailbox.h). Included by engine.pyx, after
# fast_path.pxi.

cdef extern from "serve/transport/mailbox.h" nogil:
    ctypedef struct vel_spin:
        pass
    enum: MAIL_REQUEST_MAX, MAIL_REPLY_MAX
    ctypedef struct mail_head:
        uint32_t request, size
    ctypedef struct vel_mailbox:
        mail_head request_head, reply_head
        uint8_t *request
        uint8_t *reply
    ctypedef enum mail_reply:
        REPLY_READY, REPLY_BY_FRAME, REPLY_NOT_EXECUTED, REPLY_UNKNOWN, REPLY_PENDING, REPLY_SIGNAL
    vel_mailbox *mailbox_map(int fd)
    void mailbox_unmap(vel_mailbox *box)
    void mail_put(mail_head *m, uint8_t *buffer, uint32_t count, uint32_t request, uint8_t kind,
                  const void *payload, uint32_t size)
    mail_reply mailbox_wait(vel_mailbox *box, uint32_t count, int fd, int64_t ns, int64_t *end,
                            vel_spin *spin)

MAILBOX_PAYLOAD_MAX = MAIL_REQUEST_MAX  # bytes


@cython.final
@cython.no_gc
cdef class Mailbox:
    """Memory that a client shares with its server, for one call at a time.

    `memory` is its file descriptor and `fd` that of the connection. `check_alive` is called after
    every `silence` seconds without a reply.
    """

    cdef vel_mailbox *box
    cdef int fd
    cdef int64_t silence
    cdef vel_spin spin
    cdef readonly uint32_t count  # number of requests sent
    cdef public bint reply_pending  # a reply is outstanding

    def __cinit__(self, int memory, int fd, double silence):
        self.box = mailbox_map(memory)
        if self.box == NULL:
            raise MemoryError("cannot map the server's shared memory")
        self.fd, self.silence = fd, <int64_t>(silence * 1e9)

    def __dealloc__(self):
        if self.box != NULL:
            mailbox_unmap(self.box)

    cdef mail_reply _wait(self, uint32_t request, int kind, bytes payload,
                          object check_alive) except *:
        """Post a request and wait for its outcome."""
        cdef const uint8_t *data = <const uint8_t *><const char *>payload
        cdef size_t size = len(payload)
        cdef mail_reply outcome = REPLY_SIGNAL
        cdef int64_t end = 0
        if size > MAIL_REQUEST_MAX:
            raise ValueError("the request does not fit in the mailbox")
        self.count += 1
        self.reply_pending = True
        with nogil:
            mail_put(&self.box.request_head, self.box.request, self.count, request, <uint8_t>kind,
                     data, <uint32_t>size)
            outcome = mailbox_wait(self.box, self.count, self.fd, self.silence, &end,
                                   &self.spin)
            gil_request()
        gil_acquired()
        while outcome == REPLY_PENDING or outcome == REPLY_SIGNAL:
            if outcome == REPLY_SIGNAL:
                PyErr_CheckSignals()
            else:
                check_alive()
                end = 0
            with nogil:
                outcome = mailbox_wait(self.box, self.count, self.fd, self.silence, &end,
                                       &self.spin)
                gil_request()
            gil_acquired()
        if outcome == REPLY_READY and (self.box.reply_head.request != request
                                       or self.box.reply_head.size > MAIL_REPLY_MAX):
            raise_unreadable()
        self.reply_pending = outcome != REPLY_READY and outcome != REPLY_NOT_EXECUTED
        return outcome

    cpdef ask(self, uint32_t request, FastPathCall call, object check_alive):
        """Send a call and return the result of `call.answer`.

        Return ENDED if it was not executed, or WAITING if the reply comes over the connection or
        the server exited while executing it.
        """
        cdef uint8_t buffer[REPLY_STACK_BYTES]
        cdef size_t size
        cdef mail_reply outcome = self._wait(request, call.kind, call.payload, check_alive)
        if outcome != REPLY_READY:
            return ENDED if outcome == REPLY_NOT_EXECUTED else WAITING
        size = self.box.reply_head.size
        if size > REPLY_STACK_BYTES:
            return call.answer(PyBytes_FromStringAndSize(<const char *>self.box.reply, size))
        memcpy(buffer, self.box.reply, size)  # the server could modify it during decoding
        return call._finish(buffer, size)

    def exchange(self, uint32_t request, uint8_t kind, bytes payload not None, check_alive):
        """Send any request and return the reply's payload, or ENDED or WAITING as in `ask`."""
        cdef mail_reply outcome = self._wait(request, kind, payload, check_alive)
        if outcome != REPLY_READY:
            return ENDED if outcome == REPLY_NOT_EXECUTED else WAITING
        return PyBytes_FromStringAndSize(<const char *>self.box.reply, self.box.reply_head.size)
