"""Blueprints (desired states that executors reconcile), their definitions and their history."""

import copy
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.identifiers import random_id
from velocity.py.colonyos.serialization.json_object import JSONObject, omitted


@dataclass
class BlueprintMetadata(JSONObject):
    """The metadata of a blueprint or a blueprint definition.

    Attributes:
        name: A name that is unique in the namespace.
        colonyname: The namespace.
        locationname: The location's name.
        labels: Key-value labels.
        annotations: Key-value annotations.
        generation: A counter that increases when the specification changes.
        createdAt: The time of creation.
        updatedAt: The time of the last update.
        lastReconciliationProcess: The id of the last process that reconciled it.
        lastReconciliationTime: The time of the last reconciliation.
    """

    name: str = ""
    colonyname: str = ""
    locationname: str = omitted("")
    labels: dict[str, str] = omitted(dict)
    annotations: dict[str, str] = omitted(dict)
    generation: int = omitted(0)
    createdAt: datetime = ZERO_TIME
    updatedAt: datetime = ZERO_TIME
    lastReconciliationProcess: str = omitted("")
    lastReconciliationTime: datetime = ZERO_TIME


@dataclass
class Blueprint(JSONObject):
    """A desired state that executors reconcile, and the observed state.

    Attributes:
        blueprintid: The blueprint's id.
        kind: The kind, as named by a `BlueprintDefinition`.
        metadata: The name, namespace and generation.
        spec: The desired state, as JSON values.
        status: The observed state, as JSON values.
    """

    blueprintid: str = ""
    kind: str = ""
    metadata: BlueprintMetadata = field(default_factory=BlueprintMetadata)
    spec: dict[str, Any] = field(default_factory=dict)
    status: dict[str, Any] = omitted(dict)

    @classmethod
    def create(cls, kind: str, name: str, namespace: str) -> Blueprint:
        """Return a blueprint with a new id and generation 1, created and updated now.

        Args:
            kind: The blueprint kind.
            name: The blueprint's name.
            namespace: The colony name in the metadata.
        """
        now = datetime.now(UTC)
        metadata = BlueprintMetadata(name, namespace, generation=1, createdAt=now, updatedAt=now)
        return cls(random_id(), kind, metadata)

    def set_spec(self, key: str, value: Any) -> None:
        """Set a key of `spec`, increment the generation and set `updatedAt` to now.

        Args:
            key: The key.
            value: A JSON value.
        """
        self.spec[key] = value
        self.metadata.generation += 1
        self.metadata.updatedAt = datetime.now(UTC)

    def set_status(self, key: str, value: Any) -> None:
        """Set a key of `status`, and set `updatedAt` to now.

        Args:
            key: The key.
            value: A JSON value.
        """
        self.status[key] = value
        self.metadata.updatedAt = datetime.now(UTC)


@dataclass
class SchemaProperty(JSONObject):
    """The schema of one value in a blueprint's specification.

    Attributes:
        type: The JSON type.
        description: A description for people.
        enum: The allowed values.
        default: The default value.
        properties: The schemas of an object's values, by key.
        items: The schema of an array's items.
    """

    type: str = omitted("")
    description: str = omitted("")
    enum: list[Any] = omitted(list)
    default: Any = omitted(None)
    properties: dict[str, SchemaProperty] = omitted(dict)
    items: SchemaProperty | None = omitted(None)


@dataclass
class ValidationSchema(JSONObject):
    """The schema of a blueprint's specification.

    Attributes:
        type: The JSON type.
        properties: The schemas of the values, by key.
        required: The required keys.
    """

    type: str = omitted("")
    properties: dict[str, SchemaProperty] = omitted(dict)
    required: list[str] = omitted(list)


@dataclass
class BlueprintDefinitionNames(JSONObject):
    """The names of a blueprint kind.

    Attributes:
        kind: The kind.
        listKind: The kind of a list of such blueprints.
        singular: The singular name.
        plural: The plural name.
        shortNames: Abbreviations.
    """

    kind: str = ""
    listKind: str = ""
    singular: str = ""
    plural: str = ""
    shortNames: list[str] = omitted(list)


