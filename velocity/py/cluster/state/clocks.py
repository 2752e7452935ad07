"""The clocks that order the writes of a document in an eventual collection.

A rewrite (rewrites.py) keeps the stamp of the write that it completes, and extends the node's name.
It thus sorts directly after that write, also on nodes of releases that make no rewrites.
"""

from collections.abc import Mapping

from velocity._core.document import Document

Clock = tuple[int, str]  # a stamp, and the node that issued it; the greater node wins a tie
NEVER: Clock = (0, "")
ALL_NODES = ""  # the origin of a stamp that the watermarks of all nodes have reached
_SEPARATOR = "\0"  # sorts before every character of a node's name


def clock_of(document: Document | None, record: Document | None, name: str) -> Clock:
    """Return the clock of the last write or deletion of a document. `name` is this node."""
    if record is not None and (document is None or record._stamp > document._stamp):
        return record.get("clock", record._stamp), record["node"]
    return NEVER if document is None else (document._stamp, name)


def rewrite_clock(base: Clock, version: int, rewriter: str) -> Clock:
    """Return the clock with which a node rewrites the write at `base` as this version."""
    return base[0], _SEPARATOR.join([origin_of(base), f"{version:016x}", rewriter])


def is_rewrite(clock: Clock) -> bool:
    return _SEPARATOR in clock[1]


def origin_of(clock: Clock) -> str:
    """Return the node that issued the stamp."""
    return clock[1].partition(_SEPARATOR)[0]


def is_delivered(clock: Clock, watermarks: Mapping[str, int]) -> bool:
    """Whether a node with these watermarks has received the write, or the base of the rewrite."""
    origin = origin_of(clock)
    return origin == ALL_NODES or clock[0] <= watermarks.get(origin, 0)
