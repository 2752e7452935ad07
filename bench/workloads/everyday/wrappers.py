"""Calls of typed collections, each paired with the plain calls that do the same work.

`typed_calls` yields a title and its run, then the baseline's title and run. A run makes one call
for each id.
"""

from collections.abc import Callable, Iterator
from dataclasses import make_dataclass
from datetime import datetime
from importlib.util import find_spec
from typing import Any, NamedTuple

import velocity
from bench.harness.rounds import for_each, verify
from bench.workloads.everyday.orders import START

Run = Callable[[], object]
Comparison = tuple[str, Run, str, Run]


FIELDS = {"user": str, "state": str, "number": int, "at": datetime, "tags": list[str]}


class Model(NamedTuple):
    """A class, and the functions with which an application would convert it."""

    library: str
    type: Any
    load: Callable[[dict], Any]
    dump: Callable[[Any], dict]


def models() -> Iterator[Model]:
    """Libraries that are not installed are skipped."""
    data = make_dataclass("Task", FIELDS.items())
    yield Model("dataclass", data, lambda fields: data(**fields), vars)
    if find_spec("pydantic"):
        from pydantic import create_model

        model = create_model("Task", **{name: (kind, ...) for name, kind in FIELDS.items()})
        yield Model("pydantic", model, model.model_validate, model.model_dump)
    if find_spec("msgspec"):
        from msgspec import convert, defstruct, structs

        struct = defstruct("Task", list(FIELDS.items()))
        yield Model("msgspec", struct, lambda fields: convert(fields, struct), structs.asdict)


def typed_calls(db: velocity.VelocityDB, ids: list[str]) -> Iterator[Comparison]:
    for model in models():
        yield from calls_of(model, db, ids)


def calls_of(model: Model, db: velocity.VelocityDB, ids: list[str]) -> Iterator[Comparison]:
    library, task, load, dump = model
    typed = db.create_collection(f"typed_{library}", type=task)
    plain = db.create_collection(f"plain_{library}")
    for each in (typed, plain):
        each.create_index("number")
    tasks = {
        id: task(user=id, state="waiting", number=number, at=START, tags=["a", "b"])
        for number, id in enumerate(ids)
    }
    change = {"$set": {"state": "running"}}

    def put_by_hand(id: str) -> None:
        load(fields := dump(tasks[id]))  # a typed put also checks that it can be read back
        plain.put(id, fields)

    pairs = {
        "put": (lambda id: typed.put(id, tasks[id]), put_by_hand),
        "get": (lambda id: typed.get(id), lambda id: load(plain.get(id).to_dict())),
        "find_one_and_update": (
            lambda id: typed.find_one_and_update({"number": tasks[id].number}, change),
            lambda id: load(
                plain.find_one_and_update({"number": tasks[id].number}, change).to_dict()
            ),
        ),
    }
    for name, (ours, by_hand) in pairs.items():
        yield (
            f"Typed `{name}`, {library}",
            for_each(ours, ids),
            "Conversion by hand",
            for_each(by_hand, ids),
        )
        verify(name, typed.get(ids[-1]), load(plain[ids[-1]].to_dict()))
