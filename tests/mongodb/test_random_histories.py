"""The same random writes on MongoDB and on the embedded engine have the same outcomes.

Unlike tests/conformance/test_differential.py, the calls concentrate on unique indexes, batches and
expiry, and two clients take turns, so that one often has an outdated definition.
"""

import itertools
from collections import Counter

import pytest

import velocity
from support.models.random_calls import GENERATORS, VALUES, Call, Draw, comparable, given
from support.waiting import after_expiry
from velocity import BatchOperation, Schema
from velocity.py.api.methods import METHODS, Target

NAMES = ("plain", "typed")
BRIEF = 0.001  # seconds
WRITES = (
    *("put", "put_many", "batch", "transact", "transaction", "compare_and_swap", "update") * 2,
    *("insert", "insert_many", "replace", "delete", "delete_many", "setdefault", "pop"),
    *("find_one_and_update", "find_one_and_delete"),
)
INDEXES = {
    "single": {"fields": "n", "where": {"n": {"$gte": 2}}},
    "compound": {"fields": ["text", "-n"]},
    "multikey": {"fields": "tags", "where": {"tags": {"$exists": True}}},
    "any": {"fields": "v", "where": {"v": {"$ne": None}}},
}
SCHEMAS = (
    Schema().add_field("n", "int", unique=True),
    Schema().add_field("n", "int", default=0).add_field("added", "string", default="yes"),
    Schema().add_field("n", "float", indexed=True),
    Schema().add_field("text", "string", required=True),
    None,
)


class Writes(Draw):
    def collection(self):
        return self.choice(NAMES)

    def operation(self):
        """Has few ids, so that a batch often writes one twice."""
        kind = self.one("put", "put", "put", "insert", "update", "delete")
        fields = None if kind == "delete" else self.fields()
        return BatchOperation(kind, self.collection(), id=self.choice("abc"), fields=fields)

    def call(self, name, arguments):
        method = METHODS[name]
        return Call(
            method,
            None if method.target is Target.DATABASE else self.collection(),
            False,
            arguments,
        )

    def write(self):
        if self.random() < 0.85:
            name = self.choice(WRITES)
            return self.call(name, GENERATORS[name](self))
        one = {"_id": self.id()}
        return self.one(
            self.call("update_where", given(one | {"n": self.n()}, self.change(), upsert=True)),
            self.call("update_where", given(self.filter(), {"$set": {"n": self.n()}})),
            self.call("find_one_and_update", given(one, self.change(), upsert=True)),
            self.call("delete_where", given({"n": self.n()})),
            self.call("put", given(id := self.id(), self.fields(), ttl=BRIEF).then(expired(id))),
        )

    def redefinition(self):
        name = self.choice(list(INDEXES))
        return self.one(
            self.call("evolve", given(self.choice(SCHEMAS))),
            self.call("create_index", given(**INDEXES[name], unique=True, name=name)),
            self.call("drop_index", given(name)),
        )


def expired(id):
    def wait(version, collection):
        if (document := collection.get(id)) is not None:
            assert after_expiry(document.expires, lambda: collection.get(id)) is None
        return version

    return wait


def state(db):
    return {name: comparable(list(db[name].scan())) for name in NAMES}


def definitions(db):
    return [(comparable(db[n].schema), sorted(map(comparable, db[n].indexes))) for n in NAMES]


def result_or_type(outcome):
    return type(outcome) if isinstance(outcome, Exception) else outcome


def compare(clients, seed, count, shard):
    """Return how often each type of error occurred."""
    draw, errors = Writes(seed, frozenset()), Counter()
    with velocity.open() as reference:
        for db in (clients[0], reference):
            db.create_collection("typed", SCHEMAS[0], shard=shard)
            db.create_collection("plain", shard=shard)
        for number in range(count):
            call = draw.redefinition() if number % 12 == 0 else draw.write()
            found, expected = call.outcome(draw.choice(clients)), call.outcome(reference)
            where = f"seed {seed}, call {number}: {call}"
            assert result_or_type(found) == result_or_type(expected), (
                f"{where}\nMongoDB:  {found!r}\nembedded: {expected!r}"
            )
            assert state(clients[0]) == state(reference), where
            errors[type(expected)] += 1
        assert definitions(clients[1]) == definitions(reference)
    return errors


@pytest.mark.parametrize("seed, shard", [(0, True), (1, False)])
def test_a_short_history_agrees_with_the_embedded_engine(db, other, seed, shard):
    assert compare([db, other], seed, 120, shard)[velocity.UniqueError]


@pytest.mark.slow
@pytest.mark.parametrize("seed, shard", [(2, True), (3, False), (4, False)])
def test_a_long_history_agrees_with_the_embedded_engine(db, other, seed, shard):
    errors = compare([db, other], seed, 600, shard)
    assert errors[velocity.UniqueError] and errors[velocity.SchemaError]


def test_values_are_duplicates_exactly_if_they_are_in_the_embedded_engine(db):
    near = (1.0, -0.0, False, 2**53, 2**53 + 1, 2.0**53, float("nan"), float("nan"), "x\0", [[]])
    nested = ([None], [[1]], [[1.0]], {}, {"k": 1.0}, {"a": 1, "b": 2}, {"b": 2, "a": 1}, [7, 7])
    with velocity.open() as reference:
        for each in (db, reference):
            each.create_collection("values", shard=False).create_index("-v", unique=True)
        for number, value in enumerate(itertools.chain(VALUES, near, nested)):
            call = Call(METHODS["put"], "values", False, given(str(number), {"v": value}))
            assert repr(call.outcome(db)) == repr(call.outcome(reference)), call
