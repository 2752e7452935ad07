"""Random calls against a model, while a memory-first database loads and outgrows its container."""

import random
from dataclasses import dataclass

import pytest

import velocity
from support.container.imitated import using
from support.threads import run_threads

pytestmark = pytest.mark.slow

STARTS, CALLS = 12, 3
LIMITS = 64, 96, 128, 512  # MiB; the data fits in the last
SHAPES = (40_000, 0), (3_000, 2_000), (10, 0)  # documents, and the characters of their text


@dataclass
class Model:
    """One collection, and the value of `n` in each of its documents."""

    name: str
    values: dict[str, int]
    chance: random.Random

    def some_ids(self):
        return self.chance.sample(list(self.values), min(len(self.values), 500))


def fill(db, model):
    count, size = model.chance.choice(SHAPES)
    new = {str(n): model.chance.randrange(100) for n in range(count)}
    db[model.name].put_many((id, {"n": n, "text": "x" * size}) for id, n in new.items())
    model.values |= new


def drop(db, model):
    db.drop_collection(model.name)
    db.create_collection(model.name)
    model.values = {}
    fill(db, model)


def clear(db, model):
    db[model.name].clear()
    model.values = {}
    fill(db, model)


def rename(db, model):
    db.rename_collection(model.name, model.name + "x")
    model.name += "x"


def replace(db, model):
    db[model.name].aggregate([{"$match": {"n": {"$gte": 5}}}, {"$out": model.name}])
    model.values = {id: n for id, n in model.values.items() if n >= 5}


def toggle_index(db, model):
    collection = db[model.name]
    if collection.indexes:
        collection.drop_index(collection.indexes[0].name)
    else:
        collection.create_index("n")


def delete(db, model):
    db[model.name].delete_many(ids := model.some_ids())
    for id in ids:
        del model.values[id]


def update_beside_a_snapshot(db, model):
    with db.snapshot() as snapshot:
        db[model.name].update_where({"n": {"$lt": 10}}, {"$inc": {"n": 50}})
        compare(snapshot, model)
    model.values = {id: n + 50 if n < 10 else n for id, n in model.values.items()}


def compact(db, model):
    db.compact()


def compare(db, model):
    collection, expected = db[model.name], sum(n < 30 for n in model.values.values())
    assert collection.count({"n": {"$lt": 30}}) == expected
    assert all(collection[id]["n"] == model.values[id] for id in model.some_ids())
    assert {each.id: each["n"] for each in collection.cursor()} == model.values


STEPS = fill, drop, clear, rename, replace, toggle_index, delete, update_beside_a_snapshot, compact


@pytest.mark.parametrize("seed", range(4), indirect=True)
def test_calls_right_after_each_start(enter, tmp_path, seed):
    chance = random.Random(seed)
    models = [Model(name, {}, random.Random(chance.random())) for name in "abc"]
    with velocity.open(tmp_path / "data") as db:
        for model in models:
            db.create_collection(model.name)
            fill(db, model)

    def work(number):
        model = models[number]
        for step in model.chance.choices([*STEPS, compare], k=CALLS):
            step(db, model)
        compare(db, model)

    for _ in range(STARTS):
        enter(using(1, chance.choice(LIMITS)))
        with velocity.open(tmp_path / "data") as db:
            run_threads(work, len(models))
            assert db.health().ok
    assert velocity.verify(tmp_path / "data").ok
