"""Claims that are prepared once and made many times."""

from collections.abc import Mapping
from typing import Any, Protocol

from velocity._core.document import Document
from velocity.py.api.collection import Collection
from velocity.py.api.writes.attempts import Attempts
from velocity.py.colonyos.storage.store import now


class Claim(Protocol):
    """The core's PreparedClaim, or a QueryClaim."""

    def take(self, values: tuple[Any, ...]) -> Any: ...


class QueryClaim:
    """PreparedClaim for a collection that is not in this process's engine. find_one_and_update is
    atomic there, so no two executors get the same process."""

    def __init__(
        self,
        collection: Collection,
        filter: dict[str, Any],
        sort: str | list[str] | None,
        constants: dict[str, Any],
        given: tuple[str, ...] = (),
        timed: tuple[str, ...] = (),
        listless: dict[str, Any] | None = None,
        only: Mapping[str, Any] | None = None,
    ) -> None:
        self._collection, self._filter, self._sort = collection, filter, sort
        self._constants, self._given, self._timed, self._only = constants, given, timed, only

    def take(self, values: tuple[Any, ...]) -> Document | bool | None:
        """Return the claimed document, None if none matches, or False if the first fails `only`."""
        update = {
            **self._constants,
            **dict(zip(self._given, values, strict=True)),
            **dict.fromkeys(self._timed, now()),
        }
        wanted = {**self._filter, **(self._only or {})}
        attempts = Attempts("the assignment")
        while attempts.begin():
            if self._only is not None:
                first = self._collection.find_one(self._filter, sort=self._sort)
                if first is None:
                    return None
                if any(first.get(name) != value for name, value in self._only.items()):
                    return False
            taken = self._collection.find_one_and_update(wanted, update, sort=self._sort)
            if taken is not None or self._only is None:
                return taken
