"""Distinguishes exceptions raised by signal handlers from I/O errors of the same class."""

from __future__ import annotations

import sys

_IO_MODULES = {"velocity", "gevent", "eventlet", *sys.stdlib_module_names}


def reraise_interrupt(error: BaseException) -> None:
    """Raise the error again if the program raised it, in a signal handler or a callback.

    The usual time limit is a SIGALRM handler that raises TimeoutError, which is also an OSError and
    the timeout of a socket. It comes out of whatever call was waiting, and differs only in that the
    innermost frame of its traceback is the program's.
    """
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None:
        trace = trace.tb_next
    if trace is None or isinstance(error, ConnectionError):  # also through instrumented sockets
        return
    if str(trace.tb_frame.f_globals.get("__name__")).partition(".")[0] not in _IO_MODULES:
        raise error
