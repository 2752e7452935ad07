"""A scan yields the current state of each document, regardless of readahead."""

import threading

import pytest

from support.backends import cases
from support.threads import run_threads
from support.waiting import eventually, run_async
from velocity import DatabaseClosedError, NotFoundError

COUNT = 600


def filled(db, **more):
    jobs = db.create_collection("jobs")
    jobs.put_many(((f"j{n:04}", {"n": n, "state": "new"}) for n in range(COUNT)), **more)
    return jobs


# Each iterator yields (id, state); the state is None when only ids are iterated.
WAYS = {
    "scan": lambda db: ((doc.id, doc["state"]) for doc in db["jobs"].scan()),
    "scan with a limit": lambda db: (
        (doc.id, doc["state"]) for doc in db["jobs"].scan(limit=COUNT)
    ),
    "values": lambda db: ((doc.id, doc["state"]) for doc in db["jobs"].values()),
    "items": lambda db: ((id, doc["state"]) for id, doc in db["jobs"].items()),
    "ids": lambda db: ((id, None) for id in db["jobs"]),
    "transaction": lambda db: ((doc.id, doc["state"]) for doc in db.transaction().scan("jobs")),
}


@pytest.mark.parametrize(
    "way", cases(WAYS, atomic=["transaction"], queries_in_transactions=["transaction"])
)
def test_scan_sees_changes_ahead_of_it(way, store):
    db = store.open()
    jobs = filled(db)
    seen, state = [], "new"
    for turn, (id, found) in enumerate(WAYS[way](db)):
        assert id in jobs
        assert found in (None, jobs[id]["state"])
        seen.append(id)
        if turn % 50 == 3:
            number = int(id[1:5])
            jobs.delete(f"j{number + 2:04}")
            jobs.update(f"j{number + 4:04}", {"state": state})
            jobs.put(f"j{number + 4:04}x", {"state": "more"})
            state = f"turn {turn}"
    assert seen == list(jobs)


def test_reverse_scan_sees_changes_ahead_of_it(db):
    jobs = filled(db)
    seen = []
    for doc in jobs.scan(reverse=True):
        assert doc["state"] == jobs[doc.id]["state"]
        seen.append(doc.id)
        if len(seen) % 50 == 3:
            number = int(doc.id[1:5])
            jobs.delete(f"j{number - 2:04}")
            jobs.put(f"j{number - 2:04}x", {"state": "more"})
            jobs.update(f"j{number - 4:04}", {"state": "other"})
    assert seen == list(jobs)[::-1]


@pytest.mark.needs("live_scans")
@pytest.mark.parametrize(
    "way", cases(WAYS, atomic=["transaction"], queries_in_transactions=["transaction"])
)
def test_scan_skips_documents_that_expire_ahead_of_it(way, db):
    jobs = filled(db)
    jobs.put_many(((f"j{n:04}", {"state": "short"}) for n in range(5, COUNT)), ttl=0.2)
    given = WAYS[way](db)
    assert next(given)[0] == "j0000"
    eventually(lambda: jobs.get("j0599") is None)
    assert [id for id, _ in given] == ["j0001", "j0002", "j0003", "j0004"]


def test_loop_can_write_each_document_of_its_own_scan(db):
    jobs = filled(db)
    for doc in jobs.scan():
        jobs.update(doc.id, {"n": doc["n"] + 1})
    assert [doc["n"] for doc in jobs.scan()] == list(range(1, COUNT + 1))
    for id in jobs:
        jobs.delete(id)
    assert len(jobs) == 0


@pytest.mark.needs("synchronous_api")
def test_scan_raises_after_drop_or_close(scratch):
    db = scratch.open()
    jobs = filled(db)
    scans = jobs.scan(), iter(jobs)
    assert next(scans[0]).id == next(scans[1]) == "j0000"
    db.drop_collection("jobs")
    for scan in scans:
        with pytest.raises(NotFoundError, match="was dropped"):
            next(scan)
    other = filled(db).scan()
    next(other)
    db.close()
    with pytest.raises(DatabaseClosedError):
        next(other)


@pytest.mark.needs("synchronous_api")
def test_threads_share_a_scan(db):
    jobs = filled(db)
    scan = jobs.scan()
    found = run_threads(lambda thread: [doc.id for doc in scan], 4)
    assert sorted(id for ids in found for id in ids) == list(jobs)


@pytest.mark.needs("direct_writes", "same_process")  # other scans read pages ahead
def test_scan_never_returns_stale_documents_during_concurrent_writes(db):
    jobs = filled(db)
    finished = [0]  # rounds in which the writer has written every document
    done = threading.Event()

    def work(thread):
        if thread:
            while not done.is_set():
                jobs.put_many((f"j{n:04}", {"turn": finished[0] + 1}) for n in range(COUNT))
                finished[0] += 1
            return
        try:
            for _ in range(20):
                scan = jobs.scan()
                while True:
                    least = finished[0]
                    doc = next(scan, None)
                    if doc is None:
                        break
                    assert doc.get("turn", 0) >= least
        finally:
            done.set()

    run_threads(work, 2)


@pytest.mark.needs("space", "large_writes")
def test_scan_returns_all_large_documents(db):
    files = db.create_collection("files")
    files.put_many((f"f{n:03}", {"data": bytes(200_000)}) for n in range(100))
    assert [doc.id for doc in files.scan()] == list(files)


@pytest.mark.parametrize(
    "kind",
    cases(
        ["scan", "ids", "transaction"],
        queries_in_transactions=["transaction"],
        atomic=["transaction"],
    ),
)
def test_async_scan_sees_changes_ahead_of_it(kind, store):
    async def main():
        async with store.open_async() as db:
            jobs = await db.create_collection("jobs")
            await jobs.put_many([(f"j{n:04}", {"n": n}) for n in range(COUNT)])
            seen = []
            scans = {
                "scan": jobs.scan,
                "ids": lambda: jobs,
                "transaction": lambda: db.transaction().scan("jobs"),
            }
            async for found in scans[kind]():
                id = found if kind == "ids" else found.id
                if kind != "ids":
                    assert found["n"] == (await jobs.get(id))["n"]
                seen.append(id)
                if len(seen) % 40 == 3:
                    await jobs.delete(f"j{int(id[1:5]) + 2:04}")
                    await jobs.update(f"j{int(id[1:5]) + 3:04}", {"n": -1})
            assert seen == await jobs.keys()

    run_async(main())
