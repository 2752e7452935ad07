"""Typed collections store and return instances of the application's classes."""

import enum
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import TypedDict
from uuid import UUID

import pytest

import velocity
from support.waiting import run_async

AT = datetime(2024, 2, 29, 12, tzinfo=UTC)


class Level(enum.Enum):
    LOW = "low"
    HIGH = "high"


@dataclass
class Address:
    city: str
    lines: list[str] = field(default_factory=list)


@dataclass
class User:
    name: str
    age: int | None = None
    level: Level = Level.LOW
    homes: list[Address] = field(default_factory=list)
    first: tuple[int, str] | None = None
    by_name: dict[str, Address] = field(default_factory=dict)
    at: datetime = AT
    ratio: float = 1


class State(TypedDict):
    state: str


class Job(State, total=False):
    tries: int


ANNA = User(
    "Anna", 30, Level.HIGH, [Address("Oslo", ["a"])], (1, "x"), {"b": Address("Bergen")}, AT, 2.5
)


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("c")
    return db


@pytest.mark.needs("atomic")
def test_dataclasses(db):
    users = db.collection("c", type=User)
    assert users.insert("anna", ANNA) == 1
    assert users["anna"] == users.get("anna") == ANNA and users.get("bo") is None
    assert db["c"]["anna"]["homes"] == [{"city": "Oslo", "lines": ["a"]}]
    users["bo"] = User("Bo")
    assert list(users.items()) == [("anna", ANNA), ("bo", User("Bo"))]
    assert users.put_many([("cy", User("Cy", 5))]) == 1 and len(users) == 3
    found = users.find({"age": {"$gt": 1}}, sort="age")
    assert (list(found), found.ids) == ([User("Cy", 5), ANNA], ["cy", "anna"])
    assert users.find_one({"name": "Cy"}) == users.get_many(["cy"])[0]
    assert users.find_one_and_update({"name": "Cy"}, {"$inc": {"age": 1}}) == User("Cy", 6)
    assert list(users.scan(start="b", limit=1)) == [User("Bo")]


@pytest.mark.needs("atomic")
def test_typed_collection_accepts_the_untyped_options(db):
    users, plain = db.collection("c", type=User), db["c"]
    users.insert_many([("anna", ANNA)], ttl=60)
    users.put_many([("bo", User("Bo", 1))], ttl=60)
    assert plain["anna"].expires and plain["bo"].expires
    oslo = [{"home.city": "Oslo"}]
    users.update("anna", {"$set": {"homes.$[home].lines": ["b"]}}, array_filters=oslo)
    assert users["anna"].homes == [Address("Oslo", ["b"])]
    users.update("bo", [{"$set": {"age": {"$add": ["$age", 1]}, "level": Level.HIGH}}])
    assert users["bo"] == User("Bo", 2, Level.HIGH)
    moved = users.find_one_and_update(
        {},
        {"$set": {"homes.$[home].city": "Moss"}},
        sort=[("age", -1)],
        ttl=600,
        array_filters=oslo,
    )
    assert moved.homes == [Address("Moss", ["b"])] and plain["anna"].expires > plain["bo"].expires


def test_validation_error_identifies_the_document_and_field(db):
    db["c"].put_many([("a", {"age": 5}), ("b", {"name": "B", "homes": [{"city": 5}]})])
    users = db.collection("c", type=User)
    with pytest.raises(
        velocity.SchemaError, match="document 'a' in 'c' is not a valid User: .*'name'"
    ):
        users["a"]
    with pytest.raises(
        velocity.SchemaError, match="is not a valid User: homes: city: expected str, got 5"
    ):
        users["b"]
    with pytest.raises(velocity.SchemaError, match="a dataclass, pydantic model, msgspec"):
        db.collection("c", type=int)


def test_upserts_store_the_defaults_at_any_consistency_level(db):
    users = db.collection("c", type=User)
    assert users.update_where({"name": "Anna"}, {"age": 1}, upsert=True) == 1
    assert users.update("bo", {"name": "Bo"}, upsert=True) == 1
    assert users.count({"level": Level.LOW}) == 2


