"""The metrics of job queues, on each kind of handle and next to failures."""

import pytest

import velocity
from support.access import GRANTS
from support.cluster.clusters import Cluster
from support.queues import HOUR
from support.waiting import DEADLINE, eventually
from velocity.py.client import queue as remote
from velocity.py.monitoring.queues import describe_queues

pytest.importorskip("prometheus_client")

COUNTS = {"delayed": 1, "ready": 2, "held": 1, "done": 0, "dead": 1}


def samples(db):
    """Return the value of each sample by its name and the values of its labels."""
    found = (each for family in db.metrics().collect() for each in family.samples)
    return {(each.name, *each.labels.values()): each.value for each in found}


def counts(found, name):
    return {state: found["velocity_queue_jobs", name, state] for state in COUNTS}


def filled(db):
    queue = db.queue("jobs", lease=HOUR)
    queue.put_many(range(4))
    queue.put(4, delay=HOUR)
    queue.claim().fail()
    queue.claim(renew=False)
    return queue


def test_depth_age_and_dead_jobs():
    with velocity.open() as db:
        db.create_collection("users")
        db.lock("report").acquire(DEADLINE)
        assert not [key for key in samples(db) if "queue" in key[0]]
        queue, _ = filled(db), db.queue("idle")
        before, found, after = queue.oldest_age(), samples(db), queue.oldest_age()
        assert counts(found, "jobs") == COUNTS and not any(counts(found, "idle").values())
        assert 0 < before <= found["velocity_queue_oldest_age_seconds", "jobs"] <= after
        assert found["velocity_queue_oldest_age_seconds", "idle"] == 0
        assert found["velocity_queue_readable", "jobs"] == 1


def test_a_read_only_process_and_a_read_only_role(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent", access=GRANTS) as db:
        filled(db)
        with (
            velocity.open(tmp_path, read_only=True) as reader,
            velocity.serve(db, "127.0.0.1:0") as server,
            velocity.connect(*server.addresses, token="read-only", timeout=DEADLINE) as client,
        ):
            assert counts(samples(reader), "jobs") == counts(samples(client), "jobs") == COUNTS


def test_a_dropped_queue_is_not_created_again():
    with velocity.open() as db:
        filled(db)
        names = db.list_queues()
        db.drop_collection("jobs")
        assert describe_queues(db, names) == db.list_collections() == []


@pytest.mark.parametrize("fields", [{}, {"priority": 0, "due": "soon"}], ids=["missing", "type"])
def test_an_unreadable_queue_leaves_the_other_metrics(fields):
    with velocity.open() as db:
        db.queue("broken").jobs.put("x", {"state": "ready", **fields})
        filled(db)
        found = samples(db)
    assert {key: found[key] for key in found if "broken" in key} == {
        ("velocity_queue_readable", "broken"): 0
    }
    assert counts(found, "jobs") == COUNTS and found["velocity_documents",] == 6


def test_a_server_that_rejects_the_queue_calls_keeps_its_other_metrics(monkeypatch):
    monkeypatch.setattr(remote, "call_fields", lambda *_: {"method": "of_a_later_release"})
    with (
        velocity.open() as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses, timeout=DEADLINE) as client,
    ):
        filled(db)
        found = samples(client)
    assert (found["velocity_queue_readable", "jobs"], found["velocity_documents",]) == (0, 5)


@pytest.mark.slow
def test_a_node_without_a_majority_keeps_its_other_metrics(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        node = cluster.nodes["n1"]
        filled(node)
        ready = "velocity_queue_jobs", "jobs", "ready"
        eventually(lambda: samples(cluster.nodes["n2"]).get(ready) == 2)  # none during an election
        cluster.stop("n2")
        eventually(lambda: not node.health().ok)
        found = samples(node)
        assert found["velocity_healthy", "cluster"] == 0
        assert not [key for key in found if "queue" in key[0]]
