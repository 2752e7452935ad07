"""Quorum collections: documents that nobody is writing are read while there is no leader."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.pauses import paused
from support.waiting import DEADLINE, eventually, run_async
from velocity import BatchOperation
from velocity.py.aio.database import AsyncVelocityDB
from velocity.py.cluster.raft.timing import Timing
from velocity.py.runtime.runner import Runner
from velocity.py.tools.cli import main


@pytest.mark.slow
def test_quorum_reads_continue_without_a_leader(tmp_path, monkeypatch, capsys):
    with Cluster(tmp_path, timeout=1.5) as cluster:
        one = next(iter(cluster.nodes.values()))
        for level in ("quorum", "strong"):
            one.create_collection(level, consistency=level).put("a", {"n": 1})
        one["quorum"].put("gone", {})
        one["quorum"].delete("gone")
        monkeypatch.setattr(Timing, "election_timeout", 1000.0)  # no further elections
        monkeypatch.setattr(Timing, "election_timeout_max", 1001.0)
        leader = eventually(one.cluster.leader)
        others = [db for name, db in cluster.nodes.items() if name != leader]
        for db in others:
            consensus = db._backend.node._consensus
            eventually(lambda it=consensus: it.election_deadline > it.clock() + 500)
        cluster.nodes[leader]._backend.node._stop("it crashed")  # so that it does not hand over
        cluster.stop(leader)
        for db in others:
            assert db["quorum"]["a"]["n"] == 1
            assert db["quorum"].get("gone") is None and "a" in db["quorum"]
        with pytest.raises(velocity.UnavailableError):
            others[0]["quorum"].put("a", {"n": 2})
        with pytest.raises(velocity.UnavailableError):
            others[0]["strong"].get("a")
        assert others[1]["quorum"].get("b") is None
        monkeypatch.setattr(Timing, "failure_timeout", 0.1)  # a silent leader no longer counts
        assert others[0].cluster.leader() is None
        served = ["--connect", others[0].config.cluster.listen]
        assert main(["status", *served]) == 1
        assert "\n  cluster: node 'n" in capsys.readouterr().out
        assert main(["top", "--count", "0", *served]) == 0


def test_a_read_on_a_follower_counts_once_for_the_cache(tmp_path):
    """Otherwise a loop over all documents would evict the frequently read ones."""
    with Cluster(tmp_path, 2, storage_mode="persistent", timeout=60) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="quorum").put("a", {})
        cluster.agree()
        follower = eventually(
            lambda: [db for name, db in cluster.nodes.items() if db.cluster.leader() != name]
        )[0]
        replica = follower._backend.node.replica.db

        def hits_of_a_read():
            before = replica.stats().cache_hits
            assert follower["jobs"]["a"].version == 1
            return replica.stats().cache_hits - before

        eventually(lambda: hits_of_a_read() == 1)


def ways_to_write(db, client):
    def in_transaction(id):
        with db.transaction() as tx:
            tx.put("stock", id, {})

    return [
        lambda id: db["stock"].put(id, {}),
        lambda id: client["stock"].put(id, {}),
        lambda id: db["stock"].update_where({"_id": id}, {"$set": {"n": 1}}, upsert=True),
        lambda id: client.batch(
            [BatchOperation("put", name, id=id, fields={}) for name in ("jobs", "stock")]
        ),
        lambda id: run_async(AsyncVelocityDB(db, Runner())["stock"].put(id, {})),
        in_transaction,
    ]


def test_writes_wait_for_quorum_size_acknowledgements(tmp_path):
    with Cluster(tmp_path, quorum_size=3, timeout=60) as cluster, ThreadPoolExecutor(12) as threads:
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        follower, slow = (name for name in cluster.nodes if name != leader)
        stock = cluster.nodes[leader].create_collection("stock", consistency="quorum")
        jobs = cluster.nodes[leader].create_collection("jobs", consistency="strong")
        cluster.agree()
        with contextlib.ExitStack() as stack:
            clients = [
                stack.enter_context(velocity.connect(cluster.addresses[each], timeout=60))
                for each in (leader, follower)
            ]
            ways = [
                way
                for each in zip((leader, follower), clients)
                for way in ways_to_write(cluster.nodes[each[0]], each[1])
            ]
            with paused("commit", f"{slow}/journal"):
                writes = [threads.submit(way, f"w{n}") for n, way in enumerate(ways)]
                eventually(lambda: len(stock) == len(ways))
                jobs.put("a", {})
                assert not any(write.done() for write in writes)
            for write in writes:
                write.result(DEADLINE)
        assert stock.update("w0", {"n": 1}) == 2
        cluster.stop(slow)
        jobs.put("b", {})
        with pytest.raises(
            velocity.UnavailableError, match="fewer than quorum_size=3 nodes acknowledged"
        ) as error:
            cluster.nodes[leader]._backend.node.await_acks(3, 0.1)
        assert error.value.outcome == "unknown"
