"""An asyncio client sends its calls from the event loop, under the rules of the blocking client."""

import asyncio
import os
import signal
import threading
from pathlib import Path

import pytest

import velocity
import velocity.aio
from support.pauses import paused
from support.processes.children import run_in_fork
from support.processes.owner import Owner
from support.random_tasks import compare_with_blocking_calls
from support.tasks import thread_calls, without_thread
from support.waiting import DEADLINE, attempts, eventually, join, run_async, wait_until_set
from velocity._core.limits import check
from velocity.py.rpc.session import HANDLERS

FILES = Path(__file__).parent / "certificates"
TLS = velocity.TLSConfig(FILES / "ca.pem", FILES / "node.pem", FILES / "node.key")
INCREMENT = [{"$set": {"n": {"$add": ["$n", 1]}}}]  # a pipeline, which Python executes
# Makes the owner kill itself before or after it executes an INCREMENT.
DIE = """
import os, signal
from velocity.py.server import guard
execute = guard.handle_call
def answer(db, payload, *rest):
    reply = execute(db, payload, *rest) if {after} or b"$add" not in payload else None
    if b"$add" in payload:
        os.kill(os.getpid(), signal.SIGKILL)
    return reply
guard.handle_call = answer
"""


class Served:
    """A database in this process, with a server of some kind."""

    def __init__(self, db, kind, directory):
        self.db, self.tls = db, TLS if kind == "tls" else None
        self.address = f"unix:{directory}/s" if kind == "unix" else "127.0.0.1:0"
        db.create_collection("c").put("a", {"n": 0})
        self.start()

    def start(self):
        self.server = velocity.serve(self.db, self.address, tls=self.tls)
        [self.address] = self.server.addresses

    def connect(self, timeout=DEADLINE):
        return velocity.aio.connect(self.address, tls=self.tls, timeout=timeout)


@pytest.fixture(params=["unix", "tcp", "tls"])
def served(request, tmp_path):
    with velocity.open() as db:
        yield Served(db, request.param, tmp_path)


@pytest.fixture
def local(tmp_path):
    with velocity.open(tmp_path / "data", sync_writes=True) as db:
        yield Served(db, "unix", tmp_path)


@pytest.fixture
def owner(tmp_path):
    with Owner(tmp_path / "data", share=True) as owner:
        owner.do('db.create_collection("c").put("a", {"n": 0})')
        yield owner


async def check_no_threads(db):
    c = await db.collection("c")
    for call in (
        lambda: c.get("a"),
        lambda: c.get_many(["a"]),
        lambda: c.put("b", {"n": 1}),
        lambda: c.add({}),
        lambda: c.update("b", {"$inc": {"n": 1}}),
        lambda: c.pop("absent", None),
        lambda: c.find({"n": 0}, limit=1),
        lambda: c.count(),
        lambda: c.aggregate([{"$limit": 1}]),
        lambda: c.find_one_and_update({"n": 0}, {"$set": {"seen": True}}),
        lambda: db.get("c", "a"),
        lambda: db.batch([velocity.BatchOperation("put", "c", "b", {})]),
    ):
        await without_thread(call)


def test_ordinary_calls_use_no_thread(served):
    async def main():
        async with served.connect() as db:
            await check_no_threads(db)

    run_async(main())


def test_the_calls_of_a_shared_directory_use_no_thread(owner, tmp_path):
    async def main():
        async with velocity.aio.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
            await check_no_threads(db)

    run_async(main())


def test_a_large_reply_is_decoded_in_a_thread(local):
    async def main():
        async with local.connect() as db:
            c = await db.collection("c")
            await c.put("a", {"items": (items := list(range(100_000)))})
            await without_thread(c.count)
            with thread_calls() as calls:
                [row] = await c.aggregate([{"$match": {}}])
            assert row["items"] == items and len(calls) == 1

    run_async(main())


def test_results_and_errors_are_those_of_the_blocking_calls(served):
    async def main():
        async with served.connect() as db:
            with thread_calls() as calls:
                await compare_with_blocking_calls(db, 1, 300)
            assert len(calls) < 100

    run_async(main())


@pytest.mark.slow
def test_concurrent_tasks_get_their_own_replies_of_any_size(served):
    async def work(c, task):
        for size in (0, 10, 900_000 if task % 8 == 0 else 3000, 1_100_000 if task == 1 else 0):
            fields = {"task": task, f"name{task}": "x" * size}
            await c.put(f"t{task}", fields)
            assert (await c.get(f"t{task}")).fields == fields
            assert (await c.find_one({"task": task})).fields == fields

    async def main():
        async with served.connect() as db:
            c = await db.collection("c")
            await without_thread(lambda: c.get("a"))
            await asyncio.gather(*(work(c, task) for task in range(32)))
            # The server may still count a probe, or a connection that was closed.
            await asyncio.to_thread(eventually, lambda: served.server.clients <= 2 * 16 + 2)

    run_async(main())


def test_a_write_after_a_restart_that_the_loop_has_not_noticed_is_applied_once(served):
    async def main():
        async with served.connect() as db:
            c = await db.collection("c")
            for id, write in (("x", c.put), ("y", c.setdefault)):
                await without_thread(lambda write=write: write("warm", {}))
                served.server.close()
                served.start()
                await write(id, {})
                assert (await c.get(id)).version == 1

    run_async(main())


