"""PinningCollection: gives a reading call a handle whose commands all read one state."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import cached_property
from typing import TYPE_CHECKING, Self, cast

from velocity._core.errors import NotFoundError
from velocity.py.api.collection import Collection
from velocity.py.external.handle import StorageCollection
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.reads.states import ReadState

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


class PinningCollection(StorageCollection):
    """The base of `AggregatingCollection`."""

    _backend: MongoBackend
    _state: ReadState | None = None  # None reads live data
    _is_unpinned = False  # whether its calls do without a state
    _is_tentative = False  # see `Source`

    @property
    def _source(self) -> Source:
        source = self._backend.source_of(self)
        if self._state is None and not self._is_tentative:
            return source
        return source._replace(state=self._state, is_tentative=self._is_tentative)

    def _current_source(self) -> Source:
        """Like `_source`, but reads the definition."""
        return self._backend.current_source(self)._replace(state=self._state)

    def _pinned(self) -> Self:
        """Return a handle with a state, whose first command selects the time."""
        if self._state is not None or self._is_unpinned:
            return self
        return self._in(ReadState(self._backend.definitions))

    def _unpinned(self) -> Self:
        handle = self._in(self._state)
        handle._is_unpinned = True
        return handle

    def _tentative(self) -> Self:
        handle = self._unpinned()
        handle._is_tentative = self._state is None
        return handle

    def _one_state(
        self, others: Iterable[str] = (), idles: bool = False
    ) -> AbstractContextManager[Collection]:
        pinned = self._pinned()  # a cluster time covers all collections
        if self._backend.connection.is_sharded:
            pinned._source.catch_up()
            for name in set(others) - {self.name}:
                with suppress(NotFoundError):
                    handle_of(pinned._sibling(name))._source.catch_up()
        return nullcontext(pinned)

    def _in(self, state: ReadState | None) -> Self:
        handle = object.__new__(type(self))
        vars(handle).update(vars(self), _state=state, _siblings=self._siblings)
        return handle

    @cached_property
    def _siblings(self) -> dict[str, PinningCollection]:
        return {}

    def _sibling(self, name: str) -> Collection:
        """As in `db[name]`, a name that has just been resolved needs no round trip."""
        known = self._siblings.pop(name, None)
        if known is None or not self._backend.definitions.is_leased(known._number, name):
            known = cast(PinningCollection, super()._sibling(name))
        self._siblings[name] = known
        return known if self._state is None else known._in(self._state)


def handle_of(collection: Collection) -> PinningCollection:
    return cast(PinningCollection, collection)
