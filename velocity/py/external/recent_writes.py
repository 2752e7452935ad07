"""RecentWrites: tells a scan whether a backend has written to the page that it holds."""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

WRITES_KEPT = 256
IDS_KEPT = 64  # of one write


class Write(NamedTuple):
    """None stands for any collection, or any id."""

    number: int | None
    ids: Sequence[str] | None


class RecentWrites:
    """Thread-safe without a lock, because a deque is appended to and copied atomically."""

    def __init__(self) -> None:
        self._writes = deque([Write(None, None)], WRITES_KEPT)

    @property
    def last(self) -> Write:
        return self._writes[-1]

    def add(self, number: int | None, ids: Sequence[str] | None) -> None:
        is_kept = ids is not None and len(ids) <= IDS_KEPT and all(type(id) is str for id in ids)
        self._writes.append(Write(number, ids if is_kept else None))

    def may_affect(self, after: Write, number: int, low: bytes, high: bytes | None) -> bool:
        """Whether a later write may have changed a document with `low <= id < high`."""
        for write in reversed(self._writes.copy()):
            if write is after:
                return False
            if write.number in (None, number):
                if write.ids is None:
                    return True
                keys = (id.encode("utf-8", "surrogatepass") for id in write.ids)
                if any(low <= key and (high is None or key < high) for key in keys):
                    return True
        return True
