"""Rolling upgrades from real builds of earlier releases. `make upgrade` builds them and runs these."""

import dataclasses
import itertools
import os
import re
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

import velocity
from support.cluster.deployment import Deployment, retried
from support.cluster.load import under_load
from support.cluster.scheduler.traffic import Traffic
from support.processes.programs import Program
from support.queues import HOUR, counted
from support.waiting import DEADLINE, after_expiry, eventually, repeat_until
from velocity.py.cluster.node.log_store import last_position
from velocity.py.cluster.raft.members import CONFIGURATION, Members, unpack_members

OLD_PYTHON = os.environ.get("VELOCITY_OLD_PYTHON")
OLD = OLD_PYTHON, "-m", "velocity"
PYTHON_0_2 = os.environ.get("VELOCITY_0_2_PYTHON")
PYTHON_0_3 = os.environ.get("VELOCITY_0_3_PYTHON")
ALARM = re.compile("has diverged|differs from")

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        not (OLD_PYTHON and PYTHON_0_2 and PYTHON_0_3), reason="run it with `make upgrade`"
    ),
]


def protocol_version(nodes, name):
    """Return the version of the newest membership in a node's Raft log."""
    with velocity.open(nodes.directory / name / "journal", read_only=True) as journal:
        entries = [each["data"] for each in journal["log"].scan(start="e")]
        base = Members.from_dict(journal["log"]["base"]["members"])
    return [base, *(unpack_members(it) for it in entries if it[:1] == CONFIGURATION)][-1].version


def log_range(nodes, name):
    """Return the index that precedes a node's Raft log, and its last one."""
    with velocity.open(nodes.directory / name / "journal", read_only=True) as journal:
        return journal["log"]["base"]["index"], last_position(journal)[1]


def discard_log(nodes, index):
    """Write until the running nodes have replaced the entries up to `index` by a snapshot."""
    with nodes.connect() as db:
        for _ in repeat_until(
            lambda: all(log_range(nodes, it)[0] > index for it in nodes.processes)
        ):
            for _ in range(35):
                retried(lambda: db["ballast"].put("a", {"data": bytes(1 << 20)}))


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
            eventually(lambda: {protocol_version(nodes, each) for each in nodes.addresses} == {4})
        nodes.wait_until_replicas_agree()
        for name in nodes.addresses:
            assert not ALARM.search(nodes.log(name))


def restart(nodes, traffic, name, python, needs_snapshot):
    """Steps 1 and 2 of the guide."""

    def is_alive():
        listed = nodes.administer(other, "members").stdout
        return re.search(rf"^{name}\b.*\balive\b", listed, re.MULTILINE)

    nodes.stop(name)
    other = min(nodes.processes)
    traffic.wait_for_progress()
    if needs_snapshot:
        discard_log(nodes, log_range(nodes, name)[1])
    nodes.start(name, program=(python, "-m", "velocity"))
    eventually(is_alive)


def use_queue_rules(queue, receipt):
    """The queue has the ready job "old", and the held job of the receipt."""
    queue.configure(keep=HOUR, max_attempts=1)
    held = queue.job(receipt)
    assert queue.cancel(held.id, running=True) and held.cancelled and held.retry()
    assert queue.get(held.id) is None
    queue.pause()
    assert queue.put("replaced", id="old", replace=True)
    queue.put_many(["first", "second"], key="k")
    assert queue.claim() is None
    queue.resume()
    jobs = queue.claim_many(9)
    assert [job.body for job in jobs] == ["replaced", "first"]
    assert queue.done_many(jobs, [1, 2]) == [True, True] and queue.get("old").result == 1
    assert queue.claim().retry() and counted(queue) == {"done": 2, "dead": 1}
    queue.schedule("often", "scheduled", every=0.1)
    assert queue.claim(wait=DEADLINE).body == "scheduled" and queue.unschedule("often")


