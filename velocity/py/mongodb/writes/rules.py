"""Rules: validates a write of one document against a cached definition, without a round trip."""

import threading
from collections.abc import Iterable
from typing import Any

from velocity._core.engine import CollectionBase, detect_fork, validated_fields
from velocity._core.errors import SchemaError
from velocity._core.foreign import Default
from velocity.py.external.pending import PENDING, packed_definition
from velocity.py.external.stage import Stage
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.dependencies import before_position, paths_of
from velocity.py.mongodb.layout import encode_value
from velocity.py.records.index_info import IndexDefinition
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.threads import released_on_fork


class Rules:
    """The schema and indexes of one definition, in empty collections of the embedded engine."""

    def __init__(self, stage: Stage, definition: Definition) -> None:
        self.definition = definition
        metadata, prefix = definition.unpacked, definition.number
        self.is_pending = bool(metadata.get(PENDING))
        self._indexes = [(index, paths_of(index)) for index in definition.indexes]
        fields = metadata.get("schema", {}).get("fields", {})
        self.required = [name for name, field in fields.items() if field.get("required")]
        self.types: dict[str, str] = {name: field["type"] for name, field in fields.items()}
        self._is_strict = bool(metadata.get("schema", {}).get("strict"))
        optional = {name: {"type": field["type"]} for name, field in fields.items()}
        loose = {"schema": {**metadata["schema"], "fields": optional}} if fields else {}
        self._engine = stage.engine
        self._whole = stage.collection(f"{prefix}-whole", packed_definition(metadata))
        self._part = stage.collection(f"{prefix}-part", packed_definition(metadata | loose))
        self._any = stage.without_rules(f"{prefix}-any", definition.metadata)

    def document(self, id: str, fields: Any, defaults: bool = True) -> dict[str, Any]:
        """Return a complete document as it would be stored. Raises SchemaError."""
        return self._validated(self._whole, id, fields, defaults)

    def part(self, id: str, fields: Any) -> dict[str, Any]:
        """Return the fields of a merge as they would be stored. Raises SchemaError."""
        stored = self._validated(self._part, id, fields, False)
        if any(name in stored and stored[name] is None for name in self.required):
            raise SchemaError("a required field is None")
        return stored

    def field(self, id: str, name: str, value: Any) -> Any:
        """Return a plain value as the schema would store it in a field. Raises SchemaError."""
        if value is None and name in self.required:
            raise SchemaError("a required field is None")
        return validated_fields(self._part, id, {name: value}, False)[name]

    def accepts(self, name: str, kind: str | None) -> bool:
        """Whether a field can hold every value of a schema's type or, for None, of any type."""
        return self.types[name] == kind if name in self.types else not self._is_strict

    def plain(self, id: str, fields: Any) -> dict[str, Any]:
        """Return fields as they would be stored without a schema. Raises SchemaError."""
        return dict(validated_fields(self._any, id, fields, False))

    def operand(self, value: Any) -> Any:
        """Like `plain`, for a condition. A pattern raises SchemaError, whatever `default` is."""
        try:
            encode_value(value)
        except TypeError, ValueError, ArithmeticError:
            raise SchemaError("the operand is not a value") from None
        return self.plain("-", {"operand": value})["operand"]

    def indexes_on(self, paths: Iterable[list[str]]) -> list[IndexDefinition]:
        """Return the indexes whose entries may change with the values at these paths."""
        if not self._indexes:
            return []
        changed = list(map(before_position, paths))
        return [
            index
            for index, its in self._indexes
            if its is None or any(a[: len(b)] == b[: len(a)] for a in its for b in changed)
        ]

    def _validated(
        self, collection: CollectionBase, id: str, fields: Any, defaults: bool
    ) -> dict[str, Any]:
        stored = dict(validated_fields(collection, id, fields, defaults))
        if self._indexes:  # only a write finds out whether its keys can be indexed
            put = "put", collection, id, stored, None, None
            self._engine.apply([put, ("delete", collection, id, None, None, None)])
        return stored


class RulesCache:
    """The newest `Rules` of each collection. Those that it has replaced raise NotFoundError."""

    def __init__(self, default: Default | None) -> None:
        self._default = default
        self._lock = released_on_fork(threading.Lock())
        self._stage: Stage | None = None
        self._rules: dict[int, Rules] = {}
        reset_on_fork(self, RulesCache.clear)

    def get(self, definition: Definition) -> Rules:
        detect_fork()
        rules = self._rules.get(definition.number)
        if rules is None or rules.definition is not definition:
            with self._lock:
                rules = self._rules.get(definition.number)
                if rules is None or rules.definition != definition:
                    self._stage = self._stage or Stage(self._default)
                    rules = self._rules[definition.number] = Rules(self._stage, definition)
        return rules

    def clear(self) -> None:
        """Release the engine, which closes with its last reference."""
        self._stage, self._rules = None, {}


def top_level(path: str) -> str:
    return path.partition(".")[0]
