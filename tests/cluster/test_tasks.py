"""velocity.aio on a node and as its client.

Single-document calls use no thread and never block the event loop.
"""

import asyncio
import contextlib
from functools import partial

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.nodes import Nodes
from support.pauses import paused_raft
from support.waiting import DEADLINE, eventually, run_async
from velocity import aio
from velocity.py.aio.database import AsyncVelocityDB
from velocity.py.runtime.runner import Runner

TASKS = 100


@contextlib.asynccontextmanager
async def opened(cluster, client):
    """Yield the database that the tasks use, and that of the node n1."""
    config = cluster.config("n1")
    async with contextlib.AsyncExitStack() as stack:
        db = own = await stack.enter_async_context(
            aio.open(config.data_dir, cluster=config.cluster, **cluster.settings)
        )
        if client:
            db = await stack.enter_async_context(aio.connect(config.cluster.listen, timeout=60))
        yield db, own


@pytest.mark.slow
@pytest.mark.parametrize("client", [False, True], ids=["embedded", "client"])
def test_concurrent_tasks_each_get_their_own_reply(tmp_path, client):
    async def work(jobs, id):
        assert await jobs.insert(id, {"n": 0}) == 1
        with pytest.raises(velocity.DuplicateKeyError, match=f"'{id}'"):
            await jobs.insert(id, {})
        with pytest.raises(velocity.SchemaError):
            await jobs.put(id, {"n": object()})
        assert await jobs.update(id, {"id": id}, ttl=3600) == 2
        assert await jobs.update(id, {"$inc": {"n": 1}}) == 3
        assert (await jobs.compare_and_swap(id, {"n": 1}, {"n": 2})).success
        assert (await jobs.get(id)).fields == {"n": 2, "id": id}
        assert await jobs.replace(id, fields={}, consistency="strong") == 5
        assert await jobs.delete(id) is True
        assert await jobs.get(id, work) is work

    async def main():
        async with opened(Cluster(tmp_path, 1, timeout=60), client) as (db, own):
            node = own._sync._backend.node
            jobs = await db.create_collection("jobs", consistency="strong")
            await jobs.put("a", {})
            with paused_raft(node):  # all writes are queued at once
                given_up, *tasks = [asyncio.create_task(work(jobs, f"j{n}")) for n in range(TASKS)]
                await asyncio.to_thread(eventually, lambda: len(node.writes.calls()) == TASKS)
                given_up.cancel()
            await asyncio.gather(*tasks)
            assert await jobs.keys() == ["a", "j0"]

    run_async(main())


@pytest.mark.slow
def test_calls_time_out_without_a_majority_and_do_not_block_the_loop(tmp_path):
    with Cluster(tmp_path, 2, storage_mode="memory-first", timeout=60) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong")
    cluster.settings["timeout"] = 0.5  # a call that completes before its task waits would not yield

    async def main(client):
        async with opened(cluster, client) as (db, _):
            jobs = db["jobs"]
            for call in (jobs.get("a"), db.get("jobs", "a"), jobs.put("a", {}), jobs.get("a")):
                loop_ran = asyncio.Event()
                asyncio.get_running_loop().call_soon(loop_ran.set)
                with pytest.raises(
                    velocity.UnavailableError, match="A majority of the voters"
                ) as error:
                    await call
                assert error.value.outcome == "not-applied" and loop_ran.is_set()
        with pytest.raises(velocity.DatabaseClosedError):
            await jobs.put("a", {})

    for client in (False, True):
        run_async(main(client))


def test_writes_of_one_loop_iteration_share_a_log_entry(tmp_path):
    """Even if the node's own thread runs between them."""

    async def write(db):
        jobs, node = AsyncVelocityDB(db, Runner())["jobs"], db._backend.node

        async def put(n):
            node._drive(wait=True)
            await jobs.put(f"j{n}", {})

        await asyncio.gather(*map(put, range(20)))

    with Cluster(tmp_path, 1) as cluster:
        db = cluster.nodes["n1"]
        jobs = db.create_collection("jobs", consistency="strong")
        run_async(write(db))
        stamps = sorted(each._stamp for each in jobs.scan())
        assert stamps == list(range(stamps[0], stamps[0] + 20))


@pytest.mark.slow
@pytest.mark.parametrize("stop", [Nodes.stop, Nodes.kill])
def test_writes_of_tasks_and_threads_apply_once_across_a_restart(tmp_path, stop):
    unknown, begun, restarted = [], set(), asyncio.Event()

    async def work(jobs, id, put):
        version, is_last = 0, False
        while not is_last:
            is_last = restarted.is_set()
            try:
                assert await put(id, {}) == (version := version + 1)
            except velocity.UnavailableError as error:
                assert error.outcome == "unknown"
                unknown.append(id)
                await restarted.wait()  # a dying process closes its connections one by one
                stored = await jobs.put(id, {})
                assert stored - version in (1, 2)
                version = stored
            begun.add(id)

    async def restart():
        await asyncio.to_thread(eventually, lambda: len(begun) == TASKS)
        await asyncio.to_thread(stop, nodes, "n1")
        await asyncio.to_thread(nodes.start, "n1")
        restarted.set()

    async def main():
        async with aio.connect(nodes.address("n1"), timeout=DEADLINE) as db:
            jobs = await db.create_collection("jobs", consistency="strong")
            await jobs.put("a", {})
            puts = [jobs.put] * (TASKS - 3) + [partial(asyncio.to_thread, jobs._sync.put)] * 3
            await asyncio.gather(restart(), *(work(jobs, f"{n}", p) for n, p in enumerate(puts)))

    with Nodes(tmp_path) as nodes:
        nodes.start("n1")
        run_async(main())
    assert stop is Nodes.kill or not unknown
