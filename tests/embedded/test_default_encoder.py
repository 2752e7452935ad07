"""Config(default=...) converts the values that cannot be stored as they are."""

import enum
from datetime import date
from decimal import Decimal
from uuid import UUID

import pytest

import velocity
from velocity import (
    ConfigError,
    SchemaError,
)


class Colour(enum.Enum):
    RED = "red"


def storable(value):
    if isinstance(value, Decimal):
        return {"decimal": str(value)}
    if isinstance(value, (UUID, date)):
        return str(value)
    if isinstance(value, (set, frozenset)):
        return sorted(value, key=str)
    if isinstance(value, enum.Enum):
        return value.value
    raise TypeError(f"{value!r} has no place in a document")


def test_default_converts_unsupported_values(tmp_path):
    id = UUID(int=7)
    with velocity.open(tmp_path / "data", default=storable) as db:
        things = db.create_collection("things")
        things.put(
            "a",
            {"price": Decimal("1.10"), "id": id, "day": date(2026, 5, 1), "all": {Colour.RED, id}},
        )
        wanted = {
            "price": Decimal("1.10"),
            "id": str(id),
            "day": date(2026, 5, 1),
            "all": [str(id), "red"],
        }
        assert things["a"].fields == wanted
        things.create_index("id")
        assert things.find_one({"id": id, "price": Decimal("1.10")}).id == "a"
        things.update("a", {"$addToSet": {"all": Colour.RED}, "$set": {"day": date(2026, 5, 2)}})
        with db.transaction() as tx:
            tx.update("things", "a", {"$push": {"all": date(2026, 5, 3)}})
        assert things["a"].fields == {
            **wanted,
            "day": date(2026, 5, 2),
            "all": [str(id), "red", date(2026, 5, 3)],
        }
        with pytest.raises(TypeError, match="no place"):
            things.put("b", {"x": object()})
        with (
            velocity.open(tmp_path / "data") as other,
            pytest.raises(SchemaError, match=r"x.*unsupported type UUID"),
        ):
            other["things"].put("b", {"x": id})
        assert len(things) == 1


def test_default_that_returns_an_unsupported_value_raises():
    with velocity.open(default=lambda value: value) as db:
        things = db.create_collection("things")
        with pytest.raises(SchemaError, match="unsupported type object"):
            things.put("a", {"x": object()})
    with velocity.open(default=lambda value: [object()]) as db, pytest.raises(SchemaError):
        db.create_collection("things").put("a", {"x": object()})
    with pytest.raises(ConfigError, match="default"):
        velocity.open(default="str")
