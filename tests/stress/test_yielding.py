"""A large batch does not stop small writes to other collections."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial

import pytest

import velocity
from support.backends import OWNERS
from support.blocks import outside
from support.clocks import engines_ahead
from support.core_calls import READS, WRITES, fill
from support.queues import BRIEF, HOUR, outlives_lease
from support.serving import Caller, Raw, send_wait
from support.suspension import PHASES, on_suspension, suspended, without_waiting
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity import BatchOperation
from velocity._core import engine
from velocity.py.api.queue.store import READY
from velocity.py.wire.values import decoded

COUNT = 2000
DOCUMENTS = [(f"d{n}", {"n": n, "text": "x" * 100}) for n in range(COUNT)]


def create_bulk(db):
    bulk = db.create_collection("bulk")
    bulk.create_index("n")
    return bulk


def transact_with_query(db):
    def add_one(tx):
        visits = tx.find_one("users", {"n": 20})["visits"]
        outside(db["users"].update, "u21", {"visits": 1})  # so that the commit runs the query again
        return tx.update("users", "u20", {"visits": visits + 1})

    return db.run_transaction(add_one)


def wait_for_delayed_job(db):
    queue = db.queue("later")
    queue.put("delayed", delay=BRIEF)
    return queue.claim(wait=DEADLINE, renew=False).body == "delayed"


def lock_and_extend(db):
    with db.lock("other") as lock:
        return lock.extend(HOUR)


MORE_CALLS = {
    "swap": lambda db: db["users"].compare_and_swap("u10", {"visits": 0}, {"visits": 1}).success,
    "upsert": lambda db: db["users"].update("made", {"$set": {"n": -5}}, upsert=True) == 1,
    "new name": lambda db: db["users"].update("u11", {"never seen": 1}) == 2,
    "ttl": lambda db: db["users"].put("u12", {"n": 12}, ttl=HOUR) == 2,
    "put_many": lambda db: db["users"].put_many((f"u{n}", {"n": n}) for n in range(100, 300)),
    "update_where": lambda db: db["users"].update_where({"n": {"$in": [13, 14]}}, {"visits": 2}),
    "update_where unindexed": lambda db: db["users"].update_where({"visits": 2}, {"visits": 3}),
    "delete_where": lambda db: db["users"].delete_where({"n": 15}) == 1,
    "batch": lambda db: db.batch([BatchOperation("delete", "users", filter={"n": 16})]) == [1],
    "transaction with a query": transact_with_query,
    "renewal": lambda db: outlives_lease(db.queue("later")).done(),
    "delayed job": wait_for_delayed_job,
    "empty wait": lambda db: db.queue("later").claim(wait=BRIEF) is None,
    "lock": lock_and_extend,
    "flush": lambda db: db.flush() is None,
}


def assert_small_calls_work(db):
    for name, call in [*READS.items(), *WRITES.items(), *MORE_CALLS.items()]:
        assert without_waiting(partial(call, db)), name


def open_filled(store, **settings):
    db = store.open(**settings)
    fill(db)
    db.queue("later")
    return db


@pytest.mark.parametrize("phase", PHASES)
def test_small_calls_run_in_each_phase(store, phase):
    db = open_filled(store)
    bulk = create_bulk(db)
    with suspended(lambda: bulk.put_many(DOCUMENTS), phase) as written:
        assert_small_calls_work(db)
        assert ("d1" in bulk) == (phase == "publish")
    assert written.result(0) == COUNT == bulk.count({"n": {"$gte": 0}})


@pytest.mark.unsampled
@pytest.mark.parametrize("sync_writes", [False, True])
@pytest.mark.parametrize("phase", ["plan", "publish"])
@pytest.mark.parametrize(
    "backend",
    ["embedded", "asyncio", "asyncio-tcp", "served", "tcp", "shared", "local"],
    indirect=True,
)
def test_and_through_each_way_in(backend, persistent, phase, sync_writes):
    db = open_filled(persistent, sync_writes=sync_writes)
    bulk = create_bulk(db)
    with suspended(lambda: bulk.put_many(DOCUMENTS), phase) as written:
        assert_small_calls_work(db)
    assert written.result(0) == COUNT == len(bulk)


LARGE_CALLS = {
    "update_where": lambda db: db["bulk"].update_where({}, {"$inc": {"n": 1}}),
    "delete_where": lambda db: db["bulk"].delete_where({"n": {"$gte": 0}}),
    "delete_many": lambda db: db["bulk"].delete_many(id for id, _ in DOCUMENTS),
    "clear": lambda db: db["bulk"].clear(),
    "transaction": lambda db: db.run_transaction(
        lambda tx: [tx.put("bulk", id, fields) for id, fields in DOCUMENTS]
    ),
    "$out": lambda db: db["bulk"].aggregate([{"$out": "copy"}]),
    "jobs": lambda db: db.queue("many").put_many(range(COUNT)),
}


@pytest.mark.parametrize("large", LARGE_CALLS)
@pytest.mark.parametrize("backend", ["embedded", "tcp"], indirect=True)
def test_and_during_each_kind_of_large_call(backend, persistent, large):
    db = open_filled(persistent)
    create_bulk(db).put_many(DOCUMENTS)
    with suspended(lambda: LARGE_CALLS[large](db), "publish") as called:
        assert_small_calls_work(db)
    called.result(0)


def test_and_if_the_documents_are_only_on_disk(persistent):
    db = open_filled(persistent)
    bulk = create_bulk(db)
    db._backend.engine.evict_all()
    with suspended(lambda: bulk.put_many(DOCUMENTS), "index"):
        assert_small_calls_work(db)


def test_a_batch_yields_to_a_writer_that_waits(db):
    """Here the waiting writer causes the suspension, and not a test's interval."""
    bulk, beats = create_bulk(db), db.create_collection("beats")
    documents = [(f"d{n}", {"n": n}) for n in range(50_000)]

    def beats_within_publication():
        version, count = bulk.change_count, 0
        with ThreadPoolExecutor(1) as thread:
            written = thread.submit(bulk.put_many, documents)
            while not written.done():
                has_begun = bulk.change_count > version
                beats.put("beat", {})
                count += has_begun and bulk.change_count < version + len(documents)
        return count

    eventually(beats_within_publication)


