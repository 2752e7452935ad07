"""The client whose call a node's thread is executing, and the time limit of that call's waits."""

import math
import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

from velocity._core.limits import remaining
from velocity._core.waiting import steady_clock

REPLY_SHARE, REPLY_MAX = 0.1, 0.25  # of a client's timeout, and seconds: kept for the reply


class Caller(NamedTuple):
    """One connection of a client. The defaults describe a caller in this process."""

    connection: int = 0  # a random id, which a fence may name
    timeout: float = math.inf  # of each wait
    fails_over: bool = False  # it has the addresses of other nodes
    limit: float = math.inf  # when the current call's own timeout ends, on the steady clock


def caller_of(options: Mapping[str, Any]) -> Caller:
    """Describe a new connection whose HELLO has these options."""
    timeout = options.get("timeout", math.inf)
    return Caller(
        int.from_bytes(os.urandom(8), "little") >> 1,
        timeout - min(timeout * REPLY_SHARE, REPLY_MAX),
        options.get("fails_over") is True,
    )


class _Served(threading.local):
    caller = Caller()
    extension = 0.0  # seconds


served = _Served()


@contextmanager
def extended(seconds: float) -> Iterator[None]:
    """Allow for work in the waits of this block. A client waits as long as its server responds."""
    served.extension = seconds
    try:
        yield
    finally:
        served.extension = 0.0


def current_caller() -> Caller:
    """Return this thread's caller, with the limit of the running call."""
    if (seconds := remaining()) is None:
        return served.caller
    return served.caller._replace(limit=steady_clock() + seconds)


def bounded_by_client(timeout: float) -> float:
    """Return `timeout`, or less if this thread's client does not wait that long."""
    return min(timeout, served.caller.timeout + served.extension)


def bounded(timeout: float) -> float:
    """Like `bounded_by_client`, and also within the running call's own timeout."""
    return min(bounded_by_client(timeout), remaining() or timeout)
