"""Keeps a query from missing or repeating a document whose index entry a concurrent write moves.

A query that may use an index reads a snapshot, which MongoDB keeps for only a few minutes. If it
expires on a collection below the level quorum, the whole call is repeated on current data. Its
queries then read the index of ids, in which no entry moves.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, TypeVar

from velocity._core.errors import UnavailableError
from velocity.py.language.id_field import ID
from velocity.py.mongodb.client.connection import StoredCollection
from velocity.py.mongodb.client.errors import RejectedError
from velocity.py.mongodb.reads.source import Source

T = TypeVar("T")

# The server's error codes: a snapshot is too old or unavailable, or precedes a migration. After
# the first batch, a router reports only that the cursor is gone.
_EXPIRED = {43, 239, 246, 250, 272}

_is_repeating: ContextVar[bool] = ContextVar("is_repeating", default=False)


class _ExpiredError(UnavailableError):
    """A snapshot has expired, and the query can do without one."""


def repeating(read: Callable[[], T]) -> T:
    """Call `read`, and call it again without snapshots if one of them expires."""
    try:
        return read()
    except _ExpiredError:
        pass
    token = _is_repeating.set(True)
    try:
        return read()
    finally:
        _is_repeating.reset(token)


@contextmanager
def reading(
    source: Source, paths: Iterable[str]
) -> Iterator[tuple[StoredCollection, dict[str, Any]]]:
    """Enclose a query that filters or sorts by `paths`. Yield its collection and its options."""
    if source.session is not None or source.definition.is_strong or set(paths) <= {ID}:
        yield source.documents, {}
    elif _is_repeating.get():
        yield source.documents, {"hint": "_id_"}
    else:
        try:
            yield source.connection.collection(source.definition.stored_name, "snapshot"), {}
        except (UnavailableError, RejectedError) as error:
            if getattr(error.__cause__, "code", None) not in _EXPIRED:
                raise
            raise _ExpiredError(str(error), "not-applied") from error
