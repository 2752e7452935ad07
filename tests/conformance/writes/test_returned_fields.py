"""`fields` of the calls that return one document."""

from dataclasses import dataclass

import pytest

import velocity
from support.waiting import run_async

pytestmark = pytest.mark.needs("atomic")

ANN = {"name": "Ann", "age": 30, "tags": ["a", "b"]}


@dataclass
class Person:
    name: str
    age: int = 0


@pytest.fixture
def people(db):
    made = db.create_collection("people")
    made.put("ann", ANN)
    return made


def test_find_one(db, people):
    assert people.find_one({"age": 30}, fields=["name"]).to_dict() == {"name": "Ann"}
    assert db.find_one("people", {"tags": "b"}, fields=["tags.$"]).to_dict() == {"tags": ["b"]}
    assert people.find_one({"age": 1}, fields=["name"]) is None


def test_writes_return_a_projection_and_store_the_full_document(people):
    older = {"$inc": {"age": 1}}
    new = people.find_one_and_update({}, older, fields=["age"])
    assert (new.id, new.version, new.modified, new.to_dict()) == (
        "ann",
        2,
        people["ann"].modified,
        {"age": 31},
    )
    assert people.find_one_and_update(
        {}, older, return_new=False, fields=["-tags", "-name"]
    ).to_dict() == {"age": 31}
    assert people["ann"].to_dict() == {**ANN, "age": 32}
    assert people.find_one_and_update(
        {"name": "Bo"}, older, upsert=True, fields=["age"]
    ).to_dict() == {"age": 1}
    assert people.find_one_and_delete(
        {"age": 32}, fields={"age": 1, "tags": {"$slice": 1}}
    ).to_dict() == {"age": 32, "tags": ["a"]}
    assert people.find_one_and_delete({"age": 32}, fields=["age"]) is None


def test_invalid_projection_changes_nothing(people):
    for wrong in (
        "name",
        ["age", "-name"],
        ["tags.$"],
        {"x": {"$abs": "$name"}},
        {"x": {"$ln": 0}},
    ):
        with pytest.raises(velocity.QueryError, match="fields"):
            people.find_one_and_update({}, {"age": 1}, fields=wrong)
        with pytest.raises(velocity.QueryError, match="fields"):
            people.find_one_and_delete({}, fields=wrong)
    assert people["ann"].version == 1


@pytest.mark.needs("queries_in_transactions")
def test_projection_in_a_transaction(db, people):
    with db.transaction() as tx:
        assert tx.find_one("people", fields=["age"]).to_dict() == {"age": 30}
        tx.put("people", "bo", {"name": "Bo", "age": 1})
        assert [each.to_dict() for each in tx.find("people", sort="age", fields=["name"])] == [
            {"name": "Bo"},
            {"name": "Ann"},
        ]


def test_projection_in_a_typed_collection(db, people):
    typed = db.collection("people", type=Person)
    assert (
        typed.find_one(fields=["name"])
        == typed.find_one_and_update({}, {"age": 1}, fields=["name"])
        == Person("Ann")
    )
    assert typed.find_one_and_delete({}, fields=["-age"]) == Person("Ann") and not typed


def test_projection_with_asyncio(scratch):
    async def claims():
        async with scratch.open_async() as db:
            people = await db.create_collection("people")
            await people.create_index("name")
            await people.put("ann", ANN)
            return [
                await people.find_one_and_update({"name": "Ann"}, {"age": age}, fields=["age"])
                for age in range(3)
            ]

    assert [each.to_dict() for each in run_async(claims())] == [{"age": age} for age in range(3)]
