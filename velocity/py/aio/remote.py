"""RemoteRunner: makes the calls of a server's client on the event loop.

A call uses a thread only to connect, to recover from a failure, or to encode or decode a large
message. Its request (rpc/requests.py) and its retry policy are those of the blocking client.
"""

import time
from asyncio import CancelledError, get_running_loop
from collections.abc import Awaitable
from typing import Any

from velocity._core.engine import AGAIN, EditDeclinedError, detect_fork
from velocity._core.errors import NotFoundError
from velocity.py.aio.arguments import are_small
from velocity.py.aio.loop_pool import LoopPool, LoopPools
from velocity.py.api.methods import METHODS, Method
from velocity.py.api.writes.revisions import EXPECTED_REVISION
from velocity.py.client.connection import RequestFailed
from velocity.py.client.fast_path import result_of
from velocity.py.client.loop_connection import LoopConnection
from velocity.py.client.recovery import Recovery
from velocity.py.client.remote import RemoteBackend, RemoteCollection
from velocity.py.config.settings import NAME_LEASE
from velocity.py.rpc.requests import BY_ONE_ID, EDIT, READS, UNCHANGED, Request, request_for
from velocity.py.runtime.runner import Runner
from velocity.py.wire.frames import CALL, ERROR, FRAGMENT_SIZE, Message

REPLY_MAX = 256 << 10  # bytes of a reply that the loop decodes itself
_UNCHANGED_BY_ONE_ID = UNCHANGED & BY_ONE_ID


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
        if (loop_pool := self._loops.current(self._pool)) is None:
            return await self._exchange(None, method, payload, reads)
        await loop_pool.slots.acquire()
        try:
            return await self._exchange(loop_pool, method, payload, reads)
        finally:
            loop_pool.slots.release()

    async def _exchange(
        self,
        loop_pool: LoopPool | None,
        method: Method,
        payload: bytes,
        reads: bool,
        multiplexed: bool = False,
    ) -> Any:
        """Send a CALL and return its result. Without a connection, a thread continues the call."""
        pool, start, recovery = self._pool, time.monotonic(), None
        reply: Message | None = None
        try:
            while reply is None and loop_pool is not None and len(payload) <= FRAGMENT_SIZE:
                try:
                    if not multiplexed:
                        driver = loop_pool.idle(reads)
                    elif (driver := loop_pool.multiplexed(reads)) is None:
                        driver = await loop_pool.multiplex(self, pool.deadline(recovery))
                    if driver is None:
                        break
                    request = driver.begin(CALL, payload)
                    try:
                        await request.waiter
                    except CancelledError:
                        if method.bounded and request.id in driver.in_flight:
                            driver.close()  # the server stops the calls of a closed connection
                        raise
                    reply = pool.check_outage(driver.connection, driver.reply_to(request))
                except RequestFailed as failed:
                    recovery = await self._recover(recovery or Recovery(pool, reads, start), failed)
            if reply is None:
                run = self.wait_or_stop if method.bounded else self.wait
                reply = await run(pool.exchange, CALL, payload, reads, recovery=recovery)
        finally:
            self._backend.writes.count += not reads
        if len(reply.payload) > REPLY_MAX:
            return await self.wait(result_of, reply)
        return result_of(reply)

    async def _recover(self, recovery: Recovery, failed: RequestFailed) -> Recovery:
        """Like Recovery.recover."""
        if step := recovery.blocking_step(failed):
            await self.wait(step)
        return recovery


def _can_send(args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    """Whether the loop can encode a CALL. The blocking client enforces timeouts."""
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
                await self._request("get_many", ([],), {})
            except NotFoundError:
                return False
            self._handle._lease_end = now + NAME_LEASE
        return True

    def send(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Awaitable[Any] | None:
        detect_fork()
        driver, pool = self._pipeline, self._pool
        if not (kwargs or self._documents.is_node):  # the most frequent calls need no conversion
            if (
                name == "get"
                and driver is not None
                and driver.loop is get_running_loop()
                and not (driver.stopping or pool.closed or pool.left)
            ):
                return self._request_on(driver, name, args, kwargs, True)
            if name in _UNCHANGED_BY_ONE_ID:
                return self._request(name, args, kwargs)
        if name not in BY_ONE_ID and not _can_send(args, kwargs):
            return None
        request = request_for(self._handle, METHODS[name], args, kwargs)
        method, args, kwargs, fast, decode = request
        if fast is not None and fast[0] != EDIT:
            return self._request(*fast) if decode is None else self._perform(request)
        if name in BY_ONE_ID and not _can_send(args, kwargs):
            return None
        if fast is None and decode is None:
            return self._call(method, args, kwargs) if method.push_down else None
        return self._perform(request)

    async def _perform(self, request: Request) -> Any:
        """Like RpcCollection._intercept."""
        method, args, kwargs, fast, decode = request
        try:
            result = await (self._request(*fast) if fast else self._call(method, args, kwargs))
        except EditDeclinedError:
            pass
        else:
            return result if decode is None else decode(result)
        return await self._call(method, args, kwargs)

    def _request(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Awaitable[Any]:
        """Like FastPathCalls.request. The result must be awaited at once."""
        reads, loop_pool = name in READS, self._loops.current(self._pool)
        if self._documents.is_node and name != EDIT:
            if name not in BY_ONE_ID or EXPECTED_REVISION in kwargs:  # a node cannot batch that
                return self._call(METHODS[name], args, kwargs)
            if name in self._documents.multiplexed:
                payload = self._documents.message(name, args, kwargs)
                return self._exchange(loop_pool, METHODS[name], payload, reads, True)
        if loop_pool is None:
            return self._request_on(None, name, args, kwargs, reads)
        if (driver := loop_pool.pipeline(reads)) is None:
            return self._request_alone(loop_pool, name, args, kwargs)
        self._pipeline = driver
        return self._request_on(driver, name, args, kwargs, reads)

    async def _request_alone(
        self, loop_pool: LoopPool, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        reads = name in READS
        async with loop_pool.slots:
            return await self._request_on(loop_pool.idle(reads), name, args, kwargs, reads)

    async def _request_on(
        self,
        driver: LoopConnection | None,
        name: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        reads: bool,
    ) -> Any:
        """Make one attempt on the loop if possible, and any others in a thread."""
        names, recovery = self._documents.server_names, None
        try:
            if driver is not None and names is not None and names[0] == driver.connection.instance:
                call = getattr(names[1], name)(*args, **kwargs)
                if len(call.payload) <= FRAGMENT_SIZE:
                    request = driver.begin(call.kind, call.payload)
                    await request.waiter
                    if (reply := request.reply) is None or request.kind == ERROR:
                        try:
                            return result_of(driver.reply_to(request))
                        except RequestFailed as failed:
                            recovery = await self._recover(Recovery(self._pool, reads), failed)
                    elif (result := call.answer(reply)) is not AGAIN:
                        return result
            return await self.wait(self._documents.call, name, args, kwargs, recovery)
        finally:
            if not reads:
                self._backend.writes.count += 1
