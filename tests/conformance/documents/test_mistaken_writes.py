"""A write that would hide or lose fields raises on every route of a call, and changes nothing."""

import copy
import pickle
from contextlib import nullcontext
from dataclasses import dataclass

import pytest

from support.waiting import run_async
from velocity import BatchOperation, CASRequest, Compare, Document, QueryError, SchemaError
from velocity._core.usage import unchecked

pydantic = pytest.importorskip("pydantic")

ADA = {"name": "Ada", "address": {"city": "London"}}
DOTTED, OTHER_ID = {"address.city": "Paris"}, {"_id": "ann"}
SET, OWN_ID, TOP_LEVEL = (QueryError, r"\$set"), (SchemaError, "'_id'"), (QueryError, "top-level")
FILTER, PART = (QueryError, r"Pass \{\}"), (SchemaError, "read with fields=")
WAYS = ["collection", "database", "transaction"]

pytestmark = pytest.mark.needs("atomic", "queries_in_transactions")


@dataclass
class WithId:
    _id: str


class WithAlias(pydantic.BaseModel, serialize_by_alias=True):
    id: str = pydantic.Field(alias="_id")


class Patch(pydantic.BaseModel):
    name: str = ""
    n: int = 0


def mistakes(part):
    """Return the error, the method and the arguments of each. `part` is a projection of Ada."""
    return [
        (SET, "update", ("ada", DOTTED), {}),
        (SET, "update", ("ada",), {"fields": {"é.é": 1}}),
        (SET, "update", ("new", DOTTED), {"upsert": True}),
        (SET, "update_where", ({}, DOTTED), {}),
        (SET, "update_where", ({},), {"fields": DOTTED, "batch_size": 1}),
        (SET, "find_one_and_update", ({}, DOTTED), {"timeout": 60}),
        (SET, "compare_and_swap", ("ada", {"name": "Ada"}, DOTTED), {}),
        (TOP_LEVEL, "compare_and_swap", ("ada", {"address.zip": None}, {"n": 1}), {}),
        (TOP_LEVEL, "compare_and_swap", (CASRequest("ada", DOTTED, {"n": 1}),), {}),
        *((OWN_ID, name, ("ada", OTHER_ID), {}) for name in ("put", "replace", "update")),
        *((OWN_ID, name, ("new", OTHER_ID), {}) for name in ("insert", "setdefault")),
        (OWN_ID, "put", (Document("new", OTHER_ID),), {}),
        *((OWN_ID, name, ("ada", WithId("ann")), {}) for name in ("put", "update")),
        (OWN_ID, "put", ("ada", WithAlias(_id="ann")), {}),
        ((SchemaError, "not set"), "compare_and_swap", ("ada", None, Patch(n=1), 1), {}),
        (OWN_ID, "update", ("new", OTHER_ID), {"upsert": True}),
        (OWN_ID, "update_where", ({}, OTHER_ID), {}),
        (OWN_ID, "compare_and_swap", ("new", None, OTHER_ID), {}),
        (OWN_ID, "put_many", ([("a", {}), ("b", OTHER_ID)],), {}),
        (OWN_ID, "put_many", ({"a": {}, "b": OTHER_ID},), {"timeout": 60}),
        (OWN_ID, "insert_many", (iter([("a", {}), ("b", OTHER_ID)]),), {}),
        (FILTER, "delete_where", (None,), {}),
        (FILTER, "delete_where", (), {"filter": None, "batch_size": 1}),
        (FILTER, "update_where", (None, {"n": 1}), {}),
        (FILTER, "find_one_and_update", (None, {"n": 1}), {}),
        (FILTER, "find_one_and_delete", (None,), {}),
        (PART, "put", (part,), {}),
        (PART, "put", ("ada", part), {"ttl": 60}),
        (PART, "replace", (part,), {}),
        (PART, "put_many", ([part],), {}),
        (PART, "compare_and_swap", ("ada", None, part, 1, True), {}),
    ]


def mistaken_batches(part):
    fine = BatchOperation("put", "users", "other", {})
    operations = [
        (SET, BatchOperation("update", "users", "ada", DOTTED)),
        (SET, BatchOperation("update", "users", filter={}, fields=DOTTED)),
        (OWN_ID, BatchOperation("insert", "users", "new", OTHER_ID)),
        (PART, BatchOperation("put", "users", "ada", part)),
        (OWN_ID, BatchOperation("replace", "users", filter={}, fields=OTHER_ID)),
        (PART, BatchOperation("replace", "users", filter={"name": "Ada"}, fields=part)),
    ]
    for error, each in operations:
        yield error, "batch", ([fine, each],), {}
        yield error, "batch", (iter([fine, each]),), {}
        yield error, "transact", (), {"then": [fine, each]}
    compare = {"collection": "users", "id": "ada", "fields": DOTTED}
    for each in compare, Compare(**compare):
        yield TOP_LEVEL, "transact", ([each], [fine], [fine]), {}


def calls(owner, way, part):
    first = () if way == "collection" else ("users",)
    for (kind, pattern), name, args, kwargs in mistakes(part):
        if hasattr(owner, name):
            yield pytest.raises(kind, match=pattern), getattr(owner, name), (*first, *args), kwargs
    for (kind, pattern), name, args, kwargs in mistaken_batches(part) if way == "database" else ():
        yield pytest.raises(kind, match=pattern), getattr(owner, name), args, kwargs


def assert_unchanged(documents):
    assert [(each.id, each.version, each) for each in documents] == [("ada", 1, ADA)]


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("users").put("ada", ADA)
    return db


