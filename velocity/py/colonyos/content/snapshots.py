"""Snapshots: the ids of the files at or below a label at one point in time.

Removing a file does not change a snapshot.
"""

from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError, DuplicateKeyError, NotFoundError, UniqueError
from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.content.file_labels import at_or_below, is_at_or_below
from velocity.py.colonyos.identifiers import random_id
from velocity.py.colonyos.storage.documents import all_where, count_where, first_where, remove_where
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.sequence import FILES, counter
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_texts,
    checked,
    id_or_new,
    insert_once,
    now,
)
from velocity.py.colonyos.types.content import Snapshot

_BY_REVISION = ["label", "name", "sequencenr"]
_STORED = StoredForm(Snapshot, "snapshotid")


class Snapshots(Store):
    """Snapshots, unique by id and by name in their colony."""

    def create_snapshot(self, colony_name: str, label: str, name: str) -> Snapshot:
        """Create and return a snapshot of the newest revisions at or below a label.

        The file ids are ordered by label, then name. The snapshot is empty if no file has the label
        itself.

        Args:
            colony_name: The colony's name.
            label: The label. One trailing `/` is ignored.
            name: The snapshot's name.

        Raises:
            DuplicateKeyError: If the name already exists in the colony.
        """
        data = self._data
        check_texts(colony_name=colony_name, label=label, name=name)
        snapshot = Snapshot(
            snapshotid=random_id(), colonyname=colony_name, label=label.removesuffix("/"), name=name
        )

        def take(step: Step) -> None:
            snapshot.added = now()
            snapshot.fileids = _newest_files(data, step, colony_name, snapshot.label)
            step.insert("snapshots", snapshot.snapshotid, _fields(data, snapshot))

        try:
            self._atomically(take)
        except UniqueError:
            raise DuplicateKeyError(f"{_named(snapshot)} already exists") from None
        return snapshot

    def add_snapshot(self, snapshot: Snapshot) -> None:
        """Add a snapshot with the file ids that it already contains.

        Args:
            snapshot: The snapshot. An empty `snapshotid` is replaced with a new id. If `added` is
                `ZERO_TIME`, the current time is stored.

        Raises:
            DuplicateKeyError: If the id, or the name in the colony, already exists.
        """
        data = self._data
        id, fields = snapshot_document(data, snapshot)
        if snapshot.added == ZERO_TIME:
            fields["added"] = now()
        insert_once(data.snapshots, id, fields, f"{_named(snapshot)} or with id {id!r}")
        snapshot.snapshotid = id

    def get_snapshot_by_id(self, colony_name: str, snapshot_id: str) -> Snapshot:
        """Return the colony's snapshot with this id.

        Args:
            colony_name: The colony's name.
            snapshot_id: The snapshot's id.

        Raises:
            NotFoundError: If the snapshot does not exist.
        """
        found = first_where(self._data.snapshots, {"_id": snapshot_id, "colonyname": colony_name})
        if found is None:
            raise NotFoundError(f"colony {colony_name!r} has no snapshot with id {snapshot_id!r}")
        return _snapshot(found)

    def get_snapshot_by_name(self, colony_name: str, name: str) -> Snapshot:
        """Return the colony's snapshot with this name.

        Args:
            colony_name: The colony's name.
            name: The snapshot's name.

        Raises:
            NotFoundError: If the snapshot does not exist.
        """
        found = first_where(self._data.snapshots, {"colonyname": colony_name, "name": name})
        if found is None:
            raise NotFoundError(f"colony {colony_name!r} has no snapshot named {name!r}")
        return _snapshot(found)

    def get_snapshots_by_colony_name(self, colony_name: str) -> list[Snapshot]:
        """Return a colony's snapshots, newest first.

        Args:
            colony_name: The colony's name.
        """
        return _snapshots(self._data, ["-added", "-sequence"], colony_name)

    def get_snapshots(self, colony_name: str) -> list[Snapshot]:
        """Return a colony's snapshots in insertion order.

        Args:
            colony_name: The colony's name.
        """
        return _snapshots(self._data, ["sequence"], colony_name)

    def count_snapshots_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's snapshots.

        Args:
            colony_name: The colony's name.
        """
        return count_where(self._data.snapshots, {"colonyname": colony_name})

    def remove_snapshot_by_id(self, colony_name: str, snapshot_id: str) -> None:
        """Remove the colony's snapshot with this id. Its files remain.

        Args:
            colony_name: The colony's name.
            snapshot_id: The snapshot's id.
        """
        remove_where(self._data.snapshots, {"_id": snapshot_id, "colonyname": colony_name})

    def remove_snapshot_by_name(self, colony_name: str, name: str) -> None:
        """Remove the colony's snapshot with this name. Its files remain.

        Args:
            colony_name: The colony's name.
            name: The snapshot's name.
        """
        remove_where(self._data.snapshots, {"colonyname": colony_name, "name": name})

    def remove_snapshots_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's snapshots. Their files remain.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "snapshots", colonyname=colony_name)

    def remove_all_snapshots_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's snapshots, like `remove_snapshots_by_colony_name`.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "snapshots", colonyname=colony_name)


def snapshot_document(data: Data, snapshot: Snapshot) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(snapshot, Snapshot, "snapshot")
    id = id_or_new(snapshot.snapshotid, "snapshot.snapshotid")
    fields = _fields(data, snapshot)
    return id, fields


def _newest_files(data: Data, step: Step, colony_name: str, label: str) -> list[str]:
    """Return the ids of the newest revisions at or below a label, as of one moment."""
    wanted = {"colonyname": colony_name, "label": at_or_below(label)}
    if data.db.capabilities.change_count:
        found = _revisions_so_far(data, step, wanted)
    else:  # the commit validates the query
        found = step.find("files", wanted, sort=_BY_REVISION).documents
    newest = {
        (each["label"], each["name"]): each.id
        for each in found
        if is_at_or_below(each["label"], label)
    }
    return list(newest.values()) if found and found[0]["label"] == label else []


def _revisions_so_far(data: Data, step: Step, wanted: dict[str, Any]) -> list[Document]:
    """Return the matching files as of the moment when the file counter is read.

    Files added later have higher numbers and are excluded. The transaction detects the later
    removal of files that the query found. But the query may miss a removed file whose replacement
    is also excluded. Such a removal shows as a change that does not grow the collection, and raises
    ConflictError.
    """
    files = data.files
    changes, size = files.change_count, len(files)
    last = counter(data.security, FILES)
    found = step.find_committed("files", {**wanted, "sequencenr": {"$lte": last}}, _BY_REVISION)
    grown = len(files) - size  # sizes are read between the two reads of change_count
    if files.change_count - changes > grown:
        raise ConflictError("files were removed while the snapshot was being created")
    return found


def _snapshots(data: Data, order: list[str], colony_name: str) -> list[Snapshot]:
    found = all_where(data.snapshots, {"colonyname": colony_name}, order)
    return [_snapshot(each) for each in found]


def _fields(data: Data, snapshot: Snapshot) -> dict[str, Any]:
    return _STORED.fields(snapshot, sequence=data.sequence.next())


def _snapshot(document: Document) -> Snapshot:
    return _STORED.record(document, snapshotid=document.id)


def _named(snapshot: Snapshot) -> str:
    return f"a snapshot named {snapshot.name!r} in colony {snapshot.colonyname!r}"
