"""A read-only process that has a backlog: refresh() is complete, and the catalog stays in step with the documents.
Corruption is reported, and nothing else is."""

import contextlib
import os
import signal
import struct

import pytest

import velocity
from support.crash.files import image
from support.processes.owner import Owner
from support.waiting import DEADLINE, waitpid
from velocity._core import engine

BACKLOG = [(f"filler{n}", {"n": n}) for n in range(300)]


@pytest.fixture
def db(tmp_path):
    with velocity.open(tmp_path / "data", flush_interval=3600) as db:
        db.create_collection("users").put("mark", {"n": 0})
        yield db


@pytest.fixture
def reader(db, tmp_path):
    with Owner(tmp_path / "data", read_only=True) as reader:
        reader.do("from support.waiting import eventually; users = db['users']")
        yield reader


@contextlib.contextmanager
def paused(process):
    process.stop()
    waitpid(process.pid, os.WUNTRACED)
    try:
        yield
    finally:
        process.stop(signal.SIGCONT)


def write_backlog(db):
    for _ in range(50):
        db["users"].put_many(BACKLOG)


def flip(path, text):
    """Flip a bit of the first occurrence of the text, in place. Returns a function that flips it back."""
    at = path.read_bytes().index(text)

    def write(byte):
        with open(path, "r+b") as file:
            file.seek(at)
            file.write(bytes([byte]))

    write(text[0] ^ 1)
    return lambda: write(text[0])


@pytest.mark.parametrize("window", [4 << 10, 64 << 10])
def test_frames_that_end_at_a_read_boundary(db, reader, window):
    with paused(reader):
        for size in range(window - 120, window + 16, 8):
            db["users"].put(str(size), {"x": bytes(size)})
    reader.do(f"db.refresh(); assert len(users) == {len(db['users'])}")


CHANGES = {
    "create": (lambda db: db.create_collection("new"), "'new' in db"),
    "drop": (lambda db: db.drop_collection("old"), "'old' not in db"),
    "drop, held handle": (lambda db: db.drop_collection("old"), "is_dropped(old)"),
    "schema": (lambda db: db["old"].evolve(velocity.Schema("old")), "old.schema is not None"),
    "index": (lambda db: db["old"].create_index("n"), "bool(old.indexes)"),
}
IS_DROPPED = """
def is_dropped(collection):
    try:
        return collection["a"] is None
    except velocity.NotFoundError as error:
        assert "dropped" in str(error), error
        return True
"""


@pytest.mark.parametrize("change", CHANGES)
def test_catalog_change_is_ordered_between_two_writes(db, reader, change):
    make, is_made = CHANGES[change]
    db.create_collection("old").put("a", {"n": 1})
    reader.do(f"{IS_DROPPED}\ndb.refresh(); old = db['old']")
    reader.start(f"""
def in_order():
    before, made, after = users['mark']['n'], {is_made}, users['mark']['n']
    assert before < 2 or made, "a later write without the change"
    assert after >= 1 or not made, "the change without an earlier write"
    return before == 2
eventually(in_order, every=0)
""")
    with paused(reader):
        write_backlog(db)
        db["users"].put("mark", {"n": 1})
        make(db)
        db["users"].put("mark", {"n": 2})
        write_backlog(db)
    reader.ended()


def test_documents_that_a_dropped_index_would_reject(db, reader):
    users = db["users"]
    users.create_index(["a", "b"], name="both")
    reader.do("db.refresh(); assert users.indexes")
    with paused(reader):
        users.drop_index("both")
        users.put("lists", {"a": [1, 2], "b": [3, 4]})
        users.put("lists", {"a": 1, "b": 3})
        users.create_index(["a", "b"], name="both")
    reader.do("db.refresh(); assert users.find_one({'a': 1, 'b': 3}).id == 'lists'")
    reader.do("assert [index.entries for index in users.indexes] == [2]")


def test_index_replaced_under_the_same_name(db, reader):
    users = db["users"]
    users.put_many(BACKLOG)
    users.create_index("n", where={"n": {"$lt": 10}}, name="some")
    reader.do("db.refresh(); assert users.indexes[0].entries == 11")
    users.drop_index("some")
    users.create_index("n", where={"n": {"$gte": 10}}, name="some")
    reader.do(
        "db.refresh(); assert users.count({'n': 20}) == 1 and users.indexes[0].entries == 290"
    )


@pytest.mark.parametrize("use", ["rejected write", "filter", "schema"])
def test_only_the_owner_assigns_name_numbers(use, tmp_path):
    schema = (
        velocity.Schema("users").add_field("theirs", velocity.FieldType.INT)
        if use == "schema"
        else None
    )
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("users", schema)
    with (
        velocity.open(tmp_path / "data", read_only=True) as reader,
        Owner(tmp_path / "data") as owner,
    ):
        users = reader["users"]
        if use == "filter":
            assert users.count({"n": {"$eq": {"theirs": 1}}}) == 0
        elif use == "rejected write":
            with pytest.raises(velocity.ReadOnlyError):
                users.put("a", {"theirs": 1})
        owner.do("db['users'].evolve(None); db.close(); db = velocity.open(db.config.data_dir)")
        owner.do("db['users'].put('a', {'ours': 1})")
        reader.refresh()
        assert users["a"].fields == {"ours": 1}


