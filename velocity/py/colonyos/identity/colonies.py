"""Colonies, which are unique by name, and their cascading removal.

Ids are not unique: a lookup by id returns the oldest colony.
"""

from __future__ import annotations

from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, NotFoundError, UniqueError
from velocity.py.api.database import VelocityDB
from velocity.py.api.outcomes import finishing
from velocity.py.colonyos.automation.generators import remove_generators_of
from velocity.py.colonyos.processes.removal import remove_processes
from velocity.py.colonyos.scheduling.pauses import set_paused
from velocity.py.colonyos.storage.pieces import remove_in_pieces
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    id_or_new,
    insert_once,
)
from velocity.py.colonyos.types.identity import Colony
from velocity.py.values.ids import new_id

# The collections that are removed by colony name. Generators, processes and attributes are handled
# separately, and blueprints belong to a namespace.
_ACTORS = ("crons", "executors", "users")
_RECORDS = (
    "processgraphs", "generatorargs", "functions", "locations", "snapshots", "files", "logs",
)  # fmt: skip


class Colonies(Store):
    """Colonies."""

    def add_colony(self, colony: Colony) -> None:
        """Add a colony.

        Args:
            colony: The colony. An empty `colonyid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the name already exists.
        """
        data = self._data
        id, fields = colony_document(data, colony)
        insert_once(data.colonies, id, fields, f"colony {colony.name!r}")
        colony.colonyid = fields["colonyid"]

    def get_colonies(self) -> list[Colony]:
        """Return all colonies."""
        return [_colony(each) for each in self._data.colonies.find(sort="sequence")]

    def get_colony_by_id(self, id: str) -> Colony | None:
        """Return the oldest colony with this id, or None.

        Args:
            id: The colony's id.
        """
        data = self._data
        check_text(id, "id")
        found = data.colonies.find_one({"colonyid": id}, "sequence")
        return None if found is None else _colony(found)

    def get_colony_by_name(self, name: str) -> Colony | None:
        """Return the colony with this name, or None.

        Args:
            name: The colony's name.
        """
        data = self._data
        check_text(name, "name")
        found = data.colonies.find_one({"name": name})
        return None if found is None else _colony(found)

    def count_colonies(self) -> int:
        """Return the number of colonies."""
        return len(self._data.colonies)

    def rename_colony(self, colony_name: str, new_colony_name: str) -> None:
        """Rename a colony's own record. Its users, processes and other data keep the old name.

        Args:
            colony_name: The current name.
            new_colony_name: The new name.

        Raises:
            DuplicateKeyError: If another colony has the new name.
        """
        data = self._data
        check_texts(colony_name=colony_name, new_colony_name=new_colony_name)
        try:
            data.colonies.find_one_and_update({"name": colony_name}, {"name": new_colony_name})
        except UniqueError:
            raise DuplicateKeyError(f"colony {new_colony_name!r} already exists") from None

    def change_colony_id(self, colony_name: str, old_colony_id: str, new_colony_id: str) -> None:
        """Change a colony's id, if both its name and its old id match.

        Args:
            colony_name: The colony's name.
            old_colony_id: The current id.
            new_colony_id: The new id.
        """
        data = self._data
        check_texts(
            colony_name=colony_name, old_colony_id=old_colony_id, new_colony_id=new_colony_id
        )
        data.colonies.find_one_and_update(
            {"name": colony_name, "colonyid": old_colony_id}, {"colonyid": new_colony_id}
        )

    def remove_colony_by_name(self, colony_name: str, *, blueprints: bool = False) -> None:
        """Remove a colony and its data.

        This removes its users, executors, functions, locations, processes, attributes, graphs,
        generators and their arguments, crons, logs, files and snapshots. Data that is added
        concurrently may remain, as if it had been added afterwards.

        On a database without the capability `long_batches`, such as MongoDB, the removal is not
        atomic. The colony's own record is removed last, so repeat the call after an error or a
        crash.

        Args:
            colony_name: The colony's name.
            blueprints: If True, also remove the blueprints, their history and the definitions in
                the namespace of that name.

        Raises:
            NotFoundError: If the colony does not exist.
            ConflictError: If the removal is not atomic, and other clients keep adding data faster
                than it is removed.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        if data.db.capabilities.long_batches:
            self._atomically(lambda step: _remove_all(step, colony_name, blueprints))
            return
        if data.colonies.find_one({"name": colony_name}) is None:
            raise _missing(colony_name)
        with finishing(f"Colony {colony_name!r} may be partly removed. Repeat the call"):
            _remove_data_in_pieces(data.db, colony_name)
            self._atomically(lambda step: _remove_record(step, colony_name, blueprints))


def colony_document(data: Data, colony: Colony) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(colony, Colony, "colony")
    id = id_or_new(colony.colonyid, "colony.colonyid")
    fields = {"colonyid": id, "name": colony.name, "sequence": data.sequence.next()}
    return new_id(), fields


def _remove_all(step: Step, colony_name: str, blueprints: bool) -> None:
    _remove_record(step, colony_name, blueprints)
    for name in _ACTORS + _RECORDS:
        step.remove(name, {"colonyname": colony_name})
    remove_generators_of(step, colony_name)
    remove_processes(step, {"colonyname": colony_name})
    step.remove("attributes", {"targetcolonyname": colony_name})


def _remove_record(step: Step, colony_name: str, blueprints: bool) -> None:
    found = step.find_committed("colonies", {"name": colony_name})
    if not found:
        raise _missing(colony_name)
    step.delete("colonies", found[0].id)
    set_paused(step, colony_name, False)
    if blueprints:
        step.remove("blueprintdefinitions", {"namespace": colony_name})
        for id in step.remove("blueprints", {"namespace": colony_name}):
            step.remove("blueprinthistory", {"blueprintid": id})


def _remove_data_in_pieces(db: VelocityDB, colony_name: str) -> None:
    """Remove what creates and claims processes first, so that the colony's activity ends.

    An argument or attribute with another colony's name can be found only through its owner, so it
    is removed first. The others outlive their owner, so no process runs without its environment.
    """
    own, foreign = {"colonyname": colony_name}, {"$ne": colony_name}

    def foreign_args(ids: list[str]) -> None:
        remove_in_pieces(db, "generatorargs", {"generatorid": {"$in": ids}, "colonyname": foreign})

    def foreign_attributes(ids: list[str]) -> None:
        remove_in_pieces(db, "attributes", {"targetid": {"$in": ids}, "targetcolonyname": foreign})

    remove_in_pieces(db, "generators", own, before=foreign_args)
    for name in _ACTORS:
        remove_in_pieces(db, name, own)
    remove_in_pieces(db, "processes", own, before=foreign_attributes)
    remove_in_pieces(db, "attributes", {"targetcolonyname": colony_name})
    for name in _RECORDS:
        remove_in_pieces(db, name, own)


def _missing(colony_name: str) -> NotFoundError:
    return NotFoundError(f"colony {colony_name!r} does not exist")


def _colony(document: Document) -> Colony:
    return Colony(colonyid=document["colonyid"], name=document["name"])
