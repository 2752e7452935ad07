"""A collection of an earlier release rejects native values in every call, and changes nothing."""

from datetime import UTC, date, datetime
from decimal import Decimal
from functools import partial

import pytest

from velocity import BatchOperation, Compare, Schema, VelocityError

VALUES = Decimal("19.90"), date(2026, 3, 1), datetime(2026, 3, 1, 12, 30)
ORDINARY = 1, "19.90", datetime(2026, 3, 1, tzinfo=UTC)
FIELDS = {"n": 1, "v": "19.90", "list": ["19.90"], "lines": [{"v": "19.90"}]}
MATCHING, MISSING = {"n": 1}, {"n": 2}

FILTERS = {
    "equality": lambda v: {"v": v},
    "range": lambda v: {"v": {"$gte": v}},
    "no index": lambda v: {"other": {"$ne": v}},
    "id": lambda v: {"_id": "a", "v": v},
    "$in": lambda v: {"v": {"$in": [0, v]}},
    "$in a set": lambda v: {"v": {"$in": {v}}},
    "$or": lambda v: {"$or": [MATCHING, {"lines": {"$elemMatch": {"v": v}}}]},
    "$expr": lambda v: {"$expr": {"$eq": ["$v", v]}},
    "$jsonSchema": lambda v: {"$jsonSchema": {"properties": {"v": {"enum": [v]}}}},
}
UPDATES = {
    "merge": lambda v: ({"v": v}, None),
    "pipeline": lambda v: ([{"$set": {"v": {"$toString": v}}}], None),
    "array filter": lambda v: ({"$set": {"list.$[e]": 0}}, [{"e": v}]),
    "$pull condition": lambda v: ({"$pull": {"lines": {"v": {"$gte": v}}}}, None),
    "$pullAll": lambda v: ({"$pullAll": {"list": [v]}}, None),
    "$each": lambda v: ({"$push": {"list": {"$each": [v], "$slice": 1}}}, None),
    **{
        name: lambda v, name=name: ({name: {"list": v}}, None)
        for name in ("$set", "$setOnInsert", "$min", "$max", "$push", "$addToSet", "$pull")
    },
}


@pytest.fixture(params=[None, str], ids=["plain", "default"])
def db(store, request):
    db = store.open(default=request.param)
    old = db._create_legacy("old")
    old.create_index("v")
    old.put("a", FIELDS)
    return db


def assert_rejected(db, calls, values=VALUES):
    """Each call takes a value. Every one must name the remedy, and leave the collection as it is."""
    old, wrong = db["old"], {}

    def state():
        return [(each.id, each.version, each.fields) for each in old.scan()], len(old.indexes)

    before = state()
    for name, call in calls.items():
        for value in values:
            try:
                wrong[name] = f"returned {call(value)!r}"
            except VelocityError as error:
                if "migrate_types()" not in str(error):
                    wrong[name] = repr(error)
    assert not wrong, "\n".join(f"{name}: {outcome}" for name, outcome in wrong.items())
    assert state() == before and not old.schema and not old.native_types


def combined(calls, arguments):
    """Return each call with each function that makes its argument from a value."""
    return {
        f"{name} with {kind}": lambda v, call=call, make=make: call(make(v))
        for name, call in calls.items()
        for kind, make in arguments.items()
    }


def in_transaction(db, calls):
    """Return calls of a transaction, each in a new one and in one that has written."""

    def run(call, has_written, argument):
        with db.transaction() as tx:
            if has_written:
                tx.put("old", "b", {})
            return call(tx, argument)

    return {
        f"{name}{' after a write' * has_written}": partial(run, call, has_written)
        for name, call in calls.items()
        for has_written in (False, True)
    }


def batch(db, kind, id=None, fields=None, **options):
    first = BatchOperation("put", "old", "first", {})
    return db.batch([first, BatchOperation(kind, "old", id, fields, **options)])


def test_documents(db):
    old = db["old"]
    calls = {
        "put": lambda f: old.put("a", f),
        "insert": lambda f: old.insert("b", f),
        "replace": lambda f: old.replace("a", f),
        "add": old.add,
        "add_many": lambda f: old.add_many([f]),
        "put_many": lambda f: old.put_many([("b", f)]),
        "insert_many": lambda f: old.insert_many({"b": f}),
        "setdefault": lambda f: old.setdefault("b", f),
        "by name": lambda f: db.insert("old", "b", f),
        "batch": lambda f: batch(db, "put", "a", f),
    }
    assert_rejected(
        db, combined(calls, {"a field": lambda v: {"v": v}, "a list": lambda v: {"v": [{"w": v}]}})
    )


