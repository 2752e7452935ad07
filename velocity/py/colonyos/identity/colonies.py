"""Colonies, which are unique by name.

Ids are not unique: a lookup by id returns the oldest colony.
"""

from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, UniqueError
from velocity.py.colonyos.identity.colony_removal import remove_colony
from velocity.py.colonyos.storage.records import StoredForm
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

_STORED = StoredForm(Colony)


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
        found = data.colonies.find_one({"colonyid": id}, sort="sequence")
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

        A large colony is removed in batches. Its own record is removed last, so the name stays
        taken until then.

        Args:
            colony_name: The colony's name.
            blueprints: If True, also remove the blueprints, their history and the definitions in
                the namespace of that name.

        Raises:
            NotFoundError: If the colony does not exist.
        """
        _ = self._data
        check_text(colony_name, "colony_name")
        remove_colony(self, colony_name, bool(blueprints))


def colony_document(data: Data, colony: Colony) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(colony, Colony, "colony")
    id = id_or_new(colony.colonyid, "colony.colonyid")
    return new_id(), _STORED.fields(colony, colonyid=id, sequence=data.sequence.next())


def _colony(document: Document) -> Colony:
    return _STORED.record(document)
