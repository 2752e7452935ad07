"""Storage modes and consistency levels. Both may be given as an enum or as a string."""

from enum import Enum, StrEnum
from typing import Literal

ModeName = Literal["memory-only", "memory-first", "hybrid", "persistent"]

VOTERS_FEW, VOTERS_MANY = 3, 5  # the numbers of voters without a replication_factor


class StorageMode(StrEnum):
    """Where documents are stored.

    Every argument that takes a storage mode also accepts its string, such as `"memory-first"`.
    In each mode on disk, a killed process loses no acknowledged write.

    Attributes:
        MEMORY_ONLY: All documents are in memory, and nothing is written to disk.
        MEMORY_FIRST: All documents are in memory and in a write-ahead log on disk. Those that do
            not fit in a container's memory limit are read from the disk.
        HYBRID: Documents are on disk, and the hot ones are in a cache of `cache_size`. After a
            restart or a kill, those are loaded again in the background.
        PERSISTENT: Documents are on disk. A cache of `cache_size` holds only those that calls have
            read or written since opening.
    """

    MEMORY_ONLY = "memory-only"
    MEMORY_FIRST = "memory-first"
    HYBRID = "hybrid"
    PERSISTENT = "persistent"

    @property
    def durable(self) -> bool:
        """Whether this mode stores documents in a data directory."""
        return self is not StorageMode.MEMORY_ONLY

    @property
    def bounded(self) -> bool:
        """Whether this mode keeps only a cache of `cache_size` in memory."""
        return self in (StorageMode.HYBRID, StorageMode.PERSISTENT)


class Consistency(StrEnum):
    """The consistency level of a collection or a read, from weakest to strongest.

    The levels differ only in a cluster: a single node satisfies all of them. Every argument that
    takes a level also accepts its string, such as `"strong"`.

    Attributes:
        LOCAL: The collection is not replicated. A read uses the node's own copy.
        EVENTUAL: Writes are replicated in the background, and the last write wins.
        QUORUM: A write returns when a majority of the nodes (or `quorum_size`) has it on disk, and
            a read on any node sees all acknowledged writes.
        STRONG: Like `QUORUM` with a majority, and reads of different documents are also consistent
            with each other.
    """

    LOCAL = "local"
    EVENTUAL = "eventual"
    QUORUM = "quorum"
    STRONG = "strong"

    @property
    def _level(self) -> int:
        """The level as a number, from 0 for `LOCAL` to 3 for `STRONG`."""
        return _LEVELS.index(self)

    @classmethod
    def _of_level(cls, level: int) -> Consistency:
        return _LEVELS[level]


# The positions are stored with each collection: never change them.
_LEVELS = (Consistency.LOCAL, Consistency.EVENTUAL, Consistency.QUORUM, Consistency.STRONG)


def choices(kind: type[Enum]) -> str:
    """Return the allowed values, for error messages."""
    return ", ".join(repr(member.value) for member in kind)
