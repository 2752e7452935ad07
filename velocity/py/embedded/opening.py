"""Opens directories. Opening one again in the same process gives another handle of its engine.

A directory is recognised by device and inode, not by its path. The engine closes with its last
handle, also if the program forgets that handle instead of closing it. Read-only handles share an
engine of their own, so they never hold the directory's lock.
"""

from __future__ import annotations

import copy
import errno
import logging
import os
import threading
import time
import weakref
from collections import deque
from dataclasses import fields
from typing import Any

from velocity._core.engine import Engine, after_fork, detect_fork, make_directory, set_local_owner
from velocity._core.errors import (
    ConfigError,
    DatabaseClosedError,
    DatabaseLockedError,
    NotFoundError,
    StorageError,
)
from velocity.py.config.settings import MEGABYTE, Config
from velocity.py.config.sizes import shown, warn_of_unit
from velocity.py.embedded.call_stats import SLOW_KEPT
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.evolve import make_ready
from velocity.py.embedded.follower import refresh, start_following
from velocity.py.embedded.indexes import build_all
from velocity.py.embedded.search.index import SearchIndex, close_indexes
from velocity.py.runtime.interrupts import reraise_interrupt
from velocity.py.runtime.shutdown import close_at_exit
from velocity.py.runtime.threads import native_lock

logger = logging.getLogger("velocity")

SLOW_OPEN = 5.0  # seconds that an operator is told of
LOCK_LOOKS = 0.05  # seconds between two looks at a directory that another process has open
# Settings that may differ from those of other handles.
OF_A_HANDLE = {
    "data_dir", "create", "default", "lock_timeout", "read_only", "slow_query", "timeout",
    "tracing",
}  # fmt: skip


class OtherSettingsError(ConfigError, DatabaseLockedError):
    """The directory is open in this process with other settings. Also a DatabaseLockedError, for
    programs that ask in this way whether it is open."""


class _Place:
    """One directory, and the engines that have it open here."""

    def __init__(self) -> None:
        self.lock = threading.RLock()  # held to open and to close; a signal handler may do both
        self.opening = False  # by the holder of the lock
        self.engine: weakref.ref[OpenEngine] | None = None  # that owns it
        self.reader: weakref.ref[OpenEngine] | None = None  # that follows the owner


class Handle(Engine):
    """A handle of an open engine. A database and each of its collections hold it."""

    __slots__ = ("__weakref__",)


class OpenEngine(Engine):
    """An engine, with what its handles share."""

    __slots__ = (
        "__weakref__",
        "changes_indexed",
        "config",
        "data_dir",
        "owner_pid",
        "place",
        "searches",
        "searches_lock",
        "slow",
    )

    changes_indexed: int  # the catalog_changes that a follower's indexes reflect
    config: Config
    data_dir: str | None  # absolute; None: no files are written
    owner_pid: int
    place: _Place
    searches: dict[int, SearchIndex]  # by the collections' numbers
    searches_lock: Any  # an RLock
    slow: deque[dict[str, Any]]  # queries, the newest first


_places: weakref.WeakValueDictionary[tuple[int, int], _Place] = weakref.WeakValueDictionary()
_places_lock = native_lock()
after_fork(_places.clear)  # a fork is not an owner


def open_handle(config: Config) -> Engine:
    """A handle of the engine that the settings ask for, opened unless it is open."""
    detect_fork()
    if config.data_dir is None:
        return Handle(of=_open_engine(config, _Place()))
    while True:
        place = _place_of(config)
        with place.lock:
            if config.read_only:
                return _read_only_handle(config, place)
            handle = _another_handle(place.engine, config)
            if handle is not None:
                return handle
            _refuse_inside(config, place)
            place.opening = True
            try:
                engine = _open_waiting(config, place)
            finally:
                place.opening = False
            if _place_of(config) is place:  # nobody has put another directory in its place
                place.engine = weakref.ref(engine)
                if reader := place.reader and place.reader():
                    set_local_owner(reader, engine)
                return Handle(of=engine)
            engine.close()


def _read_only_handle(config: Config, place: _Place) -> Engine:
    """A handle of the place's follower. Beside an owner in this process, that has the owner's
    settings, and sees its writes without delay."""
    owner = place.engine and place.engine()
    if owner and not owner.closed:
        _refuse_other_settings(owner.config, config)
        config, path = copy.copy(owner.config), config.data_dir
        vars(config).update(data_dir=path, read_only=True)
    else:
        owner = None
    handle = _another_handle(place.reader, config, check=not owner)
    if handle is not None:
        return handle
    reader = _open_engine(config, place)
    place.reader = weakref.ref(reader)
    if owner:
        set_local_owner(reader, owner)
    return Handle(of=reader, read_only=True)


