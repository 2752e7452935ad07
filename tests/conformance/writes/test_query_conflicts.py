"""A transaction's query conflicts with exactly those writes that change its result."""

import itertools
import time
from contextlib import suppress
from dataclasses import dataclass

import pytest

from support.clocks import engines_ahead
from support.models.serializability import NotSerializable, World
from support.threads import repeating, run_threads
from velocity import ConflictError, NotFoundError
from velocity._core.engine import clock_shift
from velocity.py.api.transactions import lookup, overlay, revalidation

pytestmark = pytest.mark.needs("atomic", "queries_in_transactions")
in_this_process = pytest.mark.needs("internals")


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.put_many((f"j{n}", {"n": n, "open": True}) for n in range(8))
    db.create_collection("log")
    return jobs


def commits(db, read, write):
    tx = db.transaction()
    read(tx)
    tx.put("log", "entry", {})
    write()
    with suppress(ConflictError):
        tx.commit()
    return db["log"].delete("entry")


# --- against a model ---


@pytest.mark.parametrize("seed", range(2), indirect=True)
def test_random_transactions_commit_exactly_if_they_are_serializable(db, seed):
    outcomes = World(db, seed).run(700)
    assert outcomes["conflict"] > 5 and outcomes["beside writes"] > 5


@in_this_process
@pytest.mark.parametrize("short_count", [0, 1000])
@pytest.mark.parametrize("seed", range(2), indirect=True)
def test_the_same_with_writes_during_the_validation(db, seed, short_count, monkeypatch):
    world, changed_since = World(db, seed), revalidation.changed_since

    def interrupted(*args):
        if len(world.states) < 4 and world.rng.random() < 0.6:
            world.plain_write()
        result = changed_since(*args)
        if len(world.states) < 4 and world.rng.random() < 0.4:
            world.plain_write()
        return result

    monkeypatch.setattr(revalidation, "changed_since", interrupted)
    monkeypatch.setattr(revalidation, "SHORT_COUNT", short_count)
    outcomes = world.run(2000)
    assert outcomes["conflict"] > 5 and outcomes["beside writes"] > 5


@in_this_process
@pytest.mark.parametrize("seed", range(2), indirect=True)
def test_the_same_with_the_indexes_of_a_large_transaction(db, seed, monkeypatch):
    world, changed_since = World(db, seed), revalidation.changed_since

    def interrupted(*args):
        for _ in range(world.rng.choice([0, 1, 5]) if len(world.states) < 12 else 0):
            world.plain_write()
        result = changed_since(*args)
        if len(world.states) < 12 and world.rng.random() < 0.5:
            world.plain_write()
        return result

    monkeypatch.setattr(revalidation, "changed_since", interrupted)
    monkeypatch.setattr(revalidation, "SHORT_COUNT", 0)
    monkeypatch.setattr(revalidation, "FEW_SEARCHES", 0)
    monkeypatch.setattr(lookup, "FEW", 0)
    monkeypatch.setattr(overlay, "MANY_HIDDEN", 1)
    outcomes = world.run(2000)
    assert outcomes["conflict"] > 5 and outcomes["beside writes"] > 5


@in_this_process
@pytest.mark.parametrize("search", ["_Count", "_Find", "_Scan"])
def test_the_model_notices_if_validation_is_off(db, search, monkeypatch):
    monkeypatch.setattr(getattr(revalidation, search), "holds", lambda *_: True)
    with pytest.raises(NotSerializable):
        World(db, 0).run(5000)


# --- examples ---

