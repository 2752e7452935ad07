"""A timer whose work runs separately for each colony, so that a backlog delays only its own."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator
from time import monotonic
from typing import Any

from velocity.py.colonyos.server.workers import Workers
from velocity.py.colonyos.storage.timers import Due, handle_in_steps

TURN = 0.05  # seconds after which a colony gives up its thread, between two transactions


class ColonyTimer:
    """`find` returns what is due. It may omit the colonies in its argument, which are busy."""

    def __init__(
        self,
        workers: Workers,
        find: Callable[[list[str]], Due[Any]],
        may_run: Callable[[], bool],
        colony_of: Callable[[Any], str],
    ) -> None:
        self._workers, self._find, self._may_run = workers, find, may_run
        self._colony_of = colony_of
        self._tasks: dict[str, asyncio.Task[None]] = {}  # by colony

    async def run(self) -> None:
        """Start the work of the colonies that are idle. Raises the first error of earlier work."""
        ended = [colony for colony, task in self._tasks.items() if task.done()]
        errors = [self._tasks.pop(colony).exception() for colony in ended]
        for colony, steps in (await self._workers.run(self._plan, list(self._tasks))).items():
            self._tasks[colony] = asyncio.create_task(self._work(colony, steps))
        for error in filter(None, errors):
            raise error

    async def stop(self) -> None:
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    def _plan(self, busy: list[str]) -> dict[str, Iterator[object]]:
        if not self._may_run():
            return {}
        items, handle = self._find(busy)
        by_colony = defaultdict(list)
        for item in items:
            by_colony[self._colony_of(item)].append(item)
        for colony in busy:
            by_colony.pop(colony, None)
        return {colony: handle_in_steps(its, handle) for colony, its in by_colony.items()}

    async def _work(self, colony: str, steps: Iterator[object]) -> None:
        while await self._workers.run(self._take_turn, steps, colony=colony):
            pass

    def _take_turn(self, steps: Iterator[object]) -> bool:
        """Return True if there may be more to do."""
        end = monotonic() + TURN
        return self._may_run() and any(monotonic() >= end for _ in steps)
