"""A seeded history of writes, whose snapshots are compared with copies of a dict."""

import random
from collections import Counter
from contextlib import suppress
from datetime import timedelta
from itertools import islice

import velocity
from support.waiting import eventually
from velocity._core import engine

INDEXES = [["a"], ["b"], ["a", "b"], ["a", "-n"], ["-n"], ["tags"], ["tags", "n"]]
SORTS = [None, ["n"], ["-n"], ["b", "_id"], ["-b", "-_id"], ["a", "_id"], ["_id"], ["-_id"]]
HOUR = 3600


def listed(value):
    return value if isinstance(value, list) else [value]


def random_query(rng):
    """Return a filter, and the same as a predicate on an id and fields."""
    a, b, tag, id = rng.randrange(12), rng.randrange(40), rng.randrange(30), f"k{rng.randrange(99)}"
    some = rng.sample(range(12), 3)
    return rng.choice(
        [
            ({}, lambda i, f: True),
            ({"a": a}, lambda i, f: f["a"] == a),
            ({"a": {"$in": some}}, lambda i, f: f["a"] in some),
            ({"a": a, "b": b}, lambda i, f: f["a"] == a and f["b"] == b),
            ({"a": a, "b": {"$gt": b}}, lambda i, f: f["a"] == a and f["b"] > b),
            ({"b": {"$gte": b, "$lt": b + 4}}, lambda i, f: b <= f["b"] < b + 4),
            ({"$or": [{"a": a}, {"b": b}]}, lambda i, f: f["a"] == a or f["b"] == b),
            ({"tags": tag}, lambda i, f: tag in listed(f["tags"])),
            (
                {"tags": {"$gt": tag, "$lt": tag + 3}},
                lambda i, f: max(listed(f["tags"])) > tag and min(listed(f["tags"])) < tag + 3,
            ),
            ({"_id": {"$gte": id, "$lt": id + "5"}}, lambda i, f: id <= i < id + "5"),
        ]
    )


def in_order(pairs, sort):
    for field in reversed(sort or ["_id"]):
        name = field.removeprefix("-")
        pairs = sorted(pairs, key=lambda pair: pair[1].get(name, pair[0]), reverse=name != field)  # noqa: B023
    return pairs


def pairs_of(documents):
    return [(each.id, each.to_dict()) for each in documents]


def check_query(rng, collection, state):
    (filter, matches), sort = random_query(rng), rng.choice(SORTS)
    expected = in_order([pair for pair in state.items() if matches(*pair)], sort)
    assert collection.count(filter) == len(expected), filter
    offset, limit = rng.choice([0, 0, 3, 40]), rng.choice([1, 10, 300, None])
    for read in collection.find, collection.cursor:
        if sort is None:
            assert in_order(pairs_of(read(filter)), None) == expected, filter
        else:
            page = pairs_of(read(filter, sort=sort, offset=offset, limit=limit))
            assert page == expected[offset:][:limit], (filter, sort, offset, limit)
    groups = collection.aggregate([{"$match": filter}, {"$sortByCount": "$b"}])
    assert {row["_id"]: row["count"] for row in groups} == Counter(f["b"] for _, f in expected)
    assert collection.distinct("a", filter) == sorted({f["a"] for _, f in expected})
    assert sorted(collection.column("n", filter)) == sorted(f["n"] for _, f in expected)


def check_ids(rng, collection, state, ids):
    assert len(collection) == len(state)
    sample = rng.sample(ids, 40)
    for found in collection.get_many(sample), map(collection.get, sample):
        assert [each and each.to_dict() for each in found] == [state.get(id) for id in sample]
    assert [id in collection for id in sample] == [id in state for id in sample]
    start, reverse = rng.choice(ids), rng.random() < 0.5
    expected = sorted((pair for pair in state.items() if pair[0] >= start), reverse=reverse)
    assert pairs_of(collection.scan(start=start, reverse=reverse, limit=300)) == expected[:300]
    assert list(collection) == sorted(state)


