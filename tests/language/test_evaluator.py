"""The core's evaluator gives the results and the errors of the Python stages."""

import math
import tracemalloc
from collections import Counter
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

import pytest

import velocity
from support.random_pipelines import PARTS, STRINGS, UNITS, RandomPipelines
from velocity import MemoryLimitError, QueryError, QueryTimeoutError, SchemaError
from velocity._core.engine import Evaluator
from velocity._core.limits import Limits
from velocity._core.usage import unchecked
from velocity.py.api.reads import aggregation
from velocity.py.embedded import pipelines
from velocity.py.language import expr_conditions
from velocity.py.language.native.program import ACCUMULATORS, Op, Program
from velocity.py.values.ordering import order_key

EVERY_ACCUMULATOR = list(ACCUMULATORS[1:])
IN_ID_ORDER = {"$sort": {"_id": 1}}


@contextmanager
def python_only():
    with (
        patch.object(pipelines, "compile_group", return_value=None),
        patch.object(pipelines, "compile_reshaping", return_value=None),
        patch.object(pipelines, "count_in_batches", return_value=None),
        patch.object(expr_conditions.Condition, "code", return_value=None),
    ):
        yield


@pytest.fixture
def seen(monkeypatch):
    """Counts how groups were computed, and the documents that Python's stages received."""
    counts = Counter()
    as_fields, of_scan = pipelines.as_fields, pipelines.NativeGroup.of_scan

    def counted_fields(documents):
        for fields in as_fields(documents):
            counts["python"] += 1
            yield fields

    def counted_scan(self, filter):
        groups = of_scan(self, filter)
        counts["columns" if self.evaluator.from_columns else "scans"] += groups is not None
        return groups

    monkeypatch.setattr(pipelines, "as_fields", counted_fields)
    monkeypatch.setattr(aggregation, "as_fields", counted_fields)
    monkeypatch.setattr(pipelines.NativeGroup, "of_scan", counted_scan)
    return counts


@pytest.fixture
def db():
    with velocity.open() as db:
        yield db


def outcome(call, *arguments):
    try:
        return call(*arguments)
    except QueryError as error:
        return f"error: {error}"


def filled(db, make, count):
    collection = db.create_collection("c")
    unchecked(collection.put_many, [(f"d{n:04}", make.document()) for n in range(count)])
    unchecked(
        db.create_collection("other").put_many, [(id, make.document()) for id in STRINGS[1:7]]
    )
    return collection


def check_in_order(seed, noise, seen, rounds):
    """The texts of the results are equal: types, signs of zero, zones and every order."""
    make, native = RandomPipelines(seed, noise), 0
    with velocity.open() as db:
        collection = filled(db, make, 12)
        for _ in range(rounds):
            pipeline = make.some(make.stage)
            if make.random() < 0.5 or (pipeline and "$match" in pipeline[0]):
                pipeline.insert(0, IN_ID_ORDER)
            if make.random() < 0.7:
                pipeline.append(
                    make.choice([make.group(EVERY_ACCUMULATOR)] * 9 + [{"$count": "n"}])
                )
            seen.clear()
            found = outcome(collection.aggregate, pipeline)
            native += not seen["python"]
            with python_only():
                assert repr(found) == repr(outcome(collection.aggregate, pipeline)), pipeline
    assert native > rounds / 5


@pytest.mark.slow
@pytest.mark.parametrize("noise", [0, 0.03, 0.3])
def test_pipelines_are_the_same_as_in_python(noise, seen):
    check_in_order(1, noise, seen, 150)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2, 8), indirect=True)
def test_more_pipelines_are_the_same_as_in_python(seed, seen):
    check_in_order(seed, [0.01, 0.05, 0.2][seed % 3], seen, 500)


def unordered(groups):
    """Any of several equal values can be a key or an extreme, and the order of a scan may change
    the last digit of a sum.
    """
    if isinstance(groups, str):
        return groups

    def comparable(value):
        return f"{value + 0.0:.9e}" if type(value) in (int, float) else order_key(value)

    return {order_key(each.pop("_id")): list(map(comparable, each.values())) for each in groups}


def errors_of_each_document(collection, pipeline):
    filters = ({"_id": each.id, **pipeline[0]["$match"]} for each in collection.values())
    outcomes = (outcome(collection.aggregate, [{"$match": f}, *pipeline[1:]]) for f in filters)
    return [each for each in outcomes if isinstance(each, str)]


