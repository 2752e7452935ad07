"""Marker: a collection in the target that lists the unfinished copies.

It has one document for each collection that a copy may overwrite, with the location of the source,
a token of the run, and a `checkpoint`. That is valid only if `checkpoint_run` is the same token, so
a run that was taken over cannot leave one. Release 0.2.0 stored neither field.

Its `horizon` is raised before each write, to at least the modification times of the documents. A
later modification time in the target therefore reveals another writer, also after a crash.
"""

import secrets
import time
from contextlib import suppress
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError, NotFoundError, PermissionDeniedError
from velocity.py.api.database import VelocityDB
from velocity.py.records.copying import MARKER
from velocity.py.tools.copying.checkpoint import Checkpoint
from velocity.py.tools.copying.endpoints import is_node


class Marker:
    def __init__(self, target: VelocityDB, source: str) -> None:
        self._target, self.source = target, source
        self._run = secrets.token_hex(8)
        self._claimed: set[str] = set()
        self._horizons: dict[str, int] = {}
        self._checkpoints: dict[str, str] = {
            name: fields["checkpoint"]
            for name, fields in _entries(target).items()
            if fields["source"] == source and fields.get("checkpoint_run") == fields["run"]
        }

    def sources(self) -> dict[str, str]:
        """Return the source of each collection that has an unfinished copy."""
        return {name: fields["source"] for name, fields in _entries(self._target).items()}

    def claim(self, names: list[str]) -> None:
        """Durably record that this run writes to these collections."""
        level = "strong" if is_node(self._target) else None  # a run may resume on another node
        marker = self._target.create_collection(
            MARKER, consistency=level, if_not_exists=True, shard=False
        )
        horizons = {name: max(time.time_ns(), self.horizon(name)) for name in names}
        fields = {"source": self.source, "run": self._run, "checkpoint_run": self._run}
        saved = {name: self._checkpoints.get(name, "") for name in names}
        marker.put_many(
            (name, {**fields, "horizon": horizons[name], "checkpoint": saved[name]})
            for name in names
        )
        self._claimed.update(names)
        self._horizons.update(horizons)
        self._flush()

    def checkpoint(self, name: str) -> Checkpoint | None:
        return Checkpoint.decode(self._checkpoints.get(name, ""))

    def save(self, name: str, checkpoint: Checkpoint) -> None:
        if (text := checkpoint.encode()) != self._checkpoints.get(name):
            self._update(name, {"checkpoint": text, "checkpoint_run": self._run})
            self._checkpoints[name] = text

    def horizon(self, name: str) -> int:
        """Return the latest modification time, in ns, that a copy may have written."""
        entry = self._target[MARKER].get(name) if MARKER in self._target else None
        return 0 if entry is None else int(entry["horizon"])

    def announce(self, name: str, documents: list[Document]) -> None:
        """Call this before writing documents to a collection."""
        newest = max(each._stamp for each in documents)
        if newest > self._horizons[name]:
            self.raise_horizon(name, newest)

    def raise_horizon(self, name: str, newest: int = 0) -> None:
        """Raise the horizon to the present, or to `newest` if that is later."""
        horizon = max(newest, time.time_ns())
        self._update(name, {"$max": {"horizon": horizon}})
        self._horizons[name] = horizon

    def _update(self, name: str, update: dict[str, Any]) -> None:
        with suppress(NotFoundError):  # another run has finished the copy, which `check` reports
            self._target[MARKER].update(name, update)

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
        self._checkpoints.pop(name, None)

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


def _entries(db: VelocityDB) -> dict[str, dict[str, Any]]:
    return {each.id: each.to_dict() for each in db[MARKER].scan()} if MARKER in db else {}
