"""One connection of a client, with one request in flight at a time.

Every request has an id, and only a reply with that id is accepted. The core may leave the socket in
blocking mode, so any I/O in Python begins with `state.unblock`.
"""

import os
import socket
import struct
from collections.abc import Callable
from contextlib import suppress

from velocity._core.engine import (
    ENDED,
    WAITING,
    ConnectionState,
    Mailbox,
    is_query_call,
    is_queue_call,
    is_transaction_call,
)
from velocity._core.errors import UnavailableError, VelocityError
from velocity.py.client.retry import Failure
from velocity.py.client.server_info import ServerInfo
from velocity.py.client.socket_errors import TIMED_OUT, SocketTimeout, reraise_unless_broken, timed
from velocity.py.platform.sockets import RECEIVE_CLOEXEC
from velocity.py.runtime.threads import runs_signal_handlers
from velocity.py.tls.errors import without_internals
from velocity.py.wire.addresses import Address, reachable
from velocity.py.wire.errors import unavailable
from velocity.py.wire.frames import (
    BUFFER_SIZE,
    CALL,
    MAILBOX,
    MULTIPLEX,
    RESULT,
    FramedSocket,
    FrameError,
    Message,
    framed,
)
from velocity.py.wire.handshake import is_stop_notice, shutting_down
from velocity.py.wire.tcp import configure_tcp
from velocity.py.wire.values import encoded

SILENCE = 1.0  # seconds without a reply until the server is probed
SILENCE_MAX = 3600.0  # the same with a long timeout
BROKEN = (OSError, EOFError, FrameError)  # handlers of these must call reraise_unless_broken


class RequestFailed(Exception):
    """A request got no usable reply. The caller passes this to a Recovery, never to the program.

    `cause` describes how the connection was lost, or is the error that a node has reported.
    """

    def __init__(
        self, connection: Connection, failure: Failure, cause: str | VelocityError = ""
    ) -> None:
        self.connection, self.failure, self.cause = connection, failure, cause

    def error(self) -> VelocityError:
        """Return the error of a call that is not resent."""
        if isinstance(self.cause, VelocityError):
            return self.cause
        problem = f"{self.connection.text}: no reply from the server ({self.cause})"
        return unavailable(problem, "unknown", ticket=self.connection.server_info.ticket)


