"""What `migrate_types` does to documents, a schema and partial index filters, on any backend.

Every node of a cluster runs this code, so changing a result requires a new protocol version.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.schema.definition import Field, Schema
from velocity.py.schema.type_paths import Node, graph_of
from velocity.py.values.parsing import as_date_or_naive_time

REPORTED_MAX = 5  # documents in one error

# The operands of $type for each new type, and those that no conversion affects.
_TYPE_NAMES = {
    "decimal": "decimal",
    "duration": "decimal",
    "date": "naive_date",
    "naive_time": "naive_time",
    "time": "date",
}
_KEPT_TYPE_NAMES = "null", "array", "object", "number", *_TYPE_NAMES.values()


class TypeMigration:
    """The conversions of one call. Each raises SchemaError for what it cannot convert.

    Attributes:
        schema: The converted schema, or None.
    """

    def __init__(self, collection: str, types: Mapping[str, str], schema: Schema | None) -> None:
        self._collection, self._root = collection, graph_of(types)
        self.schema = None
        if schema is not None:
            try:
                fields = {field.name: self._field(field) for field in schema}
            except ValueError as error:
                raise self._error(f"in its schema, {error}", "Change it with evolve()") from None
            self.schema = Schema.from_dict(schema.to_dict() | {"fields": fields})

    def convert(self, id: str, fields: dict[str, Any]) -> bool:
        """Convert a document in place. Return whether it has changed."""
        try:
            converted = self._root.converted(fields)
        except ValueError as error:
            raise self._invalid_documents({id: error}) from None
        fields.update(converted)
        return converted is not fields

    def check(self, documents: Iterable[tuple[str, dict[str, Any]]]) -> bool:
        """Return whether any document would change. An error lists the first invalid ones."""
        changes, invalid = False, {}
        for id, fields in documents if self._root.children else ():
            try:
                changes |= self._root.converted(fields) is not fields
            except ValueError as error:
                invalid[id] = error
                if len(invalid) == REPORTED_MAX:
                    break
        if invalid:
            raise self._invalid_documents(invalid)
        return changes

    def index_filter(self, index: str, where: Mapping[str, Any] | None) -> dict[str, Any] | None:
        """Return the converted filter of a partial index."""
        try:
            return None if where is None else _filter(self._root, where)
        except ValueError as error:
            remedy = "Drop the index, and create it again after the migration"
            raise self._error(f"in the filter of index {index!r}, {error}", remedy) from None

    def _field(self, field: Field) -> dict[str, Any]:
        """Convert a field of the schema. It has one type, which its documents must then get."""
        stored, node, old = field.to_dict(), self._root.child(field.name), field.type.value
        if node is None:
            return stored
        if node.types and field.fulltext:
            raise ValueError(f"field {field.name!r} has a full-text index, which requires strings")
        if node.types and old not in ("array", "object"):
            new = next(each for each in (old, "naive_time", *node.types) if each in node.types)
            node = self._root.children[field.name] = Node(field.name)
            node.types, stored["type"] = [new], "decimal" if new == "duration" else new
        return stored | {"default": node.converted(field.default)}

    def _invalid_documents(self, errors: Mapping[str, ValueError]) -> SchemaError:
        listed = "; ".join(f"in document {id!r}, {error}" for id, error in errors.items())
        return self._error(listed, "Correct or remove these values, and repeat the call")

    def _error(self, problem: str, remedy: str) -> SchemaError:
        return SchemaError(
            f"cannot migrate collection {self._collection!r}: {problem}",
            effect="Nothing was changed",
            remedy=remedy,
        )


def _filter(node: Node, filter: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the conditions on a field, and on the fields in it."""
    return {
        key: _operand(node, key, each) if key.startswith("$") else _condition(node.find(key), each)
        for key, each in filter.items()
    }


def _condition(node: Node | None, condition: Any) -> Any:
    if node is None:
        return condition
    if isinstance(condition, Mapping) and any(key.startswith("$") for key in condition):
        return _filter(node, condition)
    if "date" in node.types:  # its bounds may have a time of day
        with suppress(ValueError):
            return as_date_or_naive_time(condition)
    return node.converted(condition)


def _operand(node: Node, operator: str, operand: Any) -> Any:
    if operator in ("$and", "$or", "$nor"):
        return [_filter(node, each) for each in operand]
    if operator == "$elemMatch":
        return _filter(node, operand)
    if operator in ("$in", "$nin", "$all"):
        return [_condition(node, each) for each in operand]
    if operator in ("$eq", "$ne", "$gt", "$gte", "$lt", "$lte", "$not"):
        return _condition(node, operand)
    if operator == "$type":
        return _type_operand(node, operand) if node.types else operand
    if operator not in ("$exists", "$size", "$comment") and (node.types or _names(node, operand)):
        raise ValueError(f"{operator} cannot be converted")
    return operand


def _type_operand(node: Node, operand: Any) -> Any:
    old = operand if isinstance(operand, list) else [operand]
    kept = [name for name in old if name in _KEPT_TYPE_NAMES]
    if kept == old:
        return operand
    new = list(dict.fromkeys([*kept, *(_TYPE_NAMES[name] for name in node.types)]))
    return new if len(new) > 1 else new[0]


def _names(node: Node, operand: Any) -> bool:
    """Whether an expression or a JSON schema may refer to a converted field."""
    if isinstance(operand, Mapping):
        operand = [*operand, *operand.values()]
    if isinstance(operand, list):
        return any(_names(node, each) for each in operand)
    return isinstance(operand, str) and any(map(node.child, operand.lstrip("$").split(".")))
