"""velocity.aio with a client, a shared directory, a reader, typed handles and memoize."""

import asyncio
import os
from dataclasses import dataclass

import velocity


@dataclass
class User:
    name: str
    age: int = 0


async def queries(db):
    users = await db.create_collection("users")
    assert (
        await asyncio.gather(
            *(
                users.put(f"u{n}", {"name": f"N{n % 2}", "age": n, "marks": [1, 9]})
                for n in range(6)
            )
        )
        == [1] * 6
    )
    assert (
        sorted(await users.distinct("name"))
        == sorted(await db.distinct("users", "name", {"age": {"$lt": 2}}))
        == ["N0", "N1"]
    )
    assert (await users.find_one({"age": 1}, fields=["name"])).fields == {"name": "N1"}
    assert (await users.find_one_and_delete({"name": "N1"}, sort="-age")).id == "u5" and (
        await db.find_one_and_delete("users", {"age": 4})
    ).id == "u4"
    assert (
        await users.update("u0", {"$inc": {"marks.$[low]": 1}}, array_filters=[{"low": {"$lt": 5}}])
        == 2
    )
    assert (
        await users.update_where({"age": 50}, {"$set": {"name": "new"}}, upsert=True, limit=1) == 1
        and await users.delete_where({"age": 50}, limit=1) == 1
    )
    async with db.transaction() as tx:
        assert (await tx.get("users", "u0"))["marks"] == [2, 9]
        await tx.delete("users", "u3")
    async with users.watch() as changes:
        await users.put("heard", {"name": "H"})
        assert (await changes.next(timeout=60)).id == "heard"

    typed = await db.collection("users", type=User)
    assert await typed.put("ada", User("Ada", 36)) == 1 and await typed.get("ada") == User(
        "Ada", 36
    ) == await typed.find_one({"age": 36})
    assert [user.age for user in await typed.find({"name": "N0"}, sort="age")] == [0, 2] and [
        user.name async for user in typed.scan(prefix="a")
    ] == ["Ada"]

    computed = []

    @db.memoize(collection="squares", ttl=3600)
    async def square(n):
        computed.append(n)
        await asyncio.sleep(0)
        return n * n

    assert await asyncio.gather(square(3), square(3), square(4)) == [9, 9, 16] and sorted(
        computed
    ) == [3, 4]
    assert (await db.backup("all.vdb")).documents == 7 and (await velocity.aio.verify("all.vdb")).ok
    assert "get" in await db.calls() and await db.slow_queries() == []


async def main():
    with velocity.open() as served, velocity.serve(served, "127.0.0.1:0") as server:
        async with await velocity.aio.connect(
            *server.addresses, timeout=60, tls=None, default=None, insecure=False
        ) as db:
            await queries(db)
    async with velocity.aio.open("data", share=True, timeout=60) as db:
        await queries(db)
        await db.flush()
        async with velocity.aio.open("data", read_only=True) as reader:
            await reader.refresh(timeout=60)
            assert await reader.count("users") == 5 and reader.owner == os.getpid()


asyncio.run(main())
