"""Listening sockets.

A Unix socket appears under its name only once it is listening. It gets the owner, group and mode of
its directory, so that only users with access to the directory can connect.
"""

import contextlib
import errno
import os
import socket
import stat

from velocity._core.errors import StorageError
from velocity.py.platform.sockets import has_listener
from velocity.py.runtime.files import inherit_permissions, retry_interrupted
from velocity.py.runtime.forks import closed_on_fork
from velocity.py.wire.addresses import Address, host_and_port, reachable
from velocity.py.wire.tcp import configure_tcp

BACKLOG = 512  # connections that wait to be accepted
IN_USE = "the address is already in use. Stop the server that uses it, or choose another address"


class ListeningSocket:
    """A listening socket and, for a Unix socket, its file."""

    def __init__(self, address: Address) -> None:
        """Raises StorageError if it cannot listen on the address."""
        try:
            self.socket = closed_on_fork(_listening(address))
        except StorageError:
            raise
        except OSError as error:
            reason = error.strerror or str(error)
            if error.errno == errno.EADDRINUSE:
                reason = IN_USE
            raise StorageError(error.errno, f"cannot listen on {address.text}: {reason}") from None
        self._path = address.path and os.path.abspath(address.path)
        self._file = self._file_id() if self._path else None
        self.text = address.text  # the address for clients
        if not self._path:
            self.text = host_and_port(self.socket.getsockname())

    def _file_id(self) -> tuple[int, int]:
        status = retry_interrupted(os.lstat, str(self._path))
        return status.st_dev, status.st_ino

    def remove_file(self) -> None:
        """Remove the socket file, unless it has been replaced."""
        with contextlib.suppress(OSError):
            if self._path and self._file_id() == self._file:
                retry_interrupted(os.unlink, self._path)


def _listening(address: Address) -> socket.socket:
    if address.path is not None:
        return _listening_at_path(address.path)
    listener = socket.socket(address.family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        configure_tcp(listener)  # its connections inherit the options
        listener.bind((address.host, address.port))
        listener.listen(BACKLOG)
    except BaseException:
        listener.close()
        raise
    return listener


def _listening_at_path(path: str) -> socket.socket:
    with reachable(path) as usable, reachable(f"{path}.{os.getpid()}") as temporary:
        _check_unused(path, usable)
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            with contextlib.suppress(FileNotFoundError):
                retry_interrupted(os.unlink, temporary)
            listener.bind(temporary)
            try:
                directory = retry_interrupted(os.stat, os.path.dirname(path) or ".")
                inherit_permissions(temporary, directory)
                listener.listen(BACKLOG)
                retry_interrupted(os.rename, temporary, usable)
            except BaseException:
                retry_interrupted(os.unlink, temporary)
                raise
        except BaseException:
            listener.close()
            raise
    return listener


def _check_unused(path: str, usable: str) -> None:
    """Raise StorageError unless the path is free or is a socket without a listener."""
    try:
        if not stat.S_ISSOCK(retry_interrupted(os.lstat, usable).st_mode):
            raise StorageError(
                errno.EEXIST,
                f"cannot listen on unix:{path}: the path exists and is not a socket. Choose "
                "another path",
            )
    except FileNotFoundError:
        return
    if has_listener(usable):
        raise StorageError(errno.EADDRINUSE, f"cannot listen on unix:{path}: {IN_USE}")
