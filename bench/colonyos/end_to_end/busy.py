"""Clients that submit, assign and close processes as fast as they can."""

import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from statistics import median
from typing import Any

from bench.colonyos.client import Identity
from bench.colonyos.end_to_end.colony import Colony, temporary_colony
from bench.colonyos.end_to_end.servers import Server

CLIENTS = 1, 8
CPU, RATE = "cpu", "rate"
REQUESTS = "submit", "assign", "close"

Figures = dict[str, list[float]]  # seconds, or processes per second, in each round


def run_client(colony: Colony, executor: Identity, count: int) -> Figures:
    """Submit processes, then run as many. Return the latencies of each kind of request."""
    latencies: Figures = defaultdict(list)
    with closing(colony.server.connect()) as client:

        def timed(name: str, request: bytes) -> Any:
            start = time.perf_counter()
            client.send(request)
            result = client.receive()
            latencies[name].append(time.perf_counter() - start)
            return result

        for _ in range(count):
            timed("submit", colony.submit_request())
        for _ in range(count):
            process = timed("assign", colony.assign_request(executor, 60))
            timed("close", colony.close_request(executor, process))
    return latencies


def run_block(colony: Colony, executors: list[Identity], each: int) -> dict[str, float]:
    cpu, start = colony.server.cpu_seconds(), time.perf_counter()
    with ThreadPoolExecutor(len(executors)) as pool:
        results = list(pool.map(lambda executor: run_client(colony, executor, each), executors))
    seconds, count = time.perf_counter() - start, each * len(executors)
    return {
        CPU: (colony.server.cpu_seconds() - cpu) / count,
        RATE: count / seconds,
        **{name: median(t for result in results for t in result[name]) for name in REQUESTS},
    }


def measure(
    servers: dict[str, Server], clients: int, count: int, rounds: int
) -> dict[str, Figures]:
    """Run interleaved blocks of about *count* processes, after one round of warm-up."""
    each = max(1, count // clients)
    figures: dict[str, Figures] = {name: defaultdict(list) for name in servers}
    with ExitStack() as stack:
        colonies = {name: stack.enter_context(temporary_colony(s)) for name, s in servers.items()}
        executors = {
            name: [colony.add_executor() for _ in range(clients)]
            for name, colony in colonies.items()
        }
        for number in range(rounds + 1):
            for name, colony in colonies.items():
                block = run_block(colony, executors[name], each)
                for figure, value in block.items() if number else ():
                    figures[name][figure].append(value)
        for colony in colonies.values():
            colony.client.close()  # it may have been idle for long
            colony.check((rounds + 1) * each * clients)
    return figures
