"""Concurrent calls from one client share a connection and are batched into the Raft log."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.pauses import paused
from support.serving import Raw
from support.waiting import DEADLINE, eventually, join, waitpid
from velocity.py.server.serving import Server
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import CALL, ERROR
from velocity.py.wire.values import encoded

THREADS, WRITES = 12, 20


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, 1, timeout=60) as cluster:
        yield cluster


def together(work):
    threads = [threading.Thread(target=work, args=(n,)) for n in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)


def test_each_thread_gets_its_own_replies(cluster):
    address = cluster.addresses["n1"]
    counts, wrong = [0] * THREADS, []
    with velocity.connect(address) as db:
        jobs = db.create_collection("jobs", consistency="strong")
        jobs.put("shared", {"n": 0})

        def work(n):
            for i in range(WRITES):
                if jobs.put(f"own{n}", {"i": i, "text": "é" * 1000 * i}) != i + 1:
                    wrong.append(n)
                found = jobs.get("shared")
                counts[n] += bool(
                    jobs.compare_and_swap(
                        "shared", value={"n": found["n"] + 1}, expected_version=found.version
                    )
                )
                with pytest.raises(velocity.DuplicateKeyError, match=f"'own{n}'"):
                    jobs.insert(f"own{n}", {})

        together(work)
        assert not wrong
        assert jobs["shared"]["n"] == sum(counts)
        assert db._backend.multiplexer._shared is not None, "no thread waited for another"


def test_follower_reads_share_a_connection_and_see_every_write(tmp_path):
    with Cluster(tmp_path, 2, timeout=60) as cluster:
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        (follower,) = set(cluster.nodes) - {leader}
        made = [
            cluster.nodes[leader].create_collection(level, consistency=level)
            for level in ("strong", "quorum")
        ]
        with velocity.connect(cluster.addresses[follower], timeout=60) as db:
            assert [db[each.name].get("none", 5) for each in made] == [5, 5]
            right = []

            def work(n):
                there, here = made[n % 2], db[made[n % 2].name]
                for _ in range(WRITES):
                    right.append(there.put(f"{n}", {}) == here[f"{n}"].version and "" not in here)

            together(work)
            assert right == [True] * THREADS * WRITES
            assert len(db._backend.pool._idle) <= 2


def test_malformed_call_does_not_stop_a_node(cluster):
    with velocity.connect(cluster.addresses["n1"]) as db:
        jobs = db.create_collection("jobs", consistency="strong")
        jobs.put("a", {})
        call = {"method": "update", "collection": ["jobs", jobs._number], "args": ["a", {}]}
        for wrong in ({"kwargs": 5}, {"args": 5}, {"collection": ["jobs"]}):
            assert db._backend.pool.exchange(CALL, encoded(call | wrong), False).kind == ERROR
        assert jobs.put("a", {}) == 2


def test_fork_has_its_own_connection(cluster):
    with velocity.connect(cluster.addresses["n1"]) as db:
        jobs = db.create_collection("jobs", consistency="strong")
        together(lambda n: [jobs.put(f"{n}", {"i": i}) for i in range(WRITES)])
        child = os.fork()
        if not child:
            together(lambda n: jobs.put(f"child{n}", {}))
            os._exit(0)
        together(lambda n: jobs.put(f"parent{n}", {}))
        assert waitpid(child)[1] == 0
        assert len(jobs) == 3 * THREADS


def test_stopping_node_still_receives_from_its_peers(tmp_path):
    """Otherwise it could not complete a write that is in flight."""
    with Cluster(tmp_path, 2, timeout=60) as cluster, ThreadPoolExecutor() as threads:
        one = cluster.nodes["n1"]
        with velocity.connect(cluster.addresses["n1"], timeout=60) as db:
            jobs = db.create_collection("jobs", consistency="strong")
            with paused("commit", "/n2/journal/"):
                written = threads.submit(jobs.put, "a", {})
                eventually(one._backend.node.writes.calls)
                stopped = threads.submit(cluster.stop, "n1")
                eventually(lambda: one._backend.server._closed)
            assert written.result(DEADLINE) == 1
            stopped.result(DEADLINE)


@pytest.mark.slow
def test_stopping_server_completes_calls_in_flight(cluster):
    """Calls that it has not started go to the next server. No write is duplicated or lost."""
    made = [0] * THREADS
    with velocity.connect(cluster.addresses["n1"], timeout=DEADLINE) as db:
        jobs = db.create_collection("jobs", consistency="strong")
        begun = threading.Barrier(THREADS + 1)

        def work(n):
            jobs.put(f"{n}", {})
            begun.wait(DEADLINE)
            for _ in range(10 * WRITES):
                made[n] = jobs.put(f"{n}", {})

        threads = [threading.Thread(target=work, args=(n,)) for n in range(THREADS)]
        for thread in threads:
            thread.start()
        begun.wait(DEADLINE)
        cluster.stop("n1")
        cluster.start("n1")
        for thread in threads:
            join(thread)
        assert made == [10 * WRITES + 1] * THREADS
        assert [jobs[f"{n}"].version for n in range(THREADS)] == made


def test_call_refused_before_the_shutdown_is_announced_is_resent(cluster, monkeypatch):
    with velocity.connect(cluster.addresses["n1"], timeout=DEADLINE) as db:
        jobs = db.create_collection("jobs", consistency="strong")
        server, multiplexer = cluster.nodes["n1"]._backend.server, db._backend.multiplexer
        with multiplexer._pooled_call, ThreadPoolExecutor() as threads:  # forces multiplexing
            jobs.put("a", {})
            jobs.put("a", {})
            shared = multiplexer._shared
            announcement, close = threading.Lock(), server._close_listeners
            monkeypatch.setattr(
                server,
                "_close_listeners",
                lambda: (announcement.acquire(timeout=DEADLINE), close()),
            )
            with announcement:
                stopped = threads.submit(cluster.stop, "n1")
                eventually(lambda: server._closed)
                written = threads.submit(jobs.put, "a", {})
                eventually(lambda: shared.stopping or written.done())
            stopped.result(DEADLINE)
            cluster.start("n1")
            assert written.result(DEADLINE) == 3


@pytest.mark.slow
def test_a_client_that_is_idle_after_a_large_write_stays_connected(tmp_path, caplog):
    address = f"unix:{tmp_path}/impatient.sock"
    with Cluster(tmp_path, 1) as cluster:
        db = cluster.nodes["n1"]
        with (
            Server(db, [address_of(address)], stall_timeout=1, node=db._backend._hooks),
            velocity.connect(address) as client,
        ):
            client.create_collection("c", consistency="strong").put("a", {"b": bytes(7_000_000)})
            for _ in range(2):
                with Raw(address) as silent:
                    assert silent.read_all() == b""  # after the stall timeout
    assert "incomplete message" not in caplog.text
