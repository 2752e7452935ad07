"""Values of other libraries: numpy scalars, class instances, pandas' missing-value markers, and
values converted by `default`."""

import enum
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import pytest

from support.backends import cases
from velocity import (
    BatchOperation,
    Compare,
    Config,
    Document,
    FieldType,
    QueryError,
    Schema,
    SchemaError,
)

numpy = pytest.importorskip("numpy")
pandas = pytest.importorskip("pandas")

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)


@dataclass
class Address:
    city: str
    zip: object = None


@dataclass
class User:
    name: str
    address: Address
    tags: list = field(default_factory=list)


ADA = User("ada", Address("Oslo", numpy.int32(150)), ["x", Address("Rome")])
STORED = {
    "name": "ada",
    "address": {"city": "Oslo", "zip": 150},
    "tags": ["x", {"city": "Rome", "zip": None}],
}


@pytest.fixture
def numbers(db):
    numbers, start = db.create_collection("numbers"), NOON.replace(tzinfo=None)
    numbers.put_many(
        (f"n{n}", {"n": n, "half": n / 2, "at": start + timedelta(hours=n), "even": n % 2 == 0})
        for n in range(10)
    )
    return numbers


@pytest.mark.needs("native_types")
def test_a_numpy_time_is_no_operand_for_aware_datetimes(db):
    events = db.create_collection("events")
    events.put("a", {"at": NOON})
    with pytest.raises(QueryError, match="time zone"):
        events.count({"at": {"$gte": events.column("at").min()}})


@pytest.mark.needs("atomic", "native_types")
@pytest.mark.parametrize("indexed", cases([False, True], explain=[True]))
def test_filters_accept_numpy_scalars(numbers, indexed):
    if indexed:
        for name in ("n", "half", "at", "even"):
            numbers.create_index(name)
    for _ in range(3):
        for name in ("n", "half", "at"):
            column = numbers.column(name)
            assert [each.id for each in numbers.find({name: column.max()})] == ["n9"]
            assert numbers.count({name: {"$gt": column.min()}}) == 9
            assert numbers.find_one({name: {"$in": [column.max()]}}).id == "n9"
        assert numbers.count({"even": numpy.bool_(True)}) == 5
        assert (
            numbers.find_one_and_update({"n": numpy.int64(3)}, {"$set": {"seen": numpy.int8(1)}})[
                "seen"
            ]
            == 1
        )
    if indexed:
        assert numbers.explain({"n": numpy.int64(3)})["plan"] == "index"
    assert numbers.aggregate(
        [
            {"$match": {"n": numpy.int64(3)}},
            {"$project": {"_id": 0, "m": {"$add": ["$n", numpy.int64(1)]}}},
        ]
    ) == [{"m": 4}]


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_numeric_arguments_accept_numpy_scalars(db, numbers):
    two = numpy.int64(2)
    found = numbers.find({}, sort="n", limit=two, offset=two)
    assert [each["n"] for each in found] == [2, 3]
    assert len(list(numbers.scan(limit=two))) == 2
    assert len(numbers.aggregate([{"$skip": two}, {"$limit": two}])) == 2
    assert numbers.count({"n": {"$mod": [two, numpy.int64(1)]}}) == 5
    numbers.put("list", {"l": [1, 2]})
    assert numbers.count({"l": {"$size": two}}) == 1
    numbers.update(
        "list",
        {
            "$inc": {"k": two},
            "$push": {"l": {"$each": [two], "$slice": -two}},
            "$max": {"m": numpy.float32(0.5)},
        },
    )
    assert numbers["list"].fields == {"l": [2, 2], "k": 2, "m": 0.5}
    assert numbers.update_where({"k": two}, {"$mul": {"k": two}}) == 1
    assert numbers.compare_and_swap(
        "list", {"k": numpy.int64(4)}, {"k": two}, expected_version=numpy.int64(3)
    )
    with db.transaction() as tx:
        tx.update("numbers", "list", {"$inc": {"k": two}})
        assert tx.compare_and_swap(
            "numbers", "list", {"k": numpy.int64(4)}, {"b": numpy.bool_(True)}
        )
        assert len(tx.find("numbers", {"k": numpy.int64(4)}, limit=two)) == 1
    assert numbers["list"]["b"] is True


@pytest.mark.needs("history", "atomic", "search", "sequence_numbers", "watch")
def test_schemas_search_and_transact_accept_numpy_scalars(db):
    two = numpy.int64(2)
    schema = Schema("texts").add_field("text", FieldType.STRING, fulltext=True)
    texts = db.create_collection("texts", schema.add_field("n", FieldType.INT, default=two))
    texts.put_many((f"t{n}", {"text": "word"}) for n in range(4))
    assert texts["t1"]["n"] == 2 and len(texts.search("word", limit=two)) == 2
    put = [BatchOperation("put", "texts", "new", {"n": two})]
    assert db.transact([Compare("texts", "t1", {"n": two}, numpy.int64(1))], put, []).succeeded
    with texts.watch(since=numpy.int64(db.stats().sequence - 1)) as changes:
        assert changes.next(timeout=10).id == "new"


