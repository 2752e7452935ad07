"""Submit, assign and close through HTTP, on `velocity colonyos serve` and any other server.

The benchmark adds a colony of its own to each server, and removes it afterwards.
"""

import argparse
import os
import resource
from itertools import pairwise
from statistics import median

from bench.colonyos.client import Identity
from bench.colonyos.end_to_end import busy, idle, workflows
from bench.colonyos.end_to_end.servers import Server, own_server
from bench.harness.command import (
    add_directory,
    add_rounds,
    add_seconds,
    progress,
    temporary_directory,
)
from bench.harness.tables import VELOCITY, format_number, latency_cell, table, throughput_cell

KEY_VARIABLE = "COLONIES_SERVER_PRVKEY"
LONG_POLL, SHORT_POLL = 100, 10  # seconds; ColonyOS's executors and examples use both
MILLISECOND = 1e-3
UNKNOWN = "unknown"


def parse(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=f"python -m {__package__}", description=__doc__)
    add = parser.add_argument
    add("url", nargs="?", help=f"a running server to compare with; requires ${KEY_VARIABLE}")
    add("--name", default="Other", help="its name in the tables (default: %(default)s)")
    add(
        "--pids",
        type=int,
        nargs="+",
        default=[],
        metavar="PID",
        help="its process and its database's, whose CPU time is measured with their descendants",
    )
    add("--count", type=int, default=800, help="processes per round (default: %(default)s)")
    add("--executors", type=int, default=1000, help="idle executors (default: %(default)s)")
    add("--tasks", type=int, default=5000, help="tasks of a large workflow (default: %(default)s)")
    add("--only", choices=TABLES, help="the table to measure (default: all)")
    add_rounds(parser, 5)
    add_seconds(parser, 20, "each idle period")
    add_directory(parser)
    options = parser.parse_args(arguments)
    if options.url and KEY_VARIABLE not in os.environ:
        parser.error(f"set {KEY_VARIABLE} to the private key of the server's owner")
    return options


def busy_table(servers: dict[str, Server], options: argparse.Namespace) -> str:
    rows = []
    for clients in busy.CLIENTS:
        progress(f"colonyos: busy clients: {clients}")
        results = busy.measure(servers, clients, options.count, options.rounds)
        for name, figures in results.items():
            ours = {} if name == VELOCITY else results[VELOCITY]
            cpu = latency_cell(figures[busy.CPU], ours.get(busy.CPU), MILLISECOND)
            rows.append(
                [
                    name,
                    str(clients),
                    cpu if servers[name].pids else UNKNOWN,
                    throughput_cell(figures[busy.RATE], ours.get(busy.RATE)),
                    *(format_number(median(figures[each]) / MILLISECOND) for each in busy.REQUESTS),
                ]
            )
    head = ["Server", "Clients", "CPU per process", "Processes per second"]
    return table([*head, *(f"p50 of {each}" for each in busy.REQUESTS)], rows)


def idle_table(servers: dict[str, Server], options: argparse.Namespace) -> str:
    rows = []
    many, count = options.executors, max(1, options.count // 8)
    for executors, timeout in (1, LONG_POLL), (many, LONG_POLL), (many, SHORT_POLL):
        progress(f"colonyos: idle executors: {executors}")
        for name, server in servers.items():
            load, delay = idle.measure(server, executors, timeout, options.seconds, count)
            cpu = f"{100 * load:.1f}%" if server.pids else UNKNOWN
            rows.append(
                [name, f"{executors:,}", f"{timeout} s", cpu, format_number(delay / MILLISECOND)]
            )
    head = ["Server", "Executors", "Their timeout", "Share of a core", "p50, submit to assignment"]
    return table(head, rows)


def workflow_table(servers: dict[str, Server], options: argparse.Namespace) -> str:
    """Omits the other server, because the Go server reads a whole workflow at each step."""
    rows = []
    for name, shape in workflows.SHAPES.items():
        progress(f"colonyos: workflows: {name}")
        results = workflows.measure(servers[VELOCITY], shape, options.tasks, options.rounds)
        pairs = pairwise([None, *results])
        rows.append(
            [name, *(latency_cell(each, previous, MILLISECOND) for previous, each in pairs)]
        )
    large = f"{options.tasks:,} tasks"
    head = ["Shape", f"{workflows.SMALL} tasks", large, f"{large}, {workflows.EXECUTORS} executors"]
    return table(head, rows)


TABLES = {
    "busy": ("Busy clients, times in ms", busy_table),
    "idle": ("Idle executors, times in ms", idle_table),
    "workflows": ("Workflows, CPU per task in ms", workflow_table),
}


def main(arguments: list[str] | None = None) -> None:
    options = parse(arguments)
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, soft + options.executors), hard))
    with temporary_directory(options.dir) as folder, own_server(folder / "data") as own:
        servers = {VELOCITY: own}
        if options.url:
            owner = Identity(os.environ[KEY_VARIABLE])
            servers[options.name] = Server(options.url, owner, tuple(options.pids))
        for title, measure in [TABLES[options.only]] if options.only else TABLES.values():
            print(f"**{title}**\n\n{measure(servers, options)}\n", flush=True)


if __name__ == "__main__":
    main()
