"""The parts of a row of the query tables. calls.py, scans.py and writes.py define the rows."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from bench.harness.data import Access, Fields
from bench.harness.timing import Case
from bench.queries.documents import Sqlite

CALLS = 100  # per timed chunk


class AllDocuments(Access):
    """For operations on a whole collection, which take no document numbers."""

    def take(self, amount: int) -> list[int]:
        return []


@dataclass
class Work:
    """One operation, with a case for VelocityDB and for each alternative."""

    title: str
    cases: list[Case]


@dataclass
class Datasets:
    """The same documents in each store."""

    count: int
    users: Any  # with three indexes
    small: Any  # with three indexes and a tenth of the documents
    bare: Any  # without indexes
    two: Any  # with two indexes
    sqlite: Sqlite
    duckdb: Any
    plain: list[Fields] = field(default_factory=list)


def loop(
    name: str,
    access: Access,
    arguments: Callable[[int], tuple[Any, ...]],
    act: Callable[..., int],
    expect: Callable[[int], int],
) -> Case:
    """Return a case that calls *act* with the arguments for each number and sums the results."""

    def run(prepared: list[tuple[Any, ...]]) -> int:
        total = 0
        for each in prepared:
            total += act(*each)
        return total

    return Case(
        name,
        access,
        lambda numbers: list(map(arguments, numbers)),
        run,
        lambda numbers: sum(map(expect, numbers)),
        chunk=CALLS,
    )


def full_scan(
    name: str,
    count: int,
    act: Callable[[], int],
    expect: int,
    before: Callable[[], Any] = lambda: None,
) -> Case:
    """Return a case that times one call of *act*. *before* runs first and is not timed."""
    return Case(
        name,
        AllDocuments(count),
        lambda _: before(),
        lambda _: act(),
        lambda _: expect,
        chunk=count,
    )
