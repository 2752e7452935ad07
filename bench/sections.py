"""The sections of the report. Each runs its benchmark and formats the results.

The report's options set the size of every section. --rounds applies unchanged. Sections derive
their sizes from --documents, and their durations from --block-ms.
"""

import argparse
from collections.abc import Callable
from dataclasses import asdict

from bench.colonyos import measure as colonyos_workload
from bench.colonyos import table as colonyos_table
from bench.harness.command import progress, temporary_directory
from bench.harness.machine import package_versions
from bench.harness.section import Section, SkippedError
from bench.harness.timing import IDLE_BLOCKS
from bench.peers import durability, sustained, ycsb
from bench.peers.compare import Schedule
from bench.peers.registry import peer_versions, tuned_variants, variants_of
from bench.queries import claims, filters
from bench.queries import measure as queries_workload
from bench.queries import table as queries_table
from bench.workloads.cache import libraries
from bench.workloads.cluster import clusters, mongodb, scheduler
from bench.workloads.cluster.nodes import etcd_version
from bench.workloads.cold import growth, reads, waits
from bench.workloads.columns import columns
from bench.workloads.documents import embedded, latency, ratios, threads
from bench.workloads.everyday import calls, disk, pipelines, realistic
from bench.workloads.frameworks import measure as frameworks
from bench.workloads.frameworks.catalog import PACKAGES as FRAMEWORK_PACKAGES
from bench.workloads.processes import read_only, served
from bench.workloads.queues import measure as queue_workload
from bench.workloads.storage import backups, commits, footprint, opening, restart, space, startup


def postgres_versions() -> list[str]:
    server = f"PostgreSQL {colonyos_workload.VERSION or 'not installed'}"
    return [server, *package_versions("psycopg")]


def schedule_of(options: argparse.Namespace) -> Schedule:
    return Schedule(options.rounds, IDLE_BLOCKS * options.block_ms / 1e3, options.dir)


