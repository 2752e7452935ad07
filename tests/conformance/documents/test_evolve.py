"""Changing the schema of a live collection is atomic, even with concurrent writes."""

import threading
from datetime import UTC, datetime

import pytest

from support.store import contents
from support.threads import run_threads
from velocity import NotFoundError, Schema, SchemaError, UniqueError

NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)
OLD = Schema("people").add_field("name", "string", required=True)


def more(schema, name, kind, **settings):
    return Schema.from_dict(schema.to_dict()).add_field(name, kind, **settings)


@pytest.fixture
def people(db):
    people = db.create_collection("people", OLD)
    people.put_many((f"p{n:03}", {"name": f"n{n}"}) for n in range(500))
    return people


def test_defaults_are_backfilled_into_existing_documents(people):
    people.update("p001", {"age": 7.0, "since": "2026-01-31T12:00:00Z", "other": [1]})
    people.put("expiring", {"name": "x"}, ttl=1000)
    new = more(more(OLD, "age", "int", required=True, default=1), "since", "time")
    people.evolve(new)
    assert people.schema == new
    assert people["p000"].fields == {"name": "n0", "age": 1} and people["p000"].version == 2
    assert people["p001"].fields == {"name": "n1", "age": 7, "since": NOON, "other": [1]}
    assert people["p001"].version == 3 and type(people["p001"]["age"]) is int
    assert sum(doc["age"] == 1 for doc in people.scan()) == 500
    people.evolve(new)
    assert people["p000"].version == 2  # the second call rewrote nothing
    with pytest.raises(SchemaError, match="'age' of type INT is required but missing"):
        people.update("p000", {"$unset": {"age": 1}})


def test_backfill_keeps_the_expiry(people):
    people.put("soon", {"name": "x"}, ttl=1000)
    expires = people["soon"].expires
    people.evolve(more(OLD, "age", "int", default=1))
    assert people["soon"]["age"] == 1
    assert people["soon"].expires == expires


@pytest.mark.parametrize(
    ("bad", "new", "why"),
    [
        ({"age": "x"}, more(OLD, "age", "int"), "field 'age' must be INT, got str"),
        (
            {},
            more(OLD, "age", "int", required=True),
            "field 'age' of type INT is required but missing",
        ),
        (
            {"age": 1},
            Schema(strict=True).add_field("name", "string"),
            "field 'age' (int) is not declared in the strict schema",
        ),
    ],
)
def test_evolve_fails_and_lists_invalid_documents(people, bad, new, why):
    if "age" in bad:
        people.update("p007", bad)
        people.update("p123", bad)
    before = contents(people)
    with pytest.raises(SchemaError) as caught:
        people.evolve(new)
    text = str(caught.value)
    assert text.startswith(
        "collection 'people' has documents that violate the new schema, so nothing was changed: '"
    )
    assert why in text
    if "age" in bad:
        assert "'p007'" in text and "'p123'" in text
    else:
        assert text.count(why) == 5  # the first few
    assert contents(people) == before and people.schema == OLD
    people.put("p007", {"name": "x", "age": "y"})


def test_schema_can_be_relaxed_and_removed(people):
    people.evolve(Schema().add_field("name", "string"))
    people.put("p000", {})
    people.evolve(None)
    assert people.schema is None
    people.put("p000", {"name": 1})
    with pytest.raises(SchemaError, match="'p000': field 'name' must be STRING, got int"):
        people.evolve(OLD)
    assert people.schema is None
    people.put("p000", {"name": 2})


def test_database_evolve_and_invalid_arguments(db, people):
    db.evolve("people", {"fields": {"name": "string"}})
    assert people.schema == Schema().add_field("name", "string")
    with pytest.raises(SchemaError, match="must be a Schema or a dict, got int"):
        people.evolve(1)
    db.drop_collection("people")
    with pytest.raises(NotFoundError):
        people.evolve(OLD)


def test_a_collection_without_a_schema_gets_one(db):
    people = db.create_collection("people")
    people.put("a", {"name": "x", "n": 1.0})
    people.evolve(more(OLD, "n", "int"))
    assert people["a"].fields == {"name": "x", "n": 1} and type(people["a"]["n"]) is int
    with pytest.raises(SchemaError):
        people.put("b", {})