def test_filters_also_with_a_cached_plan(db):
    old = db["old"]
    reads = {
        "find": old.find,
        "sorted": lambda f: old.find(f, sort="n", limit=1),
        "find_one": old.find_one,
        "count": old.count,
        "distinct": lambda f: old.distinct("n", f),
        "cursor": lambda f: list(old.cursor(f)),
        "$match": lambda f: old.aggregate([{"$match": f}]),
        "$group": lambda f: old.aggregate([{"$match": f}, {"$group": {"_id": "$n"}}]),
        "aggregate_cursor": lambda f: list(old.aggregate_cursor([{"$match": f}])),
    }
    if db.capabilities.explain:
        reads |= {"explain": old.explain, "stages": lambda f: old.explain(pipeline=[{"$match": f}])}
    calls = combined(reads, FILTERS)
    for call in calls.values():
        for value in ORDINARY:
            call(value)
    writes = {
        "update_where": lambda f: old.update_where(f, {"$inc": {"n": 1}}),
        "upsert": lambda f: old.update_where(f, {"n": 2}, upsert=True),
        "delete_where": old.delete_where,
        "in batches": lambda f: old.delete_where(f, batch_size=1),
    }
    assert_rejected(db, calls | combined(writes, FILTERS))


def test_updates_with_and_without_a_match(db):
    old = db["old"]
    calls = {
        "update": lambda u: old.update("a", u[0], array_filters=u[1]),
        "upsert": lambda u: old.update("b", u[0], array_filters=u[1], upsert=True),
        "update_where": lambda u: old.update_where(MATCHING, u[0], array_filters=u[1]),
        "no match": lambda u: old.update_where(MISSING, u[0], array_filters=u[1]),
    }
    assert_rejected(db, combined(calls, UPDATES))
    numeric = {name: lambda v, name=name: ({name: {"n": v}}, None) for name in ("$inc", "$mul")}
    assert_rejected(db, combined(calls, numeric), VALUES[:1])


@pytest.mark.needs("atomic")
def test_atomic_calls(db):
    old = db["old"]
    by_filter = {
        "claim": lambda f: old.find_one_and_update(f, {"$inc": {"n": 1}}),
        "take": old.find_one_and_delete,
        "batch": lambda f: batch(db, "delete", filter=f),
        "batch update": lambda f: batch(db, "update", fields={"n": 2}, filter=f),
    }
    updates = {
        "claim": lambda u: old.find_one_and_update(MATCHING, u[0], array_filters=u[1]),
        "no claim": lambda u: old.find_one_and_update(MISSING, u[0], array_filters=u[1]),
        "batch": lambda u: batch(db, "update", "a", u[0], array_filters=u[1]),
        "filter": lambda u: batch(db, "update", None, u[0], filter=MATCHING, array_filters=u[1]),
        "no match": lambda u: batch(db, "update", None, u[0], filter=MISSING, array_filters=u[1]),
    }
    put = partial(BatchOperation, "put", "old", "b")
    swaps = {
        "expected": lambda v: old.compare_and_swap("a", {"v": v}, {}),
        "expected of none": lambda v: old.compare_and_swap("b", {"v": v}, {}),
        "value": lambda v: old.compare_and_swap("a", MATCHING, {"v": v}),
        "value without a match": lambda v: old.compare_and_swap("a", MISSING, {"v": v}),
        "compare": lambda v: db.transact([Compare("old", "a", {"v": v})], [], [put({})]),
        "compare with none": lambda v: db.transact([Compare("old", "b", {"v": v})], [], [put({})]),
        "then": lambda v: db.transact([], [put({"v": v})]),
    }
    assert_rejected(db, combined(by_filter, FILTERS) | combined(updates, UPDATES) | swaps)


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_transactions(db):
    by_value = {
        "put": lambda tx, v: tx.put("old", "a", {"v": v}),
        "add": lambda tx, v: tx.add("old", {"v": v}),
        "expected": lambda tx, v: tx.compare_and_swap("old", "a", {"v": v}, {}),
        "value": lambda tx, v: tx.compare_and_swap("old", "a", MATCHING, {"v": v}),
    }
    queries = {
        "find": lambda tx, f: tx.find("old", f),
        "find_one": lambda tx, f: tx.find_one("old", f),
        "count": lambda tx, f: tx.count("old", f),
    }
    update = {"update": lambda tx, u: tx.update("old", "a", u[0], array_filters=u[1])}
    calls = in_transaction(db, by_value) | combined(in_transaction(db, queries), FILTERS)
    assert_rejected(db, calls | combined(in_transaction(db, update), UPDATES))


def test_projections_and_expressions(db):
    old = db["old"]
    calls = {
        "$elemMatch": lambda v: old.find({}, fields={"lines": {"$elemMatch": {"v": v}}}),
        "computed": lambda v: old.find_one({}, fields={"same": {"$eq": ["$v", v]}}),
        "cursor": lambda v: list(old.cursor({}, fields={"same": {"$eq": ["$v", v]}})),
        "$set": lambda v: old.aggregate([{"$set": {"same": {"$eq": ["$v", v]}}}]),
        "$facet": lambda v: old.aggregate([{"$facet": {"all": [{"$match": {"v": v}}]}}]),
    }
    assert_rejected(db, calls)


