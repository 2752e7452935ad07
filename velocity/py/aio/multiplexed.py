"""Calls of tasks about single documents of a cluster. They take no thread, so any number of them
can be in flight and share entries of the log."""

from __future__ import annotations

from collections.abc import Coroutine
from functools import partial
from types import SimpleNamespace
from typing import Any

from velocity.py.runtime.runner import Runner

AS_GIVEN = {"delete", "insert", "put", "replace"}  # their methods only hand the arguments on


class MultiplexedRunner(Runner):
    """Where the calls of a client's collection run, or those of a replicated one."""

    def __init__(self, runner: Runner, collection: Any) -> None:
        super().__init__(runner)
        self._ask = collection._documents.ask_in_task
        # Takes the collection's place in its methods, which then give coroutines.
        self._awaited = SimpleNamespace(
            _documents=SimpleNamespace(ask=partial(self._ask, runner)),
            _call=partial(runner.wait, collection._call),
        )
        verbs = collection._documents.IN_TASKS
        self._methods = {verb: getattr(type(collection), verb) for verb in verbs}

    def begin(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Coroutine[Any, Any, Any]:
        if name not in self._methods or "consistency" in kwargs:
            return super().begin(of, name, args, kwargs)
        if name in AS_GIVEN:
            begun: Coroutine[Any, Any, Any] = self._ask(self, name, args, kwargs)
        else:
            begun = self._methods[name](self._awaited, *args, **kwargs)
        return begun


def runner_of(collection: Any, runner: Runner) -> Runner:
    """runner: of its database. A node's collections are in several engines."""
    if hasattr(collection, "_documents"):
        return MultiplexedRunner(runner, collection)
    if runner.engine is collection._engine:
        return runner
    own = Runner(runner)
    own.serve(collection._engine)
    return own