OPEN = {"open": True}
READS = {
    "page": lambda tx: tx.find("jobs", OPEN, sort="n", limit=2, offset=2),
    "total": lambda tx: tx.find("jobs", OPEN, sort="n", limit=2).total,
    "last page": lambda tx: tx.find("jobs", OPEN, sort="n", limit=2, offset=6),
    "first": lambda tx: tx.find_one("jobs", OPEN, sort="n"),
    "count": lambda tx: tx.count("jobs", OPEN),
    "scan": lambda tx: list(itertools.islice(tx.scan("jobs"), 3)),
}
WRITES = {  # and the reads that each one changes
    "no match": (lambda jobs: jobs.put("x", {"n": 0}), ""),
    "skipped": (lambda jobs: jobs.update("j1", {"seen": 1}), "total,scan"),
    "on the page": (lambda jobs: jobs.update("j3", {"seen": 1}), "page"),
    "after the page": (lambda jobs: jobs.update("j4", {"seen": 1}), ""),
    "new last": (lambda jobs: jobs.put("x", {"n": 9, **OPEN}), "total,last page,count"),
    "new first": (lambda jobs: jobs.put("a", {"n": -1, **OPEN}), ",".join(READS)),
    "comes and goes": (lambda jobs: jobs.put("a", OPEN) and jobs.delete("a"), ""),
    "goes and comes": (
        lambda jobs: jobs.delete("j0") and jobs.put("j0", {"n": 0, **OPEN}),
        "total,first,scan",
    ),
}


@pytest.mark.parametrize("name", WRITES)
def test_a_write_conflicts_with_the_reads_that_it_changes(db, jobs, name):
    write, expected = WRITES[name]
    before, conflicts = [(each.id, each.to_dict()) for each in jobs.values()], []
    for read in READS:
        if not commits(db, READS[read], lambda: write(jobs)):
            conflicts.append(read)
        jobs.delete_many(["a", "x"])
        jobs.put_many(before)
    assert ",".join(conflicts) == expected


def test_a_filter_may_be_modified_after_the_query(db, jobs):
    def read(tx):
        filter = {"n": {"$in": [20]}}
        assert not tx.count("jobs", filter) and not tx.find("jobs", filter).documents
        filter["n"]["$in"][0] = 21

    assert not commits(db, read, lambda: jobs.put("x", {"n": 20}))


def test_pages_that_a_write_has_shifted_conflict(db, jobs):
    """Without a sort, each page is correct by itself whichever documents it has."""
    for n in range(20):
        tx = db.transaction()
        first = [each.id for each in tx.find("jobs", limit=4)]
        jobs.put(f"new{n}", {})
        rest = [each.id for at in (4, 8) for each in tx.find("jobs", limit=4, offset=at)]
        with suppress(ConflictError):
            tx.commit()
            assert len({*first, *rest}) == 9
        jobs.delete(f"new{n}")


def test_a_typed_query_ignores_writes_beyond_its_page(db, jobs):
    @dataclass
    class Job:
        n: int
        open: bool

    def read(tx):
        assert (
            len(db.collection("jobs", type=Job).in_transaction(tx).find(OPEN, sort="n", limit=2))
            == 2
        )

    assert commits(db, read, lambda: jobs.delete("j7"))
    assert not commits(db, read, lambda: jobs.delete("j1"))


def test_a_job_is_completed_beside_unrelated_writes_only(db, jobs):
    queue = db.queue("work", consistency=jobs.consistency)  # on a node, the default is replicated
    queue.put("first")
    job = queue.claim()

    def read(tx):
        tx.enqueue(queue, tx.count("jobs", OPEN))
        tx.done(job)

    assert not commits(db, read, lambda: jobs.delete("j0"))
    assert commits(db, read, lambda: jobs.put("x", {}) and job.extend())
    assert queue.claim().body == 7 and queue.claim() is None


def test_a_renamed_collection_fails_the_commit(db, jobs):
    tx = db.transaction()
    tx.put("log", "entry", {"n": tx.count("jobs")})
    jobs.update("j0", {"seen": 1})
    db.rename_collection("jobs", "other")
    with pytest.raises(NotFoundError):
        tx.commit()
    assert not len(db["log"])


@in_this_process
@pytest.mark.parametrize("read", ["first", "scan", "count", "page", "last page"])
def test_the_expiry_of_a_result_is_a_conflict_before_its_removal(db, jobs, read):
    jobs.put("j0", {"n": 0, **OPEN}, ttl=3600)
    tx = db.transaction()
    READS[read](tx)
    with engines_ahead(3601), pytest.raises(ConflictError):
        tx.commit()


