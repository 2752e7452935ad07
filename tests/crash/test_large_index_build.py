"""Building an index over more documents than fit in memory. The build is paused halfway."""

import random

import pytest

from support.crash.files import flip
from support.held import Held
from velocity import UniqueError
from velocity._core import engine

pytestmark = pytest.mark.slow

CACHE = 0.25  # MB
MANY = 36_000  # documents: many steps of the build


def document(n):
    return {"n": n, "tags": [n % 3] if n % 1000 == 0 else n % 3}


@pytest.fixture
def db(persistent):
    with persistent.open(cache_size=CACHE) as db:
        db.create_collection("jobs").put_many((f"j{n}", document(n)) for n in range(MANY))
    with persistent.open(cache_size=CACHE) as db:
        yield db


def progress(db):
    extra = db.stats().extra
    return extra["indexes_building"], extra["index_progress"]


def half_built(db, fields, **options):
    return Held(
        lambda: db["jobs"].create_index(fields, **options), when=lambda: progress(db)[1] > 0.85
    )


def write(jobs):
    """Write on both sides of the build's position. Return all resulting documents."""
    documents = {f"j{n}": document(n) for n in range(MANY)}
    for n in random.Random(3).sample(range(MANY), 300):
        if n % 2:
            jobs[f"j{n}"] = documents[f"j{n}"] = {"n": -n, "tags": [7, 8]}
        else:
            del jobs[f"j{n}"], documents[f"j{n}"]
        jobs[f"new{n}"] = documents[f"new{n}"] = {"n": n + 0.5, "tags": 9}
    return documents.values()


def check_index(jobs, documents):
    entries = engine.find_index(jobs, "tags_1_n_1").scan(b"", None)
    assert [tuple(values) for values, _ in entries] == sorted(
        (tag, d["n"])
        for d in documents
        for tag in (d["tags"] if isinstance(d["tags"], list) else [d["tags"]])
    )


def test_build_reports_progress_and_bounds_its_memory(db):
    jobs = db["jobs"]
    assert progress(db) == (0, 1)
    build = half_built(db, ["tags", "n"])
    (building, share), memory = progress(db), db.stats().extra["index_memory"]
    documents = write(jobs)
    assert build.end() == "tags_1_n_1"
    assert building == 1 and 0.5 < share < 1 and progress(db) == (0, 1)
    assert memory < 1.5 * CACHE * 2**20  # trees may use the empty cache; all entries take 3 times
    check_index(jobs, documents)
    jobs.delete_where({"n": {"$lt": 0}, "tags": 7})
    jobs.delete_many(f"j{n}" for n in range(0, MANY, 1000))
    assert not jobs.indexes[0].multikey  # each document with a list was counted once


def test_unique_build_detects_duplicates_on_disk(db):
    jobs = db["jobs"]
    build = half_built(db, "n", unique=True)
    jobs.put("twin", {"n": MANY - 1})
    error = build.end()
    assert (
        isinstance(error, UniqueError) and f"'j{MANY - 1}'" in str(error) and "'twin'" in str(error)
    )
    jobs.delete("twin")
    jobs.create_index("n", unique=True)
    with pytest.raises(UniqueError):
        jobs.put("twin", {"n": 5})


def test_build_survives_corruption_of_runs(persistent, db):
    jobs = db["jobs"]
    build = half_built(db, ["tags", "n"])
    for run in persistent.path.glob("*.run"):
        for page in range(1, run.stat().st_size // 4096):
            flip(run, page * 4096 + 100, 1)
    assert next(jobs.scan(reverse=True)).id == "j9999"
    documents = write(jobs)
    recovery, building = db.health().checks["recovery"], progress(db)[0]
    assert build.end() == "tags_1_n_1"
    assert "indexes were rebuilt" in recovery and building == 1
    check_index(jobs, documents)
