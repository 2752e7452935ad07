"""Errors that collect their context while they propagate out of a filter's compilation.

Callers of the compiler never see these classes: it raises a plain QueryError with the final text.
"""

from velocity._core.errors import QueryError


class ArgumentError(QueryError):
    """An operator's argument is invalid. The message lacks its subject: "requires a list"."""


class LocatedError(QueryError):
    """A complete message. It may start with the path to a part of the filter."""

    has_path = False


def on_field(field: str | None) -> str:
    """Return " on field 'name'", or "" for a condition on a bare value."""
    return "" if field is None else f" on field {field!r:.200}"


def inside(step: str, error: Exception) -> LocatedError:
    """Return the error with `step` at the start of its path, as in `$or[1].parts.$elemMatch`."""
    separator = "." if isinstance(error, LocatedError) and error.has_path else ": "
    return LocatedError.from_error(error, step + separator).amend(has_path=True)


def of_field(field: str, error: Exception) -> LocatedError:
    """Return the error of a field's condition, with the field in its message."""
    return error if isinstance(error, LocatedError) else inside(field or "''", error)


def of_operator(op: str, field: str | None, error: Exception) -> LocatedError:
    """Return the error of an operator's argument, with the operator and field in its message."""
    if isinstance(error, LocatedError):
        return error
    separator = " " if isinstance(error, ArgumentError) else ": "
    return LocatedError.from_error(error, f"{op}{on_field(field)}{separator}")
