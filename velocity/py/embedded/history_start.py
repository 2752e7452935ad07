"""Keeps change streams from resuming across a migration.

The history of a migration's copy has an insert of every document, and none of the earlier deletes.
Its metadata therefore has the sequence number at which it replaced the original.
"""

from collections.abc import Callable

from velocity._core.errors import HistoryLostError
from velocity.py.embedded.metadata import Metadata, pack_definition, unpack

HISTORY_START = "history_start"


def with_history_start(metadata: bytes, sequence: int) -> bytes:
    return pack_definition(unpack(metadata) | {HISTORY_START: sequence})


def check_resumable(name: str, metadata: Metadata, since: int, end: Callable[[], int]) -> None:
    """A start beyond the last sequence number, which `end` may wait for, precedes a restore."""
    if since < (start := metadata.get(HISTORY_START, 0)) <= end():
        raise HistoryLostError(
            f"since={since} precedes the migration of collection {name!r} (the lowest valid value "
            f"is {start}). Read the collection again, then start a new change stream",
            start,
        )
