"""Which writes commit without the lock, and that both paths produce the same records."""

import random
import time
from contextlib import ExitStack

import pytest

import velocity
from support.clocks import engines_ahead
from support.container.imitated import using
from support.crash.files import image, segments, used_size
from support.lock_free import MODES, lock_free_commits, lock_free_share, warm_up
from support.store import Store, contents
from support.waiting import DEADLINE, eventually
from velocity._core import engine

each_mode = pytest.mark.parametrize("mode", MODES)
on_disk = pytest.mark.parametrize("mode", ["memory-first"])

MOST = 0.5  # a background thread can have the lock for some of the writes
SCHEMA = {"fields": {"state": "int", "owner": "string", "score": "float"}}
PROCESS = {"state": 0, "owner": "a", "score": 1.5}
WRITES = {
    "swap": lambda c, n: c.compare_and_swap("p", {"state": n}, {"state": n + 1}),
    "swap by version": lambda c, n: c.compare_and_swap(
        "p", value=PROCESS | {"state": n + 1}, expected_version=n + 1, replace=True
    ),
    "put": lambda c, n: c.put("p", PROCESS | {"state": n + 1}),
    "replace": lambda c, n: c.replace("p", PROCESS | {"state": n + 1}),
    "merge": lambda c, n: c.update("p", {"state": n + 1}),
    "operators": lambda c, n: c.update("p", {"$inc": {"state": 1}, "$set": {"score": 2}}),
}


def create(db, schema=None, name="processes"):
    processes = db.create_collection(name, schema)
    processes.put("p", PROCESS)
    return processes


def share_of_updates(db, processes):
    return lock_free_share(db, lambda n: processes.update("p", {"$inc": {"state": 1}}))


@pytest.mark.parametrize("schema", [None, SCHEMA], ids=["", "schema"])
@pytest.mark.parametrize("indexed", [False, True], ids=["", "indexed"])
@pytest.mark.parametrize("write", WRITES)
@each_mode
def test_overwrites_are_lock_free(db, write, indexed, schema):
    processes = create(db, schema)
    if indexed:
        processes.create_index("owner", unique=True)
    changes = processes.change_count
    assert lock_free_share(db, lambda n: WRITES[write](processes, n)) > MOST
    assert (processes["p"]["state"], processes["p"].version) == (200, 201)
    assert processes.change_count == changes + 200
    assert [each.id for each in processes.find({"owner": "a", "state": 200})] == ["p"]


@each_mode
def test_processes_are_assigned_without_the_lock_in_a_container(store, enter):
    enter(using(10))
    db = store.open()
    processes = db.create_collection("processes")
    processes.create_index("colony")
    processes.put_many((str(n), {"colony": "dev", "state": "waiting"}) for n in range(2000))

    def assign(n):
        new = {"state": "running", "executor": "x" * (n % 300)}
        assert processes.compare_and_swap(str(n), {"state": "waiting"}, new).success

    assert lock_free_share(db, assign, 2000) > MOST
    assert processes.count({"colony": "dev", "state": "running"}) == 2000


@each_mode
def test_the_writes_of_a_client_are_lock_free(db, tmp_path):
    create(db)
    address = f"unix:{tmp_path}/s"
    with velocity.serve(db, address), velocity.connect(address, timeout=DEADLINE) as client:
        assert lock_free_share(db, lambda n: WRITES["swap"](client["processes"], n)) > MOST
    assert db["processes"]["p"]["state"] == 200


@each_mode
def test_writes_to_several_collections_are_lock_free(db):
    several = [create(db, name=f"c{n}") for n in range(20)]
    assert lock_free_share(db, lambda n: several[n % 20].put("p", {"state": n}), 1000) > MOST
    assert [each["p"]["state"] for each in several] == list(range(980, 1000))


LOCKED = {
    "insert": lambda c, n: c.put(f"new{n}", PROCESS),
    "ttl": lambda c, n: c.put("p", PROCESS, ttl=3600),
    "large": lambda c, n: c.put("p", PROCESS | {"text": "x" * 5000}),
    "batch": lambda c, n: c.put_many({"p": PROCESS, "q": PROCESS}),
    "new name": lambda c, n: c.put("p", PROCESS | {f"name{n}": 1}),
    "indexed field": lambda c, n: c.update("p", {"owner": str(n)}),
    "indexed field by operator": lambda c, n: c.update("p", {"$set": {"owner": str(n)}}),
    "field of a partial index": lambda c, n: c.update("p", {"score": n}),
}


