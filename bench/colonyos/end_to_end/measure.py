"""The section colonyos-server: `velocity colonyos serve` and running servers, through HTTP.

The benchmark adds a colony of its own to each server, and removes it afterwards.
"""

import argparse
import os
import resource
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from bench.colonyos.client import Identity
from bench.colonyos.end_to_end import busy, idle, workflows
from bench.colonyos.end_to_end.servers import Server, own_server
from bench.colonyos.end_to_end.tls import Certificate
from bench.harness.command import progress, temporary_directory
from bench.harness.rounds import Rounds
from bench.harness.section import SkippedError
from bench.harness.tables import VELOCITY, counted, latency_cell, table, throughput_cell

KEY_VARIABLE = "COLONIES_SERVER_PRVKEY"
COLONYOS = "ColonyOS"
TLS_LOAD = "1 client, TLS, a connection per request"
LONG_POLL, SHORT_POLL = 100, 10  # seconds; ColonyOS's executors and examples use both
SIZE_MAX = 1_000  # idle executors, and tasks of a large workflow
MILLISECOND, PERCENT = 1e-3, 1e-2
TITLES = {
    busy.CPU: "CPU per process",
    busy.RATE: "Processes per second",
    **{each: f"p50 of {each}" for each in busy.REQUESTS},
    idle.LOAD: "Percent of a core",
    idle.DELAY: "p50, submit to assignment",
}

Compared = dict[str, dict[str, Rounds]]  # by load, server and figure


@dataclass
class Results:
    rounds: int
    tasks: int
    busy: Compared
    idle: Compared
    workflows: dict[str, list[list[float]]]


class Others(NamedTuple):
    """The running ColonyOS servers."""

    plain: Server
    tls: Server


def other_servers(options: argparse.Namespace) -> Others:
    required = {
        "--colonyos": options.colonyos,
        "--colonyos-pids": options.colonyos_pids,
        "--colonyos-tls": options.colonyos_tls,
        "--colonyos-tls-pids": options.colonyos_tls_pids,
        "--colonyos-certs": options.colonyos_certs,
        f"${KEY_VARIABLE}": os.environ.get(KEY_VARIABLE),
    }
    if missing := [name for name, value in required.items() if not value]:
        raise SkippedError(f"requires {', '.join(missing)}")
    owner = Identity(os.environ[KEY_VARIABLE])
    certificate = Certificate.in_directory(options.colonyos_certs)
    return Others(
        plain=Server(options.colonyos, owner, tuple(options.colonyos_pids)),
        tls=Server(options.colonyos_tls, owner, tuple(options.colonyos_tls_pids), certificate),
    )


def measure(others: Others, size: int, rounds: int, idle_s: float, parent: Path | None) -> Results:
    """Workflows omit the other server, which reads a whole workflow at each step."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, soft + size), hard))
    results = Results(rounds, size, {}, {}, {})
    owner = Identity()
    processes = size // 3  # in a block of busy clients
    with temporary_directory(parent) as folder, own_server(folder / "data", owner) as own:
        servers = {VELOCITY: own, COLONYOS: others.plain}
        for clients in busy.CLIENTS:
            load = counted(clients, "client")
            progress(f"colonyos-server: {load}")
            results.busy[load] = busy.measure(servers, clients, processes, rounds)
        progress(f"colonyos-server: {TLS_LOAD}")
        with own_server(folder / "tls", owner, others.tls.certificate) as own_tls:
            with_tls = {VELOCITY: own_tls, COLONYOS: others.tls}
            results.busy[TLS_LOAD] = busy.measure(with_tls, 1, processes, rounds)
        for executors, timeout in (1, LONG_POLL), (size, LONG_POLL), (size, SHORT_POLL):
            load = f"{counted(executors, 'executor')}, {timeout} s polls"
            progress(f"colonyos-server: {load}")
            results.idle[load] = {
                name: idle.measure(server, executors, timeout, idle_s, 1 + size // 50, rounds)
                for name, server in servers.items()
            }
        for name, shape in workflows.SHAPES.items():
            progress(f"colonyos-server: {name}")
            results.workflows[name] = workflows.measure(own, shape, size, rounds)
    return results


def cell(figure: str, rounds: list[float], velocity: list[float] | None) -> str:
    if figure == busy.RATE:
        return throughput_cell(rounds, velocity)
    return latency_cell(rounds, velocity, PERCENT if figure == idle.LOAD else MILLISECOND)


def comparison_table(results: Compared) -> str:
    rows, figures = [], next(iter(results.values()))[VELOCITY]
    for load, servers in results.items():
        for name, measured in servers.items():
            ours = {} if name == VELOCITY else servers[VELOCITY]
            cells = (cell(each, measured[each], ours.get(each)) for each in figures)
            rows.append(["" if ours else load, name, *cells])
    return table(["Load", "Server", *map(TITLES.get, figures)], rows, labels=2)


def server_tables(results: Results) -> str:
    rounds, large = counted(results.rounds, "round"), f"{results.tasks:,} tasks"
    head = ["Shape", f"{workflows.SMALL} tasks", large, f"{large}, {workflows.EXECUTORS} executors"]
    rows = [
        [shape, *(latency_cell(each, unit=MILLISECOND) for each in cases)]
        for shape, cases in results.workflows.items()
    ]
    return "\n\n".join(
        [
            f"**Busy clients, times in ms** ({rounds})",
            comparison_table(results.busy),
            f"**Idle executors, times in ms** ({rounds})",
            comparison_table(results.idle),
            f"**Workflows, VelocityDB's CPU time in ms per task** ({rounds})",
            table(head, rows),
        ]
    )