def _refuse_inside(config: Config, place: _Place) -> None:
    """Raise DatabaseLockedError in a signal handler that interrupts an opening of the same
    directory: the opening cannot end before the handler does."""
    if place.opening:
        raise DatabaseLockedError(
            f"{config.data_dir}: a signal handler cannot open it, for the code that it interrupted "
            "is just opening it: use that handle, after the handler has returned",
            os.getpid(),
        )


def close_handle(handle: Engine) -> None:
    """Close a handle. The last one closes the engine, too."""
    engine: Any = handle.root
    if engine.owner_pid != os.getpid():
        handle.close()  # a fork only forgets
        return
    with engine.place.lock:
        if engine.handles == 1 and not handle.closed:
            close_indexes(engine)
        handle.close()


def _place_of(config: Config) -> _Place:
    """The place of a directory, which is made unless `create` is off."""
    path = os.path.abspath(str(config.data_dir))
    _refuse_lost_link(path)
    if config.create and not config.read_only:
        make_directory(path)
    try:
        found = os.stat(path)
    except FileNotFoundError:
        raise NotFoundError(f"{path}: there is no database") from None
    except OSError as error:
        reraise_interrupt(error)
        raise StorageError(error.errno, f"{path}: cannot be opened: {error.strerror}") from None
    with _places_lock:
        return _places.setdefault((found.st_dev, found.st_ino), _Place())


def _refuse_lost_link(path: str) -> None:
    """A link that leads nowhere is a volume that is not mounted, not a directory to be made."""
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    if os.path.islink(path) and not os.path.exists(path):
        raise StorageError(
            errno.ENOENT,
            f"{path}: is a link to {os.readlink(path)}, which is not there; is its volume mounted?",
        )


def _another_handle(
    opened: weakref.ref[OpenEngine] | None, config: Config, check: bool = True
) -> Engine | None:
    """Of an engine that has the place open; None: there is none. check: compare the settings."""
    engine = opened and opened()
    if not engine:
        return None
    try:
        handle = Handle(of=engine, read_only=config.read_only)
    except DatabaseClosedError:
        engine.close()  # its last handle was forgotten just now: wait until it is closed
        return None
    if check:
        _refuse_other_settings(engine.config, config)
    return handle


def _refuse_other_settings(held: Config, wanted: Config) -> None:
    """Raise OtherSettingsError for settings that differ. A handle that only reads takes those that
    are there, unless it names others."""
    usual = Config(wanted.data_dir) if wanted.read_only else None
    other = [
        f"{name}={getattr(held, name)!r}, not {getattr(wanted, name)!r}"
        for name in (field.name for field in fields(Config))
        if name not in OF_A_HANDLE
        and getattr(held, name) != getattr(wanted, name)
        and (usual is None or getattr(wanted, name) != getattr(usual, name))
    ]
    if other:
        raise OtherSettingsError(
            f"{wanted.data_dir}: is open in this process with {'; '.join(other)}: use the same "
            "settings, or close it first",
            os.getpid(),
        )


def _open_waiting(config: Config, place: _Place) -> OpenEngine:
    """Open; while another process has the directory, wait as long as the settings say."""
    end = time.monotonic() + config.lock_timeout
    while True:
        try:
            return _open_engine(config, place)
        except DatabaseLockedError:
            left = end - time.monotonic()
            if left <= 0:
                raise
        time.sleep(min(left, LOCK_LOOKS))


def _open_engine(config: Config, place: _Place) -> OpenEngine:
    warn_of_unit("cache_size", config.cache_size, "megabytes", config.cache_size * MEGABYTE)
    warn_of_unit("max_memory", config.max_memory or 0, "bytes", config.max_memory or 0)
    begun = time.monotonic()
    engine = OpenEngine(**config.engine_settings())
    engine.config, engine.place, engine.owner_pid = config, place, os.getpid()
    keeps_files = config.data_dir and not config.read_only
    engine.data_dir = os.path.abspath(str(config.data_dir)) if keeps_files else None
    engine.searches, engine.searches_lock = {}, native_lock()
    engine.slow, engine.changes_indexed = deque(maxlen=SLOW_KEPT), 0
    try:
        build_all(engine)
        for name in engine.list_collections():  # what a crash left to be done is done
            make_ready(Collection(engine, name))
        refresh(engine)  # the owner may have changed the catalog while a follower was opened
    except BaseException:
        engine.close()
        raise
    close_at_exit(engine)
    if config.read_only:
        start_following(engine)
    seconds = time.monotonic() - begun
    if seconds >= SLOW_OPEN:
        counters = engine.stats()
        logger.warning(
            "%s: took %.1f seconds to open: %d documents, %s in %d files",
            config.data_dir or "memory",
            seconds,
            counters["documents"],
            shown(counters["disk_usage"]),
            counters["segments"],
        )
    return engine
