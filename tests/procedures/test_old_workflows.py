"""Workflows that a real build of release 0.2.0 has begun, or shares. `make upgrade` runs this."""

import json
import os
import subprocess
import sys
from contextlib import closing

import pytest

import velocity
from support.cluster.clusters import ROOT, Cluster
from support.colonyos.shapes import SHAPES, have_succeeded, run_task, workflow
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, repeat_until
from velocity._core import engine
from velocity.colonyos import ColonyOSAdapter, Executor

OLD = os.environ.get("VELOCITY_0_2_PYTHON")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not OLD, reason="run it with `make upgrade`")]

COUNTERS = {"graph_states", "unfinished_parents"}
IMPORTS = f"""
import json, os, sys, threading, velocity
from velocity.colonyos import *
sys.path.append({str(ROOT / "tests")!r})
from support.colonyos.shapes import *
"""
# Each workflow has ten finished tasks and a running one.
IN_FLIGHT = """
adapter.add_executor(Executor("e", "t", "e", "c"))
for priority, shape in enumerate(SHAPES):
    submitted = workflow(shape, 40)
    for each in submitted.functionspecs:
        each.priority = priority
    adapter.add_workflow("c", submitted)
    assert all(run_task(adapter) for _ in range(10)) and adapter.assign_process("c", "e")
"""
WAITING = 29 * len(SHAPES)


def run_old(directory, code):
    opened = f"{IMPORTS}adapter = ColonyOSAdapter(velocity.Config(sys.argv[1]))"
    program = [OLD, "-I", "-c", f"{opened}\n{code}\nadapter.close()", directory]
    subprocess.run(program, check=True, timeout=DEADLINE)


def close_running(adapter):
    for each in adapter.db["processes"].find({"state": 1}):
        adapter.close_successful(each.id, [each.id])


def finish(directory):
    """Run all remaining tasks, and return the number of those that were waiting."""
    with ColonyOSAdapter(velocity.Config(directory)) as adapter:
        assert COUNTERS <= {each.name for each in adapter.db["processes"].indexes}
        close_running(adapter)
        count = len(list(iter(lambda: run_task(adapter), None)))
        assert have_succeeded(adapter)
        assert all(each["resolved"] for each in adapter.db["processgraphs"].values())
        return count


def test_workflows_in_flight_finish_also_from_a_backup(tmp_path):
    run_old(tmp_path / "data", f"{IN_FLIGHT}adapter.db.backup({str(tmp_path / 'backup')!r})")
    velocity.restore(tmp_path / "backup", tmp_path / "restored")
    assert finish(tmp_path / "data") == finish(tmp_path / "restored") == WAITING


def test_the_old_release_keeps_the_counters_right(tmp_path):
    run_old(tmp_path, IN_FLIGHT)
    for _ in range(4):
        with ColonyOSAdapter(velocity.Config(tmp_path)) as adapter:
            close_running(adapter)
            assert all(run_task(adapter) for _ in range(13))
        run_old(tmp_path, "assert all(run_task(adapter) for _ in range(17))")
    assert finish(tmp_path) == WAITING - 4 * 30


def test_a_killed_migration_is_finished_once(tmp_path):
    others = "adapter.load(Process(processgraphid='g', children=['x']) for _ in range(30_000))"
    run_old(tmp_path, IN_FLIGHT + others)
    killed = """
db = velocity.open(sys.argv[1])
threading.Thread(target=ColonyOSAdapter, args=[db]).start()
while "graph_states" not in {each.name for each in db["processes"].indexes}:
    pass
os.kill(os.getpid(), 9)
"""
    program = [sys.executable, "-c", IMPORTS + killed, tmp_path]
    assert subprocess.run(program, timeout=DEADLINE).returncode == -9
    assert finish(tmp_path) == WAITING
    engine.work_count_start()
    with velocity.open(tmp_path, storage_mode="persistent") as db:  # which preloads nothing
        before = engine.work_examined()
        ColonyOSAdapter(db)
        assert engine.work_examined() - before < 100


def test_a_directory_opens_although_an_id_is_too_long_for_the_counters(tmp_path, caplog):
    long = "adapter.add_process(Process(processgraphid='g', children=['x' * 1024]))"
    run_old(tmp_path, IN_FLIGHT + long)
    with ColonyOSAdapter(velocity.Config(tmp_path)) as adapter:
        assert "unfinished_parents" in caplog.text
        close_running(adapter)
        assert all(run_task(adapter) for _ in range(WAITING)) and have_succeeded(adapter)


def test_old_and_new_nodes_run_the_same_workflows(tmp_path):
    cluster = Cluster(tmp_path, 2)
    node = f"""{IMPORTS}
peers = json.loads(sys.argv[2])
cluster = velocity.ClusterConfig("n2", peers.pop("n2"), peers)
adapter = ColonyOSAdapter(velocity.Config(sys.argv[1], cluster=cluster, timeout={DEADLINE}))
{IN_FLIGHT}
print(flush=True)
sys.stdin.readline()
done = []
while not have_succeeded(adapter):
    done.append(run_task(adapter))
print(*filter(None, done), flush=True)
sys.stdin.read()
"""
    program = [OLD, "-I", "-c", node, tmp_path / "n2", json.dumps(cluster.addresses)]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with Program(program, **pipes) as old, closing(cluster.start("n1")) as db:
        eventually(db.cluster.leader)
        assert old.stdout.readline()
        adapter = ColonyOSAdapter(db)
        adapter.add_executor(Executor("new", "t", "new", "c"))
        adapter.add_workflow("c", workflow("layers", 40))
        close_running(adapter)
        print(file=old.stdin, flush=True)
        tried = [run_task(adapter, "new") for _ in repeat_until(lambda: have_succeeded(adapter))]
        done = [*filter(None, tried), *old.stdout.readline().split()]
        assert len(done) == len(set(done)) == WAITING + 40
