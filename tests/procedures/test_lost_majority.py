"""A cluster is rebuilt from one survivor with `velocity cluster recover`."""

from __future__ import annotations

import shutil

import pytest

pytest.importorskip("pysyncobj")

import velocity  # noqa: E402
from support.cluster.deployment import Deployment, retried  # noqa: E402

pytestmark = pytest.mark.slow


def test_lost_nodes_rejoin_the_recovered_survivor(tmp_path):
    with Deployment(tmp_path) as nodes:
        nodes.start()
        with nodes.connect() as db:
            jobs = db.create_collection("jobs", consistency="strong")
            jobs.put_many((f"j{n}", {"n": n}) for n in range(1000))
            db.create_collection("locks", consistency="strong").put("a", {}, ttl=3600)
        survivor = nodes.followers()[0]
        lost = sorted(nodes.addresses.keys() - {survivor})
        expected = nodes.contents(survivor, "jobs")
        nodes.kill(*lost)
        for name in lost:
            shutil.rmtree(tmp_path / name)
        with pytest.raises(velocity.UnavailableError), nodes.connect(timeout=2) as db:
            db["jobs"].count()

        nodes.stop(survivor)
        assert nodes.run("recover", "-d", survivor).returncode == 0
        nodes.start(survivor, membership=[])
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
