"""Large batches and the small ones that interleave with them have the result of one serial order."""

import random
from contextlib import ExitStack, suppress
from copy import deepcopy

import pytest

import velocity
from support.store import contents
from support.suspension import PHASES, on_suspension, without_waiting
from support.threads import run_threads
from velocity import BatchOperation
from velocity._core.document import revision_parts

LARGE, SMALL = ("a", "b"), ("c", "d")
IDS = [f"d{n}" for n in range(60)]
COMMITTED = {"publish", "evict"}  # the phases after the commit point
FEW_TAGS = 15 << 60 | 2**24 - 1  # a hash mask
HOUR = 3600


class Model:
    """The documents of each collection, as `contents` returns them, and the batches in order."""

    def __init__(self, chance):
        self.chance = chance
        self.state = {name: {} for name in LARGE + SMALL}
        self.history = []

    def draw(self, names, count):
        """Return a batch that succeeds, its changes, and the collections after it."""
        after, operations, changes = {name: deepcopy(self.state[name]) for name in names}, [], []
        for _ in range(count):
            name, id = self.chance.choice(names), self.chance.choice(IDS)
            version, old = after[name].get(id, (0, None))
            kind = self.chance.choice(["put", "update", "delete"]) if old else "insert"
            if kind == "delete":
                operations.append(BatchOperation(kind, name, id))
                del after[name][id]
            else:
                fields, ttl = self._fields(), self.chance.choice([None, None, HOUR])
                operations.append(BatchOperation(kind, name, id, fields, ttl))
                after[name][id] = version + 1, old | fields if kind == "update" else fields
            changes.append((name, id, after[name].get(id)))
        return operations, changes, after

    def _fields(self):
        number = self.chance.randrange
        return {
            "n": number(5),
            "tags": [number(5) for _ in range(number(3))],
            f"field{number(300)}": "x" * self.chance.choice([1, 1, 9000]),
        }

    def commit(self, changes, after):
        self.state |= after
        self.history.append(changes)


def assert_has(source, name, expected):
    collection = source[name]
    assert contents(collection) == expected
    for n in range(5):
        by_number = {id for id, (_, fields) in expected.items() if fields["n"] == n}
        by_tag = {id for id, (_, fields) in expected.items() if n in fields["tags"]}
        assert {each.id for each in collection.find({"n": n})} == by_number
        assert collection.count({"n": n}) == len(by_number)
        assert {each.id for each in collection.find({"tags": n})} == by_tag


def stored(document):
    return document and (document.version, document.fields)


class Round:
    """One large batch, which sometimes fails at its last operation."""

    def __init__(self, db, model):
        self.db, self.model = db, model
        self.operations, self.changes, self.after = model.draw(LARGE, 200)
        self.fails = model.chance.random() < 0.25
        self.is_committed = False
        self.phases, self.snapshots = set(), []

    def run(self):
        if self.fails:
            self.operations.append(BatchOperation("replace", "a", "absent", {}))
        with on_suspension(self._interleave, 23), suppress(velocity.NotFoundError):
            self.db.batch(self.operations)
        assert self.is_committed != self.fails
        for snapshot, state in self.snapshots:
            with snapshot:
                for name, expected in state.items():
                    assert_has(snapshot, name, expected)

    def _interleave(self, phase):
        self.phases.add(phase)
        if phase in COMMITTED and not self.is_committed:
            self.is_committed = True
            self.model.commit(self.changes, self.after)
        without_waiting(self._write_and_read)

    def _write_and_read(self):
        model, chance = self.model, self.model.chance
        operations, changes, after = model.draw(SMALL, chance.choice([1, 1, 2, 12]))
        self.db.batch(operations)
        model.commit(changes, after)
        for name in LARGE + SMALL:
            id = chance.choice(IDS)
            assert stored(self.db[name].get(id)) == model.state[name].get(id)
        if chance.random() < 0.05:
            assert_has(self.db, "c", model.state["c"])
        if chance.random() < 0.03 and not self.is_committed:
            self.snapshots.append((self.db.snapshot(), dict(model.state)))


def drain(name, stream):
    return [(event, name) for event in iter(lambda: stream.next(0), None)]


def assert_feed_has(events, history):
    """The changes are in the order of their commits, and so are their timestamps."""
    events.sort(key=lambda pair: (pair[0].sequence, pair[0].position))
    changes = [(name, event.id, stored(event.document)) for event, name in events]
    assert changes == [change for batch in history for change in batch]
    assert len({event.sequence for event, _ in events}) == len(history)
    documents = [event.document for event, _ in events if event.document]
    stamps = [revision_parts(each.revision)[0] for each in documents]
    assert stamps == sorted(set(stamps))
    for each in documents:
        assert each.created == each.modified if each.version == 1 else each.created <= each.modified


@pytest.mark.parametrize("sync_writes", [False, True])
@pytest.mark.parametrize(
    "seed", [1, *(pytest.param(n, marks=pytest.mark.slow) for n in range(2, 6))], indirect=True
)
@pytest.mark.parametrize("hash_mask", [2**64 - 1, FEW_TAGS], indirect=True, ids=["all", "few"])
def test_interleaved_batches_match_a_model(hash_mask, small_segments, store, sync_writes, seed):
    db = store.open(sync_writes=sync_writes and store.durable)
    model, phases, events = Model(random.Random(seed)), set(), []
    for name in model.state:
        db.create_collection(name).create_index("n")
        db[name].create_index("tags")
        if not store.durable:
            assert not contents(db[name])  # the first scan needs the lock to sort the ids
    with ExitStack() as stack:
        streams = {name: stack.enter_context(db[name].watch()) for name in model.state}
        for number in range(5):
            if number == 2 and store.mode == "persistent":
                db._backend.engine.evict_all()
            this = Round(db, model)
            this.run()
            phases |= this.phases
            for name, stream in streams.items():
                events += drain(name, stream)
                assert_has(db, name, model.state[name])
    assert phases >= set(PHASES)
    assert_feed_has(events, model.history)
    if store.durable:
        db = store.reopen()
        for name, expected in model.state.items():
            assert_has(db, name, expected)


def test_readers_see_both_kinds_of_batch_at_one_moment(db):
    """The threads suspend each other whenever one has waited."""
    large, small = db.create_collection("large"), db.create_collection("small")
    large.create_index("n")
    ids = {"large": [f"d{n}" for n in range(3000)], "small": [f"d{n}" for n in range(20)]}
    rounds, ended = 15, []

    def write(collection, n):
        collection.put_many((id, {"n": n}) for id in ids[collection.name])

    def read(collection):
        first, *_, last = ids[collection.name]
        assert collection[first]["n"] <= collection[last]["n"]
        assert len({each["n"] for each in collection.get_many([first, last])}) == 1

    def work(thread):
        try:
            for n in range(1, rounds + 1 if thread == 0 else 10**9):
                if ended:
                    return
                if thread < 2:
                    write((large, small)[thread], n)
                else:
                    read(large)
                    read(small)
        finally:
            ended.append(thread)

    write(large, 0)
    write(small, 0)
    run_threads(work, 4)
    assert large.count({"n": rounds}) == len(ids["large"])
