"""Builds signatures for methods that delegate to other methods."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any


def method_signature(method: Callable[..., Any], first: tuple[str, ...]) -> inspect.Signature:
    """Return the method's signature with its first parameter (self) replaced by `first`."""
    kind = inspect.Parameter.POSITIONAL_OR_KEYWORD
    own = list(inspect.signature(method).parameters.values())[1:]
    return inspect.Signature([*(inspect.Parameter(name, kind) for name in first), *own])
