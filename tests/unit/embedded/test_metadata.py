"""Collection metadata in the manifest: its encoding, durability, and atomicity on failure."""

import errno
from datetime import datetime, timedelta, timezone
from functools import partial

import pytest
from hypothesis import given

import velocity
from support.crash.files import image
from support.faults import fault
from support.same import same
from support.store import Store
from support.strategies import documents
from support.threads import run_threads
from velocity import CorruptionError, NotFoundError, SchemaError, StorageError
from velocity.py.embedded.metadata import change_metadata, pack, read_metadata, unpack

INDIA = timezone(timedelta(hours=5, minutes=30))
NEW = {"native_types": True}
METADATA = {
    "schema": {
        "fields": {
            "since": {"type": "TIME", "default": datetime(2026, 1, 2, tzinfo=INDIA)},
            "raw": {"type": "BYTES", "default": b"\0\xff"},
        },
    },
    "indexes": [{"name": "age", "fields": [["age", -1]], "unique": False, "where": None}],
}


@pytest.mark.slow
@given(documents)
def test_round_trip(metadata):
    assert same(unpack(pack(metadata)), metadata)
    assert (pack(metadata) == b"") is (metadata == {})


def test_invalid_metadata_is_rejected():
    data = pack(METADATA)
    for size in range(1, len(data)):
        with pytest.raises(ValueError):
            unpack(data[:size])
    with pytest.raises(ValueError, match="unknown format version 4"):
        unpack(b"\4" + data[1:])


def test_metadata_is_created_changed_and_dropped(users, db):
    assert read_metadata(users) == NEW
    db._backend.engine.create_collection("described", 0, pack(METADATA))
    described = db["described"]
    assert read_metadata(described) == METADATA
    change_metadata(described, lambda m: m.pop("schema"))
    assert read_metadata(described) == {"indexes": METADATA["indexes"]}
    change_metadata(described, dict.clear)
    assert db._backend.engine.metadata(described) == b""
    db.drop_collection("described")
    with pytest.raises(NotFoundError):
        change_metadata(described, lambda m: m.update(METADATA))
    db.create_collection("described")
    assert read_metadata(db["described"]) == NEW


def test_metadata_survives_reopening(durable):
    db = durable.open()
    users = db.create_collection("users")
    change_metadata(users, lambda m: m.update(METADATA))
    db._backend.engine.create_collection("others", 0, pack({"a": 1}))
    for _ in range(2):
        db = durable.reopen(db)
        assert read_metadata(db["users"]) == NEW | METADATA
        assert read_metadata(db["others"]) == {"a": 1}
        db["users"].put("u", {})
        db.compact()


def test_metadata_change_survives_a_crash(durable):
    """Every write acknowledged before the change survives too, in every storage mode."""
    db = durable.open()
    users = db.create_collection("users")
    for n in range(3):
        users.put(f"u{n}", {"n": n})
        change_metadata(users, lambda m, n=n: m.update(METADATA, n=n))
        crashed = Store(durable.mode, image(durable.path, durable.path.parent / f"crashed{n}"))
        with crashed.open() as found:
            assert read_metadata(found["users"]) == NEW | METADATA | {"n": n}
            assert f"u{n}" in found["users"]
        crashed.verify()


@pytest.mark.parametrize("point", ["write", "sync"])
def test_failed_store_changes_nothing(persistent, point):
    db = persistent.open()
    users = db.create_collection("users")
    change_metadata(users, lambda m: m.update(METADATA))
    db.flush()
    with fault(point, errno.EIO), pytest.raises(StorageError):
        change_metadata(users, dict.clear)
    assert read_metadata(users) == NEW | METADATA
    try:
        persistent.close()
    except StorageError:
        pass  # close reports the failed sync
    with persistent.open() as db:
        assert read_metadata(db["users"]) == NEW | METADATA


def test_size_limit_and_corruption(users, db):
    with pytest.raises(SchemaError, match="at most 1048576 bytes"):
        change_metadata(users, lambda m: m.update(text="x" * (1 << 20)))
    with pytest.raises(SchemaError, match="at most 1048576 bytes"):
        db._backend.engine.create_collection("large", 0, bytes((1 << 20) + 1))
    assert "large" not in db.list_collections()
    db._backend.engine.set_metadata(users, bytes(1 << 20))
    with pytest.raises(CorruptionError, match="cannot read .* of collection 'users'"):
        read_metadata(users)
    db._backend.engine.set_metadata(users, b"")


def test_changes_by_many_threads_are_all_kept(users):
    def worker(number):
        for n in range(20):
            change_metadata(users, partial(_add, f"{number} {n}"))

    run_threads(worker, 4)
    assert len(read_metadata(users)) == len(NEW) + 80


def _add(key, metadata):
    metadata[key] = 1


def test_closed_database_raises():
    db = velocity.open()
    users = db.create_collection("users")
    db.close()
    with pytest.raises(velocity.DatabaseClosedError):
        read_metadata(users)
    with pytest.raises(velocity.DatabaseClosedError):
        db._backend.engine.set_metadata(users, b"x")