def test_definitions(db):
    old = db["old"]
    calls = {
        "partial index": lambda v: old.create_index("n", where={"v": {"$gt": v}}),
        "default": lambda v: old.evolve(Schema().add_field("w", "array", default=[v])),
    }
    assert_rejected(db, calls)
    typed = {"type": lambda type: old.evolve(Schema().add_field("w", type))}
    assert_rejected(db, typed, ["decimal", "date", "naive_time"])


@pytest.mark.needs("watch")
def test_change_streams(db):
    assert_rejected(db, combined({"watch": lambda f: db["old"].watch(f).close()}, FILTERS))


def test_numpy_times_and_tables(db):
    numpy, pyarrow = map(pytest.importorskip, ["numpy", "pyarrow"])
    old = db["old"]
    calls = {
        "put": lambda v: old.put("a", {"v": v}),
        "find": lambda v: old.find({"v": v}),
        "$max": lambda v: old.update("a", {"$max": {"v": v}}),
        "$match": lambda v: old.aggregate([{"$match": {"v": v}}]),
    }
    assert_rejected(db, calls, [numpy.datetime64("2026-03-01"), numpy.datetime64(VALUES[2])])
    tables = {
        "put_arrow": lambda v: old.put_arrow(pyarrow.table({"id": ["b"], "v": [v]}), id_field="id"),
        "to_arrow": lambda v: old.to_arrow(filter={"v": v}),
        "column": lambda v: old.column("n", {"v": v}),
    }
    assert_rejected(db, tables)


@pytest.mark.needs("native_types")
def test_each_stage_of_a_join_follows_its_collection(db):
    old, new = db["old"], db.create_collection("new")
    new.put("a", {"v": list(VALUES)})
    joins = {
        "$lookup": lambda name, f: {"from": name, "pipeline": [{"$match": f}], "as": "j"},
        "$unionWith": lambda name, f: {"coll": name, "pipeline": [{"$match": f}]},
        "$graphLookup": lambda name, f: {
            **{"from": name, "startWith": "$_id", "as": "j", "restrictSearchWithMatch": f},
            **{"connectFromField": "next", "connectToField": "_id"},
        },
    }
    for stage, join in joins.items():
        for value in VALUES:
            found = old.aggregate([{stage: join("new", {"v": value})}])
            assert list(VALUES) in [each["v"] for each in found[0].get("j", found)]
    calls = {
        stage: lambda v, stage=stage, join=join: new.aggregate([{stage: join("old", {"v": v})}])
        for stage, join in joins.items()
    }
    assert_rejected(db, calls)


@pytest.mark.needs("native_types", "pipeline_outputs")
def test_outputs_of_pipelines(db):
    new = db.create_collection("new")

    def run(stage, value):
        new.put("a", {"v": value})
        return new.aggregate([stage])

    stages = {"$out": "old", "$merge": {"into": "old"}}
    assert_rejected(db, {name: partial(run, {name: spec}) for name, spec in stages.items()})
    computed = [{"$set": {"v": {"$toDecimal": "$v"}}}, {"$merge": {"into": "old"}}]
    assert_rejected(db, {"computed": db["old"].aggregate}, [computed])


@pytest.mark.needs("atomic")
def test_a_pipeline_update_by_id(db):
    def update(value):
        return db["old"].update("a", [{"$set": {"late": {"$lt": ["$v", value]}}}])

    update(0)
    for value in VALUES:
        with pytest.raises(VelocityError, match="migrate_types"):
            update(value)


@pytest.mark.needs("native_types")
def test_a_join_of_strings_with_native_values(db):
    db.create_collection("new").put("a", {"v": VALUES[0], "code": "a"})
    for source, other in ("old", "new"), ("new", "old"):
        join = {"from": other, "localField": "v", "foreignField": "v", "as": "matches"}
        with pytest.raises(VelocityError, match="migrate_types"):
            db[source].aggregate([{"$lookup": join}])
    join = {"from": "old", "localField": "code", "foreignField": "_id", "as": "matches"}
    assert len(db["new"].aggregate([{"$lookup": join}])[0]["matches"]) == 1


@pytest.mark.needs("native_types")
@pytest.mark.parametrize(
    ("source", "other", "conversion"), [("old", "new", "$toDecimal"), ("new", "old", "$toString")]
)
def test_a_join_of_converted_keys(db, source, other, conversion):
    db["old"].put("b", {"net": "1.50"})
    db.create_collection("new").put("b", {"net": Decimal("1.50")})
    join = {"from": other, "localField": "net", "foreignField": "net", "as": "matches"}
    stages = [{"$match": {"_id": "b"}}, {"$set": {"net": {conversion: "$net"}}}, {"$lookup": join}]
    assert [each["_id"] for each in db[source].aggregate(stages)[0]["matches"]] == ["b"]


@pytest.mark.needs("native_types", "pipeline_outputs")
def test_an_output_of_its_strings_is_legacy_too(db):
    db["old"].aggregate([{"$out": "output"}])
    assert not db["output"].native_types
