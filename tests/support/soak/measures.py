"""The measurements taken between rounds, and their limits."""

from dataclasses import dataclass

from support.soak.pauses import Pause

MIB = 1 << 20
PAUSE_MAX = 0.050  # seconds
# Allowed growth between the two halves of the samples after warm-up: a fraction plus a constant.
GROWTH = {"memory_usage": (0.05, MIB), "private": (0.10, 8 * MIB)}
WORK = 1.5  # allowed growth factor of a round's CPU time, which also rises on a busy machine
SAMPLES_MIN = 6  # fewer samples cannot show growth
# Allowed disk usage: twice the documents, plus the active or preallocated segment.
DISK_FACTOR, DISK_ROOM = 2, 16 * MIB


@dataclass
class Sample:
    """Measurements after a round. Sizes are in bytes."""

    memory_usage: int  # as reported by the database
    private: int  # as reported by the kernel: the whole process, including the model
    disk: int
    documents: int  # their fields and ids, as the model has them
    cpu: float  # CPU seconds of the round, over all threads and including the checks


def growth(values: list[float]) -> tuple[float, float]:
    """Return the minimum of each half of the values, without the first third (the warm-up).

    A running compaction raises a single sample, whereas a leak raises all later ones.
    """
    settled = values[len(values) // 3 :]
    middle = len(settled) // 2
    return min(settled[:middle]), min(settled[middle:])


def faults_in_sizes(samples: list[Sample], names: tuple[str, ...]) -> list[str]:
    """Report each measurement in `names` that grew, and each round with too much disk usage."""
    faults = []
    for name in names if len(samples) >= SAMPLES_MIN else ():
        first, second = growth([getattr(sample, name) for sample in samples])
        share, constant = GROWTH[name]
        if second > first * (1 + share) + constant:
            faults.append(f"{name} grew from {first / MIB:.1f} to {second / MIB:.1f} MiB")
    for number, sample in enumerate(samples):
        bound = DISK_FACTOR * sample.documents + DISK_ROOM
        if sample.disk > bound:
            faults.append(f"round {number}: {sample.disk} bytes of files, at most {bound} expected")
    return faults


def faults_in_work(samples: list[Sample]) -> list[str]:
    """Report growing CPU time. All rounds do the same work, so it indicates a growing structure."""
    if len(samples) < SAMPLES_MIN:
        return []
    first, second = growth([sample.cpu for sample in samples])
    return [f"CPU time of a round grew from {first:.2f} to {second:.2f} s"] * (
        second > WORK * first
    )


def faults_in_pauses(slowest: dict[str, Pause]) -> list[str]:
    return [f"pause of {pause}" for pause in slowest.values() if pause.engine > PAUSE_MAX]
