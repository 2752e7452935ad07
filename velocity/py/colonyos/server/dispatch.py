"""Turns the body of a request into its reply: authenticates it, queues it and calls the handler."""

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from functools import partial
from http import HTTPStatus
from typing import Any, NamedTuple, Protocol

from velocity.py.colonyos.server.access import MessageType, Request, Role
from velocity.py.colonyos.server.bodies import SMALL, BodyShares
from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.messages.costs import COSTS
from velocity.py.colonyos.server.messages.table import MESSAGE_TYPES
from velocity.py.colonyos.server.protocol.envelope import (
    Envelope,
    Reply,
    failure,
    read_envelope,
    success,
)
from velocity.py.colonyos.server.protocol.errors import RequestError, access_denied, bad_request
from velocity.py.colonyos.server.protocol.signatures import recover_id
from velocity.py.colonyos.server.results import LargeProcess, Later, Revocable
from velocity.py.colonyos.server.workers import Cost

# The sizes of a body, in bytes, from which its message has at least this cost.
MODERATE_BODY = 16 << 10
BULK_BODY = 256 << 10  # even its signature is checked in a thread


class Client(Protocol):
    """The sender of one request."""

    on_close: Callable[[], None] | None  # called if the connection closes before the reply

    def is_connected(self) -> bool:
        """Any thread may call this."""

    def send(self, reply: Reply) -> None:
        """Called exactly once, on the event loop, even if the connection has closed."""


