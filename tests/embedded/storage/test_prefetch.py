"""Writes in batches prefetch the table entries of their documents, in the order of the keydir."""

import random
import threading

import pytest

import velocity
from support.threads import run_threads
from velocity._core import engine

COUNT = 40_000
SETTINGS = {"storage_mode": "persistent", "cache_size": 0.25}  # too small for a packed keydir
ODD = {"odd": True}
WRITES = {
    "delete": lambda jobs: jobs.delete_where(ODD, batch_size=100),
    "limit": lambda jobs: jobs.delete_where(ODD, batch_size=100, limit=COUNT // 2),
    "update": lambda jobs: jobs.update_where(ODD, {"odd": False}, batch_size=100),
}


@pytest.fixture
def db(tmp_path, hash_mask):
    with velocity.open(tmp_path, **SETTINGS) as db:
        db.create_collection("jobs").put_many((f"j{n}", {"odd": n % 2 == 1}) for n in range(COUNT))
    with velocity.open(tmp_path, **SETTINGS) as db:
        yield db


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_documents_share_the_pages_of_the_keydir(db, write):
    caller, reads = threading.get_ident(), []

    def watch(point, path, to, done, error):
        if done and path.endswith(".run") and threading.get_ident() == caller:
            reads.append(path)

    engine.file_watch(watch, "read")
    try:
        assert write(db["jobs"]) == COUNT // 2
    finally:
        engine.file_watch(None)
    assert 0 < len(reads) < COUNT // 4
    assert db["jobs"].count(ODD) == 0


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0], indirect=True)
@pytest.mark.parametrize(
    "hash_mask", [2**64 - 1, 0xFFFF << 48 | 1], ids=["hashes", "collisions"], indirect=True
)
def test_prefetch_restores_no_document_that_is_written_meanwhile(db, tmp_path, seed):
    jobs, done = db["jobs"], threading.Event()
    expected = {f"j{n}": {"odd": False} for n in range(0, COUNT, 2)}

    def work(thread):
        if thread == 0:
            try:
                WRITES["delete"](jobs)
            finally:
                done.set()
        chance = random.Random(seed)
        while thread == 1 and not done.is_set():
            id = f"j{chance.randrange(COUNT)}"
            if chance.random() < 0.5:
                expected[id] = {"odd": False, "noise": chance.random()}
                jobs.put(id, expected[id])
            else:
                expected.pop(id, None)
                jobs.delete_many([id])
        while thread == 2 and not done.is_set():
            db.compact()

    run_threads(work, 3)
    assert {each.id: each.fields for each in jobs.scan()} == expected
    assert len(jobs) == len(expected)
    db.close()
    assert velocity.verify(tmp_path).ok
