"""Snapshots of an embedded database, and the handles that read them.

An *explicit* snapshot is that of `VelocityDB.snapshot`. An *implicit* one gives the several reads
of one call or cursor a single state. The core isolates a single query by itself.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from typing import TYPE_CHECKING, Any, NoReturn

from velocity._core.engine import EngineSnapshot
from velocity._core.errors import NotFoundError, QueryError, ReadOnlyError
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Access, Target, method_names
from velocity.py.api.writes.attempts import Attempts
from velocity.py.embedded.collection import EmbeddedCollection

if TYPE_CHECKING:
    from velocity.py.embedded.backend import EmbeddedBackend
    from velocity.py.embedded.planner.index_use import UsableIndex


class _View(EmbeddedCollection):
    """A handle whose reads see a snapshot. Cached objects refer only to its live handle."""

    __slots__ = ()
    _live: EmbeddedCollection

    def _one_state(
        self, others: Iterable[str] = (), idles: bool = False
    ) -> AbstractContextManager[Collection]:
        return nullcontext(self)

    def _estimated_count(self) -> int:
        return self._size

    def _current_indexes(self) -> tuple[int, list[UsableIndex]]:
        return self._present()._current_indexes()

    def _present(self) -> EmbeddedCollection:
        """Return a live handle of the collection."""
        return self._live


class SnapshotCollection(_View):
    """A collection of an explicit snapshot."""

    __slots__ = ()
    _snapshot: EmbeddedSnapshot

    def _present(self) -> EmbeddedCollection:
        return self._snapshot.live_handle(self.name) if self._live._stale else self._live

    def _sibling(self, name: str) -> Collection:
        return self._snapshot.collection(name)

    def _check_writable(self) -> None:
        reject_write()

    def _check_output(self, name: str) -> None:
        reject_write()

    def search(self, *args: Any, **kwargs: Any) -> NoReturn:
        raise needs_live_data("search")

    def watch(self, *args: Any, **kwargs: Any) -> NoReturn:
        raise needs_live_data("watch")


def reject_write(*args: Any, **kwargs: Any) -> NoReturn:
    raise ReadOnlyError("cannot write: a snapshot is read-only", remedy="Write to db[name]")


def needs_live_data(call: str) -> QueryError:
    return QueryError(f"a snapshot does not support {call}", remedy="Call it on db[name]")


for _name in method_names(target=Target.COLLECTION, access=Access.WRITE, internal=False):
    setattr(SnapshotCollection, _name, reject_write)


class EmbeddedSnapshot(EngineSnapshot):
    """An explicit snapshot of all collections of an engine."""

    __slots__ = ("backend",)
    backend: EmbeddedBackend

    def collection(self, name: str) -> SnapshotCollection:
        return self._handle(SnapshotCollection, self.live_handle(name))

    def live_handle(self, name: str) -> EmbeddedCollection:
        """Return a handle of the collection that had this name, preferably one that has plans."""
        number, _ = self._locate(name)
        live = self.backend.handles.get(number)
        if live is not None and not live._stale:
            return live
        attempts = Attempts("the lookup", cause="concurrent renames of the collection")
        while attempts.begin():
            with suppress(NotFoundError):
                live = self.backend.local_collection(self._locate(name)[1])
                if live._number == number:
                    return live


class _ImplicitView(_View):
    """A collection of an implicit snapshot. As a context manager, it closes the snapshot."""

    __slots__ = ("_foreign", "_others")
    _others: dict[str, Collection]
    _foreign: ExitStack | None  # the states of the others that are in another engine

    def __enter__(self) -> Collection:
        return self

    def __exit__(self, *exception: object) -> None:
        self._snapshot.close()
        if self._foreign is not None:
            self._foreign.close()

    def _sibling(self, name: str) -> Collection:
        if name not in self._others:
            raise NotFoundError(f"collection {name!r} does not exist")
        return self._others[name]


def one_state(live: EmbeddedCollection, names: Iterable[str], idles: bool) -> _ImplicitView:
    """Implement `Collection._one_state`."""
    others: dict[str, Collection] = {}
    own: dict[str, EmbeddedCollection] = {}  # those in this engine
    for name in names:
        try:
            others[name] = other = live._sibling(name)
        except NotFoundError:
            continue
        if isinstance(other, EmbeddedCollection) and other._engine.root is live._engine.root:
            own[name] = other
    if not idles:
        live._reap_some()
    snapshot = EngineSnapshot(live._engine, [live, *own.values()], idles)
    view = snapshot._handle(_ImplicitView, live)
    view._others, view._foreign = others, None
    for name, other in others.items():
        if name in own:
            others[name] = snapshot._handle(_ImplicitView, own[name])
        else:
            view._foreign = view._foreign or ExitStack()
            others[name] = view._foreign.enter_context(other._one_state((), idles))
    return view
