"""Keeps `UnavailableError.outcome` truthful for calls that take several steps.

A step reports only its own outcome, which may differ from that of the call.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from velocity._core.errors import UnavailableError
from velocity._core.limits import unlimited


@contextmanager
def preparing() -> Iterator[None]:
    """Enclose steps whose writes no reader can observe, before the step that takes effect."""
    try:
        yield
    except UnavailableError as error:
        error.outcome = "not-applied"
        raise


@contextmanager
def finishing(progress: str) -> Iterator[None]:
    """Enclose the steps after one that took effect. `progress` is a sentence that describes it.

    No timeout or cancellation interrupts them.
    """
    try:
        with unlimited():
            yield
    except UnavailableError as error:
        earlier = f"{error.effect}. " if error.effect and error.outcome == "unknown" else ""
        error.amend(outcome="unknown", effect=earlier + progress)
        raise