class Dispatcher:
    """Used only on the event loop."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._shares = BodyShares(context.settings.bodies_max)

    def submit(self, body: bytes, client: Client) -> None:
        """Answer a request, at once or later. Every error becomes an error reply."""
        _Exchange(self._context, self._shares, body, client).begin()

    async def subscribe(
        self, body: bytes, is_connected: Callable[[], bool]
    ) -> AsyncGenerator[Reply]:
        """Yield the frames of a subscription. An error becomes the last frame."""
        context = self._context
        try:
            signed = _authenticate(read_envelope(body), is_subscription=True)
            colony = _admit(context, signed.caller)
            results = await context.workers.run(signed.handle, context, is_connected, colony=colony)
            async with aclosing(results):
                async for result in results:
                    yield success(signed.kind.reply_type, result, context.settings.zone)
        except Exception as error:
            yield failure(error)


class _Signed(NamedTuple):
    kind: MessageType[Any]
    envelope: Envelope
    caller: str

    def handle(self, context: Context, is_connected: Callable[[], bool]) -> Any:
        request = Request(self.envelope.message(), self.caller, context, is_connected)
        return self.kind.handle(request)


class _Exchange:
    """A request on its way to its reply. `_read`, `_handle` and `_load` may run in a thread."""

    _type = _reply_type = ""
    _is_answered = _has_share = False
    _colony: str | None = None
    _signed: _Signed | None = None
    _cancel: Callable[[], object] | None = None

    def __init__(self, context: Context, shares: BodyShares, body: bytes, client: Client) -> None:
        self._shares = shares
        self._context, self._body, self._size, self._client = context, body, len(body), client

    def begin(self) -> None:
        self._client.on_close = self._abandon
        if self._size >= BULK_BODY:  # the limit on the bytes of all bodies bounds this queue
            self._context.workers.call(self._read, self._enqueue, None, Cost.READING)
            return
        try:
            signed = self._read()
        except Exception as error:
            self._finish(error)
        else:
            self._enqueue(signed)

    def _read(self) -> _Signed:
        envelope = read_envelope(self._body)
        self._type = envelope.type if envelope.type in MESSAGE_TYPES else ""
        return _authenticate(envelope, is_subscription=False)

    def _enqueue(self, signed: _Signed | Exception) -> None:
        context, self._body = self._context, b""
        if isinstance(signed, Exception) or self._is_answered:
            self._finish(signed)
            return
        try:
            self._colony = colony = _admit(context, signed.caller)
            if self._size > SMALL:
                self._shares.take(colony, self._size)
                self._has_share = True
        except Exception as error:
            self._finish(error)
            return
        cost = Cost.BULK if self._size >= BULK_BODY else COSTS.get(self._type, Cost.MODERATE)
        if self._size >= MODERATE_BODY and cost is Cost.BOUNDED:
            cost = Cost.MODERATE
        self._signed, self._reply_type = signed, signed.kind.reply_type
        context.workers.call(self._handle, self._finish, colony, cost)

    def _handle(self) -> Any:
        if (signed := self._signed) is None:
            return None
        is_large = len(signed.envelope.payload) >= BULK_BODY
        if is_large and not self._context.roles.is_known(signed.caller):
            raise access_denied("the caller is unknown")  # decoding would hold the GIL for long
        return self._prepare(signed.handle(self._context, self._client.is_connected))

    def _prepare(self, result: Any) -> Any:
        """Encode a result, unless it needs more work."""
        if isinstance(result, Revocable):
            return Revocable(self._prepare(result.value), result.revoke)
        return result if isinstance(result, (Later, LargeProcess)) else self._encode(result)

    def _load(self, large: LargeProcess, revoke: Callable[[], object] | None) -> Any:
        try:
            reply = None if self._is_answered else self._encode(large.load())
        except Exception:
            if revoke is not None:
                revoke()
            raise
        return reply if revoke is None else Revocable(reply, revoke)

    def _finish(self, outcome: Any) -> None:
        outcome, revoke = outcome if isinstance(outcome, Revocable) else (outcome, None)
        if isinstance(outcome, LargeProcess):
            load = partial(self._load, outcome, revoke)
            self._context.workers.call(load, self._finish, self._colony, Cost.BULK)
            return
        if revoke is not None and (self._is_answered or not self._client.is_connected()):
            revoke()
        if self._is_answered:
            return
        try:
            if isinstance(outcome, Later):
                self._cancel = outcome.start(self._finish)
                return
            reply = self._encode(outcome)
        except Exception as error:
            reply = failure(error)
        self._is_answered = True
        if self._has_share:
            self._shares.release(self._colony, self._size)
        self._client.on_close = self._cancel = self._signed = None
        self._client.send(Reply(reply.status, reply.body, self._type))
        if reply.status is HTTPStatus.OK:
            self._context.process_feed.read_soon()

    def _encode(self, outcome: Any) -> Reply:
        if isinstance(outcome, Reply):
            return outcome
        if isinstance(outcome, Exception):
            return failure(outcome)
        return success(self._reply_type, outcome, self._context.settings.zone)

    def _abandon(self) -> None:
        """Free the request. A call that is still queued then does nothing."""
        cancel, self._body = self._cancel, b""
        self._finish(RequestError(HTTPStatus.REQUEST_TIMEOUT, "the client has disconnected"))
        if cancel is not None:
            cancel()


def _authenticate(envelope: Envelope, is_subscription: bool) -> _Signed:
    kind = MESSAGE_TYPES.get(envelope.type)
    if kind is None:
        raise access_denied(f"unknown payloadtype {envelope.type[:80]!r:.80}")
    if kind.is_subscription != is_subscription:
        path = "/api" if is_subscription else "/pubsub"
        raise bad_request(f"{envelope.type} must be sent to {path}")
    caller = "" if kind.role is Role.ANYONE else recover_id(envelope.payload, envelope.signature)
    return _Signed(kind, envelope, caller)


def _admit(context: Context, caller: str) -> str | None:
    """Note the caller's heartbeat, and return its colony.

    Raises RequestError if the colony has too many pending calls.
    """
    context.callers.add(caller)
    colony = context.roles.colony_of(caller)
    if not context.workers.has_room(colony, context.settings.pending_max):
        text = "the server is overloaded. Try again later"
        raise RequestError(HTTPStatus.SERVICE_UNAVAILABLE, text)
    return colony
