"""Calls end by their deadlines, and `cluster.settle` makes an unknown outcome final."""

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import permutations

import pytest

import velocity
import velocity.aio
from support.cluster.clusters import ROOT, Cluster
from support.cluster.deployment import retried
from support.cluster.nodes import Nodes
from support.cluster.raft_logs import stored
from support.pauses import paused_raft
from support.waiting import DEADLINE, eventually, run_async
from velocity import QueryTimeoutError, UnavailableError
from velocity._core.waiting import PendingRequest, Wait, steady_clock
from velocity.py.api.writes.outcomes import add_attempt, add_progress
from velocity.py.cluster.raft.entries import NO_DEADLINE, CallBatch, pack, unpack, with_time
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state import fences
from velocity.py.cluster.state.replica import Replica
from velocity.py.wire.tickets import ticket_for
from velocity.py.wire.values import encoded

NAMES = "n1", "n2", "n3"
PATIENT = 100 * DEADLINE  # a timeout that no test outlasts
MEMBERS = Members(("n1",), version=3)


def documented_deposit(*arguments):
    with open(f"{ROOT}/docs/reference/errors.md") as page:
        source = re.search(r"def deposit.*?(?=```)", page.read(), re.DOTALL)[0]
    exec(source, names := {"velocity": velocity})
    return names["deposit"](*arguments)


@pytest.fixture(scope="module")
def processes(tmp_path_factory):
    settings = tmp_path_factory.mktemp("settings") / "node.toml"
    settings.write_text(f"timeout = {PATIENT}")
    with Nodes(tmp_path_factory.mktemp("nodes")) as nodes:
        for name in NAMES:
            nodes.start(name, None if name == "n1" else "n1", flags=["--config", str(settings)])
        nodes.links.add("client")
        with nodes.connect() as db:
            eventually(lambda: all(each.role != "learner" for each in db.cluster.members()))
            db.create_collection("accounts", consistency="strong")
            users = db.create_collection("users", consistency="strong")
            users.put_many((str(n), {"n": n}) for n in range(3000))
        yield nodes


@pytest.fixture
def nodes(processes):
    final_balance(processes)
    with processes.connect() as db:
        retried(lambda: db["accounts"].put("a", {"balance": 0, "deposits": []}))
    return processes


def final_balance(nodes):
    """End all faults, and return the balance once every node has committed a later write."""
    nodes.links.heal()
    for name in NAMES:
        nodes.resume(name)
    for name in NAMES:
        with connect(nodes, name) as db:
            retried(lambda: db["accounts"].put("other", {}))
            account = db["accounts"].get("a")
    return account and account["balance"]


def connect(nodes, *names, timeout=DEADLINE):
    return velocity.connect(*map(nodes.address, names), timeout=timeout)


def ordered(nodes, first):
    """Return the names of the nodes, beginning with a "leader" or a "follower"."""
    leader = nodes.leader()
    return sorted(NAMES, key=lambda name: (name == leader) != (first == "leader"))


def increment(accounts):
    return accounts.update("a", {"$inc": {"balance": 1}})


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("fault", ["cut off", "paused", "deaf"])
def test_documented_procedure_reports_what_became_of_a_write(nodes, role, fault):
    """A deaf node's entry commits without its knowledge: if it was the leader, under the next."""
    faulty, *others = names = ordered(nodes, role)

    class Database:
        """Begins the fault after the lookup of the collection, so that it hits the write."""

        def __getitem__(self, name):
            self.cluster, collection = db.cluster, db[name]
            collection.get("a")
            if fault == "deaf":
                nodes.links.cut(*((other, faulty) for other in others))
            else:
                (nodes.pause if fault == "paused" else nodes.links.isolate)(faulty)
            return collection

    with connect(nodes, *names, timeout=5) as db:
        is_made = documented_deposit(Database(), "a", 7, "d1")
        assert final_balance(nodes) == 7 * is_made


