"""The disk space of a node: backpressure, retention and erasure."""

import random

import pytest

from support.cluster.clusters import Cluster
from support.compaction import ID, INDEXED, PLAIN, slow_compaction, traces
from support.waiting import DEADLINE, eventually, repeat_until
from velocity._core import engine

pytestmark = pytest.mark.slow

MIB, COUNT, PAGE = 1 << 20, 100, {"text": bytes(1 << 18), "n": 0}  # 25 MiB of documents


@pytest.fixture
def short_segments():
    engine.segment_size_set(2 * MIB)
    yield
    engine.segment_size_set(0)


def load(db, level):
    pages = db.create_collection("pages", consistency=level)
    for n in range(COUNT):
        pages.put(str(n), PAGE)
    return pages


def increment(pages, rng):
    """Write one MiB."""
    for _ in range(4):
        pages.update(str(rng.randrange(COUNT)), {"$inc": {"n": 1}})
    pages.add({})  # so that no segment can simply be removed


def test_proposals_are_slowed_down_to_the_speed_of_compaction(tmp_path, short_segments):
    with Cluster(tmp_path, 1, timeout=DEADLINE, history_size=0) as cluster:
        db, rng = cluster.nodes["n1"], random.Random(1)
        pages = load(db, "quorum")
        with slow_compaction(0.002):
            for _ in range(500):
                increment(pages, rng)
                assert db.stats().disk_usage < 260 * MIB


def test_merges_of_eventual_writes_are_not_slowed_down(tmp_path, short_segments):
    with Cluster(tmp_path, 2, timeout=DEADLINE, history_size=0) as cluster:
        pages, rng = load(cluster.nodes["n1"], "eventual"), random.Random(1)
        merging = cluster.nodes["n2"]._backend.eventual.engine
        with slow_compaction(0.05, "n2/eventual"):
            for _ in repeat_until(lambda: engine.take_unpaid_delay(merging)):
                increment(pages, rng)
                last = pages.add({})
                eventually(lambda last=last: last in cluster.nodes["n2"]["pages"])


def test_the_history_settings_apply_to_all_collections(tmp_path):
    with Cluster(tmp_path, 1, history_size="1MiB", history_age=7) as cluster:
        configs = [each.root.config for each in cluster.nodes["n1"]._backend.admin.engines()]
        assert [(each.history_size, each.history_age) for each in configs] == [(MIB, 7)] * 3


def write_and_delete(cluster, level):
    users = cluster.nodes["n1"].create_collection("users", consistency=level)
    users.create_index("mail")
    secret = {"mail": INDEXED, "map": {PLAIN: PLAIN}, "photo": bytes(2 * MIB)}  # in several entries
    users.put_many({ID: secret, "ada": {}})
    eventually(lambda: all(ID in db["users"] for db in cluster.nodes.values()))
    assert traces(cluster.directory / "n1" / "journal")
    users.delete(ID)


@pytest.mark.parametrize("level", ["quorum", "strong"])
def test_compact_erases_a_document_from_the_raft_log(tmp_path, level):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        cluster.stop("n3")
        write_and_delete(cluster, level)
        for name, db in cluster.nodes.items():
            db.compact()
            assert not traces(tmp_path / name)
        cluster.stop("n1")
        cluster.stop("n2")
        for name in cluster.addresses:
            cluster.start(name)
        assert ("users", "ada") in cluster.agree() and not traces(tmp_path)


def test_compact_erases_an_eventual_document_once_all_nodes_know(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        write_and_delete(cluster, "eventual")
        parts = [db._backend.eventual for db in cluster.nodes.values()]
        eventually(
            lambda: not any(ID in p["users"] or ID in p.clock_records("users") for p in parts)
        )
        for _ in repeat_until(lambda: not traces(tmp_path)):  # a sender may not have read it yet
            for db in cluster.nodes.values():
                db.compact()


def test_compact_works_without_a_majority(tmp_path, caplog):
    with Cluster(tmp_path, 2, timeout=1) as cluster:
        cluster.stop("n2")
        cluster.nodes["n1"].compact()
        assert "has kept the Raft log" in caplog.text
