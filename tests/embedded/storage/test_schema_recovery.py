"""Schemas after a failed write, a crash or a reopen."""

import errno

import pytest

import velocity
from support.crash.files import image
from support.faults import fault
from support.store import Store
from velocity import (
    FieldType,
    Schema,
    SchemaError,
    StorageError,
)
from velocity.py.embedded.metadata import change_metadata, read_metadata

OLD = Schema("people").add_field("name", "string", required=True)


def more(schema, name, kind, **settings):
    return Schema.from_dict(schema.to_dict()).add_field(name, kind, **settings)


@pytest.mark.needs("single_node")
def test_failed_evolve_changes_nothing(persistent):
    db = persistent.open()
    people = db.create_collection("people", OLD)
    people.put("a", {"name": "x"})
    db.flush()
    with fault("write", errno.EIO), pytest.raises(StorageError):
        people.evolve(more(OLD, "age", "int", default=1))
    assert people.schema == OLD and people["a"].fields == {"name": "x"}
    people.put("b", {"name": "x", "age": "old"})
    people.delete("b")
    people.evolve(more(OLD, "age", "int", default=1))
    assert people["a"].fields == {"name": "x", "age": 1}


@pytest.mark.needs("internals")
def test_evolved_schema_survives_reopening(durable):
    db = durable.open()
    people = db.create_collection("people", OLD)
    people.put("a", {"name": "x"})
    people.evolve(more(OLD, "age", "int", default=1))
    db = durable.reopen(db)
    assert db["people"].schema == more(OLD, "age", "int", default=1)
    assert db["people"]["a"].fields == {"name": "x", "age": 1}
    assert "filling" not in read_metadata(db["people"])


@pytest.mark.needs("internals")
def test_backfill_is_finished_at_the_next_open(durable):
    """Simulate a crash after the schema change, before all defaults are backfilled."""
    db = durable.open()
    people = db.create_collection("people", OLD)
    people.put_many((f"p{n}", {"name": "x"}) for n in range(2000))
    new = more(OLD, "age", "int", default=1)
    change_metadata(people, lambda m: m.update(schema=new.to_dict(), filling=True))
    crashed = Store(durable.mode, image(durable.path, durable.path.parent / "crashed"))
    with crashed.open() as found:
        assert (
            all(doc["age"] == 1 for doc in found["people"].scan()) and len(found["people"]) == 2000
        )
        assert "filling" not in read_metadata(found["people"])
    crashed.verify()


@pytest.mark.needs("internals")
def test_read_only_handle_opens_a_collection_during_its_backfill(durable):
    db = durable.open()
    with velocity.open(durable.path, read_only=True) as reader:
        people = db.create_collection("people", OLD)
        people.put("a", {"name": "x"})
        new = more(OLD, "age", "int", default=1)
        change_metadata(people, lambda m: m.update(schema=new.to_dict(), filling=True))
        reader.refresh()
        assert reader["people"].schema == new
        assert reader["people"]["a"].fields == {"name": "x"}


SCHEMA = (
    Schema("people")
    .add_field("name", FieldType.STRING, required=True)
    .add_field("age", FieldType.INT, default=0)
    .add_field("height", FieldType.FLOAT)
    .add_field("since", FieldType.TIME)
)


@pytest.mark.needs("directory")
def test_a_schema_survives_a_crash_and_a_reopen(durable):
    db = durable.open()
    people = db.create_collection("people", SCHEMA)
    people.insert("ann", {"name": "Ann", "height": 2})
    crashed = Store(durable.mode, image(durable.path, durable.path.parent / "crashed"))
    for found in (crashed.open(), durable.reopen(db)):
        people = found["people"]
        assert people.schema == SCHEMA
        with pytest.raises(SchemaError):
            people.insert("bob", {"name": 1})
        people.insert("bob", {"name": "Bob"})
        assert people["bob"].fields == {"name": "Bob", "age": 0}
    crashed.close()
    crashed.verify()
