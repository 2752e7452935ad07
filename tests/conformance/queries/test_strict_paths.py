"""A call raises for a path that a strict schema lacks."""

from dataclasses import dataclass

import pytest

from support.waiting import run_async
from velocity import BatchOperation, QueryError, Schema

pytestmark = pytest.mark.needs("atomic")

ADMIN = {"role": "admin", "tags": []}
OTHERS = {"rol": {"$ne": "admin"}}
UNSET = {"$unset": {"rol": ""}}
READS = [
    lambda c: c.count(OTHERS),
    lambda c: c.find({"$or": [{"role": "admin"}, {"rol.name": 1}]}),
    lambda c: c.find(sort="-rol"),
    lambda c: c.find_one({"role": "admin"}, fields=["rol"]),
    lambda c: c.distinct("rol"),
    lambda c: c.aggregate([{"$group": {"_id": "$rol"}}]),
]
WRITES = [
    lambda c: c.delete_where(OTHERS),
    lambda c: c.delete_where(OTHERS, batch_size=5),
    lambda c: c.update_where(OTHERS, {"role": "guest"}),
    lambda c: c.find_one_and_delete({}, sort="rol"),
    lambda c: c.find_one_and_update(OTHERS, {"role": "guest"}),
    lambda c: c.update("a", UNSET),
    lambda c: c.update("new", UNSET, upsert=True),
    lambda c: c.update("a", [{"$set": {"role": "$rol"}}]),
]


def schema(strict=True):
    return Schema(strict=strict).add_field("role", "string").add_field("tags", "array")


def rejected():
    return pytest.raises(QueryError, match="'rol' is not a field of the strict.*mean 'role'")


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("c", schema()).put("a", ADMIN)
    return db


def test_a_collection(db):
    users = db["c"]
    for _ in range(2):
        assert users.find({"role": "admin", "tags.0": {"$exists": False}, "_id": "a"}, sort="-role")
        for call in READS + WRITES:
            with rejected():
                call(users)
    assert users["a"].version == 1


def test_an_iterator_hides_no_path(db):
    for call in (
        lambda: db["c"].delete_where({"$or": iter([OTHERS])}),
        lambda: db["c"].aggregate(iter([{"$match": OTHERS}])),
        lambda: db.batch([BatchOperation("delete", "c", filter={"$or": iter([OTHERS])})]),
    ):
        with pytest.raises(QueryError):
            call()
    assert "a" in db["c"]


def test_an_export(db, tmp_path):
    with rejected():
        db["c"].export_file(tmp_path / "c.csv", filter=OTHERS)
    assert not (tmp_path / "c.csv").exists()


@pytest.mark.needs("queries_in_transactions")
def test_a_transaction_and_a_batch(db):
    for call in (
        lambda tx: tx.find("c", OTHERS),
        lambda tx: tx.find_one("c", OTHERS),
        lambda tx: tx.count("c", OTHERS),
        lambda tx: tx.put("c", "b", ADMIN) and tx.find("c", fields=["rol"]),
        lambda tx: tx.update("c", "a", UNSET),
    ):
        with rejected():
            db.run_transaction(call)
    for operation in (
        BatchOperation("delete", "c", filter=OTHERS),
        BatchOperation("update", "c", "a", UNSET),
        BatchOperation("update", "c", fields=UNSET, filter={}),
    ):
        with rejected():
            db.batch([operation])
    assert [(each.id, each.version) for each in db["c"].scan()] == [("a", 1)]


@pytest.mark.needs("snapshots")
def test_a_snapshot(db):
    with db.snapshot() as snapshot:
        for read in READS:
            with rejected():
                read(snapshot["c"])


def test_the_check_follows_the_schema(db):
    users = db["c"]
    users.evolve(schema(strict=False))
    assert users.count(OTHERS) == 1
    users.evolve(schema())
    with rejected():
        users.count(OTHERS)
    users.evolve(schema().add_field("rol", "string"))
    assert users.count(OTHERS) == 1


def test_a_typed_handle(db):
    @dataclass
    class User:
        id: str
        role: str = ""
        rol: str | None = None

        def __post_init__(self):
            self.role = self.role.lower()

    users = db.collection("c", type=User, id_field="id")
    assert users.find_one(fields=["id", "role"]) == User("a", "admin")
    with rejected():
        users.update_where(OTHERS, {"role": "guest"})
    assert users["a"].role == "admin"


def test_an_awaited_call_reads_an_iterator_once(scratch):
    def others():
        return {"role": {"$nin": iter(["admin"])}}

    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("c", schema())
            await users.put("a", ADMIN)
            assert await users.find_one_and_delete(others()) is None
            await db.batch([BatchOperation("delete", "c", filter=others())])
            return await users.count()

    assert run_async(main()) == 1


def test_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("c", schema())
            await users.put("a", ADMIN)
            for call in READS + WRITES:
                assert await users.count({"role": "admin"}) == 1
                with rejected():
                    await call(users)
            return (await users.get("a")).version

    assert run_async(main()) == 1
