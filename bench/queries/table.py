"""The tables and the chart of the query benchmark."""

from bench.harness.charts import Chart
from bench.harness.tables import VELOCITY, latency_cell, quotient, table
from bench.queries.calls import BY_ID, SMALL
from bench.queries.measure import Results
from bench.queries.scans import CACHED, CHANGED, FIRST
from bench.queries.writes import INDEXED, UNINDEXED

STATES = (FIRST, CACHED, CHANGED)


def lookups_table(results: Results) -> str:
    rows = [
        [
            title,
            latency_cell(samples[VELOCITY].cpu),
            latency_cell(samples["SQLite"].cpu, samples[VELOCITY].cpu),
        ]
        for title, samples in results.lookups.items()
    ]
    return (
        f"**Indexed queries, CPU time in µs per call** (`memory-first`, {results.count:,} "
        f"documents, {results.rounds} rounds)\n\n{table(['Query', VELOCITY, 'SQLite'], rows)}"
    )


def scans_table(results: Results) -> str:
    unit = 1e6 / results.count  # converts ns per document to ms per call
    rows = []
    for title, samples in results.scans.items():
        cells = [latency_cell(samples[s].cpu, unit=unit) if s in samples else "" for s in STATES]
        peers = [
            f"{name} {latency_cell(each.cpu, samples[FIRST].cpu, unit)}"
            for name, each in samples.items()
            if name not in STATES
        ]
        rows.append([title, *cells, "; ".join(peers)])
    return (
        f"**Full scans, CPU time in ms per call** ({results.rounds} rounds; speedups are those of "
        f"the first read)\n\n{table(['Query', *STATES, 'Peers'], rows)}"
    )


def writes_table(results: Results) -> str:
    rows = [
        [title, *(latency_cell(samples[name].cpu) for name in (UNINDEXED, INDEXED))]
        for title, samples in results.writes.items()
    ]
    head = ["Write", UNINDEXED, INDEXED]
    caption = "**Index maintenance, CPU time of the calling thread in µs per call**"
    return f"{caption}\n\n{table(head, rows)}"


def query_tables(results: Results) -> str:
    return "\n\n".join([lookups_table(results), scans_table(results)])


def details_tables(results: Results) -> str:
    references = [
        [
            title,
            name,
            latency_cell(samples[name].cpu),
            quotient(latency_cell(samples[VELOCITY].cpu), latency_cell(samples[name].cpu)),
        ]
        for title, samples in results.lookups.items()
        for name in (BY_ID, SMALL)
        if name in samples
    ]
    sizes = [
        [size.name, size.how, f"{size.key_bytes:.1f}", f"{size.bytes_per_entry:.1f}"]
        for size in results.indexes
    ]
    return "\n\n".join(
        [
            writes_table(results),
            "**Indexed queries compared with other VelocityDB calls**",
            table(["Query", "Reference", "Reference, µs", "Query / reference"], references, 2),
            "**Index memory in bytes**",
            table(["Index", "Created", "Key size", "Memory per entry"], sizes, 2),
        ]
    )


def chart(results: Results) -> Chart:
    panels = {
        title.replace("`", "").replace(", ", "\n", 1): {
            store: samples[store].cpu_median() for store in (VELOCITY, "SQLite")
        }
        for title, samples in results.lookups.items()
    }
    return Chart("CPU time per indexed query, memory-first mode", panels)
