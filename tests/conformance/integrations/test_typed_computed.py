"""Typed updates store the new values of pydantic's computed fields, in the same write."""

from dataclasses import dataclass
from decimal import Decimal
from functools import cached_property

import pytest

from support.threads import run_threads
from velocity import ConsistencyError, Schema, SchemaError

pydantic = pytest.importorskip("pydantic")
pytestmark = pytest.mark.needs("atomic")


class Line(pydantic.BaseModel):
    count: int

    @pydantic.computed_field
    @cached_property
    def share(self) -> Decimal:
        return Decimal(60) / self.count


class Order(pydantic.BaseModel):
    fee: int = 0
    lines: list[Line] = []

    @pydantic.field_validator("lines")
    @classmethod
    def ascending(cls, lines):
        return sorted(lines, key=lambda line: line.count)

    @pydantic.computed_field
    @property
    def total(self) -> int:
        return self.fee + sum(line.count for line in self.lines)


@dataclass
class Shop:
    orders: dict[str, Order]


class Login(pydantic.BaseModel):
    visits: int = 0
    password: str = pydantic.Field("", exclude=True)

    @pydantic.computed_field
    @property
    def digest(self) -> str:
        return self.password[::-1]


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def orders(db):
    orders = db.create_collection("orders", type=Order)
    orders.put("a", Order(lines=[Line(count=1), Line(count=2)]), ttl=3600)
    orders.untyped.update("a", {"$set": {"note": "kept", "lines.0.note": "kept"}})
    return orders


BY_ID = {
    "merge": lambda of: of.update("a", {"fee": 5}),
    "operator": lambda of: of.update("a", {"$inc": {"fee": 5}}),
    "pipeline": lambda of: of.update("a", [{"$set": {"fee": 5}}]),
    "patch": lambda of: of.update("a", Order(fee=5)),
    "assigned": lambda of: of.update("a", {"fee": 5, "total": 0}),
    "upsert": lambda of: of.update("a", {"fee": 5}, upsert=True),
    "swap": lambda of: of.compare_and_swap("a", {"fee": 0}, {"fee": 5}),
}
WRITES = BY_ID | {
    "where": lambda of: of.update_where({}, {"fee": 5}),
    "batches": lambda of: of.update_where({}, {"fee": 5}, batch_size=1),
    "claim": lambda of: of.find_one_and_update({}, {"fee": 5}),
    "claim-old": lambda of: of.find_one_and_update({}, {"fee": 5}, return_new=False),
}


def check_written(orders):
    stored = orders.untyped["a"]
    assert (stored["fee"], stored["note"], stored.version) == (5, "kept", 3)
    assert stored.expires and orders.count({"total": 8}) == 1


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_every_update_recomputes(orders, write):
    write(orders)
    check_written(orders)


@pytest.mark.parametrize("write", BY_ID.values(), ids=BY_ID)
def test_a_transaction_recomputes(db, orders, write):
    with db.transaction() as tx:
        write(orders.in_transaction(tx))
    check_written(orders)


def test_elements_that_a_validator_reorders_get_their_own_values(orders):
    orders.update("a", {"$set": {"lines.0.count": 3}})
    lines = [{"count": 2, "share": 30}, {"count": 3, "share": 20, "note": "kept"}]
    assert orders.untyped["a"]["lines"] == lines


def test_a_model_within_another_class(db):
    shops = db.create_collection("shops", type=Shop)
    shops.put("s", Shop({"total": Order()}))
    shops.update("s", {"$push": {"orders.total.lines": {"count": 4}}})
    order = {"fee": 0, "lines": [{"count": 4, "share": 15}], "total": 4}
    assert shops.untyped["s"]["orders"] == {"total": order}


def test_concurrent_increments(orders):
    run_threads(lambda _: [orders.update("a", {"$inc": {"fee": 1}}) for _ in range(10)], 4)
    assert orders.count({"fee": 40, "total": 43}) == 1


def test_an_empty_update_corrects_untyped_writes(orders):
    orders.untyped.update("a", {"fee": 5})
    orders.update_where({}, {}, batch_size=1000)
    assert orders.count({"total": 8}) == 1


def test_a_property_that_raises_rejects_the_update(orders):
    with pytest.raises(SchemaError, match="serializing it raised"):
        orders.update("a", {"$set": {"lines.0.count": 0}})
    assert orders["a"].lines[0].count == 1


@pytest.mark.parametrize("name", ["merge", "where"])
def test_an_eventual_collection_recomputes_or_else_raises(db, name):
    """Only a client of a cluster has no conditional writes for it."""
    orders = db.create_collection("orders", type=Order, consistency="eventual")
    orders.put("a", Order())
    try:
        WRITES[name](orders)
    except ConsistencyError as error:
        assert "the collection is eventual" in str(error) and len(db.cluster.members()) > 1
        assert orders["a"].fee == 0
    else:
        assert orders.count({"fee": 5, "total": 5}) == 1


def test_a_strict_schema_gets_no_new_field(db):
    schema = Schema("orders", strict=True).add_field("fee", "int")
    orders = db.create_collection("orders", schema, type=Order)
    orders.untyped.put("a", {"fee": 1})
    orders.update("a", {"fee": 2})
    assert orders.untyped["a"] == {"fee": 2}


def test_a_value_from_an_excluded_field_is_kept(db):
    logins = db.create_collection("logins", type=Login)
    logins.untyped.put("a", Login(password="abc").model_dump())
    logins.update("a", {"$inc": {"visits": 1}})
    assert logins.untyped["a"] == {"visits": 1, "digest": "cba"}
