"""What a run measures, and the faults that it finds in that."""

import contextlib
from collections import Counter
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from statistics import median

import psutil

from support.soak.measures import MIB

Sample = dict[tuple[str, str], float]  # by measure and subject. Sizes are in MiB

# Allowed growth from each quarter of the samples to the next: a fraction plus a constant.
GROWTH = {"memory": (0.02, 1), "descriptors": (0.03, 3), "threads": (0.03, 3), "disk": (0.1, 2)}
SAMPLES_MIN = 8
ACCEPTED_MIN = 0.9  # of the requests
REPEATS_MAX = 10  # for each disruption


def measure(processes: list[psutil.Process], data: Path) -> Sample:
    sample = Counter({("disk", "the site"): 0})
    for process in processes:
        with contextlib.suppress(psutil.Error), process.oneshot():
            memory = process.memory_info()
            values = {
                "memory": (memory.rss - getattr(memory, "shared", 0)) / MIB,  # without mapped files
                "descriptors": process.num_fds(),
                "threads": process.num_threads(),
            }
            for subject in ("the site", f"{' '.join(process.cmdline()[2:3]):.30} {process.pid}"):
                sample.update({(name, subject): value for name, value in values.items()})
    for path in data.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            sample["disk", "the site"] += path.stat().st_blocks * 512 / MIB
    return sample


def levels(samples: list[Sample]) -> dict[tuple[str, str], list[float]]:
    """Return the medians of the last three quarters, for each subject that is in all of them."""
    if len(samples) < SAMPLES_MIN:
        return {}
    size = len(samples) // 4
    settled = samples[-3 * size :]
    quarters = [settled[start : start + size] for start in (0, size, 2 * size)]
    keys = [key for key in settled[0] if all(key in sample for sample in settled)]
    return {key: [median(sample[key] for sample in each) for each in quarters] for key in keys}


def described(values: list[float]) -> str:
    return " / ".join(f"{value:.1f}" for value in values)


def faults_in_levels(samples: list[Sample]) -> Iterator[str]:
    """A leak raises each level. A process that becomes the owner or the leader raises only one."""
    found = levels(samples)
    if all(subject == "the site" for _, subject in found):
        yield f"no process was measured throughout, in {len(samples)} samples"
    for (name, subject), values in found.items():
        share, constant = GROWTH[name]
        if all(second > first * (1 + share) + constant for first, second in pairwise(values)):
            yield f"{name} of {subject} grew: {described(values)}"


def repeats(journal: Counter[int]) -> int:
    return journal.total() - len(journal)


def faults_in_journal(
    what: str, expected: set[int], journal: Counter[int], repeats_max: int, lost_max: int = 0
) -> Iterator[str]:
    if not expected:
        yield f"there were no {what}"
    if len(lost := sorted(expected - journal.keys())) > lost_max:
        yield f"{len(lost)} {what} were lost, beginning with {lost[:5]}"
    if repeats(journal) > repeats_max:
        yield f"{repeats(journal)} {what} were repeated, at most {repeats_max} expected"