def test_a_stopping_server_leaves_no_pipelined_write_unknown(tmp_path):
    async def work(c, task):
        for n in range(1, 60):
            assert await c.put(f"t{task}", {}) == n

    def restart(served):
        served.server.close()
        served.start()

    async def main(served):
        async with served.connect() as db:
            c = await db.collection("c")
            await without_thread(lambda: c.put("a", {}))
            await asyncio.gather(
                *(work(c, n) for n in range(8)), asyncio.to_thread(restart, served)
            )

    with velocity.open() as db:
        run_async(main(Served(db, "unix", tmp_path)))


@pytest.mark.slow
@pytest.mark.parametrize("after", [False, True])
def test_a_write_is_resent_only_if_the_killed_owner_had_not_applied_it(owner, tmp_path, after):
    async def main():
        async with velocity.aio.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
            c = await db.collection("c")
            await without_thread(c.count)
            owner.do(DIE.format(after=after))
            if after:
                with pytest.raises(velocity.UnavailableError) as caught:
                    await c.update("a", INCREMENT)
                assert caught.value.outcome == "unknown"
            else:
                await c.update("a", INCREMENT)
            assert (await without_thread(lambda: c.get("a")))["n"] == 1
            assert db.owner == os.getpid()

    run_async(main())


def probe_early(db):
    """Make the loop's idle connections probe the server after 10 ms of silence."""
    [pool] = db._loops._pools.values()
    for driver in pool._drivers:
        driver.connection.silence = 0.01
        driver._monitor(0.01)
    return pool


def test_a_frozen_server_times_out_and_the_outcome_is_unknown(owner, tmp_path):
    async def main():
        address = f"unix:{tmp_path}/data/velocity.sock"
        async with velocity.aio.connect(address, timeout=DEADLINE) as db:
            c = await db.collection("c")
            await without_thread(lambda: c.get("a"))
            await c.put("b", {})
            await without_thread(c.count)
            probe_early(db)
            db._sync._backend.pool.timeout = 0.05
            owner.pause()
            try:
                with thread_calls() as calls:
                    errors = await asyncio.gather(c.get("a"), c.clear(), return_exceptions=True)
            finally:
                owner.stop(signal.SIGCONT)
            assert [each.outcome for each in errors] == ["unknown"] * 2 and not calls

    run_async(main())


def test_a_reply_may_take_longer_than_the_silence_and_outlast_close(local):
    async def main():
        db = await local.connect()
        c = await db.collection("c")
        await without_thread(lambda: c.put("a", {}))
        connection, probes = probe_early(db)._pipeline.connection, threading.Semaphore(0)
        probe = connection.probe
        connection.probe = lambda: (probe(), probes.release())
        with paused("commit"):
            write = asyncio.create_task(c.put("b", {}))
            for _ in range(2):
                assert await asyncio.to_thread(probes.acquire, timeout=DEADLINE)
            await db.close()
        assert await write == 1
        with pytest.raises(velocity.DatabaseClosedError):
            await c.get("a")
        await asyncio.to_thread(eventually, lambda: local.server.clients == 0)

    run_async(main())


def test_cancelling_a_task_stops_its_query_on_the_server(served, monkeypatch):
    begun, stopped = threading.Event(), threading.Event()

    def endless(*args, **kwargs):
        begun.set()
        with pytest.raises(velocity.QueryTimeoutError):
            eventually(check)
        stopped.set()

    async def main():
        async with served.connect() as db:
            c = await db.collection("c")
            await without_thread(c.count)
            monkeypatch.setitem(HANDLERS, "distinct", endless)
            with thread_calls() as calls:
                query = asyncio.create_task(c.distinct("n"))
                await asyncio.to_thread(wait_until_set, begun)
            query.cancel()
            await asyncio.to_thread(wait_until_set, stopped)
            assert query.cancelled() and not calls and await c.count() == 1

    run_async(main())


def test_a_cancelled_task_gets_the_document_that_it_has_claimed(local):
    claimed = []

    async def work(c):
        claimed.append(await c.find_one_and_delete({"n": 0}))
        await asyncio.Event().wait()

    async def main():
        async with local.connect() as db:
            c = await db.collection("c")
            with paused("commit") as syncing:
                task = asyncio.create_task(work(c))
                await asyncio.to_thread(wait_until_set, syncing)
                task.cancel()
                await asyncio.sleep(0)
            await asyncio.wait([task])
            assert task.cancelled() and [each.id for each in claimed] == ["a"]

    run_async(main())


def test_loops_in_turn_in_threads_and_in_a_fork_share_a_client(local):
    async def opened():
        return await local.connect()

    async def read():
        c = await db.collection("c")
        for _ in attempts():
            with thread_calls() as calls:
                assert (await c.get("a"))["n"] == 0
            if not calls:
                break

    async def read_often():
        c = await db.collection("c")
        results.append({(await c.get("a")).id for _ in range(100)})

    async def fork():
        await read()
        assert run_in_fork(lambda: run_async(read())) == ""
        await read()

    db, results = run_async(opened()), []
    for _ in range(10):
        run_async(read())
    eventually(lambda: local.server.clients <= 3)
    threads = [threading.Thread(target=run_async, args=(read_often(),)) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)
    assert results == [{"a"}] * 3
    run_async(fork())
    run_async(db.close())
    eventually(lambda: local.server.clients == 0)
