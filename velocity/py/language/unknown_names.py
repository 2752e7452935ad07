"""The error for an unknown operator, stage, option or keyword."""

from collections.abc import Collection

from velocity._core.errors import QueryError
from velocity._core.suggestions import similar

LISTED_MAX = 13  # a longer list of valid names would bury the message


def unknown_name(
    what: str, name: object, known: Collection[str], limit: int = LISTED_MAX
) -> QueryError:
    """Return an error that lists the valid names, if at most `limit`, and suggests one."""
    expected = f": expected one of {', '.join(known)}" if len(known) <= limit else ""
    return QueryError(f"unknown {what} {name!r:.80}{expected}", suggestions=similar(name, known))
