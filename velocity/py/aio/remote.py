"""RemoteRunner: makes the calls of a server's client on the event loop.

A call uses a thread only to connect, to recover from a lost connection, or to encode large
arguments. That thread runs the blocking client, so both clients follow the same rules.
"""

from __future__ import annotations

import copy
import time
from asyncio import CancelledError, get_running_loop
from collections.abc import Awaitable
from typing import Any

from velocity._core.engine import AGAIN, EditDeclinedError, detect_fork
from velocity._core.errors import NotFoundError
from velocity._core.waiting import LoopRequest
from velocity.py.aio.arguments import are_small
from velocity.py.aio.loop_pool import LoopPool, LoopPools
from velocity.py.api.collection import REQUIRED
from velocity.py.api.methods import METHODS, Method
from velocity.py.client.failover import Failover
from velocity.py.client.fast_path import result_of
from velocity.py.client.loop_connection import LoopConnection
from velocity.py.client.remote import RemoteBackend, RemoteCollection
from velocity.py.config.settings import NAME_LEASE
from velocity.py.rpc.requests import (
    BY_ONE_ID,
    UNCHANGED,
    WRITES,
    edit_arguments,
    fast_arguments,
)
from velocity.py.runtime.runner import Runner
from velocity.py.values.ids import new_id
from velocity.py.wire.errors import error_of
from velocity.py.wire.frames import CALL, ERROR, FRAGMENT_SIZE, Message
from velocity.py.wire.values import decoded