def test_partial_index_filter_with_field_names_defined_later(db, reader):
    db["users"].create_index("n", where={"address": {"$eq": {"city": "Oslo"}}})
    reader.do("db.refresh(); assert users.indexes[0].entries == 0")
    db["users"].put_many((city, {"n": 1, "address": {"city": city}}) for city in ("Oslo", "Bergen"))
    reader.do("db.refresh(); assert users.indexes[0].entries == 1")
    reader.do("assert users.find_one({'n': 1, 'address': {'city': 'Oslo'}}).id == 'Oslo'")


def test_refresh_and_open_during_create_and_drop(tmp_path):
    with Owner(tmp_path / "data") as owner:
        owner.do(
            "users = db.create_collection('users'); users.put_many((str(n), {}) for n in range(20_000))"
        )
        owner.start(
            "for n in range(10**9): db.create_collection(f'c{n}').put('a', {}); n and db.drop_collection(f'c{n - 1}')"
        )
        for _ in range(3):
            with velocity.open(tmp_path / "data", read_only=True) as reader:
                for _ in range(30):
                    reader.refresh(timeout=DEADLINE)
                    assert len(reader.list_collections()) <= 3


def test_the_manifest_grows_while_it_is_read(tmp_path):
    with Owner(tmp_path / "data") as owner:
        owner.do("db.create_collection('first')")
        reads = []

        def append(point, path, to, done, errno):
            if point == "read" and path.endswith("MANIFEST") and not done and len(reads) < 20:
                reads.append(path)
                owner.do(f"db.create_collection('c{len(reads)}')")

        engine.file_watch(append)
        try:
            with velocity.open(tmp_path / "data", read_only=True) as reader:
                assert "c1" in reader
        finally:
            engine.file_watch(None)


def test_a_reader_does_not_compact(db, reader):
    """A drop wakes the reader's background thread, which finds much garbage in the log."""
    with db["users"].watch():  # keeps the owner from compacting
        for _ in range(12):
            db["users"].put_many((str(n), {"x": bytes(10_000)}) for n in range(200))
            db.create_collection("other")
            reader.do("db.refresh()")
            db.drop_collection("other")
            reader.do(
                "db.refresh(); assert db.health().ok and not db.stats().compactions, db.health()"
            )


REPORTS = """
try:
    db.refresh()
except velocity.CorruptionError:
    assert not db.health().ok
    assert users["mark"]["n"] == 0 and db.list_collections() == ["users"]
else:
    raise AssertionError("refresh() has returned")
"""
RECOVERS = "db.refresh(); assert db.health().ok, db.health(); assert users['mark']['n'] == 1"


@pytest.mark.parametrize("where", ["frame", "frame before a catalog change", "manifest"])
def test_corruption_is_reported_until_it_is_gone(db, reader, where, tmp_path):
    with paused(reader):
        db["users"].put("mark", {"n": 1, "text": "needle"})
        if where != "frame":
            db.create_collection("needle")
        undo = flip(
            next((tmp_path / "data").glob("MANIFEST" if where == "manifest" else "*.seg")),
            b"needle",
        )
    reader.do(REPORTS)
    undo()
    reader.do(RECOVERS)


@pytest.mark.parametrize("length", [0, 1 << 29, 0xFFFF_FFF8])
def test_a_synced_frame_with_a_corrupt_length(db, reader, length, tmp_path):
    db.flush()
    reader.do("db.refresh()")
    (segment,) = (tmp_path / "data").glob("*.seg")
    with paused(reader), open(segment, "r+b", buffering=0) as file:
        at = 128 + struct.unpack_from("<I", file.read(), 128)[0]
        db["users"].put("mark", {"n": 1})
        db.flush()
        intact = os.pread(file.fileno(), 4, at)
        os.pwrite(file.fileno(), struct.pack("<I", length), at)
    reader.do(REPORTS)
    with open(segment, "r+b") as file:
        os.pwrite(file.fileno(), intact, at)
    reader.do(RECOVERS)


def test_a_torn_tail_is_not_corruption(db, tmp_path):
    db.flush()
    db["users"].put("mark", {"n": 1, "text": "needle"})
    copy = image(tmp_path / "data", tmp_path / "copy")
    flip(next(copy.glob("*.seg")), b"needle")
    with velocity.open(copy, read_only=True) as reader:
        reader.refresh()
        assert reader.health().ok and reader["users"]["mark"]["n"] == 0
        with Owner(copy) as owner:
            owner.do("db['users'].put('mark', {'n': 2})")
            reader.refresh()
            assert reader["users"]["mark"]["n"] == 2
