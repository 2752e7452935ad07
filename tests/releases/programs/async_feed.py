"""asyncio: a watch shared by tasks; a cancelled wait loses nothing."""

import asyncio

import velocity
from velocity.aio import AsyncWatch


async def main():
    async with velocity.aio.open() as db:
        users = await db.create_collection("users")
        async with users.watch() as changes:
            assert isinstance(changes, AsyncWatch) and not changes.closed
            try:
                await asyncio.wait_for(changes.next(), 0.05)
            except TimeoutError:
                pass
            assert await changes.next(timeout=0.01) is None
            waiting = asyncio.create_task(changes.next())
            await asyncio.sleep(0)
            await users.insert("ann", {"age": 30})
            event = await waiting
            assert (event.kind, event.id, event.document["age"]) == ("insert", "ann", 30)
            await users.update("ann", {"age": 31})
            async for event in changes:
                assert event.kind == "update"
                break
        assert changes.closed
        changes = db.watch("users", since=event.sequence)
        await users.delete("ann")
        assert (await changes.next()).kind == "delete"
        await changes.close()
        assert await changes.next() is None


asyncio.run(main())
