"""add_many, put_many of a mapping, update with upsert, and to_dict with an id."""

from types import MappingProxyType

import pytest

from support.store import contents
from support.threads import run_threads
from support.waiting import run_async
from velocity import DuplicateKeyError, NotFoundError, QueryError, SchemaError


def test_add_many_returns_the_ids_in_order(db, users):
    ids = users.add_many(({"n": n} for n in range(300)), ttl=3600)
    assert ids == sorted(ids) == list(users)
    assert [(each["n"], bool(each.expires)) for each in users.get_many(ids)] == [
        (n, True) for n in range(300)
    ]
    assert db.add_many("users", [], timeout=60) == []


@pytest.mark.parametrize(
    ("documents", "message"),
    [([{}, {"a": object()}], "item 1"), ({"a": {}}, "got a mapping"), (5, "got int"), ("ab", "add()")],
    ids=["value", "mapping", "number", "string"],
)  # fmt: skip
def test_add_many_stores_nothing_after_an_error(users, documents, message):
    with pytest.raises(SchemaError, match=message):
        users.add_many(documents)
    assert len(users) == 0


def test_put_many_and_insert_many_take_a_mapping(db, users):
    assert users.insert_many({"u1": {"n": 1}, "u2": {"n": 2}}) == 2
    assert users.put_many(pairs=MappingProxyType({"u2": {}}), timeout=60) == 1
    with pytest.raises(DuplicateKeyError, match="'u1'"):
        db.insert_many("users", {"u3": {}, "u1": {}})
    assert contents(users) == {"u1": (1, {"n": 1}), "u2": (2, {})}
    copy = db.create_collection("copy")
    assert copy.put_many(users) == 2 and list(copy.values()) == list(users.values())


@pytest.mark.parametrize(
    ("item", "message"),
    [({"name": "Ada", "age": 36}, "add_many"), ("u1", "got str")],
    ids=["dict", "string"],
)
def test_an_item_of_length_two_is_not_taken_for_a_pair(users, item, message):
    with pytest.raises(SchemaError, match=f"expected an .* pair.*{message}"):
        users.insert_many([item])


UPSERTS = {
    "fields": ({"n": 1}, {"n": 1}, {"n": 1}),
    "operators": ({"$inc": {"a.n": 2}}, {"a": {"n": 2}}, {"a": {"n": 4}}),
    "on insert": ({"$setOnInsert": {"n": 5}, "$push": {"l": 1}}, {"n": 5, "l": [1]}, {"n": 5, "l": [1, 1]}),
    "pipeline": ([{"$set": {"n": {"$add": [{"$ifNull": ["$n", 0]}, 1]}}}], {"n": 1}, {"n": 2}),
}  # fmt: skip


@pytest.mark.parametrize("case", UPSERTS)
def test_an_upsert_inserts_and_then_updates(users, case):
    update, first, second = UPSERTS[case]
    assert users.update("a", update, upsert=True, ttl=3600) == 1 and users["a"] == first
    assert users.update("a", update, upsert=True) == 2 and users["a"] == second
    assert users["a"].expires is not None
    with pytest.raises(NotFoundError):
        users.update("b", update, upsert=False)


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("case", UPSERTS)
def test_an_upsert_in_a_transaction(db, users, case):
    update, _, second = UPSERTS[case]
    with db.transaction() as tx:
        assert [tx.update("users", "a", update, upsert=True) for _ in range(2)] == [1, 2]
        assert "a" not in users
    assert users["a"] == second


def test_an_upsert_that_fails_inserts_nothing(db):
    users = db.create_collection("users", {"fields": {"n": "int"}})
    with pytest.raises(SchemaError):
        users.update("a", {"n": "text"}, upsert=True)
    with pytest.raises(QueryError):
        users.update("a", {"$increment": {"n": 1}}, upsert=True)
    assert len(users) == 0
    db.drop_collection("users")
    with pytest.raises(NotFoundError):
        users.update("a", {"n": 1}, upsert=True)


def test_concurrent_upserts_lose_no_increment(scratch):
    users = scratch.open().create_collection("users")

    def work(_):
        return [users.update(f"u{n}", {"$inc": {"n": 1}}, upsert=True) for n in range(25)]

    assert [sorted(versions) for versions in zip(*run_threads(work, 4))] == [[1, 2, 3, 4]] * 25
    assert [each["n"] for each in users.values()] == [4] * 25


def test_with_asyncio(store):
    async def main():
        async with store.open_async() as db:
            users = await db.create_collection("users")
            for count in (2, 300):
                assert len(await users.add_many([{}] * count)) == count
                assert await users.put_many({f"u{n}": {} for n in range(count)}) == count
            assert await db.insert_many("users", {"a": {"n": 1}}) == 1
            for version in (1, 2):
                assert await users.update("b", {"$inc": {"n": 1}}, upsert=True) == version
            assert await db.update("users", "a", {"n": 2}, upsert=False) == 2
            assert await users.count({"n": 2}) == 2 and await users.count() == 604

    run_async(main())


def test_to_dict_with_an_id_field(users):
    users.put("ada", {"name": "Ada", "login": "ada"})
    ada = users["ada"]
    assert list(ada.to_dict(id_field="id").items()) == [("id", "ada"), *ada.items()]
    assert ada.to_dict(id_field="login") == ada.to_dict()
    with pytest.raises(SchemaError, match="has a field 'name' that is not its id"):
        ada.to_dict(id_field="name")
    with pytest.raises(SchemaError, match="id_field must be a string"):
        ada.to_dict(id_field=True)
