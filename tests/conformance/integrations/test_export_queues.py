"""Queues and locks work after an export without schemas and an import."""

import json
import subprocess
import sys
import warnings
from datetime import UTC, date, datetime
from decimal import Decimal
from uuid import uuid4

import pytest

import velocity
from support.waiting import DEADLINE
from velocity.py.tools.cli import main

pytestmark = pytest.mark.needs("atomic")

LIBRARIES = {
    "jsonl": "json", "csv": "csv", "tsv": "csv", "sqlite": "sqlite3", "msgpack": "msgpack",
    "parquet": "pyarrow", "arrow": "pyarrow", "xlsx": "openpyxl", "bson": "bson",
    "yaml": "ruamel.yaml",
}  # fmt: skip
TIME = datetime(2026, 1, 2, 3, 4, 5, 6, UTC)
BODIES = ["007", "", None, 1, {"to": "ada", "at": TIME}, {"raw": b"\0"}, [1, 2.0], "x" * 20_000]
HOUR = 3600
LOCKS = "velocity_locks"
FAR = 4 * 10**18  # the time of a clock that is 70 years ahead


@pytest.fixture
def source():
    with velocity.open() as db:
        yield db


def fill(queue):
    """Put jobs of every state, and return the receipts of the held ones."""
    queue.configure(keep=HOUR, lease=HOUR)
    for id, body in ("done", 1), ("dead", 2), ("held", 3), ("large", "x" * 20_000):
        queue.put(body, id=id, topic="1")
    done, dead, *held = queue.claim_many(4, renew=False)
    done.done({"sent": True})
    dead.fail("404")
    queue.put("next", id="held", topic="1", replace=True)
    queue.put("later", id="delayed", delay=HOUR)
    queue.put("paused", id="paused", topic="p")
    queue.pause("p")
    queue.schedule("hourly", {"n": 1}, every=HOUR, overlap=False)
    queue.schedule("yearly", None, cron="0 0 1 1 *")
    queue.put("first", id="first", topic="keyed", key="7")
    queue.put("second", id="second", topic="keyed", key="7")
    return [job.receipt for job in held]


def check(queue, original, receipts):
    assert queue.counts() == original.counts()
    assert queue.settings() == original.settings()
    assert queue.schedules() == original.schedules()
    assert queue.paused_topics() == ["p"] and queue.claim("p") is None
    assert queue.get("dead").error == "404" and queue.revive("dead")
    first = queue.claim("keyed")
    assert first.body == "first" and queue.claim("keyed") is None
    assert first.done() and queue.claim("keyed").body == "second"
    assert [queue.job(receipt).done() for receipt in receipts] == [True, True]
    assert {job.id for job in queue.claim_many(9, "1")} == {"dead", "held"}


def transfer(collection, target, path):
    collection.export_file(path)
    has_records = path.suffix in (".jsonl", ".msgpack")
    return target.import_file(path, **({} if has_records else {"id_field": "_id"}))


@pytest.fixture(params=LIBRARIES)
def path(request, tmp_path):
    pytest.importorskip(LIBRARIES[request.param])
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "column .* is exported as strings")
        yield tmp_path / f"jobs.{request.param}"


@pytest.mark.needs("queue_rules")
@pytest.mark.parametrize("exists", [False, True], ids=["new", "existing"])
def test_a_queue_keeps_its_jobs_and_rules(source, db, path, exists):
    receipts = fill(source.queue("q"))
    if exists:
        db.queue("q").claim()
    transfer(source["q"], db.create_collection("q", if_not_exists=True), path)
    assert db.list_queues() == ["q"]
    assert db.queue("q").get("done").result == {"sent": True}
    assert abs(db["q"]["done"].expires - source["q"]["done"].expires).total_seconds() < 60
    check(db.queue("q"), source.queue("q"), receipts)


def test_bodies_are_exact_in_every_format(source, db, path):
    source.queue("q").put_many(BODIES)
    transfer(source.queue("q").jobs, db.queue("q").jobs, path)
    assert repr([job.body for job in db.queue("q").claim_many(99)]) == repr(BODIES)


