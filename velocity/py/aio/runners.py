"""Selects the runner of a database or a collection, which decides where its calls run."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Any

from velocity.py.aio.inline import InlineRunner
from velocity.py.aio.loop_pool import LoopPools
from velocity.py.aio.remote import RemoteCollectionRunner, RemoteRunner
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.client.remote import RemoteBackend, RemoteCollection
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.rpc.backend import DocumentCalls, RpcCollection
from velocity.py.rpc.fast_arguments import BY_ONE_ID, WRITES, fast_arguments
from velocity.py.runtime.runner import Runner


class ReplicatedRunner(Runner):
    """The runner of a node's replicated collection. Writes by id need no thread, so that any number
    of tasks can have one in flight and share entries of the Raft log.
    """

    def __init__(self, runner: Runner, documents: DocumentCalls) -> None:
        super().__init__(runner)
        self._documents = documents

    def send(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Awaitable[Any] | None:
        fast = fast_arguments(name, args, kwargs) if name in WRITES and name in BY_ONE_ID else None
        return None if fast is None else self._documents.ask_in_task(self, name, *fast)


def database_runner(db: VelocityDB, runner: Runner, loops: LoopPools) -> Runner:
    """Return the runner for a database, given the one that has opened it."""
    if isinstance(db._backend, RemoteBackend) and db._tracer is None:
        runner = RemoteRunner(runner, loops, db._backend, db)
    if db._backend.default is None:  # else an attempt on the loop could consume an iterator
        runner.reads_may_wait = db.capabilities.reads_may_wait
        # An attempt that is declined would leave a second span.
        runner.writes_may_wait = db.capabilities.writes_may_wait or db._tracer is not None
    return runner


def collection_runner(collection: Collection, runner: Runner, loops: LoopPools) -> Runner:
    """Return the runner for a collection, given that of its database."""
    if isinstance(collection, RemoteCollection):
        return RemoteCollectionRunner(runner, loops, collection)
    if isinstance(collection, RpcCollection):
        return ReplicatedRunner(runner, collection._documents)
    # A follower of an owner in this process first applies that owner's writes, which may wait.
    if isinstance(collection, EmbeddedCollection) and not collection._engine.has_local_owner:
        return InlineRunner(runner, collection)
    return runner
