"""A read returns the same rows whether or not its data fits in memory.

Each test reads one directory twice: with a cache that holds everything, and with one that is
smaller than the documents, so that joins, sorts and pages use their other methods.
"""

import contextlib
import enum
import os
import random
import sys
from datetime import UTC, date, datetime, timedelta, tzinfo
from decimal import Decimal

import pytest

import velocity
from support.large_reads import IN_PYTHON

LARGE, SMALL = 400, 40_000  # documents
ABSENT = object()
SCALARS = [*range(40), 1.0, 2.5, "1", "", None, True, ABSENT]
VALUES = [*SCALARS, [], [1, 2], [2, 2, None], [[1, 2]], {"a": 1}, {"$gt": 1}]


def fields(**values):
    return {name: value for name, value in values.items() if value is not ABSENT}


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    path, rng = tmp_path_factory.mktemp("workspace"), random.Random(7)
    with velocity.open(path, storage_mode="persistent") as db:
        large, small = db.create_collection("large"), db.create_collection("small")
        for n in range(LARGE):
            key, parent, text = rng.choice(VALUES), rng.choice(VALUES), "x" * rng.randrange(50_000)
            own = fields(key=key, indexed=key, parent=parent, n=n, tie=n % 7, same=0, text=text)
            large.put(f"d{n}", own)
        small.put_many((f"d{n}", {"n": rng.randrange(900), "tie": n % 2}) for n in range(SMALL))
        for collection, field in (large, "indexed"), (large, "same"), (small, "tie"):
            collection.create_index(field)
        for name, values in ("scalars", SCALARS), ("values", VALUES):
            db.create_collection(name).put_many(
                (f"r{n}", fields(key=rng.choice(values), id=f"d{rng.randrange(LARGE + 9)}", same=0))
                for n in range(150)
            )
    return path


def opened(directory, cache_size=1):
    return velocity.open(directory, storage_mode="persistent", cache_size=cache_size)


def same_in_both(directory, read):
    with opened(directory, 1024) as db:
        expected = read(db)
    with opened(directory) as db:
        assert repr(read(db)) == repr(expected)
    assert expected


def lookup(local, foreign, **more):
    names = {"from": "large", "localField": local, "foreignField": foreign, "as": "found"}
    return {"$lookup": names | more}


def correlated(operator, foreign, *stages):
    pipeline = [{"$match": {"$expr": {operator: [f"${foreign}", "$$key"]}}}, *stages]
    return {
        "$lookup": {"from": "large", "let": {"key": "$key"}, "pipeline": pipeline, "as": "found"}
    }


def graph(foreign):
    names = {"startWith": "$key", "connectFromField": "parent", "connectToField": foreign}
    only = {"restrictSearchWithMatch": {"tie": {"$lt": 2}}, "depthField": "n", "maxDepth": 2}
    return {"$graphLookup": {"from": "large", "as": "found"} | names | only}


FEW = {"$limit": 12}
WITHOUT_TEXT = {"$project": {"text": 0}}
JOINS = {
    "id": [lookup("id", "_id")],
    "index": [lookup("key", "indexed")],
    "no index": [lookup("key", "key")],
    "no index, few": [FEW, lookup("key", "key")],
    "two": [lookup("key", "indexed"), lookup("id", "_id")],
    "all by index": [{"$limit": 2}, lookup("same", "same")],
    "pipeline": [lookup("key", "indexed", pipeline=[{"$sort": {"tie": 1}}, {"$limit": 2}])],
    "equal by index": [correlated("$eq", "indexed")],
    "equal": [correlated("$eq", "key", WITHOUT_TEXT)],
    "unequal": [{"$limit": 3}, correlated("$lt", "key", WITHOUT_TEXT)],
    "uncorrelated": [{"$limit": 2}, {"$lookup": {"from": "large", "pipeline": [], "as": "found"}}],
    "graph by index": [FEW, graph("indexed")],
    "graph": [FEW, graph("key")],
}
UNWIND = {"$unwind": {"path": "$found", "preserveNullAndEmptyArrays": True}}
ENDINGS = {
    "lists": [{"$project": {"found._id": 1, "found.n": 1}}],
    "unwound": [UNWIND, {"$project": {"match": "$found._id"}}],
    "grouped": [UNWIND, {"$group": {"_id": "$_id", "matches": {"$push": "$found._id"}}}],
    "summed": [
        UNWIND,
        {"$group": {"_id": 0, "n": {"$sum": "$found.n"}, "m": {"$max": "$found._id"}}},
    ],
}


