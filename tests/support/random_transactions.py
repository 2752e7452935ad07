"""Random interleaved transactions, run on two databases that must behave identically."""

import random
from collections import Counter
from dataclasses import dataclass
from datetime import timedelta
from enum import Enum
from types import MappingProxyType

from support import random_updates
from support.same import same
from velocity import CASResult, Document, QueryResult, Schema, VelocityError

SCHEMA = Schema("s").add_field("i", "int", default=0).add_field("f", "float", required=True)
NAMES = ["plain"] * 10 + ["schema"] * 5 + ["unique"] * 5 + ["missing"]
IDS = ["a", "b", "c", "é" * 512] * 15 + ["", "x" * 1025, "\ud800", 7, None]
TTLS = [None] * 30 + [3600, 7200.5, timedelta(days=1), 0, True, "1"]


class Color(Enum):
    RED = "red"


@dataclass
class Point:
    f: int


UNUSUAL_FIELDS = [
    None, 5, {}, {1: 2}, {"f": 2**63}, {"f": object}, {"f": 1, "c": Color.RED}, Point(1),
    MappingProxyType({"f": 1}), {"f": 1, "t": (1, (2,))}, {"f": 1, "a": {"$x": 1}, "": 2},
    {"f": 1, "n" * 300: 1}, {"f": 1, "big": "x" * 9000}, {"$set": {"f": 1}, "u": 1},
    {"f": 1, "_id": "a", "a.b": 1}, [{"$set": {"f": 3}}],
]  # fmt: skip
OPERATORS = [
    {"$inc": {"i": 1.0, "f": 1}}, {"$inc": {"i": 0.5}}, {"$unset": {"i": 1}}, {"$unset": {"f": 1}},
    {"$inc": {"u": 1}}, {"$set": {"u": 1}}, {"$nothing": {"u": 1}}, {"$set": {"f": Color.RED}},
]  # fmt: skip


def create(db, name):
    collection = db.create_collection(name, SCHEMA if name == "schema" else None)
    if name == "unique":
        collection.create_index("u", unique=True)


def fields(rng, name):
    if rng.random() < 0.1:
        return rng.choice(UNUSUAL_FIELDS)
    if name == "schema":
        return rng.choice([{"f": 1}, {"f": 2.5, "i": 2.0}, {"i": 1}, {"f": 1, "x": 1}, {"f": "x"}])
    return {**random_updates.document(rng, 2, 3), "u": rng.randrange(5)}


def call(rng, current):
    """Return the name, the arguments and the keyword arguments of a call on a transaction."""
    name, id = rng.choice(NAMES), rng.choice(IDS)
    verb = rng.choice(
        ["get", "put", "update", "operators"] * 5 + ["insert", "replace", "delete", "commit"] * 2
        + ["rollback", "contains", "find", "count", "scan", "compare_and_swap", "__exit__"]
    )  # fmt: skip
    ttl = {"ttl": rng.choice(TTLS)}
    if verb in ("put", "insert", "replace", "update"):
        return verb, (name, id, fields(rng, name)), ttl
    if verb == "operators":
        usual = name == "plain" and rng.random() < 0.9
        update = random_updates.update(rng, current(name, id)) if usual else rng.choice(OPERATORS)
        return "update", (name, id, update), ttl
    arguments = {
        "commit": (),
        "rollback": (),
        "__exit__": (rng.choice([None, None, KeyError]), None, None),
        "find": (name, {"u": {"$gt": 0}}),
        "count": (name, {"u": 1}),
        "scan": (name,),
        "compare_and_swap": (name, id, {"u": 1}, {"u": 2}),
    }
    page = {"sort": ["u", "_id"], "limit": rng.choice([None, 1, 2])}
    return verb, arguments.get(verb, (name, id)), page if verb == "find" else {}


def described(result):
    if isinstance(result, Document):
        times = [result.created is None, result.modified is None, result.expires is None]
        return [result.id, result.version, times, result.to_dict()]
    if isinstance(result, QueryResult):
        return [result.has_more, result.total, *map(described, result)]
    if isinstance(result, CASResult):
        return [result.success, result.version, result.current_value]
    return [described(each) for each in result] if hasattr(result, "__next__") else result


def outcome(target, verb, args, kwargs):
    try:
        result = getattr(target, verb)(*args, **kwargs)
        seen = described(result)
    except VelocityError as error:
        return type(error), str(error)
    if isinstance(result, Document):
        result.fields["u"] = 1  # must not change what the transaction reads or writes
    return None, seen


def compare(seed, steps, databases, begins):
    """Make the same calls on both databases. Count their outcomes by call and type of error."""
    rng, seen = random.Random(seed), Counter()

    def both(targets, verb, *args, **kwargs):
        ours, theirs = (outcome(each, verb, args, kwargs) for each in targets)
        assert ours[0] is theirs[0] and same(ours[1], theirs[1]), (verb, args, kwargs, ours, theirs)
        seen[verb, ours[0]] += 1

    def current(name, id):
        return databases[1].get(name, id, {}) if id in ("a", "b", "c") else {}

    for db in databases:
        for name in ("plain", "schema", "unique"):
            create(db, name)
    active = [[begin() for begin in begins] for _ in range(2)]
    for _ in range(steps):
        name, chance, which = rng.choice(NAMES[:-1]), rng.random(), rng.randrange(len(active))
        if chance < 0.01:
            both(databases, "drop_collection", name)
            both(active[which], rng.choice(["get", "delete"]), name, "a")
            for db in databases:
                create(db, name)
        elif chance < 0.1:
            both(databases, "put", name, rng.choice(IDS), fields(rng, name))
        else:
            verb, args, kwargs = call(rng, lambda *key: dict(current(*key)))
            both(active[which], verb, *args, **kwargs)
            if verb in ("commit", "rollback", "__exit__"):
                verb, args, kwargs = call(rng, lambda *key: {})
                both(active[which], verb, *args, **kwargs)
                active[which] = [begin() for begin in begins]
                for name in ("plain", "schema", "unique"):
                    both(databases, "scan", name)
    return seen
