"""A change stream resumes only at a position of its cluster's own history."""

import shutil
from contextlib import contextmanager

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.pauses import paused
from support.waiting import DEADLINE
from velocity.py.cluster.recover import recover
from velocity.py.cluster.state.sequences import PER_NODE_BASE, REPLICATED_BASE, Numbering
from velocity.py.tools.cli import main

pytestmark = pytest.mark.slow


@contextmanager
def only_node(directory):
    with Cluster(directory, 1, timeout=DEADLINE) as cluster:
        yield cluster.nodes["n1"]


def write(db, count, level="strong"):
    """Return the sequence numbers of some new changes."""
    orders = db.create_collection("orders", consistency=level, if_not_exists=True)
    with orders.watch() as changes:
        for _ in range(count):
            orders.add({})
        return [changes.next(DEADLINE).sequence for _ in range(count)]


def check_resumes(db, sequences):
    assert sequences == sorted(set(sequences)) and sequences[-1] < 2**53
    for since, following in zip(sequences, sequences[1:]):
        with db["orders"].watch(since=since) as changes:
            assert changes.next(DEADLINE).sequence == following


def check_lost(db, sequences):
    for since in sequences:
        with pytest.raises(velocity.HistoryLostError):
            db["orders"].watch(since=since)


@pytest.mark.parametrize("level", ["strong", "eventual", "local"])
def test_each_restore_of_a_backup_has_its_own_numbers(tmp_path, level):
    with only_node(tmp_path) as db:
        issued = write(db, 3, level)
        db.backup(tmp_path / "nightly")
        issued += write(db, 10, level)
    for _ in range(2):
        shutil.rmtree(tmp_path / "n1")
        velocity.restore(tmp_path / "nightly", tmp_path / "n1")
        if level == "local":
            assert (
                main(
                    [
                        "cluster",
                        "init",
                        "-d",
                        str(tmp_path / "n1"),
                        "--node-id=n1",
                        "--local=orders",
                    ]
                )
                == 0
            )
        with only_node(tmp_path) as db:
            own = write(db, 30, level)
            check_resumes(db, own)
            check_lost(db, issued)
        issued += own


def test_a_new_cluster_rejects_the_numbers_of_another(tmp_path):
    with only_node(tmp_path / "a") as db:
        issued = write(db, 10)
    with only_node(tmp_path / "b") as db:
        write(db, 30)
        check_lost(db, issued)


@pytest.mark.parametrize("recovered", [False, True])
def test_an_older_directory_resumes_only_the_positions_that_it_has(tmp_path, recovered):
    with only_node(tmp_path / "live") as db:
        shared = write(db, 3)
    shutil.copytree(tmp_path / "live", tmp_path / "image")
    with only_node(tmp_path / "live") as db:
        lost = write(db, 10)
    if recovered:
        recover(str(tmp_path / "image" / "n1"))
    with only_node(tmp_path / "image") as db:
        check_resumes(db, shared + write(db, 30))
        check_lost(db, lost)


def test_a_stream_leaves_a_node_whose_disk_hangs(tmp_path):
    with Cluster(tmp_path, timeout=10) as cluster:
        orders = cluster.nodes["n2"].create_collection("orders", consistency="strong")
        with (
            velocity.connect(*cluster.addresses.values(), timeout=DEADLINE) as client,
            client["orders"].watch() as changes,
            paused("commit", "n1/journal"),
        ):
            orders.put("a", {})
            assert changes.next(DEADLINE / 2).id == "a"


def test_the_numbers_outlast_many_elections_and_recoveries():
    numbering, end = Numbering(), REPLICATED_BASE
    for term in range(100_000):
        numbering = numbering.with_span(term // 2000, term, term, end)
        end = numbering.start + 10**8
    assert end < PER_NODE_BASE and len(numbering.gaps) == 1000
    assert numbering.skips(REPLICATED_BASE) and not numbering.skips(numbering.start)


def test_token_of_a_quiet_collection_resumes_on_every_node(tmp_path):
    with Cluster(tmp_path, 3, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        quiet = db.create_collection("quiet", consistency="strong")
        with quiet.watch() as changes:
            write(db, 20)
            assert changes.next(0) is None
        quiet.put("missed", {})
        for node in cluster.nodes.values():
            with node["quiet"].watch(since=changes.resume_token) as resumed:
                assert resumed.next(DEADLINE).id == "missed"
            with node["orders"].watch(since=changes.resume_token) as passed:
                assert passed.next(0) is None
