"""Passes the limits of the running call on to a server."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from velocity._core.errors import ConfigError
from velocity._core.limits import check, checked, is_cancelled, on_cancel, remaining
from velocity.py.client.connection import Connection
from velocity.py.wire.features import LIMITS, Features
from velocity.py.wire.frames import Message


def with_lists(
    args: Sequence[Any], kwargs: Mapping[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Read the iterators among the arguments into lists, within the limits of the call."""

    def listed(argument: Any) -> Any:
        return list(checked(argument)) if isinstance(argument, Iterator) else argument

    return tuple(map(listed, args)), {name: listed(each) for name, each in kwargs.items()}


def with_timeout(
    encode: Callable[[Mapping[str, Any]], bytes], kwargs: Mapping[str, Any]
) -> Callable[[Features], bytes]:
    """Return the payload function for Pool.exchange. Each attempt gets the time that is left."""

    def payload(features: Features) -> bytes:
        if LIMITS not in features:
            raise ConfigError(
                "the server does not support the timeout argument. Upgrade the server, or omit it"
            )
        return encode({**kwargs, "timeout": remaining()})

    return payload


def request_cancellable(connection: Connection, kind: int, payload: bytes) -> Message:
    """Like Connection.request. Cancelling the call disconnects, which stops it on the server."""
    with on_cancel(connection.shut_down):
        reply = connection.request(kind, payload)
    if is_cancelled():  # `shut_down` may still run, so no other call may get the connection
        connection.close()
        check()
    return reply
