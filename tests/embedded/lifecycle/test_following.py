"""A read-only process sees every write of the owner, in each storage mode."""

import os
import shutil
import signal
import subprocess
import sys

import pytest

import velocity
from support.backends import DURABLE
from support.crash.files import image, state
from support.processes.children import run_in_fork
from support.processes.owner import Owner
from support.store import contents
from support.waiting import DEADLINE, eventually
from velocity import ReadOnlyError
from velocity._core import engine

FILL = """
users = db.create_collection("users")
users.put_many((f"u{n:04}", {"n": n, "text": "x" * (n % 50) * 20}) for n in range(2000))
users.create_index("n")
"""


@pytest.fixture
def owner(request, tmp_path):
    mode = getattr(request, "param", "memory-first")
    with Owner(tmp_path / "data", storage_mode=mode, flush_interval=3600) as owner:
        owner.do(FILL)
        yield owner


@pytest.fixture
def reader(owner, tmp_path):
    with velocity.open(tmp_path / "data", read_only=True, cache_size=1) as reader:
        yield reader


in_each_mode = pytest.mark.parametrize("owner", DURABLE, indirect=True)


@in_each_mode
def test_every_write_is_seen(owner, reader):
    users = reader["users"]
    assert len(users) == 2000
    owner.do('users.put("new", {"n": 5}); users.delete("u0001"); users.update("u0002", {"m": 7})')
    reader.refresh()
    assert users["new"]["n"] == 5
    assert "u0001" not in users
    assert users["u0002"].version == 2 and users["u0002"]["m"] == 7
    assert [document.id for document in users.find({"n": 5}, sort="_id").documents] == [
        "new",
        "u0005",
    ]
    assert len(contents(users)) == 2000
    assert reader.stats().lag < 60
    assert reader.health().checks["replica_lag"] == "ok"


def test_writes_become_visible_without_refresh(owner, reader):
    users = reader["users"]
    for n in range(20):
        owner.do(f'users.put("mark", {{"n": {n}}})')
        eventually(lambda n=n: "mark" in users and users["mark"]["n"] == n)


def test_owner_property_tracks_the_owning_process(owner, reader, tmp_path):
    assert reader.owner == owner.pid
    owner.kill()
    assert reader.owner is None
    with velocity.open(tmp_path / "data") as db:
        assert db.owner == reader.owner == os.getpid()
    assert velocity.open().owner is None


@pytest.mark.parametrize("copy_while_open", [False, True])
@pytest.mark.parametrize("later_writes", [0, 30])
def test_an_older_copy_in_the_directory_is_reported(copy_while_open, later_writes, tmp_path):
    data, copy = tmp_path / "data", tmp_path / "copy"
    db = velocity.open(data)
    db.create_collection("users").put("kept", {})
    db.flush() if copy_while_open else db.close()
    image(data, copy)
    with velocity.open(data) as again:
        again["users"].put("lost", {})
    db.close()

    with velocity.open(data, read_only=True) as reader:
        for file in data.iterdir():
            file.unlink()
        for file in copy.iterdir():
            file.rename(data / file.name)
        with velocity.open(data) as db:
            for n in range(later_writes):
                db["users"].put(f"new{n}", {})
        for _ in range(2):  # also once the new history has no segment in common
            with pytest.raises(velocity.StorageError, match="replaced by an older copy"):
                reader.refresh()
            assert not reader.health().ok
            with velocity.open(data) as db:
                db["users"].put_many((f"more{n}", {}) for n in range(5))
                db["users"].put("kept", {})
                db.compact()
        assert list(reader["users"]) == ["kept", "lost"]
    with velocity.open(data, read_only=True) as reader:
        assert "lost" not in reader["users"]


def test_writes_raise_read_only_error(owner, reader):
    users = reader["users"]
    for write in (
        lambda: users.put("a", {}),
        lambda: users.delete("u0001"),
        lambda: users.create_index("text"),
        lambda: reader.create_collection("more"),
        lambda: reader.drop_collection("users"),
        lambda: users.evolve(velocity.Schema("users")),
        reader.compact,
    ):
        with pytest.raises(ReadOnlyError):
            write()
    with reader.transaction() as tx:
        assert tx.get("users", "u0003")["n"] == 3


