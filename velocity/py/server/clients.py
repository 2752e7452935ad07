"""The connections of a server: their TLS, their handshake, and the state of each client."""

from __future__ import annotations

import resource
import socket
import sys
import weakref
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity._core.engine import Engine, Request, TLSContext
from velocity._core.errors import PermissionDeniedError, VelocityError
from velocity._core.plurals import counted
from velocity.py.api.database import VelocityDB
from velocity.py.config.access import Role
from velocity.py.rpc.deadline import Caller, caller_of
from velocity.py.rpc.dispatch import Execute, execute, reply_of
from velocity.py.rpc.session import Session
from velocity.py.runtime.threads import BackgroundThread
from velocity.py.server.guard import Guard
from velocity.py.server.identities import Identities, Identity
from velocity.py.server.permissions import UNRESTRICTED
from velocity.py.server.rejections import RejectionLog
from velocity.py.server.welcome import core_welcome, welcome
from velocity.py.wire.frames import WELCOME, FramedSocket
from velocity.py.wire.handshake import check_hello

if TYPE_CHECKING:
    from velocity.py.tls.endpoint import TLSEndpoint
    from velocity.py.tls.relay import Relay

CLIENTS_MAX = 10_000  # connections
RESERVED_MAX = 512  # descriptors that clients cannot use; a quarter of all if that is less
RELAY_DESCRIPTORS = 3  # of each connection


class NodeHooks(NamedTuple):
    """The part of a cluster node in serving.

    Attributes:
        execute: Runs a client's call.
        cluster_id: Returns the id of its cluster, or 0.
        ticket: Returns the ticket of the connection with this id.
        batch: Accepts a CALL and answers it later, or returns False. It must not block.
        flush: Submits the accepted calls: no further one is ready.
        link: Takes over the connection of another node, with its handshake, its certificate's
            names, and a function that logs why it failed. It must not block. None rejects nodes.
    """

    execute: Execute
    cluster_id: Callable[[], int]
    ticket: Callable[[int], str]
    batch: Callable[[bytes, Request], bool]
    flush: Callable[[], None]
    link: Callable[[FramedSocket, bytes, list[str] | None, Callable[[str], None]], None] | None


class Client(NamedTuple):
    """The state of an admitted connection."""

    session: Session
    guard: Guard
    caller: Caller = Caller()