@pytest.mark.parametrize("phase", ["plan", "publish"])
def test_writes_that_share_a_collection_follow_the_batch(db, phase):
    bulk, read, other = create_bulk(db), db.create_collection("read"), db.create_collection("other")
    read.put("a", {"n": 0})

    def large():
        with db.transaction() as tx:
            n = tx.get("read", "a")["n"]
            for id, _ in DOCUMENTS:
                tx.put("bulk", id, {"n": n})

    both = [BatchOperation("put", "other", "a", {}), BatchOperation("delete", "bulk", "d2")]
    calls = (
        lambda: bulk.update("d1", {"$inc": {"n": 1}}),
        lambda: read.put("a", {"n": 1}),
        lambda: db.batch(both),
        lambda: other.put_many(DOCUMENTS),
    )
    with ThreadPoolExecutor(len(calls)) as threads:
        with suspended(large, phase) as committed:
            waiting = [threads.submit(call) for call in calls]
            for _ in range(200):
                without_waiting(lambda: other.put("beat", {}))
            assert not any(each.done() for each in waiting)
        committed.result(0)
        assert [each.result(DEADLINE) for each in waiting][:2] == [2, 2]
    assert (bulk["d1"]["n"], "d2" in bulk, len(other)) == (1, False, COUNT + 2)