@pytest.mark.needs("native_types")
def test_native_bodies_are_exact_in_every_format(source, db, path):
    bodies = [Decimal("19.90"), {"day": date(2026, 1, 2)}]
    source.queue("q").put_many(bodies)
    transfer(source["q"], db.create_collection("q"), path)
    assert repr([job.body for job in db.queue("q").claim_many(99)]) == repr(bodies)


@pytest.mark.needs("queue_rules")
@pytest.mark.filterwarnings("ignore::velocity.UsageWarning")
def test_a_file_with_only_the_fields_of_the_jobs(source, db, path):
    """Release 0.3.0 exported a queue like any other collection."""
    receipts = fill(source.queue("q"))
    source.create_collection("plain").put_many(
        (each.id, each.fields) for each in source["q"].scan()
    )
    transfer(source["plain"], db.create_collection("q"), path)
    check(db.queue("q"), source.queue("q"), receipts)


@pytest.mark.needs("queue_rules")
@pytest.mark.parametrize("create", [True, False])
@pytest.mark.parametrize("is_table", [False, True], ids=["records", "table"])
def test_opening_a_queue_adopts_the_jobs_of_an_earlier_import(source, db, create, is_table):
    receipts = fill(source.queue("q"))
    documents = {each.id: each.to_dict() for each in source["q"].scan()}
    columns = dict.fromkeys(name for fields in documents.values() for name in fields)
    for fields in documents.values() if is_table else ():
        cells = {name: cell(value) for name, value in fields.items()}
        fields.update(columns | cells)
    db.create_collection("q").put_many(documents)
    check(db.queue("q", create=create), source.queue("q"), receipts)
    assert db.list_queues() == ["q"]


def cell(value):
    is_text = isinstance(value, dict) or (isinstance(value, int) and value > 2**53)
    return json.dumps(value) if is_text else value


@pytest.mark.parametrize("other", [{"state": "ready"}, {"name": "ada"}])
def test_a_collection_with_another_document_is_not_a_queue(source, db, tmp_path, other):
    source.queue("q").put_many(range(50))
    source["q"].put("~last", other)
    transfer(source["q"], db.create_collection("q"), tmp_path / "q.jsonl")
    assert db["q"].indexes == []
    with pytest.raises(velocity.ConfigError):
        db.queue("q")


def test_rows_that_resemble_jobs_are_imported_unchanged(db, tmp_path):
    row = {"state": "done", "topic": 1, "priority": 1, "attempts": 1, "due": 1_800_000_000_000}
    row |= {"error": None, "_record": "{}"}
    (path := tmp_path / "tasks.json").write_text(json.dumps(row))
    tasks = db.create_collection("tasks")
    tasks.import_file(path, auto_id=True)
    assert [each.fields for each in tasks.scan()] == [row] and tasks.indexes == []


def fence_from_the_future(db, name):
    with db.lock(name):
        pass
    db[LOCKS].update(name, {"$set": {"claimed": FAR}})
    with db.lock(name) as lock:
        return lock.fence


def test_locks_keep_their_holders_and_fences(source, db, path):
    fence = fence_from_the_future(source, "released")
    assert source.lock("held", lease=HOUR).acquire(0, renew=False)
    transfer(source[LOCKS], db.create_collection(LOCKS), path)
    assert db.lock("held").locked() and not db.lock("held").acquire(0)
    with db.lock("released") as lock:
        assert lock.fence > fence


@pytest.mark.parametrize("ahead", ["source", "target"])
def test_an_import_neither_frees_a_lock_nor_lowers_its_fence(source, db, tmp_path, ahead):
    fence = fence_from_the_future(source if ahead == "source" else db, "a")
    with source.lock("a"):
        pass
    holder = db.lock("a")
    assert holder.acquire(0)
    assert transfer(source[LOCKS], db[LOCKS], tmp_path / "locks.jsonl").skipped == 1
    assert not db.lock("a").acquire(0) and holder.release()
    with db.lock("a") as lock:
        assert lock.fence > max(fence, holder.fence)


def new_token(n):
    return uuid4().hex


