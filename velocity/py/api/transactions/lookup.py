"""Finds the matches of a filter in a DocumentTable, without testing each of its documents.

A query uses an index on the paths that it compares for equality, followed by the path of one range
or by its sort. Each branch of an $or has its own. The candidates are then tested, except for a
count that the index decides.
"""

import heapq
import math
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from functools import cached_property
from itertools import islice, product, starmap
from typing import Any, NamedTuple

from velocity._core.document import KEY_CLASSES, Document, order_key
from velocity._core.engine import DocumentTable, SortedKeys, TableIndex
from velocity._core.limits import checked
from velocity.py.language.arguments import Sort
from velocity.py.language.conditions import Conditions, Limits, conditions_of, has_position
from velocity.py.language.expressions.sort import sort_key
from velocity.py.language.expressions.values import MISSING, leaves
from velocity.py.language.id_field import ID
from velocity.py.values.sorting import in_order

FEW = 16  # documents that are tested or sorted instead of using an index
COMBINATIONS_MAX = 1024  # of the values at several paths, in a filter or in a document
POSITION_BYTES = 5  # at the end of an entry
AFTER = b"\xfe"  # sorts after all that can follow the key of a value in an entry


def new_table(documents: Iterable[tuple[str, Document | None]] = ()) -> DocumentTable:
    return DocumentTable(documents, _keys_of)


def with_id(document: Document) -> dict[str, Any]:
    """Return the fields that a filter or a sort sees, whatever a caller did to `fields`."""
    fields = document.to_dict()
    fields[ID] = document.id
    return fields


class Lookup:
    """A valid filter, for use on any number of tables.

    Args:
        test: Returns whether a document matches the filter.
        uses_indexes: False if the tables have too few queries to repay building an index.
    """

    def __init__(
        self, filter: Mapping[str, Any], test: Callable[[Document], bool], uses_indexes: bool = True
    ) -> None:
        self._filter, self._test, self._uses_indexes = filter, test, uses_indexes

    def find(
        self,
        table: DocumentTable,
        order: Sort = (),
        limit: int | None = None,
        hidden: Container[str] = (),
    ) -> list[Document]:
        """Return the first matches whose ids are not hidden. Ties are in the table's order, except
        that a limit without a sort takes the start of a large range."""
        if limit is not None and limit >= len(table):
            limit = len(table)
        found: Iterable[Document]
        if self._indexes(table):
            walks = [walk for each in self._branches for walk in each.walks(table, order, limit)]
            entries = walks[0] if len(walks) == 1 else heapq.merge(*walks)
            found = filter(self._test, _distinct(map(table.document_of, checked(entries))))
        else:
            found = filter(
                self._test, (each for each in checked(table.values()) if each is not None)
            )
            if order:
                found = in_order(found, lambda each: sort_key(with_id(each), order))
        return list(islice((each for each in found if each.id not in hidden), limit))

    def may_match(self, table: DocumentTable) -> bool:
        """Return False if the table has no candidate. Repeated, it is much faster than `find`."""
        return not self._uses_indexes or any(each.may_match(table) for each in self._branches)

    def count(self, table: DocumentTable, assignments: int) -> int:
        """Return the number of matches after this many assignments to the table."""
        total = None
        if self._indexes(table) and len(self._branches) == 1:
            total = self._branches[0].count(table)
        if total is None:
            total = len(self.find(table))
        ids, documents = table.undo_ids[assignments:], table.undo_documents[assignments:]
        for id, earlier in dict(zip(reversed(ids), reversed(documents))).items():
            total += self._matches(earlier) - self._matches(table[id])
        return total

    def _matches(self, document: Document | None) -> bool:
        return document is not None and self._test(document)

    def _indexes(self, table: DocumentTable) -> bool:
        return self._uses_indexes and len(table) > FEW

    @cached_property
    def _branches(self) -> list[_Branch]:
        conditions = conditions_of(self._filter)
        for branches in conditions.alternatives:
            if all(_usable(each) for each in branches):
                return [_Branch(conditions.with_branch(each)) for each in branches]
        return [_Branch(conditions)]


class _Span(NamedTuple):
    """The entries that continue a prefix with a key from `low` up to but excluding `high`."""

    entries: SortedKeys
    prefix: bytes
    low: bytes
    high: bytes

    def size(self) -> int:
        return self.entries.count(self.prefix + self.low, self.prefix + self.high)

    def walk(self) -> Iterator[bytes]:
        """Yield the entries without the prefix."""
        low, high = self.prefix + self.low, self.prefix + self.high
        while (entry := self.entries.first(low, high)) is not None:
            yield entry[len(self.prefix) :]
            low = entry + b"\0"