@pytest.mark.parametrize("noise", [0, 0.02])
@pytest.mark.parametrize(
    "seed", [1, *(pytest.param(n, marks=pytest.mark.slow) for n in (2, 3))], indirect=True
)
def test_scans_and_cached_columns_are_the_same_as_python(db, seed, noise, seen):
    make = RandomPipelines(seed, noise, STRINGS[:-2])  # long values are not cached
    collection = filled(db, make, 130)
    collection.put("d0000", {"x": 1, "y": [], "no": 1})  # nor are fields that were never stored
    for _ in range(40):
        pipeline = [*make.some(make.stage, 0, 2), make.group(["$min", "$max"])]
        with python_only():
            expected = [unordered(outcome(collection.aggregate, pipeline))]
            if isinstance(expected[0], str) and "$match" in pipeline[0]:  # it has no order
                expected += errors_of_each_document(collection, pipeline)
        for _ in range(2):  # the second read caches the columns
            assert unordered(outcome(collection.aggregate, pipeline)) in expected, pipeline
        unchecked(collection.put, "d0000", make.document())
    assert seen["scans"] > 5 and seen["columns"]


@pytest.mark.slow
@pytest.mark.parametrize("noise", [0, 0.1])
def test_filters_with_expressions_are_the_same_as_in_python(db, noise):
    make = RandomPipelines(1, noise)
    collection = filled(db, make, 15)

    def ids(filter):
        return sorted(document.id for document in collection.find(filter))

    call, native = expr_conditions.Condition.__call__, 0
    for _ in range(150):
        filter = {"$expr": make.choice([make.condition, make.expression])()}
        with patch.object(
            expr_conditions.Condition, "__call__", autospec=True, side_effect=call
        ) as python:
            found = outcome(ids, filter), outcome(collection.count, filter)
        native += not python.called
        with python_only():
            assert found == (outcome(ids, filter), outcome(collection.count, filter)), filter
    assert native > 50


def test_dates_are_the_same_as_in_python(db, seen):
    start, collection = (
        datetime(1895, 12, 20, 23, 30, tzinfo=UTC),
        db.create_collection("c"),
    )
    days = [round(year * 365.2425) + day for year in (0, 4, 104, 109, 125) for day in range(8, 18)]
    days += [round(year * 365.2425) + day for year in (4, 104, 204) for day in range(69, 74)]
    collection.put_many((f"{day:06}", {"t": start + timedelta(day, day, day)}) for day in days)
    for zone in ("UTC", "+05:45", "-08:00"):
        fields = {part[1:]: {part: {"date": "$t", "timezone": zone}} for part in PARTS}
        for unit in UNITS:
            for size in (1, 5):
                spec = {"date": "$t", "unit": unit, "binSize": size, "timezone": zone}
                fields[f"{unit}{size}"] = {"$dateTrunc": spec}
        seen.clear()
        found = collection.aggregate([{"$project": fields}])
        assert not seen["python"]
        with python_only():
            assert repr(found) == repr(collection.aggregate([{"$project": fields}]))


@pytest.fixture
def orders(db):
    orders = db.create_collection("orders")
    orders.put_many(
        (f"{n:05}", {"n": n, "price": n / 10, "to": {"city": f"c{n % 7}"}, "tags": [n % 2, 2]})
        for n in range(2500)
    )
    return orders


REVENUE = {"$group": {"_id": "$to.city", "sum": {"$sum": {"$multiply": ["$n", "$price"]}}}}


def sums(groups):
    return {each["_id"]: each["sum"] for each in groups}


def test_nested_columns_follow_writes(orders, seen):
    for number, to in enumerate([{"city": "new"}, "plain", {}, {"city": 1.5}]):
        orders.aggregate([REVENUE])
        orders.put(f"{number:05}", {"n": 3, "price": 0.1, "to": to})
        seen.clear()
        found = orders.aggregate([REVENUE])
        assert seen == {"columns": 1}
        with python_only():
            assert sums(found) == sums(orders.aggregate([REVENUE]))
    orders.put("list", {"n": 1, "price": 2, "to": [{"city": "a"}, 5]})
    assert {"_id": ["a"], "sum": 2} in orders.aggregate([REVENUE])


