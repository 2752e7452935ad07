"""The database that an import writes to."""

from collections.abc import Callable
from typing import Protocol

from velocity.py.api.backend import Capabilities
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.tools.transfer.progress import Progress

Define = Callable[[VelocityDB], object]  # creates a collection


class Target(Protocol):
    """A database that may not exist yet.

    Attributes:
        shard: Whether new collections may be sharded.
    """

    shard: bool

    def capabilities(self) -> Capabilities | None:
        """Return those of the database, or None if it does not exist."""

    def find(self, name: str) -> Collection | None:
        """Return an existing collection, without creating anything."""

    def open(self) -> VelocityDB:
        """Return the database, and create it if necessary."""

    def seed_directory(self) -> str | None:
        """Return the directory for the seed of generated ids, if there is one."""

    def progress(self, label: str, total: int | None) -> Progress: ...

    def skipped(self, error: str) -> None:
        """Report an invalid document at once, since a pipe may never end."""

    def stopped(self, error: BaseException, hint: str) -> None:
        """Report how to resume after an error that is not the file's."""
