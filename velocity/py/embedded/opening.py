"""Opens directories. Opening one again in the same process returns another handle of its engine.

A directory is identified by device and inode, not by its path. The engine closes with its last
handle, even if that handle is garbage collected instead of closed. Read-only handles share a
separate engine, so they never hold the directory's lock.
"""

from __future__ import annotations

import errno
import os
import threading
import time
import weakref
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from velocity._core.engine import (
    CollectionBase,
    Engine,
    after_fork,
    detect_fork,
    make_directory,
    set_local_owner,
    set_memory_limit,
)
from velocity._core.errors import (
    HANDLES_KEEP_OPEN,
    ConfigError,
    DatabaseClosedError,
    DatabaseLockedError,
    NotFoundError,
    ReadOnlyError,
    StorageError,
)
from velocity._core.interrupts import reraise_interrupt
from velocity._core.loggers import logger
from velocity.py.api.writes.attempts import Attempts
from velocity.py.config.settings import Config
from velocity.py.config.values import shown
from velocity.py.embedded.copies import drop_copies
from velocity.py.embedded.evolve import make_ready
from velocity.py.embedded.indexes import build_all
from velocity.py.monitoring.call_stats import SLOW_KEPT
from velocity.py.platform.cgroup import limited_groups, memory_limit
from velocity.py.runtime.shutdown import close_at_exit
from velocity.py.runtime.threads import native_lock

if TYPE_CHECKING:
    from velocity.py.embedded.search.index import SearchIndex


SLOW_OPEN = 5.0  # seconds; a slower open is logged
LOCK_RETRY_INTERVAL = 0.05  # seconds between two attempts to open a locked directory
# Settings that may differ between the handles of one engine.
PER_HANDLE = {
    "data_dir", "create", "default", "lock_timeout", "read_only", "slow_query", "timeout",
    "tracing",
}  # fmt: skip


class OtherSettingsError(ConfigError, DatabaseLockedError):
    """The directory is open in this process with other settings.

    It is also a DatabaseLockedError, for programs that catch that to detect an open directory.
    """


class _Directory:
    """One directory, and the engines that have it open in this process."""

    def __init__(self) -> None:
        self.lock = threading.RLock()  # held to open and to close; a signal handler may do both
        self.opening = False  # the holder of the lock is opening it
        self.engine: weakref.ref[OpenEngine] | None = None  # the owner
        self.reader: weakref.ref[OpenEngine] | None = None  # the read-only engine


class Handle(Engine):
    """A handle of an open engine. A database and each of its collections refer to it."""

    __slots__ = ("__weakref__",)


class OpenEngine(Engine):
    """An engine, and the state that its handles share."""

    __slots__ = (
        "__weakref__",
        "changes_indexed",
        "config",
        "data_dir",
        "owner_pid",
        "entry",
        "searches",
        "searches_lock",
        "slow",
    )

    changes_indexed: int  # the catalog version that a read-only engine's indexes reflect
    config: Config
    data_dir: str | None  # absolute; None if no files are written
    owner_pid: int
    entry: _Directory
    searches: dict[int, SearchIndex]  # by collection number
    searches_lock: Any  # an RLock
    slow: deque[dict[str, Any]]  # slow queries, newest first


_directories: weakref.WeakValueDictionary[tuple[int, int], _Directory] = (
    weakref.WeakValueDictionary()
)
_directories_lock = native_lock()
after_fork(_directories.clear)  # a forked child owns no directory


def open_handle(config: Config) -> Engine:
    """Return a handle of the engine for `config`, opening the engine if necessary."""
    detect_fork()
    if config.data_dir is None:
        return Handle(of=_open_engine(config, _Directory()))
    with suppress(OtherSettingsError):
        return _directory_handle(config)
    import gc

    gc.collect()  # the other handles may be in reference cycles that the program has dropped
    return _directory_handle(config)


def _directory_handle(config: Config) -> Engine:
    attempts = Attempts("open", cause="replacements of the data directory")
    while attempts.begin():
        entry = _directory_of(config)
        with entry.lock:
            if config.read_only:
                return _read_only_handle(config, entry)
            handle = _another_handle(entry.engine, config)
            if handle is not None:
                return handle
            _check_not_opening(config, entry)
            entry.opening = True
            try:
                engine = _open_waiting(config, entry)
            finally:
                entry.opening = False
            if _directory_of(config) is entry:  # the directory was not replaced in the meantime
                entry.engine = weakref.ref(engine)
                if reader := entry.reader and entry.reader():
                    set_local_owner(reader, engine)
                return Handle(of=engine)
            engine.close()


def _read_only_handle(config: Config, entry: _Directory) -> Engine:
    """Return a handle of the directory's read-only engine.

    If the owner is in this process, that engine has the owner's settings and sees its writes
    immediately.
    """
    owner = entry.engine and entry.engine()
    if owner and not owner.closed:
        import copy

        _check_same_settings(owner.config, config)
        config, path = copy.copy(owner.config), config.data_dir
        vars(config).update(data_dir=path, read_only=True)
    else:
        owner = None
    handle = _another_handle(entry.reader, config, check=not owner)
    if handle is not None:
        return handle
    reader = _open_engine(config, entry)
    entry.reader = weakref.ref(reader)
    if owner:
        set_local_owner(reader, owner)
    return Handle(of=reader, read_only=True)


