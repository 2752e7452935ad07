# The jobs that a server passes to Python (serve/job.h). Included by engine.pyx, after server.pxi.

ON_ENDED, ON_WARNING = EVENT_ENDED, EVENT_WARNING
ON_ACCEPTED, ON_RELAY, ON_BURST = EVENT_ACCEPTED, EVENT_RELAY, EVENT_BURST


@cython.final
@cython.no_gc
cdef class _RoleTable:
    """A role_table, from the role on each collection, or on all for None."""

    cdef role_table table
    cdef list named  # owns the strings

    def __cinit__(self, dict roles not None):
        self.table.everywhere = <vel_role><int>min(roles.get(None, 0), <int>ROLE_WRITE)
        self.named = sorted([(name.encode("utf-8", "surrogatepass"), role)
                             for name, role in roles.items() if name and "\0" not in name])
        self.table.collections = <collection_role *>PyMem_Calloc(
            len(self.named), sizeof(collection_role))
        if self.table.collections == NULL:
            raise MemoryError
        for name, role in self.named:
            self.table.collections[self.table.count] = collection_role(
                <bytes>name, <vel_role><int>min(role, <int>ROLE_WRITE))
            self.table.count += 1

    def __dealloc__(self):
        PyMem_Free(self.table.collections)


@cython.final
@cython.no_gc
cdef class Roles:
    """A vel_roles. engine.pyi documents the methods."""

    cdef vel_roles roles
    cdef dict tables  # all that it has had: the server's threads may still be reading one

    def __cinit__(self, dict roles not None):
        self.tables = {}
        self.replace(roles)

    def replace(self, dict roles not None):
        cdef _RoleTable kept = self.tables.setdefault(frozenset(roles.items()), _RoleTable(roles))
        roles_replace(&self.roles, &kept.table)


cdef Request request_of(SocketServer server, vel_job *job):
    cdef Request request = Request.__new__(Request)
    request.server, request.job = server, job
    request.kind = job.kind
    request.seconds = job.slow_ns / 1e9
    request.connection = <uint64_t>job.slot << 32 | job.generation
    return request


@cython.final
@cython.no_gc
cdef class Request:
    """A request or an event for Python to handle. engine.pyi documents the methods."""

    cdef vel_job *job
    cdef readonly SocketServer server
    cdef readonly int kind
    cdef readonly uint64_t connection
    cdef readonly double seconds
    cdef bint _begun
    cdef Request _burst  # that it is a member of
    cdef size_t _replied  # in a burst: the bytes of its members' replies

    def __dealloc__(self):
        self.finish()

    cdef vel_job *_job(self) except NULL:
        if self.job == NULL:
            raise ValueError("the request has already been answered")
        return self.job

    @property
    def payload(self):
        cdef vel_buffer *payload = &self._job().payload
        return copied_bytes(payload.data, payload.size)

    @property
    def connected(self):
        return server_is_connected(self.server.s, self.connection >> 32, <uint32_t>self.connection)

    def has_hung_up(self):
        return server_has_hung_up(self.server.s, self._job())

    def begin(self):
        self._begun = True
        server_work_on(self.server.s, self._job())

    def suspend(self):
        mark_leave()

    def park(self):
        cdef vel_job *job = self._job()
        self.job = NULL
        server_park(self.server.s, job)

    def answer(self, int kind, bytes payload not None):
        cdef vel_job *job = self._job()
        cdef const char *data = payload
        cdef size_t size = len(payload)
        self.job = NULL
        with nogil:
            server_reply(self.server.s, job, kind, data, size)

    def answer_later(self, int kind, bytes payload not None):
        cdef vel_job *job = self._job()
        self.job = NULL
        if self._burst is not None:
            self._burst._replied += len(payload)
        cdef const char *data = payload
        cdef size_t size = len(payload)
        if size <= <size_t>COPIED_ATTACHED_MAX:
            server_reply_later(self.server.s, job, kind, data, size)
        else:
            with nogil:
                server_reply_later(self.server.s, job, kind, data, size)

    cpdef finish(self):
        cdef vel_job *job = self.job
        self.job = NULL
        if job == NULL:
            return
        if self.seconds:
            server_done(self.server.s, job)
        elif self._begun:
            server_abandon(self.server.s, job)
        else:
            server_reply(self.server.s, job, 0, NULL, 0)

    def next_member(self):
        cdef vel_job *burst = self._job()
        burst.resumes = burst.members != NULL and self._replied >= <size_t>OUT_MAX
        if burst.members == NULL or burst.resumes:
            return None
        cdef Request member = request_of(self.server, burst.members)
        member._burst, member._begun = self, True  # its client must get a reply
        burst.members = burst.members.next
        return member

    # --- handshakes ---

    cdef vel_arrival *_arrival(self) except NULL:
        if self._job().arrival == NULL:
            raise ValueError("the request is not part of a handshake")
        return self.job.arrival

    @property
    def origin(self):
        return text_of(self._arrival().origin)

    @property
    def names(self):
        return certificate_names(&self.job.arrival.names) if self._arrival().secured else None

    def secure(self, TLSContext context not None):
        cdef vel_arrival *arrival = self._arrival()
        tls_free(arrival.tls)
        arrival.tls = tls_accept(context.context)
        if arrival.tls == NULL:
            raise MemoryError

    def ask_for_relay(self):
        self._arrival().wants_relay = True

    def take_sockets(self):
        cdef vel_arrival *arrival = self._arrival()
        taken = [fd for fd in (arrival.socket, arrival.relay) if fd >= 0]
        arrival.socket = arrival.relay = -1
        return taken

    def take_filter(self):
        cdef vel_arrival *arrival = self._arrival()
        taken = None if arrival.tls == NULL else filter_of(arrival.tls)
        arrival.tls = NULL
        return taken

    def restrict(self, Roles roles not None):
        cdef vel_job *job = self._job()
        self.server._roles.add(roles)
        job.roles = &roles.roles