def test_only_a_declined_document_goes_to_python(orders, seen):
    orders.put("01000", {"n": 2**62, "price": 4, "to": {"city": "c0"}})
    for pipeline in [[REVENUE], [REVENUE], [IN_ID_ORDER, REVENUE]]:
        seen.clear()
        found = orders.aggregate(pipeline)
        assert seen["python"] == 1
        with python_only():
            assert sums(found) == sums(orders.aggregate(pipeline))


def test_first_and_last_of_a_scan_are_in_id_order(orders, seen):
    orders.put("00000", {"n": 2**62, "tags": [7, 8, 6]})  # last in memory, and declined
    orders.put("02499", {"n": 5, "tags": [5, 3, 4]})
    group = {"_id": None, "first": {"$first": "$tags"}, "last": {"$last": "$tags"}}
    pipeline = [{"$unwind": "$tags"}, {"$set": {"_id": {"$add": ["$n", "$n"]}}}, {"$group": group}]
    assert orders.aggregate(pipeline) == [{"_id": None, "first": 7, "last": 4}]
    assert seen == {"scans": 1, "python": 1}


def test_count_by_expression_uses_columns(orders, seen):
    filter = {"n": {"$lt": 2000}, "$expr": {"$gt": [{"$multiply": ["$n", "$price"]}, 1000]}}
    assert [orders.count(filter) for _ in range(2)] == [1899, 1899]
    assert seen == {"scans": 1, "columns": 1}
    orders.put("bad", {"n": 1, "price": "free"})
    with pytest.raises(QueryError, match=r"\$multiply: expected a number, got str"):
        orders.count(filter)


def test_long_lists_and_large_values_fit(db, seen):
    collection = db.create_collection("c")
    items = [{"n": n, "text": "x" * 50} for n in range(5000)]
    collection.put_many([("a", {"items": items}), ("b", {"items": items[:3]})])
    texts = {"$addFields": {"count": {"$size": "$items.text"}}}
    group = {"$group": {"_id": "$count", "sum": {"$sum": "$items.n"}}}
    assert sums(collection.aggregate([texts, {"$unwind": "$items"}, group])) == {
        5000: sum(range(5000)),
        3: 3,
    }
    assert not seen["python"]


def test_a_cyclic_projection_is_rejected(db):
    cycle = {}
    cycle["a"] = cycle
    with pytest.raises(velocity.QueryError, match="nested"):
        db.create_collection("cyclic").find(fields=cycle)


def test_deepest_values_are_grouped(db):
    collection, value = db.create_collection("c"), 1
    for _ in range(127):
        value = [value]
    collection.put("a", {"v": value})
    group = {"$group": {"_id": None, "all": {"$push": {"in": ["$v"]}}}}
    assert collection.aggregate([group]) == [{"_id": None, "all": [{"in": [value]}]}]
    assert collection.aggregate([{"$project": {"_id": 0, "v": [["$v"]]}}]) == [{"v": [[value]]}]


WRAPPED = {
    "lists": {"$eq": [[["$a"]], [["$b"]]]},
    "objects": {"$eq": [{"x": {"y": "$a"}}, {"x": {"y": "$b"}}]},
    "joins": {"$eq": ["$first", "$second"]},
}


@pytest.mark.parametrize("name", WRAPPED)
def test_values_too_deep_to_compare_are_not_taken_for_equal(db, name):
    a, b = 1, 2
    for _ in range(128):
        a, b = [a], [b]
    collection = db.create_collection("c")
    collection.put_many((str(n), {"a": a, "b": b, "x": "x"}) for n in range(3))
    db.create_collection("first").put("x", {"v": a, "x": "x"})
    db.create_collection("second").put("x", {"v": b, "x": "x"})
    joins = [
        {"$lookup": {"from": each, "localField": "x", "foreignField": "x", "as": each}}
        for each in ("first", "second")
        if name == "joins"
    ]
    with pytest.raises(SchemaError, match="128"):
        collection.aggregate([*joins, {"$group": {"_id": WRAPPED[name]}}])


def test_results_share_no_objects(orders):
    pipeline = [{"$limit": 1}, {"$set": {"copy": "$to", "same": "$to"}}, {"$unwind": "$tags"}]
    dicts = [each[name] for each in orders.aggregate(pipeline) for name in ("to", "copy", "same")]
    assert len(set(map(id, dicts))) == 6


