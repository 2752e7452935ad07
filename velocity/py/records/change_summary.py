"""ChangeSummary: consecutive changes, reduced to what a copy needs."""

import sys
from collections.abc import Sequence
from typing import NamedTuple

from velocity.py.records.change_event import ChangeEvent


class ChangeSummary(NamedTuple):
    ids: list[str]  # without duplicates
    sizes: list[int]  # of their documents, approximately, in bytes
    writes: int  # the number of changes, except for expiry
    newest: int  # the modification time of the last written document, in ns; 0 if there is none
    sequence: int  # of the last change
    position: int

    @classmethod
    def of(cls, events: Sequence[ChangeEvent]) -> ChangeSummary:
        """Requires at least one event."""
        documents = {each.id: each.document for each in events}
        stamps = (each.document._stamp for each in reversed(events) if each.document is not None)
        return cls(
            list(documents),
            list(map(sys.getsizeof, documents.values())),
            sum(each.kind != "expire" for each in events),
            next(stamps, 0),
            events[-1].sequence,
            events[-1].position,
        )
