"""The demo's measurements and their table."""

from dataclasses import dataclass, field
from typing import Any

from velocity.py.tools.demo.latency import Latencies

MEGABYTE = 1 << 20


@dataclass
class WorkerResult:
    """The last report of one worker process. Sizes are in bytes."""

    done: int = 0
    lost: int = 0  # leases that expired before the job was done
    requeued: int = 0  # jobs that it finished after an earlier claim's lease had expired
    done_before: int = 0  # jobs already done when it opened the database
    open_seconds: float = 0.0  # from process start to the first claim
    seconds: float = 0.0  # since the first claim
    memory: int = 0
    resident: int = 0
    disk: int = 0
    ended: bool = False
    claims: Latencies = field(default_factory=Latencies)
    finishes: Latencies = field(default_factory=Latencies)


def facts_of(
    total: int, load_seconds: float, first: WorkerResult, second: WorkerResult
) -> dict[str, Any]:
    """Return the data of print_table in machine-readable form."""
    claims, finishes = Latencies(), Latencies()
    for result in (first, second):
        claims.merge(result.claims)
        finishes.merge(result.finishes)
    return {
        "jobs": total,
        "loaded_per_second": total / load_seconds,
        "done_per_second": (first.done + second.done) / (first.seconds + second.seconds),
        "claim_microseconds": _percentiles(claims),
        "finish_microseconds": _percentiles(finishes),
        "reopen_seconds": second.open_seconds,
        "taken_back": second.requeued,
        "memory": second.memory,
        "disk": second.disk,
    }


def _percentiles(latencies: Latencies) -> dict[str, float]:
    return {"p50": latencies.percentile(0.50), "p99": latencies.percentile(0.99)}


def print_table(total: int, load_seconds: float, first: WorkerResult, second: WorkerResult) -> None:
    claims, finishes = Latencies(), Latencies()
    for result in (first, second):
        claims.merge(result.claims)
        finishes.merge(result.finishes)
    seconds = first.seconds + second.seconds
    done = first.done + second.done
    rows = [
        ("load throughput", f"{total / load_seconds:,.0f} jobs/s"),
        ("claim and finish throughput", f"{done / seconds:,.0f} jobs/s"),
        ("claim latency", _latency(claims)),
        ("finish latency", _latency(finishes)),
        ("leases lost by live workers", f"{first.lost + second.lost:,}"),
        ("recovery time", f"{second.open_seconds:.2f} s, including process startup"),
        ("jobs requeued after the kill", f"{second.requeued:,}"),
        ("database memory", f"{second.memory / MEGABYTE:,.1f} MiB"),
        ("worker process memory (peak)", f"{second.resident / MEGABYTE:,.1f} MiB"),
        ("disk usage", f"{second.disk / MEGABYTE:,.1f} MiB"),
    ]
    print()
    for name, value in rows:
        print(f"  {name:30} {value}")
    print()


def _latency(latencies: Latencies) -> str:
    p50, p99 = latencies.percentile(0.50), latencies.percentile(0.99)
    return f"p50 {p50:,.1f} µs, p99 {p99:,.1f} µs"
