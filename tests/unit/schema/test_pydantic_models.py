"""A pydantic model that survives its own JSON mode survives a typed collection."""

import collections
import dataclasses
import enum
import ipaddress
import math
import pathlib
import random
import re
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from typing import Annotated, Any, Literal
from uuid import UUID

import pytest

import velocity

pydantic = pytest.importorskip("pydantic")
BaseModel, Field = pydantic.BaseModel, pydantic.Field

AT = datetime(2024, 2, 29, 12, 0, 0, 5, timezone(timedelta(hours=2)))
Color = enum.Enum("Color", {"RED": "red", "BLUE": 2})


class Money:
    """A class that only its serializer and validator can convert."""

    def __init__(self, cents):
        self.cents = cents

    def __eq__(self, other):
        return isinstance(other, Money) and self.cents == other.cents


def in_json(serializer):
    return pydantic.PlainSerializer(serializer, when_used="json")


AsCents = Annotated[
    Money,
    pydantic.PlainValidator(lambda v: v if isinstance(v, Money) else Money(v)),
    in_json(lambda money: money.cents),
]
KEYS = [
    (str, "é.$"),
    (int, -7),
    (bool, True),
    (UUID, UUID(int=5)),
    (date, date(2024, 2, 29)),
    (Decimal, Decimal("1.10")),
    (pathlib.Path, pathlib.Path("a/b")),
    (timedelta, timedelta(days=-1, microseconds=3)),
    (ipaddress.IPv6Address, ipaddress.IPv6Address("2001:db8::1")),
    (datetime, AT),
]
HASHABLE = [
    *KEYS,
    (float, 1.5),
    (float, math.inf),
    (bytes, b"ab"),
    (datetime, datetime(2024, 1, 1)),
    (time, time(7, 30, tzinfo=UTC)),
    (Color, Color.BLUE),
    (Literal["a", 1], 1),
    (Fraction, Fraction(1, 3)),
    (complex, 1 + 2j),
    (re.Pattern, re.compile("a+")),
    (ipaddress.IPv4Network, ipaddress.IPv4Network("192.0.2.0/24")),
    (pydantic.HttpUrl, pydantic.HttpUrl("https://example.com/")),
    (float | Decimal, Decimal("0.1")),
    (int | timedelta, timedelta(seconds=3)),
    (str | UUID, UUID(int=5)),
    (datetime | date, date(2024, 1, 1)),
]
LEAVES = [
    *HASHABLE,
    (AsCents, Money(5)),
    (pydantic.Json[list[int]], "[1, 2]"),
    (pydantic.Base64Bytes, b"/w=="),
    (Any, {"a": [1, None]}),
]
CONFIGS = [
    {"strict": True},
    {"extra": "forbid"},
    {"extra": "allow"},
    {"frozen": True},
    {"alias_generator": str.upper},
    {"alias_generator": str.upper, "serialize_by_alias": True},
    {"ser_json_timedelta": "float"},
]
BASE64 = {"ser_json_bytes": "base64", "val_json_bytes": "base64"}


def random_field(rng, depth, shared):
    """Return a type and a valid input for it."""
    shape = rng.randrange(12 if depth else 1)
    if shape < 4:
        return rng.choice(LEAVES)
    if shape == 4:
        (kind, value), make = rng.choice(HASHABLE), rng.choice([set, frozenset])
        return make[kind], make([value])
    if shape == 5:
        instance = random_instance(rng, depth - 1, shared)
        return type(instance), instance
    kind, value = random_field(rng, depth - 1, shared)
    key_kind, key = rng.choice(KEYS)
    if shape == 6:
        return pydantic.RootModel[kind], pydantic.RootModel[kind](value)
    return [
        (list[kind], [value, value]),
        (collections.deque[kind], collections.deque([value])),
        (tuple[key_kind, kind], (key, value)),
        (dict[key_kind, kind], {key: value}),
        (kind | None, rng.choice([value, None])),
    ][shape - 7]


def random_instance(rng, depth, shared):
    """`shared` is part of the configuration of all its models."""
    fields = {f"f{n}": random_field(rng, depth, shared) for n in range(rng.randint(1, 3))}
    config = {name: each for part in rng.sample(CONFIGS, 2) for name, each in part.items()}
    namespace = {
        "__annotations__": {name: kind for name, (kind, _) in fields.items()},
        "model_config": config | shared,
    }
    if rng.random() < 0.3:
        namespace["wait"] = pydantic.computed_field(
            property(lambda _: timedelta(1)), return_type=timedelta
        )
    model = type("Model", (BaseModel,), namespace)
    return model.model_validate({name: value for name, (_, value) in fields.items()}, by_name=True)


def survives_json(instance):
    try:
        text = instance.model_dump_json(round_trip=True, by_alias=True, warnings="error")
        return type(instance).model_validate_json(text) == instance
    except ValueError:
        return False


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("c")
        yield db


def round_trip(db, instance):
    """Return the stored fields."""
    handle = db.collection("c", type=type(instance))
    handle["a"] = instance
    assert handle["a"] == instance
    return db["c"]["a"].fields


