"""Schema objects: built with add_field, from dicts and from dataclasses, and their errors."""

import enum
import typing
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, ClassVar, Literal, Optional, Union

import pytest
from hypothesis import given
from hypothesis import strategies as st

from velocity import Field, FieldType, Schema, SchemaError

NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)


def test_field_order_attributes_and_repr():
    schema = (
        Schema("processes")
        .add_field("id", FieldType.STRING, required=True, indexed=True, unique=True)
        .add_field("state", "string", required=True, indexed=True, default="waiting")
        .add_field("priority", "INT", default=2.0)
        .add_field("text", FieldType.STRING, fulltext=True)
    )
    assert (schema.name, schema.strict, len(schema), list(schema.fields)) == (
        "processes",
        False,
        4,
        ["id", "state", "priority", "text"],
    )
    assert schema["id"] == Field("id", FieldType.STRING, required=True, indexed=True, unique=True)
    assert type(schema["priority"].default) is int and schema["priority"].default == 2
    assert "text" in schema and "other" not in schema
    assert repr(schema) == (
        "Schema('processes', id STRING required indexed unique, state STRING required indexed default 'waiting', "
        "priority INT default 2, text STRING fulltext)"
    )
    assert repr(Schema(strict=True)) == "Schema(strict)"


def test_to_dict_and_back():
    schema = Schema("x", strict=True)
    schema.add_field("t", FieldType.TIME, default="2026-01-31T12:00:00Z").add_field(
        "l", FieldType.ARRAY, default=(1,)
    )
    d = schema.to_dict()
    assert d == {
        "name": "x",
        "strict": True,
        "fields": {"t": {"type": "TIME", "default": NOON}, "l": {"type": "ARRAY", "default": [1]}},
    }
    assert Schema.from_dict(d) == schema
    d["fields"]["l"]["default"].append(2)  # an independent copy
    assert schema["l"].default == [1]
    assert Schema.from_dict(
        {"fields": {"a": "int", "b": FieldType.BOOL, "c": {"type": "Time", "required": True}}}
    ) == (
        Schema().add_field("a", "int").add_field("b", "bool").add_field("c", "time", required=True)
    )


fields = st.fixed_dictionaries(
    {"type": st.sampled_from(list(FieldType))},
    optional={"required": st.booleans(), "indexed": st.booleans(), "unique": st.booleans()},
)


@given(
    st.text(), st.booleans(), st.dictionaries(st.from_regex(r"[a-z ]{1,5}", fullmatch=True), fields)
)
def test_round_trip(name, strict, given):
    schema = Schema.from_dict({"name": name, "strict": strict, "fields": given})
    assert Schema.from_dict(schema.to_dict()) == schema
    assert (schema == Schema.from_dict({**schema.to_dict(), "strict": not strict})) is False


def test_equality_depends_on_fields_and_order():
    a, b = Schema().add_field("a", "int"), Schema().add_field("b", "int")
    assert a.add_field("b", "int") != b.add_field("a", "int")
    assert Schema().add_field("a", "bool", default=True) != Schema().add_field(
        "a", "bool", default=False
    )
    assert Schema() != {}


@pytest.mark.parametrize(
    ("make", "why"),
    [
        (lambda: Schema(1), "schema name must be a string, got int"),
        (lambda: Schema(strict=1), "strict must be a boolean, got int"),
        (lambda: Schema().add_field(1, "int"), "field name must be a string, got int"),
        (lambda: Schema().add_field("", "int"), "field name must be a non-empty string.*got ''"),
        (lambda: Schema().add_field("a.b", "int"), r"without '\.'.*got 'a\.b'"),
        (lambda: Schema().add_field("$a", "int"), r"a leading '\$', got '\$a'"),
        (lambda: Schema().add_field("\ud800", "int"), "must be encodable in UTF-8"),
        (
            lambda: Schema().add_field("a", "number"),
            "field 'a': unknown type 'number': expected one of STRING, INT",
        ),
        (lambda: Schema().add_field("a", int), "field 'a': unknown type <class 'int'>"),
        (lambda: Schema().add_field("a", "int").add_field("a", "int"), "field 'a' already exists"),
        (
            lambda: Schema().add_field("a", "int", required=1),
            "field 'a': required must be a boolean, got int",
        ),
        (
            lambda: Schema().add_field("a", "int", default="x"),
            "default: field 'a' must be INT, got str",
        ),
        (
            lambda: Schema().add_field("a", "time", default=datetime(2026, 1, 1)),
            "default: field 'a' must be TIME, got a naive datetime",
        ),
        (
            lambda: Schema().add_field("a", "int", default=1, unique=True),
            "unique field cannot have a default",
        ),
        (lambda: Schema().add_field("a", "int", fulltext=True), "fulltext requires type STRING"),
        (lambda: Schema.from_dict([]), "must be a Schema or a dict, got list"),
        (
            lambda: Schema.from_dict({"title": "x"}),
            "schema: unknown key 'title': expected one of name, strict, fields",
        ),
        (
            lambda: Schema.from_dict({"fields": ["a"]}),
            "fields must be a dict of names and definitions, got list",
        ),
        (lambda: Schema.from_dict({"fields": {"a": {}}}), "field 'a': missing required key 'type'"),
        (
            lambda: Schema.from_dict({"fields": {"a": {"type": "int", "size": 1}}}),
            "field 'a': unknown key 'size'",
        ),
        (
            lambda: Schema.from_dict({"fields": {"a": {"type": "int", "name": "b"}}}),
            "field 'a': unknown key 'name'",
        ),
        (lambda: Schema.from_model(int), "must be a dataclass, .* got <class 'int'>"),
    ],
)
def test_invalid_schema_is_rejected(make, why):
    with pytest.raises(SchemaError, match=why):
        make()


