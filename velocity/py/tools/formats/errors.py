"""Errors in a user's input: a file, an argument or the parameter of a request."""

from collections.abc import Sequence
from importlib import import_module
from typing import Any

from velocity._core.suggestions import did_you_mean
from velocity.py.runtime.extras import missing_extra


class InputError(Exception):
    """Invalid input. The message is one line."""


class PathError(InputError):
    """A file or a directory cannot be used. The message begins with its path."""


class CorruptInputError(InputError):
    """Invalid input after which the rest of the file cannot be read."""


def not_found(kind: str, name: str, available: Sequence[object]) -> InputError:
    """Return the error for a missing sheet, table or list, with the nearest name or all names."""
    if not available:
        return InputError(f"{kind} {name!r} not found: there are no {kind}s to import")
    suggestion = did_you_mean(name, map(str, available))
    listing = f". Available {kind}s: {', '.join(map(repr, available))}"
    return InputError(f"{kind} {name!r} not found{suggestion or listing}")


def library(module: str, feature: str, package: str | None = None) -> Any:
    """Import an optional library. Raises InputError, which names the package and its extra."""
    try:
        return import_module(module)
    except ImportError:
        raise InputError(missing_extra(feature, package or module, "files")) from None
