"""MongoDB's indexes serve the queries, and accept the documents, that the embedded engine's do."""

import math
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import received
from velocity.py.mongodb.definitions.indexes import stored_index
from velocity.py.records.index_info import IndexDefinition

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::velocity.UsageWarning")]

SIZE, FEW = 600, 30
START = datetime(2026, 1, 1, tzinfo=UTC)
INDEXES = ["n", "name", "sales.2026", "scores.1", "7", "hash", "at", "day", "price", "tags", "null"]
INDEXES += [["group", "-n"], "items.sku"]


def fields(n):
    return {
        "n": n,
        "7": n,
        "group": n % 3,
        "name": f"user{n}@Émail.example",
        "sales": {"2026": n},
        "scores": [0, n],
        "hash": n.to_bytes(4, "big"),
        "at": START + timedelta(n),
        "day": date(2026, 1, 1) + timedelta(n),
        "price": Decimal(n) / 10,
        "tags": ["all", n],
        "items": [{"sku": n}],
        "null": n or None,
        "wide": dict.fromkeys("abcdef", n),
    } | ({"sparse": n} if n < 5 else {})


@pytest.fixture(scope="module")
def databases():
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db, velocity.open() as e:
        yield e, db


@pytest.fixture(scope="module")
def shops(databases):
    pair = [each.create_collection("shops") for each in databases]
    for collection in pair:
        for index in INDEXES:
            collection.create_index(index)
        collection.create_index("sparse", unique=True, where={"sparse": {"$exists": True}})
        collection.put_many((str(n), fields(n)) for n in range(SIZE))
    return pair


def check(pair, filter, sort=None, limit=None):
    """Return the number of documents that MongoDB examines for a small, correct result."""
    pair[1].find_one(filter)  # the first query of a time samples the field's types
    with received() as documents:
        expected, found = (
            {each.id for each in its.find(filter, sort=sort, limit=limit)} for its in pair
        )
    assert found == expected
    assert 0 < len(found) <= len(documents) <= FEW
    return pair[1].explain(filter, sort=sort, limit=limit)["documents_examined"]


@pytest.mark.parametrize(
    "filter",
    [
        *({path: 7} for path in ("sales.2026", "scores.1", "7", "tags", "items.sku")),
        *(
            {path: {name: fields(n)[path] for name, n in bounds.items()}}
            for path in ("n", "hash", "at", "day", "price")
            for bounds in ({"$eq": 7}, {"$lt": 7}, {"$gt": SIZE - 7}, {"$gte": 300, "$lt": 307})
        ),
        {"scores.1": {"$gte": 300, "$lt": 307}},
        {"$or": [{"n": {"$in": [1, 2]}}, {"sales.2026": 7}]},
        {"name": {"$regex": r"^user77\d*@\w+\.example$"}},
        {"name": {"$regex": r"^user77(@)+É"}},
        {"$expr": {"$eq": ["$n", 7]}},
        {"$expr": {"$gt": [1, "$price"]}},
        {"null": None},
        {"group": 1, "n": {"$lt": 9}},
        {"tags": {"$all": [7, "all"]}},
        {"tags": {"$elemMatch": {"$gt": 300, "$lt": 307}}},
        {"items": {"$elemMatch": {"sku": 7}}},
        {"sparse": 3},
        {"sparse": {"$exists": True}},
    ],
    ids=str,
)
def test_an_indexed_filter_examines_few_documents(shops, filter):
    assert check(shops, filter) <= FEW
    assert check(shops, filter, limit=20) <= FEW


@pytest.mark.parametrize("sort", ["sales.2026", "-sales.2026", "scores.1", "-scores.1", "7"])
def test_an_index_on_a_numeric_key_sorts(shops, sort):
    assert check(shops, {}, sort, 5) <= FEW


@pytest.mark.parametrize(
    "filter",
    [
        {"name": {"$regex": "R77@éMAIL", "$options": "i"}},
        {"name": {"$regex": r"(?i)\bUSER7[a-z0-3]\b"}},
        {"name": {"$regex": r".*r\d@.*"}},
        {"name": {"$regex": r"^\w+177@.+(\.\w+)+$"}},
        {"wide": dict.fromkeys("fedcba", 7)},
        {"price": {"$mod": [100, 7]}},
        {"n": {"$bitsAllSet": 255}},
    ],
    ids=str,
)
def test_other_filters_transfer_few_documents(shops, filter):
    check(shops, filter)


@pytest.mark.parametrize("way", ["put", "update_where", "copy"])
def test_an_index_gives_way_to_an_ambiguous_position(db, way):
    ambiguous, games = {"scores": [{"1": 0}, 1]}, db.create_collection("games")
    with velocity.open() as source, pytest.warns(velocity.PerformanceWarning, match="'scores.1_1'"):
        for each in (games, source.create_collection("games")):
            each.create_index("scores.1")
            each.create_index("sales.2026")
        source["games"].put("a", ambiguous)
        if way == "copy":
            velocity.copy(source, db)
        else:
            games.put("a", ambiguous if way == "put" else {})
            games.update_where({}, {"$set": ambiguous})
    assert games.find_one({"scores.1": 0}).to_dict() == ambiguous
    assert "declared: 'scores.1_1' of 'games'. " in db.health().checks["indexes"]
    with pytest.warns(velocity.PerformanceWarning, match="'scores.1_1'"):
        games.create_index("scores.1")
    games.delete("a")
    games.create_index("scores.1")
    assert db.health().checks["indexes"] == "ok"


