"""A write is evaluated once, and the log carries its effects or a call of the closed list."""

import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually
from velocity import BatchOperation
from velocity.py.cluster.raft.entries import CallBatch, unpack
from velocity.py.cluster.raft.log import DATA
from velocity.py.cluster.raft.members import REPLICA_META, Members
from velocity.py.cluster.state.closed import deterministic_part, is_deterministic_filter
from velocity.py.cluster.state.replica import Replica
from velocity.py.wire.values import decoded, encoded

WAITING, RUN = {"state": "waiting"}, {"$set": {"state": "running"}}
ADD_ONE = [{"$set": {"n": {"$add": ["$n", 1]}}}]
DRAW = [{"$set": {"lot": {"$rand": {}}, "seen": "$$NOW"}}]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes"), timeout=DEADLINE) as cluster:
        yield cluster


@pytest.fixture
def handles(cluster, request):
    """A new strong collection on each node."""
    name = re.sub(r"\W", "_", request.node.name)[-60:]
    cluster.nodes["n1"].create_collection(name, consistency="strong")
    yield [db[name] for db in cluster.nodes.values()]
    cluster.agree()
    cluster.nodes["n1"].drop_collection(name)


def logged(cluster, action):
    """Return the result of `action`, and the methods of the calls that it added to the log."""
    db = cluster.nodes["n1"]
    log = db._backend.node._consensus.log
    db.list_collections()
    first = db._backend.node.replica.applied[0] + 1
    result = action()
    db.list_collections()
    batches = [unpack(e.command[1:]) for e in log.entries_from(first) if e.command[:1] == DATA]
    calls = {(each.session, each.number): each.calls for each in batches}  # without retries
    return result, [decoded(call)["method"] for each in calls.values() for call in each]


def on_all(handles, threads, work):
    """Run `work(handle, number)` in this many threads per node, and return the results."""
    with ThreadPoolExecutor(threads * len(handles)) as pool:
        return list(pool.map(work, handles * threads, range(threads * len(handles))))


CALLS = {
    "pipeline": (lambda c, db: c.update("j0", DRAW), "_effects"),
    "$exp": (lambda c, db: c.update_where(WAITING, [{"$set": {"n": {"$exp": "$n"}}}]), "_effects"),
    "$sin": (lambda c, db: c.update_where({"$expr": {"$sin": "$n"}}, RUN), "_effects"),
    "$regex": (lambda c, db: c.delete_where({"state": re.compile("W", re.I)}), "_effects"),
    "$pull": (lambda c, db: c.update("j0", {"$pull": {"tags": re.compile("a")}}), "_effects"),
    "positional": (lambda c, db: c.update("j0", {"$set": {"tags.$[]": "b"}}), "_effects"),
    "update_where": (lambda c, db: c.update_where(WAITING, RUN), "_write_matches"),
    "delete_where": (lambda c, db: c.delete_where(WAITING), "_write_matches"),
    "limit": (lambda c, db: c.update_where(WAITING, RUN, limit=2), "_effects"),
    "$sampleRate": (lambda c, db: c.delete_where({"$sampleRate": 0.9}), "_effects"),
    "upsert": (lambda c, db: c.update_where({"n": -1}, RUN, upsert=True), "_effects"),
    "claim with a pipeline": (lambda c, db: c.find_one_and_update(WAITING, DRAW), "_effects"),
    "claim with $expr": (lambda c, db: c.find_one_and_delete({"$expr": "$n"}), "_effects"),
    "batch with a filter": (
        lambda c, db: db.batch([BatchOperation("delete", c.name, filter=WAITING, limit=2)]),
        "_effects",
    ),
    "transact with a pipeline": (
        lambda c, db: db.transact([], [BatchOperation("update", c.name, "j0", DRAW)]),
        "_effects",
    ),
    "swap by revision": (
        lambda c, db: c.compare_and_swap("j0", {}, {}, expected_revision=c["j0"].revision),
        "_effects",
    ),
    "transact by revision": (
        lambda c, db: db.transact(
            [velocity.Compare(c.name, "j0", expected_revision=c["j0"].revision)],
            [BatchOperation("delete", c.name, "j0")],
        ),
        "_effects",
    ),
    "$inc": (lambda c, db: c.update("j0", {"$inc": {"n": 1}}), "update"),
    "claim": (lambda c, db: c.find_one_and_update(WAITING, RUN), "_claim"),
    "one by id": (lambda c, db: c.update_where({"_id": "j3"}, RUN), "_claim"),
}


@pytest.mark.parametrize("name", CALLS)
@pytest.mark.parametrize("through", ["node", "client"])
def test_log_has_only_closed_calls(cluster, handles, name, through):
    handles[0].put_many((f"j{n}", {**WAITING, "n": n, "tags": ["a"]}) for n in range(20))
    action, method = CALLS[name]
    with velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client:
        db = client if through == "client" else cluster.nodes["n2"]
        result, methods = logged(cluster, lambda: action(db[handles[0].name], db))
    assert result and methods == [method]


