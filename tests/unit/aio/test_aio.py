"""asyncio: chunked scans, opening and closing."""

import pytest

import velocity
import velocity.aio
from support.waiting import run_async
from velocity.py.api.writes.bulk import DELETE_CHUNK as CHUNK


def test_a_scan_over_several_chunks_loses_nothing():
    async def main():
        async with velocity.aio.open() as db:
            users = await db.create_collection("users")
            await users.put_many((f"u{n:05}", {"n": n}) for n in range(3 * CHUNK + 1))
            return [doc["n"] async for doc in users.scan()]

    assert run_async(main()) == list(range(3 * CHUNK + 1))


def test_open_can_be_awaited_and_closed_twice():
    async def main():
        db = await velocity.aio.open()
        await db.close()
        await db.close()
        assert db.closed
        with pytest.raises(velocity.DatabaseClosedError):
            await db.list_collections()
        with pytest.raises(velocity.DatabaseClosedError):
            await db.__aenter__()
        assert "closed" in repr(db)

    run_async(main())


def test_verify(tmp_path):
    async def main():
        async with velocity.aio.open(tmp_path / "d") as db:
            await db.create_collection("users")
        return await velocity.aio.verify(tmp_path / "d")

    assert run_async(main()).ok
