"""The core applies simple calls from their encoded form, with the results of a local collection."""

import random
from contextlib import closing, suppress
from datetime import datetime, timedelta, timezone

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import eventually
from velocity.py.cluster.raft.entries import CallBatch
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.replica import Failure, Replica
from velocity.py.values.clock import fixed_time
from velocity.py.wire.values import encoded


def nested(depth):
    return {"a": nested(depth - 1)} if depth else {"a": 1}


VALUES = [
    None, True, -17, 1 << 40, 1 << 70, 0.5, "", "x" * 300, "é", "\ud800", b"\0\1\1", [], {}, (1, 2), {1},
    datetime(2030, 1, 1, tzinfo=timezone(timedelta(hours=2))), datetime(2030, 1, 1),
    [[1] * 253], [[1] * 254], [{"a": "x" * 200}] * 3, {"$a": 1}, {"": 1}, {"\x01": ["tuple", [1]]}, {"é" * 200: 1},
    nested(127), nested(128),
]  # fmt: skip
FIELDS = [
    *({"a": value} for value in VALUES),
    {},
    {"$set": {"a": 2}},
    {"$a": 1},
    {"b": 1, "a": 2},
    {"\x01": 1},
    [1],
    5,
]


def outcome(collection, method, id, fields):
    try:
        version = getattr(collection, method)(id, fields)
    except velocity.VelocityError as error:
        return type(error), str(error).replace(collection.name, "")
    found = collection[id]
    return version, repr(found.fields), found.__sizeof__(), found.expires is None


def test_replicated_calls_match_a_local_collection(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        db = cluster.nodes["n1"]
        both = [
            db.create_collection(name.upper(), consistency=name) for name in ("local", "strong")
        ]
        calls = [(method, "a", fields) for fields in FIELDS for method in ("put", "put", "update")]
        calls += [
            (method, id, {"a": 1})
            for id in ("b", "é", "", 5)
            for method in ("replace", "update", "insert") * 2
        ]
        for call in calls:
            local, strong = (outcome(each, *call) for each in both)
            assert strong == local, call
        for each in both:
            each.put("brief", {"a": 1}, ttl=3600)
        for method in ("update", "replace"):
            local, strong = (outcome(each, method, "brief", {"a": 2}) for each in both)
            assert strong == local


def test_each_call_of_an_entry_has_its_own_timestamp(tmp_path):
    """Including a call that is rejected, and one that the core leaves to Python."""
    members, replies = Members(("n1",)), []
    replica = Replica(str(tmp_path), {}, members, 1, lambda entry, given: replies.extend(given))
    create = encoded(
        {"method": "_create_collection", "args": ["c", None], "kwargs": {"consistency": "strong"}}
    )
    replica.apply(2, 1, CallBatch(1, 1, 1, 100, [create]), members)
    named = ["c", replica.db["c"]._number]
    calls = [
        encoded({"method": method, "collection": named, "args": [id, fields]})
        for method, id, fields in (
            ("put", "a", {"n": 1}),
            ("put", "b", {"n": 1}),
            ("insert", "b", {"n": 1}),
            ("put", "c", {"n": 1}),
            ("update", "c", {"$inc": {"n": 1}}),
            ("put", "d", {"n": 1}),
        )
    ]
    replica.apply(3, 1, CallBatch(1, 2, 2, 1000, calls), members)
    assert {each.id: each._stamp for each in replica.db["c"].scan()} == {
        "a": 1001,
        "b": 1002,
        "c": 1005,
        "d": 1006,
    }
    assert [type(getattr(each, "error", each)) for each in replies[1:]] == [
        int,
        int,
        velocity.DuplicateKeyError,
        int,
        int,
        int,
    ]
    replica.close()


def applied(path, entries):
    """Apply entries of (time, calls) to a collection with a unique field.

    Return the replies and the documents.
    """
    members, replies = Members(("n1",)), []
    named = ["c", 2]
    beginning = [
        {"method": "_create_collection", "args": ["c", None], "kwargs": {"consistency": "strong"}},
        {"method": "create_index", "collection": named, "args": ["n"], "kwargs": {"unique": True}},
        {
            "method": "put",
            "collection": named,
            "args": ["brief", {"n": -1}],
            "kwargs": {"ttl": 1e-6},
        },
    ]
    with closing(
        Replica(str(path), {}, members, 1, lambda entry, given: replies.extend(given))
    ) as replica:
        for index, (time, calls) in enumerate([(100, beginning), *entries], 2):
            messages = [
                encoded({"method": call["method"], "collection": named} | call) for call in calls
            ]
            if index == 2:
                messages[0] = encoded(calls[0])
            replica.apply(index, 1, CallBatch(1, index, index, time, messages), members)
        with fixed_time(2000):
            found = {
                each.id: (each.version, each._times, each.fields) for each in replica.db["c"].scan()
            }
    return [type(each.error) if isinstance(each, Failure) else each for each in replies], found


@pytest.mark.parametrize("refused", [0, 0.02])
def test_batched_calls_match_calls_applied_one_by_one(tmp_path, refused):
    """Including calls on a document that expires between two of them."""
    chance = random.Random(7)
    calls = [{"method": "put", "args": [str(chance.randrange(40)), {"n": n}]} for n in range(400)]
    for at in range(len(calls)):
        if chance.random() < refused:
            calls[at] = chance.choice(
                [
                    {"method": "put", "args": ["x", {"n": at - 1}]},
                    calls[at - 1] | {"method": "insert"},
                ]
            )
    calls[50] = {"method": "update", "args": ["brief", {"n": -2}]}
    calls[110] = {"method": "insert", "args": ["brief", {"n": -3}]}
    together = applied(tmp_path / "together", [(1000, calls)])
    assert together == applied(tmp_path / "alone", [(1000, [call]) for call in calls])
    replies = together[0][3:]
    assert (replies[50], replies[110]) == (2, 1)
    assert (
        {velocity.UniqueError, velocity.DuplicateKeyError} <= set(replies)
        if refused
        else min(replies) == 1
    )


def test_eventual_documents_replicate_unchanged(tmp_path):
    """The second time, their field names are known and the core applies them without Python."""

    def state(db):
        return {
            each.id: (each.version, repr(each.fields), each.created, each.expires)
            for each in db["logs"].scan()
        }

    with Cluster(tmp_path, 2) as cluster:
        one, other = cluster.nodes.values()
        logs = one.create_collection("logs", consistency="eventual")
        for fields in FIELDS:
            for id in "a", "é" * 200:
                with suppress(velocity.SchemaError):
                    logs.put(id, fields, ttl=3600 if id == "a" else None)
                eventually(lambda: "logs" in other and state(other) == state(one))
        assert logs["a"].version > 20
        eventually(lambda: not other._backend.node.state.merger.merged_sequences)
