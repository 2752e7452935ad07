"""Errors in a user's input: a file, an argument or the parameter of a request."""

from __future__ import annotations


class InputError(Exception):
    """Invalid input. The message is one line."""


class CorruptInputError(InputError):
    """Invalid input after which the rest of the file cannot be read."""
