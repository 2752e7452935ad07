"""Bounds a node's waits by the timeout of the client whose call it is executing."""

from __future__ import annotations

import math
import threading

REPLY_SHARE, REPLY_MAX = 0.1, 0.25  # of a client's timeout, and seconds: kept for the reply


class _Client(threading.local):
    timeout = math.inf


_client = _Client()


def serve_client(timeout: float | None) -> None:
    """Make this thread work for a client with this timeout, until the next call."""
    _client.timeout = timeout - min(timeout * REPLY_SHARE, REPLY_MAX) if timeout else math.inf


def bounded(timeout: float) -> float:
    """Return `timeout`, or less if this thread's client does not wait that long."""
    return min(timeout, _client.timeout)