@pytest.mark.parametrize("leader_first", [True, False], ids=["leader-first", "leader-last"])
def test_workers_keep_their_jobs_and_locks_during_an_upgrade_from_0_2(tmp_path, leader_first):
    with Deployment(tmp_path) as nodes:
        nodes.start(program=(PYTHON_0_2, "-m", "velocity"))
        with (
            Traffic(nodes, seed=1, rate=6, lease=20, upgraded=False, holds=True) as traffic,
            nodes.connect() as db,
        ):
            db.create_collection("ballast", consistency="strong")
            queue = db.queue("rules", lease=HOUR)
            queue.put("held")
            receipt = queue.claim(renew=False).receipt
            queue.put("ready", id="old")
            traffic.start(PYTHON_0_2)
            traffic.start(sys.executable)
            traffic.wait_for_progress()

            old = set(nodes.addresses)
            while old:
                leader = nodes.leader()
                name = min(old, key=lambda each: ((each == leader) != leader_first, each))
                assert protocol_version(nodes, name) == 2
                with pytest.raises(velocity.ConfigError):
                    retried(queue.pause)
                if len(old) == 1:  # a node of 0.2.0 installs the snapshot of an upgraded one
                    restart(nodes, traffic, name, PYTHON_0_2, needs_snapshot=True)
                    nodes.wait_until_replicas_agree()
                restart(nodes, traffic, name, sys.executable, needs_snapshot=len(old) == 3)
                old.remove(name)
                for holder in traffic.clients:
                    assert not retried(partial(db.lock(holder).acquire, wait=0))
            nodes.wait_until_replicas_agree()
            eventually(lambda: {protocol_version(nodes, each) for each in nodes.addresses} == {4})

            use_queue_rules(queue, receipt)
            traffic.start(sys.executable, upgraded=True)
            traffic.wait_for_progress()
            traffic.finish()
        for name in nodes.addresses:
            assert not ALARM.search(nodes.log(name))


def write_eventually(nodes, step):
    """Write on each node, and wait until every node has all writes so far."""
    for name in nodes.addresses:
        with nodes.connect(name) as db:
            retried(lambda db=db, name=name: db["notes"].put(f"{step}/{name}", {}))
    for name in nodes.addresses:
        with nodes.connect(name) as db:
            eventually(lambda db=db: len(db["notes"]) == 3 * (step + 1))


def test_an_upgrade_from_0_3_is_rolled_back_halfway_and_then_completed(tmp_path):
    steps = itertools.count()

    def move(names, python, with_snapshot):
        """Restart these nodes, the leader last. The first may need a snapshot to catch up."""
        left = set(names)
        while left:
            leader = nodes.leader()
            name = min(left, key=lambda each: (each == leader, each))
            assert {protocol_version(nodes, each) for each in nodes.addresses} == {3}
            restart(nodes, traffic, name, python, with_snapshot and len(left) == len(names))
            left.remove(name)
            traffic.wait_for_progress()
            write_eventually(nodes, next(steps))
            for holder in traffic.clients:
                assert not retried(partial(db.lock(holder).acquire, wait=0))
        nodes.wait_until_replicas_agree()

    with Deployment(tmp_path) as nodes:
        nodes.start(program=(PYTHON_0_3, "-m", "velocity"))
        with (
            Traffic(nodes, seed=2, rate=3, lease=20, upgraded=True, holds=True) as traffic,
            nodes.connect() as db,
        ):
            db.create_collection("ballast", consistency="strong")
            db.create_collection("notes", consistency="eventual")
            limited = db.queue("limited", lease=HOUR)
            limited.configure(key_limit=2)
            limited.put("later", key="k", delay=HOUR)
            limited.put_many(["first", "second", "third"], key="k")
            traffic.start(PYTHON_0_3)
            traffic.start(sys.executable)
            traffic.wait_for_progress()

            half = nodes.followers()
            move(half, sys.executable, with_snapshot=True)
            # Its restart leaves an upgraded leader.
            move(nodes.addresses.keys() - half, PYTHON_0_3, with_snapshot=False)
            move(half, PYTHON_0_3, with_snapshot=True)
            move(nodes.addresses, sys.executable, with_snapshot=False)
            eventually(lambda: {protocol_version(nodes, each) for each in nodes.addresses} == {4})

            # The delayed job no longer takes a slot of its key, although this handle is older.
            claimed = retried(partial(limited.claim_many, 9, wait=DEADLINE))
            claimed += retried(partial(limited.claim_many, 9))
            assert [job.body for job in claimed] == ["first", "second"]
            traffic.start(sys.executable)
            traffic.wait_for_progress()
            traffic.finish()
        for name in nodes.addresses:
            assert not ALARM.search(nodes.log(name))


def apply_an_expression_late(nodes, jobs):
    """One node evaluates $$NOW after a lease has ended, and the two others before."""
    late = nodes.followers()[0]
    nodes.stop(late)
    for _ in repeat_until(lambda: jobs.count({"state": "running"})):
        end = datetime.now(UTC) + timedelta(seconds=2)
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


def test_typed_calls_on_a_server_without_timeouts_and_cursors():
    serve = (
        "import velocity; server = velocity.serve(velocity.open(), '127.0.0.1:0'); "
        "print(server.addresses[0], flush=True); input()"
    )
    model = dataclasses.make_dataclass("Counter", [("n", int, 1)])
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with Program([OLD_PYTHON, "-I", "-c", serve], **pipes) as server:
        with velocity.connect(server.stdout.readline().strip()) as db:
            counters = db.create_collection("c", type=model)
            counters.put("a", model())
            assert counters.update_where({"n": 1}, {"$rename": {"n": "old"}}) == 1