@pytest.mark.slow
@pytest.mark.parametrize("is_piped", [False, True], ids=["file", "pipe"])
def test_a_database_through_the_command_line(tmp_path, is_piped):
    old, new, path = (str(tmp_path / name) for name in ("old", "new", "all.jsonl"))
    with velocity.open(old) as db, db.lock("nightly"):
        receipts = fill(db.queue("q"))
        db.queue("native").put(Decimal("1.50"))
        token = db.memoize(ttl=HOUR, collection="results")(new_token)(1)
    assert main(["export", "-d", old, "-o", path]) == 0
    command = [sys.executable, "-m", "velocity", "import", "-d", new]
    with open(path, "rb") as file:
        source = {"input": file.read()} if is_piped else {"stdin": file}
        subprocess.run(command, check=True, timeout=DEADLINE, **source)
    with velocity.open(old) as original, velocity.open(new) as db:
        assert db.list_queues() == ["native", "q"]
        check(db.queue("q", consistency="strong"), original.queue("q"), receipts)
        assert db.queue("native", consistency="strong").claim().body == Decimal("1.50")
        assert db.lock("nightly").acquire(0)
        assert db.memoize(ttl=HOUR, collection="results")(new_token)(1) == token


def test_a_resumed_import_keeps_native_types(tmp_path):
    old, new, path = (str(tmp_path / name) for name in ("old", "new", "all.jsonl"))
    with velocity.open(old) as db:
        db.create_collection("a").put("1", {"n": Decimal(1)})
    assert main(["export", "-d", old, "-o", path]) == 0
    assert main(["import", "-d", new, path, "--skip", "1"]) == 0
    with velocity.open(new) as db:
        assert db["a"]["1"]["n"] == Decimal(1)


def test_a_read_only_handle_inspects_the_jobs_of_an_earlier_import(source, tmp_path):
    source.queue("q").put("hello", id="a")
    with velocity.open(tmp_path / "new") as db:
        db.create_collection("q").put("a", source["q"]["a"].fields)
    with velocity.open(tmp_path / "new", read_only=True) as db:
        assert db.queue("q", create=False).counts()["ready"] == 1
    assert main(["queue", "show", "-d", str(tmp_path / "new"), "q"]) == 0


@pytest.mark.slow
def test_a_job_that_fills_most_of_a_row(source, tmp_path):
    source.queue("q").put(body := {"text": "x" * 9_000_000})
    with velocity.open() as db:
        transfer(source["q"], db.create_collection("q"), tmp_path / "q.csv")
        assert db.queue("q").claim().body == body


@pytest.mark.parametrize("body", ['"' * 20_000, " " * 70_000, {"n": "1" * 70_000}], ids=range(3))
def test_a_job_that_exceeds_an_excel_cell(source, db, tmp_path, body):
    pytest.importorskip("openpyxl")
    source.queue("q").put_many([body, "short"])
    transfer(source["q"], db.create_collection("q"), tmp_path / "q.xlsx")
    assert [job.body for job in db.queue("q").claim_many(9)] == [body, "short"]


@pytest.mark.parametrize("bodies", [["01/02/2024", "03/04/2024"], ["1,234", "2,345"]], ids=str)
def test_bodies_that_look_ambiguous_in_csv(source, db, tmp_path, bodies):
    source.queue("q").put_many(bodies)
    transfer(source["q"], db.create_collection("q"), tmp_path / "q.csv")
    assert [job.body for job in db.queue("q").claim_many(9)] == bodies


def test_an_empty_queue_keeps_its_level(tmp_path):
    old, new, path = (str(tmp_path / name) for name in ("old", "new", "all.jsonl"))
    with velocity.open(old) as db:
        db.queue("q")
        db.create_collection("other").put("a", {})
    assert main(["export", "-d", old, "-o", path]) == 0
    assert main(["import", "-d", new, path]) == 0
    with velocity.open(new) as db:
        assert db.queue("q").jobs.consistency is velocity.Consistency.STRONG


@pytest.mark.needs("single_node")  # a cluster has no queue of the archive's level
@pytest.mark.parametrize("schemas", [False, True])
def test_an_archive_of_jobs_keeps_its_fields(source, db, tmp_path, schemas):
    source.queue("q").put("hello", id="a")
    fields = {**source["q"]["a"].fields, "reviewer": None}
    (archive := source.create_collection("archive")).put("a", fields)
    archive.export_file(path := tmp_path / "archive.jsonl", schemas=schemas)
    db.create_collection("archive", consistency=archive.consistency).import_file(path)
    assert db["archive"]["a"].fields == fields
    assert db.list_queues() == ([] if schemas else ["archive"])
