"""The client's fast path: reads and writes by id, which the server handles without Python.

Their arguments are encoded and their replies decoded by the same code as in an embedded database,
so results and errors are the same.
"""

from __future__ import annotations

from collections.abc import Set
from typing import TYPE_CHECKING, Any

from velocity._core.engine import (
    AGAIN,
    ENDED,
    MAILBOX_PAYLOAD_MAX,
    WAITING,
    EditDeclinedError,
    FastPathCall,
    FastPathClient,
    RemoteNames,
    exchange,
)
from velocity._core.errors import NotFoundError, SchemaError, collection_dropped_error
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS
from velocity.py.api.writes.revisions import EXPECTED_REVISION
from velocity.py.client.connection import BROKEN, Connection, RequestFailed
from velocity.py.client.recovery import Recovery
from velocity.py.client.retry import Failure
from velocity.py.client.server_info import ServerInfo
from velocity.py.client.socket_errors import reraise_unless_broken
from velocity.py.rpc.requests import BY_ONE_ID, EDIT, READS, WRITES, method_arguments, with_lists
from velocity.py.wire.errors import error_of
from velocity.py.wire.frames import CALL, ERROR, FRAGMENT_SIZE, READ, Message
from velocity.py.wire.values import decoded, decoded_result, encoded

if TYPE_CHECKING:
    from velocity.py.client.remote import RemoteBackend

LARGE = 16 << 20  # bytes; a longer message may contain an oversized document


