"""The ColonyOS adapter on a cluster: consistency levels, and assignment while a node crashes."""

import itertools
import json
import subprocess
import sys
import threading

import pytest

from support.cluster.clusters import ROOT, Cluster
from support.colonyos.node import COLONY, TYPE, claims
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, join
from velocity import Config, UnavailableError, restore
from velocity.py.cluster.node.request_scope import RequestScope
from velocity.py.colonyos import (
    Blueprint,
    BlueprintDefinition,
    Colony,
    ColonyOSAdapter,
    Conditions,
    FunctionSpec,
    Process,
)
from velocity.py.colonyos.storage.collections import LAYOUTS

pytestmark = pytest.mark.slow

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


def test_insertion_order_holds_across_nodes_and_after_a_restore(tmp_path):
    names = [f"colony{n}" for n in range(9)]
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        adapters = [ColonyOSAdapter(db) for db in cluster.nodes.values()]
        for name, adapter in zip(names[:-1], itertools.cycle(adapters)):
            adapter.add_colony(Colony(name=name))
        cluster.nodes["n1"].backup(tmp_path / "backup")
    restore(tmp_path / "backup", tmp_path / "restored")
    with ColonyOSAdapter(Config(tmp_path / "restored")) as adapter:
        adapter.add_colony(Colony(name=names[-1]))
        assert [each.name for each in adapter.get_colonies()] == names


def test_request_that_loses_the_majority_after_its_write(tmp_path):
    """It can still read, and it never reports that it had no effect."""
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        jobs = db.create_collection("jobs", consistency="strong")

        def request():
            jobs.put("first", {})
            cluster.stop("n2")
            cluster.stop("n3")
            eventually(lambda: db.cluster.leader() is None)
            assert [each.id for each in jobs.find({})] == ["first"]
            db._backend.node.read_barrier(0)

        with pytest.raises(UnavailableError, match="other. The outcome is unknown") as raised:
            RequestScope().run(request)
        assert raised.value.outcome == "unknown"

        queued = RequestScope()
        queued.arrived -= 2 * DEADLINE
        with pytest.raises(UnavailableError, match="had no effect"):
            queued.run(jobs.get, "first")


def test_step_writes_to_strong_and_eventual_collections(tmp_path):
    metadata = {"name": "lamp", "colonyname": COLONY}
    definition = {"metadata": metadata, "spec": {"names": {"kind": "Lamp"}}}
    with Cluster(tmp_path, count=1, timeout=DEADLINE) as cluster:
        adapter = ColonyOSAdapter(cluster.nodes["n1"])
        adapter.add_blueprint_definition(BlueprintDefinition.from_json(json.dumps(definition)))
        blueprint = Blueprint.from_json(json.dumps({"kind": "Lamp", "metadata": metadata}))
        id = adapter.submit_blueprint(blueprint, "id", "name").blueprintid
        assert len(adapter.get_blueprint_history(id, 0)) == 1