def test_a_write_lock_still_excludes_an_interleaving_writer(db):
    bulk, locked = create_bulk(db), db.create_collection("locked")

    def write_under_lock(thread):
        with db._backend.lock_collections([locked]):
            waiting = thread.submit(locked.put, "a", {"by": "other"})
            for _ in range(200):
                locked.put("a", {"by": "holder"})
        return waiting.result(DEADLINE)

    with ThreadPoolExecutor(1) as thread, suspended(lambda: bulk.put_many(DOCUMENTS), "publish"):
        assert without_waiting(lambda: write_under_lock(thread)) == 201


@pytest.mark.parametrize("backend", ["tcp"], indirect=True)
def test_clients_that_wait_for_the_batch_delay_no_others(backend, persistent):
    db = persistent.open()
    owner, bulk, free = OWNERS[db], create_bulk(db), db.create_collection("free")
    with ExitStack() as stack:
        server = stack.enter_context(velocity.serve(owner, "127.0.0.1:0"))
        remote = stack.enter_context(velocity.connect(*server.addresses, timeout=DEADLINE))
        waiting, others = (
            [stack.enter_context(Caller(*server.addresses, owner[each.name])) for _ in range(8)]
            for each in (bulk, free)
        )
        for key, caller in enumerate(waiting):
            caller.put(str(key), {"n": 0})
        with suspended(lambda: remote["bulk"].put_many(DOCUMENTS), "index"):
            sent = server._core.counts()[1] + 80
            for key, caller in enumerate(waiting):
                for n in range(10, 20):
                    call = caller.names.put(str(key), {"n": n})
                    caller.send(n, call.kind, call.payload)
            eventually(lambda: server._core.counts()[1] >= sent)
            for caller in others:
                without_waiting(partial(caller.put, "beat", {}))
        for caller in waiting:
            assert [caller.channel.receive().request for _ in range(10)] == list(range(10, 20))
    assert [(each["n"], each.version) for each in bulk.get_many(["0", "7"])] == [(19, 11)] * 2


def test_interleaving_writes_are_synced_in_the_background(durable):
    db = durable.open()
    bulk, beats, synced = create_bulk(db), db.create_collection("beats"), threading.Event()
    with suspended(lambda: bulk.put_many(DOCUMENTS), "index"):
        engine.file_watch(lambda *_: synced.set(), "commit")
        for _ in range(3):
            synced.clear()
            without_waiting(lambda: beats.put("beat", {}))
            wait_until_set(synced)


def test_a_busy_collection_neither_outgrows_the_cache_nor_keeps_out_others(persistent):
    db = persistent.open()
    bulk, busy, beats = create_bulk(db), db.create_collection("busy"), db.create_collection("b")

    def load():
        for n in range(400):
            busy.put(str(n), {"bytes": bytes(50_000)})

    with ThreadPoolExecutor(1) as thread:
        with suspended(lambda: bulk.put_many(DOCUMENTS), "publish"):
            loaded = thread.submit(load)
            eventually(lambda: "30" in busy)
            without_waiting(lambda: [beats.put(str(n), {"n": n}) for n in range(2000)])
            assert "50" not in busy
        loaded.result(DEADLINE)
    assert len(busy) == 400


def test_a_small_write_leaves_the_flush_of_a_large_batch_to_others(persistent):
    """The checkpointer is held in its first flush, so the next large batch must do the second."""
    db = persistent.open()
    bulk, beats = create_bulk(db), db.create_collection("beats")
    caller, flushers, resume = threading.get_ident(), [], threading.Event()

    def load(prefix):
        bulk.put_many((f"{prefix}{n}", {"n": f"{n:0500}"}) for n in range(15_000))

    def watch(point, path, _to, done, _error):
        if point == "open" and ".run" in path and not done:
            flushers.append(threading.get_ident())
            if flushers[-1] != caller:
                wait_until_set(resume)
            elif len(beats) == 1:
                without_waiting(lambda: beats.put("during the flush", {}))

    engine.file_watch(watch)
    try:
        load("a")
        eventually(lambda: flushers)
        load("b")
        beats.put("after the batch", {})
        assert caller not in flushers
        load("c")
        assert caller in flushers and len(beats) == 2
    finally:
        resume.set()
        engine.file_watch(None)


