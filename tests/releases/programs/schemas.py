"""Schemas from calls, dicts and dataclasses: field types, validation and evolution."""

from dataclasses import dataclass, field
from datetime import UTC, datetime

import velocity
from velocity import Field, FieldType, Schema, SchemaError

schema = (
    Schema("all", strict=True)
    .add_field("s", FieldType.STRING, required=True, indexed=True)
    .add_field(
        name="i", type="int", required=False, default=5, indexed=False, unique=False, fulltext=False
    )
    .add_field("f", FieldType.FLOAT)
    .add_field("b", FieldType.BOOL)
    .add_field("t", FieldType.TIME)
    .add_field("y", FieldType.BYTES)
    .add_field("a", FieldType.ARRAY)
    .add_field("o", FieldType.OBJECT)
    .add_field("u", "STRING", unique=True)
)
assert (
    schema.name == "all"
    and schema.strict
    and len(schema) == 9
    and "s" in schema
    and [each.name for each in schema][:2] == ["s", "i"]
)
first = schema["s"]
assert isinstance(first, Field) and (
    first.name,
    first.type,
    first.required,
    first.default,
    first.indexed,
    first.unique,
    first.fulltext,
) == ("s", FieldType.STRING, True, None, True, False, False)
assert Field("i", "int", default=5) == schema.fields["i"] and Field(
    name="x",
    type=FieldType.ARRAY,
    required=False,
    default=None,
    indexed=False,
    unique=False,
    fulltext=True,
).to_dict() == {"type": "ARRAY", "fulltext": True}
assert (
    Schema.from_dict(d=schema.to_dict()) == schema
    and Schema.from_dict({"fields": {"a": "int"}})["a"].type is FieldType.INT
)
assert [kind.value for kind in FieldType][:8] == [
    "string",
    "int",
    "float",
    "bool",
    "time",
    "bytes",
    "array",
    "object",
]

db = velocity.open()
all = db.create_collection("all", schema=schema)
all.insert(
    "x",
    {
        "s": "a",
        "i": 3.0,
        "f": 2,
        "b": True,
        "t": "2026-01-31T12:00:00.5+01:00",
        "y": b"",
        "a": (1, 2),
        "o": {"any": 1},
        "u": "one",
    },
)
doc = all["x"]
assert doc["i"] == 3 and type(doc["i"]) is int and type(doc["f"]) is float and doc["a"] == [1, 2]
assert doc["t"] == datetime(2026, 1, 31, 11, 0, 0, 500_000, UTC)
all.insert("y", {"s": "b"})
assert all["y"].fields == {"s": "b", "i": 5}
for wrong in (
    {},
    {"s": None},
    {"s": 1},
    {"s": "", "i": True},
    {"s": "", "i": 1.5},
    {"s": "", "t": "2026-01-31"},
    {"s": "", "other": 1},
    {"s": "", "o": []},
):
    try:
        all.insert("z", wrong)
    except SchemaError as error:
        assert "'all'" in str(error) and "'z'" in str(error), error
    else:
        raise AssertionError(wrong)
assert db.create_collection("all", schema, if_not_exists=True) is all and all.schema == schema


@dataclass
class User:
    name: str
    age: int = 0
    mail: str | None = None
    tags: list[str] = field(default_factory=list)
    joined: datetime | None = field(default=None, metadata={"indexed": True})


users = db.create_collection("users", Schema.from_dataclass(User))
assert (
    users.schema["name"].required
    and not users.schema["mail"].required
    and users.schema["joined"].indexed
)
assert Schema.from_dataclass(model=User, name="people", strict=True).strict
users.put("ada", {"name": "Ada"})
assert User(**users["ada"].fields) == User("Ada")
users.evolve(new_schema=users.schema.add_field("retries", FieldType.INT, required=True, default=0))
assert users["ada"]["retries"] == 0 and users["ada"].version == 2
try:
    users.evolve(Schema("users").add_field("name", "int"))
except SchemaError as error:
    assert "ada" in str(error)
else:
    raise AssertionError
users.evolve(None)
assert users.schema is None and users.indexes == []
db.close()