@pytest.mark.slow
@pytest.mark.parametrize("link", ["to the node", "to the leader"])
def test_settled_write_has_no_effect_when_it_arrives_before_its_deadline(nodes, link):
    follower, _, leader = ordered(nodes, "follower")
    delayed = velocity.connect(f"unix:{nodes.directory}/client/{follower}", timeout=PATIENT)
    with ThreadPoolExecutor() as pool, delayed, connect(nodes, leader) as db:
        accounts = delayed["accounts"]
        accounts.get("a")
        [connection] = delayed._backend.pool._idle
        nodes.links.cut(("client", follower) if link == "to the node" else (follower, leader))
        db["accounts"].put("other", {})  # the cut has taken effect when this returns
        write = pool.submit(increment, accounts)
        eventually(lambda: not delayed._backend.pool._idle)
        db.cluster.settle(connection.server_info.ticket)
        nodes.links.heal()
        assert type(write.exception(DEADLINE)) is UnavailableError
    assert final_balance(nodes) == 0


@pytest.mark.slow
def test_settling_stops_a_call_between_its_batches(nodes):
    follower, _, leader = ordered(nodes, "follower")
    with (
        ThreadPoolExecutor() as pool,
        connect(nodes, follower) as lost,
        connect(nodes, leader) as db,
    ):
        users, marked = lost["users"], {"marked": True}
        [connection] = lost._backend.pool._idle
        write = pool.submit(users.update_where, {}, {"$set": marked}, batch_size=1)
        eventually(lambda: db["users"].count(marked))
        db.cluster.settle(connection.server_info.ticket)
        count = db["users"].count(marked)
        assert write.exception(DEADLINE).outcome == "unknown"
        assert db["users"].count(marked) == count


@pytest.mark.slow
def test_tasks_settle_writes_that_share_a_connection(nodes):
    faulty, *others = names = ordered(nodes, "follower")

    async def main():
        async with velocity.aio.connect(*map(nodes.address, names), timeout=5) as db:
            accounts = db["accounts"]
            await accounts.get("a")
            nodes.links.isolate(faulty)
            writes = (increment(accounts) for _ in range(20))
            for result in await asyncio.gather(*writes, return_exceptions=True):
                if isinstance(result, Exception):
                    await db.cluster.settle(result)
            return (await accounts.get("a"))["balance"]

    assert run_async(main()) == final_balance(nodes)


@pytest.mark.slow
def test_fences_neither_fail_nor_repeat_the_other_writes_of_a_node(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE) as cluster, ThreadPoolExecutor() as pool:
        nodes = list(cluster.nodes.values())
        nodes[0].create_collection("accounts", consistency="strong").put("a", {"balance": 0})
        writes = [pool.submit(increment, db["accounts"]) for db in nodes * 300]
        for db, other in list(permutations(nodes)) * 20:
            db.cluster.settle(other._backend.node.writes.ticket())
        assert len({each.result(DEADLINE) for each in writes}) == 600
        assert nodes[0]["accounts"]["a"]["balance"] == 600


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_node_without_a_leader_does_not_hold_a_client_with_other_addresses(nodes, role):
    names = ordered(nodes, role)
    with (
        connect(nodes, *names, timeout=PATIENT) as reader,
        connect(nodes, *names, timeout=PATIENT) as writer,
    ):
        accounts = writer["accounts"]
        nodes.links.isolate(names[0])
        eventually(lambda: reader["accounts"].get("a") and reader._backend.pool.left)
        increment(accounts)
    assert final_balance(nodes) == 1


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("fault", ["cut off", "paused"])
def test_lock_outlasts_the_loss_of_its_node(nodes, role, fault):
    faulty, *others = names = ordered(nodes, role)
    with connect(nodes, *names, timeout=PATIENT) as db, connect(nodes, *others) as rivals:
        held, rival = db.lock(role + fault, lease=10), rivals.lock(role + fault)
        assert held.acquire(wait=DEADLINE)  # no deadline: `wait` is one
        (nodes.pause if fault == "paused" else nodes.links.isolate)(faulty)
        is_taken = retried(lambda: rival.acquire(wait=12))  # no deadline: `wait` is one
        final_balance(nodes)
        assert not is_taken


@pytest.mark.slow
def test_ticket_covers_every_attempt_and_no_completed_step(tmp_path):
    error, repeated = (UnavailableError("down", ticket=ticket_for(each)) for each in (1, 2))
    add_attempt(error, repeated)
    partial = UnavailableError("down", "not-applied")
    add_progress(partial, "One batch was written")
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        replica = db._backend.node.replica
        db.cluster.settle(error)
        db.cluster.settle(partial)
        assert list(map(replica.count_fences, (1, 2))) == [1, 1]