# --- partial indexes ---

MISSING = ...


@pytest.fixture(scope="module")
def posts(databases):
    return [each.create_collection("posts") for each in databases]


def post(value, **others):
    return others if value is MISSING else {"x": value, **others}


@pytest.mark.parametrize(
    ("where", "inside", "outside"),
    [
        ({"x": {"$gt": 0}}, [1, [0, 2.5]], 0),
        ({"x": {"$gte": START}}, [START], START - timedelta(1)),
        ({"x": {"$in": [Decimal("0.10"), None]}}, [Decimal("0.1"), MISSING], 1),
        ({"x": {"$type": "string"}}, ["a"], 1),
        ({"x": {"$exists": True}}, [1, None], MISSING),
        ({"x": {"$exists": False}}, [MISSING], 1),
        ({"x": {"$ne": None}}, [1, [], {}], MISSING),
        ({"x": {"$ne": True}}, [False, MISSING, 1, []], True),
        ({"x": {"$nin": ["draft", 0]}}, ["a", "z", None, math.nan], "draft"),
        ({"x.y": {"$ne": 1}}, [1, [1], [], {"y": 2}], {"y": 1}),
        ({"$or": [{"x": 1}, {"x": 2}, {"x": {"$gt": 5, "$lt": 9}}]}, [1, 6], 3),
    ],
    ids=str,
)
def test_a_partial_index_covers_only_its_documents(posts, where, inside, outside):
    for collection in posts:
        for index in collection.indexes:
            collection.drop_index(index.name)
        collection.put_many((str(n), post(outside, a=[1, 2], b=[3, 4])) for n in range(3 * FEW))
        collection.put_many((str(n), post(each, a=1, b=n)) for n, each in enumerate(inside))
        collection.create_index(["a", "b"], where=where)
        with pytest.raises(velocity.SchemaError):
            collection.put("lists", post(inside[0], a=[1, 2], b=[3, 4]))
    assert check(posts, {"a": 1, **where}, "b", 5) <= FEW
    assert check(posts, where) <= FEW
    if inside[0] is not MISSING and posts[0].explain({"a": 1, "x": inside[0]})["index"]:
        assert check(posts, {"a": 1, "x": inside[0]}) <= FEW


def test_an_index_with_a_negation_provides_the_order(databases):
    pair, where = [each.create_collection("tasks") for each in databases], {"done": {"$ne": True}}
    for tasks in pair:
        tasks.put_many((str(n), {"a": 1, "n": n, "done": n < 100}) for n in range(300))
        tasks.create_index(["a", "n"], where=where)
    assert check(pair, {"a": 1, **where}, "n", 5) <= FEW
    assert check(pair, where, ["-a", "-n"], 5) <= FEW


def test_a_filter_that_mongodb_cannot_express_rejects_no_other_document(databases):
    collection, where = databases[1].create_collection("sizes"), {"a": {"$size": 1}}
    collection.create_index(["a", "b"], where=where, name="single")
    collection.put("lists", {"a": [1, 2], "b": [3, 4]})
    assert collection.explain({"$and": [{"a": 1}, where]})["index"] == ["single"]


# --- indexes of earlier versions ---


def test_an_index_with_equalities_keeps_its_stored_name():
    index = IndexDefinition("i", [("a", -1)], False, {"b": {"$in": [2, "a"]}, "_v": True})
    assert stored_index(index).name == "velocity_a244ad8c928a34a8b9bb3b55"


def test_health_reports_a_missing_index_until_it_is_created_again(databases):
    _, db = databases
    collection = db.create_collection("upgraded")
    collection.create_index(["region", "sales.2026"], name="sales")
    documents = collection._source.documents
    [(_, stored)] = collection._source.definition.stored_indexes
    documents.drop_index(stored.name)
    documents.create_index(["region", "_id"], name="velocity_earlier")
    assert "'sales' of 'upgraded'" in db.health().checks["indexes"]
    db.rename_collection("upgraded", "renamed")
    assert "velocity_earlier" in documents.index_information()
    db["renamed"].create_index(["region", "sales.2026"], name="sales")
    assert db.health().checks["indexes"] == "ok"
    assert "velocity_earlier" not in documents.index_information()


def test_indexes_whose_filters_mongodb_simplifies_alike_coexist(db):
    items, above = db.create_collection("simplified"), {"b": {"$gt": 1}}
    filters = [above, {"$or": [above, above]}, {"b": {"$in": []}}, {"c": {"$in": []}}]
    for n, where in enumerate(filters):
        items.create_index("a", where=where, name=f"index{n}")
    assert len(items.indexes) == len(filters)
