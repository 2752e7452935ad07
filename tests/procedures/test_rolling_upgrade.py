"""A rolling upgrade from a real build of release 0.1.0. `make upgrade` builds it and runs these."""

from __future__ import annotations

import os
import re
import sys
from datetime import datetime, timedelta, timezone

import pytest

import velocity
from support.cluster.deployment import Deployment, retried
from support.cluster.load import under_load
from support.waiting import after_expiry, eventually, repeat_until
from velocity.py.cluster.raft.members import CONFIGURATION, unpack_members

OLD_PYTHON = os.environ.get("VELOCITY_OLD_PYTHON")
OLD = OLD_PYTHON, "-m", "velocity"
ALARM = re.compile("has diverged|differs from")

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not OLD_PYTHON, reason="VELOCITY_OLD_PYTHON is not set: run `make upgrade`"),
]


def protocol_version(nodes, name):
    """Return the version in the newest membership entry of a node's Raft log, or 1 without one."""
    with velocity.open(nodes.directory / name / "journal", read_only=True) as journal:
        entries = [each["data"] for each in journal["log"].scan(start="e")]
    return [1, *(unpack_members(each).version for each in entries if each[:1] == CONFIGURATION)][-1]


@pytest.mark.parametrize("leader_first", [True, False], ids=["leader-first", "leader-last"])
def test_upgrade_under_load_loses_nothing(tmp_path, leader_first):
    with Deployment(tmp_path) as nodes:
        nodes.start(program=OLD)
        old = set(nodes.addresses)
        with under_load(nodes, [OLD_PYTHON, sys.executable]) as wait_for_progress:
            while old:
                leader = nodes.leader()
                name = min(old, key=lambda each: ((each == leader) != leader_first, each))
                assert protocol_version(nodes, name) == 1
                nodes.stop(name)
                wait_for_progress()
                nodes.start(name)
                old.remove(name)
                nodes.wait_for_voters(3)
                wait_for_progress()
                if len(old) == 1:
                    nodes.wait_for_check(name, 3, **dict.fromkeys(old, "unsupported"))
            eventually(lambda: {protocol_version(nodes, each) for each in nodes.addresses} == {3})
        nodes.wait_until_replicas_agree()
        for name in nodes.addresses:
            assert not ALARM.search(nodes.log(name))


def apply_an_expression_late(nodes, jobs):
    """One node evaluates $$NOW after a lease has ended, and the two others before."""
    late = nodes.followers()[0]
    nodes.stop(late)
    for _ in repeat_until(lambda: jobs.count({"state": "running"})):
        end = datetime.now(timezone.utc) + timedelta(seconds=2)
        jobs.put("a", {"state": "running", "until": end})
        jobs.update_where({"$expr": {"$lt": ["$until", "$$NOW"]}}, {"state": "waiting"})
    after_expiry(end, lambda: None)
    nodes.start(late, program=OLD)


def claim_jobs_of_equal_priority(nodes, jobs):
    """Each node breaks the ties in its own way."""
    jobs.create_index(["state", "-priority"])
    jobs.put_many((f"j{n:02}", {"state": "waiting", "priority": 1}) for n in range(60))
    for worker in range(30):
        update = {"$set": {"state": "running", "worker": worker}}
        jobs.find_one_and_update({"state": "waiting"}, update, sort="-priority")


@pytest.mark.parametrize("diverge", [apply_an_expression_late, claim_jobs_of_equal_priority])
def test_earlier_divergence_is_found_and_repaired(tmp_path, diverge):
    with Deployment(tmp_path) as nodes:
        nodes.start(program=OLD)
        with nodes.connect(nodes.leader()) as db:
            diverge(nodes, db.create_collection("jobs", consistency="strong"))
        before = [nodes.contents(name, "jobs") for name in nodes.addresses]
        assert before.count(before[0]) < 3

        for name in nodes.addresses:
            nodes.stop(name)
            nodes.start(name)
            nodes.wait_for_voters(3)
        eventually(lambda: any(ALARM.search(nodes.log(name)) for name in nodes.addresses))
        eventually(lambda: nodes.check("n1")[0] == 1)

        for _ in repeat_until(lambda: nodes.check("n1")[0] == 0):
            for name, status in nodes.check("n1")[1].items():
                if status == "diverged":
                    result = nodes.administer("n1", "resync", name)
                    assert result.returncode == 0, result.stderr
        after = [nodes.contents(name, "jobs") for name in nodes.addresses]
        assert after.count(after[0]) == 3
        assert before.count(after[0]) == max(map(before.count, before))  # a majority wins
        for name in nodes.addresses:
            with nodes.connect(name) as db:
                retried(lambda db=db: db["jobs"].put("after", {}))
                eventually(lambda db=db: db.health().ok)
