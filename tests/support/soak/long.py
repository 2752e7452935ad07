"""A soak test of a given duration, and its report."""

import faulthandler
import tempfile
import time
from pathlib import Path

from support.soak.measures import MIB, faults_in_pauses, faults_in_sizes, faults_in_work, growth
from support.soak.run import Done, Load, Soak

PROGRESS = 30.0  # seconds between lines
HANGS = 1800.0  # seconds; after a longer round the process dumps its stacks and exits


def say(mode: str, *lines: str) -> None:
    """Print the lines in one write, because other processes share the output."""
    print(
        "".join(f"{time.strftime('%H:%M:%S')} {mode}: {line}\n" for line in lines),
        end="",
        flush=True,
    )


def progress(done: Done) -> str:
    last = done.samples[-1]
    worst = max((pause.engine for pause in done.slowest.values()), default=0.0)
    return (
        f"round {done.rounds}: {done.calls:,} calls, memory {last.memory_usage / MIB:.1f} MiB, "
        f"process {last.private / MIB:.1f}, files {last.disk / MIB:.1f} for documents of "
        f"{last.documents / MIB:.1f}, CPU time {last.cpu:.1f} s, longest pause {1e3 * worst:.1f} ms"
    )


def report(done: Done) -> list[str]:
    """Return the lines of the final report."""
    lines = [
        f"{done.rounds} rounds, {done.calls:,} calls, {done.compactions} compactions, "
        f"{done.expired:,} expired, {done.forks} forks, {done.copies} copies, "
        f"{done.reopenings} reopenings: counts and documents were always correct"
    ]
    for name in ("memory_usage", "private"):
        first, second = growth([getattr(sample, name) for sample in done.samples])
        lines.append(f"{name}: {first / MIB:.2f} MiB, then {second / MIB:.2f}")
    first, second = growth([sample.cpu for sample in done.samples])
    lines.append(f"CPU time of a round: {first:.2f} s, then {second:.2f}")
    ratios = [sample.disk / sample.documents for sample in done.samples if sample.documents]
    lines.append(f"files: at most {max(ratios):.2f} times the documents")
    lines.append(f"witness: at most {1e3 * done.witness_longest:.1f} ms late (CPU and GIL)")
    slowest = sorted(done.slowest.values(), key=lambda pause: -pause.engine)
    return lines + [f"longest {pause}" for pause in slowest]


def faults(done: Done) -> list[str]:
    sizes = faults_in_sizes(done.samples, ("memory_usage", "private"))
    return sizes + faults_in_work(done.samples) + faults_in_pauses(done.slowest)


def run(minutes: float, directory: Path | None, load: Load) -> bool:
    """Return whether no fault was found.

    The data goes in `directory`, or a temporary one if None.
    """
    say(load.mode, f"{load}")
    with tempfile.TemporaryDirectory(dir=directory) as folder, Soak(load, Path(folder)) as soak:
        end, next_line = time.monotonic() + 60 * minutes, 0.0
        while time.monotonic() < end:
            faulthandler.dump_traceback_later(HANGS, exit=True)
            soak.round()
            if time.monotonic() > next_line:
                say(load.mode, progress(soak.done))
                next_line = time.monotonic() + PROGRESS
        faulthandler.cancel_dump_traceback_later()
    wrong = faults(soak.done)
    lines = [f"FAULT: {fault}" for fault in wrong] or ["no fault"]
    say(load.mode, *report(soak.done), *lines)
    return not wrong
