"""Locations of executors, which are unique by name in their colony.

Ids are not unique: a lookup by id returns the oldest location, and a removal by id removes all that
have it.
"""

from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    id_or_new,
    insert_once,
)
from velocity.py.colonyos.types.identity import Location
from velocity.py.values.ids import new_id

_STORED = StoredForm(Location)


class Locations(Store):
    """Locations of colonies, which need not exist."""

    def add_location(self, location: Location) -> None:
        """Add a location.

        Args:
            location: The location. An empty `locationid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the name already exists in the colony.
        """
        data = self._data
        id, fields = location_document(data, location)
        what = f"location {location.name!r} of colony {location.colonyname!r}"
        insert_once(data.locations, id, fields, what)
        location.locationid = fields["locationid"]

    def get_locations_by_colony_name(self, colony_name: str) -> list[Location]:
        """Return a colony's locations.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        found = data.locations.find({"colonyname": colony_name}, sort="sequence")
        return [_location(each) for each in found]

    def get_location_by_id(self, location_id: str) -> Location | None:
        """Return the oldest location with this id in any colony, or None.

        Args:
            location_id: The location's id.
        """
        data = self._data
        check_text(location_id, "location_id")
        found = data.locations.find_one({"locationid": location_id}, sort="sequence")
        return None if found is None else _location(found)

    def get_location_by_name(self, colony_name: str, name: str) -> Location | None:
        """Return the colony's location with this name, or None.

        Args:
            colony_name: The colony's name.
            name: The location's name.
        """
        data = self._data
        check_texts(colony_name=colony_name, name=name)
        found = data.locations.find_one({"colonyname": colony_name, "name": name})
        return None if found is None else _location(found)

    def remove_location_by_id(self, location_id: str) -> None:
        """Remove every location with this id.

        Args:
            location_id: The location's id.
        """
        data = self._data
        check_text(location_id, "location_id")
        data.locations.delete_where({"locationid": location_id})

    def remove_location_by_name(self, colony_name: str, name: str) -> None:
        """Remove the colony's location with this name.

        Args:
            colony_name: The colony's name.
            name: The location's name.
        """
        data = self._data
        check_texts(colony_name=colony_name, name=name)
        data.locations.delete_where({"colonyname": colony_name, "name": name})

    def remove_locations_by_colony_name(self, colony_name: str) -> None:
        """Remove all locations of a colony.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "locations", colonyname=colony_name)


def location_document(data: Data, location: Location) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(location, Location, "location")
    id = id_or_new(location.locationid, "location.locationid")
    return new_id(), _STORED.fields(location, locationid=id, sequence=data.sequence.next())


def _location(document: Document) -> Location:
    return _STORED.record(document)
