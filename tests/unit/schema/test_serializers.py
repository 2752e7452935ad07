"""A write raises if a serializer would change a stored value."""

import math
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Annotated

import pytest

import velocity
from velocity import SchemaError

pydantic = pytest.importorskip("pydantic")

Masked = Annotated[str, pydantic.PlainSerializer(lambda text: "*" + text[-1:])]


class Card(pydantic.BaseModel):
    number: Masked


class Payee(pydantic.BaseModel):
    account: Masked = "*0"
    cards: list[Card] = []


class Rounded(pydantic.BaseModel):
    x: float

    @pydantic.model_serializer
    def rounded(self):
        return {"x": round(self.x, 1)}


class Faithful(pydantic.BaseModel):
    id: Annotated[str, pydantic.PlainSerializer(str)] = ""
    at: Annotated[datetime, pydantic.PlainSerializer(datetime.timestamp)]
    ratio: Annotated[float, pydantic.PlainSerializer(str)] = math.nan
    name: Annotated[str, pydantic.AfterValidator(str.lower), pydantic.PlainSerializer(str)] = ""
    extra: Sequence[int] = (1, 2)


@pytest.fixture(params=[{}, {"default": str}], ids=str)
def db(request):
    with velocity.open(**request.param) as db:
        yield db


def test_a_masked_value_is_rejected(db):
    payees, secret = db.create_collection("c", type=Payee), Payee(account="1234")
    payees.put("a", Payee())
    for write in (
        lambda: payees.put("a", secret),
        lambda: payees.put("a", {"account": "1234"}),
        lambda: payees.add_many([Payee(cards=[Card(number="1234")])]),
        lambda: payees.update("a", {"account": "1234"}),
        lambda: payees.update("a", secret),
        lambda: payees.update("a", [{"$set": {"account": "1234"}}]),
        lambda: payees.update_where({}, {"$push": {"cards": {"number": "1234"}}}),
        lambda: payees.find_one_and_update({}, {"$set": {"cards": [Card(number="1234")]}}),
        lambda: payees.compare_and_swap("a", value={"account": "1234"}, expected_version=1),
        lambda: db.queue("q", type=Payee).put(secret),
    ):
        with pytest.raises(SchemaError, match="changes '(account|cards.number)'") as caught:
            write()
        assert "1234" not in str(caught.value)
    assert dict(payees) == {"a": Payee()}


def test_the_serializer_of_another_class_cannot_mask_a_value(db):
    cards = db.create_collection("c", type=pydantic.create_model("Plain", number=(str, "")))
    cards.put("a", {})
    for write in cards.put, cards.update:
        with pytest.raises(SchemaError, match="changes 'number'"):
            write("a", Card(number="1234"))


def test_a_rounded_value_is_rejected(db):
    points = db.create_collection("c", type=Rounded)
    points.put("a", Rounded(x=0.5))
    with pytest.raises(SchemaError, match="changes 'x'"):
        points.put("a", Rounded(x=0.54))
    assert points["a"].x == 0.5


def test_other_differences_are_accepted(db):
    things = db.create_collection("c", type=Faithful, id_field="id")
    thing = Faithful(at=datetime(2026, 1, 1, tzinfo=UTC))
    thing.name = "ANN"
    things.update(id := things.add(thing), {"name": "BO", "at": thing.at, "extra": (3,)})
    assert things[id].name == "bo"
