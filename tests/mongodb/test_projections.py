"""MongoDB sends only what a call needs, and the results are those of the embedded engine."""

import os
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from random import Random

import bson
import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import received
from support.seeds import SEED
from support.waiting import run_async
from velocity._core.usage import unchecked

CASES = int(os.environ.get("VELOCITY_TEST_CASES", "150"))
NAMES = ["a", "a", "b", "b", "c", "_v", "0", "_id"]
ZONES = [None, UTC, timezone(timedelta(hours=2))]
SCALARS = [None, 0, 1, 2, 1.5, "x", True, b"y"]
TIMES = [date(2026, 1, 2), *(datetime(2026, 1, 1, tzinfo=zone) for zone in ZONES)]
TEXT = "x" * 10_000


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


def value(random, scalars, depth=0):
    kind = random.choice("ssdl" if 0 < depth < 4 else "s" if depth else "d")
    if kind == "s":
        return random.choice(scalars)
    items = [value(random, scalars, depth + 1) for _ in range(random.randrange(6))]
    return items if kind == "l" else {random.choice(NAMES): each for each in items}


def path(random):
    return ".".join(random.choices(NAMES, k=random.choice([1, 1, 2, 2, 3])))


def projection(random):
    paths, flag = [path(random) for _ in range(random.randrange(4))], random.randrange(2)
    specs = [
        *[flag] * 4,
        {"$slice": random.randrange(-2, 3)},
        {"$slice": [random.randrange(-3, 3), random.choice([1, 2, 2**40])]},
        {"$elemMatch": random.choice([{"$gte": 1}, {"a": {"$exists": True}}, {"b": None}])},
        random.choice([f"${path(random)}", "$$ROOT.a", {"$getField": "b"}]),
    ]
    spec = {each: random.choice(specs) for each in paths}
    return random.choice([paths, [f"-{each}" for each in paths], ["a.$"], *[spec] * 4])


def outcome(call, collection):
    try:
        return call(collection)
    except velocity.QueryError as error:
        return str(error)


def check(random, ours, theirs):
    fields, column = projection(random), path(random)
    filters = [{"a": {"$gte": 1}}, {f"{path(random)}.0": None}, {"$expr": {"$gt": ["$b.a", "$c"]}}]
    filter = random.choice([None, None, *filters])
    sort = random.choice([["_id"], ["a." + path(random), "_id"], ["-b", "_id"]])
    method, limit = random.choice(["find", "cursor"]), random.choice([None, 9])

    def found(collection):
        documents = getattr(collection, method)(filter, sort=sort, limit=limit, fields=fields)
        return [repr((each.id, each.version, each.to_dict())) for each in documents]

    def columns(collection):
        return sorted(map(repr, collection.column(column, filter).tolist()))

    assert outcome(found, theirs) == outcome(found, ours), (method, fields, filter, sort)
    assert outcome(columns, theirs) == outcome(columns, ours), (column, filter)


@pytest.mark.parametrize("scalars", [SCALARS, SCALARS + TIMES], ids=["plain", "times"])
def test_results_equal_those_of_the_embedded_engine(db, scalars):
    random, name = Random(SEED), f"things{len(scalars)}"
    documents = {f"{n:02}": value(random, scalars) for n in range(40)}
    with velocity.open() as embedded:
        both = [each.create_collection(name) for each in (embedded, db)]
        for each in both:
            unchecked(each.put_many, documents)
        for _ in range(CASES):
            check(random, *both)


@pytest.fixture(scope="module")
def pages(url):
    with velocity.connect(url, timeout=TIMEOUT) as db:
        pages = db.create_collection("pages")
        large = {"text": TEXT, "list": [TEXT, 1, TEXT], "key": b"k"}
        for n in range(5):
            pages[str(n)] = {"n": n, "o": {"n": n, "at": TIMES[-1], "text": TEXT}, **large}
        yield pages


@dataclass
class Page:
    n: int


def assert_small(documents):
    assert documents and max(len(bson.encode(each)) for each in documents) < 1000


RESIDUAL = {"key": {"$gte": b"a"}}
CALLS = {
    "find": lambda pages: pages.find(fields=["n"]),
    "nested": lambda pages: pages.find_one(fields=["o.n", "o.at"]),
    "exclusion": lambda pages: pages.find(sort="o.n", fields=["-text", "-o.text", "-list"]),
    "$slice": lambda pages: pages.find(fields={"n": 1, "list": {"$slice": [1, 1]}}),
    "$elemMatch": lambda pages: pages.find(fields={"list": {"$elemMatch": {"$gt": 0}}}),
    "expression": lambda pages: pages.find(fields={"m": {"$add": ["$n", 1]}}),
    "cursor": lambda pages: list(pages.cursor(RESIDUAL, sort="key", fields=["n"])),
    "count": lambda pages: pages.count(RESIDUAL),
    "distinct": lambda pages: pages.distinct("n", RESIDUAL),
    "column": lambda pages: len(pages.column("o.n")),
    "to_arrow": lambda pages: pages.to_arrow(["-text", "-o", "-list"]),
    "to_pandas": lambda pages: len(pages.to_pandas({"n": 1}, RESIDUAL)),
    "keys": lambda pages: list(pages.keys()),
    "in": lambda pages: "1" in pages and "9" not in pages and "" not in pages,
    "bool": bool,
}


@pytest.mark.parametrize("name", CALLS)
def test_large_fields_stay_on_the_server(pages, name):
    with received() as documents:
        assert CALLS[name](pages)
    assert_small(documents)


def test_typed_and_asyncio_handles_and_transactions(url, db, pages):
    async def main():
        async with velocity.aio.connect(url, timeout=TIMEOUT) as db:
            return [each["n"] async for each in db["pages"].cursor(fields=["n"])]

    with received() as documents:
        assert db.collection("pages", Page).find_one(sort="-n", fields=["n"]) == Page(4)
        assert run_async(main()) == list(range(5))
        assert len(db.run_transaction(lambda tx: tx.find("pages", fields=["n"]))) == 5
    assert_small(documents)


def test_a_sort_in_the_client_reads_only_the_keys_of_other_documents(pages):
    with received() as documents:
        assert pages.find_one(sort=["n.0", "-n"])["text"] == TEXT
    assert {each["_id"] for each in documents if "text" in each} == {"4", "3"}


def test_deletions_read_only_unique_fields(db):
    users = db.create_collection("users", shard=False)
    users.create_index("name", unique=True, where={"active": True})
    users.put_many((name, {"name": name, "active": True, "text": TEXT}) for name in "ab")
    with received() as documents:
        users.clear()
    assert_small(documents)
    assert not users and users._source.keys.count_documents({}) == 0
