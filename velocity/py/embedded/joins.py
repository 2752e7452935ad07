"""Fills the hash tables of a program's joins (eval/join.h), within the memory of a stage."""

from __future__ import annotations

import sys
from operator import attrgetter, itemgetter
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import DeclinedError, Evaluator
from velocity.py.api.reads.aggregation import PipelineInput
from velocity.py.language.id_field import ID
from velocity.py.language.native.stages import NativeStages
from velocity.py.values.sorting import in_order

if TYPE_CHECKING:
    from velocity.py.embedded.queries import EmbeddedQueries

_LOOKUP_COST = 4  # finding the matches of a value costs as much as loading this many documents
_SCANS_MAX = 4  # lookups without an index; more cost as much as Python's table of ids

_CONTAINERS = frozenset({dict, list})
_id_of, _key_of = attrgetter("id"), itemgetter(ID)


class JoinTables:
    """Reads the other collections of a program.

    Like EqualityJoin, a single join uses an index until that has cost as much as loading all
    documents, and for good if those do not fit. Its table then has the matches of one batch.
    The methods raise DeclinedError or UnsupportedError if Python must run the stages.
    """

    def __init__(
        self,
        collection: EmbeddedQueries,
        input: PipelineInput,
        native: NativeStages,
        looks_up: bool,
    ) -> None:
        """`looks_up`: whether to start with the index. Requires a single join."""
        self._collection, self._database, self._native = collection, input.database, native
        self._looks_up = looks_up
        self._complete: Evaluator | None = None  # it has all documents
        self._is_too_large = False
        self._looked_up = self._scans = 0
        self._step = sys.maxsize  # local documents whose matches are expected to fit

    def load_all(self, evaluator: Evaluator) -> bool:
        """Give an evaluator all documents. Return False if they do not fit."""
        if evaluator is not self._complete and not self._is_too_large:
            self._complete, memory = None, int(self._database.workspace.memory)
            self._is_too_large = not all(
                evaluator.join(at, self._database.values(join.collection), join.exact, memory)
                for at, join in enumerate(self._native.joins)
            )
            self._complete = None if self._is_too_large else evaluator
        return not self._is_too_large

    def load(self, evaluator: Evaluator, documents: list[Document]) -> int:
        """Give an evaluator at least the matches of some leading documents. Return how many."""
        if self._looks_up and (count := self._load_matches(evaluator, documents)):
            return count
        self._looks_up = False
        if self.load_all(evaluator):
            return len(documents)
        if len(self._native.joins) == 1 and (count := self._load_matches(evaluator, documents)):
            return count
        raise DeclinedError

    def _load_matches(self, evaluator: Evaluator, documents: list[Document]) -> int:
        """Like `load`, by lookups. Return 0 if they are impossible, or loading all is cheaper."""
        database, (name, path, exact, _) = self._database, self._native.joins[0]
        other = database.existing(name)
        if other is None:
            evaluator.join(0, (), exact)
            return len(documents)
        count = min(len(documents), self._step)
        while count:
            values = self._values(documents[:count])
            self._looked_up += len(values)
            is_costly = self._looked_up * _LOOKUP_COST >= other._estimated_count()
            # $in could take an object for operators, and does not see the lists that a path builds.
            has_containers = not _CONTAINERS.isdisjoint(map(type, values))
            if has_containers or (is_costly and not self._is_too_large):
                break
            filter = {path: {"$in": values}}
            found: list[Document] | None = None
            if (few := other._find_short(filter, None, 0, None)) is not None:
                found = sorted(few, key=_id_of)
            elif not database.is_indexed(name, path) and not self._take_scan():
                break
            elif (many := database.find(name, filter)) is not None:
                found = in_order(many, _id_of)
            if found is not None:
                evaluator.join(0, found, exact)
                self._step = max(self._step, count + count // 4 + 1)
                return count
            count = self._step = count // 2
        return 0

    def _take_scan(self) -> bool:
        """Return whether the next lookup may scan the collection."""
        if not self._is_too_large:
            return False
        self._scans += 1
        return self._scans <= _SCANS_MAX

    def _values(self, documents: list[Document]) -> list[Any]:
        """Return the local values. Unless the join is exact, a list has its elements, or null."""
        native = self._native
        code = native.program.code_to(native.joins[0].probe)
        filters = native.filters() if native.conditions else ()
        probe = Evaluator(self._collection, code, filters, ())
        probe.group(True, [], b"")
        while documents:
            taken, added = probe.add(documents)
            if not added:
                raise DeclinedError
            documents = documents[taken:]
        values = list(map(_key_of, probe.groups()))
        if native.joins[0].exact or list not in map(type, values):
            return values
        return [v for each in values for v in ((each or [None]) if type(each) is list else [each])]
