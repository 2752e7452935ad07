"""Times the assignments of each worker, and combines the results."""

import time

from bench.colonyos.interface import TYPES, WORKERS, Side, worker
from bench.colonyos.times import timed

Span = tuple[float, float, list[float], list[str | None]]  # start, end, seconds per call, ids


def assign_many(side: Side, number: int, calls: int) -> Span:
    """Run one worker's assignments. The start and end are comparable across processes."""
    executor, executortype = worker(number), TYPES[number % len(TYPES)]
    start = time.monotonic()
    taken = [timed(side.assign, executor, executortype) for _ in range(calls)]
    return start, time.monotonic(), [each for each, _ in taken], [id for _, id in taken]


def combine(spans: list[Span]) -> tuple[float, list[float]]:
    """Return the seconds from the first start to the last end, and the seconds of each call."""
    ids = [id for *_, each in spans for id in each]
    assert len(spans) == WORKERS and None not in ids, "the queue ran out"
    assert len(set(ids)) == len(ids), "a process was assigned twice"
    seconds = max(end for _, end, *_ in spans) - min(start for start, *_ in spans)
    return seconds, [each for _, _, times, _ in spans for each in times]
