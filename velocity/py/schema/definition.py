"""Schema, Field and FieldType: constraints on the documents of a collection.

A schema is built with add_field, from_model or from_dict. create_collection and evolve store a
copy of it. Validation runs in the core (value/schema.h).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from velocity._core.codec import Codec, SchemaCheck
from velocity._core.errors import SchemaError
from velocity._core.foreign import plain
from velocity.py.runtime.aliases import SchemaAliases
from velocity.py.values.equality import copied, values_equal

if TYPE_CHECKING:
    from typing_extensions import Self

FIELDS_MAX = 1000


class FieldType(str, Enum):
    """Types of a schema's fields."""

    STRING = "string"
    INT = "int"
    FLOAT = "float"
    BOOL = "bool"
    TIME = "time"
    BYTES = "bytes"
    ARRAY = "array"
    OBJECT = "object"

    def __str__(self) -> str:
        return self.name

    @classmethod
    def _missing_(cls, value: object) -> FieldType | None:
        return cls.__members__.get(value.upper()) if isinstance(value, str) else None


# The core numbers the types in this order.
_NUMBERS = {type: number for number, type in enumerate(FieldType)}
_FLAGS = ("required", "indexed", "unique", "fulltext")


@dataclass(frozen=True)
class Field:
    """One field of a schema. A `default` of None means none. Unique fields are also indexed."""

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
                raise SchemaError(f"field {self.name!r}: {flag} wants a bool, not {kind}")
        if self.fulltext and self.type not in (FieldType.STRING, FieldType.ARRAY):
            raise SchemaError(
                f"field {self.name!r}: fulltext wants STRING, or ARRAY of texts, not {self.type}"
            )
        if (self.indexed or self.unique) and self.name.startswith("-"):
            raise SchemaError(f"field {self.name!r}: an indexed field's name does not begin with -")
        if self.default is not None:
            self._check_default()

    def _check_default(self) -> None:
        if self.unique:
            raise SchemaError(
                f"field {self.name!r}: a unique field can have no default: the second document "
                "without the field would be refused"
            )
        codec = Codec()
        check = SchemaCheck(codec, (False, [(self.name, _NUMBERS[self.type], True)]))
        try:
            stored = codec.decode(check.fit(codec.encode({self.name: plain(self.default)})))
        except SchemaError as error:
            raise SchemaError(f"default: {error}") from None
        object.__setattr__(self, "default", stored[self.name])

    def to_dict(self) -> dict[str, Any]:
        """Return the field as a dict for Schema.from_dict, omitting default settings."""
        out: dict[str, Any] = {"type": self.type.name}
        out.update((flag, True) for flag in _FLAGS if getattr(self, flag))
        if self.default is not None:
            out["default"] = copied(self.default)
        return out


class Schema(SchemaAliases):
    """Fields by name, in order. With `strict`, documents may have no other fields.

    >>> Schema("users").add_field("name", FieldType.STRING, required=True).add_field(
    ...     "age", FieldType.INT, default=0
    ... )
    Schema('users', name STRING required, age INT default 0)
    """

    def __init__(self, name: str = "", strict: bool = False) -> None:
        if not isinstance(name, str):
            raise SchemaError(f"a schema's name is a str, not {type(name).__name__}")
        if not isinstance(strict, bool):
            raise SchemaError(f"strict wants a bool, not {type(strict).__name__}")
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
        """Add a field and return the schema, so that calls can be chained.

        A `required` field must be present and not None. `default` is stored when a document is
        inserted without the field. Raises SchemaError for an invalid definition.
        """
        kind = _field_type(name, type)
        field = Field(name, kind, required, default, indexed, unique, fulltext)
        if name in self._fields:
            raise SchemaError(f"the schema has a field {name!r} already")
        if len(self._fields) == FIELDS_MAX:
            raise SchemaError(f"a schema has at most {FIELDS_MAX} fields")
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
        mine, theirs = self.to_dict(), other.to_dict()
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
        """Return the schema as a dict that from_dict accepts."""
        fields = {field.name: field.to_dict() for field in self}
        return {"name": self.name, "strict": self.strict, "fields": fields}

    @classmethod
    def from_dict(cls, d: Mapping[str, Any]) -> Schema:
        """Build a schema from {"name", "strict", "fields": {name: type or {"type", ...}}}.

        Raises SchemaError for an unknown or missing key.
        """
        if isinstance(d, type):
            raise SchemaError(f"the schema of a class is Schema.from_model({d.__name__})")
        if not isinstance(d, Mapping):
            raise SchemaError(f"a schema is made of a dict, not {type(d).__name__}")
        _check_keys(d, ("name", "strict", "fields"), "a schema")
        fields = d.get("fields", {})
        if not isinstance(fields, Mapping):
            kind = type(fields).__name__
            raise SchemaError(f"fields: wants a dict of names and fields, not {kind}")
        schema = cls(d.get("name", ""), d.get("strict", False))
        for name, field in fields.items():
            if not isinstance(field, Mapping):
                field = {"type": field}
            _check_keys(field, ("type", "default", *_FLAGS), f"field {name!r}")
            if "type" not in field:
                raise SchemaError(f"field {name!r}: its type is missing")
            schema.add_field(name, **field)
        return schema

    @classmethod
    def from_model(cls, model: type, name: str | None = None, strict: bool = False) -> Self:
        """Build a schema from the field types and defaults of a dataclass, pydantic model, msgspec
        Struct or TypedDict.

        A field without a default is required, unless its type allows None. A field's metadata may
        set indexed, unique, fulltext, required and type.
        """
        from velocity.py.schema.model_fields import model_fields

        schema = cls(getattr(model, "__name__", "") if name is None else name, strict)
        for field_name, settings in model_fields(model):
            schema.add_field(field_name, **settings)
        return schema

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
        raise SchemaError(f"a field's name is a str, not {type(name).__name__}")
    if not name or "." in name or name.startswith("$"):
        raise SchemaError(
            f"field {name!r}: a name is not empty, has no dot and does not begin with $"
        )
    try:
        name.encode()
    except UnicodeEncodeError:
        raise SchemaError(f"field {name!r}: the name is not valid Unicode") from None


def _field_type(name: str, given: object) -> FieldType:
    try:
        return FieldType(given)
    except ValueError:
        known = " ".join(FieldType.__members__)
        raise SchemaError(f"field {name!r}: unknown type {given!r}; known: {known}") from None


def _check_keys(d: Mapping[str, Any], known: tuple[str, ...], what: str) -> None:
    for key in d:
        if key not in known:
            raise SchemaError(f"{what}: unknown setting {key!r}; known: {' '.join(known)}")