@pytest.mark.slow
@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize("join", JOINS)
def test_joins(directory, join, ending):
    stages = [{"$sort": {"_id": 1}}, *JOINS[join], *ENDINGS[ending]]

    def read(db):
        results = [db[name].aggregate(stages) for name in ("scalars", "values")]
        assert db["scalars"].aggregate([IN_PYTHON, *stages]) == results[0]
        return results

    same_in_both(directory, read)


def test_a_group_of_a_scan_with_a_join(directory):
    stages = [lookup("id", "_id"), *ENDINGS["summed"]]
    same_in_both(directory, lambda db: db["scalars"].aggregate(stages))


def test_an_unwound_join_has_the_rows_of_its_lists(directory):
    with opened(directory) as db:
        stages = [IN_PYTHON, lookup("key", "indexed", pipeline=[WITHOUT_TEXT])]
        expected = db["values"].aggregate([*stages, IN_PYTHON, UNWIND])
        assert repr(db["values"].aggregate([*stages, UNWIND])) == repr(expected)


SORT = {"$sort": {"tie": -1, "key": 1}}
WINDOWS = {
    "rank": {"$rank": {}},
    "sum": {"$sum": "$n", "window": {"documents": [-2, 1]}},
    "area": {"$integral": {"input": "$tie"}, "window": {"documents": [-1, 0]}},
}
STAGES = {
    "sort": [SORT],
    "long keys": [{"$sort": {"tie": 1, "text": -1}}],
    "top": [SORT, {"$limit": 5}],
    "page": [SORT, {"$skip": LARGE - 50}, {"$limit": 20}],
    "facet": [{"$facet": {"a": [SORT, WITHOUT_TEXT], "b": [{"$count": "n"}]}}],
    "window": [{"$setWindowFields": {"sortBy": {"n": -1}, "output": WINDOWS}}],
    "partitions": [
        {"$setWindowFields": {"partitionBy": "$key", "sortBy": {"n": 1}, "output": WINDOWS}}
    ],
    "fill": [{"$fill": {"output": {"key": {"method": "locf"}}}}],
    "buckets": [
        {"$bucketAuto": {"groupBy": "$key", "buckets": 5, "output": {"n": {"$push": "$n"}}}}
    ],
    "densify": [
        {"$match": {"tie": {"$ne": 3}}},
        {"$densify": {"field": "n", "range": {"step": 1, "bounds": "full"}}},
    ],
    "sample": [{"$sample": {"size": LARGE}}, {"$sort": {"n": 1}}],
}


@pytest.mark.parametrize("name", STAGES)
def test_stages_that_read_all_their_input(directory, name):
    stages = [IN_PYTHON, *STAGES[name], WITHOUT_TEXT]
    same_in_both(directory, lambda db: db["large"].aggregate(stages))


def test_a_sort_keeps_constants_of_any_class(directory):
    class State(str, enum.Enum):  # noqa: UP042
        OPEN = "open"

    class Zone(tzinfo):
        def utcoffset(self, _):
            return timedelta(hours=1)

    constants = {"state": State.OPEN, "at": datetime(2020, 1, 1, tzinfo=Zone())}
    stages = [IN_PYTHON, {"$set": constants}, SORT, WITHOUT_TEXT]
    same_in_both(directory, lambda db: db["large"].aggregate(stages))


def test_a_sort_keeps_every_type_of_value(tmp_path):
    values = [
        *[-0.0, float("nan"), -(2**63), b"\0\xff", "\U0001f600", [[], {}], {"a": [None, False]}],
        *[Decimal("19.90"), Decimal("-1E+30"), date.min, datetime(2020, 1, 1, 0, 0, 0, 1)],
        datetime(1969, 12, 31, tzinfo=UTC),
    ]
    with velocity.open(tmp_path) as db:
        pairs = ((f"d{n}", {"n": n, "values": values, "text": "x" * 50_000}) for n in range(150))
        db.create_collection("large").put_many(pairs)
    stages = [IN_PYTHON, {"$sort": {"n": -1}}, WITHOUT_TEXT]
    same_in_both(tmp_path, lambda db: db["large"].aggregate(stages))


