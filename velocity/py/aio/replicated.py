"""The runner of a node's replicated collection.

Writes by id and small reads need no thread. Any number of tasks can therefore have a call in
flight, and share entries of the Raft log and read barriers.
"""

from asyncio import sleep
from collections.abc import Awaitable
from contextlib import suppress
from functools import partial
from typing import Any, cast

from velocity._core.engine import WouldBlock
from velocity._core.errors import DatabaseClosedError, NotFoundError
from velocity._core.waiting import PendingRequest, TaskWait, steady_clock
from velocity.py.aio.arguments import are_small
from velocity.py.aio.inline import inline_handle
from velocity.py.api.methods import METHODS, method_names
from velocity.py.cluster.node.request_scope import RequestScope
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.replicated import LogWrites, ReplicatedCollection
from velocity.py.cluster.state.replica import Failure
from velocity.py.embedded.collection import direct
from velocity.py.records.enums import Consistency
from velocity.py.rpc.requests import BY_ONE_ID, WRITES, request_for
from velocity.py.runtime.runner import Runner

READS = method_names(reads_inline=True)


class ReplicatedRunner(Runner):
    def __init__(self, runner: Runner, collection: ReplicatedCollection) -> None:
        super().__init__(runner)
        self._collection, self.node = collection, collection._node
        self._writes = cast(LogWrites, collection._documents)
        self.local: Any = None  # an inline handle in the replica; a snapshot closes it
        self._ids: Any = None  # one that validates the ids of a quorum collection

    def _bind(self) -> None:
        """Create the inline handles for the current replica. This may wait for a lock."""
        with suppress(DatabaseClosedError, NotFoundError):  # the read in a thread reports it
            local = self._collection._in_replica()
            if local.consistency is Consistency.QUORUM:
                self._ids = inline_handle(direct(self.node.replica.db[REPLICA_META]))
            self.local = inline_handle(local)

    def _is_bound(self) -> bool:
        return self.local is not None and not self.local._engine.closed

    async def is_current(self) -> bool:
        return self.node.can_read_locally() and self._is_bound() and not self.local._waiting._stale

    def send(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Awaitable[Any] | None:
        if name in READS:
            has_options = kwargs.get("consistency") is not None or kwargs.get("timeout") is not None
            if has_options or not (are_small(args) and are_small(kwargs.values())):
                return None
            return self.read(name, args, kwargs)
        if name not in WRITES or name not in BY_ONE_ID:
            return None
        _, _, _, fast, _ = request_for(of, METHODS[name], args, kwargs)
        return None if fast is None else self._writes.request_in_task(self, *fast)

    async def read(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Make a linearizable read. It takes a thread if it needs the disk, a lock or a plan."""
        node, synced = self.node, None
        try:
            if not self._is_bound():
                await self.wait(self._bind)
            if self._is_bound():
                if node.can_read_locally():
                    self.calls_left -= 1
                    if self.calls_left <= 0 and self.must_yield():
                        await sleep(0)
                else:
                    barrier = self._begin_barrier(name, args)
                    await barrier.request
                    if type(barrier.reply) is Failure:
                        raise barrier.reply.error
                synced = node
                if name == "find":
                    return self._find(args, kwargs)
                return getattr(self.local, name)(*args, **kwargs)
        except WouldBlock, DatabaseClosedError:
            pass
        scope = RequestScope()
        scope.synced = synced
        run = self.wait_or_stop if METHODS[name].bounded else self.wait
        return await run(scope.run, partial(getattr(self._collection, name), *args, **kwargs))

    def _begin_barrier(self, name: str, args: tuple[Any, ...]) -> PendingRequest:
        collection, loop, document = self._collection, self.loop(), None
        if self._ids is not None and name == "get" and isinstance(args[0], str):
            self._ids.get(args[0])  # see Replica.quorum_read_key
            document = collection.name, args[0]
        deadline = steady_clock() + collection._backend.config.timeout
        barrier = PendingRequest(document, loop, TaskWait(loop), deadline)
        self.node.submit_soon(self.node.reads, barrier)
        return barrier

    def _find(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """The result must count its `total` through the node, not in this replica."""
        kwargs.pop("timeout", None)
        *_, decode = request_for(self._collection, METHODS["find"], args, kwargs)
        assert decode is not None
        return decode(self.local.find(*args, **kwargs))