def test_concurrent_writes_conform_to_the_old_or_the_new_schema(db):
    """Whichever call wins the race, every document conforms to the schema in effect."""
    people = db.create_collection("people", Schema().add_field("n", "int"))
    people.put_many((f"old{n}", {"n": n}) for n in range(2000))
    wide, narrow = (
        Schema().add_field("n", "int"),
        more(Schema().add_field("n", "int"), "m", "int", required=True, default=5),
    )
    stop = threading.Event()

    def work(number):
        if number == 0:
            try:
                for _ in range(40):
                    try:
                        people.evolve(narrow)
                    except SchemaError as error:  # a writer stored None, which the error reports
                        assert "'m' is required" in str(error)
                        continue
                    assert people.schema == narrow
                    assert all(type(doc.get("m")) is int for doc in people.find({}).documents)
                    people.evolve(wide)
            finally:
                stop.set()
            return
        n = 0
        while not stop.is_set():
            n += 1
            try:
                people.put(
                    f"w{number} {n % 50}",
                    {"n": n} if n % 3 else {"n": n, "m": None if n % 60 else n},
                )
                people.update(f"old{n % 2000}", {"n": float(n)})
                if n % 3 == 0:
                    people.delete(f"w{number} {n % 50}")
            except SchemaError:
                pass

    run_threads(work, 5)
    try:
        people.evolve(narrow)
    except SchemaError:
        people.delete_many(id for id in list(people) if people[id].get("m", 0) is None)
        people.evolve(narrow)
    assert all(type(doc["n"]) is int and type(doc["m"]) is int for doc in people.scan())


def test_evolve_detects_an_invalid_concurrent_write(db):
    """evolve never succeeds while a document violates the new schema."""
    people = db.create_collection("people", Schema())
    people.put_many((f"p{n}", {"n": 1}) for n in range(5000))
    new = Schema().add_field("n", "int", required=True)

    def work(number):
        if number:
            for n in range(300):
                try:
                    people.put(f"p{n}", {"n": "text"})
                    people.put(f"p{n}", {"n": 2})
                except SchemaError as error:
                    assert "'n' must be INT, got str" in str(error)
                    assert all(type(doc["n"]) is int for doc in people.scan())
                    return True
            return False
        for _ in range(50):
            try:
                people.evolve(new)
                return True
            except SchemaError as error:
                assert "'n' must be INT, got str" in str(error)
        return False

    run_threads(work, 3)
    people.put_many((doc.id, {"n": 3}) for doc in list(people.scan()))
    people.evolve(new)
    assert {doc["n"] for doc in people.scan()} == {3}


INDEXED = (
    Schema()
    .add_field("mail", "string", unique=True, required=True)
    .add_field("age", "int", indexed=True)
)


def index_list(people):
    return {(index.name, index.fields, index.unique) for index in people.indexes}


BOTH = {("mail_1_unique", ("mail",), True), ("age_1", ("age",), False)}


@pytest.mark.needs("unique_indexes")
def test_indexed_and_unique_fields(store):
    db = store.open()
    people = db.create_collection("people", INDEXED)
    for _ in range(2 if store.durable else 1):
        assert index_list(people) == BOTH
        people.put("a", {"mail": "x", "age": 1.0})
        with pytest.raises(UniqueError, match="mail"):
            people.insert("b", {"mail": "x"})
        with pytest.raises(UniqueError):
            people.insert_many([("b", {"mail": "y"}), ("c", {"mail": "y"})])
        assert list(people) == ["a"]
        if store.durable:
            people = store.reopen()["people"]


@pytest.mark.needs("unique_indexes")
def test_evolve_creates_and_drops_indexes(people):
    people.create_index("other")
    by_hand = {("other_1", ("other",), False)}
    people.put_many((f"p{n:03}", {"name": "x", "mail": f"m{n}"}) for n in range(500))
    people.evolve(INDEXED)
    assert index_list(people) == BOTH | by_hand
    people.evolve(INDEXED)
    assert index_list(people) == BOTH | by_hand
    people.evolve(Schema().add_field("mail", "string", indexed=True))
    assert index_list(people) == {("mail_1", ("mail",), False)} | by_hand
    people.update("p001", {"mail": "m2"})
    before = contents(people)
    with pytest.raises(UniqueError, match="mail"):
        people.evolve(INDEXED)
    people.update("p001", {"mail": "m1", "age": "old"})
    with pytest.raises(SchemaError, match="'p001': field 'age' must be INT, got str"):
        people.evolve(INDEXED)
    assert index_list(people) == {("mail_1", ("mail",), False)} | by_hand
    assert contents(people).keys() == before.keys()
    people.evolve(None)
    assert index_list(people) == by_hand


