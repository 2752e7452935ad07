"""The ColonyOS adapter on a cluster: consistency levels, and assignment while a node crashes."""

from __future__ import annotations

import json
import subprocess
import sys
import threading

import pytest

pytest.importorskip("pysyncobj")

from support.cluster.clusters import ROOT, Cluster  # noqa: E402
from support.colonyos.node import COLONY, TYPE, claims  # noqa: E402
from support.processes.programs import Program  # noqa: E402
from support.waiting import eventually, join  # noqa: E402
from velocity.py.colonyos import (  # noqa: E402
    Colony,
    ColonyOSAdapter,
    Conditions,
    FunctionSpec,
    Process,
)
from velocity.py.colonyos.storage.collections import LAYOUTS  # noqa: E402

COUNT = 30


def new_process():
    return Process.create(FunctionSpec(conditions=Conditions(colonyname=COLONY, executortype=TYPE)))


def test_no_process_is_assigned_twice(tmp_path):
    cluster = Cluster(tmp_path)
    about = json.dumps([str(tmp_path), cluster.addresses, "n3"])
    child = Program(
        [sys.executable, "-m", "support.colonyos.node", about],
        cwd=ROOT / "tests",
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    try:
        one, two = cluster.start("n1"), cluster.start("n2")
        assert child.stdout.readline() == "ready\n"
        eventually(one.cluster.leader)
        first = ColonyOSAdapter(one)
        assert {name: one[name].consistency for name in LAYOUTS} == {
            name: layout.level for name, layout in LAYOUTS.items()
        }
        first.add_colony(Colony(name=COLONY))
        for _ in range(COUNT):
            first.add_process(new_process())
        child.stdin.write("go\n")
        child.stdin.flush()
        taken = [child.stdout.readline().strip() for _ in range(3)]
        child.kill()
        taken += child.stdout.read().split()
        given = {"n1": [], "n2": []}

        def work(name, adapter):
            given[name] += claims(adapter, name)

        threads = [
            threading.Thread(target=work, args=(name, ColonyOSAdapter(db)))
            for name, db in (("n1", one), ("n2", two))
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            join(thread)
        here = given["n1"] + given["n2"]
        assert len({*taken, *here}) == len(taken) + len(here)
        # The killed node may have claimed one process without printing its id.
        assert COUNT - 1 <= len(taken) + len(here) <= COUNT
        holders = {each.id: each["assignedexecutorid"] for each in one["processes"].scan()}
        assert all(holders[id] == name for name, ids in given.items() for id in ids)
        first.remove_colony_by_name(COLONY)
        assert len(two["processes"]) == 0
    finally:
        child.kill()
        child.communicate()
        for name in list(cluster.nodes):
            cluster.stop(name)
