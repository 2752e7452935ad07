"""Calls of typed collections, each paired with the plain calls that do the same work.

`typed_calls` yields a title and its run, then the baseline's title and run. A run makes one call
for each id.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime

import velocity
from bench.harness.rounds import for_each, verify
from bench.workloads.everyday.orders import START

Run = Callable[[], object]
Comparison = tuple[str, Run, str, Run]


@dataclass
class Task:
    user: str
    state: str
    number: int
    at: datetime
    tags: list[str]


def typed_calls(db: velocity.VelocityDB, ids: list[str]) -> Iterator[Comparison]:
    typed, plain = db.create_collection("typed", type=Task), db.create_collection("plain")
    for each in (typed, plain):
        each.create_index("number")
    tasks = {id: Task(id, "waiting", number, START, ["a", "b"]) for number, id in enumerate(ids)}
    change = {"$set": {"state": "running"}}
    pairs = {
        "put": (lambda id: typed.put(id, tasks[id]), lambda id: plain.put(id, vars(tasks[id]))),
        "get": (lambda id: typed.get(id), lambda id: Task(**plain.get(id).to_dict())),
        "find_one_and_update": (
            lambda id: typed.find_one_and_update({"number": tasks[id].number}, change),
            lambda id: Task(
                **plain.find_one_and_update({"number": tasks[id].number}, change).to_dict()
            ),
        ),
    }
    for name, (ours, by_hand) in pairs.items():
        yield (
            f"Typed `{name}`, dataclass",
            for_each(ours, ids),
            "Conversion by hand",
            for_each(by_hand, ids),
        )
        verify(name, typed.get(ids[-1]), Task(**plain[ids[-1]].to_dict()))
