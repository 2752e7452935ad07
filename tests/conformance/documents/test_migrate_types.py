"""migrate_types converts a collection atomically, and ends its old handles."""

from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

from support.migrating import TYPES, is_migrated, legacy_orders
from support.stale_writes import BY_HANDLE, Subject
from support.threads import run_threads
from support.waiting import DEADLINE, eventually
from velocity import ConfigError, HistoryLostError, NotFoundError, Schema, SchemaError, UniqueError
from velocity.py.api.queue.documents import INDEXES

pytestmark = pytest.mark.needs("native_types", "atomic")
either_way = pytest.mark.parametrize("types", [TYPES, {}], ids=["copy", "flag"])


def test_values_change_and_everything_else_stays(db):
    old = db._create_legacy("orders")
    old.put("a", {"lines": [{"net": "19.90"}, {"net": 0.1}, {"net": None}, {}]}, ttl=3600)
    old.update("a", {"due": "2026-03-01", "at": "2026-03-01T08:30:00", "note": "1.5"})
    old.put("b", {})
    level = old.consistency
    before = [(each.id, each.version, each._times) for each in old.scan()]
    new = old.migrate_types({"lines.net": "decimal", "due": "date", "at": "naive_time"})
    assert new.native_types and db["orders"].native_types and new.consistency == level
    assert [(each.id, each.version, each._times) for each in new.scan()] == before
    assert new["a"].fields == {
        "lines": [{"net": Decimal("19.90")}, {"net": Decimal("0.1")}, {"net": None}, {}],
        "due": date(2026, 3, 1),
        "at": datetime(2026, 3, 1, 8, 30),
        "note": "1.5",
    }
    assert str(db.get("orders", "a")["lines"][0]["net"]) == "19.90"


@pytest.mark.needs("unique_indexes")
def test_the_schema_and_the_indexes_are_converted(db):
    schema = Schema().add_field("net", "string", default="0.00")
    old = db._create_legacy("orders", schema.add_field("due", "string", unique=True))
    old.create_index("code", unique=True, where={"net": {"$gt": "9"}}, name="large")
    old.put("a", {"net": "10", "code": 1, "due": "2026-03-01"})
    new = old.migrate_types({"net": "decimal", "due": "date"})
    schema = Schema().add_field("net", "decimal", default=Decimal("0.00"))
    assert new.schema == schema.add_field("due", "date", unique=True)
    assert new.indexes[1].where == {"net": {"$gt": Decimal(9)}}
    for duplicate in {"net": Decimal(11), "code": 1}, {"due": date(2026, 3, 1)}:
        with pytest.raises(UniqueError):
            new.put("b", duplicate)
    new.put_many({"b": {"code": 1}, "c": {}})
    assert repr(new["b"]["net"]) == "Decimal('0.00')"


@either_way
@pytest.mark.needs("search")
def test_full_text_search_goes_on(db, types):
    pytest.importorskip("tantivy")
    old = db._create_legacy("orders", Schema().add_field("note", "string", fulltext=True))
    old.put("a", {"note": "red chairs", "net": "1"})
    assert len(old.search("chairs")) == 1
    new = old.migrate_types(types)
    new.put("b", {"note": "blue chairs"})
    assert len(new.search("chairs")) == 2


@pytest.mark.parametrize(
    ("net", "error"),
    [
        ("n/a", SchemaError),
        pytest.param("7.5", UniqueError, marks=pytest.mark.needs("unique_indexes")),
    ],
)
def test_a_failure_changes_nothing(db, net, error):
    old = legacy_orders(db)
    old.put("z", {"net": net})
    names = db.list_collections()
    with pytest.raises(error, match="'orders'"):
        old.migrate_types(TYPES)
    assert old.delete("z") and not is_migrated(db) and db.list_collections() == names
    old.migrate_types(TYPES)
    assert is_migrated(db) and db.list_collections() == names


@either_way
@pytest.mark.needs("sole_writer", "all_permissions")
def test_old_handles_raise(db, types):
    db._create_legacy("c")
    subject = Subject(db, "c")
    subject.c.drop_index(next(iter(INDEXES)))  # so that it is no queue
    subject.c.migrate_types(types)
    others = {
        "get": lambda s: s.c.get("a"),
        "find": lambda s: s.c.find({"n": 1}),
    }
    for name, call in (others | BY_HANDLE).items():
        with suppress(NotFoundError):
            pytest.fail(f"{name} returned {call(subject)!r}")


