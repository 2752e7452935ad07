"""The ColonyOS adapter's periodic calls on all nodes of a cluster at once."""

from collections import Counter
from contextlib import suppress
from datetime import timedelta

import pytest

from support.cluster.clusters import Cluster
from support.colonyos.processes import COLONY, TYPE, add, spec
from support.threads import run_threads
from support.waiting import DEADLINE, attempts, eventually
from velocity import DatabaseClosedError, UnavailableError
from velocity.py.colonyos import (
    SUCCESS,
    ColonyOSAdapter,
    Cron,
    Executor,
    Generator,
    WorkflowSpec,
)
from velocity.py.colonyos.storage.store import now

pytestmark = pytest.mark.slow

COUNT, ROUNDS, DAY = 4, 4, timedelta(days=1)


def workflow(label):
    return WorkflowSpec(functionspecs=[spec(type="idle", nodename="a", label=label)]).to_json()


def tick(adapter, moment):
    adapter.write_heartbeats()
    adapter.time_out_processes(moment)
    adapter.run_generators(moment)
    adapter.run_crons(moment)
    adapter.remove_stale_executors(3600, moment)
    adapter.apply_retention_policy(0, batch_size=2)


def prepare_round(adapter, generator, number):
    """Make work due for each timer."""
    for at in range(COUNT):
        name = f"{number} {at}"
        adapter.pack_generator(generator, name)
        adapter.add_executor(Executor(name, TYPE, name, COLONY, lastheardfromtime=now()))
        adapter.assign("e", add(adapter, label="overdue", maxexectime=1, maxretries=9))
        add(adapter, label="old", state=SUCCESS)
        adapter.add_log("", COLONY, name, 0, "old")


def test_each_timer_acts_once_while_the_leader_stops(tmp_path):
    def run(number):
        if number == len(adapters):
            if round == ROUNDS - 1:
                eventually(lambda: writer.count_generator_args(generator) < COUNT, every=0.001)
                cluster.stop(leader)
            return
        for _ in attempts():
            with suppress(UnavailableError):
                try:
                    return tick(adapters[names[number]], start + (round + 1) * DAY)
                except DatabaseClosedError:
                    assert names[number] == leader
                    return

    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        adapters = {name: ColonyOSAdapter(db) for name, db in cluster.nodes.items()}
        names, start = list(adapters), now()
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        writer = next(adapter for name, adapter in adapters.items() if name != leader)
        for at in range(COUNT):
            fields = {"interval": 60, "nextrun": start, "workflowspec": workflow(f"cron {at}")}
            writer.add_cron(Cron(colonyname=COLONY, name=str(at), **fields))
        generator = "g"
        writer.add_generator(
            Generator(generator, colonyname=COLONY, trigger=2, workflowspec=workflow("batch"))
        )
        for round in range(ROUNDS):
            prepare_round(writer, generator, round)
            run_threads(run, len(adapters) + 1)

        processes = writer.get_processes()
        assert Counter(each.spec.label for each in processes) == {
            **{f"cron {at}": ROUNDS for at in range(COUNT)},
            "batch": ROUNDS * COUNT // 2,
            "overdue": ROUNDS * COUNT,
        }
        assert sorted(arg for each in processes for arg in each.spec.args) == [
            f"{number} {at}" for number in range(ROUNDS) for at in range(COUNT)
        ]
        assert {each.retries for each in processes if each.spec.label == "overdue"} == {1}
        assert writer.count_executors() == writer.count_logs(COLONY) == 0


def test_idle_timers_add_nothing_to_the_raft_log(tmp_path):
    with Cluster(tmp_path, count=1, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        adapter = ColonyOSAdapter(db, defer_heartbeats=True)
        crons = {
            "later": {"interval": 10**6},
            "never": {"cronexpression": "0 0 0 30 2 *"},
            "blocked": {"interval": 1, "nextrun": now() - DAY, "waitforprevprocessgraph": True},
        }
        for name, fields in crons.items():
            adapter.add_cron(
                Cron(colonyname=COLONY, name=name, workflowspec=workflow(""), **fields)
            )
        adapter.add_generator(Generator("g", colonyname=COLONY, trigger=2))
        adapter.pack_generator("g", "one")
        adapter.assign("e", add(adapter, maxexectime=10**6, maxwaittime=1))
        tick(adapter, now())
        writes = db._backend.node.replica.applied
        for _ in range(3):
            tick(adapter, now() + DAY)
        assert db._backend.node.replica.applied == writes
