"""Distinguishes the failures of a connection from the exceptions of signal handlers.

A failure has an errno or a class of its own. A socket's timeout has neither, so the code that waits
converts it to SocketTimeout.
"""

from collections.abc import Callable
from typing import Any

from velocity._core.interrupts import reraise_interrupt
from velocity._core.waiting import steady_clock
from velocity.py.runtime.threads import runs_signal_handlers
from velocity.py.wire.frames import PeerClosed

TIMED_OUT = "timed out"  # the argument of the socket module's TimeoutError
TIMER_SLACK = 0.002  # seconds by which a timer may expire early


class SocketTimeout(TimeoutError):
    """The timeout of a client's socket has expired."""


def timed[T](timeout: float | None, call: Callable[..., T], *args: Any) -> T:
    """Run a call that waits for a socket with this timeout. Raises SocketTimeout."""
    start = steady_clock()
    try:
        return call(*args)
    except TimeoutError as error:
        is_due = timeout is not None and steady_clock() - start >= timeout - TIMER_SLACK
        if error.args == (TIMED_OUT,) and (is_due or not runs_signal_handlers()):
            raise SocketTimeout(TIMED_OUT) from None
        raise


def reraise_unless_broken(error: BaseException) -> None:
    """Raise an OSError or EOFError again, unless it reports the failure of a connection."""
    if isinstance(error, (ConnectionError, PeerClosed, SocketTimeout)):
        return
    reraise_interrupt(error)  # also under gevent, which passes it to the main greenlet
    is_bare = isinstance(error, EOFError) or (isinstance(error, OSError) and error.errno is None)
    if is_bare and runs_signal_handlers():
        raise error
