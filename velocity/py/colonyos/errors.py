"""The exception that the adapter adds to those of the database."""

from velocity._core.errors import VelocityError


class ProcessStateError(VelocityError):
    """The state of a process or graph does not allow the operation. Nothing was changed."""
