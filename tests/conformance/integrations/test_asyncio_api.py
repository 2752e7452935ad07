"""velocity.aio: every method as a coroutine."""

import asyncio

import pytest

from support.waiting import run_async
from velocity import (
    BatchOperation,
    CASRequest,
    Compare,
    ConflictError,
    DatabaseClosedError,
    DuplicateKeyError,
    NotFoundError,
)


@pytest.mark.needs("atomic")
def test_every_document_method(store):
    async def main():
        async with store.open_async() as db:
            users = await db.create_collection("users")
            assert await users.insert("a", {"n": 1}) == 1
            assert await users.put("a", {"n": 2}) == 2
            assert await users.update("a", {"m": 1}) == 3
            assert await users.update("a", {"$inc": {"n": 1}}) == 4
            assert await users.replace("a", {"n": 3}) == 5
            assert (await users.get("a")).fields == {"n": 3}
            assert await users.get("absent") is None
            made = await users.add({"n": 9})
            assert await users.insert_many([("b", {}), ("c", {})]) == 2
            assert await users.put_many([("b", {"n": 2})]) == 1
            assert [doc and doc.id for doc in await users.get_many(["b", "x"])] == ["b", None]
            assert {doc.id async for doc in users.scan()} == {"a", "b", "c", made}
            assert [doc.id async for doc in users.scan(prefix="b")] == ["b"]
            assert {id async for id in users} == {"a", "b", "c", made}
            assert await users.count() == 4
            assert await users.count({"n": 2}) == 1
            result = await users.compare_and_swap("a", {"n": 3}, {"n": 4})
            assert result.success
            assert await users.delete("a") is True
            assert await users.delete_many(["b", "c"]) == 2
            with pytest.raises(NotFoundError):
                await users.update("a", {})
            with pytest.raises(DuplicateKeyError):
                await users.insert(made, {})
            await users.clear()
            assert await users.count() == 0

    run_async(main())


@pytest.mark.needs("atomic")
def test_every_database_method(store):
    async def main():
        async with store.open_async() as db:
            await db.create_collection("users")
            await db.create_collection("jobs")
            assert await db.list_collections() == ["jobs", "users"]
            await db.drop_collection("jobs")
            with pytest.raises(NotFoundError):
                await db.collection("jobs")
            users = await db.collection("users")
            assert users is db["users"] or users.name == db["users"].name == "users"
            await db.insert("users", "a", {"n": 1})
            await db.batch([BatchOperation("put", "users", id="b", fields={"n": 2})])
            assert (
                await db.compare_and_swap(
                    "users", CASRequest(key="a", expected={"n": 1}, value={"n": 5})
                )
            ).success
            result = await db.transact(
                compare=[Compare("users", "a", fields={"n": 5})],
                then=[BatchOperation("put", "users", id="c", fields={})],
                otherwise=[],
            )
            assert result.succeeded
            assert [doc.id async for doc in db.scan("users")] == ["a", "b", "c"]
            await db.flush()
            await db.compact()
            assert (await db.stats()).documents == 3
            assert (await db.health()).ok

    run_async(main())


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_transactions(store):
    async def main():
        async with store.open_async() as db:
            users = await db.create_collection("users")
            await users.put_many([("a", {"n": 1}), ("b", {"n": 2})])
            async with db.transaction() as tx:
                n = (await tx.get("users", "a"))["n"]
                await tx.update("users", "b", {"n": n + 10})
                await tx.insert("users", "c", {})
                assert [doc.id async for doc in tx.scan("users")] == ["a", "b", "c"]
            assert (await users.get("b"))["n"] == 11
            with pytest.raises(ConflictError):
                async with db.transaction() as tx:
                    await tx.get("users", "a")
                    await asyncio.create_task(users.put("a", {"n": 5}))
                    await tx.put("users", "b", {"n": 6})
            with pytest.raises(ZeroDivisionError):
                async with db.transaction() as tx:
                    await tx.put("users", "b", {"n": 7})
                    raise ZeroDivisionError
            assert (await users.get("b"))["n"] == 11

    run_async(main())


@pytest.mark.needs("all_permissions")
def test_calls_raise_after_close(store):
    async def main():
        db = await store.open_async()
        users = await db.create_collection("users")
        await users.insert("a", {})
        await db.close()
        for call in (users.get, users.delete):
            with pytest.raises(DatabaseClosedError):
                await call("a")
        for call in (
            lambda: users.put("a", {}),
            lambda: users.put_many([("a", {})]),
            lambda: users.get_many(["a"]),
            lambda: db.list_collections(),
            lambda: db.stats(),
            lambda: db.flush(),
            lambda: db.create_collection("more"),
        ):
            with pytest.raises(DatabaseClosedError):
                await call()

    run_async(main())


@pytest.mark.needs("atomic")
def test_concurrent_tasks_lose_no_update(store):
    async def main():
        async with store.open_async() as db:
            users = await db.create_collection("users")
            await users.insert("counter", {"n": 0})

            async def count(task):
                for n in range(20):
                    while True:
                        current = (await users.get("counter"))["n"]
                        result = await users.compare_and_swap(
                            "counter", {"n": current}, {"n": current + 1}
                        )
                        if result.success:
                            break
                    await users.insert(f"t{task}-{n}", {"task": task})

            await asyncio.gather(*(count(task) for task in range(10)))
            assert (await users.get("counter"))["n"] == 200
            assert await users.count() == 201

    run_async(main())


def test_close_with_calls_in_flight(store):
    async def main():
        db = await store.open_async()
        users = await db.create_collection("users")

        async def writer(task):
            done = 0
            try:
                while True:
                    await users.put(f"u{task}", {"n": done})
                    done += 1
                    await asyncio.sleep(0)
            except DatabaseClosedError:
                return done

        tasks = [asyncio.create_task(writer(n)) for n in range(8)]
        while (await users.count()) < 8:
            await asyncio.sleep(0)
        await db.close()
        return await asyncio.gather(*tasks)

    counts = run_async(main())
    assert all(count > 0 for count in counts)