def test_config_accepts_numpy_scalars():
    config = Config(sync_writes=numpy.bool_(False), max_memory=numpy.int64(10**6))
    assert config.sync_writes is False and config.max_memory == 10**6


@pytest.mark.needs("atomic")
@pytest.mark.parametrize(
    "ttl", [timedelta(hours=1), numpy.int64(3600), numpy.float64(3600.0), pandas.Timedelta(hours=1)]
)
def test_ttl_accepts_numpy_and_pandas_values(db, users, ttl):
    users.put("a", {}, ttl=ttl)
    users.add({}, ttl=ttl)
    users.put_many([("b", {})], ttl=ttl)
    db.batch([BatchOperation("put", "users", "c", {}, ttl)])
    with db.transaction() as tx:
        tx.put("users", "d", {}, ttl=ttl)
    for each in users.values():
        assert (
            timedelta(minutes=59)
            < each.expires - datetime.now(UTC)
            <= timedelta(hours=1, seconds=1)
        )
    for wrong in (timedelta(0), timedelta(-1), "1h", numpy.bool_(True)):
        with pytest.raises(SchemaError, match="ttl must be"):
            users.put("a", {}, ttl=wrong)


@pytest.mark.needs("atomic")
def test_dataclass_instances_are_stored_as_dicts(db, users):
    users.insert("a", ADA)
    users.put("b", ADA)
    users["c"] = ADA
    users.put_many([("d", ADA), Document("e", ADA)])
    users.add({"name": "x"})
    users.put("f", {"owner": ADA, "all": [ADA]})
    db.batch([BatchOperation("put", "users", "g", ADA)])
    with db.transaction() as tx:
        tx.put("users", "h", ADA)
        assert tx.get("users", "h").fields == STORED
    assert users.compare_and_swap("i", None, ADA)
    assert (
        users.compare_and_swap("i", ADA, {"address": Address("Rome")}).current_value["address"][
            "city"
        ]
        == "Rome"
    )
    for id in "abcdegh":
        assert users[id].fields == STORED, id
    assert users["f"].fields == {"owner": STORED, "all": [STORED]}
    assert users.count({"address": Address("Oslo", 150)}) == 7
    with pytest.raises(SchemaError, match="fields must be a dict or another Mapping, got type"):
        users.put("z", User)


def test_pydantic_models_and_msgspec_structs_are_stored_as_dicts(users):
    pydantic = pytest.importorskip("pydantic")
    msgspec = pytest.importorskip("msgspec")

    class Part(pydantic.BaseModel):
        n: int

    class Model(pydantic.BaseModel):
        name: str
        parts: list[Part]

    class Struct(msgspec.Struct):
        name: str
        parts: list

    users.put("a", Model(name="x", parts=[Part(n=1)]))
    users.put("b", Struct("x", [Struct("y", [])]))
    assert users["a"].fields == {"name": "x", "parts": [{"n": 1}]}
    assert users["b"].fields == {"name": "x", "parts": [{"name": "y", "parts": []}]}


@pytest.mark.parametrize(
    "nothing",
    [pandas.NaT, pandas.NA, numpy.datetime64("NaT", "ns"), numpy.ma.masked],
    ids=["NaT", "NA", "datetime64", "masked"],
)
def test_missing_value_marker_is_rejected_with_a_remedy(users, nothing):
    with pytest.raises(
        SchemaError, match=r"deep\.list\[1\]: .* is not supported. Use None for a missing value"
    ):
        users.put("a", {"deep": {"list": [1, nothing]}})
    with pytest.raises(QueryError, match="is not supported. Use None"):
        users.find({"a": nothing})


def test_default_hook_converts_missing_value_markers(scratch):
    db = scratch.open(default=lambda value: None)
    db.create_collection("c").put("a", {"at": pandas.NaT, "n": pandas.NA})
    assert db["c"]["a"].fields == {"at": None, "n": None}


class Colour(enum.Enum):
    RED = "red"


def test_circular_or_exponentially_large_value_is_rejected(users):
    inside = [numpy.int64(1)]
    inside.append(inside)
    with pytest.raises(SchemaError):
        users.put("a", {"x": inside})
    many = [numpy.int64(1)]
    for _ in range(60):
        many = [many, many]
    with pytest.raises(SchemaError):
        users.put("a", {"x": many})


def test_enum_is_stored_as_its_value(scratch):
    db = scratch.open()
    things = db.create_collection("things")
    things.put("a", {"colour": Colour.RED, "all": [Colour.RED]})
    assert things["a"].fields == {"colour": "red", "all": ["red"]}
