"""velocity.aio.connect: the methods of a served database as coroutines."""

import asyncio

import pytest

import velocity
import velocity.aio
from support.waiting import run_async


def test_methods_are_coroutines(served):
    address, db = served

    async def main():
        async with velocity.aio.connect(address) as remote:
            users = await remote.create_collection("users")
            assert await users.put("a", {"n": 1}) == 1
            assert (await remote["users"].get("a")).fields == {"n": 1}
            with pytest.raises(velocity.DuplicateKeyError):
                await users.insert("a", {})
            async with remote.transaction() as tx:
                n = (await tx.get("users", "a"))["n"]
                await tx.put("users", "b", {"n": n + 1})
            assert [each.id async for each in users.scan()] == ["a", "b"]
            await asyncio.gather(*(users.put(f"t{n}", {}) for n in range(50)))
            assert await users.count() == 52
            assert (await users.find({"n": 2})).documents[0].id == "b"

    run_async(main())
    assert len(db["users"]) == 52


def test_watch_waits_without_blocking_the_loop(served):
    address, db = served
    users = db.create_collection("users")

    async def main():
        async with velocity.aio.connect(address) as remote, remote["users"].watch() as changes:
            waiting = asyncio.ensure_future(changes.next())
            for _ in range(10):
                await asyncio.sleep(0)
            assert not waiting.done()
            users.put("a", {"n": 1})
            event = await waiting
            assert (event.kind, event.id, event.document.fields) == ("insert", "a", {"n": 1})

    run_async(main())


def test_connect_without_a_server_raises(tmp_path):
    async def main():
        await velocity.aio.connect(f"unix:{tmp_path}/none", timeout=0)

    with pytest.raises(velocity.UnavailableError):
        run_async(main())