def test_explain_reports_the_native_stages(orders):
    def stages(*pipeline):
        return orders.explain(pipeline=list(pipeline))["pipeline"]

    match, unwind, limit = {"$match": {"n": {"$lt": 9}}}, {"$unwind": "$tags"}, {"$limit": 1}
    assert stages(match, unwind, REVENUE, limit) == {
        "pushed_down": ["$match", "$unwind", "$group"],
        "remaining": ["$limit"],
        "native": ["$match", "$unwind", "$group"],
    }
    assert stages(unwind, {"$set": {"city": {"$toUpper": "$to.city"}}}, REVENUE) == {
        "pushed_down": [],
        "remaining": ["$unwind", "$set", "$group"],
        "native": ["$unwind"],
    }


def test_few_documents_are_joined_by_index(orders):
    lookup = {"from": "orders", "localField": "to.city", "foreignField": "_id", "as": "same"}
    for match, native in [({"n": 1}, ["$match"]), ({}, ["$match", "$lookup", "$count"])]:
        pipeline = [{"$match": match}, {"$lookup": lookup}, {"$count": "n"}]
        assert orders.explain(pipeline=pipeline)["pipeline"]["native"] == native


def test_program_beyond_the_limit_runs_in_python(orders):
    total = {"$add": [{"$multiply": ["$n", factor]} for factor in range(600)]}
    pipeline = [{"$match": {"n": 1}}, {"$project": {"_id": 0, "total": total}}]
    assert orders.aggregate(pipeline) == [{"total": sum(range(600))}]
    assert orders.explain(pipeline=pipeline)["pipeline"]["native"] == ["$match"]


def test_invalid_programs_are_rejected(orders):
    def code(op, *arguments, **options):
        program = Program()
        program.constant(1)
        return program.code([program.add(op, *arguments, **options)])

    Evaluator(orders, code(Op.ADD, 0, 0), [], [])
    for invalid in [
        b"",
        code(Op.ADD, 0, 0)[:-1],
        code(Op.ADD, 0, 1),
        code(Op.ADD, 0),
        code(Op.CONSTANT, data=b"\x45abc"),
        code(Op.OBJECT, 0, data=b"\0\5a"),
        code(Op.LOAD, data=b"a..b"),
        code(Op.TRUNCATE, 0),
        code(Op.MATCH, 0),
        code(Op.LOOKUP, 0),
        code(Op.UNWIND, 0),
        code(Op.KEEP, 0),
        code(Op.OUTPUT + 1),
    ]:
        with pytest.raises(ValueError, match="program is invalid"):
            Evaluator(orders, invalid, [], [])


LARGE = {
    "groups": [{"$group": {"_id": "$n", "sum": {"$sum": "$price"}}}, {"$count": "n"}],
    "list": [{"$group": {"_id": None, "all": {"$push": ["$$ROOT.to"]}}}, {"$count": "n"}],
    "join": [
        {"$lookup": {"from": "orders", "localField": "n", "foreignField": "n", "as": "same"}},
        {"$count": "n"},
    ],
}


@pytest.mark.parametrize("name", LARGE)
def test_tables_count_against_the_memory_budget(orders, name):
    with Limits(memory=20_000):
        assert len(orders.aggregate([REVENUE])) == 7
        with pytest.raises(MemoryLimitError):
            orders.aggregate(LARGE[name])
        with python_only(), pytest.raises(MemoryLimitError):
            orders.aggregate(LARGE[name])


def test_cancelled_call_stops_before_a_batch(orders):
    program = Program()
    evaluator = Evaluator(orders, program.code([]), [], [])
    documents = [orders["00001"]]
    with Limits() as limits:
        limits.cancel()
        with pytest.raises(QueryTimeoutError):
            evaluator.add(documents)


@pytest.mark.parametrize("indexed", [False, True])
def test_match_before_group_keeps_few_documents(tmp_path, indexed):
    with velocity.open(tmp_path, storage_mode="hybrid", cache_size=4) as db:
        jobs = db.create_collection("jobs")
        if indexed:
            jobs.create_index("state")
        jobs.put_many((f"{n}", {"state": 1, "n": n, "text": "x" * 5000}) for n in range(3000))
        group = {"$group": {"_id": None, "last": {"$last": "$state"}, "mean": {"$avg": "$n"}}}
        tracemalloc.start()
        try:
            [found] = jobs.aggregate([{"$match": {"state": 1}}, group])
            peak = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    assert found["last"] == 1 and math.isclose(found["mean"], 1499.5)
    assert peak < 8 << 20
