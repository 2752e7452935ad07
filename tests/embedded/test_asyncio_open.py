"""velocity.aio.open, and calls that never block the event loop on disk I/O."""

import asyncio
import inspect
import threading

import pytest

import velocity
import velocity.aio
from support.store import contents
from support.waiting import DEADLINE, run_async
from velocity import (
    BatchOperation,
)
from velocity._core import engine


@pytest.fixture
def settings(store):
    settings = store.settings()
    settings.setdefault("data_dir", None)
    return settings


def test_open_by_await_and_by_async_with(settings):
    async def main():
        db = await velocity.aio.open(**settings)
        await db.create_collection("users")
        await db.insert("users", "a", {"n": 1})
        await db.close()
        await db.close()
        async with velocity.aio.open(**settings) as db:
            return await db.list_collections()

    assert run_async(main()) == ([] if settings["data_dir"] is None else ["users"])


def test_open_rejects_invalid_settings(settings, store):
    async def main():
        with pytest.raises(velocity.ConfigError, match="colour"):
            async with velocity.aio.open(**settings, colour="red"):
                pass
        if settings["data_dir"]:
            async with velocity.aio.open(**settings):
                with pytest.raises(velocity.ConfigError, match="sync_writes"):
                    await velocity.aio.open(**settings, sync_writes=True)

    run_async(main())


def test_every_method_has_an_async_counterpart():
    """The async classes have every public member of the sync ones, with methods as coroutines."""
    pairs = [
        (velocity.VelocityDB, velocity.aio.AsyncVelocityDB),
        (velocity.Collection, velocity.aio.AsyncCollection),
    ]
    not_awaited = {
        "aggregate_cursor",
        "cursor",
        "lock",
        "memoize",
        "snapshot",
        "transaction",
        "watch",
    }
    for sync, mirror in pairs:
        names = {name for name in dir(sync) if not name.startswith("_")}
        assert names <= set(dir(mirror)), names - set(dir(mirror))
        for name in names:
            if callable(getattr(sync, name)) and name not in not_awaited:
                method = getattr(mirror, name)
                assert inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(method), (
                    name
                )


@pytest.mark.needs("directory")
def test_blocking_calls_run_outside_the_loop_thread(durable):
    """Blocking work runs on another thread, as shown by which thread consumes the arguments."""

    async def main():
        loop_thread = threading.get_ident()
        threads = []

        def pairs(tag):
            threads.append(threading.get_ident())
            yield tag, {}

        async with velocity.aio.open(**durable.settings(sync_writes=True)) as db:
            users = await db.create_collection("users")
            await users.put_many(pairs("a"))
            await users.insert_many(pairs("b"))
            await users.delete_many(id for id, _ in pairs("a"))
            await db.batch(BatchOperation("put", "users", id=id, fields=f) for id, f in pairs("c"))
            assert len(threads) == 4
            assert loop_thread not in threads
            return await users.count()

    assert run_async(main()) == 2
    with durable.open() as db:
        assert contents(db["users"]) == {"b": (1, {}), "c": (1, {})}


def test_loop_keeps_running_during_syncs(durable):
    """Each sync is held until the event loop has run a callback, which a blocked loop cannot."""

    async def main():
        loop, turned = asyncio.get_running_loop(), []

        def hold_syncs(point, *_):
            if point == "sync":
                turn = threading.Event()
                loop.call_soon_threadsafe(turn.set)
                turned.append(turn.wait(DEADLINE / 3))

        async with velocity.aio.open(**durable.settings(sync_writes=True)) as db:
            users = await db.create_collection("users")
            engine.file_watch(hold_syncs)
            for call in (
                lambda: users.put("a", {}),
                lambda: users.insert("b", {}),
                lambda: users.update("a", {"n": 1}),
                lambda: users.compare_and_swap("a", {"n": 1}, {"n": 2}),
                lambda: users.delete("b"),
                lambda: db.flush(),
                lambda: db.compact(),
                lambda: db.create_collection("more"),
                lambda: db.drop_collection("more"),
            ):
                await call()
                assert turned and all(turned)
            engine.file_watch(None)

    run_async(main())