@pytest.mark.parametrize("write", LOCKED)
@each_mode
def test_other_writes_take_the_lock(db, write):
    processes = create(db)
    processes.create_index("owner", where={"score": {"$gte": 0}})
    warm_up(db, lambda: processes.put("p", PROCESS))
    assert lock_free_share(db, lambda n: LOCKED[write](processes, n)) == 0
    found = processes.find({"owner": processes["p"]["owner"], "score": {"$gte": 0}})
    assert "p" in [each.id for each in found]


@each_mode
def test_the_first_value_of_an_indexed_field_is_indexed(db):
    processes = create(db)
    processes.create_index("late")
    warm_up(db, lambda: processes.put("p", PROCESS))
    for n in range(50):
        processes.update("p", {"late": n})
        assert [each.id for each in processes.find({"late": n})] == ["p"]


@pytest.mark.parametrize(
    ("mode", "settings"),
    [
        ("memory-only", {"max_memory": 1 << 30}),
        ("memory-first", {"max_memory": 1 << 30}),
        ("memory-first", {"sync_writes": True}),
        ("persistent", {}),
    ],
)
def test_settings_that_need_the_lock(store, settings):
    db = store.open(**settings)
    assert share_of_updates(db, create(db)) == 0


@each_mode
def test_a_change_stream_gets_every_change(db, store):
    processes, others = create(db), create(db, name="others")
    warm_up(db, lambda: processes.put("p", PROCESS))
    with processes.watch() as watch:
        assert share_of_updates(db, processes) == 0
        assert [watch.next(DEADLINE).document["state"] for _ in range(200)] == [*range(1, 201)]
        assert (share_of_updates(db, others) > MOST) == store.durable
    if not store.durable:
        del watch  # which keeps the recent changes of all collections
    assert share_of_updates(db, processes) > MOST


@each_mode
def test_a_snapshot_keeps_its_state(db):
    processes = create(db)
    warm_up(db, lambda: processes.put("p", PROCESS))
    processes.put("p", PROCESS | {"state": -1})
    with db.snapshot() as snapshot:
        assert share_of_updates(db, processes) == 0
        assert snapshot["processes"]["p"]["state"] == -1
    assert share_of_updates(db, processes) > MOST


@each_mode
def test_a_new_schema_applies_at_once(db):
    processes = create(db)
    warm_up(db, lambda: processes.put("p", PROCESS))
    processes.evolve(SCHEMA)
    warm_up(db, lambda: processes.put("p", PROCESS))
    with pytest.raises(velocity.SchemaError):
        processes.put("p", PROCESS | {"state": "text"})
    assert processes["p"]["state"] == 0


@each_mode
def test_an_idle_database_returns_the_memory_of_its_writers(db):
    processes = create(db)
    before = db.stats().extra["record_memory"]
    assert lock_free_share(db, lambda n: processes.put("p", {"state": "x" * n}), 2000) > MOST
    processes.put("p", PROCESS)
    eventually(lambda: db.stats().extra["record_memory"] < before + 100)


@each_mode
def test_sizes_that_are_no_longer_written_keep_no_memory(db):
    pages, peak = db.create_collection("pages"), 0
    for size in range(100, 2000, 100):
        share = lock_free_share(db, lambda n, size=size: pages.put(str(n), {"t": "x" * size}), 4000)
        peak = max(peak, db.stats().memory_usage)
    assert share > MOST and peak < 3 * 4000 * size


@on_disk
@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4), indirect=True)
def test_growing_documents_outgrow_a_container(store, enter, seed):
    """The slab is defragmented and records are evicted between lock-free writes."""
    enter(using(100, limit=128))
    db, chance, sizes = store.open(), random.Random(seed), {}
    pages = db.create_collection("pages")

    def put(ids, size):
        for id in map(str, ids):
            sizes[id] = size + chance.choice((0, 0, 0, 90, 160))
            pages.put(id, {"text": "x" * sizes[id]})

    put(range(20_000), 0)
    for size in range(20, 600, 80):
        put(chance.sample(range(20_000), 17_000), size)
    put(range(40_000), 600)
    assert lock_free_commits(db) > 10_000
    assert {each.id: len(each["text"]) for each in pages.scan()} == sizes


@each_mode
def test_a_write_by_filter_postpones_them_briefly(db):
    processes = create(db)
    assert processes.update_where({"owner": {"$regex": "a"}}, {"$set": {"state": 0}}) == 1
    with engines_ahead(10):
        assert share_of_updates(db, processes) > MOST


