"""Blueprints: desired states that executors reconcile.

The namespace is the colony name in the metadata. Removing a colony keeps its blueprints. The status
is stored in a separate field, so that a status update cannot overwrite the rest.
"""

from dataclasses import replace
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, UniqueError
from velocity.py.colonyos.serialization.json_values import read_json, write_json
from velocity.py.colonyos.storage.documents import (
    all_where,
    by_id,
    count_where,
    first_where,
    remove_where,
    update_by_id,
)
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    checked,
    id_or_new,
    insert_once,
)
from velocity.py.colonyos.types.blueprint import Blueprint, BlueprintMetadata

_BY_NAME, _BY_NAMESPACE = ["name"], ["namespace", "name"]


class Blueprints(Store):
    """Blueprints, unique by id and by name in their namespace."""

    def add_blueprint(self, blueprint: Blueprint) -> None:
        """Add a blueprint.

        Args:
            blueprint: The blueprint. An empty `blueprintid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the id, or the name in the namespace, already exists.
        """
        data = self._data
        id, fields = blueprint_document(data, blueprint)
        insert_once(data.blueprints, id, fields, f"{_named(blueprint)} or with id {id!r}")
        blueprint.blueprintid = id

    def update_blueprint(self, blueprint: Blueprint) -> None:
        """Replace a blueprint, including its status and generation.

        Args:
            blueprint: The new version, identified by `blueprintid`.

        Raises:
            DuplicateKeyError: If another blueprint in the namespace has the name.
        """
        data = self._data
        checked(blueprint, Blueprint, "blueprint")
        id = blueprint.blueprintid
        check_text(id, "blueprintid")
        try:
            data.blueprints.update_where({"_id": id}, blueprint_fields(blueprint))
        except UniqueError:
            raise DuplicateKeyError(f"{_named(blueprint)} already exists") from None

    def update_blueprint_status(self, id: str, status: dict[str, Any]) -> None:
        """Replace only the status of a blueprint.

        Args:
            id: The blueprint's id.
            status: The new status, as JSON values.

        Raises:
            NotFoundError: If the blueprint does not exist.
        """
        data = self._data
        update_by_id(data.blueprints, id, {"status": _status(status)}, "blueprint")

    def get_blueprint_by_id(self, id: str) -> Blueprint | None:
        """Return the blueprint with this id, or None.

        Args:
            id: The blueprint's id.
        """
        found = by_id(self._data.blueprints, id)
        return None if found is None else blueprint_of(found)

    def get_blueprint_by_name(self, namespace: str, name: str) -> Blueprint | None:
        """Return the blueprint with this name in the namespace, or None.

        Args:
            namespace: The colony name in the metadata.
            name: The blueprint's name.
        """
        found = first_where(self._data.blueprints, {"namespace": namespace, "name": name})
        return None if found is None else blueprint_of(found)

    def get_blueprints(self) -> list[Blueprint]:
        """Return all blueprints, sorted by namespace, then name."""
        return _blueprints(self._data, _BY_NAMESPACE)

    def get_blueprints_by_namespace(self, namespace: str) -> list[Blueprint]:
        """Return a namespace's blueprints, sorted by name.

        Args:
            namespace: The colony name in the metadata.
        """
        return _blueprints(self._data, _BY_NAME, namespace=namespace)

    def get_blueprints_by_kind(self, kind: str) -> list[Blueprint]:
        """Return the blueprints of a kind, sorted by namespace, then name.

        Args:
            kind: The blueprint kind.
        """
        return _blueprints(self._data, _BY_NAMESPACE, kind=kind)

    def get_blueprints_by_namespace_and_kind(self, namespace: str, kind: str) -> list[Blueprint]:
        """Return a namespace's blueprints of a kind, sorted by name.

        Args:
            namespace: The colony name in the metadata.
            kind: The blueprint kind.
        """
        return _blueprints(self._data, _BY_NAME, namespace=namespace, kind=kind)

    def get_blueprints_by_namespace_kind_and_location(
        self, namespace: str, kind: str, location_name: str
    ) -> list[Blueprint]:
        """Return a namespace's blueprints of a kind at a location, sorted by name.

        Args:
            namespace: The colony name in the metadata.
            kind: The kind.
            location_name: The location, ignoring case. `""` does not filter by location.
        """
        data = self._data
        check_text(location_name, "location_name")
        at = {"location": location_name.casefold()} if location_name else {}
        return _blueprints(data, _BY_NAME, namespace=namespace, kind=kind, **at)

    def remove_blueprint_by_id(self, id: str) -> None:
        """Remove a blueprint. Its history remains.

        Args:
            id: The blueprint's id.
        """
        remove_where(self._data.blueprints, {"_id": id})

    def remove_blueprint_by_name(self, namespace: str, name: str) -> None:
        """Remove the blueprint with this name in the namespace. Its history remains.

        Args:
            namespace: The colony name in the metadata.
            name: The blueprint's name.
        """
        remove_where(self._data.blueprints, {"namespace": namespace, "name": name})

    def remove_blueprints_by_namespace(self, namespace: str) -> None:
        """Remove a namespace's blueprints. Their history remains.

        Args:
            namespace: The colony name in the metadata.
        """
        remove_matching(self, "blueprints", namespace=namespace)

    def count_blueprints(self) -> int:
        """Return the number of blueprints."""
        return len(self._data.blueprints)

    def count_blueprints_by_namespace(self, namespace: str) -> int:
        """Return the number of a namespace's blueprints.

        Args:
            namespace: The colony name in the metadata.
        """
        return count_where(self._data.blueprints, {"namespace": namespace})


def blueprint_document(data: Data, blueprint: Blueprint) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(blueprint, Blueprint, "blueprint")
    id = id_or_new(blueprint.blueprintid, "blueprint.blueprintid")
    fields = {**blueprint_fields(blueprint), "sequence": data.sequence.next()}
    return id, fields


def _blueprints(data: Data, order: list[str], **wanted: str) -> list[Blueprint]:
    return [blueprint_of(each) for each in all_where(data.blueprints, wanted, order)]


def blueprint_fields(blueprint: Blueprint) -> dict[str, Any]:
    metadata = checked(blueprint.metadata, BlueprintMetadata, "blueprint.metadata")
    check_text(metadata.locationname, "locationname")
    return {
        "namespace": metadata.colonyname,
        "name": metadata.name,
        "kind": blueprint.kind,
        "location": metadata.locationname.casefold(),
        "blueprint": replace(blueprint, status={}).to_json(),
        "status": _status(blueprint.status),
    }


def _status(status: dict[str, Any]) -> str:
    return write_json(checked(status, dict, "status"), "status")


def blueprint_of(document: Document) -> Blueprint:
    blueprint = Blueprint.from_json(document["blueprint"])
    blueprint.blueprintid = document.id
    blueprint.status = read_json(document["status"], "status")
    return blueprint


def _named(blueprint: Blueprint) -> str:
    metadata = blueprint.metadata
    return f"a blueprint named {metadata.name!r} in namespace {metadata.colonyname!r}"
