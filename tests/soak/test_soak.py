"""A short soak test with a fixed number of rounds, and tests that its checks detect faults."""

import math
import threading

import pytest

from support.soak.measures import (
    MIB,
    PAUSE_MAX,
    Sample,
    faults_in_pauses,
    faults_in_sizes,
    faults_in_work,
)
from support.soak.pauses import TICK, Pause, Witness, overlap, stolen, waited, waits
from support.soak.run import Load, Soak
from support.soak.workers import SESSIONS, USERS

ROUNDS = 12
SMALL = {"ids": 100, "steps": 200, "cache_size": 1}


@pytest.mark.slow
def test_a_short_soak(mode, tmp_path, small_segments):
    with Soak(Load(mode, **SMALL), tmp_path) as soak:
        for _ in range(ROUNDS):
            soak.round()
    done = soak.done
    durable = mode != "memory-only"
    assert (done.rounds, done.forks) == (ROUNDS, 6)
    assert (done.copies, done.reopenings) == ((3, 3) if durable else (0, 0))
    assert (done.compactions > 0) == durable
    # Process memory is not checked, because sanitizers keep freed memory. Nor are pauses, which
    # also depend on the machine.
    assert faults_in_sizes(done.samples, ("memory_usage",)) == []


@pytest.mark.parametrize("wrong", ["lost", "changed", "invented"])
def test_wrong_document_is_detected(wrong, tmp_path):
    with (
        pytest.raises(AssertionError, match="w0-7|w9-9"),
        Soak(Load("persistent", **SMALL), tmp_path) as soak,
    ):
        users = soak.database[USERS]
        soak.check(soak.database)
        if wrong == "lost":
            users.delete("w0-7")
        elif wrong == "changed":
            users.replace("w0-7", users["w0-7"].fields)  # changes only the version
        else:
            users.put("w9-9", {})
        soak.check(soak.database)


def test_lost_session_is_detected(tmp_path):
    with pytest.raises(AssertionError), Soak(Load("memory-only", **SMALL), tmp_path) as soak:
        soak.round()
        sessions = soak.database[SESSIONS]
        sessions.delete_many(list(sessions))
        soak.check(soak.database)


def sample(**sizes):
    sample = {"memory_usage": MIB, "private": MIB, "disk": MIB, "documents": MIB, "cpu": 1.0}
    return Sample(**(sample | sizes))


def test_growth_is_a_fault():
    growing = [sample(memory_usage=n * MIB) for n in range(30)]
    assert len(faults_in_sizes(growing, ("memory_usage",))) == 1
    assert faults_in_sizes(growing, ("private",)) == []


def test_growth_during_warm_up_is_not_a_fault():
    samples = [sample(memory_usage=min(n, 9) * MIB) for n in range(30)]
    assert faults_in_sizes(samples, ("memory_usage",)) == []


def test_growing_round_time_is_a_fault():
    assert len(faults_in_work([sample(cpu=1 + n / 3) for n in range(30)])) == 1
    assert faults_in_work([sample(cpu=1 + n % 3) for n in range(30)]) == []


def test_big_files_are_a_fault():
    assert faults_in_sizes([sample(), sample(disk=100 * MIB)], ())[0].startswith("round 1: ")


@pytest.mark.parametrize(
    ("wall", "cpu", "no_processor", "witness", "stolen", "engine"),
    [
        (0.080, 0.000, 0.0, 0.0, 0.0, 0.080),  # a lock or the disk
        (0.080, 0.070, 0.0, 0.080, 0.0, 0.070),  # work while holding the GIL
        (0.080, 0.001, 0.075, 0.0, 0.0, 0.005),  # waiting for a CPU
        (0.080, 0.001, 0.0, 0.075, 0.0, 0.005),  # waiting for the GIL
        (0.080, 0.075, 0.0, 0.0, 0.070, 0.010),  # CPU time stolen by the host
        (0.080, 0.075, 0.0, 0.0, 0.150, 0.0),  # stolen from two CPUs
    ],
)
def test_pause_is_attributed_to_the_engine_or_the_machine(
    wall, cpu, no_processor, witness, stolen, engine
):
    pause = Pause("put", wall, cpu, no_processor, witness, stolen)
    assert pause.engine == pytest.approx(engine)
    assert len(faults_in_pauses({"put": pause})) == (engine > PAUSE_MAX)


def test_lateness_within_a_call():
    assert overlap([(0, 1), (2, 4), (7, 9)], 3, 8) == 2
    assert overlap([(0, 9)], 3, 5) == 2
    assert overlap([(0, 1), (6, 9)], 3, 5) == 0


def test_witness_reports_its_lateness():
    witness = Witness()
    witness.begin(10.0)
    witness.end(10.5)
    witness.begin(11.0)
    assert witness.late_within(9, 11) == pytest.approx(0.5 - TICK)
    assert witness.late_within(9, 12) == pytest.approx(1.5 - 2 * TICK)  # it is still late


def test_waits_of_all_threads_but_the_witness():
    before, after = {1: 0.1, 2: 0.2}, {1: 0.1, 2: 0.5, 3: 0.4}
    assert waited(before, after) == pytest.approx(0.7)
    assert waited(before, after, but=2) == pytest.approx(0.4)
    assert waited(after, before) == math.inf  # thread 3 may have had the lock
    assert threading.get_native_id() in waits() or not waits()


def test_stolen_time_is_monotonic():
    assert 0 <= stolen() <= stolen()
