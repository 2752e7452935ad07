"""Snapshot: several reads of one committed state of a database."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, overload

if TYPE_CHECKING:
    from velocity.py.api.backend import BackendSnapshot
    from velocity.py.api.collection import Collection
    from velocity.py.api.database import VelocityDB
    from velocity.py.api.typed.collection import TypedCollection


class Snapshot:
    """A read-only view of a database at one moment, as returned by `VelocityDB.snapshot`.

    `snapshot["users"]` returns a `Collection`, `"users" in snapshot` tests whether it existed, and
    iteration yields the names of all collections. These handles have every read except `search`
    and `watch`. Their writes raise `ReadOnlyError`.

    The database keeps the old version of each changed document until the snapshot is closed, so
    use it in a `with` block. If writers need that space, the snapshot is revoked, and its reads
    raise `HistoryLostError`. Threads may share a snapshot.
    """

    __slots__ = ("__weakref__", "_db", "_handles", "_source")

    def __init__(self, db: VelocityDB, source: BackendSnapshot) -> None:
        self._db, self._source = db, source
        self._handles: dict[str, Collection] = {}

    def __enter__(self) -> Snapshot:
        return self

    def __exit__(self, *exception: object) -> None:
        self._source.close()

    def __repr__(self) -> str:
        return f"<velocity.Snapshot, {'closed' if self.closed else 'open'}>"

    def __reduce__(self) -> Any:
        raise TypeError(
            "a snapshot belongs to the process that opened it and cannot be pickled or copied. "
            "Send the results of its reads instead"
        )

    def __getitem__(self, name: str) -> Collection:
        handle = self._handles.get(name) if isinstance(name, str) else None
        if handle is None or self._source.closed:  # in which case the lookup raises
            handle = self._handles[name] = self._db._traced(self._source.collection(name))
            known, live = handle._findings, self._db._handles.get(name)
            known.may_be_strict |= live is None or live._findings.may_be_strict
            known.converting.update(() if live is None else live._findings.converting)
        return handle

    def __contains__(self, name: object) -> bool:
        return name in self.list_collections()

    def __iter__(self) -> Iterator[str]:
        return iter(self.list_collections())

    @property
    def closed(self) -> bool:
        """Whether the snapshot or its database has been closed."""
        return self._source.closed

    def close(self) -> None:
        """Release the snapshot. Calling it again does nothing.

        Later reads raise `DatabaseClosedError`. Documents that have been read stay valid.
        """
        self._source.close()

    @overload
    def collection(self, name: str, type: None = None) -> Collection: ...
    @overload
    def collection[T](
        self,
        name: str,
        type: type[T],
        *,
        id_field: str | None = None,
        version_field: str | None = None,
        revision_field: str | None = None,
    ) -> TypedCollection[T]: ...
    def collection(
        self,
        name: str,
        type: Any = None,
        *,
        id_field: str | None = None,
        version_field: str | None = None,
        revision_field: str | None = None,
    ) -> Any:
        """Return a collection as it was when the snapshot was opened.

        Args:
            name: The name that the collection had.
            type: The class to use for the documents, as for `VelocityDB.collection`.
            id_field: The class's id field.
            version_field: The class's version field.
            revision_field: The class's revision field.

        Returns:
            A `Collection`, or a `TypedCollection` if `type` is given.

        Raises:
            NotFoundError: The collection did not exist.
            ConsistencyError: It is a local or eventual collection of a cluster.
        """
        return self._db._typing(type, id_field, version_field, revision_field)(self[name])

    def list_collections(self) -> list[str]:
        """Return the names of the collections in the snapshot, sorted."""
        return self._source.list_collections()
