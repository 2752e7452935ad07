"""The checks behind warnings use the collection that has a name now, and never fail a call."""

from datetime import UTC, date, datetime

import pytest

from support.store import OWNERS
from support.waiting import run_async
from velocity import QueryError

pytestmark = pytest.mark.needs(
    "native_types", "atomic", "queries_in_transactions", "all_permissions"
)

DUE = {"due": date(2026, 3, 1)}
AWARE = {"due": datetime(2026, 3, 1, tzinfo=UTC)}


def migrate(db):
    db["c"].put("a", {"due": "2026-03-01"})
    db["c"].migrate_types({"due": "date"})


def recreate(db):
    db.drop_collection("c")
    db.create_collection("c").put("a", DUE)


def rename(db):
    db.create_collection("new").put("a", DUE)
    db.rename_collection("c", "old")
    db.rename_collection("new", "c")


def output(db):
    db.create_collection("new").put("a", DUE)
    db["new"].aggregate([{"$out": "c"}])


@pytest.fixture(
    params=[
        migrate,
        recreate,
        rename,
        pytest.param(output, marks=pytest.mark.needs("pipeline_outputs")),
    ]
)
def replace(request):
    """Replace the collection through the server's database object, if there is one."""
    return lambda db: request.param(OWNERS.get(db) or db)


def test_a_transaction_queries_the_replacement(replace, scratch):
    db = scratch.open()
    db.create_collection("c")
    replace(db)
    assert db.run_transaction(lambda tx: tx.count("c", DUE)) == 1


@pytest.mark.needs("synchronous_api")
def test_the_error_is_about_the_replacement(replace, scratch):
    db = scratch.open()
    db.create_collection("c")
    replace(db)
    with pytest.raises(QueryError, match="without a time zone"):
        db.run_transaction(lambda tx: tx.find("c", AWARE))


@pytest.mark.parametrize("in_transaction", [False, True])
def test_asyncio_forgets_the_findings_of_a_replaced_collection(in_transaction, scratch):
    async def count(db):
        if not in_transaction:
            return await db.count("c", DUE)
        async with db.transaction() as tx:
            return await tx.count("c", DUE)

    async def main():
        async with scratch.open_async() as db:
            old = await db.create_collection("c")
            await old.put("a", AWARE)
            for _ in range(2):
                with pytest.raises(QueryError, match="with a time zone"):
                    await count(db)
            await old.put("a", {"due": "2026-03-01"})
            await old.migrate_types({"due": "date"})
            assert await count(db) == 1

    run_async(main())
