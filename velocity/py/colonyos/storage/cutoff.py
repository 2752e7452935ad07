"""Separates the documents that an operation applies to from those that came after its start.

It compares commit timestamps, which order writes even if the clocks of nodes differ. They go back
only when the database's clock is set back.
"""

from datetime import datetime, timedelta

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING, WAITING
from velocity.py.colonyos.storage.operations import Operation

SKEW_MAX = timedelta(minutes=1)  # on some backends, timestamps come from the clients' clocks
CUTOFF_FIELDS = ("sequence", "statesequence", "starttime")


class Cutoff:
    """`fence` is the result of Sequence.fence() when the operation began."""

    def __init__(self, operation: Operation, fence: int | None = None) -> None:
        self._operation, self._fence = operation, fence
        self._start = self._present = operation.start_time()
        self._was_set_back = False

    def check_clock(self, page: list[Document]) -> None:
        """Detect timestamps in the future. Call it for each page, outside a step."""
        latest = max(each.modified for each in page)
        if latest > self._present + SKEW_MAX:
            present = self._operation.renew()
            self._present = present or self._present
            self._was_set_back = present is not None and latest > present + SKEW_MAX

    def includes(self, document: Document, state: int | None) -> bool:
        """Return True if the document existed at the start, and was in `state` unless None."""
        if not self._precedes(document.created, document.get("sequence", 0)):
            return False
        transition = document.get("statesequence", 0)
        if state is None or self._precedes(document.modified, transition):
            return True
        if state == RUNNING:
            return self._precedes(document["starttime"], transition)
        return state == WAITING and not transition

    def _precedes(self, time: datetime, number: int) -> bool:
        if self._fence is not None and number > self._fence:
            return False
        return time <= self._start or (self._was_set_back and time > self._present + SKEW_MAX)
