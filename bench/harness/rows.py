"""The comparison with dicts. reads.py and writes.py in workloads/documents define its rows."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from bench.harness.baselines import Packed, Plain
from bench.harness.data import age_of, document_id
from bench.harness.timing import Case

BATCH = 100


@dataclass
class Row:
    """One operation, with a case for each storage mode and baseline.

    A *detail* is printed but not written to the page, mostly because the section peers covers it.
    """

    title: str
    cases: list[Case]
    detail: bool = False


@dataclass
class Stores:
    """The stores under test. All of them hold the same documents."""

    count: int
    plain: Plain
    packed: Packed
    collections: dict[str, Any]  # by storage mode

    def each_mode(self, make_case: Callable[[Any], Case]) -> list[Case]:
        """Return a case for each collection, named after its storage mode."""
        return [
            replace(make_case(each), name=mode, background=True)
            for mode, each in self.collections.items()
        ]


def ids_of(numbers: list[int]) -> list[str]:
    return [document_id(number) for number in numbers]


def batches_of(items: list[Any]) -> list[list[Any]]:
    return [items[start : start + BATCH] for start in range(0, len(items), BATCH)]


def ages_of(numbers: list[int]) -> int:
    return sum(map(age_of, numbers))
