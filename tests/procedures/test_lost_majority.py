"""A cluster is rebuilt from its most up-to-date survivor with `velocity cluster recover`."""

from __future__ import annotations

import json
import shutil

import pytest

import velocity
from support.cluster.deployment import Deployment, retried

pytestmark = pytest.mark.slow


def position(nodes, name):
    found = json.loads(nodes.run("position", "-d", name, "--json").stdout)
    assert found["node_id"] == name and not found["diverged"]
    return found["term"], found["index"]


def test_other_nodes_rejoin_the_most_up_to_date_survivor(tmp_path):
    """The learner misses the writes, and is the survivor that has started last."""
    with Deployment(tmp_path, 4) as nodes:
        nodes.start()
        with nodes.connect("n4") as db:
            retried(lambda: db.create_collection("jobs", consistency="strong", if_not_exists=True))
        voters = nodes.wait_for_voters(3)
        [stale] = nodes.addresses.keys() - voters
        nodes.stop(stale)
        with nodes.connect() as db:
            retried(lambda: db["jobs"].put_many((f"j{n}", {"n": n}) for n in range(1000)))
            db.create_collection("locks", consistency="strong").put("a", {}, ttl=3600)
        current = nodes.followers()[0]
        expected = nodes.contents(current, "jobs")
        nodes.kill(*set(voters) - {current})
        nodes.start(stale)
        with pytest.raises(velocity.UnavailableError), nodes.connect(timeout=2) as db:
            db["jobs"].count()

        assert "Stop the node" in nodes.run("position", "-d", current).stderr
        nodes.stop(stale)
        nodes.kill(current)
        survivor = max(stale, current, key=lambda name: position(nodes, name))
        assert survivor == current
        assert nodes.run("recover", "-d", survivor).returncode == 0
        nodes.start(survivor, membership=[])
        lost = sorted(nodes.addresses.keys() - {survivor})
        for name in lost:
            shutil.move(tmp_path / name, tmp_path / f"{name}.old")
        nodes.start(*lost, membership=["--join", nodes.addresses[survivor]])
        nodes.wait_for_voters(3)
        nodes.wait_until_replicas_agree()

        nodes.kill(survivor)
        for name in lost:
            assert nodes.contents(name, "jobs") == expected
        with nodes.connect() as db:
            retried(lambda: db["jobs"].put("after", {}))
            with pytest.raises(velocity.DuplicateKeyError):
                db["locks"].insert("a", {})
