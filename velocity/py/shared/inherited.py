"""What a fork of the owner gets: the same handles, served by its parent from then on.

The objects stay, for the program holds them, and become others: their class changes. Methods that
it bound before ask the handle's `_moved`.
"""

from __future__ import annotations

import functools
import gc
import os
import weakref
from collections.abc import Callable
from types import FunctionType
from typing import Any

from velocity.py.client.collection import RemoteCollection
from velocity.py.collection import Collection
from velocity.py.config import Config
from velocity.py.database import VelocityDB

_MAPPING = (
    "__contains__", "__delitem__", "__getitem__", "__iter__", "__len__", "__repr__", "__setitem__",
)  # fmt: skip

# By the engine's handle, which lives for as long as the database or one of its collections does.
_owners: weakref.WeakKeyDictionary[Any, tuple[weakref.ref[VelocityDB], Config]] = (
    weakref.WeakKeyDictionary()
)


def become(db: VelocityDB, kind: type[VelocityDB]) -> None:
    """Change a handle's class. A program's own subclass stays one."""
    own: type[VelocityDB] = getattr(db, "_kind", type(db))
    if own is VelocityDB:
        db.__class__ = kind
    else:
        db.__class__ = type(own.__name__, (own, kind), {"_kind": own})


def note_owner(db: VelocityDB) -> None:
    """Let forks of this process go on with the handle."""
    _owners[db._engine] = weakref.ref(db), db.config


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


def _following(method: Callable[..., Any]) -> Any:
    """The method, for handles that may be in a fork by the time it is called."""

    @functools.wraps(method)
    def call(self: Collection, /, *args: Any, **kwargs: Any) -> Any:
        if self._moved is None:
            return method(self, *args, **kwargs)
        return getattr(self._moved, method.__name__)(*args, **kwargs)

    return call


for _name in dir(Collection):
    if _name in _MAPPING or not _name.startswith("_"):
        setattr(InheritedCollection, _name, _remote(_name))
    _method = getattr(Collection, _name)
    # The core's methods look for themselves, and `add` calls one of them.
    if isinstance(_method, FunctionType) and _name[0] != "_" and _name != "add":
        setattr(Collection, _name, _following(_method))


def _after_fork() -> None:
    from velocity.py.shared.joining import SharedDatabase

    for engine, (held, config) in [each for each in _owners.items() if not each[0].closed]:
        db = held()
        if db is None:  # the program has kept collections alone
            db = object.__new__(SharedDatabase)
            handles = [each for each in gc.get_referrers(engine) if isinstance(each, Collection)]
        else:
            handles = list(db._handles.values())
            become(db, SharedDatabase)
            vars(db).clear()
        SharedDatabase.__init__(db, config)  # type: ignore[arg-type]
        for handle in handles:
            name, number = handle.name, handle._number
            handle._moved = RemoteCollection(db, name, number)  # type: ignore[arg-type]
            handle.__class__ = InheritedCollection
    _owners.clear()


os.register_at_fork(after_in_child=_after_fork)