class History:
    """Writes to `db`, and reads from `reader`, which may be a read-only handle of it."""

    def __init__(self, db, seed, size, reader=None):
        self.rng, self.db, self.reader = random.Random(seed), db, reader or db
        self.collection = db.create_collection("c")
        self.ids = [f"k{n}" for n in range(size)]
        self.state, self.mortal = {}, set()  # the ids that the next `expire` removes
        self.snapshots, self.cursors, self.saved = [], [], []
        self.written = self.hours = 0
        self.has_lists = False
        for fields in self.rng.sample(INDEXES, 4):
            self.collection.create_index(fields)
        self.fill()

    def fields(self):
        rng = self.rng
        self.written += 1
        tags = rng.sample(range(30), 2) if self.has_lists else rng.randrange(30)
        unique = rng.randrange(1000) * 10**7 + self.written
        a, b = rng.randrange(12), rng.randrange(40)
        return {"a": a, "b": b, "n": unique, "tags": tags, "pad": "x" * rng.randrange(2000)}

    def some_ids(self):
        return self.rng.choices(self.ids, k=self.rng.choice([1, 2, 9, 30, len(self.ids) // 5]))

    def note(self, id, fields):
        self.mortal.discard(id)
        self.state[id] = fields
        if fields is None:
            del self.state[id]

    def put(self, ids=None, ttl=None):
        pairs = [(id, self.fields()) for id in ids or self.some_ids()]
        self.collection.put_many(pairs, ttl=ttl)
        for pair in pairs:
            self.note(*pair)

    def fill(self):
        self.put(self.ids[::4] + self.ids[1::2])

    def empty_and_refill(self):
        """In between, the snapshots have documents and the live collection has none."""
        self.collection.clear()
        self.state.clear()
        self.mortal.clear()
        self.reader.refresh()
        for _ in range(5):  # repeated queries cache their columns
            self.check_snapshot(self.rng)
        check_query(self.rng, self.reader["c"], self.state)
        self.advance_cursors(50)
        self.open_snapshot()
        self.fill()

    def put_mortal(self):
        ids = self.some_ids()
        self.put(ids, timedelta(seconds=HOUR // 2))
        self.mortal.update(ids)

    def delete(self):
        ids = self.some_ids()
        self.collection.delete_many(ids)
        for id in ids:
            self.note(id, None)

    def update(self):
        a, change = self.rng.randrange(12), self.rng.choice([{"pad": ""}, {"a": 0}, {"b": 7}])
        self.collection.update_where({"a": a}, change)
        self.state.update({id: f | change for id, f in self.state.items() if f["a"] == a})

    def toggle_lists(self):
        """An index stops being multikey, while older snapshots still have lists."""
        self.has_lists = not self.has_lists
        self.put([id for id, fields in self.state.items() if isinstance(fields["tags"], list)])

    def load(self):
        """Store earlier documents again, with their old timestamps, as a copy does."""
        self.db._backend.load(self.collection, self.saved)
        for each in self.saved:
            self.note(each.id, each.to_dict())
        ids = [id for id in self.some_ids() if id in self.state and id not in self.mortal]
        self.saved = self.collection.get_many(ids)

    def expire(self):
        self.hours += 1
        engine.clock_shift(self.hours * HOUR)
        for id in list(self.mortal):
            self.note(id, None)

    def toggle_index(self):
        count = len(self.collection.indexes)
        name = self.collection.create_index(self.rng.choice(INDEXES))
        if len(self.collection.indexes) == count:
            self.collection.drop_index(name)

    def compact(self):
        self.db.compact()

    def open_snapshot(self):
        self.reader.refresh()
        self.snapshots.append((self.reader.snapshot(), dict(self.state)))
        if len(self.snapshots) > 4:
            self.snapshots.pop(self.rng.randrange(5))[0].close()

    def open_cursor(self):
        self.reader.refresh()
        (filter, matches), sort = random_query(self.rng), self.rng.choice(SORTS)
        cursor = self.reader["c"].cursor(filter, sort=sort, batch_size=2)
        expected = in_order([pair for pair in self.state.items() if matches(*pair)], sort)
        self.cursors.append((cursor, sort, [], expected))

    def advance_cursors(self, count):
        for each in self.cursors[:]:
            cursor, sort, found, expected = each
            found += pairs_of(islice(cursor, count))
            if cursor.closed:
                assert (found if sort else in_order(found, None)) == expected
                self.cursors.remove(each)

    def check_snapshot(self, rng):
        """Another thread may call it, and then finds some snapshots closed."""
        snapshot, state = rng.choice(self.snapshots[:])
        with suppress(velocity.DatabaseClosedError):
            check_query(rng, snapshot["c"], state)
            check_ids(rng, snapshot["c"], state, self.ids)
            return
        assert snapshot.closed

    def run(self, steps):
        weights = {self.put: 6, self.delete: 3, self.update: 2, self.put_mortal: 1, self.load: 2}
        weights |= {self.toggle_lists: 1, self.expire: 1, self.toggle_index: 2, self.compact: 1}
        weights |= {self.open_snapshot: 4, self.open_cursor: 2, self.empty_and_refill: 1}
        self.open_snapshot()
        try:
            for step in self.rng.choices(list(weights), list(weights.values()), k=steps):
                step()
                self.reader.refresh()
                self.check_snapshot(self.rng)
                self.advance_cursors(50)
                if self.rng.random() < 0.3:
                    check_query(self.rng, self.reader["c"], self.state)
            self.advance_cursors(None)
        finally:
            engine.clock_shift(0)

    def close(self):
        """Close the snapshots, and check that they leave nothing behind."""
        for snapshot, _ in self.snapshots:
            snapshot.close()
        eventually(lambda: not any(held_by_snapshots(self.reader).values()))


def held_by_snapshots(db):
    return {name: n for name, n in db.stats().extra.items() if name.startswith("snapshot")}
