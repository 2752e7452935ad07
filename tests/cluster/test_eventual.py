"""Eventual collections: each node writes locally, and all converge on the latest writes."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.nodes import Nodes
from support.pauses import paused
from support.waiting import DEADLINE, eventually, join, repeat_until
from velocity import BatchOperation, ConsistencyError
from velocity.py.api.methods import MERGE
from velocity.py.cluster.node import retention
from velocity.py.cluster.node.sender import Sender
from velocity.py.cluster.raft import entries
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.chunks import split_call
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.outbox import Outbox
from velocity.py.wire.values import encoded


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path) as cluster:
        yield cluster


def documents(db, name="logs"):
    return {each.id: (each.version, each.fields) for each in db[name].scan()}


def converged(cluster, want):
    """Wait until all nodes have these fields, with the same versions."""
    all_have(cluster.nodes.values(), want)


def all_have(databases, want):
    def equal():
        states = [documents(db) for db in databases]
        found = {id: fields for id, (_, fields) in states[0].items()}
        return found == want and all(state == states[0] for state in states)

    eventually(equal)


def test_latest_write_wins_on_all_nodes(cluster):
    one, two, three = cluster.nodes.values()
    logs = one.create_collection("logs", consistency="eventual")
    logs.create_index("n")
    logs.put_many((f"a{n}", {"n": n}) for n in range(20))
    two["logs"].put("b", {"n": 1})
    two["logs"].update("b", {"$inc": {"n": 1}})
    converged(cluster, {f"a{n}": {"n": n} for n in range(20)} | {"b": {"n": 2}})
    assert three["logs"].delete("a0") and not three["logs"].delete("a0")
    del three["logs"]["a1"]
    assert two["logs"].delete_where({"n": {"$gte": 10}}) == 10
    one.batch(
        [
            BatchOperation("delete", "logs", id="a2"),
            BatchOperation("put", "logs", id="c", fields={"n": 3}),
        ]
    )
    converged(cluster, {f"a{n}": {"n": n} for n in range(3, 10)} | {"b": {"n": 2}, "c": {"n": 3}})
    assert three["logs"].explain({"n": 3})["index"] == ["n_1"]
    with velocity.connect(cluster.addresses["n1"]) as client:
        client["logs"].update("b", {"n": 4})
        assert client["logs"]["b"]["n"] == 4
        assert client["logs"].get("absent", default := object()) is default
        client["logs"].clear()
        assert len(client["logs"]) == 0
    converged(cluster, {})
    clock_records = [
        db._backend.node.state.eventual.clock_records("logs") for db in cluster.nodes.values()
    ]
    eventually(lambda: not any(map(len, clock_records)))  # the tombstones are reclaimed


def test_isolated_node_keeps_accepting_writes(cluster):
    one, two, three = cluster.nodes.values()
    one.create_collection("logs", consistency="eventual").put("a", {"n": 0})
    converged(cluster, {"a": {"n": 0}})
    cluster.stop("n2")
    cluster.stop("n3")
    one["logs"].put("a", {"n": 1})
    one["logs"].put("b", {"n": 2})
    assert one["logs"]["b"]["n"] == 2
    cluster.stop("n1")  # before the writes are replicated
    for name in cluster.addresses:
        cluster.start(name)
    converged(cluster, {"a": {"n": 1}, "b": {"n": 2}})


@pytest.mark.slow
def test_replication_continues_after_the_change_feed_overflows(tmp_path):
    with Cluster(tmp_path, 2, timeout=60) as cluster:
        one = cluster.nodes["n1"]
        logs = one.create_collection("logs", consistency="eventual")
        logs.put("a", {})
        converged(cluster, {"a": {}})
        cluster.stop("n2")
        logs.put("b", {})
        # Wait until its sender is blocked.
        eventually(lambda: one._backend.node.writes.calls() or not one.cluster.leader())
        for _ in range(40):
            logs.put("c", {"data": bytes(8 << 20)})
        logs.put("c", {"n": 1})
        logs.delete("a")
        one.compact()
        cluster.start("n2")
        converged(cluster, {"b": {}, "c": {"n": 1}})


def test_node_converges_after_a_long_outage(tmp_path, monkeypatch):
    monkeypatch.setattr(retention, "RETAINED_ENTRIES", 5)
    with Cluster(tmp_path) as cluster:
        one = cluster.nodes["n1"]
        logs = one.create_collection("logs", consistency="eventual")
        logs.put_many((f"a{n}", {"n": n}) for n in range(10))
        converged(cluster, {f"a{n}": {"n": n} for n in range(10)})
        away = next(name for name, db in cluster.nodes.items() if db.cluster.leader() != name)
        cluster.nodes[away]["logs"].put("late", {"n": -1})
        cluster.stop(away)
        db = next(iter(cluster.nodes.values()))
        db["logs"].delete("a0")
        other = db.create_collection("other", consistency="strong")
        for n in range(30):
            other.put("x", {"n": n})
        cluster.start(away)
        converged(cluster, {f"a{n}": {"n": n} for n in range(1, 10)} | {"late": {"n": -1}})


@pytest.mark.slow
def test_documents_larger_than_a_log_entry_replicate(cluster):
    one, two, _ = cluster.nodes.values()
    large = one.create_collection("large", consistency="eventual")
    large.put("text", {"text": "x" * (15 << 20)})
    large.put(
        "names", {"list": [{f"a name that is sent each time {n % 9}": n} for n in range(250_000)]}
    )
    large.put("small", {"n": 1})
    eventually(lambda: all("small" in db["large"] for db in cluster.nodes.values()))
    for db in cluster.nodes.values():
        assert len(db["large"]["text"]["text"]) == 15 << 20
        assert len(db["large"]["names"]["list"]) == 250_000
        # The chunks are deleted afterwards.
        eventually(lambda own=db._backend.eventual.own: list(own.scan(prefix="piece/")) == [])
    two["large"].delete("text")
    eventually(lambda: all("text" not in db["large"] for db in cluster.nodes.values()))


def test_a_last_chunk_that_is_proposed_again_leaves_nothing(cluster):
    db = cluster.nodes["n1"]
    calls = split_call(encoded({"method": MERGE, "args": ["n1", 0, []], "_": bytes(3 << 20)}), "n1")
    for call in (*calls, calls[-1]):
        db._backend.node.write(call, DEADLINE)
    assert list(db._backend.eventual.own.scan(prefix="piece/")) == []


def test_atomic_operations_and_unique_indexes_are_rejected(cluster):
    one, two, _ = cluster.nodes.values()
    unique = velocity.Schema("logs").add_field("n", velocity.FieldType.INT, unique=True)
    with pytest.raises(ConsistencyError, match="'n' cannot be unique"):
        one.create_collection("logs", unique, consistency="eventual")
    logs = one.create_collection("logs", consistency="eventual")
    logs.put("a", {"n": 1})
    rejected = {
        "compare_and_swap": lambda: logs.compare_and_swap("a", {"n": 1}, {"n": 2}),
        "find_one_and_update": lambda: logs.find_one_and_update({}, {"$set": {"n": 2}}),
        "find_one_and_delete": lambda: logs.find_one_and_delete({}),
        "pop": lambda: logs.pop("a"),
        "popitem": logs.popitem,
        "transact": lambda: one.transact(then=[BatchOperation("delete", "logs", id="a")]),
        "unique": lambda: logs.create_index("n", unique=True),
        "cannot mix these consistency levels": lambda: one.batch(
            [BatchOperation("put", name, id="x", fields={}) for name in ("logs", "here")]
        ),
    }
    one.create_collection("here", consistency="local")
    for what, call in rejected.items():
        with pytest.raises(ConsistencyError, match=what):
            call()
    with pytest.raises(ConsistencyError, match="transaction"), two.transaction() as tx:
        tx.get("logs", "a")
    with velocity.connect(cluster.addresses["n1"]) as client:
        with pytest.raises(ConsistencyError, match="transaction"), client.transaction() as tx:
            tx.put("logs", "a", {"n": 2})
            with pytest.raises(velocity.SchemaError, match="ttl"):
                tx.put("logs", "a", {}, ttl=-1)
    assert documents(one) == {"a": (1, {"n": 1})}


def test_schemas_are_enforced_on_all_nodes(cluster):
    one, two, three = cluster.nodes.values()
    schema = velocity.Schema("logs").add_field("n", velocity.FieldType.INT, required=True)
    one.create_collection("logs", schema, consistency="eventual")
    with pytest.raises(velocity.SchemaError):
        two["logs"].put("a", {})
    two["logs"].put("a", {"n": 1})
    converged(cluster, {"a": {"n": 1}})
    three["logs"].evolve(schema.add_field("m", velocity.FieldType.INT, default=5, indexed=True))
    converged(cluster, {"a": {"n": 1, "m": 5}})
    eventually(lambda: one["logs"].schema == three["logs"].schema)
    one["logs"].put("b", {"n": 2})
    converged(cluster, {"a": {"n": 1, "m": 5}, "b": {"n": 2, "m": 5}})
    two.drop_collection("logs")
    eventually(lambda: "logs" not in one and "logs" not in three)
    new = one.create_collection("logs", consistency="eventual")
    converged(cluster, {})
    with velocity.connect(cluster.addresses["n1"]) as client:
        logs = client["logs"]
        one.drop_collection("logs")
        for handle in (new, logs):
            with pytest.raises(velocity.NotFoundError, match="logs"):
                handle.delete("a")


def test_full_text_search_finds_replicated_documents(cluster):
    pytest.importorskip("tantivy")
    one, two, _ = cluster.nodes.values()
    schema = velocity.Schema("logs").add_field("text", velocity.FieldType.STRING, fulltext=True)
    for level in ("eventual", "strong"):
        one.create_collection(level, schema, consistency=level).put("a", {"text": "A quick start"})
        eventually(lambda level=level: [hit.id for hit in two[level].search("start")] == ["a"])


def test_unindexable_document_does_not_stop_a_node(cluster):
    one, two, _ = cluster.nodes.values()
    logs = one.create_collection("logs", consistency="eventual")
    two._backend.sender.stop()
    two["logs"].put("long", {"s": "x" * 2000})
    with pytest.raises(velocity.SchemaError, match="document 'long'"):
        two["logs"].create_index("s")
    logs.create_index("s")
    logs.create_index("n")
    join(two._backend.sender._thread)
    two._backend.sender = Sender(two._backend.node)
    logs.put("a", {"n": 1})
    converged(cluster, {"long": {"s": "x" * 2000}, "a": {"n": 1}})
    for db in cluster.nodes.values():
        # A node rebuilds its indexes after it has stored the document.
        eventually(lambda db=db: [index.name for index in db["logs"].indexes] == ["n_1"])
        assert db["logs"].find_one({"s": "x" * 2000}).id == "long"


@pytest.mark.slow
def test_nothing_is_lost_when_all_processes_are_killed(tmp_path):
    with Nodes(tmp_path) as nodes:
        nodes.start_all()
        with nodes.connect() as db:
            db.create_collection("logs", consistency="eventual")
        for number, address in enumerate(nodes.running()):
            with velocity.connect(address, timeout=30) as db:
                db["logs"].put_many((f"{number}-{n}", {"n": n}) for n in range(50))
                db["logs"].delete(f"{number}-{number}")
        nodes.kill_all()
        nodes.start_all()
        with contextlib.ExitStack() as stack:
            clients = [
                stack.enter_context(velocity.connect(each, timeout=30)) for each in nodes.running()
            ]
            all_have(clients, {f"{k}-{n}": {"n": n} for k in range(3) for n in range(50) if n != k})


def test_invalid_batch_is_rejected_and_changes_nothing(cluster):
    one = cluster.nodes["n1"]
    one.create_collection("logs", consistency="eventual")
    put = BatchOperation("put", "logs", id="a", fields={})
    with pytest.raises(velocity.NotFoundError, match="'nowhere'"):
        one.batch([put, BatchOperation("put", "nowhere", id="a", fields={})])
    with pytest.raises(velocity.QueryError):
        one.batch([put, 5])
    assert len(one["logs"]) == 0


def test_database_methods_match_collection_methods(cluster):
    one = cluster.nodes["n1"]
    for level in ("eventual", "strong"):
        one.create_collection(level, consistency=level)
        one.put(level, "a", {"n": 1})
        one.put(level, "b", {"n": 2})
        assert one.delete(level, "a") and [each.id for each in one.scan(level)] == ["b"]
        eventually(
            lambda level=level: all(list(db[level]) == ["b"] for db in cluster.nodes.values())
        )
    with pytest.raises(ConsistencyError):
        one.find_one_and_update("eventual", {}, {"$set": {"n": 3}})


def test_sync_writes_waits_for_the_sync(tmp_path):
    with Cluster(tmp_path, 2, sync_writes=True) as cluster, ThreadPoolExecutor() as threads:
        logs = cluster.nodes["n1"].create_collection("logs", consistency="eventual")
        logs.put("a", {})
        converged(cluster, {"a": {}})
        with paused("commit", "n1/eventual") as waits:
            put = threads.submit(logs.put, "b", {})
            assert waits.wait(DEADLINE) and not put.done()
        assert put.result(DEADLINE) == 1
        converged(cluster, {"a": {}, "b": {}})


def test_own_writes_are_restored_after_their_collection_is_recreated(tmp_path):
    """A node that replays the Raft log drops newer collections and creates them again."""
    members = Members(("n1", "n2"))
    state = DocumentStateMachine(str(tmp_path), {}, "n1", members, 1, lambda entry, replies: None)

    def apply(index, call):
        state.apply(
            index,
            1,
            entries.pack(entries.CallBatch(1, index, index, time.time_ns(), [call])),
            members,
        )

    def create(name):
        return encoded(
            {
                "method": "_create_collection",
                "args": [name, None],
                "kwargs": {"consistency": "eventual"},
            }
        )

    apply(2, create("logs"))
    state.eventual["logs"].put("a", {})
    call = state.pack_local_writes(Outbox(state.merger).pack)
    state.eventual.arrange({})
    state.reload()
    apply(3, create("other"))
    apply(4, call)
    assert "a" in state.eventual["logs"]
    state.close()


def test_the_document_count_ignores_internal_documents_that_change_concurrently(cluster):
    db = cluster.nodes["n1"]
    logs = db.create_collection("logs", consistency="eventual")
    logs.put("kept", {})

    def leave_tombstones():
        for n in range(1000):
            logs.put(str(n), {})
            logs.delete(str(n))

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(leave_tombstones)
        counts = {db.stats().documents for _ in repeat_until(writing.done)}
        writing.result(DEADLINE)
    assert counts <= {1, 2} and db.stats().documents == 1
