"""Calls with deliberate growth. Each name begins with the count that must detect it."""

from support.growth.case import Case, drain
from support.growth.counts import LINEAR
from support.growth.dataset import id_of

CONTROLS = {
    "documents in a table": Case(lambda d: d.users.find({"m": d.n})),
    "documents in a count": Case(lambda d: d.users.count({"m": d.n})),
    "documents in an index": Case(lambda d: d.users.find({"group": d.n % 10, "m": d.n}, sort="n")),
    "documents in id order": Case(lambda d: drain(d.users.keys())),
    "disk_bytes of documents": Case(lambda d: d.users.find({"m": d.n})),
    "wire_bytes received": Case(lambda d: d.users.find({"group": 1}, fields=["n"])),
    "wire_bytes sent": Case(lambda d: d.users.put(d.new, {"text": "x" * d.size})),
    "round_trips of reads": Case(
        lambda d: [d.users.get(id_of(n)) for n in range(0, d.size, 100)],
    ),
    "round_trips of other calls": Case(lambda d: [len(d.users) for _ in range(0, d.size, 100)]),
    "python_calls of the caller": Case(lambda d: drain(range(d.size))),
    # With a server, the pipeline and the sort run in its threads, and return little.
    "python_calls of a query": Case(
        lambda d: d.users.aggregate(
            [{"$match": {"group": 1}}, {"$bucketAuto": {"groupBy": "$m", "buckets": 2}}]
        )
    ),
    "memory of Python": Case(lambda d: [[[] for _ in range(20)] for _ in range(d.size // 20)]),
    "memory of the core": Case(lambda d: d.users.find(sort="m", offset=d.size // 2, limit=1)),
    "python_calls quadratic": Case(lambda d: drain(range((d.size // 100) ** 2)), LINEAR),
}
