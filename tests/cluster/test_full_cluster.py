"""A cluster on small volumes refuses what a node could not apply, and can always be freed."""

import contextlib
import errno
import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.volumes import (
    MIB,
    accepts_again,
    fill,
    incompressible,
    load,
    resize,
    used_part,
    volumes,
    write_matches,
)
from support.waiting import DEADLINE, eventually
from velocity import BatchOperation, Schema, StorageError
from velocity._core.engine import set_disk_floor
from velocity.py.embedded.backend import engine_of

pytestmark = pytest.mark.slow

SIZE = 64  # MiB


@pytest.fixture
def start(tmp_path, caplog):
    """Returns a function that starts nodes on volumes of given sizes. None may be suspended."""
    with contextlib.ExitStack() as stack:

        def start(sizes=(SIZE, SIZE, SIZE)):
            stack.enter_context(volumes(tmp_path, *sizes))
            return stack.enter_context(Cluster(tmp_path, len(sizes), timeout=DEADLINE))

        yield start
    assert not [each for each in caplog.get_records("call") if "suspended" in each.getMessage()]


def in_a_transaction(db, files):
    with db.transaction() as transaction:
        for id in files.keys():
            transaction.update("files", id, {"n": 1})


def with_a_large_default(db, files):
    files.evolve(Schema().add_field("text", "string", default="x" * 16000))


def by_id(files):
    return [BatchOperation("update", "files", id, {"n": 1}) for id in files.keys()]


TOO_LARGE = [
    lambda db, files: files.update_where({}, {"$set": {"n": 1}}),
    lambda db, files: files.update_where({}, {"$set": {"n": 1}}, limit=10**6),
    lambda db, files: files.update_where({}, [{"$set": {"n": {"$add": [1, 1]}}}]),
    lambda db, files: files.put_many(incompressible(500)),
    lambda db, files: db.batch(by_id(files)),
    lambda db, files: db.batch([BatchOperation("update", "files", fields={"n": 1}, filter={})]),
    with_a_large_default,
]


def test_a_write_that_exceeds_the_free_space_is_refused(start):
    cluster = start()
    files = load(cluster.nodes["n1"], 40)
    with velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client:
        for db, writes in (
            (cluster.nodes["n1"], [*TOO_LARGE, in_a_transaction]),
            (client, TOO_LARGE),
        ):
            for write in writes:
                with pytest.raises(StorageError, match="disk space in the cluster") as refusal:
                    write(db, db["files"])
                assert refusal.value.errno == errno.ENOSPC
    assert files.count({"n": {"$exists": True}}) == 0
    assert files.update_where({}, {"$set": {"n": 1}}, batch_size=100) == len(files)
    cluster.agree()


def test_an_update_by_id_counts_the_size_of_its_document(start):
    cluster = start()
    files = cluster.nodes["n1"].create_collection("files", consistency="strong")
    files.put("large", {"data": os.urandom(7 * MIB), "n": 0})
    fill(files.put_many, counts=[32])
    with velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client:
        for each in (files, client["files"]):
            for write in (
                lambda it: it.update("large", {"n": 1}),
                lambda it: it.compare_and_swap("large", {"n": 0}, {"n": 1}),
                lambda it: it.find_one_and_update({"n": 0}, {"$inc": {"n": 1}}),
            ):
                with pytest.raises(StorageError):
                    write(each)
    assert files.delete("large")


def test_a_full_cluster_serves_all_that_frees_space_also_after_a_restart(start, tmp_path):
    cluster = start()
    db = cluster.nodes["n1"]
    files, spare = db.create_collection("files", consistency="strong"), load(db, 1, "spare")
    files.create_index("n", name="n")
    jobs = db.queue("jobs")
    for number in range(40):
        jobs.put({"data": os.urandom(200_000), "number": number})
    with db.lock("leader"):
        pass
    stored = fill(files.put_many)
    assert (stored * (16 << 10) + 9 * MIB) / (SIZE * MIB) > 0.75
    for name in list(cluster.nodes):
        cluster.stop(name)
    db, *others = map(cluster.start, cluster.addresses)
    files, jobs = db["files"], db.queue("jobs")
    fill(files.put_many)
    fill(lambda documents: jobs.put(documents), counts=[1])
    for each in (db, *others):
        eventually(lambda each=each: "cluster is full" in each.health().checks["disk"])
    assert not db.health().ok and db._backend.admin.unready_reason() is None
    db.create_collection("files", consistency="strong", if_not_exists=True)
    files.create_index("n", name="n")
    files.evolve(None)
    with db.lock("leader"):
        assert len(files) >= stored
    while job := jobs.claim():
        job.done()
    fill(files.put_many)
    ids = list(files.keys())
    assert files.delete(ids[0]) and files.find_one_and_delete({})
    assert files.delete_where({"_id": {"$in": ids[100:110]}}) == 10
    files.drop_index("n")
    db.drop_collection(spare.name)
    db.compact()
    files.clear()
    accepts_again(files)
    eventually(lambda: db.health().checks["disk"] == "ok")
    cluster.agree()


def test_an_index_or_a_migration_that_exceeds_the_free_space_is_refused(start):
    cluster = start()
    texts = cluster.nodes["n1"]._create_legacy("texts", consistency="strong")
    for first in range(0, 36_000, 1000):
        texts.put_many({f"t{first + n}": {"text": os.urandom(500).hex()} for n in range(1000)})
    fill(load(cluster.nodes["n1"], 0).put_many, counts=[256])
    for change in (
        lambda: texts.create_index("text"),
        lambda: texts.migrate_types({"n": "decimal"}),
    ):
        with pytest.raises(StorageError, match="disk space in the cluster"):
            change()
    assert not texts.indexes and texts.delete("t0")
    cluster.nodes["n1"].drop_collection("files")
    accepts_again(texts)


