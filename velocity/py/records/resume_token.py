"""The places at which a change stream can start, and their form as a string."""

import re

from velocity._core.errors import QueryError
from velocity.py.records.change_event import ChangeEvent

SEQUENCE_MAX = 2**63 - 1
END = 2**63  # as a position: after all changes of a batch

Place = tuple[int, int]  # a sequence number, and a position in its batch or END


def token_of(place: Place) -> str:
    """Return the token that resumes after a place. Programs store it, so its form is permanent."""
    sequence, position = place
    return f"{sequence}:{'end' if position == END else position}"


def since_of(token: str) -> int | ChangeEvent:
    """Convert a token to a `since` that every backend and server accepts. Raises QueryError."""
    parts = re.fullmatch(r"([0-9]{1,19}):(end|[0-9]{1,9})", token)
    if parts is None or int(parts[1]) > SEQUENCE_MAX:
        raise QueryError(
            f"since must be a resume token such as '12:end', got {token!r:.80}. "
            "Pass a sequence number as an integer"
        )
    if parts[2] == "end":
        return int(parts[1])
    return ChangeEvent("update", "", None, 0, int(parts[1]), int(parts[2]))  # only these two count
