"""Delegate: a process that owns a directory for a worker, whose tasks may keep the GIL.

It must not be the worker's child, because a program may wait for all its children. So the worker
starts a launcher (delegate_main.py), which forks the delegate and exits.

Their standard input is a socket. The launcher sends a *lifeline* on it: a socket whose other end
only the delegate has, and that shows when it exits. The delegate sends one report, and releases the
directory when the worker's end closes, so it ends even if the worker is killed.

The modules `_socket` and `posix` are used because gevent does not patch them: its own versions
work only in one thread.
"""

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
from typing import Any

from velocity._core.interrupts import reraise_interrupt
from velocity.py.config.settings import Config
from velocity.py.platform.sockets import shut_down
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.wire.errors import error_of
from velocity.py.wire.values import decoded

POLL = 0.005  # seconds
EXIT_TIMEOUT = 60.0  # seconds that `stop` waits for the delegate to close the database
# A terminal or a supervisor signals the entire process group, while others still need the owner.
BLOCKED = signal.valid_signals() - {signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV}
# Settings without an effect on the owner's clients.
NOT_PASSED = "access", "default", "tracing"
_PROGRAM = (
    "import os, sys; os.closerange(3, min(os.sysconf('SC_OPEN_MAX'), 1 << 16)); "
    "sys.path[:] = sys.argv[3:]; "
    "from velocity.py.shared.delegate_main import main; main(sys.argv[2])"
)


class CannotDelegate(Exception):
    """This process cannot start a Python interpreter that imports the package."""


class Delegate:
    """A process that opens a shared directory. It must be stopped."""

    def __init__(self, config: Config, is_supervised: bool = False) -> None:
        """Raises CannotDelegate. A supervised one survives the kill of this process's group."""
        self._worker = os.getpid()
        self._outlives_worker = False
        # The worker's pid is only for those who list processes.
        listed = os.getppid() if is_supervised else self._worker
        settings = json.dumps(owner_settings(config))
        command = [_interpreter(), "-c", _PROGRAM, str(listed), settings, *_import_path()]
        group: dict[str, Any] = {"setpgroup": 0} if is_supervised else {}
        self._lifeline: _socket.socket | None = None
        self._child: int | None = None  # the process that this one must reap
        self._was_killed = False  # the last such process
        try:
            self._socket, theirs = _socket.socketpair()
            reset_on_fork(self, Delegate._close_sockets)
            with contextlib.closing(theirs), contextlib.ExitStack() as on_failure:
                on_failure.callback(self._socket.close)
                stdin = os.POSIX_SPAWN_DUP2, theirs.fileno(), 0
                self._child = posix.posix_spawn(
                    command[0],
                    command,
                    os.environ,
                    file_actions=[stdin],
                    setsigmask=BLOCKED,
                    **group,
                )
                on_failure.pop_all()
        except OSError as error:
            reraise_interrupt(error)
            raise CannotDelegate(error) from None
        self._socket.setblocking(False)

    def wait_until_open(self) -> bool:
        """Return whether the delegate is the owner. Raises its error, or CannotDelegate."""
        while not self._reap():
            time.sleep(POLL)
        self._receive_lifeline()
        if self._lifeline is None and not self._was_killed:
            raise CannotDelegate("it exited before it had opened the database")
        if not (report := self._receive_report()):  # it was killed
            return False
        outcome = decoded(report)
        self._child = outcome["pid"]  # process 1 and subreapers adopt it
        self._reap()
        if "failure" in outcome:
            raise CannotDelegate(outcome["failure"])
        if "error" in outcome:
            raise error_of(outcome["error"])
        return bool(outcome["owns"])

    def _receive_lifeline(self) -> None:
        with contextlib.suppress(BlockingIOError):
            for _, _, descriptor in self._socket.recvmsg(1, _socket.CMSG_SPACE(4))[1]:
                self._lifeline = _socket.socket(fileno=int.from_bytes(descriptor, sys.byteorder))
                self._lifeline.setblocking(False)
                os.set_inheritable(self._lifeline.fileno(), False)

    def _receive_report(self) -> bytes:
        report = b""
        while (received := _receive(self._socket)) != b"":
            if received is not None:
                report += received
            elif self.has_exited():  # a concurrent fork may have kept its end of the socket open
                return report + (_receive(self._socket) or b"")
            else:
                time.sleep(POLL)
        return report

    def _reap(self) -> bool:
        """Return whether no child of this process is left."""
        if (child := self._child) is not None:
            try:
                pid, status = posix.waitpid(child, os.WNOHANG)
            except ChildProcessError:  # it is not a child, or the program has reaped it
                pid, status = child, 0
            if pid:
                self._child, self._was_killed = None, os.WIFSIGNALED(status)
        return self._child is None

    def has_exited(self) -> bool:
        return self._reap() and (self._lifeline is None or _receive(self._lifeline) == b"")

    def descriptors(self) -> list[int]:
        """Return those that another process needs for an `InheritedDelegate`."""
        return [each.fileno() for each in (self._socket, self._lifeline) if each is not None]

    def leave(self) -> None:
        """Keep `stop` from ending it, because another process has its descriptors."""
        self._outlives_worker = True

    def stop(self) -> None:
        """Make the delegate release the directory, and wait until it has exited. Idempotent."""
        if self._worker != os.getpid() or self._outlives_worker:
            return
        shut_down(self._socket.shutdown)
        end = time.monotonic() + EXIT_TIMEOUT
        while not self.has_exited() and time.monotonic() < end:
            time.sleep(POLL)
        self._close_sockets()

    def _close_sockets(self) -> None:
        self._socket.close()
        if self._lifeline is not None:
            self._lifeline.close()


class InheritedDelegate(Delegate):
    """The delegate of a supervisor's child, which now also lasts as long as this process."""

    def __init__(self, socket: int, lifeline: int) -> None:
        self._worker = os.getpid()
        self._outlives_worker = False
        self._child = None
        self._socket = _socket.socket(fileno=socket)
        self._lifeline = _socket.socket(fileno=lifeline)  # still non-blocking


def _receive(socket: _socket.socket) -> bytes | None:
    """Return None if nothing has arrived yet, and no bytes if either end is closed."""
    try:
        return socket.recv(1 << 16)
    except BlockingIOError:
        return None
    except OSError as error:
        reraise_interrupt(error)
        return b""


def _interpreter() -> str:
    """In a program that embeds Python, such as uWSGI, sys.executable is that program."""
    if getattr(sys, "frozen", False):
        raise CannotDelegate("a frozen program has no interpreter")
    if "python" in os.path.basename(sys.executable or "").lower():
        return sys.executable
    return f"{sys.exec_prefix}/bin/python{sys.version_info.major}.{sys.version_info.minor}"


def _import_path() -> list[str]:
    """Return a path on which the launcher finds this copy of the package, even after a chdir."""
    root = str(Path(__file__).parents[3])
    path = [str(each) for each in sys.path if os.path.isabs(each)]
    return path if root in path else [root, *path]


def owner_settings(config: Config) -> dict[str, Any]:
    """Return the settings that another process needs, in the types of JSON."""
    names = [each.name for each in fields(config) if each.name not in NOT_PASSED]
    settings = {name: getattr(config, name) for name in names}
    if not config._has_cache_size:
        del settings["cache_size"]
    return dict(json.loads(json.dumps(settings, default=lambda enum: enum.value)))
