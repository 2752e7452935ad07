"""Random queries and claims in the server's core, compared with a collection without indexes."""

import random
from collections import Counter
from datetime import UTC, datetime, timedelta, timezone

import pytest

import velocity
from support.prepared_queries import serving

pytestmark = pytest.mark.unsampled

TIME = datetime(2030, 1, 1, tzinfo=UTC)
VALUES = [
    *(-300, -1, 0, 1, 2, 3, 2**40, -(2**63), 1.0, 2.5, -0.0, float("inf"), 1e300),
    *("", "a", "a\0", "ab", "é", "z" * 70, b"", b"\1", True, False, None),
    *(TIME, (TIME + timedelta(days=1)).astimezone(timezone(timedelta(hours=2)))),
]
FIELDS = {
    "state": ["new", "running", "done"],
    "n": range(40),
    "any": VALUES,
    "tags": range(30),
    "deep.x": range(25),
    "rare": [*range(12), "text", None],
    "plain": VALUES,
}
INDEXES = [
    {"fields": ["state", "n"]},
    {"fields": ["state", "-any"]},
    {"fields": "any"},
    {"fields": "-n"},
    {"fields": "tags"},
    {"fields": "deep.x"},
    {"fields": "rare", "where": {"rare": {"$gte": 4}}},
    {"fields": "plain", "where": {"state": "new"}},
]
CONDITIONS = [
    *([()] * 4),
    *(("$eq",), ("$ne",), ("$in",), ("$in",), ("$nin",), ("$exists",), ("$not",)),
    *(("$gt",), ("$gte",), ("$lt",), ("$lte",), ("$gt", "$lte"), ("$lt", "$gte")),
]
SORTS = [None, None, "n", "-n", "any", "-any", ["n", "-deep.x"], ("plain",)]
UPDATES = [
    {"state": "running"},
    {"$set": {"n": 7, "plain": {"x": [1, {"n": None}]}}},
    {"$set": {"deep.x": 3}, "$inc": {"n": 1}},
    {"$addToSet": {"tags": {"$each": [1, 2]}}, "$unset": {"rare": ""}},
    {"$max": {"n": 20}, "$pull": {"tags": 5}},
]
VERBS = ["find", "find", "find_one", "count", "find_one_and_update", "find_one_and_delete"]


def document(rng):
    fields = {path: rng.choice(values) for path, values in FIELDS.items()}
    fields |= {"tags": rng.sample(range(30), 2), "deep": {"x": fields.pop("deep.x")}}
    return {name: value for name, value in fields.items() if rng.random() < 0.95}


def condition(rng, path, operators):
    def argument(operator):
        if operator in ("$in", "$nin"):
            return [value(), value(), value()]
        if operator == "$exists":
            return rng.random() < 0.7
        return {"$gt": value()} if operator == "$not" else value()

    def value():
        return rng.choice(FIELDS[path] if rng.random() < 0.9 else VALUES)

    return {each: argument(each) for each in operators} if operators else value()


def filter_maker(rng):
    """Return a function that makes filters of one random shape."""
    paths = rng.sample(list(FIELDS), rng.choice([1, 2, 2, 3]))
    shape = [(path, rng.choice(CONDITIONS)) for path in paths]
    branches = rng.choice([None] * 5 + ["$or", "$or", "$and", "$nor"])

    def make():
        parts = [{path: condition(rng, path, operators)} for path, operators in shape]
        if branches is None:
            return {path: each for part in parts for path, each in part.items()}
        return {branches: parts} if len(parts) < 3 else {**parts[0], branches: parts[1:]}

    return make


class Comparison:
    """Makes each call on a client's collection, and checks it with the same documents in `model`."""

    def __init__(self, served, model, rng):
        self.served, self.model, self.rng = served, model, rng
        self.items, self.executed = served.client["items"], Counter()

    def call(self, verb, *args, **kwargs):
        result, in_core = self.served.run(getattr(self.items, verb), *args, **kwargs)
        self.executed[verb] += in_core
        return result

    def check(self, found, matches, sort, start, count):
        """The documents must be those at these positions, except for the order of ties."""
        paths = [each.lstrip("-") for each in ([sort] if type(sort) is str else sort or ())]

        def key(each):
            values = [(each.get("deep") or {}).get("x") if "." in p else each.get(p) for p in paths]
            return [(type(value) is bool, value) for value in values]

        expected, by_id = matches[start : start + count], {each.id: each for each in matches}
        assert len({each.id for each in found}) == len(found)
        assert [key(by_id[each.id]) for each in found] == [key(each) for each in expected]

    def same(self, found, fields=None):
        expected = self.model.find_one({"_id": found.id}, fields=fields)
        assert (repr(found.fields), found.version) == (repr(expected.fields), expected.version)

    def run(self, verb, filter, sort, limit, fields):
        matches = self.model.find(filter, sort=sort).documents
        if verb == "count":
            assert self.call(verb, filter) == len(matches)
        elif verb == "find":
            offset = self.rng.choice([0, 0, 3]) if sort or not filter else 0
            found = self.call(verb, filter, sort=sort, limit=limit, offset=offset, fields=fields)
            self.check(found, matches, sort, offset, limit or len(matches))
            assert found.has_more == (limit is not None and offset + limit < len(matches))
            assert found.total == len(matches)
            for each in found[:5]:
                self.same(each, fields)
        elif verb == "find_one":
            found = self.call(verb, filter, sort=sort, fields=fields)
            self.check([] if found is None else [found], matches, sort, 0, 1)
            if found is not None:
                self.same(found, fields)
        else:
            self.claim(verb, filter, sort, matches)

    def claim(self, verb, filter, sort, matches):
        update, new = self.rng.choice(UPDATES), self.rng.random() < 0.5
        deletes = verb == "find_one_and_delete"
        options = {} if deletes else {"update": update, "return_new": new}
        found = self.call(verb, filter, sort=sort, **options)
        self.check([] if found is None else [found], matches, sort, 0, 1)
        if found is None:
            return
        if deletes or not new:
            self.same(found)
        if deletes:
            assert self.model.delete(found.id) and found.id not in self.served.db["items"]
        else:
            self.model.update(found.id, update)
            self.same(found if new else self.served.db["items"][found.id])


@pytest.mark.parametrize(
    ("transport", "seed"),
    [("mailbox", 1), ("socket", 2)]
    + [pytest.param("socket", seed, marks=pytest.mark.slow) for seed in (3, 4)],
)
@pytest.mark.slow
def test_results_equal_those_without_an_index(tmp_path, transport, seed):
    rng = random.Random(seed)
    address = f"unix:{tmp_path}/s" if transport == "mailbox" else "127.0.0.1:0"
    documents = [(str(n), document(rng)) for n in range(400)]
    with velocity.open() as db, serving(db, address) as served:
        items, model = db.create_collection("items"), db.create_collection("model")
        for each in (items, model):
            each.put_many(documents)
        for index in INDEXES:
            items.create_index(**index)
        comparison = Comparison(served, model, rng)
        for _ in range(100):
            make, verb, sort = filter_maker(rng), rng.choice(VERBS), rng.choice(SORTS)
            limit, fields = rng.choice([None, 1, 5, 30]), rng.choice([None, None, ["n", "deep.x"]])
            for _ in range(6):
                comparison.run(verb, make(), sort, limit, fields)
        assert min(comparison.executed[verb] for verb in VERBS) >= 5, comparison.executed
