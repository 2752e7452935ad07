"""Bulk writes finish beside other writers, and stop only those of their own collections."""

from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.threads import repeating
from support.waiting import DEADLINE, eventually
from velocity import BatchOperation
from velocity.py.cluster.raft.entries import CallBatch
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.replica import Replica
from velocity.py.cluster.writes import evaluation
from velocity.py.wire.values import encoded

ADD = {"$inc": {"n": 1}}
PIPELINE = [{"$set": {"n": {"$add": ["$n", 1]}}}]
# Each adds 1 to the only document of a collection, with another kind of entry.
WRITES = {
    "by id": lambda db, name: db[name].update("a", ADD),
    "claim": lambda db, name: db[name].find_one_and_update({}, ADD),
    "by filter": lambda db, name: db[name].update_where({}, ADD),
    "effects": lambda db, name: db[name].update_where({}, PIPELINE),
    "batch": lambda db, name: db.batch([BatchOperation("update", name, "a", ADD)]),
    "batch by filter": lambda db, name: db.batch(
        [BatchOperation("update", name, None, ADD, filter={})]
    ),
    "transaction": lambda db, name: db.run_transaction(lambda tx: tx.update(name, "a", ADD)),
}


def proposer_of(db):
    return db._backend.replicated.writer.proposer


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes"), timeout=DEADLINE) as cluster:
        yield cluster


@pytest.fixture
def other(cluster):
    """The node n1, with two collections."""
    db = cluster.nodes["n1"]
    for name in ("users", "orders"):
        db.create_collection(name, consistency="strong").put("a", {"n": 0})
    cluster.agree()
    yield db
    cluster.agree()
    for name in ("users", "orders"):
        db.drop_collection(name)


@pytest.fixture(params=["node", "client"])
def db(cluster, other, request):
    """The node n2, or its client."""
    with velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client:
        yield client if request.param == "client" else cluster.nodes["n2"]


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_a_pause_holds_only_the_writes_to_its_collections(cluster, other, db, write):
    assert proposer_of(other).pause("test", 2 * DEADLINE, ["users"])
    db.list_collections()
    with ThreadPoolExecutor(1) as pool:
        try:
            held = pool.submit(write, db, "users")
            eventually(lambda: cluster.nodes["n2"]._backend.node.writes._pauses.held)
            write(db, "orders")
            assert (db["users"]["a"]["n"], db["orders"]["a"]["n"]) == (0, 1)
        finally:
            proposer_of(other).resume("test")
        held.result(DEADLINE)
    assert db["users"]["a"]["n"] == 1


@pytest.mark.slow
def test_a_lease_outlasts_a_pause_of_its_queue(other, db):
    queue = db.queue("jobs", lease=4)
    queue.put("body")
    job = queue.claim()
    assert proposer_of(other).pause("test", 2 * DEADLINE, ["jobs"])
    try:
        version = queue.jobs[job.id].version
        eventually(lambda: job.lost or queue.jobs[job.id].version >= version + 3)
        assert not job.lost
        job.extend(DEADLINE)
    finally:
        proposer_of(other).resume("test")
    assert job.done()


def test_pauses_are_independent_and_end_without_their_holders(cluster, other):
    proposer = proposer_of(other)
    assert proposer.pause("first", 2 * DEADLINE, ["users"])
    try:
        assert proposer.pause("second", 0.1, ["orders"])
        assert other["orders"].update("a", ADD) == 2
        message = other["users"]._documents._message("delete", ("a",), {})
        with pytest.raises(velocity.UnavailableError) as raised:
            proposer.node.write(message, 0.1)
        assert raised.value.outcome == "not-applied"
    finally:
        proposer.resume("first")
    assert other["users"].update("a", ADD) == 2


@pytest.mark.slow
@pytest.mark.parametrize("write", ["by filter", "effects", "batch by filter"])
def test_a_bulk_write_finishes_while_all_nodes_write_its_matches(cluster, db, write):
    db["users"].put_many((f"u{n}", {"n": 0}) for n in range(3000))
    with ExitStack() as stack:
        logins = [
            stack.enter_context(
                repeating(lambda _, node=node: node["users"].update("a", {"$inc": {"logins": 1}}))
            )
            for node in cluster.nodes.values()
        ]
        WRITES[write](db, "users")
    assert db["users"].count({"n": 1}) == 3001
    assert db["users"]["a"]["logins"] == sum(map(len, logins))


def test_a_write_by_filter_is_atomic_and_has_the_same_events_everywhere(cluster, other):
    users, ids = other["users"], [f"u{n}" for n in range(300)]
    users.create_index("tags")
    users.put_many((id, {"n": 0, "tags": [1, 2]}) for id in ids)
    users.put("z", {"n": "text"})
    with ExitStack() as stack:
        streams = [stack.enter_context(db["users"].watch()) for db in cluster.nodes.values()]
        with pytest.raises(velocity.QueryError):
            users.update_where({}, ADD)
        assert users.update_where({"tags": {"$gt": 0}}, ADD) == users.count({"n": 1}) == 300
        for stream in streams:
            assert [stream.next(DEADLINE).id for _ in ids] == sorted(ids)


@pytest.mark.slow
def test_a_bulk_write_may_take_longer_to_apply_than_the_timeout(cluster, other, monkeypatch):
    monkeypatch.setattr(evaluation, "APPLY_TIME", DEADLINE)
    with velocity.connect(cluster.addresses["n1"], timeout=2) as db, ThreadPoolExecutor(1) as pool:
        users = db["users"]
        with other._backend.node._apply_lock:
            written = pool.submit(users.update_where, {}, ADD)
            assert not wait([written], timeout=2.5).done
        assert written.result(DEADLINE) == 1


def test_a_write_by_filter_finds_what_had_not_expired_at_the_time_of_its_entry(tmp_path):
    members, replies = Members(("n1",), version=3), []
    replica = Replica(str(tmp_path / "r"), {}, members, 1, lambda _, some: replies.extend(some))

    def apply(second, method, *args, **head):
        call = encoded({"method": method, **head, "args": [*args]})
        index = replica.applied[0] + 1
        replica.apply(index, 1, CallBatch(1, index, 0, second * 10**9, [call], 3), members)
        return replies[-1]

    with closing(replica):
        apply(1, "_create_collection", "c")
        named = ["c", replica.db["c"]._number]
        for ttl in (10, 100):
            pairs = [[f"{ttl}/{n}", {"n": 0}] for n in range(10_000)]
            apply(1, "put_many", pairs, collection=named, kwargs={"ttl": ttl})
        assert apply(50, "_write_matches", named, {"n": 0}, ADD) == 10_000
        assert apply(200, "_write_matches", named, {}, None) == 0