class _Branch:
    """The conditions that an index can serve, among those that must all hold."""

    def __init__(self, conditions: Conditions) -> None:
        self._paths = tuple(conditions.paths)
        exact = (each.exact for each in conditions.paths.values())
        self._is_exact = conditions.exact and not conditions.alternatives and all(exact)
        self._equal: dict[str, list[bytes]] = {}
        self._ranges: dict[str, Limits] = {}
        for path, limits in _usable(conditions).items():
            if limits.equal is None:
                self._ranges[path] = limits
                continue
            keys = sorted(set(map(order_key, limits.equal)))
            if not self._equal or not _are_too_many([*self._equal.values(), keys]):
                self._equal[path] = keys

    def walks(self, table: DocumentTable, order: Sort, limit: int | None) -> list[Iterable[bytes]]:
        """Return the candidates, as ascending sequences of a sort key and a position."""
        if not self._ranges:
            return [each.walk() for each in self._spans(table, None, order)[1]]
        spans = min((self._spans(table, path, ())[1] for path in self._ranges), key=_size)
        if limit is not None and (size := _size(spans)) > FEW:
            if not order:
                return [each.walk() for each in spans]
            ordered = self._spans(table, None, order)[1]
            if limit * _size(ordered) < size * size:  # the first matches come early in that order
                return [each.walk() for each in ordered]
        ends = {entry[-POSITION_BYTES:] for each in spans for entry in checked(each.walk())}
        if order:
            ends = {sort_key(with_id(table.document_of(end)), order) + end for end in checked(ends)}
        return [sorted(ends)]

    def may_match(self, table: DocumentTable) -> bool:
        paths, ranges = self._probes
        index = table.index(paths, ())
        if index.entries is None or (self._ranges and paths[-1] in index.list_paths):
            return True
        return any(starmap(index.entries.first, ranges))

    @cached_property
    def _probes(self) -> tuple[tuple[str, ...], tuple[tuple[bytes, bytes], ...]]:
        """The paths of an index, and the ranges of the candidates in it."""
        ranged = tuple(self._ranges)[:1]
        low, high = _bounds(self._ranges[ranged[0]], False, False) if ranged else (b"", AFTER)
        prefixes = map(b"".join, product(*self._equal.values()))
        return (*self._equal, *ranged), tuple((each + low, each + high) for each in prefixes)

    def count(self, table: DocumentTable) -> int | None:
        """Return the number of matches, or None unless each has exactly one entry."""
        if not self._is_exact:
            return None
        index, spans = self._spans(table, next(iter(self._ranges), None), ())
        for path in self._paths:
            if path not in index.paths:
                return None
            if path in index.list_paths and ("." in path or len(self._equal.get(path, ())) != 1):
                return None
        return _size(spans)

    def _spans(
        self, table: DocumentTable, ranged: str | None, order: Sort
    ) -> tuple[TableIndex, list[_Span]]:
        """Choose the index that ends with the path of a range, or else with the sort."""
        equal, last = tuple(self._equal), () if ranged is None else (ranged,)
        while (index := table.index(equal + last, order)).entries is None:
            equal = equal[:-1]  # a single path never has too many keys
        low, high = b"", AFTER
        if ranged is not None:
            low, high = _bounds(self._ranges[ranged], False, ranged in index.list_paths)
        elif order and order[0][0] in self._ranges and order[0][0] not in index.list_paths:
            low, high = _bounds(self._ranges[order[0][0]], order[0][1] < 0, False)
        prefixes = map(b"".join, product(*(self._equal[path] for path in equal)))
        return index, [_Span(index.entries, prefix, low, high) for prefix in prefixes]


def _usable(conditions: Conditions) -> dict[str, Limits]:
    return {
        path: limits
        for path, limits in conditions.paths.items()
        if limits.usable and not limits.all_types and not has_position(path)
    }


def _bounds(limits: Limits, descending: bool, has_lists: bool) -> tuple[bytes, bytes]:
    """Return the keys of a range, which includes only values that compare with its bounds."""
    low, high = b"", AFTER
    for bound, is_start in ((limits.low, not descending), (limits.high, descending)):
        if bound is None:
            continue
        key = order_key(bound.value)
        start, end = next(each for each in KEY_CLASSES if key < each[1])
        if descending:
            key = order_key(bound.value, True)
            start, end = bytes([256 - end[0]]), bytes([256 - start[0]])
        if is_start:
            start = key if bound.included else key + AFTER
        else:
            end = key + AFTER if bound.included else key
        low, high = max(low, start), min(high, end)
        if has_lists and not limits.together:  # another element may satisfy the other bound
            break
    return low, high


def _size(spans: list[_Span]) -> int:
    return sum(each.size() for each in spans)


def _distinct(documents: Iterable[Document]) -> Iterator[Document]:
    seen: set[str] = set()
    for document in documents:
        if document.id not in seen:
            seen.add(document.id)
            yield document


def _are_too_many(keys: list[list[bytes]]) -> bool:
    sizes = list(map(len, keys))
    return math.prod(sizes) > max([COMBINATIONS_MAX, *sizes])


def _keys_of(index: TableIndex, document: Document) -> list[bytes] | None:
    fields = with_id(document)
    paths = (*index.paths, *(path for path, _ in index.order))
    index.list_paths.update(path for path in paths if _has_list(fields, path))
    keys = [_keys_at(fields, path) for path in index.paths]
    if _are_too_many(keys):
        return None
    return list(map(b"".join, product(*keys, [sort_key(fields, index.order)])))


def _has_list(value: Any, path: str) -> bool:
    for name in path.split("."):
        if isinstance(value, dict):
            value = value.get(name)
    return isinstance(value, list)


def _keys_at(fields: dict[str, Any], path: str) -> list[bytes]:
    """Return the keys of the values that a condition on this path is compared with."""
    values: list[Any] = []
    for leaf in leaves(fields, path.split(".")):
        values += leaf if isinstance(leaf, list) else [None if leaf is MISSING else leaf]
    return sorted(set(map(order_key, values)))
