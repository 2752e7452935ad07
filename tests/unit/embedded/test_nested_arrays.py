"""Nested columns from the core equal those that pyarrow converts from Python objects."""

import random
from datetime import datetime, timedelta, timezone

import pytest

import velocity
from velocity._core.engine import nested_column
from velocity.py.api.dataframes.columns import array_of

pyarrow = pytest.importorskip("pyarrow")

ZONES = [timezone(timedelta(seconds=east)) for east in (0, 0, 7200, -1800)]
NAMES = ["b", "a", "é", "", "a.b", "x\0y", "long" * 70]
SCALARS = [
    [True, False],
    [0, -17, 2**40, 2**63 - 1, -(2**63)],
    [1, 2**53, -(2**53), 0.5, -0.0, float("inf")],
    [1.5, 3, 2**53 + 1],
    ["", "a", "é\0", "x" * 300],
    [b"", b"\xff", b"y" * 300],
    [datetime(year, 2, 3, 4, 5, 6, 7, zone) for year in (1, 1969, 9999) for zone in ZONES],
    [None],
]


def random_shape(chance, depth=0):
    """Return a function that makes values of one type, with nulls and missing fields."""
    draw = chance.random() * (0.6 if depth == 0 else 1)
    if draw >= 0.6 or depth == 3:
        values = chance.choice(SCALARS)
        return lambda: chance.choice(values)
    if draw < 0.3:
        item = with_exceptions(chance, random_shape(chance, depth + 1))
        return lambda: [item() for _ in range(chance.randrange(4))]
    fields = {
        name: with_exceptions(chance, random_shape(chance, depth + 1))
        for name in chance.sample(NAMES, chance.randrange(4))
    }
    return lambda: {
        name: fields[name]() for name in chance.sample(list(fields), chance.randint(0, len(fields)))
    }


def with_exceptions(chance, make):
    def value():
        draw = chance.random()
        if draw < 0.01:
            return chance.choice([[], {}, *map(chance.choice, SCALARS)])
        return None if draw < 0.2 else make()

    return value


def compare(db, values):
    """Check one column against the conversion of its objects. Return whether it was native."""
    rows = db.create_collection(f"rows{len(db.list_collections())}")
    rows.put_many((str(at), {"x": value}) for at, value in enumerate(values))
    rows.put("missing", {})
    [data] = rows._columns(["x"])
    if not any(isinstance(value, (list, dict)) for value in values):
        return False
    try:
        expected = array_of(pyarrow, "x", data.objects())
    except velocity.QueryError as error:
        with pytest.raises(velocity.QueryError) as raised:
            rows.to_arrow(["x"])
        assert str(raised.value) == str(error)
        return False
    [found] = rows.to_arrow(["x"])["x"].chunks
    found.validate(full=True)
    assert str(found.type) == str(expected.type)
    assert found.equals(expected)
    return nested_column(data) is not None


@pytest.mark.parametrize("rounds", [100, pytest.param(1500, marks=pytest.mark.slow)])
def test_generated_columns_have_the_same_type_and_values(rounds):
    chance, native = random.Random(rounds), 0
    for _ in range(rounds // 100):
        with velocity.open() as db:
            for _ in range(100):
                make = with_exceptions(chance, random_shape(chance))
                native += compare(db, [make() for _ in range(chance.randint(1, 20))])
    assert native > rounds * 0.7


def nest(depth):
    return [nest(depth - 1)] if depth else 1


@pytest.mark.parametrize(
    ("values", "native"),
    [
        ([[], []], True),
        ([{}, None], True),
        ([[1], [2.5], [3]], True),
        ([[{"a": [None]}], [{"b": {}}, None]], True),
        ([nest(60)], True),
        ([[1], ["a"]], False),
        ([[True], [1]], False),
        ([[1], {"a": 1}], False),
        ([[2**53 + 1, 0.5]], False),
        ([[datetime(2026, 1, 1, tzinfo=timezone(timedelta(seconds=1)))]], False),
        ([{f"k{n}": n for n in range(1025)}], False),
    ],
    ids=[
        *("empty lists", "empty objects", "numbers", "only nulls", "deep", "int and string"),
        *("bool and int", "list and object", "inexact", "odd zone", "wide"),
    ],
)
def test_edge_cases(values, native):
    with velocity.open() as db:
        assert compare(db, values) == native
