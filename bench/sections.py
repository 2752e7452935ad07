"""The sections of the report. Each runs its benchmark and formats its tables.

The report's options set the size of every section. --rounds and --block-ms apply directly to the
ratios, which use many short blocks. The other sections derive their values from them.
"""

import argparse
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import asdict
from itertools import chain
from pathlib import Path
from typing import Any

import velocity
from bench.colonyos.measure import measure as measure_colonyos
from bench.colonyos.table import colonyos_tables
from bench.harness import baselines, tables
from bench.harness.command import say
from bench.harness.rows import Stores
from bench.harness.timing import measure
from bench.peers.compare import compare
from bench.peers.registry import variants_of
from bench.peers.table import peer_tables
from bench.peers.worker import load
from bench.queries.measure import measure as measure_queries
from bench.queries.table import query_tables
from bench.workloads.columns import columns
from bench.workloads.documents import embedded, latency, threads, ycsb
from bench.workloads.documents.reads import read_rows
from bench.workloads.documents.writes import write_rows
from bench.workloads.processes import read_only
from bench.workloads.storage import backups, commits, footprint, space
from bench.workloads.storage.opening import measure_opening, opening_table

# The measurements in a form that JSON can encode, and their tables in Markdown.
Section = tuple[Any, str]


class Loadable:
    """Adapts a collection to the interface that `load` requires."""

    def __init__(self, database: velocity.VelocityDB) -> None:
        self.users = database.create_collection("users")
        self.put_batch = self.users.put_many
        self.flush = database.flush

    def count(self) -> int:
        return len(self.users)


def measure_ratios(options: argparse.Namespace) -> Iterator[tables.Ratio]:
    count = options.documents
    with tempfile.TemporaryDirectory(dir=options.dir) as folder:
        say(f"ratios: loading {count} documents four times")
        databases = {
            mode: velocity.open(f"{folder}/{mode}", storage_mode=mode)
            for mode in ("memory-first", "persistent")
        }
        collections = {}
        for mode, database in databases.items():
            loadable = Loadable(database)
            load(loadable, count)
            collections[mode] = loadable.users
        stores = Stores(
            count, baselines.plain_documents(count), baselines.packed_documents(count), collections
        )
        for row in chain(read_rows(stores), write_rows(stores)):
            say(f"ratios: {row.title} ({row.mode})")
            samples = measure(row.cases, options.rounds, options.block_ms / 1e3)
            yield tables.Ratio(row.title, row.mode, samples)
        for database in databases.values():
            database.close()


def ratios(options: argparse.Namespace) -> Section:
    measured = list(measure_ratios(options))
    return [asdict(ratio) for ratio in measured], tables.ratio_table(measured)


def peers(options: argparse.Namespace) -> Section:
    rounds, block_s = max(2, options.rounds // 3), options.block_ms / 1e3
    outcomes = compare(
        variants_of(options.stores), options.documents, rounds, block_s, options.dir, say
    )
    text = peer_tables(outcomes, options.documents)
    return {key: asdict(outcome) for key, outcome in outcomes.items()}, text


def ycsb_workloads(options: argparse.Namespace) -> Section:
    rounds, block_s = max(1, options.rounds // 5), options.block_ms / 100
    outcomes = ycsb.measure(
        variants_of(options.stores), options.documents, rounds, block_s, options.dir, say
    )
    return {key: asdict(outcome) for key, outcome in outcomes.items()}, ycsb.tables(outcomes)


def commit_throughput(options: argparse.Namespace) -> Section:
    say("synchronous commits")
    results = commits.measure(max(1, options.rounds // 3), options.block_ms / 40, options.dir)
    return {key: asdict(each) for key, each in results.items()}, commits.commits_table(results)


def thread_scaling(options: argparse.Namespace) -> Section:
    say("two threads")
    results = threads.measure(options.documents, max(1, options.rounds // 2), options.dir)
    return {key: asdict(each) for key, each in results.items()}, threads.threads_table(results)


def read_only_processes(options: argparse.Namespace) -> Section:
    say("read-only processes")
    rounds, block_s = max(2, options.rounds // 3), options.block_ms / 1e3
    results = read_only.measure_readers(options.documents, rounds, block_s, options.dir)
    return results, read_only.readers_table(results, options.documents)


def full_backups(options: argparse.Namespace) -> Section:
    say("backups")
    results = backups.measure_backups(options.documents, max(2, options.rounds // 3), options.dir)
    return results, backups.backups_table(results, options.documents)


def tail_latency(options: argparse.Namespace) -> Section:
    seconds = options.block_ms / 2
    measured = latency.measure(options.load, options.documents, seconds, options.dir, say)
    plain = {phase: {key: asdict(t) for key, t in rows.items()} for phase, rows in measured.items()}
    return plain, latency.latency_tables(measured)


def space_usage(options: argparse.Namespace) -> Section:
    results = space.measure(options.documents, options.dir, say, options.quiet)
    plain = results | {"files": [asdict(row) for row in results["files"]]}
    return plain, space.space_tables(results)


def base_footprint(options: argparse.Namespace) -> Section:
    say("footprint")
    results = footprint.measure(max(1, options.rounds), options.dir)
    return results, footprint.footprint_table(results)


def columnar_export(options: argparse.Namespace) -> Section:
    rows = columns.measure(options.documents, max(2, options.rounds // 3))
    plain = {row.title: {key: asdict(each) for key, each in row.samples.items()} for row in rows}
    return plain, columns.columns_table(rows, options.documents)


def opening_time(options: argparse.Namespace) -> Section:
    results = measure_opening(
        variants_of(options.stores),
        options.documents,
        max(1, options.rounds // 8),
        options.dir,
        say,
    )
    return results, opening_table(results)


def queries(options: argparse.Namespace) -> Section:
    results = measure_queries(options.documents, options.rounds, options.block_ms, options.dir, say)
    return asdict(results), query_tables(results)


def embedded_databases(options: argparse.Namespace) -> Section:
    rounds, block_s = max(2, options.rounds // 3), options.block_ms / 1e3
    results = embedded.measure_embedded(options.documents, rounds, block_s, say)
    plain = {
        title: {name: asdict(each) for name, each in row.items()} for title, row in results.items()
    }
    return plain, embedded.embedded_table(results, options.documents)


def colonyos(options: argparse.Namespace) -> Section:
    with tempfile.TemporaryDirectory(dir=options.dir) as folder:
        rounds = max(2, options.rounds // 4)
        results = measure_colonyos(Path(folder), options.documents, rounds, say)
    return asdict(results), colonyos_tables(results)


SECTIONS: dict[str, Callable[[argparse.Namespace], Section]] = {
    "ratios": ratios,
    "peers": peers,
    "ycsb": ycsb_workloads,
    "queries": queries,
    "commits": commit_throughput,
    "threads": thread_scaling,
    "read-only": read_only_processes,
    "backups": full_backups,
    "latency": tail_latency,
    "space": space_usage,
    "footprint": base_footprint,
    "opening": opening_time,
    "columns": columnar_export,
    "embedded": embedded_databases,
    "colonyos": colonyos,
}
