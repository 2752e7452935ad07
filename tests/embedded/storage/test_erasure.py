"""After compact(), no file has the id or the values of a document that was removed."""

import errno
import random
import sys
from subprocess import PIPE

import pytest

import velocity
from support.compaction import ID, INDEXED, PLAIN, traces
from support.faults import fault
from support.idle import shifted_clock
from support.processes.programs import Program
from support.waiting import eventually
from velocity._core import engine

REMOVALS = {
    "delete": lambda db, clock: db["users"].delete(ID),
    "clear": lambda db, clock: db["users"].clear(),
    "drop": lambda db, clock: db.drop_collection("users"),
    "expiry": lambda db, clock: clock.advance(7200),
}


def load(directory, mode):
    rng = random.Random(1)
    with velocity.open(directory, storage_mode=mode) as db:
        users = db.create_collection("users")
        users.create_index("mail")
        for n in range(3):
            users.put_many((f"u{n}-{i}", {"mail": rng.randbytes(8).hex()}) for i in range(1000))
            users.put(ID, {"mail": INDEXED, "note": PLAIN, "n": n}, ttl=3600)
        assert next(users.scan()).id == ID
    assert {(ID, ".run"), (INDEXED, ".run"), (PLAIN, ".seg")} <= traces(directory)


@pytest.mark.parametrize("storage", ["memory-first", "persistent"])
@pytest.mark.parametrize("remove", REMOVALS.values(), ids=REMOVALS)
def test_compact_erases_a_removed_document(tmp_path, small_segments, storage, remove):
    load(tmp_path, storage)
    with velocity.open(tmp_path, storage_mode=storage) as db, shifted_clock(db) as clock:
        remove(db, clock)
        db.compact()
        assert not traces(tmp_path)
    assert not traces(tmp_path) and velocity.verify(tmp_path).ok


def test_compact_erases_it_from_index_files_that_cannot_be_updated(tmp_path, request):
    load(tmp_path, "persistent")
    request.addfinalizer(lambda: engine.write_buffer_size_set(0))
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        users = db["users"]
        mail = users["u1-1"]["mail"]
        users.delete(ID)
        db.flush()
        with fault("write", errno.EIO):
            engine.write_buffer_size_set(1)
            users.delete("u0-0")
            eventually(lambda: "cannot write" in db.health().checks["recovery"])
        db.compact()
        assert not traces(tmp_path)
        assert users.find_one({"mail": mail}).id == "u1-1" and len(list(users.scan())) == 2999
    assert velocity.verify(tmp_path).ok


def searched(db):
    pytest.importorskip("tantivy")
    schema = velocity.Schema().add_field("note", "string", fulltext=True)
    users = db.create_collection("users", schema)
    users.put_many({ID: {"note": PLAIN}, "ada": {"note": "kept"}})
    assert users.search(PLAIN)
    return users


@pytest.mark.parametrize("reopens", [False, True])
def test_compact_erases_it_from_a_full_text_index(tmp_path, reopens):
    db = velocity.open(tmp_path)
    searched(db).delete(ID)
    assert traces(tmp_path / "search")
    if reopens:
        db.close()
        db = velocity.open(tmp_path)
    with db:
        db.compact()
        assert not traces(tmp_path)
        db["users"].put("bob", {"note": "kept"})
        assert len(db["users"].search("kept")) == 2


def test_compact_does_not_rebuild_an_unchanged_full_text_index(tmp_path):
    with velocity.open(tmp_path) as db:
        users = searched(db)
        before = list(tmp_path.glob("search/*"))  # each build has a new name
        db.compact()
        assert users.search("kept") and list(tmp_path.glob("search/*")) == before


def test_an_unused_full_text_index_retains_no_history_beyond_its_age(tmp_path, small_segments):
    with velocity.open(tmp_path, history_age=3600) as db, shifted_clock(db) as clock:
        users = searched(db)
        for _ in range(300):
            users.put("ada", {"note": "new " * 10_000})
        clock.advance(7200)
        eventually(lambda: db.stats().disk_usage < 6_000_000)
        assert users.search("new")


def test_compact_erases_finished_jobs(tmp_path):
    with velocity.open(tmp_path) as db:
        queue = db.queue("jobs")
        queue.put_many([{"note": PLAIN}] * 300)
        assert traces(tmp_path)
        for _ in range(300):
            queue.claim().done()
        db.compact()
        assert not traces(tmp_path)


OTHER_PROCESS = """
import sys, velocity
with velocity.open(sys.argv[1], **{sys.argv[2]: True}) as db:
    for word in sys.stdin:
        db.refresh()
        print([db["users"][hit.document.id].id for hit in db["users"].search(word)], flush=True)
"""


@pytest.mark.slow
@pytest.mark.parametrize("role", ["read_only", "share"])
def test_compact_erases_what_another_process_has_read(tmp_path, role):
    with velocity.open(tmp_path, share=True) as db:
        users = searched(db)
        command = [sys.executable, "-c", OTHER_PROCESS, str(tmp_path), role]
        with Program(command, stdin=PIPE, stdout=PIPE, text=True) as other:
            print(PLAIN, file=other.stdin, flush=True)
            assert ID in other.stdout.readline()
            users.delete(ID)
            db.compact()
            assert not traces(tmp_path)
            print("kept", file=other.stdin, flush=True)
            assert other.stdout.readline() == "['ada']\n"


def test_compact_erases_a_delete_from_the_future_despite_a_writer(tmp_path, small_segments):
    load(tmp_path, "persistent")
    with velocity.open(tmp_path) as db:
        users, ids = db["users"], (f"u0-{n}" for n in range(1000))
        with shifted_clock(db) as clock:
            clock.advance(600)
            users.delete(ID)
        users.put(next(ids), {})
        engine.file_watch(lambda *_: users.put(next(ids), {}), "compaction")
        try:
            db.compact()
        finally:
            engine.file_watch(None)
    assert not traces(tmp_path)
