"""Call counts, latency histograms and the slow query log."""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import Any

from velocity._core.engine import TIME_BOUNDS, Engine, call_times, count_calls, sync_times
from velocity._core.loggers import logger

SLOW_KEPT = 100  # queries


def calls_of(engines: Iterable[Engine]) -> dict[str, dict[str, Any]]:
    """Return the call statistics of these engines. Counting begins with the first request."""
    found: dict[str, dict[str, Any]] = {}
    for engine in engines:
        count_calls(engine)
        calls = call_times(engine)
        syncs = sync_times(engine)
        for name, (count, seconds, times) in {**calls, "sync": (sum(syncs[1]), *syncs)}.items():
            one = found.setdefault(name, {"count": 0, "seconds": 0.0, "times": [0] * len(times)})
            one["count"] += count
            one["seconds"] += seconds
            one["times"] = [a + b for a, b in zip(one["times"], times, strict=True)]
    return found


def quantile(times: Sequence[int], part: float) -> float:
    """Estimate a latency quantile in seconds from a histogram of `calls`.

    It is accurate to a factor of two, and 0 if there were no calls.
    """
    left = part * sum(times)
    for count, bound in zip(times, (*TIME_BOUNDS, TIME_BOUNDS[-1]), strict=True):
        if count and left <= count:
            return float(bound) * (1 + left / count) / 2
        left -= count
    return 0.0


def report_slow_query(
    name: str, call: str, seconds: float, what: Any, sort: Any, plan: str
) -> dict[str, Any]:
    """Log a slow query on a collection, and return its entry for `slow_queries`."""
    from velocity.py.monitoring.shapes import shape_of  # not on every start

    text = shape_of(what)
    ordered = f" sorted by {sort!r}" if sort else ""
    message = "slow query: %s.%s(%s)%s took %.3f seconds, plan: %s"
    logger.warning(message, name, call, text, ordered, seconds, plan)
    return {
        "time": datetime.now(UTC),
        "seconds": seconds,
        "collection": name,
        "call": call,
        "query": text,
        "sort": sort and repr(sort),
        "plan": plan,
    }
