"""One connection of a client, with one request in flight at a time.

Every request has an id, and only a reply with that id is accepted. A write is resent only with
proof that it had no effect: docs/internals/wire-protocol.md lists the proofs.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Callable
from typing import Any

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
from velocity._core.interrupts import reraise_interrupt
from velocity.py.tls.errors import without_internals
from velocity.py.wire.addresses import Address, reachable
from velocity.py.wire.errors import unavailable
from velocity.py.wire.features import MAILBOX_CALLS, Features
from velocity.py.wire.frames import (
    BUFFER_SIZE,
    CALL,
    MAILBOX,
    RESULT,
    Channel,
    FrameError,
    Message,
    framed,
)
from velocity.py.wire.handshake import is_stop_notice, shutting_down
from velocity.py.wire.tcp import configure_tcp

SILENCE = 1.0  # seconds without a reply until the server is probed
SILENCE_MAX = 3600.0  # the same with a long timeout
BROKEN = (OSError, EOFError, FrameError)  # handlers of these must call reraise_interrupt


class Connection(Channel):
    """A connection to a server. `probe` raises UnavailableError if the server is unresponsive."""

    def __init__(self, connected: socket.socket, text: str, probe: Callable[[], object]) -> None:
        super().__init__(connected)
        self.text = text  # the address
        self.state = ConnectionState()
        self.reply_pending = False  # a reply is outstanding on the socket
        self.open = True
        self.silence = SILENCE
        self.about: dict[str, Any] = {}  # the server's WELCOME
        self.instance, self.calls_only = b"", False  # fields of it that every call reads
        self.features: Features = frozenset()  # the optional features that it lists
        self.gathers = False  # the server accepts concurrent writes on one connection
        self.mailbox: Mailbox | None = None  # faster than the socket
        self.fast_path_ready = False  # no TLS, and the mailbox has been negotiated
        # After the connection is lost: whether the request with this ID provably had no effect.
        self.had_no_effect: Callable[[int], bool] = lambda request: False
        self.probe = probe
        self._patient = True  # a reply may take as long as the server is alive

    def _receive_some(self, size: int) -> bytes:
        """Wait for as long as the server is alive: a call may take longer than the timeout."""
        while True:
            try:
                return super()._receive_some(size)
            except TimeoutError as error:
                self._check_silence(error)
            try:
                self.check_alive()
            except UnavailableError:
                if not self.has_ended():  # otherwise the reply may have arrived during the probe
                    raise

    def write(self, frames: bytes | memoryview) -> None:
        """Send for as long as the server is alive. If this raises, not everything was sent."""
        rest = memoryview(frames)
        while rest:
            try:
                rest = rest[self.socket.send(rest) :]
            except TimeoutError as error:
                self._check_silence(error)
                self.probe()

    def _check_silence(self, error: TimeoutError) -> None:
        """Raise the error unless it is the socket's own timeout, after the handshake."""
        reraise_interrupt(error)
        if not (self.about and self._patient) or error.errno is not None:
            raise error

    def check_alive(self) -> None:
        """Called when a reply is late. Raises UnavailableError if the server is gone or
        unresponsive, in which case it may still execute the request."""
        try:
            self.probe()
        except VelocityError as error:  # also if the handle was closed, or a failover has failed
            raise unknown_outcome(self, reason(error)) from None

    def find_mailbox(self) -> Mailbox | None:
        """Return the shared-memory mailbox, if the server is local and offers one.

        Raises one of BROKEN.
        """
        if self.fast_path_ready or self.encrypted:
            return self.mailbox
        self.fast_path_ready = True
        if not self.about.get("mailboxes") or self.socket.family != socket.AF_UNIX:
            return None
        self.reply_pending = True  # also if a signal interrupts this
        request = self.state.next_request()
        self.send(request, MAILBOX, b"")
        flags = getattr(socket, "MSG_CMSG_CLOEXEC", 0)  # macOS has neither it nor mailboxes
        received, descriptors, _, _ = socket.recv_fds(self.socket, 64, 1, flags)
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

    def ask(self, kind: int, payload: bytes, reads: bool, sent: bool = False) -> Message | None:
        """Send a request and return its reply, or None if it may be resent on another connection.

        `reads` means that the request changes nothing, and `sent` that it is already in flight.
        Raises UnavailableError if it may have taken effect without a reply.
        """
        try:
            if not sent and (mailbox := self._mailbox_for(kind, payload)):
                sent = True
                reply = self._ask_mailbox(mailbox, payload)
            else:
                if not sent:
                    self._send_request(kind, payload)
                    sent = True
                reply = self._receive_reply()
        except BaseException as error:  # also KeyboardInterrupt: the reply may still arrive
            self.close()
            if not isinstance(error, (*BROKEN, UnavailableError)):
                raise
            reraise_interrupt(error)
            if not sent:
                return None
            if not isinstance(error, BROKEN):  # the server is unresponsive
                raise
            if reads or self.had_no_effect(self.state.request):
                return None
            raise unknown_outcome(self, reason(error)) from None
        if reply is None:
            self.close()
        return reply

    def _mailbox_for(self, kind: int, payload: bytes) -> Mailbox | None:
        """Return the mailbox if the request is a call that the server's core may execute."""
        if kind == CALL and MAILBOX_CALLS in self.features:
            if is_queue_call(payload) or is_query_call(payload) or is_transaction_call(payload):
                return self.find_mailbox()
        return None

    def _ask_mailbox(self, mailbox: Mailbox, payload: bytes) -> Message | None:
        """Send a CALL through the mailbox, and return its reply as `_receive_reply` does."""
        request = self.state.next_request()
        result = mailbox.exchange(request, CALL, payload, self.check_alive)
        if result is not WAITING:
            return None if result is ENDED else Message(request, RESULT, result)
        mailbox.reply_pending = False  # if no reply comes, `ask` closes the connection
        return self._receive_reply()

    def _send_request(self, kind: int, payload: bytes) -> None:
        """Send a small request without first polling the socket."""
        request = self.state.next_request()
        if len(payload) > BUFFER_SIZE:
            self.send(request, kind, payload)
        elif rest := self.write_now(framed(request, kind, payload)):
            self.write(rest)

    def ask_within(self, seconds: float, kind: int, payload: bytes) -> Message:
        """Send a small request, and wait at most `seconds` for its reply.

        Without a reply, closes the connection and raises one of BROKEN.
        """
        self._patient = False
        try:
            self.socket.settimeout(min(max(seconds, 0.001), SILENCE_MAX))
            self._send_request(kind, payload)
            if (reply := self._receive_reply()) is None:
                raise shutting_down()
            self.socket.settimeout(self.silence)
        except BaseException:
            self.close()
            raise
        self._patient = True
        return reply

    def _receive_reply(self) -> Message | None:
        """Return the reply, or None if the server reports that it will not execute the request."""
        while True:
            reply = self.receive()
            if reply.request == self.state.request:
                return None if is_stop_notice(reply) else reply
            if reply.request != 0:
                raise FrameError(
                    f"protocol error: expected the reply to request {self.state.request}, got the "
                    f"reply to request {reply.request}"
                )
            if self.about.get("final_notice"):  # older servers send it while they still execute
                return None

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


def unknown_outcome(connection: Connection, cause: str) -> UnavailableError:
    """Return the error for a request that was sent but got no reply."""
    return unavailable(f"{connection.text}: no reply from the server ({cause})", "unknown")


def unanswered(connection: Connection) -> UnavailableError:
    """Return the error for a call that was resent until its timeout."""
    problem = (
        f"{connection.text}: timed out because every connection was lost before a reply arrived"
    )
    return unavailable(problem, "not-applied", remedy="Check the server's log output")


def reason(error: BaseException) -> str:
    """Describe why a connection failed, for an error message."""
    if isinstance(error, FileNotFoundError):
        return "socket file not found"
    if isinstance(error, ConnectionRefusedError):
        return "connection refused"
    if isinstance(error, VelocityError):
        return str(error)
    return without_internals(getattr(error, "strerror", None) or str(error)) or type(error).__name__
