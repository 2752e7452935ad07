"""The interface that every store implements, and the durability classes."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, Protocol

from bench.harness.data import Fields

# The durability classes and their labels. After `put` has returned:
#   none      the write is lost when the process exits
#   os        the write survives a killed process, but not necessarily a power failure
#   fsync     the write is on disk; a batch shares one fsync
DURABILITY = {
    "none": "In memory",
    "os": "No fsync",
    "fsync": "With fsync",
}
# The default cache size of VelocityDB's bounded modes, for every store that has a cache.
CACHE_MB = 100


class Peer(Protocol):
    def get(self, id: str) -> Mapping[str, object] | None: ...

    def read(self, id: str) -> Fields:
        """Return an existing document as a dict."""

    def put(self, id: str, fields: Fields) -> None: ...

    def put_batch(self, pairs: list[tuple[str, Fields]]) -> None:
        """Write atomically, with one fsync in class "fsync"."""

    def update(self, id: str, changes: Fields) -> None:
        """Update some fields of an existing document."""

    def delete(self, id: str) -> None: ...

    def count(self) -> int: ...

    def flush(self) -> None:
        """Pass all buffered writes to the operating system. For write-behind stores."""

    def close(self) -> None: ...


class Ordered(Peer, Protocol):
    def scan(self, start: str, limit: int) -> list[Fields]:
        """Return the first *limit* documents from *start*, in id order."""


class PackedPeer:
    """Base class of the stores that hold opaque bytes."""

    get: Callable[[str], Any]
    put: Callable[[str, Fields], None]

    @cached_property
    def read(self) -> Callable[[str], Fields]:
        return self.get  # a wrapper would add a call to each read

    def update(self, id: str, changes: Fields) -> None:
        fields = self.get(id)
        fields.update(changes)
        self.put(id, fields)

    def flush(self) -> None:
        pass


@dataclass(frozen=True)
class Tuning:
    """The settings that depend on the documents."""

    cache_mb: int = CACHE_MB
    large_documents: bool = False  # 1 kB or more


@dataclass(frozen=True)
class Variant:
    """A store with its settings. Open it on an empty directory, or on one that it has filled."""

    name: str
    durability: str
    settings: str
    open: Callable[[Path], Peer]
    # False if the data does not survive closing.
    persistent: bool = True
    # Only the variants that run YCSB and the sustained writes have this.
    open_tuned: Callable[[Path, Tuning], Ordered] | None = None

    @property
    def label(self) -> str:
        return f"{self.name} `{self.settings}`" if self.settings else self.name
