"""Queries on native types agree with Python's comparisons and with `decimal`."""

import operator
import random
from decimal import Decimal
from functools import reduce

import pytest

from support.native_values import ROUNDED, UNROUNDED, numbers, rank, times, unusable_context
from velocity import QueryError, UniqueError

pytestmark = [
    pytest.mark.needs("native_types"),
    pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.slow)], indirect=True),
    pytest.mark.filterwarnings("ignore::velocity.UsageWarning"),
]

ORDERS = {
    "$eq": operator.eq,
    "$lt": operator.lt,
    "$lte": operator.le,
    "$gt": operator.gt,
    "$gte": operator.ge,
}


@pytest.fixture
def rng(seed):
    with unusable_context():
        yield random.Random(seed)


def ranks(value):
    return [rank(each) for each in (value if isinstance(value, list) else [value])]


def holds(stored, name, argument):
    if name in ("$in", "$ne"):
        return set(stored).isdisjoint(ranks(argument)) is (name == "$ne")
    bound = rank(argument)
    return any(each[0] == bound[0] and ORDERS[name](each, bound) for each in stored)


def condition(rng, pool):
    names = rng.choice([*ORDERS, "$in", "$ne", "$gt $lte", "$gte $lt"]).split()
    return {name: rng.sample(pool, 3) if name == "$in" else rng.choice(pool) for name in names}


def check_queries(rng, things, documents, pool):
    ranked = {id: {name: ranks(each[name]) for name in each} for id, each in documents.items()}
    for _ in range(60):
        filter = {"v": condition(rng, pool), **rng.choice([{}, {"w": condition(rng, pool)}])}
        expected = sorted(
            id
            for id, fields in ranked.items()
            if all(holds(fields[path], *each) for path in filter for each in filter[path].items())
        )
        sign, limit = rng.choice([1, -1]), rng.choice([3, 1000])
        keys = {id: (min if sign > 0 else max)(ranked[id]["v"]) for id in expected}
        first = sorted(keys.values(), reverse=sign < 0)[:limit]
        for _ in range(2):  # the second call has a cached plan
            assert sorted(each.id for each in things.find(filter)) == expected, filter
            assert things.count(filter) == len(expected), filter
            assert [
                keys[each.id] for each in things.find(filter, sort={"v": sign}, limit=limit)
            ] == first
        if rng.random() < 0.2:
            assert [
                keys[each.id] for each in things.cursor(filter, sort={"v": sign}, limit=limit)
            ] == first
            rows = in_python(things, [{"$match": filter}, {"$sort": {"v": sign}}])
            assert [keys[row["_id"]] for row in rows[:limit]] == first
    assert ranks(things.distinct("v")) == sorted({v for each in ranked.values() for v in each["v"]})


def in_python(things, stages):
    return things.aggregate([{"$facet": {"rows": stages}}])[0]["rows"]


@pytest.mark.parametrize("index", ["", "v", "-v", "v -w", "-w -v"])
@pytest.mark.parametrize("kind", ["scalars", "lists", "partial"])
def test_filters_and_sorts(persistent, rng, index, kind):
    pool = numbers(rng) + times(rng)
    documents = {
        str(n): {
            "v": rng.sample(pool, 2) if kind == "lists" else rng.choice(pool),
            "w": rng.choice(pool),
        }
        for n in range(120)
    }
    things = persistent.open().create_collection("things")
    if index:
        where = {"v": condition(rng, pool)} if kind == "partial" else None
        things.create_index(index.split(), where=where)
    things.put_many(documents.items())
    check_queries(rng, things, documents, pool)
    check_queries(rng, persistent.reopen()["things"], documents, pool)


@pytest.mark.parametrize("types", [["int", "float"], "number", "naive_date", "date"])
def test_a_partial_index_on_types_omits_no_equal_value(scratch, rng, types):
    pool = numbers(rng) + times(rng)
    documents = {str(n): {"v": value, "w": 0} for n, value in enumerate(3 * pool)}
    things = scratch.open().create_collection("things")
    things.put_many(documents.items())
    things.create_index("v", where={"v": {"$type": types}})
    for value in pool:
        assert things.count({"v": value}) == 3 * ranks(pool).count(rank(value)), value


@pytest.mark.parametrize("index", ["v", "-v"])
@pytest.mark.needs("unique_indexes")
def test_unique(scratch, rng, index):
    things, seen = scratch.open().create_collection("things"), set()
    things.create_index(index, unique=True)
    for n, value in enumerate(rng.choices(numbers(rng) + times(rng), k=80)):
        if rank(value) in seen:
            with pytest.raises(UniqueError):
                things.put(str(n), {"v": value})
        else:
            things.put(str(n), {"v": value})
        seen.add(rank(value))


def amount(rng):
    size = 10 ** rng.choice([1, 4, 4, 18, 19, 34])
    return Decimal(f"{rng.randrange(1 - size, size)}E{rng.choice([-2, -2, -2, 0, -7, 3, -40])}")


