"""Copies of legacy collections, and copies to a backend that has no others."""

from dataclasses import replace
from datetime import date
from decimal import Decimal

import pytest

import velocity
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from support.copying import documents
from velocity.backend import ConnectOptions


@pytest.fixture
def source():
    with velocity.open() as db:
        db.create_collection("new").put("a", {"n": 1})
        db._create_legacy("old").put("a", {"net": "19.90"})
        yield db


@pytest.fixture
def plain(tmp_path):
    backend = SQLiteBackend(f"sqlite:///{tmp_path}/plain.db", ConnectOptions())
    backend.capabilities = replace(backend.capabilities, native_types=False)
    with velocity.VelocityDB(backend=backend) as db:
        yield db


def test_a_legacy_collection_stays_one(source, target):
    velocity.copy(source, target)
    assert target["new"].native_types and not target["old"].native_types
    with pytest.raises(velocity.SchemaError, match="migrate_types"):
        target["old"].put("b", {"net": Decimal("2.5")})


def test_a_new_collection_does_not_receive_its_strings(source, target):
    target.create_collection("old")
    with pytest.raises(velocity.ConfigError, match="native types, unlike the source"):
        velocity.copy(source, target)
    velocity.copy(source, target, overwrite=True)
    assert not target["old"].native_types


def test_other_values_need_no_capability(source, plain):
    for _ in range(2):
        velocity.copy(source, plain)
        assert all(documents(plain[name]) == documents(source[name]) for name in source)


@pytest.mark.parametrize(
    "change",
    [
        lambda items: items.put("z", {"in": [{"net": Decimal(1)}]}),
        lambda items: items.create_index("day", where={"day": {"$gt": date(2026, 1, 1)}}),
        lambda items: items.evolve(velocity.Schema().add_field("net", "decimal")),
    ],
    ids=["document", "index", "schema"],
)
def test_a_native_value_is_rejected_before_the_first_write(change, source, plain):
    change(source["new"])
    with pytest.raises(velocity.ConfigError, match="'new' has decimals, dates or naive"):
        velocity.copy(source, plain)
    assert plain.list_collections() == []


def test_a_later_native_value_is_rejected_too(source, plain):
    def write(progress):
        if progress.collection == "new":
            source["other"].put("a", {"net": Decimal(1)})

    source.create_collection("other")
    with pytest.raises(velocity.ConfigError, match="'other' has decimals"):
        velocity.copy(source, plain, progress=write)
    assert len(plain["other"]) == 0
