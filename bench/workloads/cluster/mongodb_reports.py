"""The manual's reports on MongoDB, compared with pymongo on plain documents with BSON dates."""

import time
from collections.abc import Callable, Iterator
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from functools import partial
from statistics import median
from typing import Any

import velocity
from bench.harness.tables import VELOCITY, latency_cell, table
from bench.harness.timing import WrongAnswerError

PYMONGO, TUNED = "pymongo", "pymongo, classic engine"
CUSTOMERS = 100
START = datetime(2026, 1, 1, tzinfo=UTC)
ITEMS = ["pen", "ink", "pad", "clip", "tape"]

_MONTH = {"$dateToString": {"date": "$at", "format": "%Y-%m"}}
_DAY = {"$dateToString": {"date": "$at", "format": "%Y-%m-%d", "timezone": "Europe/Oslo"}}
_AMOUNT = {"$multiply": ["$lines.price", "$lines.quantity"]}
_BUYER = {"from": "customers", "localField": "customer", "foreignField": "_id", "as": "buyer"}
_FIRST = {"$dateTrunc": {"date": "$day", "unit": "month"}}

# The collection and the pipeline of each report. `sales` has native types.
REPORTS: dict[str, tuple[str, list[dict[str, Any]]]] = {
    "Count by field": ("orders", [{"$group": {"_id": "$customer", "n": {"$count": {}}}}]),
    "Sum by field": ("orders", [
        {"$group": {"_id": "$customer", "total": {"$sum": "$total"}}},
        {"$sort": {"total": -1}},
    ]),
    "Filter, group and sort": ("orders", [
        {"$match": {"total": {"$gte": 20}}},
        {"$group": {"_id": "$customer", "orders": {"$count": {}}, "mean": {"$avg": "$total"}}},
        {"$sort": {"mean": -1}},
    ]),
    "Unwind and count": ("orders", [{"$unwind": "$items"}, {"$sortByCount": "$items"}]),
    "Unwind and multiply": ("orders", [
        {"$unwind": "$items"},
        {"$group": {"_id": "$items", "sold": {"$sum": {"$multiply": ["$total", 1.25]}}}},
        {"$sort": {"sold": -1}},
    ]),
    "Count by local day": ("orders", [{"$sortByCount": _DAY}]),
    "Join 100 orders": ("orders", [
        {"$match": {"_id": {"$lt": "0000100"}}}, {"$lookup": _BUYER}, {"$project": {"buyer": 1}},
    ]),
    "Decimals by month": ("sales", [
        {"$group": {"_id": _FIRST, "net": {"$sum": "$net"}}}, {"$sort": {"_id": 1}},
    ]),
    "Revenue of order lines": ("sales", [
        {"$match": {"at": {"$gte": START, "$lt": START.replace(year=2027)}}},
        {"$unwind": "$lines"},
        {"$group": {"_id": _MONTH, "total": {"$sum": _AMOUNT}}},
        {"$sort": {"_id": 1}},
    ]),
}  # fmt: skip


def documents(name: str, count: int) -> Iterator[tuple[str, dict[str, Any]]]:
    for n in range(CUSTOMERS if name == "customers" else count):
        at, cents = START + timedelta(days=365) * (n / count), n * 7919 % 10007
        if name == "orders":
            items = ITEMS[n % 3 :][: 1 + n % 4]
            fields = {"customer": f"{n % CUSTOMERS:07}", "total": cents / 100, "items": items}
        elif name == "sales":
            net = Decimal(cents).scaleb(-2)
            lines = [{"price": net, "quantity": 1 + each} for each in range(1 + n % 3)]
            fields = {"day": at.date(), "net": net, "lines": lines}
        else:
            fields = {"city": f"city {n % 10}"}
        yield f"{n:07}", {**fields, "at": at.replace(microsecond=0)}


def as_bson(value: Any) -> Any:
    """Return a value as pymongo does, without the last digits of a float."""
    from bson import Decimal128

    if isinstance(value, dict):
        return {name: as_bson(each) for name, each in value.items()}
    if isinstance(value, list):
        return list(map(as_bson, value))
    if isinstance(value, date):
        return datetime(*value.timetuple()[:6])
    if isinstance(value, float):
        return float(f"{value:.12g}")
    return Decimal128(value) if isinstance(value, Decimal) else value


def tuned(pipeline: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Keep a $group out of MongoDB's slot-based engine, which is slow with a hashed shard key."""
    stages = []
    for stage in pipeline:
        rest = []
        if "$sortByCount" in stage:
            stage = {"$group": {"_id": stage["$sortByCount"], "count": {"$sum": 1}}}
            rest = [{"$sort": {"count": -1}}]
        if "$group" in stage:
            stage = {"$group": {**stage["$group"], "unused": {"$first": {"$type": "$_id"}}}}
        stages += [stage, *rest]
    return stages


def load(db: velocity.VelocityDB, sharded: Callable[[str], Any], count: int) -> dict[str, Any]:
    """Fill both sides, and return pymongo's collections."""
    plain = {}
    with velocity.open() as source:
        for name in ("customers", "orders", "sales"):
            collection = source.create_collection(name)
            collection.put_many(documents(name, count))
            plain[name] = sharded(name)
            rows = ({"_id": id, **as_bson(fields)} for id, fields in documents(name, count))
            plain[name].insert_many(rows, ordered=False)
        velocity.copy(source, db)
    return plain


def measure(
    db: velocity.VelocityDB, plain: dict[str, Any], rounds: int
) -> dict[str, dict[str, list[float]]]:
    """Return the seconds of each report on each side, after a round that warms the caches."""
    results = {}
    for title, (name, pipeline) in REPORTS.items():
        by_hand = partial(plain[name].aggregate, batchSize=1000)
        calls = {
            VELOCITY: partial(db[name].aggregate, pipeline),
            PYMONGO: partial(by_hand, pipeline),
            TUNED: partial(by_hand, tuned(pipeline)),
        }
        ours, theirs, _ = (
            {row["_id"]: row for row in as_bson(list(call()))} for call in calls.values()
        )
        if not ours or ours != theirs:
            raise WrongAnswerError(f"{title}: the results differ")
        results[title] = {side: [] for side in calls}
        for _ in range(rounds):
            for side, call in calls.items():
                begun = time.perf_counter()
                list(call())
                results[title][side].append(time.perf_counter() - begun)
    return results


def reports_table(results: dict[str, dict[str, list[float]]]) -> str:
    rows = []
    for title, seconds in results.items():
        ours, *theirs = seconds.values()
        faster = min(theirs, key=median)
        rows.append([title, latency_cell(ours, unit=1e-3), latency_cell(faster, ours, 1e-3)])
    return table(["Task", VELOCITY, PYMONGO], rows)