def test_replica_rejects_a_call_outside_the_closed_list(tmp_path):
    members, replies = Members(("n1",)), []
    calls = [
        {"method": "_create_collection", "args": ["c", None], "kwargs": {"consistency": "strong"}},
        {"method": "put", "collection": ["c", 2], "args": ["a", {"n": 1}]},
        {"method": "update", "collection": ["c", 2], "args": ["a", DRAW]},
        {"method": "delete_where", "collection": ["c", 2], "args": [{}]},
    ]
    with closing(Replica(str(tmp_path), {}, members, 1, lambda _, r: replies.extend(r))) as replica:
        replica.apply(2, 1, CallBatch(1, 1, 1, 100, [*map(encoded, calls)], 2), members)
        assert [type(each.error) for each in replies[2:]] == [velocity.ConflictError] * 2
        assert replica.db["c"]["a"] == {"n": 1}


@pytest.mark.parametrize(
    ("filter", "part"),
    [
        ({"a": {"$in": [1, 2]}, "$or": [{"b": {"$not": {"$gt": 1}}}]}, None),
        ({"a": 1, "$expr": "$b", "c": re.compile("x")}, {"a": 1}),
        ({"a": {"$elemMatch": {"b": {"$regex": "x"}}}}, {}),
        ({"$nor": [{"a": 1}, {"$sampleRate": 0.5}]}, {}),
        ({"$and": [{"a": 1, "b": {"$in": [re.compile("x")]}}]}, {"$and": [{"a": 1}]}),
    ],
)
def test_closed_part_of_a_filter(filter, part):
    assert is_deterministic_filter(filter) is (part is None)
    assert deterministic_part(filter) == (filter if part is None else part)


@pytest.mark.slow
def test_a_revision_is_valid_on_every_node(handles):
    revision = handles[0].compare_and_swap("a", value={}).revision
    for handle in handles:
        assert {each["a"].revision for each in handles} == {revision}
        revision = handle.compare_and_swap("a", value={}, expected_revision=revision).revision
    assert handles[0]["a"].version == 4


def test_contended_pipeline_updates_are_all_applied(handles):
    handles[0].put("counter", {"n": 0})
    versions = on_all(handles, 3, lambda c, _: [c.update("counter", ADD_ONE) for _ in range(8)])
    assert sorted(sum(versions, [])) == list(range(2, 74))
    assert handles[1]["counter"]["n"] == 72


@pytest.mark.slow
@pytest.mark.parametrize("filter", [{}, {"$expr": {"$gte": ["$n", 0]}}], ids=["closed", "open"])
def test_concurrent_upserts_insert_once(handles, filter):
    def upsert(collection, number):
        for key in range(4):
            wanted, update = {"key": key, **filter}, {"$inc": {"n": 1}}
            if number % 2:
                collection.update_where(wanted, update, upsert=True)
            else:
                collection.find_one_and_update(wanted, update, upsert=True)

    on_all(handles, 2, upsert)
    assert sorted((d["key"], d["n"]) for d in handles[2].scan()) == [(key, 6) for key in range(4)]


