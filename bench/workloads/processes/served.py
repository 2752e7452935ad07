"""Compare shared and served databases with Redis, on the same transport.

    python -m bench.workloads.processes.served [--rounds N] [--seconds S] [--dir DIRECTORY]

It measures the latency of one client, and the costs of eight client processes. Reads return
dicts, and the documents to write are built in advance. The CPU time of a call includes the
server's, which makes it the better measure on a busy machine.
"""

import math
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from bench.harness.charts import Chart
from bench.harness.command import add_rounds, add_seconds, parser_for, progress, temporary_directory
from bench.harness.costs import Comparison, costs_table
from bench.harness.machine import cpu_ns
from bench.harness.tables import (
    VELOCITY,
    counted,
    latency_cell,
    microseconds,
    table,
    throughput_cell,
)
from bench.harness.timing import percentile
from bench.peers.registry import UNAVAILABLE
from bench.workloads.processes.clients import CLIENTS, Clients
from bench.workloads.processes.servers import (
    COUNT,
    HOST,
    OPERATIONS,
    STEP,
    TRANSPORTS,
    Endpoint,
    Servers,
    load,
)

PUT, PUT_MANY = WRITES = "put", "put_many(100)"
# The calls of each concurrent client in a round, per second of a single client's block.
SINGLE_CALLS, BATCH_CALLS = 20_000, 4_000
ECHO = """
import socket
with socket.create_server(("127.0.0.1", 0)) as server:
    print(server.getsockname()[1], flush=True)
    with server.accept()[0] as client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := client.recv(200):
            client.send(data)
"""

# One figure per round, by operation, transport and store.
Figures = dict[str, dict[str, dict[str, list[float]]]]


@dataclass
class Results:
    rounds: int
    p50: Figures = field(default_factory=dict)  # ns
    cpu: Figures = field(default_factory=dict)  # ns of the client and the server
    busy_p99: Figures = field(default_factory=dict)  # ns, while the owner runs Python code
    throughput: Figures = field(default_factory=dict)  # calls per second
    writes: Comparison = field(default_factory=dict)
    echo: float = 0  # ns


def record(figures: Figures, operation: str, endpoint: Endpoint, value: float) -> None:
    stores = figures.setdefault(operation, {}).setdefault(endpoint.transport, {})
    stores.setdefault(endpoint.store, []).append(value)


def latencies(call: Callable[[int], object], seconds: float) -> list[int]:
    """Repeat a call for *seconds*, at least once, and return the nanoseconds of each."""
    found, clock = [], time.perf_counter_ns
    end = clock() + seconds * 1e9
    while not found or clock() < end:
        number = len(found) * STEP
        start = clock()
        call(number)
        found.append(clock() - start)
    return found


def echo_ns(seconds: float) -> float:
    """Return the p50 of a 100-byte round trip over TCP, without a database."""
    with subprocess.Popen([sys.executable, "-c", ECHO], stdout=subprocess.PIPE) as server:
        with socket.create_connection((HOST, int(server.stdout.readline()))) as client:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return median(latencies(lambda _: (client.send(bytes(100)), client.recv(200)), seconds))


def measure_clients(clients: Clients, seconds: float, results: Results) -> None:
    singles, batches = (math.ceil(seconds * each) for each in (SINGLE_CALLS, BATCH_CALLS))
    clients.measure(PUT_MANY, batches, rounds=1)  # fills the logs, so that the servers compact
    for operation in OPERATIONS:
        calls = batches if "many" in operation else singles
        for endpoint, costs in clients.measure(operation, calls, results.rounds).items():
            if operation in WRITES:
                stores = results.writes.setdefault(f"`{operation}`, {endpoint.transport}", {})
                stores[endpoint.store] = costs
            else:
                record(results.throughput, operation, endpoint, costs.throughput)


def measure(rounds: int, seconds: float, parent: Path | None) -> Results:
    results = Results(rounds)
    with temporary_directory(parent) as folder, ExitStack() as stack:
        servers = Servers(folder, stack, with_redis="Redis" not in UNAVAILABLE)
        calls = {endpoint: endpoint.connect(stack) for endpoint in servers.endpoints}
        for each in calls.values():
            load(each)
        interleaved = servers.endpoints * rounds
        progress("served: one client")
        for operation in OPERATIONS:
            for endpoint in interleaved:
                before = cpu_ns(endpoint.pid)
                found = latencies(calls[endpoint][operation], seconds)
                used = cpu_ns(endpoint.pid) - before
                record(results.p50, operation, endpoint, median(found))
                record(results.cpu, operation, endpoint, used / len(found))
        with servers.busy_owner():
            for endpoint in interleaved:
                found = latencies(calls[endpoint]["get"], seconds)
                record(results.busy_p99, "get", endpoint, percentile(found, 0.99))
        progress(f"served: {CLIENTS} clients")
        measure_clients(Clients(servers.endpoints, stack, idle_s=seconds / 2), seconds, results)
    results.echo = echo_ns(seconds)
    return results


def rows_of(figures: Figures, cell: Callable[..., str], suffix: str = "") -> list[list[str]]:
    return [
        [
            f"`{operation}`{suffix}",
            *(
                cell(rounds, None if store == VELOCITY else stores[VELOCITY])
                for stores in transports.values()
                for store, rounds in stores.items()
            ),
        ]
        for operation, transports in figures.items()
    ]


def head_of(results: Results) -> list[str]:
    transports = results.p50["get"].items()
    return ["Call", *(f"{name}: {store}" for name, stores in transports for store in stores)]


def served_tables(results: Results) -> str:
    latency = rows_of(results.p50, latency_cell)
    latency += rows_of(results.busy_p99, latency_cell, ", busy owner, p99")
    return "\n\n".join(
        [
            f"**One client, p50 latency in µs per call** (`memory-first`, {COUNT:,} documents, "
            f"{counted(results.rounds, 'round')})",
            table(head_of(results), latency),
            f"**{CLIENTS} client processes, total calls per second** ({results.rounds} rounds)",
            table(head_of(results), rows_of(results.throughput, throughput_cell)),
            f"**Writes of {CLIENTS} client processes, costs per call, times in µs** "
            f"({results.rounds} rounds)",
            costs_table(results.writes),
        ]
    )


def details_table(results: Results) -> str:
    return (
        "**One client, CPU time of client and server in µs per call**\n\n"
        f"{table(head_of(results), rows_of(results.cpu, latency_cell))}\n\n"
        f"A round trip over TCP without a database takes {microseconds(results.echo)} µs."
    )


def chart(results: Results) -> Chart:
    panels = {
        transport: {store: median(each) for store, each in results.p50["get"][transport].items()}
        for transport in TRANSPORTS
    }
    return Chart("p50 latency of a get from another process", panels, same_scale=True)


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=None)
    add_rounds(parser, 7)
    add_seconds(parser, 0.1, "one store's block in a round")
    options = parser.parse_args(arguments)
    results = measure(options.rounds, options.seconds, options.dir)
    print(served_tables(results), details_table(results), sep="\n\n")


if __name__ == "__main__":
    main()
