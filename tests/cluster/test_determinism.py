"""Replicas stay equal whatever order, plan, clock and random numbers each node has, and after rejected calls."""

from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

import velocity
from support.cluster.clusters import Cluster
from velocity import BatchOperation
from velocity.py.cluster.raft.entries import CallBatch
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.replica import Failure, Replica
from velocity.py.wire.values import encoded

THEN = datetime(2001, 1, 1, tzinfo=UTC)  # the time of the log's entries
IDS = [f"j{n:02}" for n in range(60)]
WAITING, RUN = {"state": "waiting"}, {"$set": {"state": "running"}}


def call(method, *args, **kwargs):
    collection = (
        {} if method in ("_create_collection", "batch", "transact") else {"collection": ["jobs", 2]}
    )
    return encoded({"method": method, **collection, "args": list(args), "kwargs": kwargs})


def applied(path, index, logged, read_first):
    """The reply to one call and the documents after it, on a new replica."""
    members, replies = Members(("n1",)), []
    jobs = [
        (id, {**WAITING, "priority": 1, "n": n, "until": THEN + timedelta(days=n - 2.5)})
        for n, id in enumerate(IDS)
    ]
    setup = [call("_create_collection", "jobs", None, consistency="strong"), call("put_many", jobs)]
    setup += [
        call("create_index", "n", unique=True),
        *([call("create_index", index)] if index else []),
    ]
    time = int(THEN.timestamp()) * 10**9
    with closing(
        Replica(str(path), {}, members, 1, lambda entry, given: replies.extend(given))
    ) as replica:
        replica.apply(2, 1, CallBatch(1, 1, 1, time, setup, version=1), members)
        assert not any(isinstance(reply, Failure) for reply in replies)
        if read_first:  # caches plans on this node only
            for sort in None, "-priority":
                replica.db["jobs"].find_one(WAITING, sort=sort)
        replica.apply(3, 1, CallBatch(1, 2, 2, time, [logged], version=1), members)
        assert not isinstance(replies[-1], Failure), replies[-1]
        return getattr(replies[-1], "id", replies[-1]), {
            job.id: (job.version, job.fields) for job in replica.db["jobs"].scan()
        }


SOME = {"$and": [WAITING, {"_id": {"$in": IDS[::-1]}}]}
# A call, and the ids that it must change; None: any, as long as the nodes agree.
CALLS = {
    "claim among candidates": (call("find_one_and_update", SOME, RUN, sort="-priority"), IDS[:1]),
    "delete among candidates": (call("find_one_and_delete", SOME, sort="priority"), IDS[:1]),
    "upsert that finds matches": (
        call("find_one_and_update", WAITING, RUN, sort="-priority", upsert=True),
        IDS[:1],
    ),
    "upsert without a sort": (call("find_one_and_update", WAITING, RUN, upsert=True), IDS[:1]),
    "limited upsert": (call("update_where", WAITING, RUN, limit=3, upsert=True), IDS[:3]),
    "batch": (
        call("batch", [BatchOperation("delete", "jobs", filter=WAITING, limit=2)] * 2),
        IDS[:4],
    ),
    "transact": (
        call(
            "transact", [], [BatchOperation("update", "jobs", fields=RUN, filter={}, limit=2)], []
        ),
        IDS[:2],
    ),
    "unique keys that move": (call("update_where", WAITING, {"$inc": {"n": -1}}), IDS),
    "$$NOW in a filter": (call("delete_where", {"$expr": {"$lt": ["$until", "$$NOW"]}}), IDS[:3]),
    "$$NOW in an update": (call("update", "j07", [{"$set": {"seen": "$$NOW"}}]), ["j07"]),
    "$rand": (call("update_where", WAITING, [{"$set": {"lot": {"$rand": {}}}}]), IDS),
    "$sampleRate": (call("delete_where", {**WAITING, "$sampleRate": 0.5}), None),
}


@pytest.mark.parametrize("index", [None, ["state", "-priority"]], ids=["scan", "index"])
@pytest.mark.parametrize("name", CALLS)
def test_replicas_apply_a_call_alike(tmp_path, name, index):
    logged, expected = CALLS[name]
    one, other = (
        applied(tmp_path / str(read_first), index, logged, read_first)
        for read_first in (False, True)
    )
    assert one == other
    changed = [id for id in IDS if id not in one[1] or one[1][id][0] > 1]
    assert changed == expected if expected else 0 < len(changed) < len(IDS)


FAILS_ON_J07 = {"$divide": [1, {"$subtract": ["$n", 7]}]}
HALF = {"$sampleRate": 0.5}
WITH_ID = {  # a filter, a sort, and the document that release 0.2.0 claims
    "stops at a match": ({"$expr": {"$and": ["$_id", FAILS_ON_J07]}}, None, "j00"),
    "descends": ({"$expr": {"$and": ["$_id", FAILS_ON_J07]}}, "-_id", "j59"),
    "draws before it sorts": ({"_id": {"$in": IDS[:9]}, **HALF}, "-n", "j06"),
    "draws before it tests the id": ({"_id": {"$nin": IDS[:7]}, **HALF}, None, "j09"),
}


@pytest.mark.parametrize("name", WITH_ID)
def test_an_expression_beside_the_id_is_evaluated_as_in_earlier_releases(tmp_path, name):
    filter, sort, expected = WITH_ID[name]
    logged = call("find_one_and_update", filter, RUN, sort)
    assert applied(tmp_path, None, logged, False)[0] == expected


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes"), 2, timeout=60) as cluster:
        for level in "strong", "eventual", "local":
            cluster.nodes["n1"].create_collection(level, consistency=level).put("a", {"n": 1})
        yield cluster


@pytest.mark.parametrize("stage", ["$out", "$merge"])
def test_rejected_output_stage_changes_nothing(cluster, stage):
    db = cluster.nodes["n1"]

    def catalogs():
        return [engine.list_collections() for engine in db._backend.admin.engines()]

    before = catalogs()
    for source, target in (
        ("strong", "new"),
        ("strong", "strong"),
        ("eventual", "new"),
        ("eventual", "strong"),
        ("local", "strong"),
        ("local", "eventual"),
    ):
        for stages in [], [{"$match": {"n": 0}}]:
            with pytest.raises(velocity.ConsistencyError):
                db[source].aggregate([*stages, {stage: target}])
    assert catalogs() == before
    db.create_collection(f"after {stage[1:]}", consistency="strong").put("a", {"n": 1})
    assert (f"after {stage[1:]}", "a") in cluster.agree()
    db["local"].aggregate([{stage: f"local {stage[1:]}"}])
    assert db[f"local {stage[1:]}"]["a"] == {"n": 1}


def test_tied_claims_on_several_nodes_take_each_job_once(cluster):
    handles = [
        db.create_collection("queue", consistency="strong", if_not_exists=True)
        for db in cluster.nodes.values()
    ]
    handles[0].create_index(["state", "-priority"])
    handles[0].put_many((id, {**WAITING, "priority": 1}) for id in IDS[:12])
    taken = [
        handles[n % 2].find_one_and_update(WAITING, RUN, sort="-priority").id for n in range(12)
    ]
    assert sorted(taken) == IDS[:12]
    cluster.agree()


def test_find_one_and_delete_returns_an_empty_document(cluster):
    empty = cluster.nodes["n1"].create_collection("empty", consistency="strong")
    empty.put_many([("a", {}), ("b", {})])
    assert empty.find_one_and_delete({}) is not None
    assert len(empty) == 1