@pytest.mark.needs("storage_primitives")
@pytest.mark.parametrize("read", ["first", "scan", "count", "page", "last page"])
@pytest.mark.parametrize("expires", [True, False], ids=["match", "other"])
def test_the_same_on_a_storage_backend(db, jobs, read, expires, monkeypatch):
    jobs.put("j0" if expires else "x", {"n": 0, "open": expires}, ttl=3600)
    later = time.time_ns() + 3601 * 10**9
    assert expires != commits(
        db, READS[read], lambda: monkeypatch.setattr(time, "time_ns", lambda: later)
    )


@in_this_process
@pytest.mark.parametrize("read", ["first", "count"])
def test_the_continuous_expiry_of_other_documents_is_no_conflict(db, jobs, read, monkeypatch):
    hours, changed_since = itertools.count(2), revalidation.changed_since
    for n in range(1, 30):
        jobs.put(f"x{n}", {}, ttl=3600 * n)

    def after_an_expiry(*args):
        clock_shift(3600 * next(hours) + 1)
        len(jobs)  # removes the expired document
        result = changed_since(*args)
        clock_shift(3600 * next(hours) + 1)
        return result

    monkeypatch.setattr(revalidation, "changed_since", after_an_expiry)
    monkeypatch.setattr(revalidation, "SHORT_COUNT", 1000)
    tx = db.transaction()
    READS[read](tx)
    tx.put("log", "entry", {})
    with engines_ahead(3601):
        tx.commit()
    assert "entry" in db["log"]


# --- concurrent writers ---


@pytest.mark.slow
def test_threads_never_exceed_a_limit_that_they_count(db, jobs):
    """Write skew, while the index entries of the counted documents keep moving."""
    jobs.create_index(["open", "n"])

    def work(worker):
        def take(tx):
            count = tx.count("jobs", OPEN) if worker % 2 else len(tx.find("jobs", OPEN, sort="n"))
            assert count <= 10
            return count < 10 and tx.put("jobs", f"w{worker}", {"n": worker, **OPEN})

        for _ in range(30):
            if db.run_transaction(take, timeout=None):
                db.run_transaction(take_stock, timeout=None)
                jobs.delete(f"w{worker}")

    def take_stock(tx):
        assert tx.count("jobs", OPEN) <= 10

    moves = iter(range(300))
    with repeating(lambda n: next(moves, 0) and jobs.update(f"j{n % 8}", {"n": n * 7919 % 100})):
        run_threads(work, 4)


@in_this_process
@pytest.mark.parametrize("read", READS)
def test_no_long_search_runs_under_the_lock(db, jobs, read, monkeypatch):
    """A write to a match precedes each attempt without the lock."""
    events, backend = [], db._backend
    apply, lock = backend.apply, backend.lock_collections

    def overtaken(ops):
        if "lock" not in events:
            jobs.update("j5", {"seen": len(events)})
        return apply(ops)

    def noted(event, function):
        return lambda *args: events.append(event) or function(*args)

    monkeypatch.setattr(revalidation, "SHORT_COUNT", 0)
    for search in revalidation._KINDS.values():
        monkeypatch.setattr(search, "run", noted("run", search.run))
    monkeypatch.setattr(backend, "lock_collections", noted("lock", lock))
    monkeypatch.setattr(backend, "apply", overtaken)
    assert commits(db, READS[read], lambda: None)
    assert "run" in events and events[-1] == "lock"


@pytest.mark.slow
@in_this_process
def test_a_transaction_commits_after_a_million_unrelated_writes(db, jobs):
    def write():
        for _ in range(100):
            jobs.put_many((f"x{n}", {"n": n}) for n in range(10_000))

    def read(tx):
        for name in READS:
            READS[name](tx)

    with repeating(lambda n: jobs.put("y", {"n": n})):
        assert commits(db, read, write)