class FastPathCalls(FastPathClient):
    """The DocumentCalls of one collection on a server."""

    backend: RemoteBackend
    failure_type = RequestFailed

    def __init__(self, backend: RemoteBackend, collection: Collection) -> None:
        self.backend, self._collection = backend, collection
        self.is_node = False  # the server is a node, whose core lacks these documents
        self.multiplexed: Set[str] = frozenset()  # the calls that it batches
        self.edits = True

    def call(
        self,
        method: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        recovery: Recovery | None = None,
    ) -> Any:
        """Like `request`, but works with any connection. `recovery` continues a call."""
        pool, reads = self.backend.pool, method in READS
        if not reads:
            self.backend.writes.count += 1
        if method not in BY_ONE_ID and method != EDIT:  # an iterator could not be resent
            args, kwargs = with_lists(args, kwargs)
        while not self.is_node:
            connection = pool.take(None if recovery is None else recovery.resend_end, check=False)
            try:
                if not connection.server_info.is_node:
                    return self._request_on(connection, method, args, kwargs)
                self._use_named_calls(connection.server_info)
            except RequestFailed as failed:
                connection.close()
                recovery = (recovery or Recovery(pool, reads)).recover(failed)
            finally:
                mailbox = connection.mailbox
                if connection.reply_pending or (mailbox is not None and mailbox.reply_pending):
                    connection.close()  # for example, after KeyboardInterrupt
                elif connection.open:
                    pool.keep(connection)
        return self._call_by_name(method, args, kwargs)

    def resend(
        self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any], failed: RequestFailed
    ) -> Any:
        """Continue a call that has failed in `request`, or raise its error."""
        recovery = Recovery(self.backend.pool, method in READS)
        return self.call(method, args, kwargs, recovery.recover(failed))

    def current_number(self) -> int:
        """Return the number of the collection that currently has this name, over the same route as
        its documents. Raises NotFoundError.
        """
        name = self._collection.name
        if self.multiplexed:
            return int(result_of(self.backend.multiplexer.exchange(_lookup(name), True)))
        if self.server_names is None and not self._has_fast_path():
            return int(self.backend.call("collection", None, name))
        self.request("get_many", ([],), {})
        return self._collection._number

    def _has_fast_path(self) -> bool:
        """Whether an idle connection shows that the server has a fast path."""
        pool = self.backend.pool
        if (connection := pool.take_idle()) is None:
            return False
        pool.keep(connection)
        return not connection.server_info.is_node

    def _use_named_calls(self, node: ServerInfo) -> None:
        if node.multiplexes:
            self.multiplexed = WRITES | BY_ONE_ID
        self.is_node, self.edits = True, False

    def _call_by_name(self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        if method == EDIT:
            raise EditDeclinedError
        if EXPECTED_REVISION in kwargs:  # a node cannot batch it
            return self.backend.send(METHODS[method], self._collection, args, kwargs)
        default = None
        if method == "get" and len(args) == 2:  # it may be any object, so it is not sent
            default, args = args[1], args[:1]
        payload = self.message(method, args, kwargs)
        if method in self.multiplexed:
            found = result_of(self.backend.multiplexer.exchange(payload, method in READS))
        else:
            found = result_of(self.backend.pool.exchange(CALL, payload, method in READS))
        return default if found is None else found

    def message(self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
        """Return the payload of the CALL that a node gets instead of a fast path request."""
        backend, collection = self.backend, self._collection
        args, kwargs = method_arguments(method, args, kwargs)
        try:
            return backend.message(METHODS[method], collection, args, kwargs, LARGE)
        except SchemaError:  # reject an invalid document before it exhausts memory
            getattr(self._new_names(), method)(*args, **kwargs)
            return backend.message(METHODS[method], collection, args, kwargs)

    def finish(self, connection: Connection, call: FastPathCall) -> Any:
        """Return the result of a call whose reply, if any, comes over the socket."""
        result = _receive(connection, call, True)
        while result is AGAIN:
            result = _send(connection, call)
        return result

    def _request_on(
        self, connection: Connection, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        """Make one attempt. Raises RequestFailed."""
        cached = self.server_names
        if cached is None or cached[0] != connection.instance:
            cached = self._begin_session(connection)
        call = getattr(cached[1], method)(*args, **kwargs)
        while (result := _send(connection, call)) is AGAIN:
            pass
        return result

    def _begin_session(self, connection: Connection) -> tuple[bytes, RemoteNames]:
        """Start over with another server instance, which numbers field names differently."""
        name, number = self._collection.name, self._collection._number
        try:
            reply = connection.request(CALL, _lookup(name))
        except RequestFailed as failed:
            if failed.failure is Failure.DISCONNECTED:  # the call itself was not sent
                failed.failure = Failure.NOT_EXECUTED
            raise
        try:
            current = result_of(reply)
        except NotFoundError:
            current = None
        if current != number:
            raise collection_dropped_error(name)
        self.server_names = cached = connection.instance, self._new_names()
        return cached

    def _new_names(self) -> RemoteNames:
        collection, default = self._collection, self.backend.default
        return RemoteNames(collection.name, collection._number, default, collection._rejects_native)


def _lookup(name: str) -> bytes:
    """Encode the call that returns a collection's number."""
    return encoded({"method": METHODS["collection"].wire, "args": [name]})


def result_of(reply: Message) -> Any:
    """Return the result in the reply to a CALL, or raise its error."""
    if reply.kind == ERROR:
        raise error_of(decoded(reply.payload))
    return decoded_result(reply.payload)


def _send(connection: Connection, call: FastPathCall) -> Any:
    """Send a call and return the result of FastPathCall.answer. Raises RequestFailed."""
    sent = connection.native is not None and len(call.payload) <= FRAGMENT_SIZE
    if sent:
        try:
            mailbox = connection.find_mailbox()
        except BROKEN as error:
            reraise_unless_broken(error)
            raise connection.not_executed() from None
        if mailbox is not None and len(call.payload) <= MAILBOX_PAYLOAD_MAX:
            result = mailbox.ask(connection.state.next_request(), call, connection.check_alive)
        else:
            result = exchange(connection, call)
        if result is ENDED:
            raise connection.not_executed()
        if result is not WAITING:
            return result
    elif call.kind != READ and connection.has_ended():  # sending would make the outcome unknown
        raise connection.not_executed()
    return _receive(connection, call, sent)


def _receive(connection: Connection, call: FastPathCall, sent: bool) -> Any:
    """Like `_send`, but always over the socket. `sent` means that the request is in flight."""
    reply = connection.request(call.kind, call.payload, sent)
    connection.reply_pending = False
    if connection.mailbox is not None:
        connection.mailbox.reply_pending = False
    return result_of(reply) if reply.kind == ERROR else call.answer(reply.payload)
