"""Calls of tasks about single documents of a cluster. They take no thread, so any number of them
can be in flight and share entries of the log."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from functools import partial
from types import SimpleNamespace
from typing import Any, TypeVar

from velocity.py.mirror import Runner

T = TypeVar("T")


class GatheringRunner(Runner):
    """Where the calls of a client's collection run, or those of a replicated one."""

    def __init__(self, runner: Runner, collection: Any) -> None:
        super().__init__(runner)
        # Takes the collection's place in its methods, which then give coroutines.
        self._awaited = SimpleNamespace(
            _documents=SimpleNamespace(ask=partial(collection._documents.ask_in_task, runner)),
            _call=partial(runner.wait, collection._call),
        )
        verbs = collection._documents.IN_TASKS
        self._methods = {verb: getattr(type(collection), verb) for verb in verbs}

    def wait(self, call: Callable[..., T], *args: Any, **kwargs: Any) -> Coroutine[Any, Any, T]:
        method = self._methods.get(getattr(call, "__name__", ""))
        if method is None or "consistency" in kwargs:
            return super().wait(call, *args, **kwargs)
        begun: Coroutine[Any, Any, T] = method(self._awaited, *args, **kwargs)
        return begun


def runner_of(collection: Any, runner: Runner) -> Runner:
    """runner: of its database. A node's collections are in several engines."""
    if hasattr(collection, "_documents"):
        return GatheringRunner(runner, collection)
    if runner.engine is collection._engine:
        return runner
    own = Runner(runner)
    own.serve(collection._engine)
    return own
