"""Schema, Field and FieldType: constraints on the documents of a collection.

A schema is built with add_field, from_model or from_dict. create_collection and evolve store a
copy of it. Validation runs in the core (value/schema.h).
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Self, Unpack

from velocity._core.arguments import Retired, check_retired
from velocity._core.codec import Codec, SchemaCheck
from velocity._core.errors import SchemaError
from velocity._core.foreign import plain
from velocity._core.suggestions import similar
from velocity._core.usage import reject
from velocity.py.schema.field_type import FieldType
from velocity.py.values.equality import copied, values_equal
from velocity.py.values.native import has_native

FIELDS_MAX = 1000


# The core numbers the types in this order.
_NUMBERS = {type: number for number, type in enumerate(FieldType)}
_NATIVE = (FieldType.DECIMAL, FieldType.DATE, FieldType.NAIVE_TIME)
_FLAGS = ("required", "indexed", "unique", "fulltext")


@dataclass(frozen=True)
class Field:
    """The immutable definition of one schema field, as created by `Schema.add_field`.

    Attributes:
        name: The name of a top-level field.
        type: The type of the field's values.
        required: Whether the field must be present and not `None`.
        default: The value stored if a document lacks the field, or `None` for no default.
        indexed: Whether an index on the field was requested.
        unique: Whether the field has a unique index.
        fulltext: Whether the field is indexed for full-text search.
    """

    name: str
    type: FieldType
    required: bool = False
    default: Any = None
    indexed: bool = False
    unique: bool = False
    fulltext: bool = False

    def __post_init__(self) -> None:
        _check_name(self.name)
        object.__setattr__(self, "type", _field_type(self.name, self.type))
        for flag in _FLAGS:
            if not isinstance(getattr(self, flag), bool):
                kind = type(getattr(self, flag)).__name__
                raise SchemaError(f"field {self.name!r}: {flag} must be a boolean, got {kind}")
        if self.fulltext and self.type not in (FieldType.STRING, FieldType.ARRAY):
            raise SchemaError(
                f"field {self.name!r}: fulltext requires type STRING or ARRAY (of strings), "
                f"got {self.type}"
            )
        if (self.indexed or self.unique) and self.name.startswith("-"):
            raise SchemaError(
                f"field {self.name!r}: the name of an indexed field must not start with '-'"
            )
        if self.default is not None:
            self._check_default()

    def _check_default(self) -> None:
        if self.unique:
            raise SchemaError(
                f"field {self.name!r}: a unique field cannot have a default, because only one "
                "document could use it"
            )
        try:
            object.__setattr__(self, "default", self._stored(self.default))
        except SchemaError as error:
            raise SchemaError(f"invalid default: {error}") from None

    def _stored(self, value: Any) -> Any:
        """Return what a write stores for a value. Raises SchemaError."""
        codec = Codec()
        check = SchemaCheck(codec, (False, [(self.name, _NUMBERS[self.type], True)]))
        return codec.decode(check.fit(codec.encode({self.name: plain(value)})))[self.name]

    def to_dict(self) -> dict[str, Any]:
        """Return the field in the form that `Schema.from_dict` accepts, omitting unset options."""
        out: dict[str, Any] = {"type": self.type.name}
        out.update((flag, True) for flag in _FLAGS if getattr(self, flag))
        if self.default is not None:
            out["default"] = copied(self.default)
        return out


class Schema:
    """The field types, defaults and indexes of a collection.

    Iterating over a schema yields its `Field` objects in order. `schema[name]`, `name in schema`
    and `len(schema)` also work. A collection stores a copy of its schema, so later changes to
    this object do not affect it.

    Args:
        name: A label for the schema.
        strict: Reject documents with fields that the schema does not define.

    Examples:
        >>> Schema("users").add_field("name", FieldType.STRING, required=True).add_field(
        ...     "age", FieldType.INT, default=0
        ... )
        Schema('users', name STRING required, age INT default 0)
    """

    def __init__(self, name: str = "", strict: bool = False) -> None:
        if not isinstance(name, str):
            raise SchemaError(f"schema name must be a string, got {type(name).__name__}")
        if not isinstance(strict, bool):
            raise SchemaError(f"strict must be a boolean, got {type(strict).__name__}")
        self.name = name
        self.strict = strict
        self._fields: dict[str, Field] = {}

    def add_field(
        self,
        name: str,
        type: FieldType | str,
        required: bool = False,
        default: Any = None,
        indexed: bool = False,
        unique: bool = False,
        fulltext: bool = False,
    ) -> Schema:
        """Add a field to the schema.

        Args:
            name: The name of a top-level field. It must not contain `.` or start with `$`.
            type: A `FieldType` or its name, such as `"int"`.
            required: Reject documents in which the field is missing or `None`.
            default: The value to store if a document is written without the field. `None` means
                no default.
            indexed: Create an index on the field.
            unique: Create a unique index on the field. Cannot be combined with `default`.
            fulltext: Index the field for full-text search. Requires `STRING` or `ARRAY`.

        Returns:
            This schema, so that calls can be chained.

        Raises:
            SchemaError: The definition is invalid, the field already exists, or the schema
                already has 1,000 fields.
        """
        kind = _field_type(name, type)
        field = Field(name, kind, required, default, indexed, unique, fulltext)
        if name in self._fields:
            raise SchemaError(f"field {name!r} already exists in the schema")
        if len(self._fields) == FIELDS_MAX:
            raise SchemaError(f"a schema can have at most {FIELDS_MAX} fields")
        self._fields[name] = field
        return self

    @property
    def fields(self) -> Mapping[str, Field]:
        """A read-only mapping of the fields by name."""
        return MappingProxyType(self._fields)

    def __iter__(self) -> Iterator[Field]:
        return iter(self._fields.values())

    def __len__(self) -> int:
        return len(self._fields)

    def __contains__(self, name: object) -> bool:
        return name in self._fields

    def __getitem__(self, name: str) -> Field:
        return self._fields[name]

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Schema):
            return NotImplemented
        return self.name == other.name and self._has_rules_of(other)

    def _has_rules_of(self, other: Schema | None) -> bool:
        """Compare all but the names, which are only labels and survive a collection's rename."""
        if other is None:
            return False
        mine, theirs = self.to_dict(), other.to_dict() | {"name": self.name}
        return list(mine["fields"]) == list(theirs["fields"]) and values_equal(mine, theirs)

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        parts = [repr(self.name)] if self.name else []
        parts += ["strict"] if self.strict else []
        for field in self:
            words = [field.name, str(field.type)]
            words += [flag for flag in _FLAGS if getattr(field, flag)]
            words += [f"default {field.default!r}"] if field.default is not None else []
            parts.append(" ".join(words))
        return f"Schema({', '.join(parts)})"

    def to_dict(self) -> dict[str, Any]:
        """Return the schema as a dict that `from_dict` accepts."""
        fields = {field.name: field.to_dict() for field in self}
        return {"name": self.name, "strict": self.strict, "fields": fields}

    @classmethod
    def from_dict(cls, d: Mapping[str, Any]) -> Schema:
        """Build a schema from a dict.

        Args:
            d: A dict with the optional keys `name`, `strict` and `fields`. `fields` maps each name
                to a type, or to a dict of `add_field` arguments that includes `type`:
                `{"fields": {"age": "int", "email": {"type": "string", "unique": True}}}`.

        Raises:
            SchemaError: A key is unknown, or a field definition is invalid.
        """
        if isinstance(d, type):
            raise SchemaError(
                f"schema must be a Schema or a dict, got the class {d.__name__}. Pass "
                f"type={d.__name__} to read and write instances, or Schema.from_model({d.__name__})"
            )
        if not isinstance(d, Mapping):
            raise SchemaError(f"schema must be a Schema or a dict, got {type(d).__name__}")
        try:
            _check_keys(d, ("name", "strict", "fields"), "schema")
            schema = cls(d.get("name", ""), d.get("strict", False))
        except SchemaError as error:
            if "fields" not in d and not error.suggestions:
                example = "{'fields': {'name': 'string'}}"
                error.amend(remedy=f"Put the fields under 'fields', as in {example}")
            raise
        if "fields" not in d and schema.name.upper() in FieldType.__members__:
            problem = f"this schema is named {schema.name!r} and has no fields"
            declared = {"fields": {"name": schema.name}}
            reject(SchemaError(problem, remedy=f"To declare the field 'name', pass {declared}"))
        fields = d.get("fields", {})
        if not isinstance(fields, Mapping):
            kind = type(fields).__name__
            raise SchemaError(f"schema fields must be a dict of names and definitions, got {kind}")
        for name, field in fields.items():
            if not isinstance(field, Mapping):
                field = {"type": field}
            _check_keys(field, ("type", "default", *_FLAGS), f"field {name!r}")
            if "type" not in field:
                raise SchemaError(f"field {name!r}: missing required key 'type'")
            schema.add_field(name, **field)
        return schema

    @classmethod
    def from_model(
        cls,
        model: type,
        name: str | None = None,
        strict: bool = False,
        **retired: Unpack[Retired],
    ) -> Self:
        """Build a schema from the type annotations and defaults of a class.

        A field without a default is required, unless its type allows `None`. To set `indexed`,
        `unique`, `fulltext`, `required` or `type`, use the `metadata` of a dataclass field or the
        `json_schema_extra` of a pydantic field. Validators and constraints such as `ge` are not
        copied. A `default_factory` gives a default only if it is a built-in type, such as `list`.

        Args:
            model: A dataclass, pydantic model, msgspec `Struct` or `TypedDict`.
            name: A label for the schema. Defaults to the name of the class.
            strict: Reject documents with fields that the class does not define.
            **retired: Options of earlier releases, which have no effect.

        Raises:
            SchemaError: The class or a field's type is not supported.
        """
        from velocity.py.schema.model_fields import model_fields

        check_retired(retired, "from_model")
        schema = cls(getattr(model, "__name__", "") if name is None else name, strict)
        for field_name, settings in model_fields(model):
            schema.add_field(field_name, **settings)
        return schema

    def _reject_native_fields(self) -> None:
        """Raise SchemaError if a legacy collection cannot have this schema."""
        for field in self:
            if field.type in _NATIVE or has_native(field.default):
                what = f"type {field.type}" if field.type in _NATIVE else "its default"
                raise SchemaError(
                    f"field {field.name!r}: {what} requires native types",
                    remedy="Convert the collection with migrate_types()",
                )

    def _compiled(self) -> tuple[bool, list[tuple[Any, ...]]]:
        """Return the schema in the form that the core compiles."""
        fields = []
        for field in self:
            default = () if field.default is None else (field.default,)
            fields.append((field.name, _NUMBERS[field.type], field.required, *default))
        return self.strict, fields


