"""StorageBackend: races that are forced at its primitives, expiry, stamps and stored bytes."""

import gc
import sys
import time
import zlib
from contextlib import ExitStack

import pytest

import velocity
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from support.waiting import DEADLINE, eventually
from velocity import ConfigError, CorruptionError, Schema, SchemaError, UnavailableError
from velocity.backend import Change, ConnectOptions, Record

HOUR = 3600 * 10**9
NUMBERED = Schema().add_field("n", "int", required=True, default=0)


class Interleaved(SQLiteBackend):
    """Runs the first of `before_commit` or `after_page` at each such point, and counts pages."""

    def __init__(self, url, options):
        self.before_commit, self.after_page, self.pages = [], [], 0
        super().__init__(url, options)

    def commit(self, changes):
        if self.before_commit:
            self.before_commit.pop(0)()
        return super().commit(changes)

    def scan_records(self, *arguments):
        page = super().scan_records(*arguments)
        self.pages += 1
        if self.after_page:
            self.after_page.pop(0)()
        return page


class Crash(BaseException):
    pass


def crash():
    raise Crash


def nothing():
    pass


@pytest.fixture
def connect(tmp_path):
    """Each call opens the same file, as another process would, and returns its collection."""
    with ExitStack() as opened:

        def connect(kind=Interleaved, timeout=DEADLINE):
            backend = kind(f"sqlite://{tmp_path}/db", ConnectOptions(timeout=timeout))
            db = opened.enter_context(velocity.VelocityDB(backend=backend))
            return db.create_collection("items", if_not_exists=True)

        yield connect


def test_a_write_that_loses_a_race_is_evaluated_again(connect):
    items, other = connect(), connect()
    items.put("a", {})
    items.backend.before_commit.append(lambda: other.update("a", {"theirs": 1}))
    assert items.update("a", {"ours": 1}) == 3
    assert other["a"].fields == {"theirs": 1, "ours": 1}


def test_a_write_cannot_pass_a_schema_that_came_before_its_commit(connect):
    items, other = connect(), connect()
    items.backend.before_commit.append(lambda: other.evolve(NUMBERED))
    with pytest.raises(SchemaError, match="'n'"):
        items.put("a", {"n": "text"})
    assert len(other) == 0


def test_a_write_does_not_outlive_a_drop_before_its_commit(connect):
    items, other = connect(), connect()
    items.backend.before_commit.append(lambda: other.backend.drop_collection("items"))
    with pytest.raises(velocity.NotFoundError, match="was dropped"):
        items.put("a", {})
    for empty_batch in (items.put_many, items.delete_many):
        with pytest.raises(velocity.NotFoundError, match="was dropped"):
            empty_batch([])
    assert other.backend.query("SELECT * FROM velocity_records") == []


def test_endless_conflicts_time_out(connect):
    class Conflicting(SQLiteBackend):
        def commit(self, changes):
            return False

    with pytest.raises(UnavailableError, match="too many conflicts") as caught:
        connect(Conflicting, timeout=0.01).put("a", {})
    assert caught.value.outcome == "not-applied"


def test_timestamps_increase_across_a_delete_with_clock_skew(connect):
    items, other = connect(), connect()
    ahead = time.time_ns() + HOUR

    def insert_and_delete():
        metadata = other.backend.entry_of(other).metadata
        put = Change(
            other.number, metadata, puts=[Record("a", {}, 1, ahead, ahead, 0)], stamp=ahead
        )
        assert other.backend.commit([put])
        assert other.delete("a")

    items.backend.before_commit.append(insert_and_delete)
    items.insert("a", {}, ttl=60)
    [first] = items.backend.read_records(items.number, ["a"])
    assert first.created == first.stamp > ahead > first.expires
    items.update("a", {"n": 1})
    [second] = items.backend.read_records(items.number, ["a"])
    assert second.stamp > first.stamp == second.created


@pytest.mark.parametrize(
    ("change", "wrong"),
    [
        (lambda items: items.evolve(NUMBERED), {"n": "text"}),
        (lambda items: items.create_index(["x", "y"]), {"x": [1], "y": [2]}),
    ],
    ids=["schema", "index"],
)
def test_a_violation_behind_the_scan_rejects_the_new_definition(connect, change, wrong):
    items, other = connect(), connect()
    items.put("m", {"n": 1})
    items.backend.after_page.append(lambda: other.put("a", wrong))
    with pytest.raises(SchemaError, match="'a': field|document 'a'"):
        change(items)
    assert other["a"].fields == wrong
    assert other.indexes == []
    assert other.schema is None


def test_concurrent_changes_of_the_definition_both_apply(connect):
    items, other = connect(), connect()
    items.put("a", {})
    items.backend.after_page.append(lambda: other.create_index("x"))
    items.evolve(NUMBERED)
    assert (other.schema, [index.name for index in other.indexes]) == (NUMBERED, ["x_1"])


def test_a_crash_during_the_check_leaves_the_old_schema(connect):
    items, other = connect(), connect()
    items.backend.before_commit += [nothing] * 2 + [crash] * 3  # from the installation on
    with pytest.raises(Crash):
        items.evolve(NUMBERED)
    other.put("a", {"n": "text"})
    assert other.schema is None
    other.delete("a")
    other.evolve(NUMBERED)
    assert items.schema == NUMBERED