def _check_not_opening(config: Config, entry: _Directory) -> None:
    """Raise DatabaseLockedError in a signal handler that interrupts the opening of this directory.

    That open cannot finish before the handler returns.
    """
    if entry.opening:
        raise DatabaseLockedError(
            f"{config.data_dir}: a signal handler cannot open the database while the interrupted "
            "code is opening it. Use that code's handle after the handler returns",
            os.getpid(),
        )


def _close_search_indexes(engine: Any) -> None:
    """Close the full-text indexes of an engine, before it closes."""
    with engine.searches_lock:
        for index in engine.searches.values():
            index.close()
        engine.searches.clear()


def close_handle(handle: Engine) -> None:
    """Close a handle. Closing the last one also closes the engine."""
    engine: Any = handle.root
    if engine.owner_pid != os.getpid():
        handle.close()  # a forked child only drops its reference
        return
    with engine.entry.lock:
        if engine.handles == 1 and not handle.closed:
            _close_search_indexes(engine)
        handle.close()


def _directory_of(config: Config) -> _Directory:
    """Return the entry for a directory. The directory is created unless `create` is off."""
    path = os.path.abspath(str(config.data_dir))
    _check_dangling_link(path)
    if config.create and not config.read_only:
        make_directory(path)
    try:
        found = os.stat(path)
    except FileNotFoundError:
        raise NotFoundError(f"{path}: no database found", code="database_not_found") from None
    except OSError as error:
        reraise_interrupt(error)
        raise StorageError(error.errno, f"cannot open {path}: {error.strerror}") from None
    with _directories_lock:
        return _directories.setdefault((found.st_dev, found.st_ino), _Directory())


def _check_dangling_link(path: str) -> None:
    """Raise StorageError for a dangling symbolic link, which suggests an unmounted volume."""
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    if os.path.islink(path) and not os.path.exists(path):
        raise StorageError(
            errno.ENOENT,
            f"{path} is a symbolic link to {os.readlink(path)}, which does not exist. Check that "
            "its volume is mounted",
        )


def _another_handle(
    opened: weakref.ref[OpenEngine] | None, config: Config, check: bool = True
) -> Engine | None:
    """Return another handle of an open engine, or None. `check` compares the settings."""
    engine = opened and opened()
    if not engine:
        return None
    try:
        handle = Handle(of=engine, read_only=config.read_only)
    except DatabaseClosedError:
        engine.close()  # its last handle was just collected: wait until it has closed
        return None
    if check:
        _check_same_settings(engine.config, config)
    return handle


def _check_same_settings(current: Config, requested: Config) -> None:
    """Raise OtherSettingsError if the settings differ.

    A read-only handle inherits those that it leaves at their defaults.
    """
    from velocity.py.config.comparison import differences, passed  # not on every start

    names = [name for name in Config.__annotations__ if name not in PER_HANDLE]
    if requested.read_only:
        names = passed(requested, names)
    if other := differences(current, requested, names):
        raise OtherSettingsError(
            f"{requested.data_dir} is already open in this process with {other}. Use "
            f"the same settings, or close the other handles. {HANDLES_KEEP_OPEN}. If a notebook's "
            "output history still refers to one, run %reset out or restart the kernel",
            os.getpid(),
        )


def _open_waiting(config: Config, entry: _Directory) -> OpenEngine:
    """Open the engine, waiting up to `lock_timeout` while another process holds the lock."""
    end = time.monotonic() + config.lock_timeout
    while True:
        try:
            return _open_engine(config, entry)
        except DatabaseLockedError:
            left = end - time.monotonic()
            if left <= 0:
                raise
        time.sleep(min(left, LOCK_RETRY_INTERVAL))


def _open_engine(config: Config, entry: _Directory) -> OpenEngine:
    started = time.monotonic()
    set_memory_limit(memory_limit(), limited_groups())
    engine = OpenEngine(**config._engine_settings())
    engine.config, engine.entry, engine.owner_pid = config, entry, os.getpid()
    keeps_files = config.data_dir and not config.read_only
    engine.data_dir = os.path.abspath(str(config.data_dir)) if keeps_files else None
    engine.searches, engine.searches_lock = {}, native_lock()
    engine.slow, engine.changes_indexed = deque(maxlen=SLOW_KEPT), 0
    try:
        build_all(engine)
        with suppress(ReadOnlyError, StorageError):  # those of a replica follow its log
            drop_copies(engine)
        for name in engine.list_collections():  # complete work that a crash interrupted
            make_ready(CollectionBase(engine, name))
        if config.read_only:
            from velocity.py.embedded.follower import refresh, start_following

            refresh(engine)  # the owner may have changed the catalog meanwhile
    except BaseException:
        engine.close()
        raise
    close_at_exit(engine, start_following(engine) if config.read_only else None)
    seconds = time.monotonic() - started
    if seconds >= SLOW_OPEN:
        from velocity._core.plurals import counted

        counters = engine.stats()
        logger.warning(
            "%s: opening took %.1f seconds (%s, %s in %s)",
            config.data_dir or "memory",
            seconds,
            counted(counters["documents"], "documents"),
            shown(counters["disk_usage"]),
            counted(counters["segments"], "log segments"),
        )
    return engine
