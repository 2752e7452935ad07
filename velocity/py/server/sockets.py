"""Sockets that listen.

A unix socket appears under its name only when it listens, with the owner and the mode of its
directory: who may not use the directory may not connect.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
import stat

from velocity._core.errors import StorageError
from velocity.py.runtime.files import retry_interrupted
from velocity.py.runtime.threads import closed_on_fork
from velocity.py.wire.addresses import Address, reachable

BACKLOG = 512  # connections that wait to be accepted


class Listener:
    """A socket that listens at an address, and the file that a unix socket has."""

    def __init__(self, address: Address) -> None:
        """Raises StorageError when nobody can listen there."""
        try:
            self.socket = closed_on_fork(_listening(address))
        except StorageError:
            raise
        except OSError as error:
            reason = error.strerror or str(error)
            if error.errno == errno.EADDRINUSE:
                reason = "another process listens there"
            raise StorageError(error.errno, f"{address.text}: cannot be served: {reason}") from None
        self._path = address.path and os.path.abspath(address.path)
        self._file = self._found() if self._path else None
        self.text = address.text  # as clients write it
        if not self._path:
            host, port = self.socket.getsockname()[:2]
            self.text = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

    def _found(self) -> tuple[int, int]:
        with reachable(str(self._path)) as usable:
            there = retry_interrupted(os.lstat, usable)
        return there.st_dev, there.st_ino

    def remove_file(self) -> None:
        """Remove the socket's file, unless another has taken its place."""
        with contextlib.suppress(OSError):
            if self._path and self._found() == self._file:
                with reachable(self._path) as usable:
                    retry_interrupted(os.unlink, usable)


def _listening(address: Address) -> socket.socket:
    if address.path is not None:
        return _listening_at_path(address.path)
    listener = socket.socket(address.family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((address.host, address.port))
        listener.listen(BACKLOG)
    except BaseException:
        listener.close()
        raise
    return listener


def _listening_at_path(path: str) -> socket.socket:
    with reachable(path) as usable, reachable(f"{path}.{os.getpid()}") as first:
        _refuse_taken(path, usable)
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            with contextlib.suppress(FileNotFoundError):
                retry_interrupted(os.unlink, first)
            listener.bind(first)
            try:
                _as_directory(first, os.path.dirname(path) or ".")
                listener.listen(BACKLOG)
                retry_interrupted(os.rename, first, usable)
            except BaseException:
                retry_interrupted(os.unlink, first)
                raise
        except BaseException:
            listener.close()
            raise
    return listener


def _refuse_taken(path: str, usable: str) -> None:
    """Only a socket that nobody listens on may be replaced."""
    try:
        if not stat.S_ISSOCK(retry_interrupted(os.lstat, usable).st_mode):
            raise StorageError(errno.EEXIST, f"unix:{path}: there is a file of that name already")
    except FileNotFoundError:
        return
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1.0)
        try:
            probe.connect(usable)
        except ConnectionRefusedError:
            return
        except OSError:
            pass  # somebody is there, but busy
    raise StorageError(errno.EADDRINUSE, f"unix:{path}: another process listens there")


def _as_directory(path: str, directory: str) -> None:
    """Give a socket the owner and the mode of its directory."""
    wanted = retry_interrupted(os.stat, directory)
    retry_interrupted(os.chmod, path, stat.S_IMODE(wanted.st_mode) & 0o666)
    there = retry_interrupted(os.stat, path)
    if (there.st_uid, there.st_gid) != (wanted.st_uid, wanted.st_gid):
        with contextlib.suppress(PermissionError):  # the directory's own rules still hold
            retry_interrupted(os.chown, path, wanted.st_uid, wanted.st_gid)