def test_expiry_frees_a_full_cluster(start):
    cluster = start()
    files = load(cluster.nodes["n1"], 0)
    fill(lambda documents: files.put_many(documents, ttl=20), counts=[32])
    eventually(lambda: len(files) == 0, every=0.5)
    accepts_again(files)
    cluster.agree()


def test_the_removal_of_small_expired_documents_is_admitted_on_a_tiny_full_volume(start):
    db = start([6]).nodes["n1"]
    sessions, end = db.create_collection("sessions", consistency="strong"), time.time() + 6
    sessions.create_index("n")
    with contextlib.suppress(StorageError):
        while (ttl := end - time.time()) > 0:
            sessions.put_many({os.urandom(100).hex(): {"n": n} for n in range(300)}, ttl=ttl)
    eventually(lambda: sessions.indexes[0].entries == 0, every=0.5)
    accepts_again(sessions)


@pytest.mark.parametrize("floor", [0, SIZE * MIB])
def test_a_merge_of_index_files_leaves_space_for_the_raft_log(tmp_path, caplog, floor):
    volume = tmp_path / "n1"
    with volumes(tmp_path, SIZE), velocity.open(volume / "data") as db:
        users = db.create_collection("users")
        users.create_index("name")
        users.put_many({f"u{n}": {"name": os.urandom(16).hex()} for n in range(100_000)})
        db.compact()
        largest = max(each.stat().st_size for each in volume.rglob("*.run"))
        resize(volume, shutil.disk_usage(volume).used + largest * 3 // 2)
        set_disk_floor(engine_of(db), floor)  # as a node does for each of its engines
        db.compact()
    assert ("no space for a copy of the index files" in caplog.text) == bool(floor)


def test_scattered_deletes_make_room_without_a_call_of_compact(start):
    files = start().nodes["n1"].create_collection("files", consistency="strong")
    fill(files.put_many)
    files.delete_many(list(files.keys())[::14])
    files.put_many(incompressible(32))


def test_tombstones_need_space_too(start):
    files = start([6]).nodes["n1"].create_collection("files", consistency="strong")
    fill(files.put_many, size=8, counts=[2000])
    with pytest.raises(StorageError, match="batch_size"):
        files.delete_where({})
    count = len(files)
    assert files.delete_where({}, batch_size=count // 20) == count
    fill(files.put_many, size=8, counts=[2000])
    files.clear()
    accepts_again(files)


def test_large_writes_through_several_nodes_do_not_count_on_the_same_space(start):
    cluster = start()
    for name, db in cluster.nodes.items():
        db.create_collection(name, consistency="strong").put_many({str(n): {} for n in range(2000)})

    def grow(name):
        with contextlib.suppress(StorageError):
            return cluster.nodes[name][name].update_where({}, {"$set": {"x": os.urandom(16 << 10)}})

    with ThreadPoolExecutor(3) as pool:
        assert sorted(pool.map(grow, cluster.addresses), key=bool) == [None, None, 2000]
    cluster.agree()


def test_the_fullest_member_limits_the_cluster_until_it_is_removed(start, tmp_path):
    cluster = start([SIZE, SIZE, SIZE // 4])
    db = cluster.nodes["n1"]
    files = db.create_collection("files", consistency="strong")
    with ThreadPoolExecutor(3) as pool:
        handles = [each["files"] for each in cluster.nodes.values()]
        list(pool.map(lambda each: fill(each.put_many), handles))
    assert "'n3'" in db.health().checks["disk"] and used_part(tmp_path / "n1") < 0.6
    cluster.agree()
    cluster.stop("n3")
    eventually(lambda: "not responding" in db.health().checks["disk"])
    assert fill(files.put_many) * (16 << 10) < 3 * MIB
    db.cluster.remove_node("n3")
    accepts_again(files)


@pytest.mark.parametrize("level", ["local", "eventual"])
def test_other_collections_leave_the_reserve_to_the_raft_log(start, tmp_path, level):
    cluster = start([SIZE, SIZE // 2, SIZE])
    db = cluster.nodes["n1"]
    files, other = load(db, 1), db.create_collection("other", consistency=level)
    fill(other.put_many)
    eventually(lambda: "full" in db.health().checks["disk"])
    assert db._backend.admin.unready_reason() is None
    assert files.delete_where({}) == 64
    other.clear()
    accepts_again(files)
    accepts_again(other)
    if level == "eventual":
        eventually(lambda: len(cluster.nodes["n2"]["other"]) == len(other))


def test_a_job_that_a_full_cluster_could_not_claim_is_refused(start):
    jobs = start([SIZE]).nodes["n1"].queue("jobs")
    with pytest.raises(StorageError, match="a job must be at most"):
        jobs.put({"data": bytes(7 * MIB)})


def test_matches_that_arrive_after_the_admission_are_admitted_too(start):
    db = start([SIZE]).nodes["n1"]
    files, node = load(db, 32), db._backend.node
    files.put("first", {"due": True})
    ids = list(files.keys())
    with ThreadPoolExecutor(1) as pool:
        proposer = db._backend.replicated.writer.proposer
        assert proposer.pause("test", DEADLINE, ["files"])  # holds back the admitted update
        update = pool.submit(files.update_where, {"due": True}, {"$set": {"n": 1}})
        eventually(node.writes.calls)
        for at in range(0, len(ids), 64):
            call = write_matches(files, {"_id": {"$in": ids[at : at + 64]}}, {"due": True})
            proposer.propose(call, ["files"], "test")
        proposer.resume("test")
        with pytest.raises(StorageError, match="disk space in the cluster"):
            update.result(DEADLINE)
