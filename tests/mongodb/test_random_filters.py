"""Filters that MongoDB evaluates in its own way, with the embedded engine as the oracle."""

import os
import re
from contextlib import suppress

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.random_queries import PATTERN_PARTS, STRINGS, RandomQueries
from support.seeds import SEED
from velocity._core.usage import unchecked
from velocity.py.language.expressions.sort import sort_key

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::velocity.UsageWarning")]

CASES = int(os.environ.get("VELOCITY_TEST_CASES", "200"))
POSITIONS = ["a.0", "a.1.b", "a.b.0", "a.0.1", "a.01", "flat.1", "flat.9"]


class Cases(RandomQueries):
    def nested(self, depth=0):
        if self.random.random() < 0.1 + 0.25 * depth:
            return self.choice([1, 2, "a", True, None])
        values = self.some(lambda: self.nested(depth + 1), 0, 2)
        return self.choice([values, {self.choice(["b", "b", "9", "01"]): v for v in values}])

    def bytes(self):
        return bytes(self.some(lambda: self.choice([0, 1, 255]), 0, self.choice([2, 3, 40])))

    def wide(self):
        fields = dict.fromkeys(self.random.sample("0bc~_", 5), 1) | {"f": self.nested(3)}
        return self.choice([fields, [fields], [[fields], 1]])

    def document(self):
        flat = self.some(lambda: self.choice([1, 2, 3, "a", None]), 0, 3)
        return {
            "a": self.choice([self.nested(), self.nested(), {"0": self.nested(1)}]),
            "flat": self.choice([flat, {"1": self.choice([1, 2.5, flat]), "9": len(flat)}]),
            "text": "".join(self.some(lambda: self.choice(STRINGS), 1, 3)),
            "bytes": self.choice([self.bytes(), self.some(self.bytes, 0, 2)]),
            "wide": self.wide(),
        }

    def positions(self):
        simple = {self.choice(["$eq", "$ne", "$gte", "$lt"]): self.nested(3)}
        condition = self.choice([simple, {"$not": simple}, self.operators(1)])
        within = {"a": {"$elemMatch": {"b.0": condition}}}
        return self.choice([within, *({path: condition} for path in POSITIONS)])

    def patterns(self):
        text = "".join(self.some(lambda: self.choice(PATTERN_PARTS), 1, 5))
        return {"text": {"$regex": text, "$options": self.choice(["", "", "i", "i", "m", "s"])}}

    def ranges(self):
        names = self.some(lambda: self.choice(["$gt", "$gte", "$lt", "$lte"]), 1, 3)
        return {"bytes": {name: self.bytes() for name in names}}

    def expressions(self):
        sides = ["$" + self.choice(["a", "a.b", "text", "flat.1"]), self.choice([1, "a", True])]
        return {"$expr": {self.choice(["$eq", "$gt", "$lte"]): self.random.sample(sides, 2)}}

    def objects(self):
        other = self.choice([self.wide(), 1, re.compile("a")])
        return {"wide": self.choice([self.wide(), {"$in": [self.wide(), other]}])}


@pytest.fixture(scope="module", params=["unindexed", "indexed"])
def pair(request):
    make = Cases(SEED)
    documents = [(str(n), make.document()) for n in range(150)]
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db, velocity.open() as e:
        pair = [each.create_collection("things") for each in (e, db)]
        for collection in pair:
            unchecked(collection.put_many, documents)
            if request.param == "unindexed":  # MongoDB can neither index nor sort it
                collection.put("ambiguous", {"a": [{"0": 1}, {"1": 2}]})
        for path in [*POSITIONS, "text", "bytes"] if request.param == "indexed" else ():
            pair[1].create_index(path)
        yield pair


@pytest.mark.parametrize("kind", ["positions", "patterns", "ranges", "objects", "expressions"])
def test_filters_match_the_same_documents(pair, kind):
    make, selective = Cases(SEED + len(pair[0])), 0
    count = CASES if kind in ("positions", "patterns") else CASES // 5
    for filter in make.some(getattr(make, kind), count, count):
        with suppress(velocity.QueryError):
            filter = make.choice([filter] * 4 + [{"$nor": [filter]}])
            expected, found = ({each.id for each in its.find(filter)} for its in pair)
            assert found == expected, (filter, pair[0].get(min(found ^ expected)).fields)
            selective += 0 < len(found) < len(pair[0])
    assert selective > count / 5


@pytest.mark.parametrize("path", POSITIONS)
@pytest.mark.parametrize("direction", [1, -1])
def test_sorts_by_positions_agree(pair, path, direction):
    sort = [(path, direction)]
    for filter in ({}, {path: {"$ne": None}}, {path: {"$gte": 1}}, {"flat": 2}):
        for limit in (3, None):
            found = (its.find(filter, sort=sort, limit=limit, offset=1) for its in pair)
            ours, theirs = ([sort_key(each.fields, sort) for each in page] for page in found)
            assert theirs == ours, (filter, limit)
        with pair[1].cursor(filter, sort=sort, offset=1) as cursor:
            assert [sort_key(each.fields, sort) for each in cursor] == ours, filter
