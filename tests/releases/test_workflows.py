"""Workflows that release 0.2.0 has begun, before the indexes that count tasks, are finished.

Each has ten finished tasks and a running one. `crowded` also has 30,000 other processes, and
`long-id` has a process whose child's id is too long for those indexes.
"""

import subprocess
import sys

import pytest

import velocity
from support.colonyos.shapes import have_succeeded, run_task
from support.releases.archives import each_store
from support.waiting import DEADLINE
from velocity._core import engine
from velocity.colonyos import ColonyOSAdapter

pytestmark = [pytest.mark.slow, each_store("workflows")]

COUNTERS = {"graph_states", "unfinished_parents"}
KILLED = """
import os, sys, threading, velocity.colonyos
db = velocity.open(sys.argv[1])
threading.Thread(target=velocity.colonyos.ColonyOSAdapter, args=[db]).start()
while "graph_states" not in {each.name for each in db["processes"].indexes}:
    pass
os.kill(os.getpid(), 9)
"""


def run_remaining(adapter):
    """Run all remaining tasks, and return the number of those that were waiting."""
    for each in adapter.db["processes"].find({"state": 1}):
        adapter.close_successful(each.id, [each.id])
    count = len(list(iter(lambda: run_task(adapter), None)))
    assert have_succeeded(adapter)
    return count


def finish(directory):
    with ColonyOSAdapter(velocity.Config(directory)) as adapter:
        assert COUNTERS <= {each.name for each in adapter.db["processes"].indexes}
        count = run_remaining(adapter)
        assert all(each["resolved"] for each in adapter.db["processgraphs"].values())
        return count


def test_workflows_in_flight_finish_also_from_a_backup(archive):
    path, manifest = archive
    velocity.restore(path / "backup", path / "restored")
    assert finish(path / "plain") == finish(path / "restored") == manifest["waiting"]


def test_a_killed_migration_is_finished_once(archive):
    directory = archive.path / "crowded"
    assert (
        subprocess.run([sys.executable, "-c", KILLED, directory], timeout=DEADLINE).returncode == -9
    )
    assert finish(directory) == archive.manifest["waiting"]
    engine.work_count_start()
    with velocity.open(directory, storage_mode="persistent") as db:  # which preloads nothing
        before = engine.work_examined()
        ColonyOSAdapter(db)
        assert engine.work_examined() - before < 100


def test_a_directory_opens_although_an_id_is_too_long_for_the_counters(archive, caplog):
    with ColonyOSAdapter(velocity.Config(archive.path / "long-id")) as adapter:
        assert "unfinished_parents" in caplog.text
        assert run_remaining(adapter) == archive.manifest["waiting"]
