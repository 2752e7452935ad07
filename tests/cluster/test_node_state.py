"""Change streams, pipelines and max_memory across the nodes and consistency levels of a cluster."""

import itertools

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually

LEVELS = "local", "eventual", "strong"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes"), 2, timeout=DEADLINE) as cluster:
        for db, level in itertools.product(cluster.nodes.values(), LEVELS):
            db.create_collection(level, consistency=level, if_not_exists=True).put("a", {"n": 1})
        yield cluster


def check_lookups(db):
    for source, other in itertools.product(LEVELS, repeat=2):
        same = {"from": other, "as": "found"}
        for stage in (
            {"$lookup": {**same, "localField": "n", "foreignField": "n"}},
            {"$lookup": {**same, "localField": "_id", "foreignField": "_id"}},
            {"$lookup": {**same, "pipeline": [{"$match": {"n": 1}}]}},
        ):
            found = db[source].aggregate([{"$match": {"_id": "a"}}, stage])
            assert found[0]["found"] == [{"_id": "a", "n": 1}], (source, stage)
        union = [{"$unionWith": other}, {"$match": {"_id": "a"}}]
        assert len(db[source].aggregate(union)) == 2, (source, other)


def test_pipelines_read_collections_of_every_level(cluster):
    for name, db in cluster.nodes.items():
        check_lookups(db)
        with velocity.connect(cluster.addresses[name], timeout=DEADLINE) as client:
            check_lookups(client)
    with velocity.open(cluster.directory / "n1", read_only=True) as offline:
        check_lookups(offline)
        with pytest.raises(velocity.ReadOnlyError):
            offline["strong"].aggregate([{"$out": "eventual"}])


@pytest.mark.parametrize("level", LEVELS)
def test_a_stream_resumes_on_another_node_or_raises(cluster, level):
    one, other = (db[level] for db in cluster.nodes.values())
    with one.watch() as watch:
        one.put_many([("b", {}), ("c", {})])
        first, second = watch.next(DEADLINE), watch.next(DEADLINE)
    with one.watch(since=first) as watch:
        assert watch.next(DEADLINE) == second
    with velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client:
        for handle in other, client[level]:
            if level == "strong":
                with handle.watch(since=first) as watch:
                    assert watch.next(DEADLINE) == second
            else:
                with pytest.raises(velocity.HistoryLostError, match="only on the node"):
                    handle.watch(since=first)


def test_a_node_merges_eventual_writes_beyond_its_max_memory(tmp_path):
    with Cluster(tmp_path, 2, storage_mode="memory-first", timeout=DEADLINE) as cluster:
        logs = cluster.nodes["n1"].create_collection("logs", consistency="eventual")
        cluster.stop("n2")
        cluster.settings["max_memory"] = "4MiB"
        small = cluster.start("n2")
        assert small.health().checks["memory"] == "ok"
        logs.put_many((f"l{n}", {"data": b"x" * 100_000}) for n in range(60))
        eventually(lambda: len(small["logs"]) == 60)
        cluster.stop("n2")
        small = cluster.start("n2")
        assert small.health().checks["memory"].startswith("warning: the replicated collections")
        with pytest.raises(velocity.MemoryLimitError):
            small["logs"].put("mine", {})
        small["logs"].clear()
        small["logs"].put("mine", {})
        eventually(lambda: len(logs) == 1)


@pytest.mark.slow
@pytest.mark.parametrize("level", ["eventual", "strong"])
def test_every_node_stays_near_max_memory_when_document_sizes_shift(tmp_path, level):
    limit = 4 << 20
    settings = {"storage_mode": "memory-first", "max_memory": limit, "timeout": DEADLINE}
    with Cluster(tmp_path, 2, **settings) as cluster:
        files = cluster.nodes["n1"].create_collection("files", consistency=level)

        def wait_for_the_other_node():
            eventually(lambda: len(cluster.nodes["n2"]["files"]) == len(files))

        for size in (4000, 5000, 6000, 7000, 8000, 10_000, 12_000, 14_000):
            ids = [f"{size}-{n:03}" for n in range(limit // 3 // size)]
            files.put_many((id, {"data": bytes(size)}) for id in ids)
            wait_for_the_other_node()
            files.delete_many(ids[:-1])
            wait_for_the_other_node()
        for db in cluster.nodes.values():
            assert db.stats().memory_usage < 2 * limit


@pytest.mark.slow
def test_deleted_large_documents_do_not_postpone_defragmentation(tmp_path):
    limit = 16 << 20
    settings = {"storage_mode": "memory-first", "max_memory": limit, "timeout": DEADLINE}
    with Cluster(tmp_path, 1, **settings) as cluster:
        db = cluster.nodes["n1"]
        files = db.create_collection("files", consistency="strong")
        for id in "abcdefg":
            files.put(id, {"data": bytes(2_000_000)})
        files.update_where({}, {"$set": {"seen": 1}})
        files.update("a", {"$set": {"seen": 2}})
        files.clear()
        for batch in range(12):
            files.put_many((f"{batch}-{n}", {"data": bytes(950)}) for n in range(1000))
        for size in (int(3000 * 1.15**step) for step in range(12)):
            ids = [f"{size}-{n}" for n in range(limit // 10 // size)]
            files.put_many((id, {"data": bytes(size)}) for id in ids)
            files.delete_many(ids[:-1])
            assert db.stats().memory_usage < 1.25 * limit


def test_a_deeply_nested_name_is_rejected_like_any_other_list(cluster):
    name, schema = [], velocity.Schema().add_field("n", "int")
    for _ in range(300):
        name = [name]
    with pytest.raises(velocity.SchemaError, match="name must be a string, got list"):
        cluster.nodes["n1"].create_collection(name, schema, consistency="strong")
