"""Runs by-id calls of a remote or replicated collection without a thread, so that any number of
tasks can have a call in flight and share entries of the Raft log.
"""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any

from velocity.py.api.collection import Collection
from velocity.py.backends.direct import DirectCollection
from velocity.py.client.fast_arguments import fast_arguments
from velocity.py.client.rpc import DocumentCalls, RpcCollection
from velocity.py.runtime.runner import Runner


class MultiplexedRunner(Runner):
    """The runner of one such collection."""

    def __init__(self, runner: Runner, documents: DocumentCalls) -> None:
        super().__init__(runner)
        self._documents = documents

    def begin(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Coroutine[Any, Any, Any]:
        fast = fast_arguments(name, args, kwargs) if name in self._documents.IN_TASKS else None
        if fast is None:
            return super().begin(of, name, args, kwargs)
        return self._documents.ask_in_task(self, name, *fast)


def runner_of(collection: Collection, runner: Runner) -> Runner:
    """Return the runner for a collection, given that of its database."""
    if isinstance(collection, RpcCollection):
        return MultiplexedRunner(runner, collection._documents)
    if not isinstance(collection, DirectCollection):
        return runner
    own, engine = Runner(runner), collection._engine  # on a node, it never waits for peers
    own.reads_may_wait, own.writes_may_wait = engine.reads_may_wait, engine.writes_may_wait
    return own
