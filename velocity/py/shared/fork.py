"""What a fork of the owner gets: the same handles, served by its parent from then on.

The program holds the objects, so they stay and their class changes. That happens when the fork is
detected, at the latest in the first call. That call, and methods that were bound before the fork,
are forwarded.
"""

from __future__ import annotations

import functools
import gc
import weakref
from collections.abc import Callable, Iterator
from operator import attrgetter
from types import FunctionType
from typing import Any

from velocity._core.engine import after_fork, detect_fork
from velocity.py.api.database import VelocityDB
from velocity.py.api.tracing import trace
from velocity.py.client.collection import RemoteCollection
from velocity.py.config.settings import Config
from velocity.py.embedded.collection import Collection
from velocity.py.shared.guest import SharedDatabase, SharedPool, anchored

_SPECIAL = (
    "__arrow_c_stream__", "__contains__", "__delitem__", "__enter__", "__getitem__", "__iter__",
    "__len__", "__repr__", "__setitem__",
)  # fmt: skip

# By the engine's handle, which lives for as long as the database or one of its collections does.
_owners: weakref.WeakKeyDictionary[Any, tuple[weakref.ref[VelocityDB], Config, Config]] = (
    weakref.WeakKeyDictionary()
)


class OwnerDatabase(VelocityDB):
    """A handle in the process that owns the directory: calls are as fast as without sharing."""

    _kind: type[VelocityDB] = VelocityDB  # what it is to the program
    _leave: Callable[[], None]

    def close(self) -> None:
        super().close()
        self._leave()


def become(db: VelocityDB, kind: type[VelocityDB]) -> None:
    """Change a handle's class. A program's own subclass stays one."""
    own: type[VelocityDB] = getattr(db, "_kind", type(db))
    if own is VelocityDB:
        db.__class__ = kind
    else:
        db.__class__ = type(own.__name__, (own, kind), {"_kind": own})


def become_client(db: Any, kind: type[SharedDatabase], config: Config, pool: SharedPool) -> None:
    """Make a handle one that the owner serves."""
    SharedDatabase.__init__(db, config, pool)
    become(db, kind)  # not earlier: from here on other threads do not wait in detect_fork
    if config.tracing:
        trace(db)


def note_owner(db: VelocityDB) -> None:
    """Let forks of this process go on with the handle."""
    _owners[db._engine] = weakref.ref(db), db.config, anchored(db.config)


class InheritedDatabase(SharedDatabase):
    """A database handle of the parent, in a fork."""


class InheritedCollection(Collection):
    """A collection's handle of the parent, in a fork."""

    __slots__ = ()


def _remote(name: str) -> Any:
    """What the handle in its place has under this name."""
    if not callable(getattr(RemoteCollection, name)):
        return property(lambda self: getattr(self._moved, name))

    def call(self: Collection, /, *args: Any, **kwargs: Any) -> Any:
        return getattr(self._moved, name)(*args, **kwargs)

    return call


def _forwarded(name: str, own: Any, moved: Callable[[Any], Any]) -> Any:
    """A method or property for handles that may be in a fork by the time it is used. moved: given
    the handle, what takes its calls in a fork, or None."""
    if isinstance(own, property):

        def get(self: Any) -> Any:
            detect_fork()
            target = moved(self)
            return own.__get__(self) if target is None else getattr(target, name)

        return property(get, doc=own.__doc__)

    @functools.wraps(own)
    def call(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        detect_fork()
        if (target := moved(self)) is None:
            return own(self, *args, **kwargs)
        return getattr(target, name)(*args, **kwargs)

    return call


def _as_client(db: VelocityDB) -> Any:
    """The methods of SharedDatabase, without those of a program's subclass: they have run."""
    return super(InheritedDatabase, db) if isinstance(db, InheritedDatabase) else None


def _public(kind: type) -> Iterator[tuple[str, Any]]:
    for name in dir(kind):
        if name in _SPECIAL or not name.startswith("_"):
            yield name, getattr(kind, name)


for _name, _own in list(_public(Collection)):
    setattr(InheritedCollection, _name, _remote(_name))
    # The core's methods detect a fork themselves, and `add` calls one of them.
    if isinstance(_own, (FunctionType, property)) and _name != "add":
        setattr(Collection, _name, _forwarded(_name, _own, attrgetter("_moved")))
for _name, _own in list(_public(OwnerDatabase)):
    if isinstance(_own, (FunctionType, property)):
        setattr(OwnerDatabase, _name, _forwarded(_name, _own, _as_client))


@after_fork
def _become_clients() -> None:
    for engine, (held, config, absolute) in list(_owners.items()):
        if engine.closed:
            continue
        db: Any = held()
        if db is None:  # the program has kept collections alone
            db = object.__new__(VelocityDB)
            handles = [each for each in gc.get_referrers(engine) if isinstance(each, Collection)]
        else:
            handles = list(db._handles.values())
        become_client(db, InheritedDatabase, config, SharedPool(absolute))
        for handle in handles:
            handle._moved = db._collection_type(db, handle.name, handle._number)
            handle.__class__ = InheritedCollection
    _owners.clear()
