"""An embedded call runs on the event loop unless it would wait, or its work has no small bound."""

import asyncio
import contextlib
import dataclasses
import errno
import itertools
import os
from functools import partial

import pytest

import velocity
import velocity.aio
from support.backends import MODES
from support.faults import fault
from support.pauses import paused
from support.random_tasks import compare_with_blocking_calls
from support.tasks import thread_calls, uses_thread, without_thread
from support.waiting import attempts, eventually, repeat_until, run_async
from velocity._core.engine import count_calls


@dataclasses.dataclass
class Job:
    state: str
    n: int


@pytest.fixture
def run(tmp_path):
    """Runs a test with a database, and a collection with an index on (state, n)."""

    def run(test, mode="persistent", count=20, **settings):
        async def main():
            path = None if mode == "memory-only" else tmp_path / "data"
            async with velocity.aio.open(path, storage_mode=mode, **settings) as db:
                jobs = await db.create_collection("jobs")
                await jobs.create_index(["state", "n"])
                await jobs.put_many((f"j{n}", {"state": "new", "n": n}) for n in range(count))
                await test(db, jobs)

        run_async(main())

    return run


@pytest.mark.parametrize("mode", MODES)
def test_short_calls_on_cached_data_use_no_thread(run, mode):
    async def test(db, jobs):
        typed, new = await db.collection("jobs", type=Job), {"state": "new"}
        fresh = map(str, itertools.count())
        for call in (
            lambda: jobs.get("j1"),
            lambda: jobs.get_many(["j1", "absent"]),
            lambda: jobs.put("a", {"n": 1}),
            lambda: jobs.put_many([("b", {}), ("c", {})]),
            lambda: jobs.add({}),
            lambda: jobs.replace("a", {"n": 1}),
            lambda: jobs.update("a", {"$inc": {"n": 1, "m.k": 1}}),
            lambda: jobs.compare_and_swap("a", None, {"n": 1}),
            lambda: jobs.setdefault(next(fresh), {}),
            lambda: jobs.delete("b"),
            lambda: jobs.pop("c", None),
            lambda: jobs.count(),
            lambda: jobs.count(new),
            lambda: jobs.find(new, sort="n", limit=3),
            lambda: jobs.find_one(new, sort="n", fields=["n"]),
            lambda: jobs.find_one_and_update(new, {"$set": {"seen": True}}, sort="n"),
            lambda: jobs.find_one_and_update({"state": "absent"}, {"$set": {"n": 0}}, sort="n"),
            lambda: db.put("jobs", "a", {}),
            lambda: db.find_one("jobs", new, sort="n"),
            lambda: typed.put("t", Job("typed", 1)),
            lambda: jobs.find_one_and_delete(new, sort="n"),
        ):
            await without_thread(call)
        assert await without_thread(lambda: typed.get("t")) == Job("typed", 1)

    run(test, mode)


@pytest.mark.parametrize("mode", ["memory-only", "persistent"])
def test_unbounded_calls_use_a_thread(run, mode):
    async def test(db, jobs):
        await jobs.update("j1999", {"last": True})
        last = {"state": "new", "last": True}
        for _ in range(2):  # the second time, each has a cached plan
            for call in (
                db.batch([velocity.BatchOperation("put", "jobs", "a", {})]),
                jobs.get_many([f"j{n}" for n in range(200)]),
                jobs.put_many([(f"k{n}", {}) for n in range(200)]),
                jobs.find({"state": "new"}),
                jobs.find_one({"n": -1}),
                jobs.find_one(last, sort="n"),
                jobs.count(last),
                jobs.count({"_id": {"$gt": "j"}, "last": True}),
                jobs.find_one_and_update(last, {"$inc": {"claims": 1}}, sort="n"),
            ):
                assert await uses_thread(call)
        assert (await jobs.get("j1999"))["claims"] == 2
        assert (
            await without_thread(lambda: jobs.find({"state": "new"}, sort="n", limit=3))
        ).total == 2000

    run(test, mode, count=2000)


