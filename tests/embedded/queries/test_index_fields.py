"""A write skips indexes whose fields did not change. It must never skip an affected one."""

import random

import pytest

import velocity
from support.models.index_model import expected, held
from support.store import contents

# More fields than the changed-fields mask has bits, and one whose name is too long for a name
# number.
NAMES = [f"f{i}" for i in range(70)]
LONG = "long" * 70

PARTIAL = {
    "by value": ({"f1": {"$gt": 1}}, lambda doc: doc.get("f1", 0) > 1),
    "by nested": ({"inner.b": 1}, lambda doc: doc.get("inner", {}).get("b") == 1),
    "by bool": ({"yes": True}, lambda doc: doc.get("yes") is True),
    "by either": (
        {"$or": [{"f2": 1}, {"yes": False}]},
        lambda doc: doc.get("f2") == 1 or doc.get("yes") is False,
    ),
    "by long": ({LONG: {"$gt": "b"}}, lambda doc: doc.get(LONG, "") > "b"),
}


def test_fields_accept_sort_style_pairs(db):
    jobs = db.create_collection("jobs")
    assert jobs.create_index([("state", 1), ("priority", -1)]) == jobs.create_index(
        ["state", "-priority"]
    )
    assert [index.fields for index in jobs.indexes] == [("state", "-priority")]
    for wrong in ([("state", 2)], [(1, -1)], [("state", 1, 1)]):
        with pytest.raises(velocity.SchemaError):
            jobs.create_index(wrong)


@pytest.fixture
def things(db):
    things = db.create_collection("things")
    for name in NAMES:
        things.create_index(name)
    things.create_index(["inner.a", "-f69"], name="nested")
    things.create_index([LONG, "f0"], name="long")
    for name, (where, _) in PARTIAL.items():
        things.create_index("f3", where=where, name=name)
    return things


def check(things):
    documents = {id: doc[1] for id, doc in contents(things).items()}
    for name in NAMES:
        assert held(things, f"{name}_1") == expected(documents, (name,))
    assert held(things, "nested") == expected(documents, ("inner.a", "-f69"))
    assert held(things, "long") == expected(documents, (LONG, "f0"))
    for name, (_, matches) in PARTIAL.items():
        inside = {id: fields for id, fields in documents.items() if matches(fields)}
        assert held(things, name) == expected(inside, ("f3",))


def some_fields(rng):
    fields = {name: rng.randrange(4) for name in rng.sample(NAMES, rng.randrange(5))}
    if rng.random() < 0.3:
        fields["inner"] = {"a": rng.choice([0, 1, [1, 2]]), "b": rng.randrange(2)}
    if rng.random() < 0.3:
        fields["yes"] = rng.random() < 0.5
    if rng.random() < 0.3:
        fields[LONG] = rng.choice("abcd")
    fields.update({name: rng.randrange(3) for name in ("f1", "f2", "f3") if rng.random() < 0.3})
    return fields


def test_every_index_tracks_changes_of_its_fields(things):
    rng = random.Random(17)
    for _ in range(12):
        for _ in range(25):
            id = f"t{rng.randrange(12)}"
            if rng.random() < 0.6 and id in things:
                things.update(id, some_fields(rng))
            elif rng.random() < 0.8:
                things.put(id, some_fields(rng))
            else:
                things.delete_many([id])
        things.put_many((f"t{i % 5}", some_fields(rng)) for i in range(10))
        check(things)


def test_field_name_first_used_after_the_index_is_created(things):
    things.create_index("late", name="late")
    things.put("a", {"f0": 1})
    things.update("a", {"late": 5})
    things.update("a", {"f0": 2})
    assert held(things, "late") == expected({"a": {"late": 5}}, ("late",))


def test_dropping_an_index_keeps_the_others_updated(things):
    things.put("a", {"f0": 1, "f1": 2})
    things.drop_index("f0_1")
    things.update("a", {"f0": 2, "f1": 3})
    assert held(things, "f1_1") == expected({"a": {"f1": 3}}, ("f1",))
