"""Concurrent calls of the whole method table leave real, unequal nodes with equal replicas."""

import contextlib
import random
import threading
from collections import Counter

import pytest

import velocity
from support.cluster.unequal_nodes import NAMES, UnequalNodes
from support.threads import run_threads
from support.waiting import attempts, eventually, repeat_until
from velocity.py.tools.simulation.arguments import JOBS, LARGE
from velocity.py.tools.simulation.contents import compare
from velocity.py.tools.simulation.disks import InvariantViolation
from velocity.py.tools.simulation.ledger import Ledger
from velocity.py.tools.simulation.workload import Workload, create_collections

CALLERS = 2  # per node
LOCAL_HOUR = [{"$set": {"h": {"$hour": {"date": "$$NOW", "timezone": "Europe/Oslo"}}}}]


def run_calls(nodes, ledger, seed, calls, without=(), meanwhile=int):
    """Call all nodes concurrently, at least `calls` times per caller and until `meanwhile` returns.

    Returns the errors, counted by class.
    """
    done = threading.Event()

    def caller(number):
        if number == len(clients):
            try:
                meanwhile()
            finally:
                done.set()
            return Counter()
        db = clients[number]
        workload, rng = Workload(seed * 100 + number, without), random.Random(seed + number)
        for count, _ in enumerate(attempts()):
            if count >= calls and done.is_set():
                return workload.rejected
            workload.call(db)
            if count % 4 == 0:
                ledger.increment(db, rng)
            if count % 20 == 0:
                with contextlib.suppress(velocity.UnavailableError):
                    ledger.check(db)

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(nodes.connect(name)) for name in NAMES * CALLERS]
        return sum(run_threads(caller, len(clients) + 1), Counter())


def begin(nodes):
    nodes.start(*NAMES)
    with nodes.connect("n1") as db:
        wait_for_statuses(db, dict.fromkeys(NAMES, "ok"))
        create_collections(db)
        return Ledger(db)


def statuses(db):
    return {each.node_id: each.status for each in db.cluster.check()}


def wait_for_statuses(db, expected):
    for _ in attempts(lambda: f"the statuses must be {expected}, got {db.cluster.check()}"):
        if statuses(db) == expected:
            return


def assert_equal_replicas(nodes, ledger):
    compare(eventually(nodes.contents))
    assert ledger.acknowledged > 0
    for name in NAMES:
        with nodes.connect(name) as db:
            ledger.check(db)
            eventually(lambda: "unreachable" not in statuses(db).values())
            assert statuses(db) == dict.fromkeys(NAMES, "ok")


def run_round(nodes, ledger, seed, calls):
    """One node is killed under load and another rebuilt from a snapshot. Then all serve calls."""
    killed, rebuilt = random.Random(seed).sample(NAMES, 2)

    def crash():
        before = ledger.acknowledged
        eventually(lambda: ledger.acknowledged > before + 20)
        nodes.kill(killed)
        nodes.start(killed)

    run_calls(nodes, ledger, seed, calls // 2, meanwhile=crash)
    assert_equal_replicas(nodes, ledger)
    with nodes.connect(killed) as db:
        db.cluster.resync(rebuilt)
    # Compaction would discard the change events.
    rejected = run_calls(nodes, ledger, seed + 1, calls, without=["compact"])
    assert {"QueryError", "NotFoundError", "DuplicateKeyError"} <= set(rejected)
    assert_equal_replicas(nodes, ledger)
    # A compaction in the background may have discarded all events, but not after every burst.
    for _ in repeat_until(lambda: compare(eventually(nodes.contents))):
        run_calls(nodes, ledger, seed, 10, without=["compact"])


@pytest.mark.slow
def test_replicas_stay_equal(tmp_path):
    with UnequalNodes(tmp_path) as nodes:
        ledger = begin(nodes)
        with nodes.connect("n2") as small, nodes.connect("n3") as zoneless:
            with pytest.raises(velocity.MemoryLimitError):
                small[JOBS].put("d0", {"data": bytes(LARGE)})
            small[JOBS].put("d0", {})
            with pytest.raises(velocity.QueryError, match="timezone"):
                zoneless[JOBS].update("d0", LOCAL_HOUR)
        run_round(nodes, ledger, 1, 100)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [10, 20, 30])
def test_replicas_stay_equal_in_a_long_run(tmp_path, seed):
    with UnequalNodes(tmp_path) as nodes:
        ledger = begin(nodes)
        for number in (0, 2):
            run_round(nodes, ledger, seed + number, 400)


@pytest.mark.parametrize(
    "odd", ["n1", *(pytest.param(name, marks=pytest.mark.slow) for name in NAMES[1:])]
)
@pytest.mark.slow
def test_a_node_with_a_non_deterministic_operation_is_stopped(tmp_path, odd):
    with UnequalNodes(tmp_path, odd) as nodes:
        begin(nodes)
        healthy = [name for name in NAMES if name != odd]
        with nodes.connect(healthy[0]) as db, nodes.connect(odd) as stopped:
            jobs, workload = stopped[JOBS], Workload(5, without=["compact"])

            def differs():
                contents = eventually(nodes.contents)
                compare({name: contents[name] for name in healthy})
                try:
                    compare(contents)
                except InvariantViolation:
                    return True

            # The injected bug must not affect n3 just because it has no time zone database.
            kept = db.create_collection("kept", consistency="strong")
            kept.put("a", {})
            kept.update("a", LOCAL_HOUR)
            assert not differs()
            for _ in repeat_until(differs):
                for _ in range(40):
                    workload.call(db)
            # The workload may have overwritten the difference already. This one remains.
            kept.update("a", [{"$set": {"luck": {"$rand": {}}}}])
            eventually(lambda: not stopped.health().ok)
            wait_for_statuses(db, dict.fromkeys(NAMES, "ok") | {odd: "diverged"})
            with pytest.raises(velocity.UnavailableError, match="diverged"):
                jobs.get("d0")
            assert kept.put("b", {}) == 1
