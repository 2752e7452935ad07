"""Finds the distinct values of a field without decoding each document."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import AFTER, DeclinedError, Evaluator, Index, IndexGone
from velocity._core.errors import NotFoundError
from velocity._core.limits import check
from velocity.py.language.expressions.values import MISSING, Fields, value_at
from velocity.py.language.id_field import ID
from velocity.py.language.native.program import Op, Program, UnsupportedError, encoded_path

if TYPE_CHECKING:
    from velocity.py.embedded.queries import EmbeddedQueries

_SKIP_COST = 256  # skipping to the next value of an index costs as much as scanning these documents
_SKIPS_MIN = 4  # values that are tried, however few entries they have


def distinct_values(
    collection: EmbeddedQueries, path: str, filter: Mapping[str, Any]
) -> list[Fields] | None:
    """Group the matches by a path. Return None if they must be read one by one."""
    if not filter:
        for each in collection._current_indexes()[1]:
            if each.fields[0] == (path, 1) and each.where is None and type(each.index) is Index:
                if (groups := _skipped(collection, each.index, path.split("."))) is not None:
                    return groups
                break
    return _scanned(collection, path, filter) if collection._prefers_scan(filter) else None


def _skipped(collection: EmbeddedQueries, index: Index, parts: list[str]) -> list[Fields] | None:
    """Read one document for each leading value of an index (a skip scan). Return None if the index
    has lists or many values.
    """
    groups: list[Fields] = []
    low = b""
    try:
        state = index.multikey_fields
        while not state & 1:
            extra = len(groups) - _SKIPS_MIN
            if extra > 0 and extra * _SKIP_COST > index.count_range(b"", low):
                break
            check()
            found = collection._first_from(index, state, low)
            if found is None:
                return groups
            value = value_at(found.get(parts[0]), parts, 1)
            value = None if value is MISSING else value
            groups.append({ID: value})
            low = index.key([value]) + AFTER
    except IndexGone, NotFoundError:  # the index was dropped, or has got a list
        pass
    return None


def _scanned(
    collection: EmbeddedQueries, path: str, filter: Mapping[str, Any]
) -> list[Fields] | None:
    """Return None if that needs Python, as when the path crosses a list."""

    def give_up(_documents: list[Document]) -> None:
        raise DeclinedError

    program = Program()
    try:
        code = program.code([program.add(Op.LOAD, first=True, data=encoded_path([path]))])
        evaluator = Evaluator(collection, code, [], [])
        evaluator.group(True, [], b"")
        evaluator.scan(collection._filter(filter) if filter else None, give_up)
        return evaluator.groups()
    except DeclinedError, UnsupportedError:
        return None
