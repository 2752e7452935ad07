"""Every expression operator behaves as MongoDB documents it, in a pipeline and in $expr."""

import math

import pytest

import velocity
from support.models import language_expressions as cases
from velocity.py.language.expressions.registry import all_operators

CASES = [(name, *case) for name, given in cases.EXPRESSIONS.items() for case in given]


@pytest.fixture(scope="module")
def some():
    with velocity.open() as db:
        made = db.create_collection("some")
        made.put("x", cases.DOCUMENT)
        yield made


def same(a, b):
    if isinstance(a, float) and isinstance(b, float):
        return math.isclose(a, b, rel_tol=1e-12, abs_tol=1e-12) or (a != a and b != b)
    return type(a) is type(b) and a == b


@pytest.mark.parametrize(
    "name, argument, wanted", CASES, ids=[f"{c[0]} {c[1]!r:.40}" for c in CASES]
)
def test_values(name, argument, wanted, some):
    expression = {name: argument}
    if wanted is cases.REFUSED:
        with pytest.raises(velocity.QueryError, match=rf"\{name}"):
            some.aggregate([{"$project": {"_id": 0, "is": expression}}])
        return
    [found] = some.aggregate([{"$project": {"_id": 0, "is": expression}}])
    if wanted is cases.GONE:
        assert found == {}
        return
    assert same(found["is"], wanted), found["is"]
    if wanted == wanted:
        kept = {"$eq": [expression, {"$literal": found["is"]}]}
        assert [each.id for each in some.find({"$expr": kept})] == ["x"]
        assert some.count({"$expr": {"$ne": kept["$eq"]}}) == 0


def test_every_operator_has_a_case():
    assert set(all_operators()) == set(cases.EXPRESSIONS) | cases.RANDOM
    assert all(len(given) for given in cases.EXPRESSIONS.values())


def test_error_identifies_a_missing_value(some):
    with pytest.raises(
        velocity.QueryError, match=r"\$in: the second argument must be a list, got a missing value"
    ):
        some.aggregate([{"$project": {"is": {"$in": [1, "$absent"]}}}])
