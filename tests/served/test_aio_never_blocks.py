"""No call of velocity.aio blocks the loop while the server is paused or the commit lock is held."""

import asyncio
import inspect
import threading
from collections.abc import Callable
from contextlib import asynccontextmanager, nullcontext, suppress
from functools import partial
from typing import Any, NamedTuple

import pytest

import velocity
from support.clocks import await_renewal
from support.event_loop.cases import LIBRARIES, SUBJECTS, UPDATE, Scene, finish, names_of, prepare
from support.event_loop.obstacles import (
    PATIENCE,
    LoopBlockedError,
    commit_lock,
    obstructed,
    paused,
    run,
)
from support.processes.owner import Owner
from support.processes.serve import ServeProcess
from support.waiting import DEADLINE
from velocity import aio
from velocity.py.runtime.runner import THREADS_MAX

EMBEDDED = "memory-only", "memory-first", "persistent"
CLIENTS = "unix", "tcp", "tls", "shared"
QUICK = "memory-only", "tcp"
EXPECTED = 0.2  # seconds of patience with a call that is known to block


class Way(NamedTuple):
    name: str
    open: Callable[..., Any]  # takes a directory, which only an embedded database uses
    pid: int | None = None


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(name, marks=() if name in QUICK else pytest.mark.slow)
        for name in EMBEDDED + CLIENTS
    ],
)
def way(request, tmp_path_factory):
    name, directory = request.param, tmp_path_factory.mktemp("loop")
    if name == "memory-only":
        yield Way(name, lambda _, **options: aio.open(**options))
    elif name in EMBEDDED:
        yield Way(name, partial(aio.open, storage_mode=name))
    elif name == "shared":
        with Owner(directory, share=True) as owner:
            open = partial(aio.open, directory, share=True, timeout=DEADLINE)
            yield Way(name, lambda _, **options: open(**options), owner.pid)
    else:
        with ServeProcess(directory, name) as server:
            open = partial(aio.from_url, server.url, timeout=DEADLINE)
            yield Way(name, lambda _, **options: open(**options), server.process.pid)


@pytest.fixture
def opened(way, tmp_path):
    """Opens a scene on a new handle, and yields it with `obstructed` for its obstacle."""

    @asynccontextmanager
    async def open(**options):
        async with way.open(tmp_path / "data", **options) as db, Scene(db, tmp_path) as scene:
            yield scene, partial(obstructed, paused(way.pid) if way.pid else commit_lock(db._sync))

    return open


def is_round_trip(way, name):
    """Whether this attribute, which cannot be awaited, is fetched from the server.

    The manual lists these with their awaitable forms, which have cases of their own.
    """
    fetched = [
        "schema",
        "shard",
        "change_count",
        "owner",
        "cancelled",
        "__getitem__",
        *["config"] * (way.name != "shared"),
    ]
    return way.name in CLIENTS and name in fetched


def test_every_class_has_cases():
    assert {kind for kind in vars(aio).values() if inspect.isclass(kind)} == set(SUBJECTS)


def cases():
    for kind in SUBJECTS:
        for name in names_of(kind):
            marks = [pytest.mark.slow] if name in LIBRARIES else []
            marks += [pytest.mark.needs("search")] if name == "search" else []
            yield pytest.param(kind, name, marks=marks)


@pytest.mark.parametrize(("kind", "name"), list(cases()))
def test_call(way, opened, kind, name):
    blocks = is_round_trip(way, name) and kind is not aio.AsyncSnapshot

    async def main():
        async with opened() as (scene, obstruct):
            call = await prepare(scene, kind, name)
            refusals = [velocity.ConfigError] if name == "cluster" else []  # there is no cluster
            with obstruct(EXPECTED if blocks else PATIENCE), suppress(*refusals):
                await finish(call())

    with pytest.raises(LoopBlockedError) if blocks else nullcontext():
        run(main())


@pytest.mark.parametrize("name", ["get", "find", "count", "scan", "cursor", "__aiter__"])
def test_read_of_a_snapshot(opened, name):
    async def main():
        async with opened() as (scene, obstruct):
            snapshot = await scene.snapshot()
            await scene.db.delete(scene.name, "b")
            with obstruct(PATIENCE):
                await finish(getattr(snapshot[scene.name], name)(*["b"] * (name == "get")))

    run(main())


def test_the_awaitable_forms_return_the_values_of_the_properties(opened):
    async def main():
        async with opened() as (scene, _):
            db, typed = scene.db, await scene.typed()
            await db.evolve(scene.name, velocity.Schema(scene.name).add_field("n", "int"))
            assert (await db.fetch_config(), await db.fetch_owner()) == (db.config, db.owner)
            for items in (typed, typed.untyped):
                assert await items.fetch_change_count() == items.change_count
                assert (await items.fetch_schema()).to_dict() == items.schema.to_dict()

    run(main())


@pytest.mark.parametrize("awaits", [0, 2])
def test_a_blocking_call_is_detected_at_any_step(opened, awaits):
    async def main():
        async with opened() as (scene, obstruct):
            items = await scene.collection()
            with pytest.raises(LoopBlockedError), obstruct(EXPECTED):
                for _ in range(awaits):
                    await items.update("a", UPDATE)
                items._sync.update("a", UPDATE)

    run(main())


