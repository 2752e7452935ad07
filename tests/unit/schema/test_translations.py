"""A plan that is cached by shape gives the result of translating each filter or update anew."""

import dataclasses
import enum
import random
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Any

import pytest

import velocity
from velocity._core.instances import ByShape
from velocity.py.api.typed.filters import stored_filter
from velocity.py.api.typed.updates import stored_update

pydantic = pytest.importorskip("pydantic")

State = enum.Enum("State", {"NEW": "new"})
NOON = datetime(2026, 3, 1, 12)
FIELDS = {"id": str, "text": str, "n": int | None, "price": Decimal, "at": datetime, "day": date}
FIELDS |= {"took": timedelta, "tags": list[str], "state": State, "other": Any}
VALUES = [None, True, 1, 2, 1.5, "A", "new", "1.50", "2026-03-01", Decimal("1.5"), Decimal("NaN")]
VALUES += [NOON, NOON.replace(tzinfo=UTC), NOON.date(), timedelta(1), State.NEW, [], {}]


def with_text(annotation):
    fields = FIELDS | {"text": Annotated[str, annotation]}
    return pydantic.create_model("Model", **{name: (kind, ...) for name, kind in fields.items()})


MODELS = {
    "dataclass": dataclasses.make_dataclass("Model", FIELDS.items()),
    "alias": with_text(pydantic.Field(alias="Text")),
    "constraint": with_text(pydantic.StringConstraints(to_upper=True)),
    "validator": with_text(pydantic.AfterValidator(str.upper)),
    "serializer": with_text(pydantic.PlainSerializer(lambda text: text.upper())),
}


def outcome(function, *arguments):
    try:
        return repr(function(*arguments))
    except velocity.QueryError as error:
        return str(error)


@pytest.mark.parametrize("model", MODELS)
def test_plans_agree_with_the_translation(model):
    rng, names = random.Random(1), [*FIELDS, "Text", "_id", "tags.0"]
    with velocity.open() as db:
        typed = db.create_collection("c", type=MODELS[model], id_field="id")
    cached, scope = typed._translations, typed._scope
    for name in names:
        for value in VALUES:
            one, two = {name: value}, {name: value, rng.choice(names): rng.choice(VALUES)}
            listed = {name: {"$in": [value, rng.choice(VALUES)]}}
            for each in (one, two, listed, {name: {"$gt": value}}, {"$or": [one, listed]}):
                assert outcome(cached.filter, each) == outcome(stored_filter, scope, each)
            for each in (one, {"$set": two}, {"$inc": one}, {"$addToSet": one}):
                assert outcome(cached.update, each, "A", None) == outcome(
                    stored_update, scope, each, "A"
                )


def test_one_result_is_cached_for_each_shape():
    cache = ByShape(repr)
    assert cache.get({"a": [1]}) == cache.get({"a": [2] * 1000}) == "{'a': [1]}"
    for other in ({"a": [True]}, {"a": [1, "b"]}, {"a": {}, "b": 1}, {"a": {"b": 1}}):
        assert cache.get(other) == repr(other)


def test_the_cache_is_bounded():
    cache, cycle = ByShape(repr), {}
    cycle["a"] = cycle
    assert cache.get(cycle) is cache.get(dict.fromkeys(map(str, range(1000)))) is None
    for n in range(1000):
        cache.get({str(n): 1})
    assert len(cache) <= 256