PAGES = {
    "deep": ("large", {}, "tie", 20, LARGE - 50, None),
    "last": ("large", {}, ["-tie", "key"], 20, LARGE - 5, None),
    "beyond the end": ("large", {}, "tie", 20, LARGE + 1, None),
    "no limit": ("large", {"n": {"$gt": 4}}, "tie", None, LARGE - 20, None),
    "by index": ("large", {"same": 0}, "-tie", 20, LARGE - 50, None),
    "in a tie": ("large", {}, ["same", "tie"], 20, LARGE - 50, None),
    "fields": ("large", {}, "tie", None, 0, ["n"]),
    "fields by index": ("large", {"same": 0}, None, LARGE - 1, 0, ["n"]),
    "fields by scan": ("large", {"n": {"$gt": 4}}, None, LARGE - 9, 0, ["n"]),
    "computed fields": ("large", {}, "_id", None, 0, {"size": {"$strLenCP": "$text"}}),
    "many": ("small", {}, "n", 300, SMALL - 1000, None),
    "half of many": ("small", {}, "-n", 300, SMALL // 2, None),
    "many by index": ("small", {"tie": {"$gte": 0}}, "n", 300, SMALL - 200, None),
}


@pytest.mark.parametrize("name", PAGES)
def test_pages(directory, name):
    collection, filter, sort, limit, offset, wanted = PAGES[name]

    def read(db):
        query = {"sort": sort, "limit": limit, "offset": offset}
        pages = [db[collection].find(filter, fields=wanted, **query) for _ in range(2)]
        returned = db[collection].explain(filter, **query)["returned"]
        return [
            ([(each.id, each.to_dict()) for each in page], page.has_more, page.total, returned)
            for page in pages
        ]

    same_in_both(directory, read)


def sorted_ids(db):
    return [each.id for each in db["small"].cursor(sort="n")]


def test_a_sorted_cursor(directory):
    same_in_both(directory, sorted_ids)


def test_a_sort_of_ids_needs_no_temporary_directory(directory, monkeypatch, tmp_path):
    monkeypatch.setenv("TMPDIR", str(tmp_path / "missing"))
    same_in_both(directory, sorted_ids)


@pytest.mark.parametrize("cache_size", [1, 1024])
def test_scans_return_each_large_document_once(tmp_path, cache_size):
    rng = random.Random(3)
    sizes = {f"d{n:03}": rng.choice([0, 0, 9000, 20_000, 600_000]) for n in range(120)}
    with opened(tmp_path, cache_size) as db:
        things = db.create_collection("things")
        for id, size in sizes.items():
            things.put(id, {"text": "x" * size})
        with db.snapshot() as snapshot:
            for id in rng.sample(sorted(sizes), 60):
                things.put(id, {"text": ""}) if rng.random() < 0.5 else things.delete(id)
            for reverse in (False, True):
                found = snapshot["things"].scan(limit=1000, reverse=reverse)
                expected = sorted(sizes.items(), reverse=reverse)
                assert [(each.id, len(each["text"])) for each in found] == expected
        assert [each.id for each in things.scan()] == list(things)


def temporary_files():
    """The temporary files of SQLite that this process has open."""
    links = set()
    for descriptor in os.listdir("/proc/self/fd"):
        with contextlib.suppress(FileNotFoundError):
            links.add(os.readlink(f"/proc/self/fd/{descriptor}"))
    return {link for link in links if "etilqs" in link or "/#" in link}  # "#": from O_TMPFILE


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
@pytest.mark.parametrize(
    ("settings", "spills"),
    [({}, False), ({"max_memory": "1GB"}, True), ({"storage_mode": "persistent"}, True)],
)
def test_only_a_database_with_a_memory_setting_spills_beyond_half_of_the_cache(
    tmp_path, settings, spills
):
    with velocity.open(tmp_path, **settings) as db:
        things = db.create_collection("things")
        things.put_many((str(n), {"n": -n, "text": "x" * 100_000}) for n in range(500))
        before = temporary_files()
        with things.aggregate_cursor([IN_PYTHON, {"$sort": {"n": 1}}], batch_size=1) as rows:
            assert next(rows)["n"] == -499
            assert bool(temporary_files() - before) == spills
        assert temporary_files() <= before
