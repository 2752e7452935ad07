"""Turns the body of a request into its reply: parses, authenticates and calls the handler."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from functools import partial
from inspect import isasyncgenfunction
from typing import Any

from velocity.py.colonyos.server.access import MessageType, Request, Role
from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.messages.table import MESSAGE_TYPES
from velocity.py.colonyos.server.protocol.envelope import (
    Envelope,
    Reply,
    failure,
    read_envelope,
    success,
)
from velocity.py.colonyos.server.protocol.errors import access_denied, bad_request
from velocity.py.colonyos.server.protocol.signatures import recover_id
from velocity.py.colonyos.server.waiting.results import Later, Revocable, hand_over


async def answer(context: Context, body: bytes, is_connected: Callable[[], bool]) -> Reply:
    """Return the reply to a request. Every error becomes an error reply."""

    known_type = ""

    def begin() -> Reply | Revocable | Later:
        nonlocal known_type
        envelope = read_envelope(body)
        known_type = envelope.type if envelope.type in MESSAGE_TYPES else ""
        kind, request = _authenticate(context, envelope, is_connected, is_subscription=False)
        result = kind.handle(request)
        if isinstance(result, Later):
            return Later(partial(_finish, kind.reply_type, result))
        if isinstance(result, Revocable):
            return Revocable(success(kind.reply_type, result.value), result.revoke)
        return success(kind.reply_type, result)

    try:
        result = await hand_over(context.workers, begin, is_connected)
        reply = result if isinstance(result, Reply) else await result.resume()
    except Exception as error:
        reply = failure(error)
    return Reply(reply.status, reply.body, known_type)


async def subscribe(
    context: Context, body: bytes, is_connected: Callable[[], bool]
) -> AsyncGenerator[Reply, None]:
    """Yield the frames of a subscription. An error becomes the last frame."""

    def begin() -> tuple[str, AsyncGenerator[Any, None]]:
        envelope = read_envelope(body)
        kind, request = _authenticate(context, envelope, is_connected, is_subscription=True)
        return kind.reply_type, kind.handle(request)

    try:
        reply_type, results = await context.workers.run(begin)
        async with aclosing(results):
            async for result in results:
                yield success(reply_type, result)
    except Exception as error:
        yield failure(error)


async def _finish(reply_type: str, later: Later) -> Reply:
    return success(reply_type, await later.resume())


def _authenticate(
    context: Context, envelope: Envelope, is_connected: Callable[[], bool], is_subscription: bool
) -> tuple[MessageType[Any], Request]:
    kind = MESSAGE_TYPES.get(envelope.type)
    if kind is None:
        raise access_denied(f"unknown payloadtype {envelope.type!r:.80}")
    if isasyncgenfunction(kind.handler) != is_subscription:
        path = "/api" if is_subscription else "/pubsub"
        raise bad_request(f"{envelope.type} must be sent to {path}")
    caller = "" if kind.role is Role.ANYONE else recover_id(envelope.payload, envelope.signature)
    return kind, Request(envelope.message(), caller, context, is_connected)
