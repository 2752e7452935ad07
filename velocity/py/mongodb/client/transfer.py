"""Counts the documents that the running call receives, and collects the reasons for them."""

import time
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from typing import Any

import bson

_SAMPLED_MIN = 8  # documents of a reply whose size is estimated before a cause is known


class Transfer:
    """What one call or cursor has received.

    Attributes:
        bytes: An estimate, from a sample of each reply.
        remedies: The remedy for each cause of work in the client.
        is_unfiltered: Whether MongoDB could evaluate no part of a filter.
    """

    def __init__(self) -> None:
        self.documents = self.bytes = 0
        self.seconds = 0.0
        self.remedies: dict[str, str] = {}
        self.is_unfiltered = False

    def measure[T](self, run: Callable[[], T]) -> T:
        token, began = _current.set(self), time.monotonic()
        try:
            return run()
        finally:
            self.seconds += time.monotonic() - began
            _current.reset(token)


_current: ContextVar[Transfer | None] = ContextVar("transfer", default=None)


def is_measuring() -> bool:
    return _current.get() is not None


def note(cause: str, remedy: str, *, unfiltered: bool = False) -> None:
    """Record why the client does work. The texts may name fields and operators, but no values.

    `cause` follows "because", and `remedy` is a sentence without its period.
    """
    if (transfer := _current.get()) is not None:
        transfer.remedies[cause] = remedy
        transfer.is_unfiltered |= unfiltered


def count_batch(batch: Sequence[Mapping[str, Any]]) -> None:
    if batch and (transfer := _current.get()) is not None:
        transfer.documents += len(batch)
        if len(batch) >= _SAMPLED_MIN or transfer.remedies:
            sampled = {0, len(batch) // 2, len(batch) - 1}
            sizes = sorted(len(bson.encode(batch[at])) for at in sampled)
            transfer.bytes += sizes[len(sizes) // 2] * len(batch)