def test_created_and_dropped_collections_are_visible(owner, reader):
    owner.do('db.create_collection("jobs").put("a", {"n": 1})')
    reader.refresh()
    jobs = reader["jobs"]
    assert jobs["a"]["n"] == 1
    owner.do('db.drop_collection("jobs"); db.create_collection("jobs").put("b", {"m": 2})')
    reader.refresh()
    assert list(reader["jobs"]) == ["b"]
    with pytest.raises(velocity.NotFoundError):
        jobs["a"]
    owner.do("[db.create_collection(f'c{n}').put('a', {f'f{n}': n}) for n in range(50)]")
    owner.do("[db.drop_collection(f'c{n}') for n in range(0, 50, 2)]")
    reader.refresh()
    assert reader.list_collections() == sorted(
        ["jobs", "users", *(f"c{n}" for n in range(1, 50, 2))]
    )
    assert reader["c49"]["a"].fields == {"f49": 49}


def test_renames_are_visible_and_survive_a_kill(owner, reader):
    users = reader["users"]
    owner.do('db.create_collection("jobs").put("a", {})')
    owner.do(
        '[db.rename_collection(*n) for n in [("users", "t"), ("jobs", "users"), ("t", "jobs")]]'
    )
    owner.do('db.put("jobs", "new", {"n": -1})')
    reader.refresh()
    assert list(reader["users"]) == ["a"] and len(reader["jobs"]) == 2001
    assert reader.explain("jobs", {"n": -1})["index"] == ["n_1"]
    with pytest.raises(velocity.NotFoundError, match="was renamed"):
        users.get("u0001")
    owner.kill()
    with velocity.open(reader.config.data_dir) as db:
        assert {name: len(db[name]) for name in db} == {"jobs": 2001, "users": 1}


def test_index_and_schema_changes_are_visible(owner, reader):
    users = reader["users"]
    owner.do('users.create_index("text", where={"n": {"$gt": 10}}); users.drop_index("n_1")')
    owner.do(
        'S, T = velocity.Schema, velocity.FieldType; users.evolve(S("users").add_field("k", T.INT, default=1))'
    )
    owner.do(
        'db.create_collection("jobs", S("jobs").add_field("id", T.INT, unique=True)).put("a", {"id": 1})'
    )
    reader.refresh()
    assert reader["jobs"].find_one({"id": 1}).id == "a"
    assert users.count({"k": 1}) == 2000
    assert users.schema.to_dict()["fields"].keys() == {"k"}
    eventually(lambda: [index.name for index in users.indexes] == ["text_1"])
    # A swap whose intermediate states would violate the unique index.
    owner.do('jobs = db["jobs"]; jobs.put("b", {"id": 2})')
    owner.do(
        'db.batch([velocity.BatchOperation("delete", "jobs", id=i) for i in "ab"] + '
        '[velocity.BatchOperation("put", "jobs", id=i, fields={"id": n}) for i, n in (("a", 2), ("b", 1))])'
    )
    reader.refresh()
    assert [reader["jobs"].find_one({"id": n}).id for n in (1, 2)] == ["b", "a"]


@in_each_mode
def test_reads_are_correct_after_compaction(owner, reader):
    users = reader["users"]
    for n in range(3):
        owner.do(
            f'users.delete_many([f"u{{n:04}}" for n in range({n} * 500, {n} * 500 + 400)]); db.compact()'
        )
        reader.refresh()
        assert len(contents(users)) == 2000 - 400 * (n + 1)
        assert users.count({"n": {"$gte": 0}}) == len(users)


@in_each_mode
def test_compaction_does_not_force_a_resync(owner, reader, tmp_path):
    """A resync would open the directory a second time, through a different path."""
    opened = set()
    engine.file_watch(lambda point, path, *_: opened.add(path) if point == "open" else None)
    owner.do('users.delete_many([f"u{n:04}" for n in range(1500)]); db.compact()')
    reader.refresh()
    engine.file_watch(None)
    assert len(contents(reader["users"])) == 500
    assert str(tmp_path / "data/MANIFEST") in opened
    assert {os.path.dirname(path) for path in opened} == {str(tmp_path / "data")}


def test_watch_and_columns(owner, reader):
    users = reader["users"]
    watch = users.watch()
    owner.do('users.put("new", {"n": 5}); users.delete("new")')
    assert [watch.next(DEADLINE).kind, watch.next(DEADLINE).kind] == ["insert", "delete"]
    owner.do('db.create_collection("other").put("a", {}); users.put("u0000", {"n": -7})')
    event = watch.next(DEADLINE)
    assert (event.kind, event.id, event.document["n"]) == ("update", "u0000", -7)
    watch.close()
    reader.refresh()
    assert users.column("n").min() == -7