@pytest.mark.parametrize(
    "update", [{"$pull": {"items": {"$gt": 0}}}, [{"$set": {"items": {"$range": [0, 1]}}}]]
)
def test_updates_that_python_computes_use_a_thread(run, update):
    async def test(db, jobs):
        tx = db.transaction()
        for call in (
            lambda: jobs.update("a", update),
            lambda: jobs.find_one_and_update({"_id": "a"}, update),
            lambda: tx.update("jobs", "a", update),
        ):
            await jobs.put("a", {"items": [0, 1]})
            assert await uses_thread(call())
        await tx.commit()
        assert await jobs.get("a") == {"items": [0]}

    run(test, "memory-only")


@pytest.mark.parametrize(
    "settings",
    [{"mode": "memory-only"}, {"mode": "persistent"}, {"sync_writes": True}],
    ids=["memory-only", "persistent", "synced"],
)
def test_results_and_errors_are_those_of_the_blocking_calls(run, settings):
    async def test(db, jobs):
        with thread_calls() as calls:
            await compare_with_blocking_calls(db, repr(settings), 400)
        assert 0 < len(calls) < 380

    run(test, **settings)


def test_a_declined_call_has_no_effect_and_is_counted_once(run):
    async def test(db, jobs):
        await jobs.find_one_and_update({"state": "absent"}, {"n": 0}, sort="n")  # caches its plan
        count_calls(jobs._sync._engine)
        new = {"state": "new"}
        assert await uses_thread(jobs.put("a", {"n": 0}))
        assert await uses_thread(jobs.update("a", {"$inc": {"n": 1}}))
        assert await uses_thread(jobs.put_many([("b", {})]))
        assert await uses_thread(jobs.find_one(new, sort="n"))
        assert await uses_thread(jobs.find_one_and_update(new, {"$inc": {"claims": 1}}, sort="n"))
        counts = {name: each["count"] for name, each in (await db.calls()).items()}
        names = "put", "update", "batch", "find", "find_one_and_update"
        assert [counts[name] for name in names] == [1] * 5
        await without_thread(lambda: jobs.get("a"))
        assert [(each.version, each.fields) for each in await jobs.get_many(["a", "b", "j0"])] == [
            (2, {"n": 1}),
            (1, {}),
            (2, {"state": "new", "n": 0, "claims": 1}),
        ]

    run(test, sync_writes=True)


def test_a_declined_call_consumes_no_iterator(run):
    async def test(db, jobs):
        assert await jobs.put_many(iter([("a", {}), ("b", {})])) == 2
        assert await jobs.put_many([iter(("c", {"list": [1, 2]}))]) == 1
        assert await jobs.delete_many(iter(["a", "b"])) == 2
        assert [each.id for each in await jobs.get_many(iter(["c"]))] == ["c"]
        await jobs.put("d", {"list": iter([1, 2])})
        await jobs.update("c", {"$set": {"more.list": iter([3])}})
        assert (await jobs.get("d"))["list"] == [1, 2]
        assert (await jobs.get("c"))["more"] == {"list": [3]}

    run(test, sync_writes=True, default=list)


@pytest.mark.parametrize("mode", MODES)
def test_a_busy_task_lets_others_run(run, mode):
    async def until_another_has_run(call):
        other = asyncio.create_task(asyncio.sleep(0))
        for _ in repeat_until(other.done):
            await call()

    async def test(db, jobs):
        for call in (lambda: jobs.get("j1"), lambda: db.get("jobs", "j1"), lambda: jobs.count()):
            await without_thread(partial(until_another_has_run, call))

    run(test, mode)


def test_tasks_that_make_one_call_keep_their_order(run, monkeypatch):
    async def test(db, jobs):
        order = []

        async def read(n):
            await jobs.get("j1")
            order.append(n)

        monkeypatch.setattr("velocity.py.runtime.runner.TURN", 0.0)
        await asyncio.gather(*map(read, range(100)))
        assert order == list(range(100))

    run(test, "memory-only")


