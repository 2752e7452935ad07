"""Errors in the input of a command."""

from __future__ import annotations


class InputError(Exception):
    """Bad input: one line that says what."""


class DamageError(InputError):
    """The same, and nothing behind it can be read."""
