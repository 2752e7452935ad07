"""The fields `count` and `state` of the messages that list or remove processes and graphs."""

from collections.abc import Mapping

from velocity.py.colonyos.server.access import Request
from velocity.py.colonyos.server.protocol.errors import bad_request

COUNT_MAX = 100


def count_of(request: Request) -> int:
    count = request.integer("count")
    if not 0 <= count <= COUNT_MAX:
        raise bad_request(f"count must be from 0 to {COUNT_MAX}, got {count}")
    return count


def for_state[T](request: Request, choices: Mapping[int, T]) -> T:
    """Return the choice for the message's state."""
    state = request.integer("state")
    if state not in choices:
        raise bad_request(f"state must be one of {sorted(choices)}, got {state}")
    return choices[state]
