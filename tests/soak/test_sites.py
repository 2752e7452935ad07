"""The soak test of the frameworks reports lost tasks and leaks."""

import contextlib
import os
from collections import Counter

import pytest

psutil = pytest.importorskip("psutil")

from support.sites import checks  # noqa: E402
from support.soak.measures import MIB  # noqa: E402


@pytest.mark.parametrize(
    ("expected", "finished", "fault"),
    [
        ({1, 2}, [1, 2, 2, 3], None),
        ({1, 2}, [1, 3], "1 tasks were lost, beginning with [2]"),
        ({1}, [1, 1, 1], "2 tasks were repeated, at most 1 expected"),
        (set(), [], "there were no tasks"),
    ],
)
def test_lost_and_repeated_tasks_are_faults(expected, finished, fault):
    assert next(checks.faults_in_journal("tasks", expected, Counter(finished), 1), None) == fault


@pytest.mark.parametrize(
    ("values", "is_fault"),
    [
        ([50 + number / 5 for number in range(60)], True),
        ([50 + number % 5 * 10 for number in range(60)], False),
        ([50] * 40 + [90] * 20, False),
        ([50] * 3, True),
    ],
    ids=["leak", "sawtooth", "failover", "too few"],
)
def test_only_continued_growth_is_a_fault(values, is_fault):
    samples = [{("memory", "worker"): value} for value in values]
    assert any(checks.faults_in_levels(samples)) == is_fault


def test_real_leaks_are_measured(tmp_path):
    samples, process = [], psutil.Process()
    with contextlib.ExitStack() as leaked:
        for number in range(checks.SAMPLES_MIN):
            (path := tmp_path / str(number)).write_bytes(os.urandom(3 * MIB))
            for _ in range(20):
                leaked.enter_context(path.open())
            samples.append(checks.measure([process], tmp_path))
    assert {"disk", "descriptors"} <= {
        fault.split()[0] for fault in checks.faults_in_levels(samples)
    }
