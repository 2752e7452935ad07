"""asyncio: chunked scans, and the thread on which a call runs."""

from __future__ import annotations

import threading

import pytest

import velocity
import velocity.aio
from support.waiting import run_async
from velocity.py.api.bulk import DELETE_CHUNK as CHUNK


def test_a_scan_over_several_chunks_loses_nothing():
    async def main():
        async with velocity.aio.open() as db:
            users = await db.create_collection("users")
            await users.put_many((f"u{n:05}", {"n": n}) for n in range(3 * CHUNK + 1))
            return [doc["n"] async for doc in users.scan()]

    assert run_async(main()) == list(range(3 * CHUNK + 1))


@pytest.mark.parametrize("reads,writes", [(False, False), (True, True), (False, True)])
def test_only_blocking_calls_run_on_another_thread(reads, writes):
    """A call that may block runs on another thread. Other calls run on the event loop."""
    seen = {}

    async def main():
        async with velocity.aio.open() as db:
            db._runner.reads_may_wait, db._runner.writes_may_wait = reads, writes
            users = await db.create_collection("users")

            def here(name):
                class Watched(str):
                    __slots__ = ()

                    def __eq__(self, other):
                        seen[name] = threading.get_ident()
                        return str.__eq__(self, other)

                    __hash__ = str.__hash__

                return Watched("users")

            await db.put(here("write"), "a", {"n": 1})
            await db.get(here("read"), "a")
            await db.count(here("wait"))
            assert await users.count() == 1

    run_async(main())
    own = threading.get_ident()
    assert set(seen) == {"read", "write", "wait"}
    assert (seen["read"] != own, seen["write"] != own, seen["wait"] != own) == (reads, writes, True)


def test_unbounded_calls_run_off_the_event_loop_even_in_memory():
    seen = []

    class Name(str):
        """Records the threads that look up the collection."""

        __slots__ = ()

        def __eq__(self, other):
            seen.append(threading.get_ident())
            return str.__eq__(self, other)

        __hash__ = str.__hash__

    jobs, own = Name("jobs"), threading.get_ident()

    async def runs_on_loop(call):
        seen.clear()
        await call
        return seen[-1] == own

    async def main():
        async with velocity.aio.open() as db:
            await db.create_collection("jobs")
            await db.put_many(
                "jobs",
                ((f"j{n}", {"state": "new", "n": n, "last": n == 4999}) for n in range(5000)),
            )
            put = velocity.BatchOperation("put", jobs, "a", {})
            assert not await runs_on_loop(db.batch([put]))
            assert not await runs_on_loop(db.transact([], [put], []))

            def claim(**filter):
                return db.find_one_and_update(jobs, filter, {"state": "run"}, "n")

            assert not await runs_on_loop(claim(state="new"))
            await db.create_index("jobs", ["state", "n"])
            await db.find_one("jobs", {"state": "new"}, "n")  # caches the plan
            assert await runs_on_loop(claim(state="new"))
            assert not await runs_on_loop(claim(state="absent"))
            await db.find_one("jobs", {"state": "new", "last": True}, "n")
            assert not await runs_on_loop(claim(state="new", last=True))
            assert await db.count("jobs", {"state": "run"}) == 3

    run_async(main())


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
