"""A partial index serves the queries that imply its filter, and no others."""

import random
from datetime import UTC, datetime

import pytest

import velocity
from velocity._core.engine import work_count_start, work_examined
from velocity._core.filter import Filter
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.language.expressions.sort import sort_key

TIME = datetime(2020, 1, 1, tzinfo=UTC)
VALUES = [None, 0, 1, 1.0, 2, 2.5, 3, True, "", "a", "b", b"a", TIME, float("nan")]
TYPES = ["number", "int", "double", "string", "bool", "null", "array", "object", ["int", "string"]]
PATHS = ["a", "a", "a", "a.b", "a.0"]


def stored(rng, lists):
    kind = rng.random()
    if lists and kind < 0.3:
        return [stored(rng, kind < 0.1) for _ in range(rng.randrange(3))]
    return {"b": stored(rng, lists)} if kind > 0.8 else rng.choice(VALUES)


def argument(rng, operator):
    if operator == "$in":
        return rng.sample(VALUES, rng.randrange(1, 3))
    if operator == "$exists":
        return rng.random() < 0.8
    if operator == "$regex":
        return rng.choice(["^a", "b"])
    return rng.choice(TYPES if operator == "$type" else rng.choice([VALUES, VALUES[1:7]]))


def operators(rng):
    common = ["$eq", "$in", "$gt", "$gte", "$lt", "$lte", "$exists", "$type"]
    return rng.sample([*common, *common, "$ne", "$regex"], rng.choice([1, 1, 1, 2]))


def filter_of(rng, path, names, form):
    def one():
        return {path: {name: argument(rng, name) for name in names}}

    if form in ("$and", "$or"):
        return {form: [one(), one()]}
    return {**one(), "$and": [one()]} if form == "both" else one()


def form(rng):
    return rng.choice(["plain"] * 5 + ["$and", "$or", "both"])


@pytest.mark.parametrize(
    "seeds", [range(12), pytest.param(range(12, 100), marks=pytest.mark.slow)], ids=["few", "many"]
)
def test_queries_agree_with_a_scan(seeds):
    used = 0
    for seed in seeds:
        rng = random.Random(seed)
        path, lists = rng.choice(PATHS), rng.random() < 0.5
        where = filter_of(rng, path, own := operators(rng), form(rng))
        documents = {f"d{n}": {"a": stored(rng, lists), "n": n} for n in range(60)}
        documents["missing"] = {"n": -1}
        with velocity.open() as db:
            c = db.create_collection("c")
            c.put_many(documents.items())
            c.create_index(rng.choice([[path], [f"-{path}"], ["n"], [path, "n"]]), where=where)
            for _ in range(5):
                names, shape = rng.choice([own, ["$eq"], operators(rng)]), form(rng)
                sort = rng.choice([None, None, path, "n"])
                queries = [where, *(filter_of(rng, path, names, shape) for _ in range(8))]
                for query in queries:
                    check(c, documents, query, sort, (seed, where, query))
                    # Plans anew, so that the next query finds this plan cached.
                    used += c.explain(query, sort=sort)["plan"] != "scan" and query is not where
    assert used > 2 * len(seeds)


def check(c, documents, query, sort, case):
    matches = Filter(query).matches
    expected = sorted(id for id, fields in documents.items() if matches(fields))
    found = c.find(query, sort=sort)
    assert sorted(each.id for each in found) == expected, case
    assert c.count(query) == len(expected), case
    if sort:
        keys = [sort_key(each.to_dict(), ((sort, 1),)) for each in found]
        assert keys == sorted(keys), case


@pytest.fixture(scope="module")
def jobs():
    schema = velocity.Schema("jobs").add_field("number", "int", unique=True)
    with velocity.open() as db:
        jobs = db.create_collection("jobs", schema)
        jobs.create_index("ticket", unique=True, where={"ticket": {"$exists": True}})
        jobs.create_index("size", where={"size": {"$gt": 10}})
        jobs.create_index("at", where={"state": {"$in": ["new", "late"]}})
        jobs.put_many((f"o{n}", {"state": "done", "size": 1}) for n in range(2500))
        jobs.put_many(
            (
                f"j{n}",
                {"number": n, "ticket": n, "size": n, "at": n, "state": ["new", "late"][n % 2]},
            )
            for n in range(50)
        )
        yield jobs


