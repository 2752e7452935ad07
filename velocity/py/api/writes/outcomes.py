"""Keeps `UnavailableError.outcome` truthful for calls that take several steps.

A step reports only its own outcome, which may differ from that of the call.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from velocity._core.errors import UnavailableError
from velocity._core.limits import unlimited

SETTLED = ""  # the ticket of a call that has no step in flight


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
        add_progress(error, progress)
        raise


def add_progress(error: UnavailableError, progress: str) -> None:
    """Make the error of a step describe a call whose earlier steps took effect."""
    if error.outcome == "unknown":
        error.amend(effect=f"{error.effect}. {progress}" if error.effect else progress)
    else:
        error.amend(outcome="unknown", effect=progress, ticket=SETTLED)


def add_attempt(error: UnavailableError, repeated: UnavailableError) -> None:
    """Make an error's ticket also cover a later attempt whose outcome is unknown."""
    first, second = error.ticket, repeated.ticket
    error.ticket = None if first is None or second is None else f"{first} {second}"