def test_an_inline_write_that_is_cancelled_has_not_happened(run):
    async def test(db, jobs):
        for id in map(str, attempts_numbered()):
            versions = [0]

            async def write(id=id, versions=versions):
                for _ in attempts():
                    versions.append(await jobs.put(id, {}))

            with thread_calls() as calls:
                task = asyncio.create_task(write())
                await asyncio.sleep(0)
                task.cancel()
                await asyncio.wait([task])
            if not calls:
                break
        assert task.cancelled() and (await jobs.get(id)).version == versions[-1] > 0

    def attempts_numbered():
        return (number for number, _ in enumerate(attempts()))

    run(test)


async def until_claimed(jobs):
    """A write is visible while it waits for its sync."""
    await asyncio.to_thread(eventually, lambda: jobs._sync["j0"]["state"] == "run")


def test_a_cancelled_task_gets_the_document_that_it_has_claimed(run):
    async def test(db, jobs):
        claimed = []

        async def work():
            claimed.append(
                await jobs.find_one_and_update({"state": "new"}, {"state": "run"}, sort="n")
            )
            await asyncio.Event().wait()

        with paused("commit"):
            task = asyncio.create_task(work())
            await until_claimed(jobs)
            for _ in range(2):
                task.cancel()
                await asyncio.sleep(0)
        await asyncio.wait([task])
        assert task.cancelled() and [each.id for each in claimed] == ["j0"]

    run(test, sync_writes=True)


def test_a_cancelled_claim_without_a_match_raises_the_cancellation(run):
    async def test(db, jobs):
        task = asyncio.create_task(jobs.find_one_and_update({"absent": 1}, {"state": "run"}))
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled()

    run(test)


def test_a_timeout_that_a_claim_outlasts_cancels_nothing_later(run):
    async def test(db, jobs):
        async def expire(limit):
            await until_claimed(jobs)
            limit.reschedule(0)
            await asyncio.sleep(0)
            await asyncio.sleep(0)
            blocked.__exit__(None, None, None)

        blocked = paused("commit")
        async with asyncio.timeout(None) as limit:
            blocked.__enter__()
            expiring = asyncio.create_task(expire(limit))
            job = await jobs.find_one_and_update({"state": "new"}, {"state": "run"}, sort="n")
        await expiring
        await asyncio.sleep(0)
        assert limit.expired() and job.id == "j0"

    run(test, sync_writes=True)


def reads_page_cache(path):
    """Whether the file system supports reads that do not wait."""
    path.write_bytes(b"x")
    with path.open("rb") as file, contextlib.suppress(AttributeError, OSError):
        return os.preadv(file.fileno(), [bytearray(1)], 0, os.RWF_NOWAIT) == 1
    return False


@pytest.mark.parametrize("compacted", [False, True])
def test_a_cold_document_is_read_from_the_page_cache(run, tmp_path, compacted):
    async def test(db, jobs):
        documents = {f"c{n}": {"n": n, "text": "x" * 2000} for n in range(1500)}
        await jobs.put_many(documents.items())
        if compacted:
            await db.compact()
        ids, misses = iter(documents), (await db.stats()).cache_misses
        with fault("read", errno.EIO), pytest.raises(velocity.StorageError):
            for id in ids:
                await jobs.get(id)
        threaded = 0
        for id in itertools.islice(ids, 100):
            with thread_calls() as calls:
                assert (await jobs.get(id)).fields == documents[id]
            threaded += len(calls)
            await jobs.update(other := next(ids), {"$inc": {"n": 1}})
            assert (await jobs.get(other))["n"] == documents[other]["n"] + 1
        misses = (await db.stats()).cache_misses - misses
        assert misses > (threaded + 100 if reads_page_cache(tmp_path / "probe") else 0)

    run(test, cache_size=1)
