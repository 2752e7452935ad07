"""Errors in filters and strict schemas give their location and suggest the nearest name."""

import pytest

import velocity
from velocity import QueryError, Schema, SchemaError
from velocity._core.filter import Filter
from velocity._core.filter_arguments import FIELD_OPERATORS

LISTED = f": expected one of {', '.join(FIELD_OPERATORS)}"
FILTERS = [
    ({"age": {"$gtt": 1}}, "unknown query operator '$gtt' on field 'age'. Did you mean '$gt'?"),
    ({"age": {"$paint": 1}}, f"unknown query operator '$paint' on field 'age'{LISTED}"),
    ({"$orr": []}, "unknown top-level query operator '$orr'. Did you mean '$or'?"),
    ({"$gt": 1}, "$gt must be applied to a field, as in {'field': {'$gt': ...}}"),
    ({"age": {"$or": []}}, "$or is a top-level operator and cannot be used on field 'age'"),
    ({"age": {"$in": 5}}, "$in on field 'age' requires a list, got int"),
    ({"a": {"$type": "strng"}}, "$type on field 'a': unknown type 'strng'. Did you mean 'string'?"),
    ({"$or": [{}, {"n": {"$in": 5}}]}, "$or[1]: $in on field 'n' requires a list, got int"),
    ({"n": {"$not": {"$in": 5}}}, "$not: $in on field 'n' requires a list, got int"),
    (
        {"$and": [{"parts": {"$elemMatch": {"k": {"$all": 5}}}}]},
        "$and[0].parts.$elemMatch: $all on field 'k' requires a list, got int",
    ),
    (
        {"parts": {"$elemMatch": {"k": 1}, "$paint": 1}},
        f"unknown query operator '$paint' on field 'parts'{LISTED}",
    ),
]


@pytest.mark.parametrize(("filter", "message"), FILTERS)
def test_an_invalid_filter_raises_a_plain_query_error(filter, message):
    with pytest.raises(QueryError) as caught:
        Filter(filter)
    assert (type(caught.value), str(caught.value)) == (QueryError, message)


def test_a_condition_on_a_bare_value_names_no_field():
    with pytest.raises(QueryError) as caught:
        Filter.of_value({"$gtt": 1})
    assert type(caught.value) is QueryError
    assert str(caught.value) == "unknown query operator '$gtt'. Did you mean '$gt'?"


@pytest.mark.parametrize("more_fields", [0, 900])
@pytest.mark.parametrize(
    ("fields", "ending"),
    [
        ({"emial": "a"}, "is not declared in the strict schema. Did you mean 'email'?"),
        ({"zip": "a"}, "field 'zip' (str) is not declared in the strict schema"),
        ({"x" * 2000: "a"}, "is not declared in the strict schema"),
        ({"email": 1}, "field 'email' must be STRING, got int"),
    ],
)
def test_a_strict_schema_suggests_a_declared_field(fields, ending, more_fields):
    schema = Schema("users", strict=True).add_field("email", "string")
    for number in range(more_fields):
        schema.add_field(f"column_{number}", "int")
    with velocity.open() as db, pytest.raises(SchemaError) as caught:
        db.create_collection("users", schema).put("ada", fields)
    assert str(caught.value).endswith(ending)