@pytest.mark.slow
def test_documents_written_during_validation_are_revalidated(db):
    """If one invalid write succeeds and the next is rejected, evolve missed the first."""
    people = db.create_collection("people")
    people.put_many((f"p{n}", {"n": 1}) for n in range(20_000))
    new = Schema().add_field("n", "int")
    stop = threading.Event()

    def write():
        while not stop.is_set():
            try:
                people.put("x", {"n": "text"})
            except SchemaError:
                continue
            for _ in range(5):
                people.put("x", {"n": "text"})
            people.delete("x")

    def work(number):
        if number:
            return write()
        try:
            for _ in range(60):
                try:
                    people.evolve(new)
                except SchemaError as error:
                    assert "'x': field 'n' must be INT, got str" in str(error)
                else:
                    people.evolve(None)
        finally:
            stop.set()

    run_threads(work, 2)


@pytest.mark.needs("unique_indexes")
def test_changing_a_unique_field_rebuilds_its_index(users):
    mail = Schema().add_field("mail", "string", required=True, unique=True)
    users.evolve(mail)
    users.evolve(Schema().add_field("mail", "string", unique=True))
    users.insert_many([("a", {}), ("b", {}), ("c", {"mail": "m"})])
    with pytest.raises(UniqueError):
        users.insert("d", {"mail": "m"})
    users.delete("c")
    users.evolve(Schema().add_field("mail", "int", unique=True))
    users.insert("c", {"mail": 1})
    with pytest.raises(UniqueError):
        users.insert("d", {"mail": 1})
    assert [index.name for index in users.indexes] == ["mail_1_unique"]


@pytest.mark.needs("unique_indexes")
def test_unique_object_field_may_be_missing(users):
    users.evolve(Schema().add_field("place", "object", unique=True))
    users.insert_many([("a", {}), ("b", {}), ("c", {"place": {"x": 1}})])
    with pytest.raises(UniqueError):
        users.insert("d", {"place": {"x": 1}})


def test_schema_index_can_only_be_dropped_by_evolve(users):
    users.evolve(Schema().add_field("age", "int", indexed=True))
    with pytest.raises(SchemaError, match="'age_1': the schema of collection 'users' requires it"):
        users.drop_index("age_1")
    users.evolve(None)
    assert not users.indexes


def test_unindexable_default_changes_nothing(durable):
    """The error used to appear during the backfill, after which the database could not be
    opened."""
    people = durable.open().create_collection("people")
    people.put_many([("a", {"tags": [1, 2]}), ("b", {"q": 1})])
    people.create_index(["tags", "q"])
    for new in (
        Schema().add_field("long", "string", indexed=True, default="x" * 2000),
        Schema().add_field("q", "array", default=[1]),
    ):
        with pytest.raises(SchemaError, match="nothing was changed: .*'a': index"):
            people.evolve(new)
        assert people.schema is None and people["a"].fields == {"tags": [1, 2]}
        assert [index.name for index in people.indexes] == ["tags_1_q_1"]
    assert durable.reopen()["people"]["a"].fields == {"tags": [1, 2]}


@pytest.mark.needs("unique_indexes")
def test_values_that_collide_after_conversion_raise_unique_error(durable):
    """Two strings denote the same instant, in a unique field whose type becomes TIME."""
    people = durable.open().create_collection("people")
    people.put_many(
        [("a", {"t": "2020-01-01T00:00:00Z"}), ("b", {"t": "2020-01-01T01:00:00+01:00"})]
    )
    with pytest.raises(UniqueError, match="The new schema is in effect, but"):
        people.evolve(Schema().add_field("t", "time", unique=True))
    people = durable.reopen()["people"]
    people.delete("b")
    people.evolve(people.schema)
    assert people["a"]["t"] == datetime(2020, 1, 1, tzinfo=UTC)
