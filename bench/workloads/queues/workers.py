"""Measure `velocity worker`: the CPU time of a trivial job, and the gain from a second process.

python -m bench.workloads.queues.workers [--baseline COMMIT]
"""

import os
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.against import library_of
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.processes import ROOT, python_process, read_line, tree_cpu_ns
from bench.harness.rounds import Rounds, in_rounds, verify
from bench.harness.tables import counted, latency_cell, quotient, table, throughput_cell

BASELINE = "5e9a881e"  # release 0.3.0, whose worker has no supervisor
EXIT_TIMEOUT = 60  # seconds
# A job without a body ends a block. Its handler reports the jobs that are left, and puts the next.
TASKS = """
import os, sys, velocity
queue = velocity.open(os.environ["DATA"], share=os.environ["SHARE"] == "True").queue("jobs")
if not queue.counts()["held"]:
    queue.put(None, id="first")
def handle(job):
    if job.body is not None:
        for _ in range(job.body):
            pass
        return
    queue.pause()
    print(queue.counts()["ready"], flush=True)
    if not (line := sys.stdin.readline()):
        return os.kill(os.getpid(), 15)
    jobs, steps = map(int, line.split())
    queue.put_many([steps] * jobs + [None])
    print("filled", flush=True)
    sys.stdin.readline()
    queue.resume()
async def awaited(job):
    if job.body is None:
        handle(job)
"""
MAIN = "import sys; sys.path[0] = sys.argv.pop(1); import velocity.__main__"


@dataclass(frozen=True)
class Case:
    is_shared: bool
    handler: str = "handle"
    concurrency: int = 1


CASES = {
    "Unshared, 1 thread": Case(False),
    "Unshared, 8 threads": Case(False, concurrency=8),
    "Unshared, 8 tasks": Case(False, "awaited", 8),
    "Shared, 1 thread": Case(True),
    "Shared, 8 threads": Case(True, concurrency=8),
    "Shared, 8 tasks": Case(True, "awaited", 8),
}


@contextmanager
def worker(
    library: Path, directory: Path, case: Case, *options: str
) -> Iterator[subprocess.Popen[str]]:
    directory.mkdir()
    (directory / "tasks.py").write_text(TASKS)
    data = {"DATA": str(directory / "data"), "SHARE": str(case.is_shared)}
    environment = os.environ | data | {"PYTHONPATH": str(directory)}
    command = "worker", f"tasks:{case.handler}", "--concurrency", str(case.concurrency), *options
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with python_process(
        "-c", MAIN, str(library), *command, "--log-level", "warning", env=environment, **pipes
    ) as process:
        verify("jobs before the first block", read_line(process), "0")
        yield process
        process.communicate(timeout=EXIT_TIMEOUT)  # the end of its input stops it


def block(process: subprocess.Popen[str], jobs: int, steps: int, clock: Callable[[], int]) -> float:
    """Return the ns per job."""
    print(jobs, steps, file=process.stdin, flush=True)
    verify("the worker's reply", read_line(process), "filled")
    start = clock()
    print(file=process.stdin, flush=True)
    verify("jobs after a block", read_line(process), "0")
    return (clock() - start) / jobs


def measure_cost(folder: Path, case: Case, baseline: Path, jobs: int, rounds: int) -> Rounds:
    """The time includes the supervisor and the owner of a shared directory."""

    def timed(process: subprocess.Popen[str]) -> Callable[[], float]:
        return lambda: block(process, jobs, 0, lambda: tree_cpu_ns([process.pid]))

    folder.mkdir()
    with ExitStack() as stack:
        blocks = {
            name: timed(stack.enter_context(worker(library, folder / name, case)))
            for name, library in {"now": ROOT, "baseline": baseline}.items()
        }
        return in_rounds(blocks, rounds)


def measure_scaling(folder: Path, jobs: int, rounds: int) -> Rounds:
    """Return the jobs per second, each of which computes for a few ms."""

    def timed(process: subprocess.Popen[str]) -> Callable[[], float]:
        return lambda: 1e9 / block(process, jobs, 300_000, time.monotonic_ns)

    with ExitStack() as stack:
        blocks = {
            count: timed(
                stack.enter_context(worker(ROOT, folder / count, Case(True), "--processes", count))
            )
            for count in ("1", "2")
        }
        return in_rounds(blocks, rounds)


def tables(costs: dict[str, Rounds], scaling: Rounds, rounds: int) -> str:
    rows = []
    for name, times in costs.items():
        now, baseline = latency_cell(times["now"]), latency_cell(times["baseline"])
        rows.append([name, now, baseline, quotient(now, baseline)])
    one, two = throughput_cell(scaling["1"]), throughput_cell(scaling["2"])
    return "\n\n".join(
        [
            f"**A trivial job, CPU time in µs** ({counted(rounds, 'round')})",
            table(["Worker", "Now", "Baseline", "Ratio"], rows),
            "**CPU-bound jobs per second**",
            table(["One process", "Two processes", "Ratio"], [[one, two, quotient(two, one)]], 0),
        ]
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, None)
    add_rounds(parser, 7)
    parser.add_argument("--jobs", type=int, default=20_000, help="trivial jobs in a block")
    parser.add_argument("--baseline", default=BASELINE, help="a commit, or a built directory")
    options = parser.parse_args(arguments)
    baseline, costs = library_of(options.baseline), {}
    with temporary_directory(options.dir) as folder:
        for number, (name, case) in enumerate(CASES.items()):
            progress(f"workers: {name}")
            directory = folder / f"case-{number}"
            costs[name] = measure_cost(directory, case, baseline, options.jobs, options.rounds)
        scaling = measure_scaling(folder, max(options.jobs // 50, 2), options.rounds)
    print(tables(costs, scaling, options.rounds))


if __name__ == "__main__":
    main()
