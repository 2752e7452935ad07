"""The core evaluates $jsonSchema exactly as language/json_schema.py does."""

import math
import random
from datetime import UTC, datetime

import pytest

import velocity
from velocity import QueryError
from velocity._core.engine import tests_any_value as runs_in_core
from velocity._core.filter import Filter
from velocity._core.usage import unchecked
from velocity.py.language.json_schema import compile_schema
from velocity.py.language.schema_tests import PARTS_MAX
from velocity.py.language.schema_tests import tests_of as translated

NAMES = ["a", "b", "0", "é", "$x", "a", "b", "0", "_id", "a.b", ""]
NUMBERS = [0, 1, -0.0, 1.0, 1.5, 2**31 - 1, 2**31, -(2**31), 2**53 + 1, 2.0**53, math.inf, math.nan]
SCALARS = [*NUMBERS, None, True, False, "", "a", "ab", "é\n", b"a"]
TIME = datetime(2020, 1, 1, tzinfo=UTC)
TYPES = ["object", "array", "string", "boolean", "null", "number"]
BSON_TYPES = ["object", "array", "bool", "int", "long", "double", "date", "binData", "decimal"]


def value(rng, depth=2):
    kind = rng.random()
    if depth == 0 or kind < 0.6:
        return rng.choice([*SCALARS, TIME])
    if kind < 0.8:
        return [value(rng, depth - 1) for _ in range(rng.randrange(4))]
    return fields(rng, depth - 1)


def fields(rng, depth=2):
    return {name: value(rng, depth) for name in rng.sample(NAMES, rng.randrange(6))}


def schema(rng, depth, is_document=False):
    def inner():
        return schema(rng, depth - 1)

    def bound(name):
        limit = rng.choice([*NUMBERS, 2**64])
        return {name: limit, f"exclusive{name.title()}": rng.random() < 0.5}

    def branches():
        return [schema(rng, depth - 1, is_document) for _ in range(rng.randint(1, 2))]

    of_fields = [lambda: {"required": sorted(set(rng.sample(NAMES, rng.randint(1, 2))))}]
    of_values = [
        lambda: {"type": rng.sample(TYPES, rng.randint(1, 3))},
        lambda: {"bsonType": rng.sample(BSON_TYPES, rng.randint(1, 3)), "title": "t"},
        lambda: bound("minimum"),
        lambda: bound("maximum"),
        lambda: {"enum": rng.sample([*SCALARS, [], "\ud800"], 3)},
        lambda: {"pattern": rng.choice(["^a", "b$", "é$", "(?<=a)b", ""])},
        lambda: {rng.choice(["minItems", "maxItems"]): rng.choice([0, 1, 2.0, 99])},
        lambda: rng.choice([{"minLength": 2}, {"items": [{"type": "number"}]}]),
    ]
    if depth:
        of_values.append(lambda: {"items": inner()})
        of_fields += [
            *[lambda: {"properties": {name: inner() for name in rng.sample(NAMES, 2)}}] * 4,
            lambda: {rng.choice(["allOf", "anyOf", "anyOf", "oneOf"]): branches()},
            lambda: {"not": branches()[0]},
        ]
    makers = of_fields if is_document and rng.random() < 0.9 else of_values + of_fields[:3]
    return {key: each for make in rng.choices(makers, k=2) for key, each in make().items()}


def matching(collection, filter):
    return {each.id for each in collection.find(filter)}


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.slow)], indirect=True)
def test_schemas_agree_with_python(seed):
    rng, rounds, complete = random.Random(seed), 50 if seed == 1 else 1000, 0
    documents = {f"d{n}": fields(rng) for n in range(120)}  # enough for cached columns
    for each in documents.values():
        each.pop("$x", None)  # only a nested field may have this name
    with velocity.open() as db:
        c = db.create_collection("c")
        unchecked(c.put_many, documents.items())
        for _ in range(rounds):
            spec = schema(rng, rng.randint(1, 3), True)
            check = compile_schema(spec)
            sees_id = "'_id'" in repr(spec)
            valid = {
                id
                for id, each in documents.items()
                if check({**each, "_id": id} if sees_id else each)
            }
            assert matching(c, {"$jsonSchema": spec}) == valid, spec
            assert matching(c, {"$nor": [{"$jsonSchema": spec}]}) == documents.keys() - valid, spec
            assert [c.count({"$jsonSchema": spec}) for _ in range(3)] == [len(valid)] * 3, spec
            complete += translated(spec)[1]
    assert rounds / 10 < complete < rounds


@pytest.fixture
def c():
    with velocity.open() as db:
        made = db.create_collection("c")
        made.put_many({"yes": {"n": 5, "l": [{"n": 1}]}, "no": {"n": 1, "l": [[1], 2]}}.items())
        yield made


def test_common_keywords_need_no_python(c):
    number = {"bsonType": "int", "minimum": 2, "enum": [4, 5]}
    items = {"maxItems": 3, "items": {"type": "object", "required": ["n"]}}
    spec = {"type": "object", "required": ["n"], "properties": {"n": number, "l": items}}
    assert runs_in_core(Filter({"$jsonSchema": spec}))
    assert matching(c, {"$jsonSchema": spec}) == {"yes"}


def test_an_element_that_is_a_list_matches_no_schema(c):
    filter = {"l": {"$elemMatch": {"$or": [{"$jsonSchema": {"not": {"required": ["x"]}}}]}}}
    assert matching(c, filter) == {"yes"}


def test_large_schemas_stay_within_the_limits_of_a_filter(c):
    wide = {f"f{n}": {"maxItems": 16} for n in range(3 * PARTS_MAX)}
    spec = {"properties": {**wide, "n": {"minimum": 2}}}
    assert matching(c, {"$and": [{"$jsonSchema": spec}] * 10}) == {"yes"}


def test_a_partial_index_rejects_a_schema(c):
    with pytest.raises(QueryError, match=r"\$jsonSchema"):
        c.create_index("n", where={"$jsonSchema": {"required": ["n"]}})