def test_expired_documents_disappear(owner, reader):
    users = reader["users"]
    owner.do('users.put("short", {"n": 1}, ttl=0.05); users.put("long", {"n": 1}, ttl=1000)')
    reader.refresh()
    eventually(lambda: "short" not in users)
    eventually(lambda: reader.stats().documents == 2001)
    assert users.count() == 2001


def test_reader_continues_with_a_new_owner_after_a_kill(owner, reader, tmp_path):
    users = reader["users"]
    owner.do('users.put("last", {})')
    owner.kill()
    reader.refresh()
    assert "last" in users
    for n in range(3):
        with Owner(tmp_path / "data", storage_mode="persistent") as another:
            another.do(f'users = db["users"]; users.put("next", {{"n": {n}}}); db.compact()')
            reader.refresh()
            assert users["next"]["n"] == n
            another.do("db.close()" if n == 1 else "users.clear()")
            reader.refresh()
            assert len(users) == (0 if n != 1 else 1)


def test_reader_continues_after_the_directory_is_renamed(owner, reader, tmp_path):
    users = reader["users"]
    (tmp_path / "data").rename(tmp_path / "moved")
    owner.do(
        'users.put("new", {}); users.delete_many([f"u{n:04}" for n in range(1500)]); db.compact()'
    )
    reader.refresh()
    assert len(contents(users)) == 501


def test_refresh_raises_after_the_directory_is_deleted(owner, reader, tmp_path):
    shutil.rmtree(tmp_path / "data")
    with pytest.raises(velocity.StorageError, match="removed"):
        reader.refresh()
    eventually(lambda: not reader.health().ok)
    assert reader["users"]["u0001"]["n"] == 1


def test_reader_modifies_no_file(owner, tmp_path):
    owner.do("db.flush()")
    owner.stop()
    before = state(tmp_path / "data")
    with velocity.open(tmp_path / "data", read_only=True) as reader:
        reader.refresh()
        assert len(contents(reader["users"])) == 2000
        assert reader["users"].find({"n": 7}).total == 1
    assert state(tmp_path / "data") == before
    owner.stop(signal.SIGCONT)


@pytest.mark.other_user
def test_reader_needs_no_write_permission(owner, tmp_path):
    for path in (tmp_path / "data", *(tmp_path / "data").iterdir()):
        path.chmod(0o755 if path.is_dir() else 0o644)

    def read():
        if os.getuid() == 0:
            os.setgid(65534)
            os.setuid(65534)
        with velocity.open(tmp_path / "data", read_only=True) as reader:
            assert len(contents(reader["users"])) == 2000

    assert run_in_fork(read) == ""


def test_synced_writes_are_seen_when_they_are_on_disk(tmp_path):
    with Owner(tmp_path / "data", sync_writes=True) as owner:
        owner.do(FILL)
        with velocity.open(tmp_path / "data", read_only=True) as reader:
            for n in range(10):
                owner.do(f'users.put("new", {{"n": {n}}})')
                reader.refresh()
                assert reader["users"]["new"]["n"] == n
            owner.kill()
            reader.refresh()
            assert len(reader["users"]) == 2001


def test_readers_in_one_process_share_an_engine(owner, reader, tmp_path):
    with velocity.open(tmp_path / "data", read_only=True) as another:
        assert another._backend.engine.root is reader._backend.engine.root
    assert len(reader["users"]) == 2000


def test_refresh_is_a_no_op_on_a_writable_database(tmp_path):
    with velocity.open() as db:
        db.refresh()
        db.refresh(timeout=0)
        assert db.stats().lag == 0
        with pytest.raises(velocity.ConfigError, match="timeout"):
            db.refresh(timeout=-1)


def test_unreferenced_reader_is_closed(owner, tmp_path):
    reader = velocity.open(tmp_path / "data", read_only=True)
    engine = reader._backend.engine.root
    del reader
    eventually(lambda: engine.closed)


LIST_THREADS_LAST = """
import atexit, sys, threading
atexit.register(lambda: print(*[each.name for each in threading.enumerate()]))
import velocity
reader = velocity.open(sys.argv[1], read_only=True)
"""


@pytest.mark.parametrize("ending", ["", "reader.close()"], ids=["open", "closed"])
def test_follower_thread_ends_before_the_interpreter(owner, tmp_path, ending):
    command = [sys.executable, "-c", LIST_THREADS_LAST + ending, tmp_path / "data"]
    assert subprocess.check_output(command, text=True, timeout=DEADLINE) == "MainThread\n"
