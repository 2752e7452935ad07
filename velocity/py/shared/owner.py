"""Service: serves a directory that this process owns to the processes that share it.

The directory's lock alone determines the owner.
"""

import contextlib
import os
import stat
import threading
import weakref
from collections.abc import Callable
from typing import Any

from velocity._core.engine import after_fork, detect_fork, recovered_sequence
from velocity._core.waiting import Wait
from velocity.py.api.database import VelocityDB
from velocity.py.api.writes.attempts import Attempts
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend, engine_of
from velocity.py.runtime.threads import BackgroundThread, native_lock
from velocity.py.server.welcome import instance_of
from velocity.py.shared.outcomes import create_marks
from velocity.py.wire.addresses import Address, address_of

SOCKET = "velocity.sock"
LEAVE_TIMEOUT = 1.0  # seconds that a finalizer waits for the directory to be released

_services: weakref.WeakKeyDictionary[Any, Service] = weakref.WeakKeyDictionary()  # by engine
_lock = native_lock()  # guards _services and their users; a finalizer may run at any time


def socket_of(directory: str) -> Address:
    """Return the address of a directory's owner."""
    return address_of(f"unix:{os.path.join(directory, SOCKET)}")


class Service:
    """The server of a directory. It runs for as long as this process uses the database."""

    def __init__(self, db: VelocityDB) -> None:
        from velocity.py.server.serving import Server  # imported lazily, for startup time

        self.pid = os.getpid()
        self.users = 0  # the service ends when this returns to 0
        self.ended = Wait()
        self._db = db  # the service's own handle
        directory = str(db.config.data_dir)
        marks = create_marks(directory, instance_of(db), recovered_sequence(engine_of(db)))
        _remove_inaccessible_socket(directory)
        self._server = Server(db, [socket_of(directory)], marks=marks)

    def leave_with(self, user: object) -> Callable[[], None]:
        """Leave when `user` is garbage collected. Return a function that leaves earlier."""
        finalizer = weakref.finalize(user, self._leave_from_finalizer)
        finalizer.atexit = False  # the program's exit handlers may still use the database

        def leave() -> None:
            if finalizer.detach():
                self.leave()

        return leave

    def _leave_from_finalizer(self) -> None:
        """Leave from a finalizer, which may run in one of the threads that `leave` joins."""
        if threading.get_ident() == threading.main_thread().ident:
            self.leave()
        else:
            BackgroundThread("velocity-leave", self.leave).join(LEAVE_TIMEOUT)

    def leave(self) -> None:
        """Remove one user. The last one stops the server and releases the directory."""
        if self.pid != os.getpid():
            return  # a forked child does not own the service
        with _lock:
            self.users -= 1
            if self.users:
                return
        try:
            self._server.close()
            with _lock:
                _services.pop(engine_of(self._db).root, None)
            self._db.close()
        finally:
            self.ended.end()


def owned_directories() -> list[str]:
    """Return the directories that this process serves."""
    with _lock:
        return [engine.data_dir for engine in _services]


def _remove_inaccessible_socket(directory: str) -> None:
    """A listener cannot probe such a socket, but the lock proves that its owner has exited."""
    path = os.path.join(directory, SOCKET)
    with contextlib.suppress(OSError):
        if stat.S_ISSOCK(os.lstat(path).st_mode) and not os.access(path, os.W_OK):
            os.unlink(path)


def own(config: Config) -> Service:
    """Become the owner of the absolute config.data_dir and serve it. The caller must leave the
    service once. Raises DatabaseLockedError if another process owns the directory.
    """
    detect_fork()
    attempts = Attempts("open", cause="other threads that closed the shared directory")
    while attempts.begin():
        db = VelocityDB(backend=EmbeddedBackend(config))
        engine = engine_of(db).root
        with _lock:
            service = _services.get(engine)
            if service is None:
                try:
                    service = _services[engine] = Service(db)
                except BaseException:
                    db.close()
                    raise
                service.users = 1
                return service
            ends = not service.users
            service.users += not ends
        db.close()
        if not ends:
            return service
        service.ended.wait(-1)
        service.ended.end()  # wakes the next waiting thread


after_fork(_services.clear)
