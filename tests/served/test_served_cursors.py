"""A server's cursors are bounded, expire, end with their connection, and obey roles."""

import subprocess
import sys

import pytest

import velocity
from support.access import GRANTS
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity import MemoryLimitError, PermissionDeniedError, QueryError, UnavailableError
from velocity.py.api.methods import METHODS, WIRE_METHODS
from velocity.py.rpc import cursors

COUNT = 30


@pytest.fixture(autouse=True)
def open_cursors(monkeypatch):
    """The cursors that this test's servers keep."""
    monkeypatch.setattr(cursors, "_open", set())
    return cursors._open


@pytest.fixture
def serve(tmp_path):
    """A function that serves a database, always at one address."""
    address = f"unix:{tmp_path}/s"

    def start(db):
        return velocity.serve(db, address)

    start.address = address
    return start


def filled(db, name="jobs"):
    db.create_collection(name).put_many((f"j{n}", {"n": n}) for n in range(COUNT))
    return db


@pytest.fixture
def jobs(serve):
    with velocity.open() as db, serve(filled(db)):
        with velocity.connect(serve.address, timeout=DEADLINE) as client:
            yield client["jobs"]


def test_a_cursor_that_ends_returns_its_connection(jobs, open_cursors):
    idle = list(jobs._backend.pool._idle)
    for size in (7, 100):
        assert [each["n"] for each in jobs.cursor(sort="n", batch_size=size)] == list(range(COUNT))
    assert jobs._backend.pool._idle == idle
    assert not open_cursors


def test_closing_or_dropping_a_cursor_frees_it(jobs, open_cursors):
    kept = [jobs.cursor(batch_size=1), jobs.aggregate_cursor([], batch_size=1)]
    assert len(open_cursors) == 2
    kept[0].close()
    del kept[1]
    eventually(lambda: not open_cursors)


def test_the_number_of_cursors_is_limited(jobs, open_cursors, monkeypatch):
    monkeypatch.setattr(cursors, "CURSORS_MAX", 1)
    with jobs.cursor(batch_size=1):
        with pytest.raises(UnavailableError, match="has 1 open cursors"):
            jobs.cursor(batch_size=1)
        assert len(list(jobs.cursor())) == COUNT  # one batch needs no cursor on the server
    eventually(lambda: not open_cursors)
    assert len(list(jobs.cursor(batch_size=1))) == COUNT


def test_an_idle_cursor_expires(jobs, open_cursors, monkeypatch):
    monkeypatch.setattr(cursors, "IDLE_MAX", 0.0)
    cursor = jobs.cursor(batch_size=5)
    eventually(lambda: not open_cursors)
    assert len(cursor.fetchmany(5)) == 5
    with pytest.raises(UnavailableError, match="the cursor was lost"):
        next(cursor)


def test_a_batch_cannot_be_skipped_or_read_twice(jobs):
    with jobs.cursor(batch_size=5) as cursor:
        for number in (0, 2, None):
            with pytest.raises(UnavailableError, match="the cursor was lost"):
                cursor._batches._conversation.send(METHODS["read_cursor"], jobs, {"number": number})
        assert len(list(cursor)) == COUNT


def test_a_restart_of_the_server_is_an_error(tmp_path):
    address = f"unix:{tmp_path}/s"
    with velocity.open() as db, velocity.serve(filled(db), address) as first:
        with velocity.connect(address, timeout=DEADLINE) as client:
            cursor = client["jobs"].cursor(batch_size=5)
            first.close()
            with velocity.serve(db, address):
                with pytest.raises(UnavailableError, match="the cursor was lost"):
                    list(cursor)
                assert len(list(client["jobs"].cursor(batch_size=5))) == COUNT


@pytest.mark.slow
def test_a_failover_of_a_shared_directory_is_an_error(tmp_path):
    with velocity.open(tmp_path / "data", share=True) as owner:
        filled(owner)
        command = [sys.executable, "-c", GUEST, tmp_path / "data", str(DEADLINE)]
        with Program(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as guest:
            assert guest.stdout.readline() == b"ready\n"
            owner.close()
            assert b"the cursor was lost" in guest.communicate()[0]


GUEST = """
import sys, velocity
with velocity.open(sys.argv[1], share=True, timeout=float(sys.argv[2])) as db:
    cursor = db["jobs"].cursor(batch_size=5)
    print("ready", flush=True)
    sys.stdin.read()
    try:
        list(cursor)
    except velocity.UnavailableError as error:
        print(error)
"""


def test_roles_cover_every_collection_of_a_pipeline(serve):
    with velocity.open(access=GRANTS) as db, serve(filled(filled(db), "secrets")):
        with velocity.connect(serve.address, token="read-only jobs", timeout=DEADLINE) as client:
            jobs = client["jobs"]
            assert len(list(jobs.aggregate_cursor([{"$unionWith": "jobs"}], batch_size=7))) == 60
            with pytest.raises(PermissionDeniedError):
                jobs.aggregate_cursor([{"$unionWith": "secrets"}])
            with pytest.raises(PermissionDeniedError):
                jobs.aggregate_cursor([{"$out": "jobs"}])


def test_a_cursor_reads_a_result_that_exceeds_the_memory_budget(serve):
    with velocity.open(query_memory=1 << 20) as db, serve(db):
        db.create_collection("c").put_many(
            (f"d{n}", {"n": n, "x": "x" * 2000}) for n in range(1500)
        )
        with velocity.connect(serve.address, timeout=DEADLINE) as client:
            with pytest.raises(MemoryLimitError):
                client["c"].find(sort="n")
            assert [each["n"] for each in client["c"].cursor(sort="n")] == list(range(1500))


def test_a_server_without_cursors_is_reported(jobs, monkeypatch):
    monkeypatch.delitem(WIRE_METHODS, "_open_cursor")
    with pytest.raises(QueryError, match="Upgrade the server"):
        jobs.cursor()
    assert len(jobs.find()) == COUNT
