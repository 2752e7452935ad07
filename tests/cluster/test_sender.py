"""The thread that replicates eventual writes outlasts concurrent changes of the catalog."""

import threading

import pytest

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
