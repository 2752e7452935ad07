"""Real nodes keep their leader while their state machines are blocked."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.pauses import paused_raft
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity.py.cluster.raft.timing import Timing
from velocity.py.wire.errors import OUTCOME_TEXT


def test_heartbeats_continue_while_every_node_applies_a_long_entry(tmp_path):
    with Cluster(tmp_path, timeout=60) as cluster, ThreadPoolExecutor(1) as threads:
        jobs = cluster.nodes["n1"].create_collection("jobs", consistency="strong")
        cluster.agree()
        nodes, done = [db._backend.node for db in cluster.nodes.values()], threading.Event()
        for node in nodes:  # occupy its applying thread
            node._enqueue(node._consensus.applier.submit, lambda: wait_until_set(done))
        try:
            eventually(lambda: all(node._apply_lock.locked() for node in nodes))
            index = threads.submit(jobs.create_index, "n")
            later = nodes[0]._consensus.clock() + Timing.quorum_timeout
            eventually(lambda: sum(n._consensus.election.last_contact > later for n in nodes) >= 2)
            assert not index.done()
        finally:
            done.set()
        index.result(DEADLINE)


def test_quorum_reads_of_different_documents_share_a_barrier(tmp_path):
    with Cluster(tmp_path, 2, timeout=60) as cluster, ThreadPoolExecutor(8) as threads:
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        cluster.nodes[leader].create_collection("stock", consistency="quorum")
        (follower,) = (db for name, db in cluster.nodes.items() if name != leader)
        stock, node = follower["stock"], follower._backend.node

        def barriers_of_eight_reads():
            with paused_raft(node):
                before = node._consensus.read_index.number
                reads = [threads.submit(stock.get, f"d{n}") for n in range(8)]
                eventually(lambda: len(node.reads.waiting) == 8)
            assert [read.result(DEADLINE) for read in reads] == [None] * 8
            return node._consensus.read_index.number - before

        eventually(lambda: barriers_of_eight_reads() == 1)


def test_closing_does_not_report_an_applied_write_as_not_applied(tmp_path):
    with Cluster(tmp_path, 1) as cluster, ThreadPoolExecutor(1) as threads:
        node = cluster.nodes["n1"]._backend.node
        waiting = threads.submit(node.await_acks, 2, 60)
        eventually(lambda: node.reads.busy)
        cluster.stop("n1")
        with pytest.raises(velocity.DatabaseClosedError, match=OUTCOME_TEXT["unknown"]):
            waiting.result(DEADLINE)
