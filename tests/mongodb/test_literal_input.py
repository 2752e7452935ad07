"""Users' values and names never become operators, variables or metadata in MongoDB."""

import re

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from velocity import QueryError
from velocity._core.usage import unchecked
from velocity.py.values.ordering import order_key

VALUES = [
    "$secret", "$$ROOT", "$$REMOVE", "$_v", "$", "a\0b", ".*", "(*ACCEPT)", r"\Q", "~24", "plain",
    {"$gt": ""}, {"$ne": None}, {"$regex": ".*"}, {"$where": "true"}, {"$literal": 1},
    {"$ref": "a", "$id": 1}, {"$date": 0}, {"a.b": 1}, {"_id": 1}, {"": 1}, [{"$gt": ""}],
    {"$elemMatch": {"$exists": True}}, ["$secret"],
]  # fmt: skip
NAMES = [
    "$gt", "$where", "$$ROOT", "$natural", "$", "a$", "a.b", "a\0b", "\0", "_id", "_v", "_v.v",
    "_v.e", "~", "~5f76", "~24", "", "$[]", "$**", "count", "value0", "z",
]  # fmt: skip


def documents() -> dict:
    found = {f"value {at}": {"v": each, "secret": at} for at, each in enumerate(VALUES)}
    for at, name in enumerate(NAMES):
        for n in (1, 2):  # each name has values of its own
            own = {name: 10 * at + n}
            top = {} if name.startswith("$") else own  # not allowed at the top level
            found[f"name {at} {n}"] = {**top, "in": own, "list": [own]}
    return found | {"nested": {"a": {"b": -1}, "_v": {"v": -2, "e": -3}}}


@pytest.fixture(scope="module")
def both():
    """The same documents in MongoDB and in the embedded engine."""
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:
        with velocity.open() as embedded:
            pair = db.create_collection("things"), embedded.create_collection("things")
            for each in pair:
                unchecked(each.put_many, documents().items())  # some have another `_id` field
                each.create_index("v")
            yield pair


def agreed(both, call):
    """Return the result of a call, or its QueryError, which both engines must agree on."""

    def outcome(collection):
        try:
            return call(collection)
        except QueryError as error:
            return str(error)

    theirs, ours = map(outcome, both)
    assert theirs == ours
    return ours


def matches(both, filter):
    return agreed(both, lambda things: sorted(each.id for each in things.find(filter)))


def rows(both, *pipeline):
    return agreed(both, lambda things: sorted(things.aggregate(pipeline), key=order_key))


@pytest.mark.parametrize("value", VALUES, ids=repr)
def test_a_value_matches_only_itself(both, value):
    holders = [f"value {at}" for at, each in enumerate(VALUES) if each in (value, [value])]
    assert matches(both, {"v": {"$eq": value}}) == sorted(holders)
    assert matches(both, {"$expr": {"$eq": ["$v", {"$literal": value}]}}) == holders[:1]
    for operand in (value, [value]):
        for operator in ("$ne", "$gte", "$in", "$nin", "$all"):
            matches(both, {"v": {operator: operand}})
    matches(both, {"v": {"$not": {"$eq": value}}})
    matches(both, {"v": {"$elemMatch": {"$eq": value}}})
    matches(both, {"_id": {"$eq": value}})
    rows(both, {"$match": {"v": {"$eq": value}}}, {"$group": {"_id": "$v", "max": {"$max": "$v"}}})
    rows(both, {"$group": {"_id": {"$literal": value}, "n": {"$sum": 1}}})


@pytest.mark.parametrize("text", [each for each in VALUES if isinstance(each, str)], ids=repr)
def test_an_escaped_pattern_matches_only_its_text(both, text):
    exactly = matches(both, {"v": text})
    for flags in (0, re.I):
        pattern = re.compile(f"^{re.escape(text)}$", flags)
        assert matches(both, {"v": pattern}) == matches(both, {"v": {"$in": [pattern]}}) == exactly
    matches(both, {"v": {"$regex": text}})


def test_values_are_grouped_and_joined_as_data(both):
    assert len(rows(both, {"$group": {"_id": "$v"}})) == len(VALUES) + 1
    assert {"$gt": ""} in agreed(both, lambda things: things.distinct("v"))
    for kind in ("string", "object"):
        lookup = {"from": "things", "localField": "v", "foreignField": "v", "as": "same"}
        stages = {"$match": {"v": {"$type": kind}}}, {"$lookup": lookup}
        sizes = rows(both, *stages, {"$project": {"n": {"$size": "$same"}}})
        assert {each["n"] for each in sizes} == {1, 2}


@pytest.mark.parametrize("name", NAMES, ids=repr)
def test_a_name_is_only_a_name(both, name):
    value = 10 * NAMES.index(name) + 1
    holder = [f"name {NAMES.index(name)} 1"]
    assert matches(both, {"in": {"$eq": {name: value}}}) == holder
    found = matches(both, {f"in.{name}": value})
    assert found == holder or not name or "." in name
    matches(both, {"list": {"$elemMatch": {name: value}}})
    for path in (name, f"in.{name}", f"list.{name}"):
        check_path(both, path)


def check_path(both, path) -> None:
    matches(both, {path: {"$exists": True}})
    agreed(both, lambda c: [each.id for each in c.find(sort=[(path, -1), ("_id", 1)], limit=3)])
    agreed(both, lambda c: {each.id: each.to_dict() for each in c.find(fields=[path])})
    agreed(both, lambda c: c.distinct(path))
    rows(both, {"$group": {"_id": f"${path}", "sum": {"$sum": f"${path}"}}})
    rows(both, {"$group": {"_id": {path: "$secret"}, path: {"$max": "$secret"}}})


EXTREME_FILTERS = {
    "large integer": {"v": {"$gt": 2**70}},
    "large integer in a list": {"v": {"$in": [2**64, "plain"]}},
    "large divisor": {"secret": {"$mod": [-(2**63), 0]}},
    "surrogate": {"v": "\ud800"},
    "surrogate in a name": {"\ud800": None},
    "surrogate in a pattern": {"v": {"$regex": "^\ud800"}},
    "long path": {".".join("a" * 90): None},
    "longer path": {".".join("a" * 300): None},
    "long name": {"a" * 100_000: None},
    "long pattern": {"v": {"$regex": "^plain|" + "a" * 40_000}},
    "long string": {"v": {"$ne": "a" * (17 << 20)}},
    "many values": {"secret": {"$in": list(range(5, 50_000))}},
    "many branches": {"$or": [{"secret": n} for n in range(5, 1000)]},
}


@pytest.mark.parametrize("name", EXTREME_FILTERS)
def test_filters_beyond_the_limits_of_mongodb(both, name):
    matches(both, EXTREME_FILTERS[name])


@pytest.mark.parametrize("parts", [90, 300])
def test_distinct_on_a_long_path(both, parts):
    agreed(both, lambda c: c.distinct(".".join("a" * parts)))


@pytest.mark.parametrize("depth", [19, 21, 45, 95])
def test_deep_nesting(both, depth):
    filter, condition, value = {"v": "plain"}, {"$eq": "plain"}, 1
    for _ in range(depth):
        filter, condition, value = {"$nor": [filter]}, {"$not": condition}, {"a": value}
    for each in (filter, {"v": condition}, {"v": {"$ne": value}}):
        matches(both, each)


@pytest.mark.parametrize("length", [15, 90])
def test_long_paths_and_sorts(both, length):
    check_path(both, ".".join("a" * length))
    sort = [*(f"absent{n}" for n in range(length)), "-secret", "_id"]
    agreed(both, lambda things: [each.id for each in things.find(sort=sort, limit=3)])
