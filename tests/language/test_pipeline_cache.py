"""A cached pipeline gives the results and errors of a new one, and is not compiled again."""

import gc
import weakref
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal

import pytest

import velocity
from support.python_calls import python_calls
from support.random_pipelines import STRINGS, RandomPipelines
from support.threads import run_threads
from velocity import QueryError, VelocityError
from velocity._core.filter import Filter
from velocity._core.usage import unchecked
from velocity.py.api.reads import aggregation
from velocity.py.language.native.program import ACCUMULATORS
from velocity.py.values.clock import fixed_time

pytestmark = pytest.mark.unsampled

TOTAL = {"$group": {"_id": "$state", "sum": {"$sum": "$n"}}}
BUYER = {"$lookup": {"from": "users", "localField": "user", "foreignField": "_id", "as": "buyer"}}
OWNER = {
    "$lookup": {
        "from": "users",
        "let": {"id": "$user"},
        "pipeline": [{"$match": {"$expr": {"$eq": ["$_id", "$$id"]}}}],
        "as": "buyer",
    }
}


@pytest.fixture
def db():
    aggregation._idle.clear()
    with velocity.open(default=float) as db:
        yield db


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.put_many(
        (f"j{n:03}", {"user": f"u{n % 50}", "state": "abc"[n % 3], "n": n, "tags": [n % 2, 5]})
        for n in range(500)
    )
    jobs.create_index("user")
    db.create_collection("users").put_many((f"u{n}", {"rank": n}) for n in range(500))
    return jobs


def outcome(collection, pipeline):
    try:
        return repr(collection.aggregate(pipeline))
    except VelocityError as error:
        return f"{type(error).__name__}: {error}"


def uncached(collection, pipeline):
    """A subclass of list has no shape."""
    return outcome(collection, type("Stages", (list,), {})(pipeline))


def varied(spec, make):
    """Replace some numbers and plain strings, which often keeps the shape."""
    if isinstance(spec, dict):
        return {name: varied(item, make) for name, item in spec.items()}
    if isinstance(spec, list):
        return [varied(item, make) for item in spec]
    if type(spec) in (int, float, bool) and make.random() < 0.15:
        return make.choice([make.value("number"), 1, 1.0, True, 0, -0.0])
    return spec


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.slow)], indirect=True)
def test_other_values_give_the_results_of_a_new_pipeline(db, seed):
    make, collection = RandomPipelines(seed, 0.03), db.create_collection("c")
    unchecked(collection.put_many, [(f"d{n}", make.document()) for n in range(8)])
    unchecked(
        db.create_collection("other").put_many, [(id, make.document()) for id in STRINGS[1:7]]
    )
    for _ in range(40 if seed == 1 else 400):
        factor = {"$set": {"x": {"$multiply": ["$n", 2]}, "m": 3}}
        stages = [*make.some(make.stage, 0, 2), factor, {"$match": {"x": {"$gte": 0}}}]
        last = make.choice([make.group(list(ACCUMULATORS[1:])), {"$sort": {"x": 1}}])
        pipeline = [
            {"$sort": {"_id": 1}},
            {"$limit": 7},
            *stages,
            last,
            {"$skip": 0},
            {"$limit": 5},
        ]
        for _ in range(3):
            assert outcome(collection, pipeline) == uncached(collection, pipeline), pipeline
            pipeline = varied(pipeline, make)


@pytest.mark.parametrize(
    "stage",
    [
        lambda value: {"$set": {"v": value}},
        lambda value: {"$project": {"v": {"$literal": value}}},
        lambda value: {"$project": {"v": {"$ifNull": ["$no", value]}}},
        lambda value: {"$group": {"_id": value}},
        lambda value: {"$match": {"n": value}},
        lambda value: {"$limit": value},
        lambda value: {"$skip": value},
    ],
)
def test_equal_values_of_other_types_are_kept_apart(jobs, stage):
    noon = datetime(2026, 1, 1, 12, tzinfo=UTC)
    times = [noon, noon.astimezone(timezone(timedelta(hours=2))), noon.replace(tzinfo=None)]
    others = [
        2**64,
        "1",
        b"1",
        "\ud800",
        "$n",
        None,
        Decimal(1),
        {"a": 1, "b": 2},
        {"b": 2, "a": 1},
    ]
    for value in [1, 1.0, True, 0, 0.0, -0.0, False, -1, *times, *others] * 2:
        pipeline = [{"$sort": {"_id": 1}}, {"$limit": 3}, stage(value)]
        assert outcome(jobs, pipeline) == uncached(jobs, pipeline), value


