"""The core projects encoded documents exactly as language/projections.py does."""

import random
from datetime import datetime, timedelta, timezone

import pytest

import velocity
from velocity import QueryError
from velocity._core.usage import unchecked
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.language.projections import SELECTED_MAX, projection_of

NAMES = ["a", "b", "c", "0", "é", "_id", "long" * 70]
SCALARS = [
    None,
    1,
    2.5,
    True,
    "x" * 300,
    b"y",
    datetime(2020, 1, 1, tzinfo=timezone(timedelta(0, 60))),
]


def value(rng, depth):
    kind = rng.random()
    if depth == 0 or kind < 0.3:
        return rng.choice(SCALARS)
    if kind < 0.55:
        return [value(rng, depth - 1) for _ in range(rng.randrange(4))]
    return fields(rng, depth - 1)


def fields(rng, depth):
    return {name: value(rng, depth) for name in rng.sample(NAMES, rng.randrange(5))}


def projection(rng):
    paths = [
        ".".join(rng.choices([*NAMES, "unknown"], k=rng.choice([1, 1, 2, 3])))
        for _ in range(rng.randrange(1, 4))
    ]
    flag = rng.choice([0, 1, True, False, 7])
    number = rng.choice([-(2**70), -9, -2, -1, 0, 1, 2, 9, 2**32, 2**70])
    sliced = {paths[0]: {"$slice": rng.choice([number, [number, rng.choice([0, 1, 2, 2**70])]])}}
    if paths[0].startswith("_id"):  # Python slices those
        sliced = {"a": {"$slice": 1}}
    return rng.choice(
        [
            sliced,
            {**dict.fromkeys(paths[1:], flag), **sliced},
            {**sliced, "_id": rng.randrange(2)},
            paths,
            tuple(paths[1:]),
            set(paths),
            [f"-{path}" for path in paths],
            dict.fromkeys(paths, flag),
            {**dict.fromkeys(paths[1:], flag), "_id": rng.randrange(2)},
        ]
    )


@pytest.fixture
def in_core(monkeypatch):
    """Fails a test that projects in Python."""
    monkeypatch.setattr(EmbeddedCollection, "_project", None)
    monkeypatch.setattr(EmbeddedCollection, "_with_fields", None)


def described(document, fields):
    return document.id, document.version, document._times, repr(fields)


@pytest.mark.parametrize("seed", range(3), indirect=True)
def test_projections_agree_with_python(seed, in_core):
    rng = random.Random(seed)
    with velocity.open() as db:
        c = db.create_collection("c")
        unchecked(
            c.put_many, ((f"d{n}", {**fields(rng, 3), "n": n % 2}) for n in range(16)), ttl=3600
        )
        c.create_index("n")
        for _ in range(180):
            spec = projection(rng)
            filter = rng.choice([{"n": 1}, {"_id": "d3"}, {"_id": {"$gt": "d3"}}, None])
            try:
                project = projection_of(spec, {})
            except QueryError as error:
                with pytest.raises(QueryError) as raised:
                    c.find(filter, fields=spec)
                assert str(raised.value) == str(error)
                continue
            expected = [described(each, project(each)) for each in c.find(filter)]
            assert [described(d, d.to_dict()) for d in c.find(filter, fields=spec)] == expected
            first = c.find_one(filter, fields=spec)
            assert described(first, first.to_dict()) in expected


def test_counts_of_several_bytes(in_core):
    wide = {f"f{n}": n for n in range(300)}
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put("a", {**wide, "items": [{"x": n, "y": n} for n in range(20_000)]})
        expected = {**wide, "items": [{"x": n} for n in range(20_000)]}
        assert c.find_one(fields=["-items.y"]) == expected
        sliced = c.find_one(fields={"items": {"$slice": [-19_000, 200]}, "f0": 1})
        assert sliced == {"f0": 0, "items": [{"x": n, "y": n} for n in range(1000, 1200)]}


def test_a_cached_projection_finds_names_that_were_added_later(in_core):
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put("a", {"x": 1})
        assert c.find_one(fields=["later.inner"]) == {}
        c.put("a", {"x": 1, "later": {"inner": 2, "other": 3}})
        assert c.find_one(fields=["later.inner"]) == {"later": {"inner": 2}}


def test_other_projections_use_the_cached_plan(monkeypatch):
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put("a", {"n": 1, "items": [1, 2, 3]})
        c.create_index("n")
        c.find({"n": 1})
        monkeypatch.setattr(EmbeddedCollection, "_query", None)
        many = ["n", *(f"f{n}" for n in range(SELECTED_MAX))]
        assert c.find({"n": 1}, fields=many).documents == [{"n": 1}]
        assert c.find({"n": 1}, fields={"items": {"$slice": 1.0}})[0]["items"] == [1]
        assert c.find({"n": 1}, fields=[]).documents == [{}]
        assert c.find({"n": 1}, fields={}).documents == [c["a"]]
        with pytest.raises(QueryError, match="fields must be a list"):
            c.find({"_id": "missing"}, fields="n")