@either_way
@pytest.mark.needs("watch", "history")
def test_old_change_streams_end(db, types):
    old = legacy_orders(db, 1)
    with old.watch() as changes:
        new = old.migrate_types(types)
        with pytest.raises(NotFoundError):
            changes.next(DEADLINE)
    with new.watch() as changes:
        new.put("a", {"net": Decimal(2)})
        assert changes.next(DEADLINE).id == "a"


@pytest.mark.needs("watch", "history")
def test_a_change_stream_cannot_resume_across_the_copy(db):
    old = legacy_orders(db, 2)
    with old.watch() as changes:  # an open stream retains the history
        old.delete("o00000")
        seen = changes.next(DEADLINE)
        old.delete("o00001")
        new = old.migrate_types(TYPES)
        new.create_index("due")
        with pytest.raises(HistoryLostError, match="precedes the migration") as raised:
            new.watch(since=seen)
        with new.watch(since=raised.value.floor) as later:
            new.put("a", {})
            assert later.next(DEADLINE).id == "a"


@pytest.mark.needs("synchronous_api")
def test_every_worker_may_migrate_when_it_starts(db):
    old, handles = legacy_orders(db), []
    run_threads(lambda _: handles.append(old.migrate_types(TYPES)), 3)
    handles.append(old.migrate_types(TYPES))
    assert list(map(len, handles)) == [300] * 4 and is_migrated(db)


@either_way
def test_an_open_transaction_cannot_commit(db, types):
    old = legacy_orders(db, 10)
    with pytest.raises(NotFoundError), db.transaction() as tx:
        tx.put("orders", "z", {"net": "1"})
        old.migrate_types(types)
    assert is_migrated(db, types, 10)


def test_a_repetition_keeps_the_handles_unless_it_converts_something(db):
    first = legacy_orders(db, 10).migrate_types({})
    second = first.migrate_types(TYPES)
    second.migrate_types(TYPES).migrate_types({})
    assert len(second) == 10 and is_migrated(db, count=10)
    for call in len, lambda old: old.migrate_types({}):
        with pytest.raises(NotFoundError):
            call(first)


@pytest.mark.needs("synchronous_api")
def test_a_concurrent_write_is_converted_or_rejected(db):
    old, written = legacy_orders(db), []

    def work(thread):
        if thread == 0:
            eventually(lambda: len(written) > 10)
            old.migrate_types(TYPES)
            return
        with suppress(NotFoundError):
            for n in range(1000 + thread, 3000, 2):
                old.put(f"w{n}", {"net": str(n)})
                written.append(n)

    run_threads(work, 3)
    assert sorted(each["net"] for each in db["orders"].scan(prefix="w")) == sorted(written)


@either_way
def test_it_is_durable(durable, types):
    legacy_orders(durable.open()).migrate_types(types)
    durable.close()
    assert is_migrated(durable.open(), types)


def test_a_queue_is_rejected(db):
    db.queue("jobs").put({"net": "1"})
    with pytest.raises(ConfigError, match="is a queue"):
        db["jobs"].migrate_types({})


@dataclass
class Part:
    prices: dict[str, Decimal]
    due: date | None = None
    sold: datetime | None = None
    parts: list[Part] = field(default_factory=list)


def test_a_model_supplies_the_paths(db):
    inner = Part({"eur": Decimal("10.50")}, date(2026, 3, 1), datetime.now(UTC))
    whole = Part({}, parts=[Part({}, parts=[inner])])
    stored = {"prices": {"eur": "10.50"}, "due": "2026-03-01", "sold": inner.sold, "parts": []}
    for _ in range(2):
        stored = {"prices": {}, "due": None, "sold": None, "parts": [stored]}
    db._create_legacy("parts").put("a", stored)
    old = db.collection("parts", type=Part)
    assert old.get("a") == whole
    new = old.migrate_types()
    new.put("b", whole)
    assert new.get("a") == whole and new.untyped["a"].fields == new.untyped["b"].fields
    assert new.count({"parts.parts.prices.eur": {"$gt": 9}}) == 2
    with pytest.raises(NotFoundError):
        old.put("c", Part({}))
    assert new.get("c") is None
