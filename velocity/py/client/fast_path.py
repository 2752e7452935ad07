"""Calls that a server's core answers by itself: reads and writes of documents (serve/fast_path.h).

Their arguments are encoded here and the answers decoded as in the process that has the database. So
results and errors are the same, and no Python runs there.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from velocity._core.engine import (
    AGAIN,
    ENDED,
    MAILBOX_PAYLOAD_MAX,
    WAITING,
    FastPathCall,
    FastPathClient,
    RemoteNames,
    exchange,
)
from velocity._core.errors import NotFoundError, SchemaError
from velocity._core.interrupts import reraise_interrupt
from velocity.py.client.connection import BROKEN, Connection
from velocity.py.language.operators import has_operators
from velocity.py.records.results import CASRequest
from velocity.py.values.ids import new_id
from velocity.py.wire.errors import error_of
from velocity.py.wire.frames import CALL, ERROR, FRAGMENT_SIZE, READ, Message
from velocity.py.wire.values import decoded, encoded

if TYPE_CHECKING:
    from velocity.py.client.collection import RemoteCollection
    from velocity.py.runtime.runner import Runner

LARGE = 16 << 20  # bytes: a message that is longer may hold what no document can
READS = {"get", "get_many"}
WRITES = {
    "compare_and_swap", "delete", "delete_many", "insert", "insert_many", "put", "put_many",
    "replace", "update",
}  # fmt: skip


class Documents(FastPathClient):
    """Makes these calls for one collection."""

    # For `ask_in_task`: their methods return what `ask` or the collection's `_call` gives.
    IN_TASKS = {"compare_and_swap", "delete", "get", "insert", "put", "replace", "update"}

    def __init__(self, collection: RemoteCollection) -> None:
        self._collection = collection
        self.db = collection._db
        self._calls_only = False  # the server's core has none of these documents
        self._gathered: set[str] = set()  # calls that it takes together

    def call(self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """As `ask`, with any connection."""
        pool, reads = self.db._pool, verb in READS
        if not reads:
            self.db._writes.count += 1
        if verb.endswith("_many"):
            args = tuple(_read_out(each) for each in args)
            kwargs = {name: _read_out(each) for name, each in kwargs.items()}
        end = None
        while True:
            connection = None if self._calls_only else pool.take(end, look=False)
            if connection is None or connection.calls_only:
                if connection is not None:
                    pool.keep(connection)
                    self._learn(connection)
                return self._call_there(verb, args, kwargs)
            try:
                result = self._ask(connection, verb, args, kwargs)
            finally:
                mailbox = connection.mailbox
                if connection.waits or (mailbox is not None and mailbox.waits):
                    connection.close()  # such as after KeyboardInterrupt
                elif connection.open:
                    pool.keep(connection)
            if result is not AGAIN:
                return result
            end = pool.resend_until(end, connection)

    def confirm(self) -> bool:
        """Whether the server reports that the name is still this collection's, asked in the way
        that its documents are. False also if no document was asked for yet."""
        try:
            if self._gathered:
                name, number = self._collection._name, self._collection._number
                return bool(result_of(self.db._multiplexer.exchange(_lookup(name), True)) == number)
            return self.known is not None and self.ask("get_many", ([],), {}) == []
        except NotFoundError:
            return False

    def _learn(self, connection: Connection) -> None:
        """The server is a node of a cluster."""
        if connection.gathers:
            self._gathered = WRITES | ({"get"} if connection.about.get("gathers_reads") else set())
        self._calls_only = True

    def _call_there(self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        payload, default = self._message(verb, args, kwargs)
        if verb in self._gathered:
            found = result_of(self.db._multiplexer.exchange(payload, verb in READS))
        else:
            found = result_of(self.db._pool.exchange(CALL, payload, verb in READS))
        return default if found is None else found

    async def ask_in_task(
        self, runner: Runner, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        """As `ask`. No thread waits for a server that takes calls together."""
        if verb not in self._gathered:
            return await runner.wait(self.ask, verb, args, kwargs)
        payload, default = self._message(verb, args, kwargs)
        reply = await self.db._multiplexer.exchange_in_task(runner, payload, verb in READS)
        self.db._writes.count += verb not in READS
        found = result_of(reply)
        return default if found is None else found

    def _message(
        self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> tuple[bytes, Any]:
        """The payload of a CALL, and what the call gives instead of None."""
        db, collection, default = self.db, self._collection, None
        if verb == "get":
            args, default = _without_default(args, kwargs)
        args, kwargs = as_method(verb, args, kwargs)
        try:
            return db._message(verb, collection, args, kwargs, LARGE), default
        except SchemaError:  # what no document can be is refused here, before it fills the memory
            known = RemoteNames(collection._name, collection._number, db._engine.default)
            getattr(known, verb)(*args, **kwargs)
            return db._message(verb, collection, args, kwargs), default

    def finish(self, connection: Connection, call: FastPathCall) -> Any:
        """What a call gives whose answer comes over the connection, or does not come."""
        result = _receive(connection, call, True)
        while result is AGAIN:
            result = _answer(connection, call)
        return result

    def _ask(
        self, connection: Connection, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        """AGAIN: the connection has ended, and the call had no effect."""
        known = self.known
        if known is None or known[0] != connection.instance:
            known = self._meet(connection)
            if known is None:
                return AGAIN
        call = getattr(known[1], verb)(*args, **kwargs)
        while (result := _answer(connection, call)) is AGAIN:
            pass
        return AGAIN if result is ENDED else result

    def _meet(self, connection: Connection) -> tuple[bytes, RemoteNames] | None:
        """Begin anew with another server, which has numbers of its own for names. None: the
        connection has ended."""
        name, number = self._collection._name, self._collection._number
        reply = connection.ask(CALL, _lookup(name), True)
        if reply is None:
            return None
        if result_of(reply) != number:
            raise NotFoundError(f"collection {name!r} was dropped")
        names = RemoteNames(name, number, self.db._engine.default)
        self.known = known = connection.instance, names
        return known


def _lookup(name: str) -> bytes:
    """The call that returns the number of a collection."""
    return encoded({"method": "_collection", "args": [name]})


def result_of(reply: Message) -> Any:
    """What the answer to a CALL gives, or raises."""
    if reply.kind == ERROR:
        raise error_of(decoded(reply.payload))
    return decoded(reply.payload)["value"]


def as_method(
    verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """The arguments for Collection's method: the core's update has the time to live by place."""
    if verb != "update":
        return args, kwargs
    return args[:2], {} if args[2] is None else {"ttl": args[2]}


def _read_out(argument: Any) -> Any:
    """An argument that can be read again, for another server."""
    return list(argument) if isinstance(argument, Iterator) else argument


def _answer(connection: Connection, call: FastPathCall) -> Any:
    """As FastPathCall.answer; ENDED: the connection has ended, and the call had no effect."""
    sent = connection.plain and len(call.payload) <= FRAGMENT_SIZE
    if sent:
        try:
            mailbox = connection.find_mailbox()
        except BROKEN as error:
            connection.close()
            reraise_interrupt(error)
            return ENDED
        if mailbox is not None and len(call.payload) <= MAILBOX_PAYLOAD_MAX:
            result = mailbox.ask(connection.state.next_request(), call, connection.still_there)
        else:
            result = exchange(connection, call)
        if result is ENDED:
            connection.close()
        if result is not WAITING:
            return result
    elif connection.has_ended():  # while it was idle: a write that is sent now would be unknown
        connection.close()
        return ENDED
    return _receive(connection, call, sent)


def _receive(connection: Connection, call: FastPathCall, sent: bool) -> Any:
    """As _answer, for what goes over the connection. sent: the request is under way."""
    reply = connection.ask(call.kind, call.payload, call.kind == READ, sent)
    connection.waits = False
    if connection.mailbox is not None:
        connection.mailbox.waits = False
    if reply is None:
        return ENDED
    if reply.kind == ERROR:
        raise error_of(decoded(reply.payload))
    return call.answer(reply.payload)


def _method(verb: str) -> Callable[..., Any]:
    def method(
        self: RemoteCollection, /, *args: Any, consistency: Any = None, **kwargs: Any
    ) -> Any:
        if consistency is not None:  # which is judged where the database is
            return self._call(verb, *args, consistency=consistency, **kwargs)
        return self._documents.ask(verb, args, kwargs)

    return method


def _without_default(args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[tuple[Any, ...], Any]:
    """Take the default out of the arguments of `get`. It may be anything, so it stays here."""
    default = kwargs.pop("default", None)
    return (args[:1], args[1]) if len(args) == 2 else (args, default)


def _get(self: RemoteCollection, /, *args: Any, consistency: Any = None, **kwargs: Any) -> Any:
    if consistency is not None:
        args, default = _without_default(args, kwargs)
        found = self._call("get", *args, consistency=consistency, **kwargs)
        return default if found is None else found
    return self._documents.ask("get", args, kwargs)


def _update(
    self: RemoteCollection,
    /,
    id: str,
    fields: Any,
    *,
    ttl: Any = None,
    array_filters: Any = None,
    consistency: Any = None,
) -> Any:
    computed = isinstance(fields, (list, tuple)) or has_operators(fields)
    if consistency is not None or array_filters is not None or computed:
        more = {"array_filters": array_filters, "consistency": consistency}
        return self._call("update", id, fields, ttl=ttl, **more)
    return self._documents.ask("update", (id, fields, ttl), {})


def _compare_and_swap(
    self: RemoteCollection,
    /,
    id: Any,
    expected: Any = None,
    value: Any = None,
    expected_version: Any = None,
    replace: Any = False,
    ttl: Any = None,
    consistency: Any = None,
) -> Any:
    wanted = (expected, value, expected_version, replace, ttl)
    if isinstance(id, CASRequest) and wanted[:3] == (None, None, None):
        wanted = (id.expected, id.value, id.expected_version, id.replace, id.ttl)
        id, value = id.key, id.value
    if consistency is not None or (value is None and type(id) is not str):
        return self._call("compare_and_swap", id, *wanted, consistency)  # which says what is wrong
    return self._documents.ask("compare_and_swap", (id, *wanted), {})


_insert = _method("insert")


def _add(self: RemoteCollection, /, fields: Any, **kwargs: Any) -> str:
    id = new_id()
    _insert(self, id, fields, **kwargs)
    return id


METHODS = {verb: _method(verb) for verb in READS | WRITES} | {
    "add": _add,
    "get": _get,
    "update": _update,
    "compare_and_swap": _compare_and_swap,
}
