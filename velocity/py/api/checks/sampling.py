"""Sampler: examines a few documents, to warn of queries that would silently miss some.

Each handle has one sampler, which the typed handles of that collection share.
A check that passes is never repeated. One that fails or is inconclusive is repeated at its 2nd,
4th, 8th, ... use, because the documents may have changed.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity._core.errors import QueryError, UsageWarning
from velocity._core.usage import advisory, warn_application
from velocity.py.language.arguments import ANY_ORDER

if TYPE_CHECKING:
    from velocity._core.document import Document
    from velocity.py.api.collection import Collection
    from velocity.py.schema.places import Place

SAMPLE_MAX = 100  # documents
SAMPLE_TIMEOUT = 1.0  # seconds
CHECKS_MAX = 1024  # that a sampler remembers; it makes no further ones

# A function and its hashable arguments. It is called with the collection and these arguments.
Check = tuple[Any, ...]
# Its result: None if it passed, INCONCLUSIVE, the text of a warning, or an error to raise.
Finding = str | QueryError | None
INCONCLUSIVE = ""


class Identity(NamedTuple):
    """Distinguishes a collection from those that replace it."""

    name: str
    number: int
    migrations: int


class BoundModel(NamedTuple):
    """The model with which a typed handle has used a collection."""

    collection: Identity
    root: Place


def identity_of(collection: Collection) -> Identity:
    return Identity(collection.name, collection._number, collection._migrations)


class Sampler:
    """The findings for one collection. Concurrent calls may make the same check twice.

    Attributes:
        passed: The checks that have passed.
        bindings: The last `BoundModel` of each of the database's collections, by name.
        by_model: The state of the checks of typed handles.
        parts: The latest partial reads of typed handles, by id (typed/origins.py).
    """

    __slots__ = ("_findings", "_uses", "bindings", "by_model", "parts", "passed")

    def __init__(self, bindings: dict[str, BoundModel]) -> None:
        self.passed: set[Check] = set()
        self.bindings = bindings
        self.by_model: dict[Any, Any] = {}
        self.parts: OrderedDict[str, Any] = OrderedDict()
        self._findings: dict[Check, Finding] = {}
        self._uses: dict[Check, int] = {}

    def review(self, collection: Collection, checks: Sequence[Check]) -> None:
        """Make the checks that are due, and report the findings of all."""
        self.examine(collection, self.due(checks))
        self.report(checks)

    def due(self, checks: Sequence[Check]) -> list[Check]:
        """Return the checks that must read documents."""
        known, has_room = self._uses, len(self._uses) < CHECKS_MAX
        return [
            each
            for each in checks
            if each not in self.passed
            and ((known[each] + 1).bit_count() == 1 if each in known else has_room)
        ]

    def examine(self, collection: Collection, checks: Sequence[Check]) -> None:
        for check in checks:
            examine: Callable[..., Finding] = check[0]
            finding: Finding = INCONCLUSIVE
            with advisory():
                finding = examine(collection, *check[1:])
            self._uses.setdefault(check, 0)
            self._findings[check] = finding
            if finding is None:
                self.passed.add(check)

    def report(self, checks: Sequence[Check]) -> None:
        for check in checks:
            if (finding := self._findings.get(check)) is None:
                continue
            self._uses[check] += 1
            try:
                if isinstance(finding, QueryError):
                    raise QueryError.from_error(finding)
                if finding:
                    warn_application(finding)
            except QueryError, UsageWarning:
                self._uses[check] = 0  # the caller may fix the documents, and try again
                raise

    def expire(self) -> None:
        """Make all checks that have not passed due."""
        self._uses.update(dict.fromkeys(list(self._uses), 0))


def sampler_of(collection: Collection) -> Sampler:
    if not hasattr(collection, "_sampler"):
        collection._sampler = Sampler(getattr(collection, "_bindings", {}))
    return collection._sampler


def sample(collection: Collection, path: str) -> list[Document]:
    """Return some documents, with only the field in which a path starts."""
    found = collection.find(
        ANY_ORDER,
        limit=SAMPLE_MAX,
        fields=[path.partition(".")[0]],
        consistency="local" if collection._level else None,  # it must not need a quorum
        timeout=SAMPLE_TIMEOUT,
    )
    return found.documents


def values_at(value: Any, names: Sequence[str]) -> Iterator[Any]:
    """Yield the values at a path. A list stands for its elements, as does a position in it."""
    if type(value) is list:
        is_position = bool(names) and (names[0].isdigit() or names[0].startswith("$"))
        for each in value:
            yield from values_at(each, names[is_position:])
    elif not names:
        yield value
    elif type(value) is dict and names[0] in value:
        yield from values_at(value[names[0]], names[1:])


def sampled_values(collection: Collection, path: str) -> list[Any]:
    """Return the values other than None that a sample has at a path."""
    names = path.split(".")
    values = (
        each for found in sample(collection, path) for each in values_at(found.to_dict(), names)
    )
    return [each for each in values if each is not None]
