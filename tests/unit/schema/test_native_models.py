"""What models declare for native types: their schemas, and the paths of a migration."""

from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Annotated

import pytest

from velocity import Schema
from velocity.py.schema.native import native_paths
from velocity.py.schema.places import Place
from velocity.py.schema.stored import NATIVE

pydantic = pytest.importorskip("pydantic")


@dataclass
class Part:
    price: Decimal | None
    parts: list[Part]


def test_paths_of_a_model():
    class Order(pydantic.BaseModel, serialize_by_alias=True):
        due: pydantic.PastDate = pydantic.Field(alias="dueOn")
        at: datetime
        took: list[list[timedelta]]
        taxes: dict[str, Decimal]
        fee: tuple[str, Decimal]
        part: Part
        label: Decimal | str
        shown: Annotated[Decimal, pydantic.PlainSerializer(str)]

    assert native_paths(Place([Order], NATIVE)) == {
        "dueOn": "date",
        "at": "naive_time|time",
        "took": "duration",
        "taxes.*": "decimal",
        "fee.1": "decimal",
        "part.price": "decimal",
        "part.parts": "@part",
    }


def test_schema_of_a_model():
    class Sale(pydantic.BaseModel):
        at: pydantic.NaiveDatetime
        day: date | None
        price: Decimal = Decimal("0.00")
        took: timedelta = timedelta(minutes=1)

    assert repr(Schema.from_model(Sale)) == (
        "Schema('Sale', at NAIVE_TIME required, day DATE, price DECIMAL default Decimal('0.00'), "
        "took DECIMAL default Decimal('60'))"
    )


def test_a_computed_default_makes_a_field_required():
    @dataclass
    class Event:
        at: datetime = field(default_factory=lambda: datetime.now(UTC))
        local: datetime | None = field(default_factory=datetime.now)

    assert Schema.from_model(Event)["at"].to_dict() == {"type": "TIME", "required": True}
    assert Schema.from_model(Event)["local"].to_dict() == {"type": "NAIVE_TIME"}