def ycsb_workloads(options: argparse.Namespace) -> Section:
    variants, dataset = tuned_variants(options.stores), ycsb.records(options.documents // 5)
    comparison = ycsb.measure(variants, dataset, schedule_of(options))
    return Section(
        comparison,
        ycsb.ycsb_table(comparison, dataset, options.rounds),
        peers=peer_versions(variants) + package_versions("msgspec"),
        chart=ycsb.chart(comparison),
        summary=ycsb.summary(dataset),
    )


def sustained_writes(options: argparse.Namespace) -> Section:
    variants = tuned_variants(options.stores)
    comparison = sustained.measure(variants, options.documents, schedule_of(options))
    return Section(
        comparison,
        sustained.writes_table(comparison, options.documents, options.rounds),
        peers=peer_versions(variants) + package_versions("msgspec"),
        summary=sustained.summary(comparison),
    )


def peers(options: argparse.Namespace) -> Section:
    count = options.documents * 2 // 5
    classes = durability.measure(variants_of(options.stores), count, schedule_of(options))
    return Section(
        classes,
        durability.durability_table(classes, count, options.rounds),
        peers=peer_versions(options.stores) + package_versions("msgspec"),
    )


def dict_ratios(options: argparse.Namespace) -> Section:
    count, rounds = options.documents, options.rounds
    results = ratios.measure(count, rounds, options.block_ms / 1e3, options.dir)
    return Section(
        [asdict(result) for result in results],
        ratios.ratios_table(results, count, rounds),
        details=ratios.details_table(results),
        peers=package_versions("msgspec"),
    )


def queries(options: argparse.Namespace) -> Section:
    results = queries_workload.measure(
        options.documents, options.rounds, options.block_ms, options.dir, progress
    )
    return Section(
        asdict(results),
        queries_table.query_tables(results),
        details=queries_table.details_tables(results),
        peers=[*peer_versions(["SQLite"]), *package_versions("duckdb", "numpy", "pyarrow")],
        chart=queries_table.chart(results),
    )


def filtered_calls(options: argparse.Namespace) -> Section:
    count = min(options.documents, filters.COUNT_MAX)
    results = filters.measure(count, options.rounds)
    return Section(
        results,
        filters.filters_table(results, count, options.rounds),
        peers=peer_versions(["SQLite"]),
        summary=filters.summary(results, count),
    )


def everyday_calls(options: argparse.Namespace) -> Section:
    rows = calls.measure(options.rounds, options.dir)
    return Section([asdict(row) for row in rows], calls.calls_table(rows))


def pipeline_queries(options: argparse.Namespace) -> Section:
    count = min(options.documents, pipelines.COUNT_MAX)
    results = pipelines.measure(count, options.rounds)
    text = pipelines.pipelines_table(results, count, options.rounds)
    return Section(results, text, peers=package_versions("duckdb", "pyarrow"))


def realistic_documents(options: argparse.Namespace) -> Section:
    count = min(options.documents, realistic.COUNT_MAX)
    results = realistic.measure(count, options.rounds, options.dir)
    peers = [*peer_versions(["SQLite", "LMDB"]), mongodb.version()]
    text = realistic.realistic_tables(results)
    return Section([*map(asdict, results)], text, peers=peers + package_versions("pymongo"))


def cold_reads(options: argparse.Namespace) -> Section:
    count, rounds = options.documents, options.rounds
    results = reads.measure(count, rounds, options.dir)
    return Section(
        results,
        reads.cold_tables(results, count, rounds),
        peers=peer_versions(["SQLite", "LMDB"]),
        summary=reads.summary(results, count),
    )


def cold_growth(options: argparse.Namespace) -> Section:
    results = growth.measure(4 * options.documents, options.rounds, options.dir)
    return Section(results, growth.growth_table(results, options.rounds))


def waits_for_large_calls(options: argparse.Namespace) -> Section:
    count = min(options.documents, waits.COUNT_MAX)
    results = waits.measure(count, options.rounds, options.dir)
    return Section(results, waits.waits_table(results, count))


def disk_costs(options: argparse.Namespace) -> Section:
    results = disk.measure(options.documents, options.rounds, options.dir)
    return Section(results, disk.disk_table(results), peers=peer_versions(["SQLite", "RocksDB"]))


def job_claims(options: argparse.Namespace) -> Section:
    results = claims.measure(options.documents, options.dir)
    return Section(
        [asdict(each) for each in results],
        claims.claims_table(results, options.documents),
        details=claims.details_table(results),
    )


def job_queue(options: argparse.Namespace) -> Section:
    sizes = queue_workload.sizes_for(options.documents, options.rounds, options.block_ms / 1e3)
    results = queue_workload.measure(sizes, options.dir)
    peers = [*peer_versions(["Redis"]), *postgres_versions()]
    return Section(
        asdict(results),
        queue_workload.queue_table(results),
        details=queue_workload.details_tables(results),
        peers=peers,
    )


def task_frameworks(options: argparse.Namespace) -> Section:
    burst, single = (max(2, round(options.block_ms * factor)) for factor in (15, 2.5))
    results = frameworks.measure(options.rounds, burst, single, options.dir)
    peers = [*package_versions(*FRAMEWORK_PACKAGES, "redis"), *peer_versions(["Redis"])]
    return Section(asdict(results), frameworks.frameworks_table(results), peers=peers)


def embedded_databases(options: argparse.Namespace) -> Section:
    rounds, block_s = options.rounds, options.block_ms / 1e3
    results = embedded.measure_embedded(options.documents, rounds, block_s, progress)
    samples = {
        title: {name: asdict(each) for name, each in row.items()} for title, row in results.items()
    }
    text = embedded.embedded_table(results, options.documents, rounds)
    return Section(samples, text, peers=package_versions(*embedded.PEERS))


def commit_throughput(options: argparse.Namespace) -> Section:
    rounds = options.rounds
    results = commits.measure(rounds, options.block_ms / 40, options.dir)
    samples = {key: asdict(each) for key, each in results.items()}
    return Section(samples, commits.commits_table(results, rounds))


def thread_scaling(options: argparse.Namespace) -> Section:
    results = threads.measure(options.documents, options.rounds, options.dir)
    samples = {key: asdict(each) for key, each in results.items()}
    return Section(samples, threads.threads_table(results))


def shared_and_served(options: argparse.Namespace) -> Section:
    results = served.measure(options.rounds, options.block_ms / 200, options.dir)
    return Section(
        asdict(results),
        served.served_tables(results),
        details=served.details_table(results),
        peers=peer_versions(["Redis"]),
        chart=served.chart(results),
    )


def read_only_processes(options: argparse.Namespace) -> Section:
    rounds, block_s = options.rounds, options.block_ms / 1e3
    results = read_only.measure_readers(options.documents, rounds, block_s, options.dir)
    text = read_only.readers_table(results, options.documents)
    return Section(results, text, peers=peer_versions(["LMDB"]))


def cluster(options: argparse.Namespace) -> Section:
    count = min(options.documents, clusters.COUNT_MAX)
    results = clusters.measure(options.rounds, options.block_ms / 40, count, options.dir)
    return Section(
        asdict(results),
        clusters.cluster_tables(results),
        details=clusters.details_tables(results),
        peers=[etcd_version()],
    )


def cluster_scheduler(options: argparse.Namespace) -> Section:
    seconds = options.block_ms / 20
    results = scheduler.measure(options.rounds, seconds, options.baseline, options.dir)
    return Section(asdict(results), scheduler.scheduler_tables(results), peers=[etcd_version()])


def full_backups(options: argparse.Namespace) -> Section:
    results = backups.measure_backups(options.documents, options.rounds, options.dir)
    return Section(results, backups.backups_table(results, options.documents))


def tail_latency(options: argparse.Namespace) -> Section:
    seconds = options.block_ms / 2
    results = latency.measure(options.load, options.documents, seconds, options.dir, progress)
    samples = {
        phase: {name: asdict(tail) for name, tail in tails.items()}
        for phase, tails in results.items()
    }
    return Section(samples, latency.latency_tables(results))


def space_usage(options: argparse.Namespace) -> Section:
    results = space.measure(options.documents, options.dir, progress, options.quiet)
    samples = results | {"files": [asdict(row) for row in results["files"]]}
    return Section(samples, space.space_tables(results))


def base_footprint(options: argparse.Namespace) -> Section:
    results = footprint.measure(options.dir)
    return Section(results, footprint.footprint_table(results))


def startup_time(options: argparse.Namespace) -> Section:
    times = startup.measure(options.rounds, options.dir)
    return Section(times, startup.startup_table(times, options.rounds), peers=peer_versions(times))


def opening_time(options: argparse.Namespace) -> Section:
    variants, rounds = variants_of(options.stores), options.rounds
    results = opening.measure_opening(variants, options.documents, rounds, options.dir, progress)
    return Section(results, opening.opening_table(results), peers=peer_versions(options.stores))


def restart_with_indexes(options: argparse.Namespace) -> Section:
    count, rounds, seconds = options.documents // 2, options.rounds, options.block_ms / 10
    results = restart.measure(options.stores, count, rounds, seconds, options.dir)
    text = restart.restart_table(results, count, rounds, seconds)
    compared = [name for name in restart.PEER_MODULES if name in options.stores]
    return Section(results, text, peers=peer_versions(compared))


def cache_libraries(options: argparse.Namespace) -> Section:
    results = libraries.measure(
        accesses=min(10 * options.documents, libraries.ACCESSES),
        rounds=options.rounds,
        block_s=options.block_ms / 1e3,
    )
    text = libraries.libraries_table(results)
    return Section(asdict(results), text, peers=package_versions(*libraries.PEERS))


def columnar_export(options: argparse.Namespace) -> Section:
    rows = columns.measure(options.documents, options.rounds)
    samples = {row.title: {key: asdict(each) for key, each in row.samples.items()} for row in rows}
    text = columns.columns_table(rows, options.documents)
    return Section(samples, text, peers=package_versions(*columns.PEERS))


def sharded_mongodb(options: argparse.Namespace) -> Section:
    if not mongodb.is_usable():
        raise SkippedError(mongodb.REQUIREMENT)
    block_s = options.block_ms / 400
    results = mongodb.measure_mongodb(options.documents, options.rounds, block_s, options.dir)
    peers = [mongodb.version(), *package_versions("pymongo")]
    return Section(
        results, mongodb.mongodb_tables(results), details=mongodb.details(results), peers=peers
    )


def colonyos(options: argparse.Namespace) -> Section:
    with temporary_directory(options.dir) as folder:
        results = colonyos_workload.measure(folder, options.documents, options.rounds, progress)
    return Section(
        asdict(results),
        colonyos_table.colonyos_table(results, options.rounds),
        details=colonyos_table.lengths_table(results),
        peers=postgres_versions(),
    )


def colonyos_server(options: argparse.Namespace) -> Section:
    from bench.colonyos.end_to_end import measure as http  # requires a signing library

    others, size = http.other_servers(options), min(options.documents // 100, http.SIZE_MAX)
    results = http.measure(others, size, options.rounds, options.block_ms / 5, options.dir)
    peers = [f"ColonyOS {options.colonyos_version}"]
    return Section(vars(results), http.server_tables(results), peers=peers)


SUMMARIZED = ("ycsb", "writes", "filters", "cold")  # the sections that have a block in the README
SECTIONS: dict[str, Callable[[argparse.Namespace], Section]] = {
    "ycsb": ycsb_workloads,
    "writes": sustained_writes,
    "peers": peers,
    "ratios": dict_ratios,
    "queries": queries,
    "filters": filtered_calls,
    "calls": everyday_calls,
    "pipelines": pipeline_queries,
    "realistic": realistic_documents,
    "cold": cold_reads,
    "growth": cold_growth,
    "waits": waits_for_large_calls,
    "disk": disk_costs,
    "claims": job_claims,
    "queue": job_queue,
    "frameworks": task_frameworks,
    "embedded": embedded_databases,
    "commits": commit_throughput,
    "threads": thread_scaling,
    "served": shared_and_served,
    "read-only": read_only_processes,
    "cluster": cluster,
    "scheduler": cluster_scheduler,
    "mongodb": sharded_mongodb,
    "backups": full_backups,
    "latency": tail_latency,
    "space": space_usage,
    "footprint": base_footprint,
    "startup": startup_time,
    "opening": opening_time,
    "restart": restart_with_indexes,
    "cache": cache_libraries,
    "columns": columnar_export,
    "colonyos": colonyos,
    "colonyos-server": colonyos_server,
}
