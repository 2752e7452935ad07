"""A snapshot gives several reads one state: embedded, through a client, typed and with asyncio."""

import asyncio
from dataclasses import dataclass

import velocity


@dataclass
class Account:
    balance: int


def check(db):
    assert db.capabilities.snapshots
    accounts = db.create_collection("accounts")
    accounts.put_many({"ada": {"balance": 70}, "bob": {"balance": 30}})
    with db.snapshot() as snapshot:
        assert isinstance(snapshot, velocity.Snapshot) and not snapshot.closed
        accounts.delete("bob")
        db.create_collection("later")
        assert snapshot.list_collections() == list(snapshot) == ["accounts"]
        assert "accounts" in snapshot and "later" not in snapshot
        assert (snapshot["accounts"].count(), accounts.count()) == (2, 1)
        assert snapshot.collection("accounts", type=Account)["bob"] == Account(30)
        try:
            snapshot["accounts"].put("cy", {})
        except velocity.ReadOnlyError:
            pass
        else:
            raise AssertionError("a snapshot has accepted a write")
    assert snapshot.closed
    assert [each.id for each in accounts.find()] == ["ada"]


with velocity.open() as db:
    check(db)

with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
    with velocity.connect(server.addresses[0], timeout=60) as client:
        check(client)


async def main():
    async with velocity.aio.open() as db:
        live = await db.create_collection("accounts", type=Account)
        await live.put("ada", Account(70))
        async with db.snapshot() as snapshot:
            await live.put("ada", Account(0))
            accounts = await snapshot.collection("accounts", Account)
            assert await accounts.get("ada") == Account(70)
        assert snapshot.closed


asyncio.run(main())