class RemoteRunner(Runner):
    """The runner of a database on a server. `handle` is the object whose calls it sends."""

    def __init__(
        self, runner: Runner, loops: LoopPools, backend: RemoteBackend, handle: Any
    ) -> None:
        super().__init__(runner)
        self._loops, self._backend, self._pool = loops, backend, backend.pool
        self._handle = handle
        self._collection = handle if isinstance(handle, RemoteCollection) else None

    def send(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Awaitable[Any] | None:
        if of is self._handle and METHODS[name].takes_operations and _can_send(args, kwargs):
            return self._call(METHODS[name], args, kwargs)
        return None

    async def _call(self, method: Method, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Like RemoteBackend.send."""
        payload = self._backend.message(method, self._collection, args, kwargs)
        reads = method.only_reads([*args, *kwargs.values()])
        loop_pool = self._loops.current(self._pool)
        try:
            if loop_pool is None:
                return result_of(await self._exchange_in_thread(method, payload, reads))
            async with loop_pool.turns:
                line = loop_pool.idle(reads) if len(payload) <= FRAGMENT_SIZE else None
                reply = None if line is None else await self._exchange(line, method, payload, reads)
                return result_of(reply or await self._exchange_in_thread(method, payload, reads))
        finally:
            self._backend.writes.count += not reads

    def _exchange_in_thread(
        self, method: Method, payload: bytes, reads: bool
    ) -> Awaitable[Message]:
        run = self.wait_or_stop if method.bounded else self.wait
        return run(self._pool.exchange, CALL, payload, reads)

    async def _exchange(
        self, line: LoopConnection, method: Method, payload: bytes, reads: bool
    ) -> Message | None:
        """Send a CALL. Return its reply, or None if it must be resent."""
        deadline = time.monotonic() + self._pool.timeout
        request = line.begin(CALL, payload)
        try:
            await request.waiter
        except CancelledError:
            if method.bounded and request.id in line.in_flight:
                line.close()  # the server stops the calls of a closed connection
            raise
        if request.reply is None:
            await self._check_resend(line, request, reads)
            return None
        reply = Message(request.id, request.kind, request.reply)
        if reply.kind == ERROR:
            failover = Failover(self._pool, reads, deadline)
            if failover.leaves(line.connection, reply):
                line.drain()
                if await self.wait(failover.finds_node):
                    return None
        return reply

    async def _check_resend(self, line: LoopConnection, request: LoopRequest, reads: bool) -> None:
        """Raise UnavailableError unless a request without a reply may be resent."""
        if not request.sent:
            return
        if line.unresponsive:
            may_resend = reads and len(self._pool.addresses) > 1
        else:
            may_resend = reads or await self.wait(line.connection.had_no_effect, request.id)
        if not may_resend:
            assert line.failure is not None
            raise copy.copy(line.failure)


def _can_send(args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    """Whether the loop can encode these arguments. The blocking client negotiates a timeout."""
    return are_small(args) and are_small(kwargs.values()) and "timeout" not in kwargs


class RemoteCollectionRunner(RemoteRunner):
    """The runner of a collection on a server."""

    _handle: RemoteCollection

    def __init__(self, runner: Runner, loops: LoopPools, collection: RemoteCollection) -> None:
        super().__init__(runner, loops, collection._documents.backend, collection)
        self._documents = collection._documents
        self._pipeline: LoopConnection | None = None  # the one that was used last

    async def is_current(self) -> bool:
        """Like RemoteCollection._stale, which renews an expired lease on the name."""
        now = time.monotonic()
        if now >= self._handle._lease_end:
            if self._documents.server_names is None:
                return False
            try:
                await self._ask("get_many", ([],), {})
            except NotFoundError:
                return False
            self._handle._lease_end = now + NAME_LEASE
        return True

    def send(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Awaitable[Any] | None:
        """Like RpcCollection._intercept, and the methods that it overrides."""
        detect_fork()
        documents, line, pool = self._documents, self._pipeline, self._pool
        if (
            name == "get"
            and line is not None
            and line.loop is get_running_loop()
            and not (kwargs or line.stopping or pool.closed or pool.left)
        ):
            return self._ask_on(line, name, args, kwargs, True)
        if name in _BY_ONE_ID and not (kwargs or documents._calls_only):
            return self._ask(name, args, kwargs)
        if METHODS[name].by_id == "many" and not _can_send(args, kwargs):
            return None
        if (fast := fast_arguments(name, args, kwargs)) is not None:
            if not documents._calls_only:
                return self._ask(name, *fast)
            if name in BY_ONE_ID:
                return documents.ask_in_task(self, name, *fast)
        if not _can_send(args, kwargs):
            return None
        if name in _CONVERTED:
            converted: Awaitable[Any] = getattr(self, _CONVERTED[name])(*args, **kwargs)
            return converted
        return self._call(METHODS[name], args, kwargs) if METHODS[name].push_down else None

    async def _add(self, fields: Any, *, ttl: Any = None, consistency: Any = None) -> str:
        args, options = (new_id(), fields), {"ttl": ttl, "consistency": consistency}
        sent = self.send(self._handle, "insert", args, options)
        await (sent or self.wait(self._handle.insert, *args, **options))
        return args[0]

    async def _get(self, id: Any, default: Any = None, *, consistency: Any = None) -> Any:
        found = await self._call(METHODS["get"], (id,), {"consistency": consistency})
        return default if found is None else found

    async def _pop(self, id: Any, default: Any = REQUIRED) -> Any:
        return self._handle._popped(await self._call(METHODS["pop"], (id, None), {}), id, default)

    async def _find(self, *args: Any, **kwargs: Any) -> Any:
        found = await self._call(METHODS["find"], args, kwargs)
        return self._handle._with_total(found, args[0] if args else kwargs.get("filter"))

    async def _update(self, *args: Any, **kwargs: Any) -> Any:
        if self._documents.edits and (edit := edit_arguments(*args, **kwargs)) is not None:
            try:
                return await self._ask("edit", edit, {})
            except EditDeclinedError:
                pass
        return await self._call(METHODS["update"], args, kwargs)

    def _ask(self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Awaitable[Any]:
        """Like Documents.ask. The result must be awaited at once."""
        reads = verb not in WRITES and verb != "edit"
        loop_pool = self._loops.current(self._pool)
        if loop_pool is None or (line := loop_pool.pipeline(reads)) is None:
            return self._ask_in_turn(loop_pool, verb, args, kwargs, reads)
        self._pipeline = line
        return self._ask_on(line, verb, args, kwargs, reads)

    async def _ask_in_turn(
        self,
        loop_pool: LoopPool | None,
        verb: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        reads: bool,
    ) -> Any:
        if loop_pool is None:
            return await self._ask_on(None, verb, args, kwargs, reads)
        async with loop_pool.turns:
            return await self._ask_on(loop_pool.idle(reads), verb, args, kwargs, reads)

    async def _ask_on(
        self,
        line: LoopConnection | None,
        verb: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        reads: bool,
    ) -> Any:
        names = self._documents.server_names
        try:
            if line is not None and names is not None and names[0] == line.connection.instance:
                call = getattr(names[1], verb)(*args, **kwargs)
                if len(call.payload) <= FRAGMENT_SIZE:
                    request = line.begin(call.kind, call.payload)
                    await request.waiter
                    if (reply := request.reply) is None:
                        await self._check_resend(line, request, reads)
                    elif request.kind == ERROR:
                        raise error_of(decoded(reply))
                    elif (result := call.answer(reply)) is not AGAIN:
                        return result
            return await self.wait(self._documents.ask, verb, args, kwargs)
        finally:
            if not reads:
                self._backend.writes.count += 1


_BY_ONE_ID = UNCHANGED & BY_ONE_ID
# The methods whose arguments or results are not sent as they are.
_CONVERTED = {name: f"_{name}" for name in ("add", "find", "get", "pop", "update")}
