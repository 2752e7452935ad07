"""Sampler: examines a few documents, to reject queries that would silently miss some.

Each handle has one sampler, which the typed handles of that collection share.
A check that passes is not repeated. The documents may change, so one that fails is repeated at each
use, and any other at its 2nd, 4th, 8th, ... use.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final, Literal

from velocity._core.engine import WouldBlock
from velocity._core.errors import QueryError
from velocity._core.usage import advisory
from velocity.py.language.arguments import ANY_ORDER

if TYPE_CHECKING:
    from velocity._core.document import Document
    from velocity.py.api.collection import Collection
    from velocity.py.schema.definition import Field

SAMPLE_MAX = 100  # documents
SAMPLE_TIMEOUT = 1.0  # seconds
CHECKS_MAX = 1024  # that a sampler remembers; it makes no further ones

# A function and its hashable arguments. It is called with the collection and these arguments.
Check = tuple[Any, ...]
# Its result: None if it passed, INCONCLUSIVE, an error to raise, or the field that converts
# an operand.
type Finding = Literal[False] | QueryError | Field | None
INCONCLUSIVE: Final = False


class Sampler:
    """The findings for one collection. Concurrent calls may make the same check twice.

    Attributes:
        passed: The checks that have passed. The core reads the operands among them.
        by_model: The state of the checks of typed handles.
        parts: The latest partial reads of typed handles, by id (typed/origins.py).
    """

    __slots__ = ("_findings", "_uses", "by_model", "parts", "passed")

    def __init__(self, passed: set[Check]) -> None:
        self.passed = passed
        self.by_model: dict[Any, Any] = {}
        self.parts: OrderedDict[str, Any] = OrderedDict()
        self._findings: dict[Check, Finding] = {}
        self._uses: dict[Check, int] = {}

    def review(
        self, collection: Collection, checks: Sequence[Check], may_wait: bool = True
    ) -> list[Finding]:
        """Make the checks that are due, and return the findings of all, or raise one.

        Unless it may wait, it raises WouldBlock instead of reading.
        """
        for check in filter(self._is_due, checks):
            if not may_wait:
                raise WouldBlock
            self._examine(collection, check)
        findings = [self._findings.get(check) for check in checks]
        for check, finding in zip(checks, findings):
            if isinstance(finding, QueryError):
                raise QueryError.from_error(finding)
            if finding is not None:
                self._uses[check] += 1
        return findings

    def _is_due(self, check: Check) -> bool:
        if check not in self._uses:
            return check not in self.passed and len(self._uses) < CHECKS_MAX
        if isinstance(self._findings.get(check), QueryError):
            return True
        return check not in self.passed and (self._uses[check] + 1).bit_count() == 1

    def _examine(self, collection: Collection, check: Check) -> None:
        examine: Callable[..., Finding] = check[0]
        finding: Finding = INCONCLUSIVE
        with advisory():
            finding = examine(collection, *check[1:])
        self._uses.setdefault(check, 0)
        self._findings[check] = finding
        if finding is None:
            self.passed.add(check)

    def expire(self) -> None:
        """Make all checks that have not passed due."""
        self._uses.update(dict.fromkeys(list(self._uses), 0))

    def forget(self) -> None:
        """Make all checks due."""
        self.passed.clear()
        self.expire()


def sampler_of(collection: Collection) -> Sampler:
    if not hasattr(collection, "_sampler"):
        collection._sampler = Sampler(collection._findings.passed)
    return collection._sampler


def sampling_level(collection: Collection) -> str | None:
    """A check must not need a quorum."""
    return "local" if collection._level else None


def sample(collection: Collection, path: str) -> list[Document]:
    """Return some documents, with only the field in which a path starts."""
    found = collection.find(
        ANY_ORDER,
        limit=SAMPLE_MAX,
        fields=[path.partition(".")[0]],
        consistency=sampling_level(collection),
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
