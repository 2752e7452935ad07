"""Consensus keeps its invariants under fault injection, and the checks detect violations."""

import pytest

from support.cluster.injected_faults import world_with
from support.cluster.scenarios import SCENARIOS, play
from velocity import CorruptionError
from velocity.py.tools.cli import main
from velocity.py.tools.simulation.disks import InvariantViolation
from velocity.py.tools.simulation.world import World


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 2, 3, 5])
@pytest.mark.parametrize("first", range(0, 40, 8))
def test_random_schedules(nodes, first):
    for seed in range(first, first + 8):
        World(nodes, seed).run(1500)


def test_a_seed_replays_its_run():
    one, two = World(3, 7), World(3, 7)
    one.run(2000)
    two.run(2000)
    assert one.count == two.count and one.chosen == two.chosen and one.now == two.now


@pytest.mark.parametrize("name", SCENARIOS)
def test_rare_faults_are_caught_by_their_scenarios(name):
    assert play(name, injected=False) is None
    assert play(name, injected=True)


# Each fault with a seed that catches it. If a change to the consensus code changes the schedules,
# the test tries the following seeds.
OFTEN = {
    "ack_before_disk": 1,
    "leader_counts_before_disk": 60,
    "local_reads": 1,
    "cut_without_conflict": 2,
    "log_cut_before_state": 6,
    "index_apart_from_data": 10,
    "session_forgotten": 7,
    "reads_before_settled": 9,
    "reads_without_lease": 34,
    "seat_stays_empty": 5,
    "leader_removes_itself": 9,
    "seat_changes_hands_at_once": 68,
    "queued_counts_as_applied": 1,
    "quick_entry_overtakes": 1,
    "log_cut_before_flush_ends": 206,
    "checksum_of_another_position": 1,
    "verdict_not_written": 1,
    "verdict_ignored": 1,
    "uncommitted_conflict_is_a_fork": 1,
}


@pytest.mark.slow
@pytest.mark.parametrize("name", OFTEN)
def test_common_faults_are_caught_by_random_schedules(name):
    with pytest.raises((InvariantViolation, CorruptionError, IndexError)):
        for seed in range(OFTEN[name], OFTEN[name] + 400):
            world_with(name)(3, seed).run(1500)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "symptom"),
    [
        ("large_entries_are_sent_whole", "slow links"),
        ("keepalive_counts_as_heartbeat", "hung disk"),
        ("deadline_not_forwarded", "after its deadline"),
    ],
)
def test_a_late_or_stuck_write_is_detected(name, symptom):
    with pytest.raises(InvariantViolation, match=symptom):
        for seed in range(40):
            world_with(name)(3, seed).run(1000)


def test_simulate_command(capsys):
    assert main(["simulate", "--seed", "5", "--schedules", "2", "--steps", "800"]) == 0
    out = capsys.readouterr().out
    assert out.startswith("2 schedules of 3 nodes: ") and out.endswith("no invariant violations\n")
    assert main(["simulate", "--eventual", "--steps", "500"]) == 0
    assert " local writes, " in capsys.readouterr().out
    assert main(["simulate", "--nodes", "0"]) == 2
