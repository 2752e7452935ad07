"""Blueprint definitions: the kinds of blueprints, and the handlers that reconcile them.

The namespace is the colony name in the metadata. Removing a colony keeps its definitions.
"""

from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, UniqueError
from velocity.py.colonyos.storage.documents import all_where, by_id, first_where, remove_where
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    checked,
    id_or_new,
    insert_once,
)
from velocity.py.colonyos.types.blueprint import (
    BlueprintDefinition,
    BlueprintDefinitionNames,
    BlueprintDefinitionSpec,
    BlueprintMetadata,
)

_ORDER = ["name", "sequence"]


class BlueprintDefinitions(Store):
    """Definitions, unique by id and by name in their namespace."""

    def add_blueprint_definition(self, sd: BlueprintDefinition) -> None:
        """Add a blueprint definition.

        Args:
            sd: The definition. An empty `blueprintdefinitionid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the id, or the name in the namespace, already exists.
        """
        data = self._data
        id, fields = definition_document(data, sd)
        what = f"{_description(sd)} or with id {id!r}"
        insert_once(data.blueprintdefinitions, id, fields, what)
        sd.blueprintdefinitionid = id

    def update_blueprint_definition(self, sd: BlueprintDefinition) -> None:
        """Replace a blueprint definition.

        Args:
            sd: The new version, identified by `blueprintdefinitionid`.

        Raises:
            DuplicateKeyError: If another definition in the namespace has the name.
        """
        data = self._data
        checked(sd, BlueprintDefinition, "sd")
        id = sd.blueprintdefinitionid
        check_text(id, "blueprintdefinitionid")
        try:
            data.blueprintdefinitions.update_where({"_id": id}, _fields(sd))
        except UniqueError:
            raise DuplicateKeyError(f"{_description(sd)} already exists") from None

    def get_blueprint_definition_by_id(self, id: str) -> BlueprintDefinition | None:
        """Return the definition with this id, or None.

        Args:
            id: The definition's id.
        """
        found = by_id(self._data.blueprintdefinitions, id)
        return None if found is None else _definition(found)

    def get_blueprint_definition_by_name(
        self, namespace: str, name: str
    ) -> BlueprintDefinition | None:
        """Return the definition with this name in the namespace, or None.

        Args:
            namespace: The colony name in the metadata.
            name: The definition's name.
        """
        definitions = self._data.blueprintdefinitions
        found = first_where(definitions, {"namespace": namespace, "name": name})
        return None if found is None else _definition(found)

    def get_blueprint_definition_by_kind(self, kind: str) -> BlueprintDefinition | None:
        """Return the oldest definition of this kind in any namespace, or None.

        Args:
            kind: The blueprint kind.
        """
        found = all_where(self._data.blueprintdefinitions, {"kind": kind}, "sequence", 1)
        return _definition(found[0]) if found else None

    def get_blueprint_definitions(self) -> list[BlueprintDefinition]:
        """Return all definitions, sorted by name."""
        return _definitions(self._data)

    def get_blueprint_definitions_by_namespace(self, namespace: str) -> list[BlueprintDefinition]:
        """Return the namespace's definitions, sorted by name.

        Args:
            namespace: The colony name in the metadata.
        """
        return _definitions(self._data, namespace=namespace)

    def get_blueprint_definitions_by_group(self, group: str) -> list[BlueprintDefinition]:
        """Return the definitions of a group in any namespace, sorted by name.

        Args:
            group: The API group.
        """
        return _definitions(self._data, group=group)

    def remove_blueprint_definition_by_id(self, id: str) -> None:
        """Remove the definition; its blueprints stay.

        Args:
            id: The definition's id.
        """
        remove_where(self._data.blueprintdefinitions, {"_id": id})

    def remove_blueprint_definition_by_name(self, namespace: str, name: str) -> None:
        """Remove the definition of that name in the namespace; its blueprints stay.

        Args:
            namespace: The colony name in the metadata.
            name: The definition's name.
        """
        remove_where(self._data.blueprintdefinitions, {"namespace": namespace, "name": name})

    def count_blueprint_definitions(self) -> int:
        """Return the number of definitions."""
        return len(self._data.blueprintdefinitions)


def definition_document(data: Data, sd: BlueprintDefinition) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(sd, BlueprintDefinition, "sd")
    id = id_or_new(sd.blueprintdefinitionid, "sd.blueprintdefinitionid")
    fields = {**_fields(sd), "sequence": data.sequence.next()}
    return id, fields


def definition_of_kind(data: Data, namespace: str, kind: str) -> BlueprintDefinition | None:
    """Return the namespace's first definition of this kind by name, or None."""
    found = all_where(data.blueprintdefinitions, {"namespace": namespace, "kind": kind}, "name", 1)
    return _definition(found[0]) if found else None


def _definitions(data: Data, **filter: str) -> list[BlueprintDefinition]:
    return [_definition(each) for each in all_where(data.blueprintdefinitions, filter, _ORDER)]


def _fields(sd: BlueprintDefinition) -> dict[str, Any]:
    metadata = checked(sd.metadata, BlueprintMetadata, "sd.metadata")
    spec = checked(sd.spec, BlueprintDefinitionSpec, "sd.spec")
    return {
        "namespace": metadata.colonyname,
        "name": metadata.name,
        "group": spec.group,
        "kind": checked(spec.names, BlueprintDefinitionNames, "sd.spec.names").kind,
        "definition": sd.to_json(),
    }


def _definition(document: Document) -> BlueprintDefinition:
    definition = BlueprintDefinition.from_json(document["definition"])
    definition.blueprintdefinitionid = document.id
    return definition


def _description(sd: BlueprintDefinition) -> str:
    metadata = sd.metadata
    return f"a blueprint definition named {metadata.name!r} in namespace {metadata.colonyname!r}"
