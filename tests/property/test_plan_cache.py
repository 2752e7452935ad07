"""A plan cached by query shape returns the same results as a fresh plan, for any values."""

from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import velocity
from support.models.filter_oracle import matches

VALUES = [0, 1, 2, 3, None, 2.5, "a", "b", True, float("nan")]

INDEXES = [("a", None), ("b", None), ("o.x", None), ("a b", None), ("-c", None), ("a", {"c": 1}),
           ("b", {"b": {"$gt": 0}}), ("c", {"c": {"$type": "string"}}), ("a", {"b": {"$exists": True}})]  # fmt: skip


def condition(chance, depth=0):
    """Return a filter of a typical shape; the same random numbers give the same shape."""
    kinds = ["equal", "range", "ne", "in", "nin", "exists", "object", "not", "all"]
    if depth < 2:
        kinds += ["or", "and", "nor", "or"]
    kind, path = chance.choice(kinds), chance.choice(["a", "b", "c", "o.x"])
    value = lambda: chance.choice(VALUES[:3] + VALUES)  # noqa: E731
    return {
        "equal": lambda: {path: value()},
        "range": lambda: {path: {"$gte": value(), "$lt": value()}},
        "ne": lambda: {path: {"$ne": value()}},
        "in": lambda: {path: {"$in": [value(), value()]}},
        "nin": lambda: {path: {"$nin": [value(), value()]}},
        "exists": lambda: {path: {"$exists": chance.random() < 0.5}},
        "object": lambda: {"o": {"x": value()}},
        "not": lambda: {path: {"$not": {"$gt": value()}}},
        "all": lambda: {path: {"$all": [value()]}},
        "or": lambda: {"$or": [filter_of(chance, depth + 1) for _ in range(2)]},
        "and": lambda: {"$and": [filter_of(chance, depth + 1) for _ in range(2)]},
        "nor": lambda: {"$nor": [filter_of(chance, depth + 1)]},
    }[kind]()


def filter_of(chance, depth=0):
    found = {}
    for _ in range(chance.choice([1, 1, 2, 3])):
        found |= condition(chance, depth)
    return found


def with_other_values(filter, chance):
    """Return a filter of the same shape with other values."""
    if isinstance(filter, dict):
        return {
            name: chance.random() < 0.5 if name == "$exists" else with_other_values(each, chance)
            for name, each in filter.items()
        }
    if isinstance(filter, list):
        return [with_other_values(each, chance) for each in filter]
    return chance.choice(VALUES)


@pytest.mark.slow
@pytest.mark.parametrize("count", [60, 2500])
@settings(max_examples=25)
@given(seed=st.integers(0, 2**32))
def test_cached_plans_agree_with_the_oracle(count, seed):
    chance = Random(seed)
    with velocity.open() as db:
        c = db.create_collection("c")
        for fields, where in chance.sample(INDEXES, 3):
            c.create_index(fields.split(), where=where, name=f"{fields} {where}")
        bodies = []
        for _ in range(40):
            body = {name: chance.choice(VALUES) for name in "abc" if chance.random() < 0.8}
            if chance.random() < 0.1:
                body["b"] = [chance.choice(VALUES[:4]) for _ in range(chance.randrange(3))]
            bodies.append(body | {"o": {"x": chance.choice(VALUES)}})
        c.put_many((f"d{n}", bodies[n % len(bodies)]) for n in range(count))
        for _ in range(6):
            filter = filter_of(chance)
            for _ in range(4):
                fit = [matches(body, filter) for body in bodies]
                right = sum(fit[n % len(bodies)] for n in range(count))
                assert c.count(filter) == right, filter
                found = c.find(filter)
                assert len({doc.id for doc in found}) == len(found) == right, filter
                sort = chance.choice(["a", ["-b", "a"], "-c"])
                assert len(c.find(filter, sort=sort)) == right, filter
                first = c.find_one(filter, sort=sort)
                assert (first is not None) == (right > 0)
                assert len(c.find(filter, sort=sort, limit=7, offset=3)) == min(
                    7, max(right - 3, 0)
                ), filter
                filter = with_other_values(filter, chance)


def test_nested_object_and_two_fields_have_different_shapes():
    """{"a": 5, "x": 1} and {"a": {"x": 1}} have the same names and values in the same order."""
    with velocity.open() as db:
        c = db.create_collection("c")
        c.create_index(["a", "x"])
        c.put_many((f"d{n}", {"a": n, "x": 1}) for n in range(3000))
        c.put("object", {"a": {"x": 1}})
        for _ in range(3):
            assert c.find_one({"a": 5, "x": 1}).id == "d5"
        assert c.find_one({"a": {"x": 1}}).id == "object"
