"""Checkpoint: how far the copy of one collection has come.

Copied ranges can always be skipped, because they will be verified. Verified ranges are skipped only
if both change streams can name every id that has changed since.
"""

import json
from typing import NamedTuple

from velocity.py.api.collection import Collection
from velocity.py.tools.copying.feeds import FeedPosition
from velocity.py.tools.copying.ranges import Bounds


class Checkpoint(NamedTuple):
    numbers: tuple[int, int]  # of the two collections, which a drop or a migration changes
    is_verifying: bool
    remaining: list[Bounds]
    documents: int  # that the pass has read
    newest: tuple[int, str]  # the modification time and the id of the newest of them
    source: FeedPosition | None  # the changes up to here are applied
    target: FeedPosition | None  # those up to here are verified, or will be by a pass

    def encode(self) -> str:
        remaining = [(low.hex(), high and high.hex()) for low, high in self.remaining]
        return json.dumps(self._asdict() | {"remaining": remaining})

    @classmethod
    def decode(cls, text: str) -> Checkpoint | None:
        """Return None for an unknown format. The copy then compares everything."""
        try:
            saved, bound = json.loads(text), bytes.fromhex
            return cls(**saved)._replace(
                numbers=tuple(saved["numbers"]),
                remaining=[(bound(low), high and bound(high)) for low, high in saved["remaining"]],
                newest=tuple(saved["newest"]),
                source=saved["source"] and FeedPosition(*saved["source"]),
                target=saved["target"] and FeedPosition(*saved["target"]),
            )
        except TypeError, ValueError:
            return None

    def is_from(self, source: Collection) -> bool:
        """Whether the source's position is of this database, and not of an earlier one."""
        if self.source and self.source.proof:  # which its feed checks
            return True
        stamp, id = self.newest
        document = source.get(id) if stamp else None
        return document is not None and document._stamp == stamp