@dataclass
class HandlerSpec(JSONObject):
    """The function that reconciles the blueprints of a kind.

    Attributes:
        executorType: The type of the executors that run it.
        functionName: The function's name.
        reconcileInterval: Seconds between reconciliations.
    """

    executorType: str = ""
    functionName: str = ""
    reconcileInterval: int = omitted(0)


@dataclass
class BlueprintDefinitionSpec(JSONObject):
    """The specification of a blueprint kind.

    Attributes:
        group: The API group.
        version: The API version.
        names: The names of the kind.
        scope: `"Namespaced"` or `"Cluster"`.
        schema: The schema of the blueprints' `spec`, or None.
        handler: The function that reconciles the blueprints.
    """

    group: str = ""
    version: str = ""
    names: BlueprintDefinitionNames = field(default_factory=BlueprintDefinitionNames)
    scope: str = ""
    schema: ValidationSchema | None = omitted(None)
    handler: HandlerSpec = field(default_factory=HandlerSpec)


@dataclass
class BlueprintDefinition(JSONObject):
    """The definition of a blueprint kind.

    Attributes:
        blueprintdefinitionid: The definition's id.
        kind: Always `"BlueprintDefinition"`. The defined kind is `spec.names.kind`.
        metadata: The name and namespace.
        spec: The specification of the kind.
    """

    blueprintdefinitionid: str = ""
    kind: str = "BlueprintDefinition"
    metadata: BlueprintMetadata = field(default_factory=BlueprintMetadata)
    spec: BlueprintDefinitionSpec = field(default_factory=BlueprintDefinitionSpec)

    @classmethod
    def create(
        cls,
        name: str,
        group: str,
        version: str,
        kind: str,
        plural: str,
        scope: str,
        executortype: str,
        functionname: str,
    ) -> BlueprintDefinition:
        """Return a definition with a new id, created and updated now.

        Args:
            name: The definition's name.
            group: The API group.
            version: The API version.
            kind: The kind. `listKind` and `singular` are derived from it.
            plural: The plural name.
            scope: `"Namespaced"` or `"Cluster"`.
            executortype: The type of the executors that reconcile the blueprints.
            functionname: The function that reconciles them.
        """
        now = datetime.now(UTC)
        names = BlueprintDefinitionNames(kind, f"{kind}List", kind.lower(), plural)
        handler = HandlerSpec(executortype, functionname)
        spec = BlueprintDefinitionSpec(group, version, names, scope, handler=handler)
        metadata = BlueprintMetadata(name, createdAt=now, updatedAt=now)
        return cls(random_id(), metadata=metadata, spec=spec)


@dataclass
class BlueprintHistory(JSONObject):
    """A past version of a blueprint.

    Attributes:
        historyid: The entry's id.
        blueprintid: The blueprint's id.
        kind: Its kind.
        namespace: Its namespace.
        name: Its name.
        generation: Its generation at the time.
        spec: Its specification at the time.
        status: Its status at the time.
        timestamp: The time of the change.
        changedby: The author of the change.
        changetype: The type of change, such as `"create"`.
    """

    historyid: str = ""
    blueprintid: str = ""
    kind: str = ""
    namespace: str = ""
    name: str = ""
    generation: int = 0
    spec: dict[str, Any] = field(default_factory=dict)
    status: dict[str, Any] = omitted(dict)
    timestamp: datetime = ZERO_TIME
    changedby: str = ""
    changetype: str = ""

    @classmethod
    def create(cls, blueprint: Blueprint, changedby: str, changetype: str) -> BlueprintHistory:
        """Return an entry with a new id and a deep copy of the blueprint's current state.

        Args:
            blueprint: The blueprint.
            changedby: The author of the change.
            changetype: The type of change, such as `"create"`.
        """
        metadata = blueprint.metadata
        return cls(
            random_id(),
            blueprint.blueprintid,
            blueprint.kind,
            metadata.colonyname,
            metadata.name,
            metadata.generation,
            copy.deepcopy(blueprint.spec),
            copy.deepcopy(blueprint.status),
            datetime.now(UTC),
            changedby,
            changetype,
        )