def connection_limits(relayed: bool) -> tuple[int, int]:
    """Return limits on clients and handshakes, which leave descriptors to files and nodes."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    limit = sys.maxsize if limit == resource.RLIM_INFINITY else limit
    each = RELAY_DESCRIPTORS if relayed else 1
    clients = min(CLIENTS_MAX, (limit - min(limit // 4, RESERVED_MAX)) // each)
    return clients, (limit // each - clients) // 4


class Clients:
    """One thread passes it the events of the `control` queue. Any may call the other methods.

    `engine` is the one on which the core executes requests, or None if it forwards them.
    """

    def __init__(
        self,
        db: VelocityDB,
        engine: Engine | None,
        tls: TLSEndpoint | None,
        node: NodeHooks | None,
        shared: bool,
    ) -> None:
        self._db, self._engine, self._node, self._shared = db, engine, node, shared
        self._tls = tls
        # Whether connections may use the relay, which a reload can make necessary.
        self.relayed = tls is not None and not isinstance(tls.current, TLSContext)
        self.rejections = RejectionLog("connections failed or were rejected")
        self.denials = RejectionLog("calls were denied")
        self._identities = Identities(db)
        self._admitted: dict[int, Client] = {}  # by connection
        self._relays: weakref.WeakValueDictionary[int, Relay] = weakref.WeakValueDictionary()

    def all(self) -> list[Client]:
        return list(self._admitted.values())

    def apply_access(self) -> None:
        """Apply changed grants, and end the waits for changes that they no longer allow."""
        self._identities.refresh()
        for client in self.all():
            watch, allows = client.session.watch, client.guard.permissions.allows
            if watch is not None and not allows(Role.READ_ONLY, watch.collection.name):
                watch.close()

    def relay_threads(self) -> list[BackgroundThread]:
        return [relay.thread for each in self._relays.valuerefs() if (relay := each())]

    def of(self, request: Request) -> Client | None:
        """Return None if the client has disconnected, and so has reported the request as failed."""
        client = self._admitted.get(request.connection)
        if client is None and self._shared:  # the core has admitted it
            guard = self._guard(Identity(UNRESTRICTED), "a local process")
            created = Client(Session(self._engine, is_served=True), guard)
            client = self._admitted.setdefault(request.connection, created)
            if not request.connected:  # `end` may have missed it
                self.end(request)
        relay = self._relays.get(request.connection) if self.relayed else None
        return None if request.has_hung_up() or (relay and relay.has_hung_up()) else client

    def end(self, request: Request) -> Session | None:
        """Stop the calls of a closed connection, and return its session."""
        if relay := self._relays.get(request.connection):
            relay.release()
        if (client := self._admitted.pop(request.connection, None)) is None:
            return None
        client.guard.queries.stop()
        client.session.closed = True
        return client.session

    def secure(self, request: Request) -> None:
        """Begin TLS on a new connection, with the current certificates."""
        assert self._tls is not None
        if isinstance(context := self._tls.context(), TLSContext):
            request.secure(context)
        else:
            self.relayed = True
            request.ask_for_relay()

    def relay(self, request: Request, stall_timeout: float) -> None:
        """Start the relay that `secure` has asked for."""
        from velocity.py.tls.relay import Relay  # imports ssl

        assert self._tls is not None
        filter, warn = self._tls.new_filter(self._tls.current), self._warning(request)
        relay = Relay(request.take_sockets(), filter, stall_timeout, warn)
        self._relays[request.connection] = relay  # its thread keeps it alive

    def admit(self, request: Request) -> None:
        """Answer a HELLO."""
        try:
            options, names = check_hello(request.payload), self._names(request)
            identity = self._identities.authenticate(options.get("token"), names or ())
            self._check_capacity(names is not None)
            guard = self._guard(identity, request.origin)
            caller = caller_of(options)
            description = self._welcome(caller)
        except (VelocityError, ConnectionError) as error:
            self._warning(request)(str(error))
            request.answer(*reply_of(error, failed=True))
            return
        request.restrict(identity.roles)
        client = Client(Session(self._engine, is_served=True), guard, caller)
        self._admitted[request.connection] = client
        request.answer(WELCOME, description)

    def hand_over(self, request: Request, stall_timeout: float) -> None:
        """Pass a connection that began with PEER to the node."""
        if self._node is None or self._node.link is None:
            raise PermissionDeniedError("this address does not serve cluster nodes")
        names = self._names(request)
        if relay := self._relays.pop(request.connection, None):  # it outlasts the server
            relay.release()
        connected: Any = socket.socket(fileno=request.take_sockets()[0])
        connected.settimeout(stall_timeout)
        if filter := request.take_filter():
            from velocity.py.tls.socket import TLSSocket  # imports ssl

            connected = TLSSocket(connected, filter)
        self._node.link(FramedSocket(connected), request.payload, names, self._warning(request))

    def _guard(self, identity: Identity, origin: str) -> Guard:
        warn = partial(self.denials.warn, f"{origin}: call denied")
        return Guard(self._db, identity, warn, self._node.execute if self._node else execute)

    def _names(self, request: Request) -> list[str] | None:
        relay = self._relays.get(request.connection)
        return request.names if relay is None else relay.filter.peer_names()

    def _warning(self, request: Request) -> Callable[[str], None]:
        return partial(self.rejections.warn, f"{request.origin}: connection closed")

    def _check_capacity(self, secured: bool) -> None:
        """Raise ConnectionError, after which a client tries its next address."""
        limit = connection_limits(self.relayed)[0] if secured or self._node else CLIENTS_MAX
        if len(self._admitted) >= limit:
            raise ConnectionError(
                f"the server has reached its limit of {counted(limit, 'connections')}"
            )

    def _welcome(self, caller: Caller) -> bytes:
        if self._node is None:
            return core_welcome(self._db) if self._engine else welcome(self._db)
        return welcome(
            self._db,
            gathers=True,
            gathers_reads=True,
            cluster=self._node.cluster_id(),
            ticket=self._node.ticket(caller.connection),
        )
