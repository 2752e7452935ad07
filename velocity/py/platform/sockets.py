"""Socket options, and the paths of Unix sockets."""

import errno
import os
import select
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

if sys.platform == "linux":
    PATH_MAX = 107  # bytes in a socket path
    HUNG_UP = select.POLLRDHUP
    RECEIVE_CLOEXEC = socket.MSG_CMSG_CLOEXEC
    TCP_KEEPIDLE = socket.TCP_KEEPIDLE
    # A Python that was built with old headers, as many of conda's were, lacks these two.
    _SEND_TIMEOUT, _UNITS_PER_SECOND = 18, 1000  # TCP_USER_TIMEOUT
    _O_PATH = getattr(os, "O_PATH", 0o10000000)
else:
    PATH_MAX = 103
    HUNG_UP = select.POLLHUP
    RECEIVE_CLOEXEC = 0
    TCP_KEEPIDLE = socket.TCP_KEEPALIVE
    _SEND_TIMEOUT, _UNITS_PER_SECOND = 0x80, 1  # TCP_RXT_CONNDROPTIME

NAME_MAX = PATH_MAX - 24  # bytes in the last component of a path that can be shortened
_ESTABLISHED = b"\x01"  # the first byte of Linux's tcp_info


def set_option(connection: socket.socket, level: int, option: int, value: int) -> None:
    """Set an option if the kernel supports it.

    macOS rejects every option of a connection that was reset. Its next use reports the reset.
    """
    try:
        connection.setsockopt(level, option, value)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ECONNRESET, errno.ENOPROTOOPT):
            raise


def set_send_timeout(connection: socket.socket, seconds: int) -> None:
    """Make a TCP connection fail if data stays unacknowledged for this long."""
    set_option(connection, socket.IPPROTO_TCP, _SEND_TIMEOUT, seconds * _UNITS_PER_SECOND)


def inherit_options(accepted: socket.socket, listener: socket.socket) -> None:
    """Give a TCP connection the one option of its listener that macOS does not pass on."""
    if sys.platform != "linux":
        idle = listener.getsockopt(socket.IPPROTO_TCP, TCP_KEEPIDLE)
        set_option(accepted, socket.IPPROTO_TCP, TCP_KEEPIDLE, idle)


def shut_down(shutdown: Callable[[int], None]) -> None:
    """End both directions of a connection with its `shutdown` method, and ignore errors."""
    try:
        shutdown(socket.SHUT_RDWR)
    except OSError:  # macOS leaves the output open if the input has already ended
        with suppress(OSError):
            shutdown(socket.SHUT_WR)


def has_hung_up(connection: socket.socket) -> bool:
    """Whether the peer has closed the connection, even if its input is still unread."""
    poller = select.poll()
    poller.register(connection, HUNG_UP)
    return bool(poller.poll(0))


def tcp_has_ended(connection: socket.socket) -> bool:
    """Like `has_hung_up`, but faster, and also true if this end is closed."""
    try:
        if sys.platform == "linux":
            return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) != _ESTABLISHED
        return connection.fileno() < 0 or has_hung_up(connection)
    except OSError:
        return True


def has_listener(path: str) -> bool:
    """Whether a process listens on the file of a Unix socket. Raises PermissionError.

    macOS also refuses a stream while the backlog is full. A datagram socket then gets another
    error, because the listener has the wrong type.
    """
    return not (_refuses(path, socket.SOCK_STREAM) and _refuses(path, socket.SOCK_DGRAM))


def _refuses(path: str, kind: socket.SocketKind) -> bool:
    with socket.socket(socket.AF_UNIX, kind) as probe:
        probe.settimeout(1.0)
        try:
            probe.connect(path)
        except PermissionError:
            raise
        except OSError as error:
            return isinstance(error, ConnectionRefusedError | FileNotFoundError)
    return False


@contextmanager
def short_path(directory: str, name: str) -> Iterator[str]:
    """Yield a path of at most PATH_MAX bytes to a file, whose name has at most NAME_MAX bytes."""
    with ExitStack() as cleanup:
        if sys.platform == "linux":
            held = os.open(directory, _O_PATH | os.O_DIRECTORY)
            cleanup.callback(os.close, held)
            yield f"/proc/self/fd/{held}/{name}"
        else:
            private = _private_directory(PATH_MAX - len(os.fsencode(f"/d/{name}")))
            cleanup.callback(os.rmdir, private)
            os.symlink(os.path.realpath(directory), link := f"{private}/d")
            cleanup.callback(os.unlink, link)
            yield f"{link}/{name}"


def _private_directory(size_max: int) -> str:
    """Create a directory that no other user can change, with a path of at most `size_max` bytes."""
    name = f"vel-{os.urandom(6).hex()}"
    path = os.path.join(os.environ.get("TMPDIR", ""), name)
    if os.path.isabs(path) and len(os.fsencode(path)) <= size_max:
        with suppress(OSError):  # it may be missing, or belong to the user who started the process
            os.mkdir(path, 0o700)
            return path
    os.mkdir(path := f"/tmp/{name}", 0o700)
    return path