@pytest.mark.needs("synchronous_api")
@pytest.mark.parametrize("way", WAYS)
def test_each_mistake_raises(db, way):
    part = db["users"].find_one(fields=["name"])
    with db.transaction() if way == "transaction" else nullcontext(db) as owner:
        owner = db["users"] if way == "collection" else owner
        for raises, call, args, kwargs in calls(owner, way, part):
            with raises:
                call(*args, **kwargs)
    with pytest.raises(SchemaError):
        db["users"]["ada"] = part
    assert_unchanged(db["users"].values())


@pytest.mark.parametrize("way", WAYS)
def test_each_mistake_raises_with_asyncio(scratch, way):
    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("users")
            await users.put("ada", ADA)
            part = await users.find_one(fields=["name"])
            async with db.transaction() if way == "transaction" else nullcontext(db) as owner:
                owner = users if way == "collection" else owner
                for raises, call, args, kwargs in calls(owner, way, part):
                    with raises:
                        await call(*args, **kwargs)
            with pytest.raises(SchemaError):
                await users.put_many(await users.find(fields=["name"]))
            assert_unchanged(await users.values())

    run_async(main())


def test_a_typed_handle_requires_a_filter_and_an_entire_document(db):
    @dataclass
    class User:
        name: str

    users = db.collection("users", type=User)
    for error, name, args, kwargs in mistakes(None):
        if error is FILTER:
            with pytest.raises(QueryError, match=FILTER[1]):
                getattr(users, name)(*args, **kwargs)
    with pytest.raises(SchemaError, match=PART[1]):
        users.put("ada", db["users"].find_one(fields=["name"]))
    assert_unchanged(db["users"].values())


@pytest.mark.needs("synchronous_api")
@pytest.mark.parametrize("fields", [["name"], ["-address"], {"name": {"$toUpper": "$name"}}])
def test_every_projected_read_is_recognized(db, fields):
    users = db["users"]
    with db.transaction() as tx:
        parts = [tx.find_one("users", fields=fields), *tx.find("users", fields=fields)]
    parts += [users.find_one({"_id": "ada"}, fields=fields, timeout=60)]
    parts += [*users.find(fields=fields), *users.cursor(fields=fields)]
    parts += [copy.deepcopy(parts[-1]), pickle.loads(pickle.dumps(parts[-2]))]
    if type(fields) is list:
        parts += [users.find_one_and_update({}, {"name": "Ada"}, fields=fields)]
    for part in parts:
        with pytest.raises(SchemaError, match=PART[1]):
            users.put(part)
    assert users["ada"] == ADA


def test_a_projection_can_be_stored_elsewhere_or_merged(db):
    users, names = db["users"], db.create_collection("names")
    names.put_many(users.find(fields=["name"]))
    users.put("copy", users.find_one({"_id": "ada"}, fields=["name"]))
    users.update("ada", users.find_one({"_id": "ada"}, fields=["name"]))
    users.put(users.find_one({"_id": "ada"}, fields={}))
    assert users["ada"] == ADA and names["ada"] == users["copy"].to_dict() == {"name": "Ada"}


def test_add_uses_the_id_of_its_document(db):
    users, given = db["users"], {"_id": "ann", "n": 1}
    assert users.add(given) == "ann" and given == {"_id": "ann", "n": 1}
    generated, own = users.add_many([{"n": 2}, {"_id": "bob"}])
    with db.transaction() as tx:
        assert tx.add("users", {"_id": "eve"}) == "eve"
    assert (own, len(generated)) == ("bob", 26)
    assert users.find_one({"_id": "ann"}) == {"n": 1} and users["bob"] == {} == users["eve"].fields
    assert users.add_many([WithId("c"), WithAlias(_id="d")]) == ["c", "d"]
    assert users.add(WithId("e")) == "e" and users["e"] == {}
    with pytest.raises(SchemaError, match="id must be a string"):
        users.add({"_id": 7})


def test_dotted_names_and_the_own_id_can_be_stored(db):
    users = db["users"]
    users.put("7", {"_id": 7})  # as the import of a MongoDB dump stores it
    users.put("a", {"_id": "a", **DOTTED})
    users.update("a", {"_id": "a", "hosts": {"a.example": 1}})
    users.update("a", {"$set": {"n": 1}})
    users.update_where({"_id": "a"}, {"_id": "a", "n": 2})
    assert users.compare_and_swap("a", users["a"], {"n": 3})
    assert users.compare_and_swap("b", value=DOTTED)
    assert users["a"] == {"_id": "a", **DOTTED, "hosts": {"a.example": 1}, "n": 3}


@pytest.mark.needs("synchronous_api")
def test_a_stored_field_named_id_does_not_block_writes(db):
    @dataclass
    class User:
        n: int = 0

    users, typed = db["users"], db.collection("users", type=User)
    unchecked(users.put, "old", {**OTHER_ID, **DOTTED})  # as a stored Raft entry does
    users.put(users["old"])
    users.update("old", {"n": 1})
    users.update_where({"_id": "old"}, {"$inc": {"n": 1}})
    db.batch([BatchOperation("update", "users", filter={"n": 2}, fields={"$inc": {"n": 1}})])
    db.run_transaction(lambda tx: tx.update("users", "old", {"n": 4}))
    assert users.compare_and_swap("old", users["old"], {"n": 5})
    assert users["old"] == {**OTHER_ID, **DOTTED, "n": 5}
    typed.put("old", typed["old"])
    typed.update("old", {"$inc": {"n": 1}})
    assert typed["old"] == User(6)
