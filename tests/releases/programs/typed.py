"""Typed handles for dataclasses, TypedDicts, pydantic and msgspec, and default= for other types."""

from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from fractions import Fraction
from importlib.util import find_spec
from typing import Literal, TypedDict
from uuid import UUID

import velocity


@dataclass
class Cat:
    kind: Literal["cat"] = "cat"


@dataclass
class Dog:
    kind: Literal["dog"] = "dog"


@dataclass
class User:
    name: str
    age: int = 0
    born: date | None = None
    credit: Decimal = Decimal(0)
    key: UUID | None = None
    tags: set[str] = field(default_factory=set)
    pet: Cat | Dog | None = None


class Point(TypedDict):
    x: int
    y: int


db = velocity.open()
db.create_collection("users")
users = db.collection("users", type=User)
anna = User("Anna", 30, date(1996, 2, 29), Decimal("2.50"), UUID(int=1), {"a"}, Dog())
users["anna"] = anna
assert (
    users["anna"]
    == users.get("anna")
    == users.find_one({"name": "Anna"}, sort="age", fields=None)
    == anna
    and users.get("nobody") is None
)
# Later releases find these in old directories, and filters refer to them.
assert users.untyped["anna"].fields == {
    "name": "Anna",
    "age": 30,
    "born": "1996-02-29",
    "credit": "2.50",
    "key": "00000000-0000-0000-0000-000000000001",
    "tags": ["a"],
    "pet": {"kind": "dog"},
}
assert (
    users.insert("bob", value=User("Bob"), ttl=3600) == 1
    and users.put("bob", value=User("Bob", 1), ttl=None) == 2
    and users.replace("bob", value=User("Bob", 2), ttl=None) == 3
)
assert users.update("bob", {"$inc": {"age": 1}}) == 4 and users.get_many(["bob", "nobody"]) == [
    User("Bob", 3),
    None,
]
assert users.insert_many([("c", User("C"))]) == users.put_many(
    [("d", User("D"))]
) == 1 and users.delete(users.add(value=User("E")))
found = users.find({"age": {"$gt": 0}}, sort="-age", limit=1)
assert list(found) == found.documents == [anna] and (len(found), found.has_more, found.ids) == (
    1,
    True,
    ["anna"],
)
assert (
    [user.name for user in users.scan(start="b", reverse=True)] == ["D", "C", "Bob"]
    and list(users) == ["anna", "bob", "c", "d"]
    and users.count() == 4
)
assert (
    users.find_one_and_update({"name": "C"}, {"age": 5})
    == User("C", 5)
    == users.find_one_and_delete({"age": 5})
)
users.untyped.put("odd", {"name": "Odd", "age": "old"})
users.untyped.put("more", {"name": "More", "unknown": 1})
assert users["more"] == User("More")
for call in (lambda: users["odd"]), (lambda: users.put("odd", User("Odd", "old"))):
    try:
        call()
    except velocity.SchemaError as error:
        assert "age" in str(error)
    else:
        raise AssertionError

kinds = [Point]
if find_spec("pydantic"):
    import pydantic

    kinds.append(pydantic.create_model("Model", x=(int, ...), y=(int, ...)))
if find_spec("msgspec"):
    import msgspec

    kinds.append(msgspec.defstruct("Struct", [("x", int), ("y", int)]))
if len(kinds) < 3:
    print("not checked, pydantic or msgspec is not installed: handles of their types")
for kind in kinds:
    plain = db.create_collection(kind.__name__, velocity.Schema.from_dataclass(kind))
    db.collection(kind.__name__, kind).put("p", kind(x=1, y=2))
    assert plain["p"].fields == {"x": 1, "y": 2} and db.collection(kind.__name__, kind)[
        "p"
    ] == kind(x=1, y=2)
db.close()

with velocity.open(default=str) as db:
    db.create_collection("shares").put("half", {"of": [Fraction(1, 2)]})
    assert db["shares"]["half"]["of"] == ["1/2"]
