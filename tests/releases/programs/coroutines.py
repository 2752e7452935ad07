"""asyncio: the same methods as coroutines, on databases, collections and transactions."""

import asyncio

import velocity
from velocity.aio import AsyncCollection, AsyncTransaction, AsyncVelocityDB


async def collections(db):
    users = await db.create_collection("users", schema=None, consistency=None, if_not_exists=True)
    assert isinstance(users, AsyncCollection) and (
        users.name,
        users.level,
        users.consistency.value,
        users.schema,
    ) == ("users", 0, "local", None)
    assert (
        await users.insert("u1", {"age": 1}) == 1
        and await users.put("u1", {"age": 2}) == 2
        and await users.update("u1", {"$inc": {"age": 1}}) == 3
    )
    assert (
        await users.replace("u1", {"age": 4}) == 4
        and (await users.get("u1"))["age"] == 4
        and len(await users.get_many(["u1", "x"])) == 2
    )
    assert (await users.compare_and_swap("u1", expected={"age": 4}, value={"age": 5})).success
    assert (
        await users.insert_many([("a", {}), ("b", {})]) == 2
        and await users.put_many([("a", {"n": 1})]) == 1
        and await users.delete_many(["a"]) == 1
    )
    id = await users.add({"age": 9})
    assert await users.delete(id) and await users.count() == 2
    assert [doc.id async for doc in users.scan(prefix="u")] == ["u1"] and [
        id async for id in users
    ] == ["b", "u1"]
    assert len(await users.find({"age": 5})) == 1 and (await users.find_one({"age": 5})).id == "u1"
    assert (await users.find_one_and_update({"age": 5}, {"age": 6}))["age"] == 6 and (
        await users.explain({})
    )["plan"] == "scan"
    assert (
        await users.update_where({"age": 6}, {"age": 7}) == 1
        and await users.delete_where({"age": 8}) == 0
    )
    assert await users.aggregate([{"$count": "n"}]) == [{"n": 2}]
    assert len(await users.keys()) == len(await users.values()) == len(await users.items()) == 2
    assert (
        (await users.setdefault("c", {"n": 1}))["n"] == 1
        and (await users.pop("c"))["n"] == 1
        and (await users.popitem())[0] in ("b", "u1")
    )
    assert await users.create_index("age") == "age_1" and [
        index.name for index in await users.indexes()
    ] == ["age_1"]
    await users.drop_index("age_1")
    await users.evolve({"fields": {"age": "int"}})
    before = users.change_count
    await users.clear()
    assert users.change_count > before
    await users.put("one", {"age": 1})
    for call in users.column("age"), users.to_arrow(), users.to_pandas(), users.search("x"):
        try:
            await call
        except ImportError, velocity.VelocityError:
            continue


async def databases(db):
    assert isinstance(db, AsyncVelocityDB) and not db.closed and db.config is not None
    jobs = await db.create_collection("jobs", consistency="strong")
    assert await db.collection("jobs") is jobs is db["jobs"] and await db.list_collections() == [
        "jobs",
        "users",
    ]
    assert (
        await db.insert("jobs", "j", {"n": 1}) == 1
        and (await db.get("jobs", "j"))["n"] == 1
        and await db.put("jobs", "j", {"n": 2}) == 2
    )
    assert await db.batch([velocity.BatchOperation("put", "jobs", "k", {})]) == [1]
    assert (
        await db.transact(
            [velocity.Compare("jobs", "k", exists=True)],
            [velocity.BatchOperation("delete", "jobs", "k")],
        )
    ).succeeded
    assert len(await db.query(velocity.Query("jobs"))) == 1 and [
        doc.id async for doc in db.scan("jobs")
    ] == ["j"]
    assert (
        (await db.find_one_and_update("jobs", {"n": 2}, {"n": 3}))["n"] == 3
        and await db.count("jobs") == 1
        and await db.indexes("jobs") == []
    )
    async with db.transaction() as tx:
        assert isinstance(tx, AsyncTransaction)
        first = await tx.get("jobs", "j")
        await tx.update("jobs", "j", {"n": first["n"] + 1})
        await tx.insert("jobs", "new", {})
        assert (
            [doc.id async for doc in tx.scan("jobs")] == ["j", "new"]
            and await tx.count("jobs") == 2
            and await tx.contains("jobs", "j")
        )
        assert (
            len(await tx.find("jobs", {"n": 4})) == 1
            and (await tx.find_one("jobs", {"n": 4})).id == "j"
            and await tx.delete("jobs", "new")
        )
        assert (
            await tx.put("jobs", "x", {}) == 1
            and await tx.replace("jobs", "x", {}) == 2
            and len(await tx.get_many("jobs", ["x"])) == 1
        )
        assert (
            await tx.add("jobs", {}) and (await tx.compare_and_swap("jobs", "y", value={})).success
        )
    ended = db.transaction()
    await ended.put("jobs", "no", {})
    await ended.rollback()
    assert (await db.get("jobs", "j"))["n"] == 4 and await db.get("jobs", "no") is None
    await db.flush()
    assert (
        isinstance(await db.compact(), int)
        and (await db.health()).ok
        and (await db.stats()).documents >= 2
    )
    await db.drop_collection("jobs")


async def main():
    for settings in {}, {"data_dir": "async", "storage_mode": "persistent", "sync_writes": True}:
        async with velocity.aio.open(**settings) as db:
            await collections(db)
            await databases(db)
            await asyncio.gather(*(db.put("users", f"u{n}", {"age": n}) for n in range(50)))
            assert await db.count("users") == 51
        assert db.closed
    db = await velocity.aio.open(
        "async",
        storage_mode="hybrid",
        default_consistency="local",
        cache_size=1,
        max_memory=None,
        sync_writes=False,
        flush_interval=1,
        replication_factor=1,
        quorum_size=1,
        cluster=None,
    )
    await db.close()
    await db.close()
    assert (await velocity.aio.verify(path="async")).ok


asyncio.run(main())