def test_applying_the_memoize_decorator_blocks_unless_it_runs_in_a_thread(opened):
    """A decorator cannot be awaited, and this one creates its collection at once."""

    async def main():
        async with opened() as (scene, obstruct):
            with pytest.raises(LoopBlockedError), obstruct(EXPECTED):
                scene.db.memoize(main, collection=scene.name)
            with obstruct():
                await asyncio.to_thread(scene.db.memoize, main, collection=f"{scene.name}_2")

    run(main())


def test_opening_and_the_first_calls_by_name(opened, way, tmp_path):
    async def main():
        async with opened() as (scene, obstruct):
            await scene.collection()
            with obstruct():
                async with way.open(tmp_path / "data") as db:
                    if way.name != "memory-only":  # that is another database
                        await finish(db.watch(scene.name))
                        assert await db.update(scene.name, "a", UPDATE) == 2

    run(main())


def test_queries_with_cached_plans_and_large_arguments(opened):
    async def main():
        async with opened() as (scene, obstruct):
            items = await scene.collection()
            await items.create_index("n")
            with obstruct():
                for left in (3, 2, 1):
                    assert await items.count({"n": 1}) == len(await items.find({"n": 1})) == left
                    assert await items.find_one_and_update({"n": 1}, UPDATE)
                await items.put("large", {"bytes": bytes(4 << 20)})  # exceeds a socket's buffer
                await asyncio.gather(*(items.add({"bytes": bytes(50_000)}) for _ in range(40)))
                assert await items.count() == 44

    run(main())


@pytest.mark.parametrize("upsert", [False, True], ids=["in the core", "in Python"])
def test_a_transaction_that_has_to_wait_takes_effect_once(opened, upsert):
    async def main():
        async with opened() as (scene, obstruct):
            items, job = await scene.collection(), await scene.job()
            with obstruct():
                async with scene.db.transaction() as tx:
                    await tx.update(scene.name, "a", UPDATE)
                    if upsert:
                        await tx.update(scene.name, "new", UPDATE, upsert=True)
                        await tx.done(job)
            assert (await items.get("a"))["n"] == 2
            assert (await items.count(), await job.done()) == (3 + upsert, not upsert)

    run(main())


def test_a_job_is_renewed_while_the_end_of_its_block_waits_for_a_thread():
    async def main():
        async with aio.open() as db:
            queue, resume = await db.queue("jobs", lease=3600), threading.Event()
            id = await queue.put("body")
            job = await (await queue.claim()).__aenter__()
            due = (await queue.get(id)).due
            try:
                for _ in range(THREADS_MAX):
                    db._runner.start(partial(resume.wait, DEADLINE))
                with obstructed(commit_lock(db._sync)):
                    leaving = asyncio.create_task(job.__aexit__(None, None, None))
                    await asyncio.sleep(0)
                await_renewal(job._sync)
                assert queue._sync.get(id).due > due
            finally:
                resume.set()
            await leaving
            assert await queue.get(id) is None

    run(main())


def test_a_write_that_has_to_wait_keeps_the_items_of_an_iterator(opened):
    async def main():
        async with opened(default=list) as (scene, obstruct):
            items = await scene.collection()
            with obstruct():
                async with scene.db.transaction() as tx:
                    await tx.put(scene.name, "a", {"items": iter([1, 2])})
            assert (await items.get("a"))["items"] == [1, 2]

    run(main())


def test_waits_that_are_woken_or_cancelled(opened):
    async def main():
        async with opened() as (scene, obstruct):
            queue, lock, watch = await scene.queue(), await scene.lock(), await scene.watch()
            await lock.acquire()
            await watch.next()
            listener = await queue.listener("never")
            with obstruct():
                woken = asyncio.create_task(queue.claim("late", wait=None))
                waits = [
                    asyncio.create_task(queue.claim("never", wait=None)),
                    asyncio.create_task(queue.wait("a")),
                    asyncio.create_task(scene.db.lock(scene.name).acquire()),
                    asyncio.create_task(watch.next()),
                ]
                await queue.counts()
                await queue.put("body", topic="late")
                assert (await woken).topic == "late"
                assert all(each.cancel() for each in waits)
                await asyncio.wait(waits)
                listener.close()

    run(main())


def test_a_watch_that_is_still_opening_sees_later_writes(opened):
    async def main():
        async with opened() as (scene, obstruct):
            items = await scene.collection()
            for id in "vwxyz":
                with obstruct():
                    watch = items.watch()
                await items.put(id, {})
                assert (await watch.next(0)).id == id
                await watch.close()

    run(main())


def test_a_watch_that_is_closed_dropped_or_invalid(opened):
    async def main():
        async with opened() as (scene, obstruct):
            items = await scene.collection()
            dropped = [await items.watch().__aenter__()]
            with obstruct():
                dropped.clear()
                await (watch := items.watch()).close()
                assert watch.closed and await watch.next() is None
                with pytest.raises(velocity.HistoryLostError):
                    await items.watch(since=2**62).__aenter__()
                assert await items.count() == 3

    run(main())


def test_a_watch_that_opens_promptly_is_open_when_the_call_returns(opened, monkeypatch):
    monkeypatch.setattr("velocity.py.aio.watch.OPENING_WAIT", DEADLINE)

    async def main():
        async with opened() as (scene, _):
            items = await scene.collection()
            with pytest.raises(velocity.HistoryLostError):
                items.watch(since=2**62)
            watch = items.watch()
            items._sync.put("other", {})  # which does not wait for the opening
            assert (await watch.next(DEADLINE)).id == "other"
            await watch.close()

    run(main())