@pytest.mark.slow
def test_client_waits_for_a_leader_while_no_node_has_one(nodes):
    with ThreadPoolExecutor() as pool, connect(nodes, *ordered(nodes, "follower")) as db:
        accounts = db["accounts"]
        nodes.links.cut(*permutations(NAMES, 2))
        read = pool.submit(eventually, lambda: accounts["a"]["balance"])
        eventually(lambda: len(db._backend.pool.left) == 3)
        with pytest.raises((UnavailableError, QueryTimeoutError)):
            accounts.count({}, timeout=0.3)
        write = pool.submit(increment, accounts)
        nodes.links.heal()
        assert write.result(DEADLINE) and read.result(DEADLINE) == 1


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_writes_in_flight_outlast_the_loss_of_a_majority(nodes, role):
    names = ordered(nodes, role)

    async def main():
        async with velocity.aio.connect(*map(nodes.address, names), timeout=PATIENT) as aio:
            shared = aio["accounts"]
            await increment(shared)
            nodes.links.cut(*permutations(NAMES, 2))
            writes = asyncio.gather(increment(shared), asyncio.to_thread(increment, accounts))
            await asyncio.to_thread(eventually, lambda: db.cluster.leader() is None)
            reads = asyncio.gather(shared.get("a"), asyncio.to_thread(accounts.get, "a"))
            await asyncio.to_thread(eventually, lambda: len(db._backend.pool.left) == 3)
            nodes.links.heal()
            await asyncio.gather(writes, reads)

    with connect(nodes, *names, timeout=PATIENT) as db:
        accounts = db["accounts"]
        run_async(main())
    assert final_balance(nodes) == 3


@pytest.mark.slow
def test_timeout_of_a_call_bounds_its_waits_and_local_reads_need_none(nodes):
    name = ordered(nodes, "follower")[0]
    with connect(nodes, name, timeout=PATIENT) as db:
        users = db["users"]
        nodes.links.isolate(name)
        eventually(lambda: db.cluster.leader() is None)
        for method, *arguments in [
            (users.find, {}),
            (users.aggregate, [{"$count": "n"}]),
            (users.put_many, [("x", {})]),
            (users.update_where, {}, {"$mul": {"n": 2}}),
            (users.delete_where, {}),
            (users.find_one_and_update, {}, {"$inc": {"n": 1}}),
            (users.clear,),
        ]:
            with pytest.raises(QueryTimeoutError, match="0.1 s"):
                method(*arguments, timeout=0.1)
        assert len(list(users.scan(consistency="local"))) == 3000
        assert users.find({}, limit=3, consistency="local").total == 3000
        assert users.find({}, offset=4000, consistency="local").total == 3000
        nodes.pause(name)
        for _ in range(2):  # with a connection, and without one
            with pytest.raises(UnavailableError):
                users.find({}, timeout=0.1)


@pytest.mark.slow
def test_snapshot_ends_a_cursor_but_not_a_scan(nodes):
    name = ordered(nodes, "follower")[0]
    with connect(nodes, name) as db:
        cursor, scan = db["users"].cursor(batch_size=10), db["users"].scan()
        assert next(cursor) and next(scan)
        db.cluster.resync(name)
        with pytest.raises(UnavailableError, match="the cursor was lost"):
            list(cursor)
        assert len(list(scan)) == 2999


@pytest.mark.slow
def test_write_in_the_process_of_a_node_can_be_settled(tmp_path):
    with Cluster(tmp_path, 2, timeout=PATIENT) as cluster:
        db, other = cluster.nodes.values()
        c = db.create_collection("c", consistency="strong")
        with paused_raft(other._backend.node), pytest.raises(UnavailableError) as caught:
            c.put_many([("a", {})], timeout=0.5)
        other.cluster.settle(caught.value)
        is_applied = "a" in other["c"]
        c.put("b", {})
        assert ("a" in c) == is_applied


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_any_write_after_the_deadline_makes_an_outcome_final(nodes, role):
    faulty, *others = ordered(nodes, role)
    with connect(nodes, faulty, timeout=2) as failing, connect(nodes, *others) as db:
        accounts = retried(lambda: failing["accounts"])
        nodes.links.isolate(faulty)
        with pytest.raises(UnavailableError):
            eventually(lambda: not increment(accounts))
        retried(lambda: db["accounts"].put("other", {}))
        assert db["accounts"]["a"]["balance"] == final_balance(nodes)


