"""A query on Decimals gives what Python computes from the instances, or names the migration."""

import json
import operator
import random
from dataclasses import asdict, dataclass
from decimal import Decimal

import pytest

import velocity
from velocity import QueryError

# Their order as strings differs from that as numbers, and some are equal with different strings.
PRICES = [Decimal(text) for text in "0 5 9 9.0 20 20.00 100 -3 -10".split()]
COMPARISONS = {"$gt": operator.gt, "$lte": operator.le, "$eq": operator.eq, "$ne": operator.ne}


@dataclass
class Line:
    price: Decimal
    count: int


@dataclass
class Order:
    total: Decimal
    n: int
    lines: list[Line]
    by: dict[str, Decimal]


class Expressions:
    """Generates expressions, each with a Python function of the variables that evaluates it."""

    def __init__(self, rng):
        self.rng = rng

    def number(self, depth, inner=False):
        rng = self.rng
        if depth <= 0 or rng.random() < 0.2:
            return self.leaf(inner)
        (a, f), (b, g) = self.number(depth - 1, inner), self.number(depth - 1, inner)
        (items, each), (test, holds) = self.numbers(depth - 1), self.condition(depth - 1, inner)
        folded = {"input": items, "initialValue": 0}
        return rng.choice(
            [
                ({"$toDouble": a}, lambda v: float(f(v))),
                ({"$add": [a, b]}, lambda v: Decimal(f(v)) + Decimal(g(v))),
                ({"$max": [a, b]}, lambda v: max(f(v), g(v))),
                ({"$ifNull": [a, b]}, f),
                ({"$cond": [test, a, b]}, lambda v: f(v) if holds(v) else g(v)),
                (
                    {"$switch": {"branches": [{"case": a, "then": 1}], "default": b}},
                    lambda v: 1 if f(v) else g(v),
                ),
                ({"$let": {"vars": {"x": {"y": a}}, "in": "$$x.y"}}, f),
                ({"$getField": {"field": "y", "input": {"$mergeObjects": [{}, {"y": a}]}}}, f),
                ({"$sum": items}, lambda v: sum(map(Decimal, each(v)))),
                ({"$min": items}, lambda v: min(each(v))),
                ({"$first": items}, lambda v: each(v)[0]),
                ({"$reduce": {**folded, "in": "$$this"}}, lambda v: each(v)[-1]),
                (
                    {"$reduce": {**folded, "in": {"$cond": ["$$value", "$$value", "$$this"]}}},
                    lambda v: next(filter(None, each(v)), 0),
                ),
            ]
        )

    def leaf(self, inner):
        price = self.rng.choice(PRICES)
        leaves = [
            ("$total", lambda v: v["total"]),
            ("$$ROOT.by.a", lambda v: v["by"]["a"]),
            ({"$getField": "total"}, lambda v: v["total"]),
            ({"$literal": price}, lambda v: price),
            *[("$n", lambda v: v["n"]), ({"$literal": 9}, lambda v: 9)] * 3,
        ]
        of_line = [
            ("$$line.price", lambda v: v["line"]["price"]),
            ("$$line.count", lambda v: v["line"]["count"]),
        ]
        return self.rng.choice(of_line if inner and self.rng.random() < 0.7 else leaves)

    def condition(self, depth, inner=False):
        (a, f), (b, g) = self.number(depth - 1, inner), self.number(depth - 1, inner)
        name, compare = self.rng.choice(list(COMPARISONS.items()))
        if self.rng.random() < 0.3:
            b = price = self.rng.choice(PRICES)
            return {name: [a, b]}, lambda v: compare(f(v), price)
        return {name: [a, b]}, lambda v: compare(f(v), g(v))

    def numbers(self, depth):
        """The lists are never empty."""
        (a, f), (test, holds) = self.number(depth - 1, True), self.condition(depth - 1, True)
        key = self.rng.choice(["price", "count"])
        kept = {"$filter": {"input": "$lines", "as": "line", "cond": test}}
        lines, each = self.rng.choice(
            [
                ("$lines", lambda v: v["lines"]),
                (
                    {"$concatArrays": [kept, "$lines"]},
                    lambda v: [x for x in v["lines"] if holds({**v, "line": x})] + v["lines"],
                ),
                (
                    {"$sortArray": {"input": "$lines", "sortBy": {key: 1}}},
                    lambda v: sorted(v["lines"], key=lambda x: x[key]),
                ),
            ]
        )
        mapped = {"$map": {"input": lines, "as": "line", "in": a}}
        values = {"$map": {"input": {"$objectToArray": "$by"}, "in": "$$this.v"}}
        return self.rng.choice(
            [
                *[(mapped, lambda v: [f({**v, "line": x}) for x in each(v)])] * 3,
                (f"$lines.{key}", lambda v: [x[key] for x in v["lines"]]),
                (values, lambda v: list(v["by"].values())),
            ]
        )


