"""Query bounds around and beyond the longest key, in trees that are not in memory."""

import operator

import pytest

VALUES = sorted(letter * size for letter in "amz" for size in (1, 300, 900, 1000))
SIZES = [*range(1090, 1125), 5000, 100_000]
OPERATORS = {"$eq": operator.eq, "$lt": operator.lt, "$gte": operator.ge}


@pytest.mark.needs("internals")
@pytest.mark.unsampled
@pytest.mark.parametrize("field", ["v", "_id"])
@pytest.mark.parametrize("reverse", [False, True])
def test_a_long_bound_finds_the_same_documents_when_cold(persistent, field, reverse):
    db = persistent.open()
    values = db.create_collection("values")
    values.create_index("v")
    values.put_many((value, {"v": value}) for value in VALUES)
    db = persistent.reopen()
    values, engine = db["values"], db._backend.engine
    for bound in ("m" * size for size in SIZES):
        for name, matches in OPERATORS.items():
            expected = sorted((each for each in VALUES if matches(each, bound)), reverse=reverse)
            found = values.find({field: {name: bound}}, sort="-" * reverse + field, limit=100)
            assert [each.id for each in found] == expected
            engine.evict_all()
        assert len(list(values.scan(end=bound, reverse=reverse))) == 8
        engine.evict_all()
        assert len(list(values.scan(start=bound, reverse=reverse))) == 4
        engine.evict_all()
