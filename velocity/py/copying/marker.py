"""Marker: a collection in the target that lists the unfinished copies.

It has one document for each collection that a copy may overwrite, with the location of the source
and a token of the run. It holds no position, because a source that has changed since must be
compared from its start anyway.
"""

from __future__ import annotations

import secrets
from contextlib import suppress

from velocity._core.errors import ConflictError, NotFoundError, PermissionDeniedError
from velocity.py.api.database import VelocityDB
from velocity.py.copying.endpoints import is_node

MARKER = "_velocity_copy"


class Marker:
    def __init__(self, target: VelocityDB, source: str) -> None:
        self._target, self.source = target, source
        self._run = secrets.token_hex(8)
        self._claimed: set[str] = set()

    def sources(self) -> dict[str, str]:
        """Return the source of each collection that has an unfinished copy."""
        return {name: fields["source"] for name, fields in _entries(self._target).items()}

    @property
    def can_shard(self) -> bool:
        """Whether the target distinguishes unsharded collections, such as the marker."""
        return not self._target._handle(MARKER)._sharded

    def claim(self, names: list[str]) -> None:
        """Durably record that this run writes to these collections."""
        level = "strong" if is_node(self._target) else None  # a run may resume on another node
        marker = self._target.create_collection(
            MARKER, consistency=level, if_not_exists=True, shard=False
        )
        marker.put_many((name, {"source": self.source, "run": self._run}) for name in names)
        self._claimed.update(names)
        self._flush()

    def check(self) -> None:
        """Raise ConflictError unless this run still has all its collections."""
        entries = _entries(self._target)
        for name in sorted(self._claimed):
            if entries.get(name, {}).get("run") != self._run:
                raise ConflictError(
                    f"another copy has taken over collection {name!r} of the target. Run only one "
                    "copy of a collection at a time"
                )

    def is_in(self, db: VelocityDB) -> bool:
        """Whether a database has this run's claims, and so is the target."""
        return any(each["run"] == self._run for each in _entries(db).values())

    def release(self, name: str) -> None:
        self._target[MARKER].delete(name)
        self._claimed.discard(name)

    def remove(self) -> None:
        """Make the copy durable, and then release all its collections in one step."""
        self._flush()
        if _entries(self._target).keys() - self._claimed:
            self._target[MARKER].delete_many(self._claimed)
        else:
            with suppress(NotFoundError):
                self._target.drop_collection(MARKER)
        self._flush()

    def _flush(self) -> None:
        with suppress(PermissionDeniedError):  # requires the admin role
            self._target.flush()


def _entries(db: VelocityDB) -> dict[str, dict[str, str]]:
    return {each.id: each.to_dict() for each in db[MARKER].scan()} if MARKER in db else {}