def test_the_caller_may_change_its_pipeline_and_its_results(jobs):
    pipeline = [{"$match": {"user": "u1"}}, {"$limit": 1}, {"$project": {"_id": 0, "v": [["a"]]}}]
    jobs.aggregate(pipeline)[0]["v"][0].append("result")
    pipeline[2]["$project"]["v"][0].append("b")
    assert jobs.aggregate(pipeline) == [{"v": [["a", "b"]]}]
    pipeline[2] = {"$project": {"_id": 0, "v": [["a"]]}}
    assert jobs.aggregate(pipeline) == [{"v": [["a"]]}]


def test_an_invalid_filter_is_reported_with_its_stage(jobs):
    def pipeline(first, later):
        return [{"$match": {"user": first}}, TOTAL, {"$match": {"sum": {"$size": later}}}]

    for _ in range(2):
        jobs.aggregate(pipeline("u1", 1))
        with pytest.raises(QueryError, match=r"stage 0: \$match"):
            jobs.aggregate(pipeline({"$no": 1}, -1))
        jobs.aggregate(pipeline("u1", 1))
        with pytest.raises(QueryError, match=r"stage 0: \$match"):
            jobs.aggregate(pipeline({"$no": 1}, 1))
        with pytest.raises(QueryError, match=r"stage 2: \$match"):
            jobs.aggregate(pipeline("u1", -1))


@pytest.mark.parametrize("now", ["$$NOW", {"$add": ["$$NOW", 0]}, {"$toDate": "$$NOW"}])
def test_each_call_has_its_own_time(jobs, now):
    for year in (2001, 2002):
        time = datetime(year, 1, 1, tzinfo=UTC)
        with fixed_time(int(time.timestamp()) * 10**9):
            assert jobs.aggregate([{"$limit": 1}, {"$set": {"at": now}}])[0]["at"] == time


def test_each_call_has_its_own_random_numbers(jobs):
    pipeline = [{"$limit": 1}, {"$set": {"r": {"$rand": {}}}}]
    assert len({jobs.aggregate(pipeline)[0]["r"] for _ in range(3)}) == 3


def test_a_positional_projection_follows_the_filter(jobs):
    for tag in (1, 5):
        pipeline = [{"$match": {"n": 1, "tags": tag}}, {"$project": {"_id": 0, "tags.$": 1}}]
        assert outcome(jobs, pipeline) == uncached(jobs, pipeline)


@pytest.mark.parametrize("lookup", [BUYER, OWNER])
def test_a_join_follows_the_name_of_its_collection(db, jobs, lookup):
    def ranks():
        pipeline = [{"$match": {"user": "u1"}}, lookup, {"$group": {"_id": "$buyer.rank"}}]
        [first], [second] = jobs.aggregate(pipeline), jobs.aggregate(pipeline)
        assert first == second
        return first["_id"]

    assert ranks() == [1]
    db.rename_collection("users", "former")
    assert ranks() == []
    db.create_collection("users").put_many((f"u{n}", {"rank": -n}) for n in range(50))
    assert ranks() == [-1]
    db.drop_collection("users")
    db.rename_collection("former", "users")
    assert ranks() == [1]


def test_threads_and_open_cursors_have_their_own_values(jobs):
    def pipeline(n):
        return [{"$match": {"user": f"u{n}"}}, {"$project": {"_id": 0, "v": {"$add": [n, 0]}}}]

    cursors = [jobs.aggregate_cursor(pipeline(n), batch_size=1) for n in range(3)]

    def run(n):
        return all(jobs.aggregate(pipeline(n)) == [{"v": n}] * 10 for _ in range(100))

    assert run_threads(run, 4) == [True] * 4
    assert [list(each) for each in cursors] == [[{"v": n}] * 10 for n in range(3)]


