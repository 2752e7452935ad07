"""Workflows that exceed a batch or a Raft log entry, while the other nodes are busy with them."""

import threading
from contextlib import suppress
from datetime import timedelta

import pytest

from support.cluster.clusters import Cluster
from support.colonyos.fans import WIDTH, fan, start_fan, states
from support.colonyos.processes import COLONY, spec
from support.threads import run_threads
from support.waiting import DEADLINE, eventually
from velocity import SchemaError
from velocity.colonyos import (
    CANCELLED,
    FAILED,
    SUCCESS,
    ColonyOSAdapter,
    Cron,
    Generator,
    ProcessStateError,
    WorkflowSpec,
)
from velocity.py.colonyos.storage.store import now

pytestmark = pytest.mark.slow


@pytest.fixture
def adapters(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        yield [ColonyOSAdapter(db, defer_heartbeats=True) for db in cluster.nodes.values()]


@pytest.mark.parametrize("state", [FAILED, CANCELLED], ids=["failed", "cancelled"])
def test_a_graph_ends_while_other_nodes_run_it(adapters, state):
    def work(adapter):
        while not ended.wait(0.001):
            before = adapter.get_process_graph_by_id(id).state
            if process := adapter.assign_process(COLONY, "e"):
                assert before != state
                assigned.append(process.processid)
                with suppress(ProcessStateError):
                    adapter.close_successful(process.processid)

    def end(adapter):
        try:
            adapter.close_successful(graph.processids[0])
            eventually(lambda: len(assigned) > 5)
            if state == FAILED:
                adapter.close_failed(graph.processids[-2], ["error"])
            else:
                adapter.cancel_process_graph(id)
        finally:
            ended.set()

    graph = start_fan(adapters[0], 2 * WIDTH)
    id, assigned, ended = graph.processgraphid, [], threading.Event()
    run_threads(lambda number: (work if number else end)(adapters[number]), len(adapters))
    found, counts = states(adapters[1], graph)
    assert found == state and counts.keys() - {SUCCESS} == {state}
    assert len(set(assigned)) == len(assigned)
    assert adapters[2].resume_operations(0) == 0


def test_crons_and_generators_submit_more_than_an_entry_once(adapters):
    def tick(number):
        adapters[number].run_crons(later)
        adapters[number].run_generators(later)

    first, later = adapters[0], now() + timedelta(hours=1)
    fields = {"colonyname": COLONY, "workflowspec": fan(9, args=["x" * (1 << 20)]).to_json()}
    first.add_cron(Cron(interval=60, nextrun=now(), **fields))
    first.add_generator(Generator("g", trigger=1, **fields))
    first.pack_generator("g", "argument")
    run_threads(tick, 2)
    assert (first.count_process_graphs(), first.count_processes()) == (2, 22)


def test_a_node_copies_at_most_64_mib_to_the_roots(adapters):
    first, text = adapters[0], "x" * (1 << 20)
    roots = WorkflowSpec(functionspecs=[spec(nodename=str(n)) for n in range(64)])
    with pytest.raises(SchemaError, match="inputs of all roots"):
        first.add_workflow(COLONY, roots, input=[text])
    first.add_generator(Generator("g", colonyname=COLONY, workflowspec=roots.to_json()))
    with pytest.raises(SchemaError, match=f"at most {len(text):,} bytes"):
        first.pack_generator("g", text)