@pytest.mark.slow
@pytest.mark.parametrize("tie", [1, 20, 900], ids=["distinct", "small ties", "one tie"])
def test_contended_claims_keep_the_order_and_rarely_retry(cluster, handles, tie):
    handles[0].create_index(["state", "rank"])
    handles[0].put_many((f"j{n}", {**WAITING, "rank": n // tie}) for n in range(900))

    def claim(collection, _):
        return [collection.find_one_and_update(WAITING, RUN, sort="rank") for _ in range(15)]

    claimed, methods = logged(cluster, lambda: sum(on_all(handles, 8, claim), []))
    assert len({job.id for job in claimed}) == 360
    ranks = [job["rank"] for job in sorted(claimed, key=lambda job: job._stamp)]
    assert ranks == [n // tie for n in range(360)]
    assert set(methods) == {"_claim"} and len(methods) < 1.5 * 360


def test_contended_claims_with_a_pipeline_take_each_job_once(cluster, handles):
    handles[0].put_many((f"j{n}", WAITING) for n in range(54))

    def claim(collection, _):
        return [collection.find_one_and_update(WAITING, [RUN]).id for _ in range(6)]

    claimed, methods = logged(cluster, lambda: sum(on_all(handles, 3, claim), []))
    assert len(set(claimed)) == 54
    assert methods.count("_effects") < 5 * 54


def test_update_where_finishes_while_other_nodes_keep_writing_its_matches(handles):
    handles[0].put_many((f"j{n}", {"n": 0, "beats": 0}) for n in range(300))
    done, beats = threading.Event(), [0, 0]

    def beat(number):
        while not done.is_set():
            handles[number].update("j7", {"$inc": {"beats": 1}})
            beats[number] += 1

    with ThreadPoolExecutor(2) as pool:
        beating = [pool.submit(beat, number) for number in (0, 1)]
        try:
            eventually(lambda: all(beats))
            assert [handles[2].update_where({}, ADD_ONE) for _ in range(3)] == [300] * 3
        finally:
            done.set()
        for each in beating:
            each.result(DEADLINE)
    assert handles[0]["j7"] == {"n": 3, "beats": sum(beats)}


@pytest.mark.parametrize(
    "sees_it",
    [
        lambda c: c.update_where(WAITING, [RUN]) == 2,
        lambda c: c.find_one_and_update(WAITING, [RUN], sort="-_id").id == "late",
        lambda c: c.find_one_and_delete({"state": re.compile("wait")}, sort="-_id").id == "late",
    ],
    ids=["update_where", "claim with a pipeline", "claim with a pattern"],
)
def test_write_includes_a_match_that_arrives_during_its_evaluation(cluster, handles, sees_it):
    handles[0].put_many([("early", WAITING), ("zero", {"state": "done"})])
    proposer = cluster.nodes["n1"]._backend.replicated.writer.proposer
    encode, late = proposer.encode_ops, ["late"]

    def encode_slowly(ops):
        while late:
            handles[1].put(late.pop(), WAITING)
        return encode(ops)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(proposer, "encode_ops", encode_slowly)
        assert sees_it(handles[0])


@pytest.mark.slow
def test_effects_may_be_larger_than_an_entry(cluster, handles):
    handles[0].put_many((f"j{n}", {"n": n}) for n in range(10))
    handles[0].create_index("n", unique=True)
    large = {"data": b"x" * (1 << 20)}
    with pytest.raises(velocity.UniqueError):
        handles[1].update_where({}, {**large, "n": 0}, limit=10)
    assert handles[2].count({"data": {"$exists": True}}) == 0
    assert handles[1].update_where({}, large, limit=10) == 10
    assert [job.version for job in handles[2].scan()] == [2] * 10
    assert not list(cluster.nodes["n2"]._backend.node.replica.db[REPLICA_META].scan(prefix="part/"))


@pytest.mark.slow
@pytest.mark.parametrize("through", ["node", "client"])
def test_write_beyond_max_memory_is_refused_and_deletes_still_work(tmp_path, through):
    settings = {"storage_mode": "memory-first", "max_memory": "4MiB", "timeout": DEADLINE}
    with (
        Cluster(tmp_path, 2, **settings) as cluster,
        velocity.connect(cluster.addresses["n1"], timeout=DEADLINE) as client,
    ):
        db = client if through == "client" else cluster.nodes["n1"]
        jobs, large = db.create_collection("jobs", consistency="strong"), {"data": b"x" * 200_000}
        with pytest.raises(velocity.MemoryLimitError):
            for n in range(40):
                jobs.put(f"j{n}", large)
        more = {"$set": {"more": b"x" * 300_000}}
        for write in (
            lambda: jobs.update("j0", more),
            lambda: jobs.update_where({}, more),
            lambda: jobs.find_one_and_update({}, more),
            lambda: db.batch([BatchOperation("update", "jobs", "j0", more)]),
        ):
            with pytest.raises(velocity.MemoryLimitError):
                write()
        assert jobs.delete("j0") and jobs.find_one_and_delete({}) and jobs.delete_where({})
        jobs.put("again", large)
        assert ("jobs", "again") in cluster.agree()


@pytest.mark.parametrize("between", [0, 600], ids=["small batch", "read in parts"])
def test_a_batch_that_recreates_a_document_repeats_no_revision(cluster, handles, between):
    first, *_ = handles
    with ExitStack() as stack:
        streams = [stack.enter_context(each.watch({"mine": True})) for each in handles]
        with cluster.nodes["n1"].transaction() as tx:
            for n in range(3):
                tx.delete(first.name, "a")
                tx.put(first.name, "a", {"n": n, "mine": True})
                tx.update(first.name, "a", {"updated": True})
                for other in range(0 if n else between):
                    tx.put(first.name, str(other), {})
        seen = [[each.next(DEADLINE).document for _ in range(8)] for each in streams]
    states = [[each for each in documents if each is not None] for documents in seen]
    *replaced, last = revisions = [each.revision for each in states[0]]
    assert all([each.revision for each in documents] == revisions for documents in states)
    assert len(set(revisions)) == 6 and last == first["a"].revision
    assert {each.modified for each in states[0]} == {first["a"].modified}
    assert not any(first.compare_and_swap("a", {}, {}, expected_revision=each) for each in replaced)


@pytest.mark.slow
@pytest.mark.parametrize("is_client", [False, True], ids=["node", "client"])
def test_transaction_may_be_larger_than_an_entry(cluster, handles, is_client):
    def begin():
        transaction = db.transaction()
        for n in range(9):
            transaction.put(handles[0].name, f"j{n}", {"data": bytes(1 << 20)})
        return transaction

    with velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client:
        db = client if is_client else cluster.nodes["n2"]
        outdated = begin()
        handles[0].put("j8", {})
        with pytest.raises(velocity.ConflictError):
            outdated.commit()
        assert list(handles[2]) == ["j8"]
        begin().commit()
    assert handles[2].count({"data": {"$exists": True}}) == 9
