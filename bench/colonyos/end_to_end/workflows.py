"""The CPU time per task of a workflow, by its shape, its size and the number of executors."""

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import NamedTuple

from bench.colonyos.client import Identity
from bench.colonyos.end_to_end.colony import Colony, temporary_colony
from bench.colonyos.end_to_end.servers import Server

SMALL = 50  # tasks
EXECUTORS = 32

Shape = Callable[[int, int], Iterable[int]]  # a task's parents, from its number and the size


def _fan(number: int, size: int) -> Iterable[int]:
    return range(1, number) if number == size - 1 else range(min(number, 1))


SHAPES: dict[str, Shape] = {
    "Independent tasks": lambda number, size: (),
    "Chain": lambda number, size: [number - 1] if number else (),
    "Fan-out and fan-in": _fan,
}


class Case(NamedTuple):
    size: int
    executors: int


def _execute(colony: Colony, tasks: Iterator[int], executor: Identity) -> None:
    """The executors share *tasks*, so that together they send one poll per task."""
    with closing(colony.server.connect()) as client:
        for _ in tasks:
            client.send(colony.assign_request(executor, 60))
            client.send(colony.close_request(executor, client.receive()))
            client.receive()


def cpu_per_task(server: Server, shape: Shape, case: Case, tasks: int) -> float:
    """Submit and run workflows with about that many tasks in total. Return seconds."""
    workflows = max(1, tasks // case.size)
    total = workflows * case.size
    with temporary_colony(server) as colony:
        executors = [colony.add_executor() for _ in range(case.executors)]
        request = colony.workflow_request(shape(n, case.size) for n in range(case.size))
        start = server.cpu_seconds()
        for _ in range(workflows):
            colony.client.send(request)
            colony.client.receive()
        with ThreadPoolExecutor(case.executors) as pool:
            list(pool.map(partial(_execute, colony, iter(range(total))), executors))
        seconds = server.cpu_seconds() - start
        colony.client.close()  # it may have been idle for long
        colony.check(total)
    return seconds / total


def measure(server: Server, shape: Shape, tasks: int, rounds: int) -> list[list[float]]:
    """Return the rounds of small workflows, of a large one, and of that with many executors."""
    cases = Case(SMALL, 1), Case(tasks, 1), Case(tasks, EXECUTORS)
    results = [[cpu_per_task(server, shape, case, tasks) for case in cases] for _ in range(rounds)]
    return [list(column) for column in zip(*results, strict=True)]
