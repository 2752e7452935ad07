"""Raft snapshots between real nodes: on nearly full volumes, under writes, and interrupted."""

import random
import shutil
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

import velocity
from support.cluster.deployment import Deployment, retried
from support.conditions.full import MS_REMOUNT, SPACIOUS, Full, mount
from support.waiting import eventually

pytestmark = pytest.mark.slow

MIB, COUNT, SIZE = 1 << 20, 640, 64 << 10  # 40 MiB of documents
FILL = 0.7


@pytest.fixture
def nodes(tmp_path):
    """Three running nodes, each on a volume of its own."""
    with Deployment(tmp_path) as deployment:
        try:
            for name in deployment.addresses:
                (tmp_path / name).mkdir()
                if not (sys.platform == "linux" and mount(tmp_path / name, SPACIOUS)):
                    pytest.skip("cannot mount a small file system on this machine")
                deployment.flags[name] = ["--election-timeout", "1.5"]
            deployment.start()
            yield deployment
        finally:
            for name in deployment.addresses:
                Full.discard(tmp_path / name)


def load(nodes, level="strong", count=COUNT, repeats=1):
    rng = random.Random(1)
    with nodes.connect() as db:
        files = retried(lambda: db.create_collection("files", consistency=level))
        for start in range(0, count, 16):
            ids = range(start, start + 16)
            batch = {f"f{n}": {"data": rng.randbytes(SIZE // repeats) * repeats} for n in ids}
            retried(lambda batch=batch: files.put_many(batch))
    for name in nodes.processes:
        with nodes.connect(name) as db:
            eventually(lambda db=db: len(db["files"]) == count, every=0.1)


def discard_logs(nodes):
    for name in nodes.processes:
        with nodes.connect(name) as db:
            retried(db.compact)


def fill_volumes(nodes):
    """Give all volumes the size at which the fullest is 70% full."""
    discard_logs(nodes)
    volumes = [nodes.directory / name for name in nodes.addresses]
    size = int(max(shutil.disk_usage(each).used for each in volumes) / FILL)
    for each in volumes:
        assert mount(each, size, MS_REMOUNT)


def lose(nodes, name):
    nodes.kill(name)
    for each in (nodes.directory / name).iterdir():
        shutil.rmtree(each) if each.is_dir() else each.unlink()


def leave_behind(nodes):
    """Stop a follower, and discard the entries that it misses. Return its name."""
    name = nodes.followers()[0]
    nodes.stop(name)
    with nodes.connect() as db:
        retried(lambda: db["files"].delete_many(["f0", "f300"]))
        retried(lambda: db["files"].put("late", {}))
    for other in nodes.processes:
        with nodes.connect(other) as db:
            eventually(lambda db=db: "late" in db["files"])
    discard_logs(nodes)
    return name


def digest(nodes, name):
    with nodes.connect(name) as db:
        return retried(lambda: {each.id: hash(each.get("data")) for each in db["files"].scan()})


def assert_recovers(nodes):
    nodes.wait_for_voters(3)
    nodes.wait_until_replicas_agree()
    first, *others = nodes.addresses
    for name in others:
        eventually(lambda name=name: digest(nodes, name) == digest(nodes, first), every=0.5)
    for name in nodes.addresses:
        assert "No space left" not in nodes.log(name)
        eventually(lambda name=name: not list((nodes.directory / name).glob("*.new")))


@contextmanager
def paused_midway(nodes, name):
    """Suspend a node for the block, once it has stored a part of a snapshot."""
    staging = nodes.directory / name / "replicated.new"

    def stored():
        try:
            return sum(each.stat().st_blocks * 512 for each in staging.glob("*.seg"))
        except FileNotFoundError:
            return 0

    eventually(lambda: stored() > 6 * MIB)
    process = nodes.processes[name]
    process.send_signal(signal.SIGSTOP)
    assert staging.exists()
    yield
    process.send_signal(signal.SIGCONT)


@pytest.mark.parametrize(
    ("level", "repeats"),
    [("strong", 1), ("strong", 2), ("eventual", 1)],
    ids=["strong", "compressed", "eventual"],
)
def test_a_lost_node_is_replaced_on_volumes_that_are_70_percent_full(nodes, level, repeats):
    load(nodes, level, COUNT * repeats, repeats if repeats == 1 else 64)
    fill_volumes(nodes)
    lose(nodes, name := nodes.followers()[0])
    nodes.start(name)
    assert_recovers(nodes)


@pytest.mark.parametrize("level", ["strong", "eventual"])
def test_a_lagging_node_catches_up_without_space_for_a_second_copy(nodes, level):
    load(nodes, level)
    fill_volumes(nodes)
    nodes.start(name := leave_behind(nodes))
    assert_recovers(nodes)
    assert "f300" not in digest(nodes, name)


def test_two_nodes_are_rebuilt_at_once_without_space_for_a_second_copy(nodes):
    load(nodes)
    fill_volumes(nodes)
    with nodes.connect(nodes.leader()) as db, ThreadPoolExecutor() as pool:
        list(pool.map(db.cluster.resync, nodes.followers()))
    assert_recovers(nodes)


@pytest.mark.parametrize("victim", ["receiver", "sender"])
def test_a_transfer_starts_again_after_a_crash_without_the_old_replica(nodes, victim):
    load(nodes)
    with nodes.connect() as db:
        db.create_collection("notes", consistency="eventual")
    fill_volumes(nodes)
    name = leave_behind(nodes)
    others = list(nodes.processes)
    nodes.kill(*others)
    nodes.start(name)
    with nodes.connect(name) as db:
        db["notes"].put("unsent", {})
    nodes.start(*others)
    with paused_midway(nodes, name):
        leader = next(each for each in others if leads(nodes, each))
        nodes.kill(killed := name if victim == "receiver" else leader)
    if victim == "receiver":
        with pytest.raises(velocity.UnavailableError, match="has discarded its replica"):
            velocity.open(nodes.directory / name, read_only=True)
    nodes.start(killed)
    assert_recovers(nodes)
    with nodes.connect(leader) as db:
        eventually(lambda: "unsent" in db["notes"])


def leads(nodes, name):
    with nodes.connect(name) as db:
        return db.cluster.leader() == name


def test_documents_and_collections_change_during_a_transfer(nodes):
    with nodes.connect() as db:
        for each in ("early", "renamed", "typed"):
            retried(lambda each=each: db.create_collection(each, consistency="strong")).put("a", {})
        load(nodes)
        db.create_collection("unread", consistency="strong").put("a", {})
    name = leave_behind(nodes)
    leader = nodes.leader()
    nodes.start(name)
    with paused_midway(nodes, name), nodes.connect(leader) as db:
        db.drop_collection("unread")  # which ends the engine snapshot
        db.drop_collection("early")
        db.rename_collection("renamed", "early")
        db["typed"].create_index("n")
        db["files"].delete_many([f"f{n}" for n in range(0, COUNT, 7)])
        db.create_collection("empty", consistency="strong")
        db.create_collection("renamed", consistency="strong").put("b", {})
    assert_recovers(nodes)
    assert "cannot create the snapshot" not in nodes.log(leader)
    with nodes.connect(name) as db:
        db.create_collection("next", consistency="strong").put("a", {})
        assert [each.id for each in db["renamed"].scan()] == ["b"]
    nodes.wait_until_replicas_agree()
