"""Reads of tasks on a node are linearizable, and take a thread only if they have to wait."""

import asyncio

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.pauses import paused_raft
from support.waiting import DEADLINE, eventually, run_async
from velocity.py.aio.database import AsyncVelocityDB
from velocity.py.runtime.runner import Runner

pytestmark = pytest.mark.slow


@pytest.fixture
def nodes(tmp_path):
    """The databases of the leader and of both followers."""
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        leader = cluster.nodes["n1"].cluster.leader()
        yield [cluster.nodes[name] for name in sorted(cluster.nodes, key=leader.__ne__)]


async def jobs_of(db):
    return await AsyncVelocityDB(db, Runner()).collection("jobs")


@pytest.mark.parametrize("level", ["strong", "quorum"])
def test_reads_see_each_acknowledged_write_of_another_node(nodes, level):
    nodes[0].create_collection("jobs", consistency=level).create_index("n")
    written = nodes[2]["jobs"]

    async def read(jobs, n):
        one, many, first, found, count = await asyncio.gather(
            jobs.get("a"),
            jobs.get_many(["b", "c"]),
            jobs.find_one({"n": n}),
            jobs.find({"n": n}, limit=1),
            jobs.count({"n": n}),
        )
        assert [each["n"] for each in (one, many[0], first, *found)] == 4 * [n]
        assert (many[1], found.total, count) == (None, 2, 2)

    async def main():
        readers = [await jobs_of(db) for db in nodes[:2]]
        for n in range(30):
            written.put_many({"a": {"n": n}, "b": {"n": n}})
            await asyncio.gather(*(read(jobs, n) for jobs in readers))
        for jobs in readers:
            for id in ("", "x" * 100_000, "\ud800", 1):
                with pytest.raises(velocity.VelocityError) as expected:
                    written.get(id)
                with pytest.raises(expected.type):
                    await jobs.get(id)
        nodes[2].rename_collection("jobs", "old")
        nodes[2].create_collection("jobs", consistency=level).put("a", {"n": 0})
        for jobs in readers:
            for call in (jobs.get("a"), jobs.find_one({"n": 0})):
                with pytest.raises(velocity.NotFoundError):
                    await call
            with pytest.raises(velocity.NotFoundError):
                jobs._sync.find_one({"n": 0})

    run_async(main())


def test_more_tasks_than_threads_share_one_barrier(nodes):
    nodes[0].create_collection("jobs", consistency="strong").put("a", {})
    node = nodes[1]._backend.node

    async def main():
        jobs = await jobs_of(nodes[1])
        await jobs.get("a")
        with paused_raft(node):
            barriers = node._consensus.read_index.number
            cancelled, *tasks = [asyncio.create_task(jobs.get("a")) for _ in range(100)]
            await asyncio.to_thread(eventually, lambda: len(node.reads.waiting) == 100)
            cancelled.cancel()
        assert {each.id for each in await asyncio.gather(*tasks)} == {"a"}
        assert node._consensus.read_index.number == barriers + 1

    run_async(main())


def test_a_loop_of_reads_on_the_leader_lets_other_tasks_run(nodes):
    nodes[0].create_collection("jobs", consistency="strong")

    async def main():
        jobs = await jobs_of(nodes[0])
        await jobs.get("a")
        write = asyncio.create_task(jobs.put("a", {}))
        for _ in range(20_000_000):
            if await jobs.get("a") is not None:
                break
        else:
            pytest.fail("the write has not run")
        await write

    run_async(main())


def test_reads_continue_after_a_snapshot_has_replaced_the_replica(nodes):
    written = nodes[0].create_collection("jobs", consistency="quorum")

    async def main():
        jobs = await jobs_of(nodes[1])
        assert await jobs.get("a") is None
        nodes[0].cluster.resync(nodes[1].config.cluster.node_id)
        written.put("a", {"n": 1})
        assert (await jobs.get("a"))["n"] == 1
        nodes[1].close()
        with pytest.raises(velocity.DatabaseClosedError):
            await jobs.get("a")

    run_async(main())


def test_quorum_reads_need_no_leader(nodes):
    nodes[0].create_collection("jobs", consistency="quorum").put("a", {})

    async def main():
        jobs = await jobs_of(nodes[1])
        await jobs.get("a")
        for db in nodes[1:]:
            db._backend.node._consensus.election._may_campaign = lambda: False
        nodes[0].close()
        assert (await jobs.get("a")).id == "a"

    run_async(main())
