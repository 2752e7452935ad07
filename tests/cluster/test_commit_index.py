"""The commit index has messages of its own only while a follower waits for it."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually
from velocity.py.cluster.raft.fanout import LISTENING_HEARTBEATS
from velocity.py.cluster.raft.messages import Kind

pytestmark = pytest.mark.slow

WRITES = 6


class Roles:
    """The leader and a follower of a cluster, and the leader's AppendEntries to that follower."""

    def __init__(self, cluster):
        self.cluster, self.leader_name = cluster, cluster.nodes["n1"].cluster.leader()
        self.follower_name = min(set(cluster.nodes) - {self.leader_name})
        self.leader = cluster.nodes[self.leader_name]
        self.follower = cluster.nodes[self.follower_name]
        self.plain = self.leader.create_collection("plain", consistency="strong")
        self.leader.create_collection("loose", consistency="eventual")
        self.follower.list_collections()
        self.sent, consensus = [], self.leader._backend.node._consensus
        send, self.send_entries = consensus.send, consensus.send_entries
        self.announcements = 0  # messages with only the commit index, other than heartbeats

        def record(peer, message):
            if peer == self.follower_name and message["type"] == Kind.APPEND_ENTRIES:
                self.sent.append(message)
            send(peer, message)

        consensus.send, consensus.send_entries = record, self._count_announcement

    def _count_announcement(self):
        self.send_entries()
        self.announcements += not self.sent[-1]["entries"]

    def await_heartbeats(self, count):
        count += len(self.sent)
        eventually(lambda: len(self.sent) >= count)

    def forget_calls(self):
        """Wait until the follower's earlier calls no longer count as waiting."""
        self.await_heartbeats(2 * LISTENING_HEARTBEATS)

    def count_announcements(self):
        """Return the number that some writes with pauses cause."""
        self.forget_calls()
        self.announcements = 0
        for _ in range(WRITES):
            self.plain.put("k", {})
            self.await_heartbeats(1)
        return self.announcements

    def expect_waiting(self):
        eventually(lambda: self.count_announcements() > WRITES / 2)

    def expect_no_waiting(self):
        eventually(lambda: self.count_announcements() == 0)


@pytest.fixture
def roles(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        yield Roles(cluster)


@pytest.mark.parametrize("served", [False, True], ids=["on the node", "on a client"])
@pytest.mark.parametrize("name", ["plain", "loose"])
def test_a_change_stream_waits_until_it_is_closed(roles, name, served):
    with ExitStack() as stack:
        address = roles.cluster.addresses[roles.follower_name]
        db = stack.enter_context(velocity.connect(address)) if served else roles.follower
        with db[name].watch():
            roles.expect_waiting()
        roles.expect_no_waiting()


def test_a_worker_waits_until_it_has_a_job(roles):
    queue = roles.leader.queue("jobs")
    with ThreadPoolExecutor(1) as pool:
        claimed = pool.submit(roles.follower.queue("jobs").claim, wait=DEADLINE)
        roles.expect_waiting()
        queue.put({})
        claimed.result(DEADLINE).done()
    roles.expect_no_waiting()


def test_a_caller_waits_until_it_has_a_lock(roles):
    lock = roles.follower.lock("report")
    with ThreadPoolExecutor(1) as pool:
        with roles.leader.lock("report"):
            acquired = pool.submit(lock.acquire, wait=DEADLINE)
            roles.expect_waiting()
        assert acquired.result(DEADLINE)
    lock.release()


def test_a_weak_read_sees_a_write_without_a_further_one(roles):
    roles.forget_calls()
    roles.plain.put("last", {})
    assert eventually(lambda: roles.follower["plain"].get("last", consistency="local") is not None)


def test_a_follower_that_closes_has_applied_the_last_write(roles):
    roles.forget_calls()
    node = roles.follower._backend.node
    roles.plain.put("last", {})
    index = roles.leader.cluster.position().index
    eventually(lambda: node._consensus.log.last_index >= index)
    roles.cluster.stop(roles.follower_name)
    assert node._consensus.last_applied >= index


def test_a_learner_gets_the_last_write_of_a_leader_that_closes(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE, replication_factor=1) as cluster:
        roles = Roles(cluster)
        roles.forget_calls()
        roles.plain.put("last", {})
        plain = roles.follower["plain"]
        cluster.stop(roles.leader_name)
        assert eventually(lambda: plain.get("last", consistency="local") is not None)
