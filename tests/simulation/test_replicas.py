"""Simulated replicas stay equal under calls of the whole method table, and bugs are detected."""

import json
import math
import os
import random
import struct
import subprocess
import sys
from importlib.util import find_spec

import pytest

from support.cluster.unequal_nodes import (
    apply_random_pipelines_everywhere,
    use_own_random_numbers,
)
from support.waiting import DEADLINE
from velocity import Queue, Transaction
from velocity.py.api.methods import METHODS
from velocity.py.cluster.node import admission, sizes
from velocity.py.cluster.node.space import ClusterSpace
from velocity.py.cluster.queue import ReplicatedJobStore
from velocity.py.cluster.raft.entries import NO_DEADLINE
from velocity.py.cluster.state import operations, replica
from velocity.py.cluster.state.queues import Queues
from velocity.py.cluster.state.replica import Replica
from velocity.py.cluster.writes import proposer
from velocity.py.cluster.writes.validation import Validator
from velocity.py.tools.simulation import queue_workload
from velocity.py.tools.simulation.disks import InvariantViolation
from velocity.py.tools.simulation.job_ledger import JobLedger
from velocity.py.tools.simulation.replica_node import ReplicaNode
from velocity.py.tools.simulation.replicas import ReplicaWorld
from velocity.py.tools.simulation.workload import DRAWN, EXEMPT, OF_A_NODE


def test_every_method_is_drawn_or_exempt():
    assert sorted([*DRAWN, *EXEMPT]) == sorted(METHODS)
    of_a_queue = {name for name, it in vars(Queue).items() if callable(it) and name[0] != "_"}
    assert {*queue_workload.OF_A_QUEUE, *queue_workload.EXEMPT, "job"} == of_a_queue


@pytest.mark.slow
def test_schedules_complete_every_method_and_meet_every_rejection_and_fault():
    missing = {
        *DRAWN, "DistortedCallError", "DuplicateKeyError", "MemoryLimitError",
        "NotFoundError", "QueryError", "SchemaError", "UniqueError", "crashes", "snapshots",
        "events", "skipped entries", "resent entries", "lost replies", "refused writes",
    } - set(OF_A_NODE)  # fmt: skip
    if not all(map(find_spec, ("numpy", "pyarrow", "tantivy"))):
        missing -= {"column", "put_arrow", "search", "to_arrow"}
    missing |= {f"queue.{name}" for name in queue_workload.CALLS}
    for seed in range(20):
        world = ReplicaWorld(3, seed)
        world.run(750)
        missing -= set(world.workload.completed + world.workload.rejected + world.count)
        missing -= {f"queue.{name}" for name in world.queue_workload.completed}
        if not missing:
            break
    assert not missing


def test_effects_in_several_parts(monkeypatch):
    monkeypatch.setattr(proposer, "PART_SIZE", 100)
    world = ReplicaWorld(3, 2)
    world.run(200)
    assert any(operations.PART.encode() in entry for entry in world.log)


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 2, 3, 5])
def test_many_schedules(nodes):
    for seed in range(100 * nodes, 100 * nodes + 2):
        ReplicaWorld(nodes, seed).run(2000)


@pytest.mark.slow
def test_a_seed_replays_its_run():
    first, second, other = (ReplicaWorld(3, seed) for seed in (3, 3, 4))
    for world in (first, second, other):
        world.run(200)
    assert first.agreed == second.agreed != other.agreed


@pytest.mark.slow
def test_the_command_replays_a_seed_in_another_process():
    def simulate(hash_seed):
        command = [sys.executable, "-m", "velocity", "simulate", "--replicas", "--json"]
        environment = os.environ | {"PYTHONHASHSEED": hash_seed}
        return json.loads(subprocess.check_output(command, env=environment, timeout=DEADLINE))

    result = simulate("1")
    assert result == simulate("2")
    assert result["broken"] == 0 and result["calls"] > 2000


def ties_follow_the_local_order(monkeypatch):
    def choose(collection, filter, order, candidates):
        return next(iter(collection.any_matches(filter, order, 1)), None)

    monkeypatch.setattr(operations, "choose", choose)


def random_numbers_are_drawn_on_each_node(monkeypatch):
    apply_random_pipelines_everywhere(monkeypatch.setattr)
    use_own_random_numbers(monkeypatch.setattr)


def only_the_contents_reveal_the_random_numbers(monkeypatch):
    random_numbers_are_drawn_on_each_node(monkeypatch)
    monkeypatch.setattr("velocity.py.tools.simulation.replicas.COMPARE_INTERVAL", 10)
    monkeypatch.setattr(ReplicaNode, "check_checksum", lambda self: None)
    monkeypatch.setattr(ReplicaWorld, "check_replies", lambda *arguments: None)


def searches_are_not_guarded(monkeypatch):
    monkeypatch.setattr(operations.Operations, "_check_search", lambda *arguments: None)