def test_the_cache_is_bounded_and_keeps_no_database():
    db = velocity.open()
    jobs = db.create_collection("jobs")
    for n in range(300):
        jobs.aggregate([BUYER, {"$unset": f"f{n}"}])
    assert 0 < len(aggregation._idle) <= 256
    backend = weakref.ref(jobs._backend)
    del db, jobs
    gc.collect()
    assert backend() is None


REPEATED = {
    "group": (lambda n: [TOTAL], 35),
    "group and sort": (lambda n: [TOTAL, {"$sort": {"sum": -1}}, {"$limit": n + 1}], 50),
    "page": (lambda n: [{"$sort": {"n": 1}}, {"$skip": n}, {"$limit": 9 - n}], 25),
    "computed": (lambda n: [{"$project": {"v": {"$multiply": ["$n", n / 2]}}}], 45),
    "later filter": (lambda n: [{"$unwind": "$tags"}, {"$match": {"tags": n}}, TOTAL], 45),
    "dotted": (lambda n: [{"$set": {"a.b": "$n"}}, {"$project": {"a.b": 1}}], 45),
    "join": (lambda n: [BUYER, {"$project": {"buyer.rank": 1}}], 57),
    "join by expression": (lambda n: [OWNER], 57),
}


@pytest.mark.parametrize("name", REPEATED)
def test_a_repeated_pipeline_makes_few_python_calls(jobs, name):
    """Compiling takes hundreds, and Python's stages take several for each of the ten documents."""
    stages, most = REPEATED[name]

    def run(n):
        return jobs.aggregate([{"$match": {"user": f"u{n}"}}, *stages(n)])

    for n in (1, 2, 3):
        run(n)
    calls = python_calls(lambda: run(5))
    assert len(calls) <= most, calls


def test_a_repeated_distinct_makes_few_python_calls(jobs):
    for user in ("u1", "u2"):
        jobs.distinct("state", {"user": user})
    calls = python_calls(lambda: jobs.distinct("state", {"user": "u3"}))
    assert len(calls) <= 30, calls


def matching(collection, expression):
    try:
        return sorted(each.id for each in collection.find({"$expr": expression}))
    except QueryError as error:
        return str(error)


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.slow)], indirect=True)
def test_other_values_give_the_matches_of_a_new_expression(db, seed):
    """Only Python evaluates $let, and a subclass of dict has no shape."""
    make, collection = RandomPipelines(seed, 0.03), db.create_collection("c")
    unchecked(collection.put_many, [(f"d{n}", make.document()) for n in range(8)])
    for _ in range(60 if seed == 1 else 600):
        expression = {"$cond": [make.condition(), {"$lt": [{"$add": ["$n", 1]}, 4]}, 0]}
        for _ in range(3):
            in_python = type("Spec", (dict,), {})({"$let": {"vars": {}, "in": expression}})
            found, expected = matching(collection, expression), matching(collection, in_python)
            if isinstance(expected, str):
                assert isinstance(found, str), expression
            else:
                assert found == expected, expression
            expression = varied(expression, make)


def test_an_expression_keeps_its_values_for_a_declined_document():
    """The core declines the sum of a string, and Python compiles the expression only then."""
    for limit in (1, 2):
        spec = {"$or": [{"$lt": [{"$add": ["$n", 0]}, limit]}, "$yes"]}
        filter = Filter({"$expr": {"$cond": [spec, 1, 0]}})
        spec["$or"][0]["$lt"] = [0, 1]
        assert filter.matches({"n": 1}) is (limit == 2)
        with pytest.raises(QueryError, match=r"\$add"):
            filter.matches({"n": "x"})


def test_each_expression_has_its_own_time(jobs):
    start = datetime(2030, 1, 1, tzinfo=UTC)
    for days in (-1, 1, -1):
        with fixed_time(int((start + timedelta(days)).timestamp()) * 10**9):
            found = matching(jobs, {"$cond": [{"$gt": ["$$NOW", start]}, 1, 0]})
        assert bool(found) is (days > 0)


def test_an_expression_with_new_values_makes_few_python_calls(jobs):
    def run(n):
        return jobs.count({"user": "u1", "$expr": {"$lt": [{"$add": ["$n", "$n"]}, n]}})

    for n in (1, 2):
        run(n)
    calls = python_calls(lambda: run(5))
    assert len(calls) <= 40, calls  # compiling takes over a hundred
