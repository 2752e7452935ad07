"""The thread that replicates eventual writes outlasts catalog changes, or stops its node."""

import errno
import threading

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity.py.cluster.state.outbox import Outbox


@pytest.mark.slow
def test_a_collection_is_dropped_after_the_sender_has_listed_it(tmp_path, monkeypatch):
    listed, dropped, follow = threading.Event(), threading.Event(), Outbox._follow

    def paused(outbox, *arguments):
        if outbox._merger.name == "n1":
            listed.set()
            wait_until_set(dropped)
        return follow(outbox, *arguments)

    monkeypatch.setattr(Outbox, "_follow", paused)
    with Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        db.create_collection("old", consistency="eventual").put("a", {})
        wait_until_set(listed)
        db.drop_collection("old")
        dropped.set()
        db.create_collection("new", consistency="eventual").put("a", {})
        eventually(lambda: "a" in cluster.nodes["n2"]["new"])


@pytest.mark.slow
def test_a_node_that_cannot_send_its_writes_stops(tmp_path, monkeypatch):
    def unreadable(*_):
        raise velocity.StorageError(errno.EIO, "cannot read the log")

    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        db.create_collection("logs", consistency="eventual")
        monkeypatch.setattr(Outbox, "pack", unreadable)
        eventually(lambda: not db.health().ok)
        assert "cannot read the log" in db.health().checks["cluster"]
