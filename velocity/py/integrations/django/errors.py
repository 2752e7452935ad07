"""The error of an attempt that ended without an outcome."""


class WorkerLostError(Exception):
    """The worker of an attempt was killed, was interrupted, or lost its lease.

    It is never raised. It appears in `TaskResult.errors`, once for each such attempt.
    """