@pytest.mark.parametrize(
    ("query", "sort", "index"),
    [
        ({"ticket": 7}, None, "ticket_1"),
        ({"ticket": {"$in": [1, "a"]}}, None, "ticket_1"),
        ({"ticket": {"$lt": 7}}, None, "ticket_1"),
        ({"ticket": {"$exists": True}}, None, "ticket_1"),
        ({"ticket": {"$type": "int"}}, "-ticket", "ticket_1"),
        ({"ticket": None}, None, None),
        ({"ticket": {"$in": [1, None]}}, None, None),
        ({}, "ticket", None),
        ({"number": {"$in": [1, 2]}}, None, "number_1_unique"),
        ({"number": {"$gte": 10, "$lt": 20}}, "number", "number_1_unique"),
        ({"number": {"$type": "int"}}, None, "number_1_unique"),
        ({"$or": [{"number": 1}, {"number": {"$gt": 40}}]}, None, "number_1_unique"),
        ({"number": {"$exists": True}}, None, None),
        ({"size": {"$gt": 10}}, None, "size_1"),
        ({"size": {"$gte": 10.5}}, None, "size_1"),
        ({"size": {"$gte": 10}}, None, None),
        ({"state": "late"}, "at", "at_1"),
        ({"state": "done"}, "at", None),
    ],
    ids=str,
)
def test_the_index_is_used_if_its_filter_is_implied(jobs, query, sort, index):
    assert set(jobs.explain(query, sort=sort)["index"]) == ({index} if index else set())


@pytest.mark.parametrize(
    ("planned", "inside", "outside"),
    [
        ({"ticket": 7}, {"ticket": 8}, {"ticket": None}),
        ({"number": {"$gte": 10}}, {"number": {"$gte": 20.5}}, {"number": {"$gte": "a"}}),
        ({"size": {"$gte": 30}}, {"size": {"$gte": 11}}, {"size": {"$gte": 10}}),
        ({"state": "new"}, {"state": "late"}, {"state": "done"}),
        (
            {"ticket": {"$exists": True}},
            {"ticket": {"$exists": True}},
            {"ticket": {"$exists": False}},
        ),
    ],
    ids=str,
)
def test_a_cached_plan_serves_only_values_that_imply_the_filter(
    jobs, planned, inside, outside, monkeypatch
):
    jobs.explain(planned)
    assert len(jobs.find(outside)) == jobs._count_filter(outside)
    jobs.explain(planned)
    monkeypatch.setattr(EmbeddedCollection, "_query", None)
    assert len(jobs.find(inside)) == jobs._count_filter(inside) > 0


@pytest.mark.parametrize("first", [2, 3])
@pytest.mark.parametrize(
    ("where", "condition"),
    [
        ({"s": {"$gte": 3}}, lambda s: s),
        ({"s": {"$gte": 3}}, lambda s: {"$in": [s, 4]}),
        ({"s": {"$gte": 3}}, lambda s: {"$gte": s}),
        ({"s": 3}, lambda s: {"$eq": s}),
        ({"s": {"$ne": 2}}, lambda s: {"$ne": 5 - s}),
        ({"$or": [{"s": 3}, {"s": 5}]}, lambda s: s),
    ],
    ids=["equal", "in", "range", "constant", "not-equal", "or"],
)
def test_a_plan_for_other_values_does_not_hide_a_partial_index(
    where, condition, first, monkeypatch
):
    def check(s):
        before = work_examined()
        assert c.find_one({"s": condition(s), "t": {"$gte": 0}}, sort="t")["s"] == s
        assert work_examined() - before < 10

    work_count_start()
    with velocity.open() as db:
        c = db.create_collection("c")
        c.add_many([{"s": 2 if t < 800 else 3, "t": t} for t in range(801)])
        c.create_index("t")
        c.create_index(["t", "s"] if "$ne" in str(where) else ["s", "t"], where=where)
        check(first)
        check(5 - first)
        monkeypatch.setattr(EmbeddedCollection, "_query", None)  # both plans are cached
        for s in (3, 2, 3):
            check(s)


@pytest.mark.parametrize(
    ("kinds", "sort", "planned"), [(3, None, 1), (12, None, 1), (6, "t", 7), (12, "t", 1)]
)
def test_a_partial_index_per_kind_leaves_other_plans_cached(kinds, sort, planned, monkeypatch):
    def check(n):
        assert c.find_one({"user": n, "kind": n}, sort=sort)["t"] == n

    with velocity.open() as db:
        c = db.create_collection("c")
        c.add_many([{"user": n, "kind": n % 13, "t": n} for n in range(1300)])
        c.create_index("user")
        for kind in range(kinds):
            c.create_index("t", where={"kind": kind}, name=f"t{kind}")
        for n in range(planned):
            check(n)
        monkeypatch.setattr(EmbeddedCollection, "_query", None)
        for n in range(13):
            check(n)


@pytest.mark.parametrize("index", ["a", "-a"])
def test_cached_ranges_agree_with_a_scan_for_bounds_of_any_type_and_size(index):
    bounds = [*VALUES[1:-1], False, -1e300, 1e300, "a" * 100_000]
    with velocity.open() as db:
        c = db.create_collection("c")
        c.add_many([{"a": each} for each in VALUES] + [{}] * 200)
        c.create_index(index, where={"a": {"$exists": True}})
        conditions = [{"$gt": low, "$lte": high} for low in bounds for high in bounds]
        conditions += [{operator: each} for operator in ("$gte", "$lt", "$eq") for each in bounds]
        for query in ({"a": each} for each in conditions):
            assert c.count(query) == len(c.find(query)) == c._count_filter(query)
