"""How many failures a cluster of each size survives."""

import contextlib

import pytest

import velocity
from support.cluster.deployment import Deployment, retried
from support.waiting import eventually

pytestmark = pytest.mark.slow


@contextlib.contextmanager
def deployed(directory, size, voters):
    """By default, all nodes vote."""
    setting = "" if voters == size else f"replication_factor = {voters}\n"
    (directory / "node.toml").write_text(setting)
    with Deployment(directory, size) as nodes:
        nodes.flags = dict.fromkeys(nodes.addresses, ["--config", "node.toml"])
        nodes.start()
        nodes.wait_for_voters(voters)
        with nodes.connect() as db:
            db.create_collection("jobs", consistency="strong")
        write(nodes, "before")
        for name in nodes.addresses:  # a strong read waits until the node has applied the writes
            assert "before" in nodes.contents(name, "jobs")
        yield nodes


def write(nodes, id):
    for name in nodes.processes:
        with nodes.connect(name) as db:
            retried(lambda db=db: db["jobs"].put(id, {}))


def check_outage(nodes):
    """The running nodes serve only local reads. Once the others are back, nothing is missing."""
    if nodes.processes:
        with retried(lambda: nodes.connect(timeout=1)) as db:
            jobs = retried(lambda: db["jobs"])
            with pytest.raises(velocity.UnavailableError):
                jobs.put("during", {})
            with pytest.raises(velocity.UnavailableError):
                jobs.get("before")
            assert retried(lambda: jobs.get("before", consistency="local")) is not None
    nodes.start(*nodes.addresses.keys() - nodes.processes.keys())
    write(nodes, "after")
    for name in nodes.addresses:
        assert nodes.contents(name, "jobs").keys() >= {"before", "after"}


@pytest.mark.parametrize(("size", "failures"), [(1, 0), (3, 1), (5, 2)])
def test_cluster_survives_the_loss_of_a_minority(tmp_path, size, failures):
    with deployed(tmp_path, size, voters=size) as nodes:
        nodes.kill(*[nodes.leader(), *nodes.followers()][:failures])
        write(nodes, "degraded")
        nodes.kill(nodes.leader())
        check_outage(nodes)
        assert "degraded" in nodes.contents("n1", "jobs")


def test_two_nodes_stop_when_either_fails(tmp_path):
    with deployed(tmp_path, 2, voters=2) as nodes:
        nodes.kill(*nodes.followers())
        check_outage(nodes)
        nodes.kill(nodes.leader())
        check_outage(nodes)


def test_learners_replace_voters_that_fail_one_at_a_time(tmp_path):
    with deployed(tmp_path, 5, voters=3) as nodes:
        for _ in range(3):
            nodes.wait_for_voters(3)
            eventually(lambda: sum(each.role != "learner" for each in nodes.members()) == 3)
            nodes.kill(nodes.leader())
            write(nodes, "degraded")
        assert len(nodes.processes) == 2


def test_learners_do_not_replace_a_majority_of_the_voters(tmp_path):
    with deployed(tmp_path, 5, voters=3) as nodes:
        nodes.kill(*nodes.wait_for_voters(3)[:2])
        check_outage(nodes)
