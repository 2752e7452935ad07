"""Columns agree with the documents before, while and after they are cached, and after writes,
deletes, expiry, growth, and emptying."""

from collections import Counter
from copy import copy
from datetime import UTC
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import velocity
from support.models import naive_aggregate as naive
from support.models.filter_cases import Cases
from support.models.filter_oracle import matches
from support.waiting import eventually

COUNT = 400  # documents: with fewer than 100 nothing is cached
BODIES = 24


class Model:
    """A collection, and which of a few bodies each of its documents has."""

    def __init__(self, collection, seed: int) -> None:
        self.collection = collection
        self.random = Random(seed)
        cases = Cases(seed)
        self.bodies = [
            cases.document() | {"n": n * 7919 % 100 / (1 + n % 2)} for n in range(BODIES)
        ]
        self.filters = [
            None,
            {"a": cases.any_value()},
            {"n": {"$gte": 20, "$lt": 70}},
            cases.filter(),
            cases.filter(),
        ]
        self.matching = [
            [spec is None or matches(body, spec) for body in self.bodies] for spec in self.filters
        ]
        self.documents: dict[str, int] = {}
        self.put(range(COUNT))

    def put(self, numbers) -> None:
        changed = {f"d{number}": self.random.randrange(BODIES) for number in numbers}
        self.collection.put_many((id, self.bodies[at]) for id, at in changed.items())
        self.documents |= changed

    def delete(self, count: int) -> None:
        for id in self.random.sample(sorted(self.documents), count):
            self.collection.delete(id)
            del self.documents[id]

    def expire(self, count: int) -> None:
        ids = self.random.sample(sorted(self.documents), count)
        self.collection.put_many(((id, {"n": -1}) for id in ids), ttl=0.001)
        for id in ids:
            del self.documents[id]
        eventually(lambda: not any(id in self.collection for id in ids))

    def empty_and_refill(self, db) -> None:
        """Read the earlier state while the collection has no documents to cache."""
        with db.snapshot() as snapshot:
            earlier = copy(self)
            earlier.collection = snapshot[self.collection.name]
            self.collection.clear()
            self.documents = {}
            for model in earlier, earlier, self:
                model.check()
        self.put(range(COUNT))

    def change(self) -> None:
        chance = self.random.choice(["write", "delete", "expire", "grow"])
        if chance == "write":
            self.put(self.random.sample(range(2 * COUNT), 40))
        elif chance == "grow":
            self.put(range(COUNT, 4 * COUNT))
        else:
            getattr(self, chance)(20)

    def check(self) -> None:
        there = Counter(self.documents.values())
        for spec, matching in zip(self.filters, self.matching, strict=True):
            wanted = {at: count for at, count in there.items() if matching[at]}
            if spec is not None:
                assert self.collection._count_filter(spec) == sum(wanted.values()), spec
            for names in (["n"], ["a", "b"]):
                rows = zip(
                    *(data.objects() for data in self.collection._columns(names, spec)), strict=True
                )
                expected = Counter()
                for at, count in wanted.items():
                    expected[shown(self.bodies[at].get(name) for name in names)] += count
                assert Counter(map(shown, rows)) == expected, spec
            for key in ("$a", {"x": "$b", "y": "$n"}, None):
                self.check_groups(key, spec or {}, wanted)

    def check_groups(self, key, spec, wanted) -> None:
        """The naive evaluator groups the bodies, each weighted by its number of documents."""
        fields = {"n": {"$count": {}}, "sum": {"$sum": "$n"}, "least": {"$min": "$n"}}
        found = self.collection.aggregate([{"$match": spec}, {"$group": {"_id": key, **fields}}])
        groups = naive.run(
            [{"$group": {"_id": key, "of": {"$push": "$at"}, "least": {"$min": "$n"}}}],
            [{"at": at, **self.bodies[at]} for at in wanted],
        )
        by_id = {repr(naive.order(row["_id"])): row for row in found}
        assert len(by_id) == len(found) == len(groups)
        for row in groups:
            other = by_id[repr(naive.order(row["_id"]))]
            assert other["n"] == sum(wanted[at] for at in row["of"])
            assert other["sum"] == sum(wanted[at] * self.bodies[at]["n"] for at in row["of"])
            assert other["least"] == row["least"]


def shown(row) -> str:
    """Distinguish values that `==` does not. A column returns datetimes in UTC."""
    return repr([v.astimezone(UTC) if hasattr(v, "astimezone") else v for v in row])


@pytest.mark.slow
@settings(max_examples=15)
@given(st.integers(0, 2**32))
def test_cached_columns_agree_with_the_documents(seed):
    with velocity.open() as db:
        model = Model(db.create_collection("c"), seed)
        for _ in ("from the documents", "caching", "cached"):
            model.check()
        assert db.stats().extra["column_memory"] > COUNT * 9
        for _ in range(4):
            model.change()
            model.check()
        model.empty_and_refill(db)
        model.check()
    # A debug build compares rows and documents again when the database closes.
