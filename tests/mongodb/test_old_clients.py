"""A real build of release 0.2.0 as a client. `make upgrade` runs it."""

import os
import subprocess
import sys
from pathlib import Path

import pymongo
import pytest

import velocity
from support.interleaving import after, after_snapshot
from support.mongodb import TIMEOUT
from support.mongodb_dumps import checking_validators, invalid_ids, migrate
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity.py.mongodb.schema_changes.job import MongoJob

OLD = os.environ.get("VELOCITY_0_2_PYTHON")
pytestmark = pytest.mark.skipif(not OLD, reason="run it with `make upgrade`")

# The old client keeps its handle while a new one migrates the collection.
PROGRAM = f"""
import subprocess, sys, velocity
assert not hasattr(velocity.Collection, "migrate_types")
sys.path.append({str(Path(pymongo.__file__).parents[1])!r})
db = velocity.connect(sys.argv[1], timeout={TIMEOUT})
orders = db.create_collection("orders")
orders.put("a", dict(net="1.50"))
subprocess.run(sys.argv[2:], check=True, timeout={DEADLINE})
for call in (lambda: orders.put("b", dict(net="2")), lambda: db["orders"], db["legacy"].count):
    try:
        print(call())
    except velocity.VelocityError as error:
        print(type(error).__name__, error)
"""


@pytest.mark.parametrize("types", [{"net": "decimal"}, {}])
def test_an_old_client_rejects_only_native_collections(db, url, types):
    db.create_collection("legacy").put("a", {})
    code = (
        f"import velocity; db = velocity.connect({url!r}, timeout={TIMEOUT});"
        f"db['orders'].migrate_types({types})"
    )
    command = [OLD, "-I", "-c", PROGRAM, url, sys.executable, "-c", code]
    output = subprocess.check_output(command, text=True, timeout=DEADLINE)
    write, lookup, count = output.splitlines()
    assert write == lookup and count == "1"
    assert "'orders': unknown format version 2, written by a newer version" in lookup
    assert [str(each["net"]) for each in db["orders"].scan()] == ["1.50"]


def run_old(url, code):
    start = (
        f"import os, sys, velocity; sys.path.append({str(Path(pymongo.__file__).parents[1])!r});"
        f"users = velocity.connect({url!r}, timeout={TIMEOUT})['users'];"
    )
    subprocess.run([OLD, "-I", "-c", start + code], check=True, timeout=DEADLINE)


def test_an_old_client_writes_and_changes_the_definition_during_a_job(db, url):
    users = db.create_collection("users")
    users.put("a", {"n": 1})
    with after(MongoJob, "_build", lambda: run_old(url, "users.put('b', dict(n=1))")):
        with pytest.raises(velocity.UniqueError):
            users.create_index("n", unique=True)
    code = "users.create_index('m'); users.put('b', dict(n=2))"
    users.delete("b")
    with after(MongoJob, "_build", lambda: run_old(url, code)):
        users.create_index("n", unique=True)
    assert [each.name for each in users.indexes] == ["m_1", "n_1"]
    with pytest.raises(velocity.UniqueError):
        users.put("c", {"n": 2})


def test_a_build_that_an_old_client_has_left_is_reported_and_discarded(db, url):
    db.create_collection("users").put("a", {"n": 1})
    die = "users.backend.prepare_definition = lambda *_: os._exit(0);"
    run_old(url, die + "users.create_index('n', unique=True)")
    assert "'users' was abandoned" in db.health().checks["definitions"]
    db.compact()
    assert db.health().checks["definitions"] == "ok"


WORKER = f"""
import sys, velocity
sys.path.append({str(Path(pymongo.__file__).parents[1])!r})
with velocity.connect(sys.argv[1], timeout={TIMEOUT}) as db:
    try:
        queue = db.queue("jobs")
        queue.put_many(["a", "b"])
        print(queue.claim().retry(0.01))
    except velocity.CorruptionError as error:
        print(error, db.list_collections(), bool(db.queue("other").put(1)))
"""


def test_an_old_client_shares_a_queue_until_it_has_rules(db, url):
    def old():
        return subprocess.check_output([OLD, "-I", "-c", WORKER, url], text=True, timeout=DEADLINE)

    for _ in range(2):
        assert old() == "True\n"
        queue = db.queue("jobs", create=False)
        jobs = [queue.claim(wait=DEADLINE) for _ in range(2)]
        assert [(job.body, job.attempts) for job in jobs if job.done()] == [("b", 1), ("a", 2)]
    queue.pause()
    assert old().endswith("newer version of VelocityDB ['jobs'] True\n")


def test_an_upsert_finds_what_an_old_client_inserts_during_its_commit(db, url):
    items, arguments = db.create_collection("items"), ({"sku": 1}, {"$inc": {"n": 1}})
    code = (
        f"import sys, velocity; sys.path.append({str(Path(pymongo.__file__).parents[1])!r});"
        f"db = velocity.connect({url!r}, timeout={TIMEOUT});"
        f"db['items'].update_where(*{arguments}, upsert=True)"
    )
    with after_snapshot(lambda: subprocess.check_call([OLD, "-I", "-c", code], timeout=DEADLINE)):
        items.update_where(*arguments, upsert=True)
    assert [each["n"] for each in items.scan()] == [2]


def test_the_documents_that_an_old_client_invalidates_are_reported_and_sealed(db, url):
    db.create_collection("users").put("a", {"n": 1})
    run_old(url, "users.create_index('n')")
    assert "'users'" in db.health().checks["validators"]
    migrate(url)
    assert (invalid_ids(url), db.health().checks["validators"]) == ([], "ok")


WRITER = f"""
import itertools, sys, velocity
sys.path.append({str(Path(pymongo.__file__).parents[1])!r})
users = velocity.connect(sys.argv[1], timeout={TIMEOUT})["users"]
try:
    for n in itertools.count():
        users.put(str(n % 100), dict(n=n))
except velocity.NotFoundError:
    pass
"""


def test_the_documents_of_a_running_old_client_stay_valid_until_it_is_fenced(db, url):
    users = db.create_collection("users")
    with Program([OLD, "-I", "-c", WRITER, url]) as writer:
        try:
            eventually(lambda: "99" in users)
            with checking_validators(url):
                db.rename_collection("users", "people")
            assert writer.wait(DEADLINE) == 0
        finally:
            writer.kill()