def test_typed_dicts(db):
    jobs = db.collection("c", type=Job)
    jobs["a"] = {"state": "waiting"}
    assert jobs["a"] == {"state": "waiting"}
    db["c"]["b"] = {"tries": 1}
    with pytest.raises(velocity.SchemaError, match="'state'"):
        jobs["b"]
    schema = velocity.Schema.from_model(Job)
    assert [(name, each.required) for name, each in schema.fields.items()] == [
        ("state", True),
        ("tries", False),
    ]


def test_pydantic_models(db):
    pydantic = pytest.importorskip("pydantic")
    model = pydantic.create_model(
        "Model", name=(str, pydantic.Field(alias="fullName")), n=(int, 3), at=(datetime, ...)
    )
    value = model(fullName="Anna", at=AT)
    users = db.collection("c", type=model)
    users["a"] = value
    assert db["c"]["a"].fields == {"name": "Anna", "n": 3, "at": AT}
    assert users["a"] == value
    schema = velocity.Schema.from_model(model)
    assert (schema.fields["name"].required, schema.fields["n"].default) == (True, 3)
    db["c"]["b"] = {"name": 5}
    with pytest.raises(velocity.SchemaError, match="document 'b' in 'c' is not a valid Model"):
        users["b"]


def test_msgspec_structs(db):
    msgspec = pytest.importorskip("msgspec")
    model = msgspec.defstruct(
        "Model",
        [("name", str), ("at", datetime), ("tags", list[str], msgspec.field(default_factory=list))],
    )
    value = model("Anna", AT, ["x"])
    users = db.collection("c", type=model)
    users["a"] = value
    assert users["a"] == value
    schema = velocity.Schema.from_model(model)
    assert (schema.fields["name"].required, schema.fields["tags"].default) == (True, [])


@dataclass
class Order:
    price: Decimal
    due: date
    key: UUID
    marks: set[int] = field(default_factory=set)


def test_the_stored_forms_of_decimal_date_and_uuid(db):
    order = Order(Decimal("1.10"), date(2024, 2, 29), UUID(int=5), {1, 2})
    orders = db.collection("c", type=Order)
    orders.insert("a", order)
    assert orders["a"] == orders.find_one({"due": {"$lt": date(2024, 3, 1)}}) == order
    assert db["c"]["a"].fields == {
        "price": order.price,
        "due": order.due,
        "key": str(order.key),
        "marks": [1, 2],
    }
    orders.update("a", {"due": date(2024, 3, 1)})
    assert orders["a"].due == date(2024, 3, 1) and orders.count({"due": date(2024, 3, 1)}) == 1
    db["c"].update("a", {"price": 1.5})  # a number, as import stores it
    assert orders["a"].price == Decimal("1.5")
    schema = velocity.Schema.from_model(Order)
    assert [each.type.name for each in schema.fields.values()] == [
        "DECIMAL",
        "DATE",
        "STRING",
        "ARRAY",
    ]
    for wrong in ({"due": "soon"}, {"price": "much"}):
        db["c"]["b"] = {**db["c"]["a"].fields, **wrong}
        with pytest.raises(
            velocity.SchemaError,
            match=f"document 'b' in 'c' is not a valid Order: {next(iter(wrong))}: ",
        ):
            orders["b"]


def test_default_hook_takes_precedence(scratch):
    db = scratch.open(default=repr)
    db.create_collection("c")
    orders = db.collection("c", type=Order)
    with pytest.raises(velocity.SchemaError, match="not a valid Order"):
        orders["a"] = Order(Decimal(1), date(2024, 2, 29), UUID(int=5))
    assert not orders


async def typed_by_coroutines(scratch):
    db = await scratch.open_async()
    await db.create_collection("c")
    users = await db.collection("c", type=User)
    await users.put("anna", ANNA)
    assert await users.get("anna") == (await users.find()).documents[0] == ANNA
    assert [user async for user in users.scan()] == [ANNA] and [id async for id in users] == [
        "anna"
    ]
    await db.close()


def test_async_typed_collection(scratch):
    run_async(typed_by_coroutines(scratch))


def test_class_passed_as_a_schema_suggests_from_model():
    class Point(TypedDict):
        x: int

    with pytest.raises(velocity.SchemaError, match=r"Schema.from_model\(Point\)"):
        velocity.Schema.from_dict(Point)
