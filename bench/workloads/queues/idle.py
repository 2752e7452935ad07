"""The CPU use of worker processes that wait for jobs through a shared owner."""

import subprocess
import time
from pathlib import Path

import velocity
from bench.harness.processes import python_process, read_line, tree_cpu_ns
from bench.harness.rounds import verify
from bench.harness.tables import table
from bench.workloads.queues.servers import QUEUE, shared_owner, shared_url

# Each worker has its own connection. It reports that it is about to wait, and then its job. If
# one fails, all are killed, which ends their output.
WORKERS = f"""
import os, sys, velocity
for _ in range(int(sys.argv[2])):
    if os.fork() == 0:
        with velocity.from_url(sys.argv[1]) as db:
            queue = db.queue("{QUEUE}")
            queue.claim()
            os.write(1, b"waiting\\n")
            with queue.claim(wait=None) as job:
                os.write(1, b"%d\\n" % job.body)
        os._exit(0)
for _ in range(int(sys.argv[2])):
    if os.wait()[1]:
        os.killpg(0, 9)
"""


def measure(folder: Path, workers: int, seconds: float) -> dict[str, float]:
    """Return the percentage of one core that the owner and the workers use."""
    directory = folder / "idle"
    arguments = "-c", WORKERS, shared_url(directory), str(workers)
    with (
        shared_owner(directory) as owner,
        python_process(*arguments, stdout=subprocess.PIPE) as parent,
    ):
        for _ in range(workers):
            verify("idle worker", read_line(parent), "waiting")
        time.sleep(seconds / 30)  # the last of them start to wait
        roots = {"Owner": owner, "Workers": parent.pid}
        before = {name: tree_cpu_ns([pid]) for name, pid in roots.items()}
        start = time.monotonic_ns()
        time.sleep(seconds)
        elapsed = time.monotonic_ns() - start
        used = {name: tree_cpu_ns([pid]) - before[name] for name, pid in roots.items()}
        with velocity.from_url(shared_url(directory)) as db:
            db.queue(QUEUE).put_many(range(workers))
        bodies = sorted(int(read_line(parent)) for _ in range(workers))
        verify("jobs of the idle workers", bodies, list(range(workers)))
    return {name: 100 * ns / elapsed for name, ns in used.items()}


def idle_table(results: dict[str, float], workers: int, seconds: float) -> str:
    cells = [f"{share:.2f}%" for share in (*results.values(), sum(results.values()))]
    return (
        f"**Idle workers, CPU use as a share of one core** (`claim(wait=None)` for {seconds:g} s)"
        f"\n\n{table(['Worker processes', *results, 'Total'], [[str(workers), *cells]])}"
    )
