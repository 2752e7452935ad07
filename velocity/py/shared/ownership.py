"""Ownership: how a client becomes the owner of its directory, itself or through a delegate."""

import contextlib
import os
import sys
import time
import weakref
from collections.abc import Callable, Iterator
from dataclasses import replace

from velocity._core.engine import after_fork, detect_fork
from velocity._core.errors import database_closed
from velocity._core.loggers import logger
from velocity.py.config.settings import Config
from velocity.py.runtime.shutdown import stop_at_exit
from velocity.py.runtime.threads import native_lock, no_op
from velocity.py.shared.delegate import POLL, CannotDelegate, Delegate
from velocity.py.shared.owner import Service, own, owned_directories
from velocity.py.shared.worker_commands import is_worker_command

_delegates = is_worker_command(sys.argv)  # a forked child inherits it
_in_process: weakref.WeakSet[Ownership] = weakref.WeakSet()  # those that have used a Service
_delegated: weakref.WeakKeyDictionary[Ownership, str] = weakref.WeakKeyDictionary()  # real paths
_starting: dict[str | None, object] = {}  # by directory: the call that is starting a delegate
_heirs: list[Callable[[list[int]], None]] = []  # at most one; see `share_delegates`
_lock = native_lock()
after_fork(_starting.clear)
after_fork(_delegated.clear)
after_fork(_heirs.clear)


def delegate_ownership() -> None:
    """Keep this process from owning shared directories, because its code may hold the GIL for long.

    Whenever this process or a fork of it would become the owner of a directory that it opens with
    `share=True`, it starts another process as the owner. Calls of other processes then never wait
    for its GIL. The owner exits when this process closes the database or exits.

    Call it before `open`. `velocity worker` and the workers of the integrations call it themselves.
    """
    global _delegates
    detect_fork()
    with _lock:
        if _delegates:
            return
        _delegates, owning = True, list(_in_process)
    for each in owning:
        each.leave_service()
    for directory in owned_directories():
        logger.warning(
            "%s: this worker already owns the directory, so a task that holds the GIL delays other "
            "processes. Call velocity.delegate_ownership() before opening it",
            directory,
        )


def delegates() -> bool:
    return _delegates


def share_delegates(send: Callable[[list[int]], None]) -> None:
    """Pass the descriptors of each new delegate to a supervisor, so that it survives a crash."""
    _heirs[:] = [send]


def leave_delegates() -> None:
    """Leave the delegates to the supervisor, whose other children may still use them."""
    with _lock:
        for each in _delegated:
            if each._delegate is not None:
                each._delegate.leave()


@contextlib.contextmanager
def without_delegate(directory: str) -> Iterator[None]:
    """Stop this process's delegate for a directory. Its threads start no other during the block."""
    detect_fork()
    real = os.path.realpath(directory)
    with _lock:
        holders = [each for each, path in _delegated.items() if path == real]
    try:
        _starting[directory] = object()
        for each in holders:
            each._stop()
        yield
    finally:
        _starting.pop(directory, None)


class Ownership:
    """One client's hold on a directory. It ends when it is closed or garbage collected."""

    def __init__(self) -> None:
        self._service: Service | None = None
        self._delegate: Delegate | None = None
        self._leave: Callable[[], object] = no_op
        self._stop: Callable[[], object] = no_op
        self._closed = False

    def acquire(self, config: Config, end: float) -> bool:
        """Become the owner. Return whether the directory may have a new owner, which is False if
        this client already was. Raises DatabaseLockedError if another process is.
        """
        if not _delegates:
            acquired = self.join_service(config)
            if _delegates:  # set by another thread in the meantime
                self.leave_service()
            return acquired
        try:
            return self._delegate_once(replace(config, timeout=max(end - time.monotonic(), 0)))
        except CannotDelegate as error:
            acquired = self.join_service(config)
            logger.warning(
                "%s: cannot start a process to own the directory: %s. This worker owns it, so a "
                "task that holds the GIL delays other processes",
                config.data_dir,
                error,
            )
            return acquired

    def join_service(self, config: Config) -> bool:
        """Like `acquire`, but always in this process."""
        service = own(config)
        with _lock:
            if service is not self._service and not self._closed:
                self._service, self._leave = service, service.leave_with(self)
                _in_process.add(self)
                return True
        service.leave()
        return False

    def leave_service(self) -> None:
        with _lock:
            self._service, leave = None, self._leave
        leave()

    def _delegate_once(self, config: Config) -> bool:
        """All threads notice a lost owner together. One starts a delegate, and the others wait."""
        directory, call = config.data_dir, object()
        try:
            if (first := _starting.setdefault(directory, call)) is call:
                return self._start_delegate(config)
        finally:
            if _starting.get(directory) is call:
                _starting.pop(directory, None)
        end = time.monotonic() + config.timeout
        while _starting.get(directory) is first and time.monotonic() < end:
            time.sleep(POLL)
        return _starting.get(directory) is not first

    def _start_delegate(self, config: Config) -> bool:
        if self._closed:
            raise database_closed()
        if self._delegate is not None and not self._delegate.has_exited():
            return False
        self._stop()
        delegate, owns = Delegate(config, bool(_heirs)), False
        try:
            opened = delegate.wait_until_open()
            with _lock:
                if owns := opened and not self._closed:
                    stop = weakref.finalize(self, delegate.stop)
                    stop.atexit = False  # the program's exit handlers may still use the database
                    self._delegate, self._stop = delegate, stop
                    _delegated[self] = os.path.realpath(str(config.data_dir))
                    stop_at_exit(self)
            if owns and _heirs:
                _heirs[0](delegate.descriptors())
        finally:
            if not owns:
                delegate.stop()
        return True

    def close(self) -> None:
        with _lock:
            self._closed = True
        self.leave_service()
        self._stop()
