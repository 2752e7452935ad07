"""Serialization of errors as class name, arguments and attributes.

Only VelocityDB's own and Python's built-in classes are instantiated.
"""

import builtins
import sys
from typing import Any

from velocity._core.errors import UnavailableError, VelocityError

_OURS = sys.modules[VelocityError.__module__]
_KNOWN: dict[str, type[Exception]] = {
    name: kind
    for module in (builtins, _OURS)
    for name, kind in vars(module).items()
    if isinstance(kind, type) and issubclass(kind, Exception)
}

# Clients compare the bytes of the stop notice, so it must not change. It has no code.
STOP_DATA = {
    "type": "UnavailableError",
    "args": ["the server stops: connect again, or to another"],
    "attributes": {"outcome": "not-applied"},
}

# The sentence that states the `outcome` of an UnavailableError.
OUTCOME_TEXT = {
    "not-applied": "The request had no effect",
    "unknown": "The outcome is unknown, so check whether the request was applied before you retry",
}


def unavailable(problem: str, outcome: str, **attributes: Any) -> UnavailableError:
    """Return an error whose message states its outcome."""
    return UnavailableError(problem, outcome, effect=OUTCOME_TEXT[outcome], **attributes)


def error_data(error: Exception) -> dict[str, Any]:
    """Serialize an error. An unknown class is replaced by its nearest known base class."""
    kind = next(each for each in type(error).__mro__ if _KNOWN.get(each.__name__) is each)
    attributes = dict(vars(error))
    if isinstance(error, VelocityError):
        if error.code == "shutting_down":
            return STOP_DATA
        attributes["code"] = error.code
    return {"type": kind.__name__, "args": list(error.args), "attributes": attributes}


def error_of(data: dict[str, Any]) -> Exception:
    """Deserialize the result of `error_data`."""
    kind = _KNOWN.get(str(data.get("type")), VelocityError)
    args = data.get("args") or []
    error = kind(*args)
    error.args = tuple(args)
    vars(error).update(data.get("attributes") or {})
    if isinstance(error, VelocityError):
        error.suggestions = tuple(error.suggestions)
        if data == STOP_DATA:
            error.code = "shutting_down"
    return error