def test_filling_in_defaults_keeps_a_concurrent_update(connect):
    items, other = connect(), connect()
    items.put_many([("a", {}), ("b", {})])
    items.backend.before_commit += [nothing] * 3 + [lambda: other.update("a", {"theirs": 1})]
    items.evolve(NUMBERED)
    assert [each.fields for each in other.scan()] == [{"theirs": 1, "n": 0}, {"n": 0}]


def test_the_next_change_finishes_filling_in_defaults(connect):
    items = connect()
    items.put("a", {})
    items.backend.before_commit += [nothing] * 3 + [crash]  # lease, announce, install, fill
    with pytest.raises(Crash):
        items.evolve(NUMBERED)
    other = connect()
    assert (other["a"].fields, other.backend.pages) == ({}, 0)
    other.create_index("n")
    assert other["a"].fields == {"n": 0}


def test_expired_records_are_invisible_and_later_writes_remove_them(connect):
    items = connect()
    items.put("kept", {})
    items.put_many(((f"e{n}", {}) for n in range(100)), ttl=1e-9)
    assert (len(items), list(items), items.get("e1")) == (1, ["kept"], None)
    eventually(lambda: items.put("kept", {}) and items.backend.count_records(items.number, 0) == 1)


def test_a_scan_skips_what_expired_after_its_page_was_fetched(connect):
    items = connect()
    items.put("a", {})
    items.put("b", {}, ttl=0.2)
    scan = iter(items)
    assert next(scan) == "a"
    eventually(lambda: "b" not in items)
    assert list(scan) == []


def test_only_queries_without_ids_scan(connect):
    items = connect()
    items.put_many((f"i{n:04}", {"n": n, "name": f"name {n}"}) for n in range(2000))
    assert len(items) == items.count() == 2000
    assert items.find_one({"_id": {"$in": ["i0007", ""]}})["n"] == 7
    assert items.find_one({"name": "name 19"})["n"] == 19  # by `candidates`
    assert items.backend.pages == 0
    assert items.find_one(sort="-_id")["n"] == 1999
    assert items.backend.pages == 1


def test_an_operation_keeps_the_fields_that_it_had_when_yielded(connect):
    items, fields = connect(), {"tags": []}

    def pairs():
        for id in "ab":
            fields["tags"].append(id)
            yield id, fields

    items.put_many(pairs())
    assert [each["tags"] for each in items.scan()] == [["a"], ["a", "b"]]


@pytest.mark.slow
def test_memory_does_not_grow_with_calls(connect):
    items = connect()

    def blocks_after(calls):
        """Bytes would jump whenever the interpreter resizes one of its own tables."""
        for n in calls:
            items.put(f"i{n}", {"n": n})
            assert items.find_one_and_delete({"n": n})
        gc.collect()
        return sys.getallocatedblocks()

    before = blocks_after(range(300))
    assert blocks_after(range(300, 1300)) - before < 500


@pytest.mark.parametrize(
    ("capability", "call"),
    [
        ("unique_indexes", lambda db: db["items"].create_index("n", unique=True)),
        (
            "unique_indexes",
            lambda db: db.evolve("items", Schema().add_field("n", "int", unique=True)),
        ),
        (
            "unique_indexes",
            lambda db: db.create_collection("x", Schema().add_field("n", "int", unique=True)),
        ),
        ("watch", lambda db: db["items"].watch()),
        ("search", lambda db: db["items"].search("text")),
        ("explain", lambda db: db["items"].explain()),
        ("backup", lambda db: db.backup("never-written")),
    ],
)
def test_a_missing_capability_is_reported_and_raises(connect, capability, call):
    db = velocity.VelocityDB(backend=connect().backend)
    assert getattr(db.capabilities, capability) is False
    with pytest.raises(ConfigError, match=f"does not support {capability.replace('_', ' ')}"):
        call(db)
    assert (db.list_collections(), db["items"].indexes, db["items"].schema) == (["items"], [], None)


def test_metrics_report_what_the_backend_counts(connect):
    pytest.importorskip("prometheus_client")
    db = velocity.VelocityDB(backend=connect().backend)
    db.put("items", "a", {})
    values = {each.name: each.value for family in db.metrics().collect() for each in family.samples}
    assert (values["velocity_documents"], values["velocity_healthy"]) == (1, 1)
    assert "velocity_writes_total" not in values


def test_memoize(connect):
    calls = []

    @velocity.VelocityDB(backend=connect().backend).memoize(collection="results")
    def double(n):
        calls.append(n)
        return 2 * n

    assert (double(2), double(2), calls) == (4, 4, [2])


def test_the_encoding_of_a_record_is_stable():
    record = Record("a", {"n": 1}, 2, 3, 4, 5)
    header = bytes([1]) + b"".join(n.to_bytes(8, "little") for n in (2, 3, 4, 5))
    data = header + bytes.fromhex("01 0a000000 01000000 01000000 016e 010191")
    data += zlib.crc32(b"a" + data).to_bytes(4, "little")
    assert record.to_bytes() == data
    assert Record.from_bytes("a", data) == record
    for size in range(len(data)):
        with pytest.raises(CorruptionError, match="'a'"):
            Record.from_bytes("a", data[:size])
    for bit in range(8 * len(data)):
        flipped = (int.from_bytes(data, "little") ^ 1 << bit).to_bytes(len(data), "little")
        with pytest.raises(CorruptionError, match="'a'"):
            Record.from_bytes("a", flipped)
    with pytest.raises(CorruptionError, match="checksum"):
        Record.from_bytes("b", data)
    with pytest.raises(CorruptionError, match="format version 2"):
        Record.from_bytes("a", b"\2" + data[1:])
