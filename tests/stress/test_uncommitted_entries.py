"""No read sees the index entries of a batch that is not committed."""

import threading
from contextlib import ExitStack

import pytest

import velocity
from support.threads import run_threads

COUNT = 3000
UP = {"state": "up"}
UP_OR_IDLE = {"state": {"$in": ["idle", "up"]}}


def fill(db):
    workers = db.create_collection("workers")
    workers.create_index(["state", "seen"])
    workers.put_many((f"w{n:04}", {**UP, "seen": n, "zone": "a"}) for n in range(COUNT))
    return workers


def race(write, read, rounds=30):
    """Call write(0), write(1), … and read() concurrently, until each has run `rounds` times."""
    calls = [0, 0]
    ended = threading.Event()

    def work(number):
        try:
            while min(calls) < rounds and not ended.is_set():
                read() if number else write(calls[0])
                calls[number] += 1
        finally:
            ended.set()

    run_threads(work, 2)


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def client_of(db, stack, directory):
    address = f"unix:{directory}/socket"
    stack.enter_context(velocity.serve(db, address))
    return stack.enter_context(velocity.connect(address))


SLOW = [pytest.param(each, marks=pytest.mark.slow) for each in ("cold", "synced", "read-only")]


@pytest.fixture(params=["memory", "served", *SLOW])
def handles(request, tmp_path, stack):
    """The collection for the writer, and for the reader."""
    settings = {
        "memory": {"storage_mode": "memory-only"},
        "cold": {"storage_mode": "persistent", "cache_size": 0.05},
        "synced": {"sync_writes": True},
    }.get(request.param, {})
    directory = None if request.param == "memory" else tmp_path / "data"
    db = stack.enter_context(velocity.open(directory, **settings))
    workers = fill(db)
    if request.param == "served":
        db = client_of(db, stack, tmp_path)
    elif request.param == "read-only":
        db = stack.enter_context(velocity.open(directory, read_only=True))
    return workers, db["workers"]


def test_counts_of_entries_see_whole_batches(handles):
    writer, workers = handles

    def read():
        assert workers.count(UP_OR_IDLE) == COUNT
        assert workers.count(UP) in (0, COUNT)
        assert workers.aggregate([{"$match": UP_OR_IDLE}, {"$count": "n"}]) == [{"n": COUNT}]

    race(lambda turn: writer.update_where({}, {"state": ("idle", "up")[turn % 2]}), read)


@pytest.mark.slow
def test_the_size_of_an_index_is_constant_during_updates(handles):
    writer, workers = handles

    def read():
        assert [index.entries for index in workers.indexes] == [COUNT]

    race(lambda _: writer.update_where(UP, {"$inc": {"seen": 1}}), read)


@pytest.mark.slow
def test_a_count_that_reads_documents_includes_each_once(handles):
    writer, workers = handles
    writer.put_many((f"x{n}", {"state": "down"}) for n in range(10 * COUNT))
    filter = {**UP, "zone": {"$regex": "a"}}
    assert writer.explain(filter)["plan"] == "index"

    def read():
        assert workers.count(filter) == COUNT

    race(lambda _: writer.update_where(UP, {"$inc": {"seen": COUNT}}), read)


def ids(documents):
    return [each.id for each in documents]


IN_ORDER = [f"w{n:04}" for n in range(COUNT)]
READS = {
    "count": (lambda c: c.count(UP), COUNT),
    "total": (lambda c: c.find(UP, limit=1).total, COUNT),
    "find": (lambda c: ids(c.find(UP, sort="seen")), IN_ORDER),
    "first": (lambda c: c.find_one(UP, sort="seen").id, "w0000"),
    "merged": (lambda c: ids(c.find(UP_OR_IDLE, sort="seen", limit=300)), IN_ORDER[:300]),
    "ties": (lambda c: ids(c.find(UP, sort=["seen", "zone"], limit=300)), IN_ORDER[:300]),
    "offset": (lambda c: ids(c.find(UP, sort="seen", offset=500, limit=1)), ["w0500"]),
    "id offset": (lambda c: ids(c.find({}, sort="_id", offset=500, limit=1)), ["w0500"]),
    "cursor": (lambda c: ids(c.cursor(UP, sort="seen")), IN_ORDER),
    "one key": (lambda c: ids(c.find({**UP, "seen": -5})), []),
    "distinct": (lambda c: c.distinct("state"), ["up"]),
}


@pytest.mark.parametrize("served", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize("name", READS)
def test_a_batch_that_fails_is_never_seen(stack, tmp_path, name, served):
    """The memory limit is reached after the batch's entries and ids have been inserted."""
    db = stack.enter_context(velocity.open(max_memory=4 << 20))
    writer = fill(db)
    workers = client_of(db, stack, tmp_path)["workers"] if served else writer
    batch = [(f"w{n:04}", {**UP, "seen": -n}) for n in range(COUNT)]
    batch += [(f"a{n}", {"state": "new", "data": bytes(2000)}) for n in range(COUNT)]
    query, expected = READS[name]

    def write(_):
        with pytest.raises(velocity.MemoryLimitError):
            writer.put_many(batch)

    def read():
        assert query(workers) == expected

    race(write, read, rounds=10)
