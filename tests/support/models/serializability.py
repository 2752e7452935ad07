"""Interleaves random transactions and plain writes, and judges each commit with a model.

A transaction is serializable at its commit if each of its reads, repeated on the committed state
and its own earlier writes, can give the same result. It must commit exactly then. Every write
stores a new `token`, so a document that was changed back still differs.
"""

import itertools
import random
from collections import Counter

from velocity import ConflictError

IDS = [f"d{n:02}" for n in range(14)]
FILTERS = [
    ({}, lambda id, d: True),
    ({"group": 0}, lambda id, d: d["group"] == 0),
    ({"group": 1, "n": {"$lt": 4}}, lambda id, d: d["group"] == 1 and d["n"] < 4),
    ({"n": {"$in": [2, 5]}}, lambda id, d: d["n"] in (2, 5)),
    ({"_id": {"$gte": "d09"}}, lambda id, d: id >= "d09"),
]
SORTS = [
    (None, lambda id, d: 0),
    ("n", lambda id, d: (d["n"], id)),
    (["n", "_id"], lambda id, d: (d["n"], id)),
    (["-n", "_id"], lambda id, d: (-d["n"], id)),
]


class NotSerializable(AssertionError):
    """A transaction committed although one of its reads was outdated."""


def by_id(id, _):
    return id


def overlaid(state, own):
    return {id: fields for id, fields in {**state, **own}.items() if fields is not None}


class Session:
    """An open transaction. Each of `reads` tells whether it holds in a state."""

    def __init__(self, world):
        self.world, self.rng, self.tx = world, world.rng, world.db.transaction()
        self.own, self.first, self.reads, self.tied = {}, {}, [], Counter()

    def holds(self, state):
        is_intact = all(state.get(id) == fields for id, fields in self.first.items())
        return is_intact and all(read(state) for read in self.reads)

    def expect(self, read):
        own = dict(self.own)
        self.reads.append(lambda state: read(overlaid(state, own)))

    def write(self):
        id = self.rng.choice(IDS)
        self.first.setdefault(id, self.world.state.get(id))
        if self.rng.random() < 0.3:
            if self.tx.delete("c", id):
                self.own[id] = None
        else:
            self.own[id] = self.world.fields()
            self.tx.put("c", id, self.own[id])

    def count(self):
        filter, matches = self.rng.choice(FILTERS)
        self.expect_count(matches, self.tx.count("c", filter))

    def expect_count(self, matches, count):
        self.expect(lambda state: sum(matches(*each) for each in state.items()) == count)

    def find(self):
        rng = self.rng
        (filter, matches), (sort, key) = rng.choice(FILTERS), rng.choice(SORTS)
        if not filter and sort is None:
            key = by_id
        if rng.random() < 0.3:
            found = self.tx.find_one("c", filter, sort=sort, fields=rng.choice([None, ["token"]]))
            limit, offset, has_more, documents = 1, 0, None, [] if found is None else [found]
        else:
            limit, offset = rng.choice([None, 0, 1, 2, 2, 3]), rng.choice([0, 0, 1, 3])
            offset = offset if sort or not filter else 0
            result = self.tx.find("c", filter, sort=sort, limit=limit, offset=offset)
            has_more, documents = result.has_more, result.documents
            if rng.random() < 0.2:
                self.expect_count(matches, result.total)
        page = [(each.id, each["token"]) for each in documents]
        end = None if limit is None else offset + limit
        if sort is None:
            self.tied[repr((filter, sort, limit))] += 1

        def read(state):
            keys = sorted(key(*each) for each in state.items() if matches(*each))
            return (
                all(id in state and state[id]["token"] == token for id, token in page)
                and [key(id, state[id]) for id, _ in page] == keys[offset:end]
                and has_more in (None, end is not None and len(keys) > end)
            )

        self.expect(read)

    def scan(self):
        low, high = sorted(self.rng.sample(IDS, 2))
        reverse, most = self.rng.random() < 0.5, self.rng.choice([0, 1, 2, 4])
        scan = self.tx.scan("c", start=low, end=high, reverse=reverse)
        seen = [(each.id, each["token"]) for each in itertools.islice(scan, most)]

        def read(state):
            ids = sorted((id for id in state if low <= id < high), reverse=reverse)
            return [(id, state[id]["token"]) for id in ids[:most]] == seen

        self.expect(read)


class World:
    """A collection and its model. `outcomes` counts the commits by their kind."""

    def __init__(self, db, seed):
        self.db, self.rng, self.tokens = db, random.Random(seed), itertools.count()
        self.collection = db.create_collection("c")
        if seed % 2:
            self.collection.create_index(["group", "n"])
            self.collection.create_index("n")
        self.state = {id: self.fields() for id in IDS[::2]}
        self.collection.put_many(self.state)
        self.states, self.outcomes = [], Counter()

    def fields(self):
        rng = self.rng
        return {"group": rng.randrange(3), "n": rng.randrange(8), "token": next(self.tokens)}

    def plain_write(self):
        id = self.rng.choice(IDS)
        if self.rng.random() < 0.3:
            self.collection.delete(id)
            self.state = overlaid(self.state, {id: None})
        else:
            self.state = {**self.state, id: self.fields()}
            self.collection.put(id, self.state[id])
        self.states.append(self.state)

    def commit(self, session, began):
        """`plain_write` may be called during the commit. A conflict is then justified by any of the
        states since its start, and a success only by the last."""
        self.states = [self.state]
        try:
            session.tx.commit()
        except ConflictError:
            is_outdated = not all(map(session.holds, self.states))
            may_disagree = max(session.tied.values(), default=0) > 1  # on the order of ties
            assert is_outdated or may_disagree, "a needless conflict"
            self.outcomes["conflict"] += 1
            return
        if not session.holds(self.state):
            raise NotSerializable
        self.outcomes["alone" if self.state is began else "beside writes"] += 1
        self.state = overlaid(self.state, session.own)

    def run(self, steps):
        sessions = {}
        for _ in range(steps):
            number = self.rng.randrange(3)
            if number not in sessions:
                sessions[number] = Session(self), self.state
            session, began = sessions[number]
            step = self.rng.choice(["find"] * 3 + ["write", "commit"] * 2 + ["count", "scan", None])
            if step is None:
                self.plain_write()
            elif step == "commit":
                self.commit(*sessions.pop(number))
            else:
                getattr(session, step)()
        assert {id: each.to_dict() for id, each in self.collection.items()} == self.state
        return self.outcomes
