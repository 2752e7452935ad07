"""Service: a directory that this process owns, served to the others that share it.

Whoever gets the lock of the directory owns it; nothing else decides that.
"""

from __future__ import annotations

import os
import threading
import weakref
from collections.abc import Callable
from typing import Any

from velocity._core.engine import after_fork, detect_fork, recovered_sequence
from velocity._core.waiting import Wait
from velocity.py.api.database import VelocityDB
from velocity.py.backends.embedded import EmbeddedBackend, engine_of
from velocity.py.config.settings import Config
from velocity.py.runtime.threads import BackgroundThread, native_lock
from velocity.py.server.welcome import instance_of
from velocity.py.shared.outcomes import create_marks
from velocity.py.wire.addresses import Address, address_of

SOCKET = "velocity.sock"
LEAVING = 1.0  # seconds that a finalizer waits for the directory to be released

_services: weakref.WeakKeyDictionary[Any, Service] = weakref.WeakKeyDictionary()  # by engine
_lock = native_lock()  # guards _services and their users; a finalizer may come at any time


def socket_of(directory: str) -> Address:
    """Where the owner of a directory is reached."""
    return address_of(f"unix:{os.path.join(directory, SOCKET)}")


class Service:
    """The server of a directory, for as long as somebody in this process uses the database."""

    def __init__(self, db: VelocityDB) -> None:
        from velocity.py.server.serving import Server  # it needs much that others do without

        self.pid = os.getpid()
        self.users = 0  # 0 again: it ends
        self.ended = Wait()
        self._db = db  # a handle of its own
        directory = str(db.config.data_dir)
        marks = create_marks(directory, instance_of(db), recovered_sequence(engine_of(db)))
        self._server = Server(db, [socket_of(directory)], marks=marks)

    def leave_with(self, user: object) -> Callable[[], None]:
        """Leave when `user` is garbage collected. Returns a function that leaves earlier."""
        finalizer = weakref.finalize(user, self._leave_forgotten)
        finalizer.atexit = False  # the program's exit handlers may still use the database

        def leave() -> None:
            if finalizer.detach():
                self.leave()

        return leave

    def _leave_forgotten(self) -> None:
        """The collector may run in one of the threads that `leave` waits for."""
        if threading.get_ident() == threading.main_thread().ident:
            self.leave()
        else:
            BackgroundThread("velocity-leave", self.leave).join(LEAVING)

    def leave(self) -> None:
        """One uses it no longer. With the last one the directory is another's."""
        if self.pid != os.getpid():
            return  # a fork has none of it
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


def own(config: Config) -> Service:
    """Own the directory, and serve it. Each user leaves the service once. Raises
    DatabaseLockedError when another process owns it. config.data_dir is absolute."""
    detect_fork()
    while True:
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
        service.ended.end()  # for the next thread that waits


after_fork(_services.clear)
