"""Lets a test write while its transaction is open, as a concurrent writer would."""

from collections.abc import Callable
from contextvars import copy_context


def outside[**P, T](call: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Make a call outside the caller's transaction block. A coroutine needs its own task."""
    return copy_context().run(call, *args, **kwargs)