@pytest.mark.slow
def test_short_deadline_does_not_fail_the_other_calls_of_its_entry(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        number = cluster.nodes["n1"].create_collection("c", consistency="strong")._number
        name = eventually(cluster.nodes["n1"].cluster.leader)
        [db] = (each for other, each in cluster.nodes.items() if other != name)
        node, head = db._backend.node, {"method": "put", "collection": ["c", number]}
        with paused_raft(cluster.nodes[name]._backend.node):
            short, long = (
                PendingRequest(encoded(head | {"args": [id, {}]}), None, Wait(gone=True), end)
                for id, end in (("a", steady_clock() + 0.2), ("b", steady_clock() + DEADLINE))
            )
            node.submit(node.writes, short, long)
            eventually(lambda: short.answered)
        eventually(lambda: long.answered)
        assert (long.reply, list(db["c"])) == (1, ["b"])


@pytest.mark.slow
def test_settle_requires_a_ticket(tmp_path):
    with Nodes(tmp_path) as nodes:
        nodes.start("n1")
        with nodes.connect() as db:
            db.cluster.settle(UnavailableError("down", "not-applied"))
            with pytest.raises(velocity.ConfigError, match="without a ticket"):
                db.cluster.settle(UnavailableError("down"))
            for ticket in ("1-0", ticket_for(1 << 63), ticket_for(1) + "0"):
                with pytest.raises(velocity.QueryError, match="or its ticket"):
                    db.cluster.settle(ticket)


@pytest.mark.parametrize("time", [10**9, 4 * 10**18])
def test_deadline_follows_the_clock_of_the_leader(time):
    batch = CallBatch(1, 2, 1, 2 * 10**18, [b"call"], 3, fences=4)
    for remaining, deadline in [(2, time + 2 * 10**9), (-1, time - 10**9), (1e300, NO_DEADLINE)]:
        stamped = unpack(with_time(pack(batch), time, remaining))
        assert stamped == batch._replace(time=time, deadline=deadline)
    old = batch._replace(version=2, fences=0)
    assert unpack(with_time(stored(old), time, -1)) == old._replace(time=time)


def is_applied(path, batch):
    """Restart a replica, and give it one more entry."""
    applied = []
    with closing(Replica(str(path), {}, MEMBERS, 1, lambda *each: applied.append(each))) as replica:
        replica.apply(replica.applied[0] + 1, 1, unpack(stored(batch)), MEMBERS)
    return bool(applied)


def fence_batch(*tickets):
    calls = [encoded({"method": fences.FENCE, "args": list(each)}) for each in tickets]
    return CallBatch(9, 1, 1, 100, calls, 3)


def test_late_and_fenced_entries_are_skipped_and_can_be_sent_again(tmp_path):
    batch = CallBatch(1, 1, 1, 100, [encoded({"method": "_expire", "args": []})], 3)
    assert not is_applied(tmp_path, batch._replace(deadline=100))
    assert is_applied(tmp_path, fence_batch((1, 0)))
    assert not is_applied(tmp_path, batch)
    assert not is_applied(tmp_path, batch._replace(version=2))
    assert is_applied(tmp_path, batch._replace(session=2))
    assert is_applied(tmp_path, batch._replace(deadline=101, fences=1))
    assert not is_applied(tmp_path, batch._replace(fences=1))


def test_only_the_newest_fences_are_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(fences, "SESSIONS_MAX", 2)
    monkeypatch.setattr(fences, "CONNECTIONS_MAX", 2)
    assert is_applied(tmp_path, fence_batch((1, 5), (2, 0), (1, 6), (1, 7), (1, 7), (3, 0)))
    with closing(Replica(str(tmp_path), {}, MEMBERS, 1, print)) as replica:
        assert list(map(replica.count_fences, (1, 2, 3))) == [4, 0, 1]
        assert replica.fenced_connections(1) == [6, 7]