def test_at_most_a_thousand_fields():
    schema = Schema.from_dict({"fields": {f"f{n}": "int" for n in range(1000)}})
    with pytest.raises(SchemaError, match="at most 1000 fields"):
        schema.add_field("more", "int")


class Color(str, enum.Enum):  # noqa: UP042
    RED = "red"


class Level(enum.IntEnum):
    LOW = 1


class Plain(enum.Enum):
    A = "a"


@dataclass(frozen=True)
class Address:
    city: str = "Oslo"


UserId = typing.NewType("UserId", str)


@dataclass
class User:
    id: UserId = field(metadata={"indexed": True, "unique": True})
    name: str
    age: int = 0
    score: float = 1
    active: bool = True
    since: datetime = NOON
    photo: bytes = b""
    nick: Optional[str] = None  # noqa: UP007, UP045
    mail: Union[str, None] = "none"  # noqa: UP007
    ratio: Union[int, float] = 0.5  # noqa: UP007
    tags: list[str] = field(default_factory=list)
    pair: tuple[int, int] = (1, 2)
    words: Sequence[str] = ()
    data: dict[str, Any] = field(default_factory=dict)
    more: Mapping[str, int] = field(default_factory=dict)
    home: Address = field(default_factory=dict)
    work: Address = Address()
    color: Color = Color.RED
    level: Level = Level.LOW
    plain: Plain = Plain.A
    word: Literal["a", "b"] = "a"
    anything: Any = field(
        default=None, metadata={"type": FieldType.OBJECT, "required": False, "note": 1}
    )
    text: str = field(default="", metadata={"fulltext": True, "required": True})
    shared: ClassVar[int] = 3


def test_from_a_dataclass():
    schema = Schema.from_model(User)
    assert schema.name == "User" and not schema.strict
    assert list(schema.fields) == [name for name in User.__dataclass_fields__ if name != "shared"]
    assert [f.name for f in schema if f.required] == ["id", "name", "text"]
    assert schema["id"] == Field("id", FieldType.STRING, required=True, indexed=True, unique=True)
    assert schema["text"] == Field(
        "text", FieldType.STRING, required=True, default="", fulltext=True
    )
    assert {f.name: (f.type.name, f.default) for f in schema if f.name not in ("id", "text")} == {
        "name": ("STRING", None),
        "age": ("INT", 0),
        "score": ("FLOAT", 1.0),
        "active": ("BOOL", True),
        "since": ("TIME", NOON),
        "photo": ("BYTES", b""),
        "nick": ("STRING", None),
        "mail": ("STRING", "none"),
        "ratio": ("FLOAT", 0.5),
        "tags": ("ARRAY", []),
        "pair": ("ARRAY", [1, 2]),
        "words": ("ARRAY", []),
        "data": ("OBJECT", {}),
        "more": ("OBJECT", {}),
        "home": ("OBJECT", {}),
        "work": ("OBJECT", {"city": "Oslo"}),
        "color": ("STRING", "red"),
        "level": ("INT", 1),
        "plain": ("STRING", "a"),
        "word": ("STRING", "a"),
        "anything": ("OBJECT", None),
    }
    assert Schema.from_model(User, "people", strict=True).name == "people"
    assert Schema.from_dict(schema.to_dict()) == schema


@pytest.mark.parametrize(
    ("hint", "default", "why"),
    [
        (Any, None, "field 'x': cannot derive a field type from typing.Any. Specify one"),
        (complex, None, "cannot derive a field type from <class 'complex'>"),
        (Union[int, str], 1, "cannot derive a field type from"),  # noqa: UP007
        (
            "Missing",
            1,
            "cannot resolve the type annotations of Model: name 'Missing' is not defined",
        ),
        (int, "text", "default: field 'x' must be INT, got str"),
    ],
)
def test_unsupported_dataclasses_are_rejected(hint, default, why):
    model = dataclass(type("Model", (), {"__annotations__": {"x": hint}, "x": default}))
    with pytest.raises(SchemaError, match=why):
        Schema.from_model(model)


def test_iteration_yields_the_native_field_types_last():
    assert list(FieldType)[8:] == [FieldType.DECIMAL, FieldType.DATE, FieldType.NAIVE_TIME]
