"""Measure a scan, an index build and a batched delete, and again with ten times the documents.

    python -m bench.workloads.cold.growth [--count N] [--rounds N] [--dir DIRECTORY]

--count is the larger size. Each call runs in a new process, with the files in the page cache. Its
memory is the peak of the process's anonymous memory, above that after opening.
"""

import shutil
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from pathlib import Path
from statistics import median

from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.isolated import isolated
from bench.harness.page_cache import read_all
from bench.harness.rounds import verify
from bench.harness.sizes import private_bytes
from bench.harness.tables import counted, latency_cell, table
from bench.workloads.cold.jobs import BATCH, CHEAP_MAX, batches
from bench.workloads.cold.stores import Velocity

CACHE_MB, FACTOR = 4, 10
SAMPLE_SECONDS = 0.01
COUNT, INDEX, DELETE = "Unindexed `count`", "`create_index`", "`delete_where` of 25%, in batches"
CALLS = {
    COUNT: Velocity.count,
    INDEX: Velocity.create_index,
    DELETE: lambda store: store.jobs.delete_where({"state": "failed"}, batch_size=BATCH),
}

Cost = tuple[int, int]  # CPU nanoseconds of all threads, and bytes of memory
Results = dict[int, dict[str, list[Cost]]]  # one cost per round, by size and call


def load(folder: Path, count: int) -> dict[str, int | None]:
    """Store the jobs, and return the result that each call must have."""
    cheap = failed = 0
    with closing(Velocity(folder, CACHE_MB)) as store:
        for batch in batches(count):
            store.load(batch)
            cheap += sum(fields["cost"] < CHEAP_MAX for _, fields in batch)
            failed += sum(fields["state"] == "failed" for _, fields in batch)
    return {COUNT: cheap, INDEX: None, DELETE: failed}


def cost_of(title: str, folder: Path, expected: int | None) -> Cost:
    with closing(Velocity(folder, CACHE_MB)) as store, ThreadPoolExecutor(1) as pool:
        peak = opened = private_bytes()
        start = time.process_time_ns() - time.thread_time_ns()  # this thread only samples
        running = pool.submit(CALLS[title], store)
        while wait([running], SAMPLE_SECONDS).not_done:
            peak = max(peak, private_bytes())
        spent = time.process_time_ns() - time.thread_time_ns() - start
        verify(title, running.result(), expected)
    return spent, peak - opened


def measure(count: int, rounds: int, parent: Path | None) -> Results:
    """Each size is loaded once, and each round changes a copy of it."""
    results: Results = {size: {title: [] for title in CALLS} for size in (count // FACTOR, count)}
    with temporary_directory(parent) as root:
        expected = {size: load(root / str(size), size) for size in results}
        for size in rounds * list(results):
            progress(f"growth: {size:,} documents")
            with temporary_directory(root) as copy:
                shutil.copytree(root / str(size), copy, dirs_exist_ok=True)
                for title, costs in results[size].items():
                    read_all(copy)
                    costs.append(isolated(cost_of, title, copy, expected[size][title]))
    return results


def growth_table(results: Results, rounds: int) -> str:
    rows = []
    for title in CALLS:
        times, memory = [], []
        for size, calls in results.items():
            spent, peaks = zip(*calls[title])
            times.append(latency_cell(spent, unit=1e3 * size))
            memory.append(f"{median(peaks) / 2**20:,.0f}")
        rows.append([title, *times, *memory])
    head = ["Call", *(f"{unit} at {size:,}" for unit in ("µs", "MiB") for size in results)]
    return (
        f"**CPU time per stored document, and peak memory** (`persistent`, {CACHE_MB} MB of cache, "
        f"{counted(rounds, 'round')})\n\n{table(head, rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=2_000_000)
    add_rounds(parser, 5)
    options = parser.parse_args(arguments)
    print(growth_table(measure(options.count, options.rounds, options.dir), options.rounds))


if __name__ == "__main__":
    main()