def test_a_pending_catalog_change_does_not_delay_syncs(small_segments, durable):
    db = durable.open(sync_writes=True)
    bulk, beats, queue = create_bulk(db), db.create_collection("beats"), db.queue("jobs")
    with ThreadPoolExecutor(1) as thread:
        with suspended(lambda: bulk.put_many(DOCUMENTS), "plan"):
            configured = thread.submit(queue.configure, max_attempts=3)
            for _ in range(100):  # most begin a segment, whose first sync stores the manifest
                without_waiting(lambda: beats.put("beat", {"bytes": bytes(20_000)}))
        configured.result(DEADLINE)


def test_calls_that_wait_for_a_batch_precede_the_next(scratch):
    """A thread may be too slow to begin waiting, so a series of successes decides."""
    db = scratch.open()
    first, second, beats = (db.create_collection(name) for name in ("first", "second", "beats"))

    def stats_precede(threads):
        second.clear()
        with suspended(lambda: first.put_many(DOCUMENTS), "plan"):
            loaded = threads.submit(second.put_many, DOCUMENTS)
            stats = threads.submit(db._backend.engine.stats)
            for _ in range(50):
                without_waiting(lambda: beats.put("beat", {}))
        loaded.result(DEADLINE)
        return stats.result(DEADLINE)["documents"] == COUNT + 1

    with ThreadPoolExecutor(2) as threads:
        eventually(lambda: all(stats_precede(threads) for _ in range(25)))


def test_expiry_and_change_streams_of_other_collections_continue(db):
    bulk, beats = create_bulk(db), db.create_collection("beats")
    with beats.watch() as stream, suspended(lambda: bulk.put_many(DOCUMENTS), "publish"):
        without_waiting(lambda: beats.put("gone", {}, ttl=HOUR))
        with engines_ahead(2 * HOUR):
            assert without_waiting(lambda: len(beats)) == 0
        assert without_waiting(lambda: [next(stream).kind for _ in "ab"]) == ["insert", "expire"]


@pytest.mark.parametrize("backend", ["tcp"], indirect=True)
def test_validations_and_waits_for_jobs_do_not_occupy_the_servers_threads(backend, persistent):
    db = persistent.open()
    owner, bulk = OWNERS[db], db.create_collection("bulk", {"fields": {"n": "int"}})
    busy, other = db.queue("busy"), db.queue("other")

    def large():
        with owner.transaction() as tx:
            for id, fields in DOCUMENTS:
                tx.put("bulk", id, fields)
            tx.enqueue(owner.queue("busy"), "job")

    def put_without_commit():
        with pytest.raises(velocity.SchemaError), db.transaction() as tx:
            tx.put("bulk", "valid", {"n": 1})
            tx.put("bulk", "invalid", {"n": "one"})

    with ExitStack() as stack:
        server = stack.enter_context(velocity.serve(owner, "127.0.0.1:0"))
        raw = stack.enter_context(Raw(*server.addresses))
        raw.greet()
        with suspended(large, "plan"):
            without_waiting(put_without_commit)
            send_wait(raw, 2, owner.queue("busy"))
            assert decoded(raw.channel.receive().payload)["value"] == READY
            assert without_waiting(lambda: other.claim(wait=BRIEF)) is None
    assert busy.claim(renew=False).body == "job" and len(bulk) == COUNT


def test_a_batch_yields_in_its_optional_phases(persistent):
    db, phases = persistent.open(), set()
    bulk, queue = db.create_collection("bulk"), db.queue("jobs")
    assert list(bulk) == [] and queue.claim() is None
    with on_suspension(phases.add, 3):
        bulk.put_many((f"d{n}", {"bytes": bytes(1000)}) for n in range(COUNT))
        queue.put_many(range(200))
    assert phases >= {"ids", "evict", "resolve", "notes"}
