"""Inline handles: second handles of embedded collections, whose calls never wait.

They run the ordinary methods. Where the core would wait for a lock or the disk, or the work has no
small bound, they raise WouldBlock instead, before any effect. The call is then made in a thread.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NoReturn

from velocity._core.document import Document
from velocity._core.engine import WouldBlock
from velocity._core.errors import DuplicateKeyError
from velocity.py.api.backend import Backend, Op
from velocity.py.api.methods import METHODS
from velocity.py.api.writes.filtered_writes import as_written
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.language.arguments import has_operators
from velocity.py.runtime.runner import Runner


def _decline(*args: Any, **kwargs: Any) -> NoReturn:
    raise WouldBlock


class _InlineBackend:
    """The part of a backend that an inline handle may use."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self.default = None if backend.default is None else self._convert

    def _convert(self, value: Any) -> Any:
        """The program's `default`. It must not consume an iterator that a retry would need."""
        if isinstance(value, Iterator):
            raise WouldBlock
        assert self._backend.default is not None
        return self._backend.default(value)

    def apply(self, ops: Iterable[Op]) -> list[int]:
        return self._backend.apply(ops)  # the core does not wait for an inline handle's operations

    find = read = scan = validate = lock_collections = _decline


class InlineCollection(EmbeddedCollection):
    """An inline handle. It runs a query only by id, or with a cached plan."""

    __slots__ = ()

    _query = _insert_unless_found = _insert_and_return = _decline
    _successor = _decline  # in a forked child
    _apply_operators = _decline  # the core has declined the update, and Python's work has no bound

    def _claim(self, filter: Any, changes: Any, *args: Any, **kwargs: Any) -> Any:
        is_merge = isinstance(changes, Mapping) and not has_operators(changes)
        if not is_merge and self._edit_program(changes) is None:
            raise WouldBlock
        return super()._claim(filter, changes, *args, **kwargs)

    def _count(self, filter: Any) -> int:
        count: int | None = self._count_cached(filter, True)
        return _decline() if count is None else count

    def _report_slow(self, *args: Any) -> None:
        self._waiting._report_slow(*args)

    def setdefault(self, id: str, default: Any = None) -> Document:
        if (document := self.get(id)) is not None:
            return document
        fields = {} if default is None else default
        try:
            version = self.insert(id, fields)
        except DuplicateKeyError:
            raise WouldBlock from None
        # It is too late to decline, so the ordinary handle reads the document.
        return as_written(("insert", self._waiting, id, fields, None, None), version)


class InlineEventualCollection(InlineCollection):
    """The deletions and atomic calls of an eventual collection must go through its backend."""

    __slots__ = ()

    setdefault = _decline


for _method in METHODS.values():
    if _method.writes_documents and (_method.atomic or _method.removes):
        setattr(InlineEventualCollection, _method.name, _decline)


def inline_handle(collection: EmbeddedCollection) -> Any:
    is_eventual = type(collection)._intercepts is True
    kind = InlineEventualCollection if is_eventual else InlineCollection
    backend = _InlineBackend(collection._backend)
    handle: Any = collection._inline_handle(kind, backend.default)
    handle._backend = backend
    return handle


class InlineRunner(Runner):
    """The runner of an embedded collection."""

    def __init__(self, runner: Runner, collection: EmbeddedCollection) -> None:
        super().__init__(runner)
        self.inline = inline_handle(collection)
        self._collection = collection
        self._has_own_name = type(collection)._stale is EmbeddedCollection._stale  # not on a node

    async def is_current(self) -> bool:
        return self._has_own_name and not self._collection._stale
