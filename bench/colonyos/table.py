"""The tables of the ColonyOS benchmark."""

from statistics import median

from bench.colonyos.interface import WORKERS
from bench.colonyos.measure import MEMORY_FIRST, ON_DISK, POSTGRES, Results
from bench.colonyos.times import Times
from bench.harness.tables import latency_cell, quotient, table, throughput_cell


def colonyos_table(results: Results, rounds: int) -> str:
    rows = []
    for operation, sides in results.client.items():
        velocity = sides[ON_DISK].nanoseconds()
        cells = (
            latency_cell(each.nanoseconds(), velocity if name == POSTGRES else None)
            for name, each in sides.items()
        )
        rows.append([operation, *cells])
    workers, title = results.workers, f"Assign, {WORKERS} workers"
    rates = (
        throughput_cell(each.rates(), workers[ON_DISK].rates() if name == POSTGRES else None)
        for name, each in workers.items()
    )
    rows.append([f"{title}, ops/s", *rates])
    for label, figure in ("p50", lambda each: median(each.calls)), ("p99", Times.p99):
        ours = [figure(workers[ON_DISK])]
        cells = (
            latency_cell([figure(each)], ours if name == POSTGRES else None, unit=1e-6)
            for name, each in workers.items()
        )
        rows.append([f"{title}, {label}", *cells])
    head = ["Operation", *(name if name == POSTGRES else f"`{name}`" for name in workers)]
    return (
        f"**Latency in µs per call** ({results.loaded:,} waiting processes, {rounds} rounds; "
        f"speedups are those of `{ON_DISK}`)\n\n{table(head, rows)}"
    )


def lengths_table(results: Results) -> str:
    rows = []
    for operation, lengths in results.lengths.items():
        short, long = (latency_cell(each.nanoseconds()) for each in lengths.values())
        rows.append([operation, short, long, quotient(long, short)])
    names = [f"{length} waiting" for length in next(iter(results.lengths.values()))]
    return (
        f"**Latency in µs by queue length** (`{MEMORY_FIRST}`)\n\n"
        f"{table(['Operation', *names, 'Long / short'], rows)}"
    )