def effects_have_no_conditions(monkeypatch):
    decoded = operations.Operations._decoded

    def unconditional(self, data):
        return (op if op[0] != "rewrite" else (*op[:5], None) for op in decoded(self, data))

    monkeypatch.setattr(operations.Operations, "_decoded", unconditional)


def retried_proposals_are_applied_again(monkeypatch):
    monkeypatch.setattr(Replica, "is_duplicate", lambda *arguments: False)
    monkeypatch.setattr(ReplicaWorld, "check_replies", lambda *arguments: None)


def deadlines_are_ignored(monkeypatch):
    skips = Replica.skips
    monkeypatch.setattr(
        Replica, "skips", lambda self, batch: skips(self, batch._replace(deadline=NO_DEADLINE))
    )


def fences_are_ignored(monkeypatch):
    monkeypatch.setattr(Replica, "count_fences", lambda *arguments: 0)


def a_late_batch_counts_as_applied(monkeypatch):
    skips = Replica.skips

    def record(self, batch):
        if is_skipped := skips(self, batch):
            self._sessions = self._record_batch(batch)[0]
        return is_skipped

    monkeypatch.setattr(Replica, "skips", record)


def an_extreme_argument_stops_the_node(monkeypatch):
    execute = Replica._execute

    def fail_on_infinity(self, batch):
        if any(struct.pack("<d", math.inf) in call for call in batch.calls):
            raise OverflowError("cannot convert float infinity to integer")
        return execute(self, batch)

    monkeypatch.setattr(Replica, "_execute", fail_on_infinity)


def each_node_calls_its_default(monkeypatch):
    monkeypatch.setattr(Validator, "accepts", lambda *arguments: True)
    monkeypatch.setattr(replica, "_convert_for_read", lambda default, value: default(value))


def queues_use_the_clock_of_each_node(monkeypatch):
    run = Queues.run

    def run_later(self, call, marker):
        marker["clock"] += random.randrange(100)
        return run(self, call, marker)

    monkeypatch.setattr(Queues, "run", run_later)


def jobs_are_done_outside_their_transaction(monkeypatch):
    monkeypatch.setattr(Transaction, "done", lambda self, job, result=None: job.done())


def keys_are_ignored(monkeypatch):
    put = Queue.put
    monkeypatch.setattr(Queue, "put", lambda *args, key=None, **rest: put(*args, **rest))


def leases_are_too_short(monkeypatch):
    take = ReplicatedJobStore.take
    monkeypatch.setattr(
        ReplicatedJobStore,
        "take",
        lambda self, request: take(self, request._replace(lease=request.lease // 100)),
    )


def only_a_second_holder_reveals_the_short_leases(monkeypatch):
    leases_are_too_short(monkeypatch)
    monkeypatch.setattr(JobLedger, "_extend", lambda *arguments: None)


def due_jobs_are_overlooked(monkeypatch):
    monkeypatch.setattr(
        "velocity.py.cluster.queue._has_work", lambda jobs, topics: jobs.count({"state": "ready"})
    )


def disk_space_is_not_checked(monkeypatch):
    monkeypatch.setattr(ClusterSpace, "spend", lambda *arguments: True)


def rewritten_documents_are_not_counted(monkeypatch):
    monkeypatch.setattr(sizes, "stored_size", lambda document: 0)


def only_the_own_volume_counts(monkeypatch):
    monkeypatch.setattr(ClusterSpace, "on_report", lambda *arguments: None)


def deletes_need_room(monkeypatch):
    monkeypatch.setattr(admission, "_tier", lambda adds: admission.Tier.GROWTH)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("inject", "symptom"),
    [
        (ties_follow_the_local_order, "reply|checksum"),
        (random_numbers_are_drawn_on_each_node, "checksum"),
        (only_the_contents_reveal_the_random_numbers, "luck"),
        (searches_are_not_guarded, "upserts have inserted"),
        (effects_have_no_conditions, "counters must sum"),
        (retried_proposals_are_applied_again, "counters must sum|effects|leases"),
        (deadlines_are_ignored, "after its deadline"),
        (fences_are_ignored, "after its deadline or fence"),
        (a_late_batch_counts_as_applied, "was in time"),
        (an_extreme_argument_stops_the_node, "stops n"),
        (each_node_calls_its_default, "reply|checksum"),
        (queues_use_the_clock_of_each_node, "reply|checksum"),
        (jobs_are_done_outside_their_transaction, "effects"),
        (keys_are_ignored, "overtaken"),
        (leases_are_too_short, "ended early|overlap"),
        (only_a_second_holder_reveals_the_short_leases, "overlap"),
        (due_jobs_are_overlooked, "did not finish"),
        (disk_space_is_not_checked, "cannot apply"),
        (rewritten_documents_are_not_counted, "cannot apply"),
        (only_the_own_volume_counts, "cannot apply"),
        (deletes_need_room, "refused a delete"),
    ],
)
def test_an_injected_bug_is_detected(monkeypatch, inject, symptom):
    inject(monkeypatch)
    with pytest.raises(InvariantViolation, match=symptom):
        for seed in range(10):
            ReplicaWorld(3, seed).run(1000)
