"""The core applies plain calls from their bytes. They do what they do in a local collection."""

from __future__ import annotations

from datetime import datetime, timedelta, timezone

import pytest

pytest.importorskip("pysyncobj")

import velocity  # noqa: E402
from support.clusters import Cluster  # noqa: E402
from velocity.py.cluster.entries import Entry  # noqa: E402
from velocity.py.cluster.members import Members  # noqa: E402
from velocity.py.cluster.replica import Replica  # noqa: E402
from velocity.py.wire.values import encoded  # noqa: E402


def nested(depth):
    return {"a": nested(depth - 1)} if depth else {"a": 1}


VALUES = [
    None, True, -17, 1 << 40, 1 << 70, 0.5, "", "x" * 300, "é", "\ud800", b"\0\1\1", [], {}, (1, 2), {1},
    datetime(2030, 1, 1, tzinfo=timezone(timedelta(hours=2))), datetime(2030, 1, 1),
    [[1] * 253], [[1] * 254], [{"a": "x" * 200}] * 3, {"$a": 1}, {"": 1}, {"\x01": ["tuple", [1]]}, {"é" * 200: 1},
    nested(127), nested(128),
]  # fmt: skip
FIELDS = [*({"a": value} for value in VALUES), {}, {"$set": {"a": 2}}, {"$a": 1}, {"b": 1, "a": 2}, {"\x01": 1}, [1], 5]


def outcome(collection, method, id, fields):
    try:
        version = getattr(collection, method)(id, fields)
    except velocity.VelocityError as error:
        return type(error), str(error).replace(collection.name, "")
    found = collection[id]
    return version, repr(found.fields), found.__sizeof__(), found.expires is None


def test_as_in_a_local_collection(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        db = cluster.nodes["n1"]
        both = [db.create_collection(name.upper(), consistency=name) for name in ("local", "strong")]
        calls = [(method, "a", fields) for fields in FIELDS for method in ("put", "put", "update")]
        calls += [(method, id, {"a": 1}) for id in ("b", "é", "", 5) for method in ("replace", "update", "insert") * 2]
        for call in calls:
            local, strong = (outcome(each, *call) for each in both)
            assert strong == local, call
        for each in both:
            each.put("brief", {"a": 1}, ttl=3600)
        for method in ("update", "replace"):
            local, strong = (outcome(each, method, "brief", {"a": 2}) for each in both)
            assert strong == local


def test_each_call_of_an_entry_has_its_own_time(tmp_path):
    """Also one that is refused, and one that the core leaves to Python."""
    members, replies = Members(("n1",)), []
    replica = Replica(str(tmp_path), {}, members, 1, lambda entry, given: replies.extend(given))
    create = encoded({"method": "_create_collection", "args": ["c", None], "kwargs": {"consistency": "strong"}})
    replica.apply(2, 1, Entry(1, 1, 1, 100, [create]), members)
    named = ["c", replica.db["c"]._number]
    calls = [
        encoded({"method": method, "collection": named, "args": [id, fields]})
        for method, id, fields in (
            ("put", "a", {"n": 1}), ("put", "b", {"n": 1}), ("insert", "b", {"n": 1}), ("put", "c", {"n": 1}),
            ("update", "c", {"$inc": {"n": 1}}), ("put", "d", {"n": 1}),
        )
    ]  # fmt: skip
    replica.apply(3, 1, Entry(1, 2, 2, 1000, calls), members)
    assert {each.id: each._stamp for each in replica.db["c"].scan()} == {"a": 1001, "b": 1002, "c": 1005, "d": 1006}
    assert [type(getattr(each, "error", each)) for each in replies[1:]] == [int, int, velocity.DuplicateKeyError, int, int, int]
    replica.close()