class Connection(FramedSocket):
    """A connection to a server. `probe` raises UnavailableError if the server is unresponsive."""

    def __init__(self, connected: socket.socket, text: str, probe: Callable[[], object]) -> None:
        super().__init__(connected)
        self.text = text  # the address
        self.state = ConnectionState()
        self.reply_pending = False  # a reply is outstanding on the socket
        self.open = True
        self.silence = SILENCE
        self.server_info = ServerInfo()
        self.instance = b""  # a copy from there, which every call reads
        self.mailbox: Mailbox | None = None  # faster than the socket
        self.fast_path_ready = False  # it is native, and the mailbox has been negotiated
        # With a request mark: whether the lost request with this ID provably had no effect.
        self.had_no_effect: Callable[[int], bool] | None = None
        self.probe = probe
        self._patient = False  # a reply may take as long as the server is alive

    def establish(self, server_info: ServerInfo, silence: float) -> None:
        """End the handshake. The server is probed after `silence` seconds without a reply."""
        self.server_info, self.instance = server_info, server_info.instance
        self.silence, self._patient = silence, True
        self.socket.settimeout(silence)

    def _receive_some(self, size: int) -> bytes:
        """Wait for as long as the server is alive: a call may take longer than the timeout."""
        while True:
            try:
                return self._receive_in_time(size)
            except SocketTimeout:
                if not self._patient:
                    raise
            try:
                self.check_alive()
            except RequestFailed:
                if not self.has_ended():  # otherwise the reply may have arrived during the probe
                    raise

    def _receive_in_time(self, size: int) -> bytes:
        """Receive within the socket's timeout. Raises SocketTimeout."""
        # A program's time limit may equal the timeout, which `timed` alone could not tell apart.
        if self._patient and runs_signal_handlers() and self.readiness.stays_silent():
            raise SocketTimeout(TIMED_OUT)
        return timed(self.socket.gettimeout(), super()._receive_some, size)

    def write(self, frames: bytes | memoryview) -> None:
        """Send for as long as the server is alive. If this raises, not everything was sent."""
        self.state.unblock(self.native)
        rest = memoryview(frames)
        while rest:
            try:
                rest = rest[timed(self.socket.gettimeout(), self.socket.send, rest) :]
            except SocketTimeout:
                if not self._patient:
                    raise
                self.probe()

    def check_alive(self) -> None:
        """Called when a reply is late. Raises RequestFailed if the server fails a probe."""
        try:
            self.probe()
        except VelocityError as error:  # also if the handle was closed, or a failover has failed
            # A server that resumes must see the close at once, not behind the unsent requests.
            with suppress(OSError):
                self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            raise RequestFailed(self, Failure.UNRESPONSIVE, reason(error)) from None

    def find_mailbox(self) -> Mailbox | None:
        """Return the shared-memory mailbox, if the server is local and offers one.

        Raises one of BROKEN.
        """
        if self.fast_path_ready or self.native is None:
            return self.mailbox
        self.fast_path_ready = True
        if self.encrypted or not self.server_info.mailboxes or self.socket.family != socket.AF_UNIX:
            return None
        self.reply_pending = True  # also if a signal interrupts this
        request = self.state.next_request()
        self.send(request, MAILBOX, b"")
        received, descriptors, _, _ = timed(
            self.socket.gettimeout(), socket.recv_fds, self.socket, 64, 1, RECEIVE_CLOEXEC
        )
        self.put_back(received)
        try:
            if self.receive()[:2] != (request, MAILBOX):
                raise shutting_down()
            self.reply_pending = False
            for each in descriptors:
                self.mailbox = Mailbox(each, self.socket.fileno(), min(self.silence, SILENCE))
        finally:
            for each in descriptors:
                os.close(each)
        return self.mailbox

    def request(self, kind: int, payload: bytes, sent: bool = False) -> Message:
        """Send a request, unless it is `sent` already, and return its reply.

        Without one, closes the connection and raises RequestFailed.
        """
        try:
            self.state.unblock(self.native)
            if not sent and (mailbox := self._mailbox_for(kind, payload)):
                sent = True
                return self._request_by_mailbox(mailbox, payload)
            if not sent:
                self._send_request(kind, payload)
                sent = True
            return self._receive_reply()
        except BaseException as error:  # also KeyboardInterrupt: the reply may still arrive
            self.close()
            if not isinstance(
                error, BROKEN if sent else (*BROKEN, UnavailableError, RequestFailed)
            ):
                raise
            reraise_unless_broken(error)
            failure = Failure.DISCONNECTED if sent else Failure.NOT_EXECUTED
            raise RequestFailed(self, failure, reason(error)) from None

    def not_executed(self) -> RequestFailed:
        """Close the connection, and return the failure of a request that had no effect."""
        self.close()
        return RequestFailed(self, Failure.NOT_EXECUTED)

    def _mailbox_for(self, kind: int, payload: bytes) -> Mailbox | None:
        """Return the mailbox if the request is a call that the server's core may execute."""
        if kind == CALL and self.server_info.mailboxes:
            if is_queue_call(payload) or is_query_call(payload) or is_transaction_call(payload):
                return self.find_mailbox()
        return None

    def _request_by_mailbox(self, mailbox: Mailbox, payload: bytes) -> Message:
        """Send a CALL through the mailbox, and return its reply as `_receive_reply` does."""
        request = self.state.next_request()
        result = mailbox.exchange(request, CALL, payload, self.check_alive)
        if result is ENDED:
            raise self.not_executed()
        if result is not WAITING:
            return Message(request, RESULT, result)
        mailbox.reply_pending = False  # if no reply comes, `request` closes the connection
        return self._receive_reply()

    def _send_request(self, kind: int, payload: bytes) -> None:
        """Send a small request without first polling the socket."""
        request = self.state.next_request()
        if len(payload) > BUFFER_SIZE:
            self.send(request, kind, payload)
        elif rest := self.write_now(framed(request, kind, payload)):
            self.write(rest)

    def request_within(self, seconds: float, kind: int, payload: bytes) -> Message:
        """Like `request`, but wait at most `seconds` for the reply."""
        self._patient = False
        self.socket.settimeout(min(max(seconds, 0.001), SILENCE_MAX))
        reply = self.request(kind, payload)
        self.establish(self.server_info, self.silence)
        return reply

    def announce_multiplexing(self) -> None:
        """Make a node reply to every request when it shuts down. Raises RequestFailed."""
        try:
            self.send(MULTIPLEX, CALL, encoded({"method": "owner"}))
            if self.receive()[:2] == (MULTIPLEX, RESULT) and not self.has_next():
                return
        except (*BROKEN, UnavailableError, RequestFailed) as error:
            reraise_unless_broken(error)
        raise self.not_executed()

    def _receive_reply(self) -> Message:
        """Return the reply. Raises RequestFailed if the server will not execute the request."""
        reply = self.receive()
        if reply.request not in (0, self.state.request):
            raise FrameError(
                f"protocol error: expected the reply to request {self.state.request}, got the "
                f"reply to request {reply.request}"
            )
        if reply.request == 0 or is_stop_notice(reply):  # see notice_is_proof
            raise self.not_executed()
        return reply

    def close(self) -> None:
        self.open, self.mailbox = False, None
        super().close()

    def has_ended(self) -> bool:
        """Whether the server has closed the connection, or has sent something."""
        return self.readiness.has_input()


def connected_to(address: Address, timeout: float) -> socket.socket:
    """Return a socket that is connected to the address."""
    if address.path is None:
        connected = socket.create_connection((address.host, address.port), timeout)
        configure_tcp(connected)
        return connected
    connected = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        connected.settimeout(timeout)
        with reachable(address.path) as path:
            connected.connect(path)
    except BaseException:
        connected.close()
        raise
    return connected


def reason(error: BaseException) -> str:
    """Describe why a connection failed, for an error message."""
    if isinstance(error, FileNotFoundError):
        return "socket file not found"
    if isinstance(error, ConnectionRefusedError):
        return "connection refused"
    if isinstance(error, VelocityError):
        return str(error)
    return without_internals(getattr(error, "strerror", None) or str(error)) or type(error).__name__
