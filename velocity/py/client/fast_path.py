"""The client's fast path: reads and writes by id, which the server handles without Python.

Their arguments are encoded and their replies decoded by the same code as in an embedded database,
so results and errors are the same.
"""

from __future__ import annotations

from collections.abc import Iterator, Set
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
from velocity._core.errors import SchemaError, collection_dropped_error
from velocity._core.interrupts import reraise_interrupt
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS
from velocity.py.client.connection import BROKEN, Connection
from velocity.py.rpc.requests import WRITES, method_arguments
from velocity.py.wire.errors import error_of
from velocity.py.wire.features import EDITS, RENAMES
from velocity.py.wire.frames import CALL, ERROR, FRAGMENT_SIZE, READ, Message
from velocity.py.wire.values import decoded, encoded

if TYPE_CHECKING:
    from velocity.py.client.remote import RemoteBackend
    from velocity.py.runtime.runner import Runner

LARGE = 16 << 20  # bytes; a longer message may contain an oversized document


class Documents(FastPathClient):
    """The DocumentCalls of one collection on a server."""

    backend: RemoteBackend

    def __init__(self, backend: RemoteBackend, collection: Collection) -> None:
        self.backend, self._collection = backend, collection
        self._calls_only = False  # the server is a node, whose core lacks these documents
        self._multiplexed: Set[str] = frozenset()  # the calls that it batches
        self.edits = True

    def call(self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Like `ask`, but works with any connection."""
        pool, reads = self.backend.pool, verb not in WRITES and verb != "edit"
        if not reads:
            self.backend.writes.count += 1
        if verb != "edit" and METHODS[verb].by_id == "many":
            args = tuple(_replayable(each) for each in args)
            kwargs = {name: _replayable(each) for name, each in kwargs.items()}
        end = None
        while True:
            connection = None if self._calls_only else pool.take(end, check=False)
            if connection is None or connection.calls_only:
                if connection is not None:
                    pool.keep(connection)
                    self._use_named_calls(connection)
                if verb == "edit":
                    raise EditDeclinedError
                return self._call_by_name(verb, args, kwargs)
            try:
                result = self._ask(connection, verb, args, kwargs)
            finally:
                mailbox = connection.mailbox
                if connection.reply_pending or (mailbox is not None and mailbox.reply_pending):
                    connection.close()  # for example, after KeyboardInterrupt
                elif connection.open:
                    pool.keep(connection)
            if result is not AGAIN:
                return result
            end = pool.resend_until(end, connection)

    def current_number(self) -> int:
        """Return the number of the collection that currently has this name, over the same route as
        its documents. Raises NotFoundError.
        """
        name = self._collection.name
        if self._multiplexed:
            return int(result_of(self.backend.multiplexer.exchange(_lookup(name), True)))
        if self.server_names is None and not self._has_fast_path():
            return int(self.backend.call("collection", None, name))
        self.ask("get_many", ([],), {})
        return self._collection._number

    def _has_fast_path(self) -> bool:
        """Whether an idle connection shows that the server has a fast path."""
        pool = self.backend.pool
        if (connection := pool.take_idle()) is None:
            return False
        pool.keep(connection)
        return not connection.calls_only

    def _use_named_calls(self, connection: Connection) -> None:
        """Record that the server is a cluster node."""
        if connection.gathers:
            self._multiplexed = WRITES | (
                {"get"} if connection.about.get("gathers_reads") else set()
            )
        self._calls_only, self.edits = True, False

    def _call_by_name(self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        payload, default = self._message(verb, args, kwargs)
        if verb in self._multiplexed:
            found = result_of(self.backend.multiplexer.exchange(payload, verb not in WRITES))
        else:
            found = result_of(self.backend.pool.exchange(CALL, payload, verb not in WRITES))
        return default if found is None else found

    async def ask_in_task(
        self, runner: Runner, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        """Like `ask`, for a task. Needs no thread if the server batches calls."""
        if verb not in self._multiplexed:
            return await runner.wait(self.ask, verb, args, kwargs)
        payload, default = self._message(verb, args, kwargs)
        reply = await self.backend.multiplexer.exchange_in_task(runner, payload, verb not in WRITES)
        self.backend.writes.count += verb in WRITES
        found = result_of(reply)
        return default if found is None else found

    def _message(
        self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> tuple[bytes, Any]:
        """Return the payload of a CALL, and the default that replaces a result of None."""
        backend, collection, default = self.backend, self._collection, None
        if verb == "get":
            args, default = _without_default(args, kwargs)
        args, kwargs = method_arguments(verb, args, kwargs)
        try:
            return backend.message(METHODS[verb], collection, args, kwargs, LARGE), default
        except SchemaError:  # reject an invalid document before it exhausts memory
            names = RemoteNames(collection.name, collection._number, backend.default)
            getattr(names, verb)(*args, **kwargs)
            return backend.message(METHODS[verb], collection, args, kwargs), default

    def finish(self, connection: Connection, call: FastPathCall) -> Any:
        """Return the result of a call whose reply, if any, comes over the connection."""
        result = _receive(connection, call, True)
        while result is AGAIN:
            result = _send(connection, call)
        return result

    def _ask(
        self, connection: Connection, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        """Make a call. Return AGAIN if the connection was lost and the call had no effect."""
        cached = self.server_names
        if cached is None or cached[0] != connection.instance:
            cached = self._begin_session(connection)
            if cached is None:
                return AGAIN
        call = getattr(cached[1], verb)(*args, **kwargs)
        while (result := _send(connection, call)) is AGAIN:
            pass
        return AGAIN if result is ENDED else result

    def _begin_session(self, connection: Connection) -> tuple[bytes, RemoteNames] | None:
        """Start over with another server instance, which numbers field names differently. Return
        None if the connection was lost.
        """
        name, number = self._collection.name, self._collection._number
        reply = connection.ask(CALL, _lookup(name), True)
        if reply is None:
            return None
        if result_of(reply) != number:
            raise collection_dropped_error(name)
        edits, renames = (each in connection.features for each in (EDITS, RENAMES))
        names = RemoteNames(name, number, self.backend.default, edits, renames)
        self.server_names = cached = connection.instance, names
        return cached


def _lookup(name: str) -> bytes:
    """Encode the call that returns a collection's number."""
    return encoded({"method": METHODS["collection"].wire, "args": [name]})


def result_of(reply: Message) -> Any:
    """Return the result in the reply to a CALL, or raise its error."""
    if reply.kind == ERROR:
        raise error_of(decoded(reply.payload))
    return decoded(reply.payload)["value"]


def _replayable(argument: Any) -> Any:
    """Materialize an iterator, so that the call can be resent."""
    return list(argument) if isinstance(argument, Iterator) else argument


def _send(connection: Connection, call: FastPathCall) -> Any:
    """Send a call and return the result of FastPathCall.answer, or ENDED if the connection was lost
    and the call had no effect.
    """
    sent = not connection.encrypted and len(call.payload) <= FRAGMENT_SIZE
    if sent:
        try:
            mailbox = connection.find_mailbox()
        except BROKEN as error:
            connection.close()
            reraise_interrupt(error)
            return ENDED
        if mailbox is not None and len(call.payload) <= MAILBOX_PAYLOAD_MAX:
            result = mailbox.ask(connection.state.next_request(), call, connection.check_alive)
        else:
            result = exchange(connection, call)
        if result is ENDED:
            connection.close()
        if result is not WAITING:
            return result
    elif call.kind != READ and connection.has_ended():  # sending would make the outcome unknown
        connection.close()
        return ENDED
    return _receive(connection, call, sent)


def _receive(connection: Connection, call: FastPathCall, sent: bool) -> Any:
    """Like `_send`, but always over the socket. `sent` means that the request is in flight."""
    reply = connection.ask(call.kind, call.payload, call.kind == READ, sent)
    connection.reply_pending = False
    if connection.mailbox is not None:
        connection.mailbox.reply_pending = False
    if reply is None:
        return ENDED
    if reply.kind == ERROR:
        raise error_of(decoded(reply.payload))
    return call.answer(reply.payload)


def _without_default(args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[tuple[Any, ...], Any]:
    """Remove `default` from the arguments of `get`. It may be any object, so it is not sent."""
    default = kwargs.pop("default", None)
    return (args[:1], args[1]) if len(args) == 2 else (args, default)
