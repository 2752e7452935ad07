"""`velocity.repair` on the directory of a node."""

import shutil

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.raft_logs import UNKNOWN_CALL, append, calls_on, entry_of
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

LEVELS = "eventual", "local", "strong"


@pytest.fixture(scope="module")
def stopped(tmp_path_factory):
    """A node that has yet to apply an increment."""
    with Cluster(tmp_path_factory.mktemp("stopped"), 1, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        db.create_collection("dropped", consistency="strong")
        db.drop_collection("dropped")
        for level in LEVELS:
            collection = db.create_collection(level, consistency=level)
            collection.put("b", {"text": "to be corrupted"})
            collection.put("a", {"n": 0})
    node = cluster.directory / "n1"
    append(node, entry_of(calls_on(node, "strong")("update", "a", {"$inc": {"n": 1}})))
    return node


@pytest.fixture
def node(stopped, tmp_path):
    return shutil.copytree(stopped, tmp_path / "corrupt")


def counters(db):
    return {name: db[name]["a"]["n"] for name in db if "a" in db[name]}


def test_the_result_starts_a_cluster_with_all_collections(node, tmp_path):
    report = velocity.repair(node, tmp_path / "n1")
    assert (report.ok, report.documents) == (True, 6)
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        assert counters(db) == {"eventual": 0, "local": 0, "strong": 1}
        assert all(db[each].consistency == each.replace("local", "strong") for each in LEVELS)


def test_lost_documents_and_skipped_calls_are_reported(node, tmp_path):
    append(node, entry_of(UNKNOWN_CALL))
    for file in (node / "replicated").glob("*.seg"):
        file.write_bytes(file.read_bytes().replace(b"be corrupted", b"BE CORRUPTED"))
    report = velocity.repair(node, tmp_path / "new")
    assert (report.ok, report.documents) == (False, 5)
    assert "strong: 'b'" in report.lost[0] and "skipped call 1" in report.lost[-1]


@pytest.mark.parametrize("part", ["", "journal", "replicated", "eventual"])
@pytest.mark.parametrize("files", ["MANIFEST", "*.seg", "*"])
def test_the_other_parts_outlast_the_loss_of_one(node, tmp_path, part, files):
    for file in (node / part).glob(files):
        if file.is_file():
            file.unlink()
    if part and files == "*":
        shutil.rmtree(node / part)
    assert not velocity.repair(node, tmp_path / "new").ok
    affected = {"": "local", "replicated": "strong"}.get(part, part)
    with velocity.open(tmp_path / "new") as db:
        assert counters(db).keys() >= set(LEVELS) - {affected}
        if files == "MANIFEST":  # only the names are lost
            assert sum("n" in db[name].get("a", {}) for name in db) >= len(LEVELS)
