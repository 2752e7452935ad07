"""Typed collections with nested classes: which class a stored object is read as."""

from dataclasses import dataclass, field
from datetime import UTC, time
from typing import Any, Literal, NamedTuple, Optional

import pytest

import velocity
from velocity import SchemaError

msgspec = pytest.importorskip("msgspec")
pydantic = pytest.importorskip("pydantic")


@dataclass
class Cat:
    kind: Literal["cat"] = "cat"
    lives: int = 9


@dataclass
class Dog:
    kind: Literal["dog"] = "dog"
    tricks: list[str] = field(default_factory=list)


@dataclass
class Person:
    name: str


@dataclass
class Staff(Person):
    pay: int = 0


@dataclass
class Guest(Person):
    pass


@dataclass
class Home:
    pet: Cat | Dog | None = None
    head: Person | Staff | None = None
    pets: list[Cat | Dog] = field(default_factory=list)
    other: dict[str, Any] | Staff | None = None


@dataclass
class Visit:
    who: Person | Guest


class Point(NamedTuple):
    x: int
    y: int = 0


class Model(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(extra="forbid")
    size: int

    @pydantic.computed_field
    @property
    def twice(self) -> int:
        return self.size * 2


class Renamed(msgspec.Struct, rename="camel"):
    first_name: str
    last_name: str = ""
    key: str = msgspec.field(name="id", default="")


class Circle(msgspec.Struct, tag=True):
    size: int


class Square(msgspec.Struct, tag=True):
    size: int


class Row(msgspec.Struct, array_like=True):
    shape: Circle | Square
    note: str | msgspec.UnsetType = msgspec.UNSET


@dataclass
class Mixed:
    model: Model
    struct: Renamed
    point: Point
    points: list[Point] = field(default_factory=list)


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("c")
    return db


@pytest.mark.parametrize(
    "value",
    [
        Home(Dog(tricks=["sit"]), Staff("Anna"), [Cat(), Dog()], Staff("Bo", 5)),
        Home(Cat(lives=1), Person("Anna"), [Dog(), Cat()], {"a": 1}),
        Mixed(Model(size=2), Renamed("Anna", "B", "k"), Point(1, 2), [Point(3)]),
        Model(size=3),
        Renamed("Anna", key="k"),
        Row(Square(2)),
        Row(Circle(2), "x"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_instances_round_trip_with_their_class(db, value):
    handle = db.collection("c", type=type(value))
    handle["a"] = value
    assert handle["a"] == value


def test_ambiguous_union_is_rejected(db):
    with pytest.raises(
        SchemaError, match="who: ambiguous value: it matches Person and Guest. Add a Literal field"
    ):
        db.collection("c", type=Visit).put("a", Visit(Guest("Anna")))
    assert len(db["c"]) == 0


def test_structs_are_stored_by_the_names_that_msgspec_encodes(db):
    db["c"]["a"] = Renamed("Anna", key="k")
    db["c"]["b"] = Row(Square(2))
    assert (
        db["c"]["a"].fields
        == {"firstName": "Anna", "lastName": "", "id": "k"}
        == msgspec.to_builtins(Renamed("Anna", key="k"))
    )
    assert db["c"]["b"].fields == {"shape": {"type": "Square", "size": 2}}
    assert list(velocity.Schema.from_model(Renamed).fields) == ["firstName", "lastName", "id"]
    db.create_collection("circles", velocity.Schema.from_model(Circle, strict=True))["a"] = Circle(
        1
    )
    db["c"]["a"] = {
        "first_name": "Anna",
        "last_name": "B",
        "key": "k",
    }  # the names of the attributes
    assert db.collection("c", type=Renamed)["a"] == Renamed("Anna", "B", "k")


def test_invalid_instance_is_not_written(db):
    people = db.collection("c", type=Person)
    for write in (
        people.put,
        people.insert,
        lambda id, value: people.put_many([("b", Person("Bo")), (id, value)]),
    ):
        with pytest.raises(
            SchemaError,
            match="document 'a' in 'c' is not a valid Person: name: expected str, got 5",
        ):
            write("a", Person(5))
    with pytest.raises(SchemaError, match="the new document in 'c' is not a valid Person"):
        people.add(Person(5))
    assert list(people.find()) == []


def test_annotations_are_resolved_when_the_collection_is_opened(db):
    @dataclass
    class Node:
        next: Optional[Node] = None  # noqa: UP045
        quoted: "Node | None" = None  # noqa: UP037

    @dataclass
    class Lost:
        next: "Node | None" = None  # noqa: UP037

    nodes = db.collection("c", type=Node)
    nodes["a"] = Node(Node(), Node())
    assert nodes["a"] == Node(Node(), Node())
    with pytest.raises(
        SchemaError, match="cannot resolve the type annotations of Lost: name 'Node' is not defined"
    ):
        db.collection("c", type=Lost)


@dataclass
class Alarm:
    at: time


def test_a_time_of_day_is_read_with_a_fraction_of_any_length(db):
    times = {
        "07:30:00.5": time(7, 30, 0, 500000),
        "07:30:00.123456789": time(7, 30, 0, 123456),
        "07:30:00.25Z": time(7, 30, 0, 250000, UTC),
    }
    db["c"].put_many((text, {"at": text}) for text in times)
    alarms = db.collection("c", type=Alarm)
    assert {text: alarms[text].at for text in times} == times
