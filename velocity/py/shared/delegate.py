"""Delegate: a child process that owns a directory for a worker, whose tasks may keep the GIL.

The child (delegate_main.py) has a socket as its standard input. It sends one report, and releases
the directory when the other end closes, so it ends even if the worker is killed.

The modules `_socket` and `posix` are used because gevent does not patch them: its own versions
work only in one thread.
"""

from __future__ import annotations

import _socket
import contextlib
import json
import os
import posix
import signal
import sys
import time
from dataclasses import fields
from pathlib import Path

from velocity._core.interrupts import reraise_interrupt
from velocity.py.config.settings import Config
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.wire.errors import error_of
from velocity.py.wire.values import decoded

POLL = 0.005  # seconds
EXIT_TIMEOUT = 60.0  # seconds that `stop` waits for the child to close the database
# A terminal or a supervisor signals the entire process group, while others still need the owner.
BLOCKED = signal.valid_signals() - {signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV}
NOT_PASSED = "access", "default", "tracing"  # settings without an effect on the owner's clients
_PROGRAM = (
    "import os, sys; os.closerange(3, min(os.sysconf('SC_OPEN_MAX'), 1 << 16)); "
    "sys.path[:] = sys.argv[2:]; "
    "from velocity.py.shared.delegate_main import main; main(sys.argv[1])"
)


class CannotDelegate(Exception):
    """This process cannot start a Python interpreter that imports the package."""


class Delegate:
    """A child process that opens a shared directory. It must be stopped."""

    def __init__(self, config: Config) -> None:
        """Raises CannotDelegate."""
        command = [_interpreter(), "-c", _PROGRAM, _settings(config), *_import_path()]
        self._parent = os.getpid()
        self._status: int | None = None  # the exit code, or the negated signal
        try:
            self._socket, theirs = _socket.socketpair()
            reset_on_fork(self, lambda inherited: inherited._socket.close())
            with contextlib.closing(theirs), contextlib.ExitStack() as on_failure:
                on_failure.callback(self._socket.close)
                stdin = os.POSIX_SPAWN_DUP2, theirs.fileno(), 0
                self._pid = posix.posix_spawn(
                    command[0], command, os.environ, file_actions=[stdin], setsigmask=BLOCKED
                )
                on_failure.pop_all()
        except OSError as error:
            reraise_interrupt(error)
            raise CannotDelegate(error) from None
        self._socket.setblocking(False)

    def wait_until_open(self) -> bool:
        """Return whether the child is the owner. Raises its error, or CannotDelegate."""
        report = b""
        while (received := self._receive()) != b"":
            if received is not None:
                report += received
            elif self.has_exited():  # a concurrent fork may have kept its end of the socket open
                report += self._receive() or b""
                break
            else:
                time.sleep(POLL)
        if not report:
            self.stop()
            if self._status is not None and self._status < 0:
                return False
            raise CannotDelegate("it exited before it had opened the database")
        outcome = decoded(report)
        if "error" in outcome:
            raise error_of(outcome["error"])
        return bool(outcome["owns"])

    def _receive(self) -> bytes | None:
        try:
            return self._socket.recv(1 << 16)
        except BlockingIOError:
            return None

    def has_exited(self) -> bool:
        if self._status is None:
            try:
                pid, status = posix.waitpid(self._pid, os.WNOHANG)
            except ChildProcessError:  # the program has reaped it, or this is a forked child
                pid, status = self._pid, 0
            if pid:
                self._status = os.waitstatus_to_exitcode(status)
        return self._status is not None

    def stop(self) -> None:
        """Make the child release the directory, and wait until it has exited. Idempotent."""
        if self._parent != os.getpid():
            return
        with contextlib.suppress(OSError):
            self._socket.shutdown(_socket.SHUT_RDWR)
        self._socket.close()
        end = time.monotonic() + EXIT_TIMEOUT
        while not self.has_exited() and time.monotonic() < end:
            time.sleep(POLL)


def _interpreter() -> str:
    """In a program that embeds Python, such as uWSGI, sys.executable is that program."""
    if getattr(sys, "frozen", False):
        raise CannotDelegate("a frozen program has no interpreter")
    if "python" in os.path.basename(sys.executable or "").lower():
        return sys.executable
    return f"{sys.exec_prefix}/bin/python{sys.version_info.major}.{sys.version_info.minor}"


def _import_path() -> list[str]:
    """Return a path on which the child finds this copy of the package, even after a chdir."""
    root = str(Path(__file__).parents[3])
    path = [str(each) for each in sys.path if os.path.isabs(each)]
    return path if root in path else [root, *path]


def _settings(config: Config) -> str:
    names = [each.name for each in fields(config) if each.name not in NOT_PASSED]
    return json.dumps({name: getattr(config, name) for name in names}, default=lambda e: e.value)
