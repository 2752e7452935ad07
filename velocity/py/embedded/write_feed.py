"""Reports which watched collections are written, so that one thread can serve many watches."""

from typing import NamedTuple, Protocol

from velocity._core.engine import Engine, wait_for_watched_write, written_collections


class Written(NamedTuple):
    """The collections that may have changed, up to a sequence number."""

    sequence: int
    numbers: list[int]


class WriteFeed(Protocol):
    """The writes to the watched collections of an engine, numbered as by its watches."""

    def written_after(self, sequence: int) -> Written:
        """Return the collections that were written or dropped after `sequence`."""

    def wait(self, sequence: int, seconds: float) -> None:
        """Block until a write follows `sequence`, or for `seconds`."""


class EngineWriteFeed(NamedTuple):
    """The WriteFeed of an engine whose watches add `base` to its sequence numbers."""

    engine: Engine
    base: int

    def written_after(self, sequence: int) -> Written:
        reached, numbers = written_collections(self.engine, max(sequence - self.base, 0))
        return Written(self.base + reached, numbers)

    def wait(self, sequence: int, seconds: float) -> None:
        wait_for_watched_write(self.engine, max(sequence - self.base, 0), seconds)
