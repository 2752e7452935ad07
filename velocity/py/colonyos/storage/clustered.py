"""The adapter's steps and claims where its collections are those of a cluster.

A claim is judged where all nodes have one order, their log, so that no two executors get the same
process.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity.py.cluster.spanning import SpanningTransaction
from velocity.py.colonyos.storage.store import Step, now
from velocity.py.embedded.collection import Collection


class ClusterStep(Step, SpanningTransaction):
    """A step over collections of several levels."""


class ClusterClaim:
    """As PreparedClaim of the core, whose arguments it takes."""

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
        """The claimed document; None: there is none; False: the first is not as `only` says."""
        update = {
            **self._constants,
            **dict(zip(self._given, values, strict=True)),
            **dict.fromkeys(self._timed, now()),
        }
        wanted = {**self._filter, **(self._only or {})}
        while True:
            if self._only is not None:
                first = self._collection.find_one(self._filter, self._sort)
                if first is None:
                    return None
                if any(first.get(name) != value for name, value in self._only.items()):
                    return False
            taken = self._collection.find_one_and_update(wanted, update, self._sort)
            if taken is not None or self._only is None:
                return taken
