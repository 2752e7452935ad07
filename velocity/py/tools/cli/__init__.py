"""The `velocity` command."""

from velocity.py.tools.cli.program import main

__all__ = ["main"]
