"""The ticket of an error, which names the origin of a write whose outcome is unknown."""

import re

from velocity._core.errors import QueryError

_TICKET = re.compile("([0-7][0-9a-f]{15})-([0-7][0-9a-f]{15})")


def ticket_for(session: int, connection: int = 0) -> str:
    """Return the ticket of one run of a node, or of one connection to it. Ids have 63 bits."""
    return f"{session:016x}-{connection:016x}"


def parse_ticket(ticket: object) -> tuple[int, int]:
    """Return the arguments of `ticket_for`. Raises QueryError."""
    match = _TICKET.fullmatch(ticket) if isinstance(ticket, str) else None
    if match is None:
        raise QueryError(f"settle requires the error of a write or its ticket, got {ticket!r:.80}")
    return int(match[1], 16), int(match[2], 16)
