"""The fixture of the tests of `velocity worker`."""

from support.worker_command import start

__all__ = ["start"]