@on_disk
def test_they_are_synced_once_per_flush_interval(store):
    """The writers' memory makes the flusher wake up every second, and so does a document's TTL."""
    db, syncs = store.open(flush_interval=3600), []
    processes = create(db)
    processes.put("expires", {}, ttl=1)
    warm_up(db, lambda: processes.put("p", PROCESS))
    processes.put("later", {}, ttl=3600)
    eventually(lambda: db.stats().expired)
    engine.file_watch(lambda *_: syncs.append(1), "commit")
    try:
        for _ in range(200):
            processes.put("p", PROCESS)
            time.sleep(0.001)  # a slow writer, which the flusher can keep up with
    finally:
        engine.file_watch(None)
    assert len(syncs) <= 2


@on_disk
def test_other_handles_and_files_have_every_write(store, tmp_path):
    db = store.open(flush_interval=3600)
    processes = create(db)
    warm_up(db, lambda: processes.put("p", PROCESS))
    with velocity.open(store.path, read_only=True) as reader:
        for n in range(50):
            processes.update("p", {"state": n})
            assert reader["processes"]["p"]["state"] == n
    processes.update("p", {"state": 50})
    db.flush()
    assert db.stats().durable_sequence == db.stats().sequence
    processes.update("p", {"state": 51})
    db.backup(tmp_path / "backup")
    velocity.restore(tmp_path / "backup", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert restored["processes"]["p"]["state"] == 51


@on_disk
def test_an_erased_name_is_logged_again(store, tmp_path):
    db = store.open()
    processes = create(db)
    processes.put("p", PROCESS | {"erased": 1})
    processes.put("p", PROCESS)
    db.compact()
    warm_up(db, lambda: processes.put("p", PROCESS))
    processes.update("p", {"erased": 2})
    with velocity.open(image(store.path, tmp_path / "copy")) as copy:
        assert copy["processes"]["p"]["erased"] == 2


def random_write(chance: random.Random):
    """Return the name and the arguments of a call, which may fail."""
    id, number = f"d{chance.randrange(3)}", chance.randrange(3)
    fields = chance.choice(
        [
            {"state": number},
            {"state": number, "score": chance.randrange(1 << 40)},
            {"state": number, "text": "é" * chance.randrange(1200), "tags": [number, None]},
            {"nested": {"state": number}},
        ]
    )
    if chance.random() < 0.02:
        fields = chance.choice([{"state": "text"}, {"owner": str(number)}])
    whole = {"owner": "a", **fields}
    update = chance.choice(
        [{"$inc": {"state": 1}}, {"$addToSet": {"tags": number}}, {"$unset": {"text": 1}}]
    )
    return chance.choice(
        [
            ("put", id, whole),
            ("replace", id, whole),
            ("update", id, fields),
            ("update", id, update),
            ("compare_and_swap", id, {"state": number}, fields),
        ]
    )


def outcome(collection, name, id, *arguments):
    try:
        result = getattr(collection, name)(id, *arguments)
    except velocity.VelocityError as error:
        return repr(error)
    if name == "compare_and_swap":
        assert result.revision == collection[id].revision
        result = result.success, result.version, result.current_value
    return result, repr(collection[id].fields)


@pytest.mark.parametrize("schema", [None, SCHEMA], ids=["", "schema"])
@pytest.mark.parametrize("seed", [1], indirect=True)
@each_mode
def test_both_paths_produce_the_same_records(mode, tmp_path, seed, schema):
    """A memory limit keeps every write on the locked path."""
    chance = random.Random(seed)
    stores = [Store(mode, tmp_path / name / "data") for name in ("free", "locked")]
    with ExitStack() as stack:
        for store in stores:
            stack.callback(store.finish)
        settings = {"flush_interval": 3600}
        both = [stores[0].open(**settings), stores[1].open(max_memory=1 << 30, **settings)]
        free, locked = collections = [db.create_collection("c", schema) for db in both]
        for each in collections:
            each.create_index("owner")
            each.put_many((f"d{n}", PROCESS) for n in range(3))
        created, last = free["d0"].created, free["d0"].modified
        for _ in range(1500):
            write = random_write(chance)
            assert outcome(free, *write) == outcome(locked, *write), write
            assert free["d0"].created == created and free["d0"].modified >= last
            last = free["d0"].modified
        assert lock_free_commits(both[0]) > 300 and lock_free_commits(both[1]) == 0
        counts = [(s.sequence, s.live_bytes, s.garbage_bytes) for s in (db.stats() for db in both)]
        assert counts[0] == counts[1]
        if stores[0].durable:
            assert len({sum(map(used_size, segments(each.path))) for each in stores}) == 1
            with velocity.open(image(stores[0].path, tmp_path / "killed")) as recovered:
                assert contents(recovered["c"]) == contents(locked)
                assert recovered["c"]["d0"].revision == free["d0"].revision