def schema_of(schema: Schema | Mapping[str, Any]) -> Schema:
    """Return a private copy of a schema, which may be given as a dict."""
    return Schema.from_dict(schema.to_dict() if isinstance(schema, Schema) else schema)


def _check_name(name: object) -> None:
    if not isinstance(name, str):
        raise SchemaError(f"field name must be a string, got {type(name).__name__}")
    if not name or "." in name or name.startswith("$"):
        raise SchemaError(
            f"field name must be a non-empty string without '.' or a leading '$', got {name!r}"
        )
    try:
        name.encode()
    except UnicodeEncodeError:
        raise SchemaError(f"field name must be encodable in UTF-8, got {name!r}") from None


def _field_type(name: str, given: object) -> FieldType:
    try:
        return FieldType(given)
    except ValueError:
        known = FieldType.__members__
        raise SchemaError(
            f"field {name!r}: unknown type {given!r:.80}: expected one of {', '.join(known)}",
            suggestions=similar(given, known),
        ) from None


def _check_keys(d: Mapping[str, Any], known: tuple[str, ...], what: str) -> None:
    for key in d:
        if key not in known:
            raise SchemaError(
                f"{what}: unknown key {key!r:.80}: expected one of {', '.join(known)}",
                suggestions=similar(key, known),
            )