def exact(number):
    return Decimal(str(number))


def test_arithmetic(scratch, rng):
    things = scratch.open().create_collection("things")
    functions = {
        "$add": ROUNDED.add,
        "$subtract": ROUNDED.subtract,
        "$multiply": ROUNDED.multiply,
        "$divide": ROUNDED.divide,
    }
    for _ in range(200):
        a, b = rng.sample([amount(rng), rng.choice([amount(rng), 7, 2**62, 0.1])], 2)
        things.put("a", {"a": a, "b": b})
        for name, function in functions.items() if b else ():
            [row] = things.aggregate([{"$project": {"v": {name: ["$a", "$b"]}}}])
            assert repr(row["v"]) == repr(ROUNDED.plus(function(exact(a), exact(b)))), (name, a, b)
        if (total := ROUNDED.add(exact(a), exact(b))) == UNROUNDED.add(exact(a), exact(b)):
            things.update("a", {"$inc": {"a": b}})
            assert repr(things["a"]["a"]) == repr(total)
        else:
            with pytest.raises(QueryError):
                things.update("a", {"$inc": {"a": b}})


@pytest.mark.parametrize("count", [60, pytest.param(6000, marks=pytest.mark.slow)])
@pytest.mark.parametrize("kind", ["prices", "thousands", "ints", "floats", "wide"])
def test_groups(scratch, rng, count, kind):
    def value():
        price = Decimal(f"{rng.randrange(-9999, 9999)}E{3 if kind == 'thousands' else -2}")
        other = {"ints": rng.randrange(2**63), "floats": rng.random(), "wide": amount(rng)}
        return rng.choice([price, other.get(kind, price)])

    pool, groups = numbers(rng) + times(rng), {}
    documents = [{"k": rng.choice(pool), "v": value()} for _ in range(count)]
    documents += [{"k": key, "v": Decimal("1E+3")} for key in pool]
    for each in documents:
        groups.setdefault(rank(each["k"]), []).append(each["v"])
    expected = {}
    for key, values in groups.items():
        total = reduce(UNROUNDED.add, map(exact, values), 0)
        sums = ROUNDED.plus(total), ROUNDED.divide(total, len(values))
        expected[key] = repr(sums), min(ranks(values)), max(ranks(values))
    things = scratch.open().create_collection("things")
    things.put_many((str(n), each) for n, each in enumerate(documents))
    stages = [
        {"$group": {"_id": "$k", **{n: {f"${n}": "$v"} for n in ("sum", "avg", "min", "max")}}}
    ]
    for rows in [in_python(things, stages), *(things.aggregate(stages) for _ in range(4))]:
        assert len(rows) == len(expected)
        for row in rows:
            found = repr((row["sum"], row["avg"])), rank(row["min"]), rank(row["max"])
            assert found == expected[rank(row["_id"])]
    for key in pool:  # on cached columns
        matches = [len(groups[each]) for each in groups if holds([each], "$gte", key)]
        assert things.count({"k": {"$gte": key}}) == sum(matches)
    for sign in (1, -1) * 3:
        found = [rank(each["v"]) for each in things.find(None, sort={"v": sign}, limit=5)]
        assert found == sorted(ranks([each["v"] for each in documents]))[::sign][:5]


def outcome(run, *arguments):
    try:
        return repr(run(*arguments))
    except QueryError:
        return "error"


def test_the_core_evaluates_as_python_does(scratch, rng):
    things = scratch.open().create_collection("things")
    pool = [*numbers(rng), *times(rng), *times(rng), None, "text", float("nan"), float("inf")]
    pairs = "$add $subtract $multiply $divide $eq $lt $gte $sum $avg $min $max $and $ifNull".split()
    for _ in range(1500):
        things.put("a", {"a": rng.choice(pool), "b": rng.choice(pool)})
        other = rng.choice(["$b", rng.choice(pool)])
        when = {"date": "$a", **rng.choice([{}, {}, {"timezone": "UTC"}, {"timezone": "+02"}])}
        expression = rng.choice(
            [
                *({name: ["$a", other]} for name in rng.sample(pairs, 4)),
                {rng.choice(["$floor", "$ceil", "$not", "$sum", "$add", "$multiply"]): "$a"},
                {rng.choice(["$year", "$hour", "$isoWeek", "$millisecond"]): when},
                {
                    "$dateTrunc": {
                        **when,
                        "unit": rng.choice(["month", "week", "day", "hour"]),
                        "binSize": rng.choice([1, 5, 24]),
                    }
                },
                {rng.choice(["$add", "$multiply"]): ["$a", other, rng.choice(pool)]},
                {"$in": ["$a", [other, 2]]},
                {"$arrayElemAt": [[1, 2, 3], "$a"]},
            ]
        )
        stages = [rng.choice([{"$set": {"v": expression}}, {"$group": {"_id": expression}}])]
        expected = outcome(in_python, things, stages)
        assert outcome(things.aggregate, stages) == expected, (stages, things["a"].fields)