def carried(rng, expression):
    """Return stages that compute an expression, and the path at which they leave it."""
    first = [{"$set": {"r": expression}}]
    join = {"from": "c", "localField": "_id", "foreignField": "_id", "as": "j", "pipeline": first}
    passed = {"from": "one", "let": {"x": "$r"}, "pipeline": [{"$set": {"r": "$$x"}}], "as": "j"}
    return rng.choice(
        [
            (first, "r"),
            ([{"$project": {"a": {"b": expression}}}], "a.b"),
            ([{"$replaceWith": {"a": {"b": expression}}}], "a.b"),
            ([{"$group": {"_id": "$_id", "r": {"$push": expression}}}, {"$unwind": "$r"}], "r"),
            ([{"$lookup": join}, {"$unwind": "$j"}], "j.r"),
            ([*first, {"$lookup": passed}, {"$unwind": "$j"}], "j.r"),
            ([{"$facet": {"f": first}}, {"$unwind": "$f"}], "f.r"),
            ([{"$match": {"n": None}}, {"$unionWith": {"coll": "c", "pipeline": first}}], "r"),
        ]
    )


def check(rng, orders, documents):
    make = Expressions(rng)
    if rng.random() < 0.3:
        test, holds = make.condition(rng.randint(1, 3))
        found = orders.find({"$expr": test}, sort="_id").ids
        assert found == [id for id, each in documents.items() if holds(each)], test
        return
    expression, evaluate = make.number(rng.randint(0, 2))
    stages, path = carried(rng, expression)
    values = [Decimal(evaluate(each)) for each in documents.values()]
    last, expected = rng.choice(
        [
            ([], None),
            ([{"$sort": {path: 1}}], sorted(values)),
            ([{"$match": {path: {"$gt": 8}}}], [each for each in values if each > 8]),
            ([{"$match": {path: 20}}], [each for each in values if each == 20]),
        ]
    )
    pipeline = [*stages, *last, {"$project": {"out": f"${path}"}}]
    found = [Decimal(each["out"]) for each in orders.aggregate(pipeline)]
    if not (last and "$sort" in last[0]):
        found, expected = sorted(found), sorted(values if expected is None else expected)
    assert found == expected, pipeline


@pytest.mark.slow
@pytest.mark.parametrize("is_legacy", [False, True])
@pytest.mark.parametrize("seed", range(3), indirect=True)
def test_result_is_right_or_rejected(seed, is_legacy):
    rng, answered = random.Random(seed), 0
    with velocity.open() as db:
        stored = db._create_legacy("c", None) if is_legacy else db.create_collection("c")
        orders = db.collection("c", type=Order)
        db.create_collection("one")["a"] = {}
        for id in "abcdefgh":
            total, a, b, *prices = rng.sample(PRICES, 6)
            lines = list(map(Line, prices, rng.sample(range(25), 3)))
            order = asdict(Order(total, rng.choice([0, 9, 20, 100]), lines, {"a": a, "b": b}))
            stored[id] = json.loads(json.dumps(order, default=str)) if is_legacy else order
        documents = {id: asdict(each) for id, each in orders.items()}
        for _ in range(300):
            try:
                check(rng, orders, documents)
            except QueryError as error:
                assert is_legacy and "migrate_types()" in str(error)
            else:
                answered += 1
    assert answered > 10
