"""Instances that earlier releases stored are read back equal, and filters still find them."""

import dataclasses
import enum
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from ipaddress import IPv4Address
from pathlib import PurePosixPath
from typing import Any, Literal, NamedTuple
from uuid import UUID

import pytest

import velocity
from support.releases.archives import FOREVER, each_store

pytestmark = pytest.mark.slow


class Colour(enum.Enum):
    RED = "red"


@dataclasses.dataclass
class Cat:
    kind: Literal["cat"] = "cat"


@dataclasses.dataclass
class Dog:
    kind: Literal["dog"] = "dog"


COMMON = {
    "price": Decimal("19.90"),
    "day": date(2024, 2, 29),
    "hour": time(12, 30, 1, 5),
    "key": UUID(int=7),
    "colour": Colour.RED,
    "raw": b"\0\xff",
    "moment": datetime(2024, 2, 29, 12, tzinfo=timezone(timedelta(hours=5, minutes=45))),
}
FIELDS = [(name, type(value)) for name, value in COMMON.items()]


class Model(NamedTuple):
    """A stored instance, the options of its collection, and the fields to filter by."""

    item: Any
    options: dict
    fields: list[str]


def of_dataclasses():
    Item = dataclasses.make_dataclass(
        "Item",
        [
            ("id", int),
            ("version", int),
            ("tags", set[str]),
            ("pair", tuple[int, str]),
            ("pet", Cat | Dog),
            *FIELDS,
        ],
    )
    return Model(
        Item(42, 1, {"a", "b"}, (1, "x"), Dog(), **COMMON),
        {"id_field": "id", "version_field": "version"},
        ["id", *COMMON],
    )


def of_pydantic():
    from pydantic import Field, HttpUrl, NaiveDatetime, create_model

    more = {
        "url": HttpUrl,
        "limit": timedelta,
        "local": NaiveDatetime,
        "host": IPv4Address,
        "file": PurePosixPath,
    }
    Item = create_model(
        "Item",
        id=(UUID, Field(alias="_id")),
        full_name=(str, Field(alias="fullName")),
        sizes=(dict[int, str], ...),
        **{name: (kind, ...) for name, kind in [*FIELDS, *more.items()]},
    )
    item = Item(
        _id=UUID(int=42),
        fullName="Ada",
        sizes={1: "s"},
        url="https://example.com/a",
        limit=timedelta(minutes=5, microseconds=1),
        local=datetime(2024, 1, 2, 3, 4),
        host="192.0.2.1",
        file="a/b",
        **COMMON,
    )
    return Model(item, {}, ["id", "full_name", *more, *COMMON])


def of_msgspec():
    import msgspec

    Item = msgspec.defstruct(
        "Item", [("id", str), ("full_name", str), *FIELDS], tag=True, rename="camel"
    )
    return Model(Item("one", "Ada", **COMMON), {"id_field": "id"}, ["id", "full_name", *COMMON])


MODELS = {"dataclasses": of_dataclasses, "pydantic": of_pydantic, "msgspec": of_msgspec}


@pytest.fixture(params=MODELS)
def library(request):
    pytest.importorskip(request.param)
    return request.param


def checked_collection(db, name, model):
    """Open a typed collection, and check that the instance is found by id and by each field."""
    items = db.collection(name, type=type(model.item), **model.options)
    assert items.get(model.item.id) == model.item
    for field in model.fields:
        assert items.count({field: getattr(model.item, field)}) == 1, field
    return items


@each_store("typed")
def test_instance_of_a_legacy_collection(archive, library):
    model = MODELS[library]()
    native = {"price", "day", "limit", "local"}.intersection(model.fields)
    with velocity.open(archive.case("typed").path, storage_mode="persistent") as db:
        others = [field for field in model.fields if field not in native]
        items = checked_collection(db, library, model._replace(fields=others))
        for field in native:
            with pytest.raises(velocity.QueryError, match="migrate_types"):
                items.count({field: getattr(model.item, field)})
        with pytest.raises(velocity.QueryError, match="migrate_types"):
            items.find(sort="price")
        with pytest.raises(velocity.SchemaError, match="migrate_types"):
            items.put(model.item)
        items.migrate_types()
        items = checked_collection(db, library, model)
        assert items.put(model.item) > 1 and len(items) == 1


@each_store("typed native")
def test_instance_with_native_types(archive, library):
    model = MODELS[library]()
    with velocity.open(archive.case("typed_native").path, storage_mode="persistent") as db:
        for kind in "native", "migrated":
            items = checked_collection(db, f"{library} {kind}", model)
            assert (
                items.count({"price": {"$gt": Decimal(9)}, "day": {"$lt": date(2024, 3, 1)}}) == 1
            )
            [group] = items.aggregate([{"$group": {"_id": None, "sum": {"$sum": "$price"}}}])
            assert str(group["sum"]) == "19.90"
        with db.queue(library, type=type(model.item), lease=FOREVER).claim() as job:
            assert job.body == model.item
