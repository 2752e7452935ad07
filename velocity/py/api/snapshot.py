"""Snapshot: several reads of one committed state of a database."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from velocity.py.api.backend import BackendSnapshot
    from velocity.py.api.collection import Collection


class Snapshot:
    """A read-only view of a database at one moment, as returned by `VelocityDB.snapshot`."""

    def __init__(self, source: BackendSnapshot) -> None:
        self._source = source

    def __enter__(self) -> Snapshot:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __getitem__(self, name: str) -> Collection:
        return self.collection(name)

    @property
    def closed(self) -> bool:
        """Whether the snapshot has been closed."""
        return self._source.closed

    def close(self) -> None:
        """Release the snapshot. Calling it again does nothing."""
        self._source.close()

    def collection(self, name: str) -> Collection:
        """Return a collection as it was when the snapshot was opened."""
        return self._source.collection(name)

    def list_collections(self) -> list[str]:
        """Return the names that the collections had, sorted."""
        return self._source.list_collections()
