"""Repeats the calls whose results are cached in the store `memoize`."""

from datetime import UTC, datetime
from decimal import Decimal

import velocity
from support.releases.manifests import fingerprint

COLLECTIONS = ("results", "keyed")
MOMENT = datetime(2024, 2, 29, 12, 30, tzinfo=UTC)
# Positional and keyword arguments whose cache keys depend only on the standard library.
CALLS = {
    "nothing": ((), {}),
    "text": (("tea",), {}),
    "1": ((1,), {}),
    "1.0": ((1.0,), {}),
    "True": ((True,), {}),
    "'1'": (("1",), {}),
    "None and bytes": ((None, b"\0\xff"), {}),
    "named": (("tea",), {"currency": "EUR", "amount": 2}),
    "not ASCII": (("é日本",), {}),
    "text of 200": (("x" * 195,), {}),
    "text of 201": (("x" * 196,), {}),
    "list": (([1, "two"],), {}),
    "tuple": (((1, "two"),), {}),
    "dict": (({"a": [1, {"b": None}]},), {"named": [1]}),
    "time": ((MOMENT,), {}),
    "decimal": ((Decimal("2.50"),), {}),
}


def check_results(db: velocity.VelocityDB, expected: dict) -> None:
    """Check that results without a tag are misses, and that their arguments have the same ids."""
    computed, untagged = set(), {each: set(db[each]) for each in COLLECTIONS}

    def function(*args, **kwargs):
        computed.add(name)
        return None if name == "nothing" else {"of": name, "values": (1, 2.5, b"\0", MOMENT, None)}

    plain = db.memoize(collection="results")(function)
    keyed = db.memoize(
        collection="keyed", ttl=100 * 365 * 86400, key=lambda *args, **kwargs: [args, kwargs]
    )(function)
    for name, (args, kwargs) in CALLS.items():
        assert fingerprint([plain(*args, **kwargs), keyed(*args, **kwargs)]) == expected[name]
    assert computed == CALLS.keys()
    for each, ids in untagged.items():
        assert {id.partition(":")[2] for id in set(db[each]) - ids} <= ids


def double(n: int) -> int:
    return 2 * n


def square(n: int) -> int:
    return n * n


def check_functions(db: velocity.VelocityDB) -> None:
    """Check that results whose types were never verified are misses."""
    stored = set(db["shared"])
    cached = [db.memoize(collection="shared")(function) for function in (double, square)]
    assert [function(5) for function in cached] == [10, 25]
    assert [function.cache_info().misses for function in cached] == [1, 1]
    db["shared"].delete_many(set(db["shared"]) - stored)