@pytest.mark.parametrize("seed", range(4))
def test_generated_models(db, seed):
    rng, shared = random.Random(seed), BASE64 if seed == 3 else {}
    instances = list(filter(survives_json, (random_instance(rng, 2, shared) for _ in range(60))))
    assert len(instances) > 30
    for instance in instances:
        stored = round_trip(db, instance)
        handle = db.collection("c", type=type(instance))
        for name in type(instance).model_fields:  # an update stores the same
            key = name if name in stored else name.upper()
            handle.update("a", {key: getattr(instance, name)})
        assert handle["a"] == instance


def test_values_keep_their_stored_form(db):
    values = {
        "at": AT,
        "data": b"\xff",
        "key": UUID(int=5),
        "day": date(2024, 2, 29),
        "hour": time(7, tzinfo=UTC),
        "price": Decimal("1.10"),
        "color": Color.RED,
        "path": pathlib.PurePosixPath("a"),
    }
    model = pydantic.create_model("M", **{name: (type(v), ...) for name, v in values.items()})
    assert round_trip(db, model(**values)) == values | {
        "key": str(UUID(int=5)),
        "hour": "07:00:00+00:00",
        "color": "red",
        "path": "a",
    }


def test_nested_models_with_different_encodings_of_bytes(db):
    inner = pydantic.create_model(
        "Inner", __config__={"strict": True}, data=(bytes, ...), key=(UUID, ...)
    )
    outer = pydantic.create_model("Outer", __config__=BASE64, inner=(inner, ...))
    stored = round_trip(db, outer(inner=inner(data=b"ab", key=UUID(int=5))))
    assert stored["inner"]["data"] == b"ab"


def test_validator_that_requires_the_json_form(db):
    class Model(BaseModel):
        day: Annotated[
            date,
            pydantic.BeforeValidator(date.fromordinal),
            in_json(date.toordinal),
        ]
        at: datetime

    assert round_trip(db, Model(day=5, at=AT)) == {"day": 5, "at": AT}


def test_aliases(db):
    class Swapped(BaseModel):
        a: int = Field(alias="b")
        b: int = Field(alias="a")

    class Initialized(BaseModel):
        name: str = Field(alias="fullName")

        def __init__(self, **data):
            super().__init__(**data)

    assert round_trip(db, Swapped(a=1, b=2)) == {"a": 2, "b": 1}
    round_trip(db, Initialized(fullName="Ada"))


@pytest.mark.parametrize(
    ("kind", "value", "stored"),
    [
        (list[int], [1], {"root": [1]}),
        (dict[str, int], {"a": 1}, {"a": 1}),
        (Any, {"root": 1}, {"root": {"root": 1}}),
    ],
)
def test_root_models(db, kind, value, stored):
    assert round_trip(db, pydantic.RootModel[kind](value)) == stored


def test_models_and_dataclasses_nest(db):
    @pydantic.dataclasses.dataclass
    class Link:
        url: pydantic.HttpUrl

    class Wait(BaseModel):
        span: timedelta

    @dataclasses.dataclass
    class Outer:
        links: list[Link]
        wait: Wait

    assert round_trip(db, Outer([Link("https://example.com/")], Wait(span=timedelta(1)))) == {
        "links": [{"url": "https://example.com/"}],
        "wait": {"span": 86400},
    }


def test_schema_of_a_model_with_json_types(db):
    class Page(BaseModel):
        url: pydantic.HttpUrl
        path: pathlib.Path | None = None
        wait: timedelta = timedelta(1)

    pages = db.create_collection("pages", velocity.Schema.from_model(Page), type=Page)
    pages.untyped["a"] = {"url": "https://example.com/"}
    pages["b"] = pages["a"]
    assert pages.untyped["a"]["wait"] == pages.untyped["b"]["wait"] == 86400
    with pytest.raises(velocity.SchemaError):
        pages.update("a", {"url": 5})


def test_secret_is_never_stored_as_its_mask(db):
    secret = pydantic.SecretStr("hunter2")
    for kind, value in (
        (pydantic.SecretStr, secret),
        (pydantic.SecretBytes, b"hunter2"),
        (pydantic.Secret[int], 5),
        (set[pydantic.SecretStr], {secret}),
        (dict[pydantic.SecretStr, int], {secret: 1}),
        (Any, [secret]),
    ):
        model = pydantic.create_model("Login", password=(kind, ...))
        logins, login = db.collection("c", type=model), model(password=value)
        with pytest.raises(velocity.SchemaError, match="would be stored as its mask"):
            logins["a"] = login
        with pytest.raises(velocity.SchemaError, match="would be stored as its mask"):
            logins.update("a", {"password": login.password}, upsert=True)
    assert not db["c"]
    revealed = Annotated[pydantic.SecretStr, in_json(lambda each: each.get_secret_value())]
    model = pydantic.create_model("Login", password=(revealed, ...))
    assert round_trip(db, model(password=secret)) == {"password": "hunter2"}
