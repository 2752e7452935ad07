"""Index builds that read the log, while writers change the documents that are pending."""

import random
import signal
import threading

import pytest

import velocity
from support.models.index_model import AFTER, expected
from support.waiting import eventually, join
from velocity import QueryTimeoutError
from velocity._core import engine
from velocity._core.limits import Limits, check, is_cancelled

SETTINGS = {"storage_mode": "persistent", "cache_size": 0.1}
COUNT = 6000
ALL_BITS = 2**64 - 1


def document(rng):
    key = rng.randrange(4)
    tags = [key, rng.randrange(4)] if rng.random() < 0.1 else key
    return {"tags": tags, "on": rng.random() < 0.7, "pad": "x" * 150}


def filled(path, rng):
    documents = {f"j{n}": document(rng) for n in range(COUNT)}
    with velocity.open(path, **SETTINGS) as db:
        db.create_collection("jobs").put_many(documents.items())
    return documents


@pytest.fixture(autouse=True)
def _restore():
    yield
    engine.file_watch(None)
    engine.hash_mask_set(ALL_BITS)


def at_each_read(call):
    """Run a function to completion in another thread whenever the build reads the log."""
    busy = threading.Lock()

    def watch(point, path, to, done, error):
        if done and path.endswith(".seg") and busy.acquire(blocking=False):
            thread = threading.Thread(target=call)
            thread.start()
            join(thread)
            busy.release()

    engine.file_watch(watch, "read")


def write(db, documents, rng):
    jobs = db["jobs"]
    for _ in range(40):
        id, new = f"j{rng.randrange(COUNT + 500)}", document(rng)
        kind = rng.randrange(6) if id in documents else 0
        if kind == 0:
            jobs[id] = documents[id] = new
        elif kind == 1:
            del jobs[id], documents[id]
        elif kind in (2, 3):
            change = {"pad": "y"} if kind == 2 else {"on": new["on"]}
            jobs.update(id, change)
            documents[id] = documents[id] | change
        elif kind == 4:
            jobs.put_many([(id, document(rng)), (id, new)])
            documents[id] = new
        else:
            with db.transaction() as tx:
                tx.get("jobs", id)  # a precondition precedes the write
                tx.put("jobs", id, new)
            documents[id] = new


@pytest.mark.parametrize("where", [None, {"on": True}])
@pytest.mark.parametrize("mask", [ALL_BITS, 0xFFF << 52], ids=["distinct", "colliding"])
@pytest.mark.parametrize("seed", [1], indirect=True)
def test_writes_to_pending_documents(tmp_path, seed, mask, where):
    rng, writes = random.Random(seed), []
    engine.hash_mask_set(mask)
    documents = filled(tmp_path, rng)

    def check_entries(jobs):
        index = engine.find_index(jobs, "tags_1")
        included = {id: d for id, d in documents.items() if d["on"] or not where}
        found = {
            (key, each.id)
            for key in (index.key([n]) for n in range(4))
            for each in index.documents(key, key + AFTER)
        }
        # An entry leads to all documents with its hash.
        assert found >= set(expected(included, ["tags"]))
        assert mask != ALL_BITS or sorted(found) == expected(included, ["tags"])

    with velocity.open(tmp_path, **SETTINGS) as db:
        at_each_read(lambda: writes.append(write(db, documents, rng)))
        db["jobs"].create_index("tags", where=where)
        engine.file_watch(None)
        assert len(writes) > 5
        check_entries(db["jobs"])
    with velocity.open(tmp_path, **SETTINGS) as db:
        check_entries(db["jobs"])
        db["jobs"].delete_many([*documents])
        assert db["jobs"].indexes[0].entries == 0 and not db["jobs"].indexes[0].multikey
        assert "rebuilt" not in db.health().checks["recovery"]


@pytest.mark.parametrize("receiver", ["main", "builder"])
def test_ctrl_c_stops_the_build(tmp_path, receiver):
    """A signal for the builder does not wake the main thread, nor does one just before it waits."""
    filled(tmp_path, random.Random(1))
    reads = []

    def interrupt(point, path, to, done, error):
        if done and path.endswith(".seg"):
            if not reads:
                main = threading.main_thread().ident
                thread = main if receiver == "main" else threading.get_ident()
                signal.pthread_kill(thread, signal.SIGINT)
                eventually(is_cancelled)
            reads.append(path)

    with velocity.open(tmp_path, **SETTINGS) as db:
        jobs = db["jobs"]
        engine.file_watch(interrupt, "read")
        with pytest.raises(KeyboardInterrupt):
            jobs.create_index("tags")
        engine.file_watch(None)
        assert jobs.indexes == [] and db.stats().extra["indexes_building"] == 0
        jobs.create_index("tags")
        assert jobs.indexes[0].entries > COUNT


def test_a_deadline_stops_the_build(tmp_path):
    filled(tmp_path, random.Random(1))

    def has_expired():
        try:
            check()
        except QueryTimeoutError:
            return True
        return False

    def wait(point, path, to, done, error):
        if done and path.endswith(".seg"):
            eventually(has_expired)

    with velocity.open(tmp_path, **SETTINGS) as db:
        jobs = db["jobs"]
        engine.file_watch(wait, "read")
        with pytest.raises(QueryTimeoutError), Limits(0.1):
            jobs.create_index("tags")
        assert jobs.indexes == []
