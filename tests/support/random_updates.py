"""Seeded documents and updates with operators, whose paths often meet and sometimes do not."""

import random
from datetime import UTC, datetime, timedelta, timezone

NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)
NAMES = ["a", "b", "c", "d", "é", "0", "1", "01", "n" * 300]
NUMBERS = [
    0, 1, -1, 2, 111, -17, 127, 2**15, 2**31, 2**53 + 1, 2**62, 2**63 - 1, -(2**63),
    0.0, -0.0, 1.0, 2.5, 2.0**53, 2.0**63, 1e308, float("inf"), float("-inf"), float("nan"),
]  # fmt: skip
SCALARS = [
    *NUMBERS, None, True, False, "", "a", "b", "é", "\0", "x" * 63, "x" * 120, "x" * 250, b"", b"a",
    b"\xff" * 260, NOON, NOON.astimezone(timezone(timedelta(hours=2))), NOON + timedelta(days=1),
]  # fmt: skip
LIST_OPERATORS = ["$push", "$addToSet", "$pull", "$pullAll", "$pop"]
OPERATORS = ["$set", "$unset", "$inc", "$mul", "$min", "$max", "$setOnInsert", *LIST_OPERATORS]
OPERATORS += ["$bit", "$rename"]
# Updates that the core never applies, valid or not.
UNCOVERED = [
    {"$rename": {"a": "a.b"}}, {"$rename": {"a": "_id"}}, {"$rename": {"a": 1}}, {"$bit": {"a": {}}},
    {"$bit": {"a": {"or": True}}}, {"$bit": {"a": {"not": 1}}}, {"$bit": {"a": [1, 1]}},
    {"$set": {"a.$[]": 1}},
    {"$set": {"a.b": 1}, "c": 1}, {"$nope": {"a": 1}}, {"$inc": 1}, {"$inc": {"a": True}},
    {"$inc": {"a": "1"}}, {"$inc": {"a": 2**63}}, {"$inc": {1: 1}}, {"$inc": {"": 1}},
    {"$inc": {"a.": 1}}, {"$inc": {"a..b": 1}}, {"$inc": {"$a": 1}}, {"$inc": {"\ud800": 1}},
    {"$inc": {"_id": 1}}, {"$set": {"_id.a": 1}}, {"$unset": {"_id": 1}}, {"$set": {"_id": "d"}},
    {"$set": {"a.b": 1, "a": 1}}, {"$set": {"a": 1}, "$unset": {"a": 1}}, {"$set": {"a.b": {1}}},
    {"$pop": {"a": 2}}, {"$pop": {"a": True}}, {"$pop": {"a": 1.0}}, {"$pullAll": {"a": 1}},
    {"$pull": {"a": {"$gt": 0}}}, {"$pull": {"a": {}}}, {"$push": {"a": {"$slice": 1}}},
    {"$push": {"a": {"$each": 1}}}, {"$push": {"a": {"$each": [], "b": 1}}},
    {"$push": {"a": {"$each": [2, 1], "$sort": 1}}}, {"$push": {"a": {"$each": [], "$slice": 1.0}}},
    {"$addToSet": {"a": {"$each": [], "$slice": 1}}}, {"$currentDate": {"a": 1}},
]  # fmt: skip


def value(rng: random.Random, depth: int = 2):
    kind = rng.random() if depth else 1
    if kind < 0.02:
        return [n % 5 for n in range(rng.choice([126, 127, 128, 252, 253, 254]))]
    if kind < 0.25:
        return [value(rng, depth - 1) for _ in range(rng.randrange(4))]
    if kind < 0.45:
        return document(rng, depth - 1, rng.randrange(4))
    return rng.choice(NUMBERS if kind < 0.65 else SCALARS)


def document(rng: random.Random, depth: int = 3, size: int = 6) -> dict:
    return {name: value(rng, depth) for name in rng.sample(NAMES, size)}


def paths_of(inner, path: str = ""):
    """Yield (path, value) for the fields and the first list elements, at any depth."""
    if isinstance(inner, (dict, list)):
        for part, each in inner.items() if isinstance(inner, dict) else enumerate(inner[:4]):
            yield f"{path}{part}", each
            yield from paths_of(each, f"{path}{part}.")


def _target(rng: random.Random, operator: str, fields: dict):
    """Return a path and its value, which usually suits the operator."""
    wanted = (int, float) if operator in ("$inc", "$mul", "$bit") else object
    wanted = list if operator in LIST_OPERATORS else wanted
    if rng.random() < 0.1:
        wanted = object
    found = [each for each in paths_of(fields) if isinstance(each[1], wanted)]
    if found and rng.random() < 0.75:
        return rng.choice(found)
    parents = [f"{path}." for path, each in paths_of(fields) if isinstance(each, (dict, list))]
    more = rng.choices([*NAMES, "2", "5", "130"], k=rng.randint(1, 3))
    return rng.choice(["", *parents]) + ".".join(more), None


def _argument(rng: random.Random, operator: str, stored):
    def element():
        known = stored if isinstance(stored, list) else [stored]
        each = rng.choice(known) if known and rng.random() < 0.5 else value(rng)
        return dict(reversed(each.items())) if isinstance(each, dict) else each

    elements = [element() for _ in range(rng.randrange(4))]
    if operator in ("$inc", "$mul"):
        return rng.choice(NUMBERS[:5] if rng.random() < 0.5 else NUMBERS)
    if operator == "$bit":
        steps = rng.sample(["and", "or", "xor"], rng.randint(1, 3))
        return {name: rng.choice(NUMBERS[:13]) for name in steps}
    if operator == "$pop":
        return rng.choice([1, -1])
    if operator == "$pullAll":
        return elements
    if operator == "$pull":
        return next((each for each in elements if not isinstance(each, dict)), 1)
    if operator in ("$push", "$addToSet") and rng.random() < 0.5:
        modifiers = rng.sample(["$slice", "$position"], rng.randrange(3))
        bounds = [0, 1, 2, -1, -2, 127, -127, 2**63 - 1, -(2**63)]
        more = {name: rng.choice(bounds) for name in modifiers if operator == "$push"}
        return {**more, "$each": tuple(elements)}
    return element()


def update(rng: random.Random, fields: dict) -> dict:
    """Return an update that the core applies to `fields`, unless it is an error."""
    made: dict = {}
    for operator in rng.choices(OPERATORS, k=rng.choice([1, 1, 1, 2, 3])):
        path, stored = _target(rng, operator, fields)
        path = path[:1000]  # the core's limit is 1,024 bytes
        target = _target(rng, operator, fields)[0][:1000] if operator == "$rename" else None
        made.setdefault(operator, {})[path] = target or _argument(rng, operator, stored)
    return made
