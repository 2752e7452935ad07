"""Distinguishes exceptions raised by signal handlers from I/O errors of the same class."""

import os


def reraise_interrupt(error: BaseException) -> None:
    """Raise a timeout or an interruption again, unless the operating system has reported it.

    The usual time limit is a SIGALRM handler that raises TimeoutError, which is also an OSError.
    The error of a system call differs in that it has an errno and the system's text for it, also
    after it has passed through the program's wrapper of that call.
    """
    if isinstance(error, (TimeoutError, InterruptedError)):
        if not isinstance(error.errno, int) or error.strerror != os.strerror(error.errno):
            raise error
