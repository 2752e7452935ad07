# The Python interface of the TLS filter (serve/transport/tls.h). Included by engine.pyx.

cdef extern from "serve/transport/tls.h" nogil:
    ctypedef struct SSL_CTX:
        pass
    ctypedef struct vel_tls:
        pass
    ctypedef struct tls_end:
        const char *reason
        long verify_code
        const char *verify_message
    bint openssl_load(const char *path)
    SSL_CTX *tls_context_open(const char *ca, const char *cert, const char *key,
                              int security_level, const char **why)
    void tls_context_free(SSL_CTX *context)
    vel_tls *tls_accept(SSL_CTX *context)
    vel_tls *tls_connect(SSL_CTX *context, const char *host, bint check_host)
    void tls_free(vel_tls *t)
    bint tls_decrypt(vel_tls *t, const uint8_t *records, size_t size, vel_buffer *plain)
    bint tls_encrypt(vel_tls *t, const uint8_t *plain, size_t size, vel_buffer *records)
    bint tls_is_established(const vel_tls *t)
    const tls_end *tls_ended(const vel_tls *t)
    bint tls_peer_names(vel_tls *t, vel_buffer *out)

DEF TLS_STACK_BYTES = 4096  # more are also worth releasing the GIL for


def load_openssl(bytes path):
    """Load OpenSSL from a library, or from the program if None. Return whether it is loaded."""
    return openssl_load(NULL) if path is None else openssl_load(path)


cdef list certificate_names(const vel_buffer *names):
    """Decode the result of tls_peer_names."""
    cdef list found = []
    cdef size_t at = 0, size
    while at < names.size:
        size = load_u32(names.data + at)
        found.append(PyUnicode_DecodeUTF8(<const char *>names.data + at + 4, size, "replace"))
        at += 4 + size
    return found


cdef object tls_error(str reason, long verify_code=0, str verify_message=None):
    """Return the exception that the `ssl` module has for the same failure."""
    import ssl
    if verify_code:
        error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, f"{reason}: {verify_message}")
        error.verify_code, error.verify_message = verify_code, verify_message
    else:
        error = ssl.SSLError(ssl.SSL_ERROR_SSL, reason)
    error.reason = reason.upper().replace(" ", "_")
    return error


@cython.final
@cython.no_gc
cdef class TLSContext:
    """The certificates of one side. Requires `load_openssl`, and raises ssl.SSLError."""

    cdef SSL_CTX *context
    cdef bint check_hostname

    def __cinit__(self, const char *ca, const char *cert, const char *key, int security_level,
                  bint check_hostname):
        cdef const char *why = NULL
        self.check_hostname = check_hostname
        with nogil:
            self.context = tls_context_open(ca, cert, key, security_level, &why)
        if self.context == NULL:
            raise tls_error(text_of(why))

    def __dealloc__(self):
        tls_context_free(self.context)

    def accept(self):
        return filter_of(tls_accept(self.context))

    def connect(self, const char *host):
        return filter_of(tls_connect(self.context, host, self.check_hostname))


cdef TLSFilter filter_of(vel_tls *owned):
    if owned == NULL:
        raise tls_error("cannot start TLS: the host name is invalid, or memory has run out")
    cdef TLSFilter created = TLSFilter.__new__(TLSFilter)
    created.tls = owned
    return created


@cython.final
@cython.no_gc
cdef class TLSFilter:
    """The TLS state of a connection. velocity/py/tls/filter.py documents the methods."""

    cdef vel_tls *tls

    def __init__(self):
        raise TypeError("a TLSContext creates the filters")

    def __dealloc__(self):
        tls_free(self.tls)

    @property
    def established(self):
        return tls_is_established(self.tls)

    def is_open(self):
        cdef const tls_end *end = tls_ended(self.tls)
        if end != NULL and end.reason != NULL:
            raise tls_error(text_of(end.reason), end.verify_code,
                            text_of(end.verify_message) if end.verify_code else None)
        return end == NULL

    def decrypt(self, bytes records not None):
        cdef uint8_t stack[TLS_STACK_BYTES]
        cdef const uint8_t *data = records
        cdef size_t size = len(records)
        cdef vel_buffer plain
        buffer_borrow(&plain, stack, sizeof(stack))
        if size < TLS_STACK_BYTES and tls_is_established(self.tls):
            tls_decrypt(self.tls, data, size, &plain)
        else:
            with nogil:
                tls_decrypt(self.tls, data, size, &plain)
        try:
            return plain.data[:plain.size]
        finally:
            buffer_free(&plain)

    def encrypt(self, bytes plain not None):
        cdef uint8_t stack[TLS_STACK_BYTES]
        cdef const uint8_t *data = plain
        cdef size_t size = len(plain)
        cdef vel_buffer records
        cdef bint done
        buffer_borrow(&records, stack, sizeof(stack))
        if size < TLS_STACK_BYTES:
            done = tls_encrypt(self.tls, data, size, &records)
        else:
            with nogil:
                done = tls_encrypt(self.tls, data, size, &records)
        try:
            if not done:
                self.is_open()
                raise tls_error("the TLS connection is not open")
            return records.data[:records.size]
        finally:
            buffer_free(&records)

    def peer_names(self):
        cdef vel_buffer names
        memset(&names, 0, sizeof(names))
        try:
            if not tls_peer_names(self.tls, &names):
                raise tls_error("cannot read the names in the peer's certificate")
            return certificate_names(&names)
        finally:
            buffer_free(&names)
