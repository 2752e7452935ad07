"""Changes of definitions as jobs: their results, their transfers, and owners that are killed."""

import os
import random
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from dataclasses import make_dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from itertools import count

import pytest

import velocity
from support.interleaving import after
from support.mongodb import TIMEOUT, new_database, new_servers
from support.mongodb_traffic import exchanged, received
from support.processes.programs import Program
from support.threads import run_threads
from support.waiting import DEADLINE, eventually, waitpid
from velocity import Schema, SchemaError, UniqueError
from velocity.py.external import abandoned, leases
from velocity.py.external.pending import PENDING, packed_definition, violation
from velocity.py.mongodb.definitions import ddl
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.schema_changes import ranges
from velocity.py.mongodb.schema_changes.check import Check
from velocity.py.mongodb.schema_changes.fill import Fill

COUNT = 100
FREE = Schema().add_field("plan", "string", default="free")
NOON = datetime(2026, 1, 2, 12, tzinfo=timezone(timedelta(hours=2)))
VALID = {
    "string": ["$a", ""],
    "int": [2.0, 1, 2**40, Decimal(3)],
    "float": [2, 1.5],
    "bool": [False],
    "bytes": [b"\0"],
    "array": [[NOON, "$a"], [], [{"x": 1}], [[1]], ["x" * 2000]],
    "object": [{"$x": NOON}, {}, {"x": [1]}, {"0": [1]}, {"x": "\0" * 600}],
    "time": [NOON, "2026-01-02T12:00:00-03:00", "2026-01-02T12:00:00Z"],
    "decimal": [Decimal("1.50"), "2.5", 3],
    "date": [date(2026, 1, 2), "2026-01-03", datetime(2026, 1, 4)],
    "naive_time": [datetime(2026, 1, 2, 3), date(2026, 1, 2)],
}
_numbers = count()

# It stops itself when it has recorded the keys of two pages, and saved that position.
OWNER = f"""
import os, signal, sys, velocity
from velocity.py.mongodb.schema_changes import ranges
from velocity.py.external import leases
ranges.PAGE_MAX, leases.RENEWAL, stops = 20, {DEADLINE}, [signal.SIGSTOP]

def confirm(lease):
    lease.renew()
    if stops and any(k.startswith("keys") and at > b"039" for k, at in lease.positions.items()):
        os.kill(os.getpid(), stops.pop())

leases.Lease.confirm = confirm
with velocity.connect(sys.argv[1], timeout={TIMEOUT}) as db:
    try:
        db[sys.argv[2]].create_index("n", unique=True)
    except velocity.UniqueError:
        sys.exit(3)
"""


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


@pytest.fixture
def items(db):
    items = db.create_collection(f"items{next(_numbers)}")
    items.put_many((f"{n:03}", {"n": n, "text": "x" * 2000}) for n in range(COUNT))
    return items


@contextmanager
def stopped_owner(url, items, monkeypatch):
    monkeypatch.setattr(leases, "DURATION", 0.0)
    with Program([sys.executable, "-c", OWNER, url, items.name]) as owner:
        assert os.WIFSTOPPED(waitpid(owner.pid, os.WUNTRACED)[1])
        yield owner


def report(db):
    return db.health().checks["definitions"]


def stored_indexes(items):
    return ddl.index_names(items._source.connection, items._source.definition.stored_name)


def test_documents_stay_on_the_shards_or_send_only_the_needed_fields(items):
    typed = Schema(strict=True).add_field("n", "int").add_field("text", "string", required=True)
    with received() as documents:
        items.create_index(["n", "a.b"])
        items.evolve(FREE)
        items.evolve(typed.add_field("plan", "string", indexed=True))
    assert not any("_v" in each for each in documents)
    with received() as documents:
        items.evolve(Schema().add_field("n", "float").add_field("m", "int", default=1))
        items.create_index("n", unique=True)
    assert {name for each in documents if "_v" in each for name in each} == {"_id", "_v", "n"}
    found = {(type(each["n"]), each["plan"], each["m"], each.version) for each in items.scan()}
    assert found == {(float, "free", 1, 3)}


def test_the_fill_has_the_results_of_the_embedded_engine(db, monkeypatch):
    monkeypatch.setattr(ranges, "DOCUMENTS_MAX", 70)
    chance, schema = random.Random(1), Schema()
    for kind, values in VALID.items():
        schema.add_field(f"~{kind}", kind, default=values[0])
    documents = [
        (f"{n:03}", {f"~{k}": chance.choice([*VALID[k], None]) for k in kinds} | {"n": n})
        for n in range(200)
        for kinds in [chance.sample(list(VALID), n % (len(VALID) + 1))]
    ]

    def result(db):
        things = db.create_collection("filled")
        things.put_many(documents, ttl=3600)
        things.create_index(["n", "~bool"], unique=True, where={"n": {"$lt": 50}})
        things.update_where({"n": {"$gte": 50}}, {"~bool": True})
        things.evolve(schema)
        with pytest.raises(UniqueError):
            things.put("new", {"n": 0})
        return [(repr(each.to_dict()), each.version, bool(each.expires)) for each in things.scan()]

    with velocity.open() as reference:
        assert result(db) == result(reference)


def test_the_suspects_include_every_invalid_document(db):
    chance, values = random.Random(2), [None, *(v for each in VALID.values() for v in each)]
    things = db.create_collection("suspects")
    things.put_many((f"a{n}", {"a": each}) for n, each in enumerate(values))
    things.put_many((f"b{n}", {"a": each, "_v": [1]}) for n, each in enumerate(values))
    things.put_many([("empty", {}), ("list", {"_v": [1]})])
    source = things._source
    old, records = source.definition.unpacked, source.page(b"", None, False, 1000)
    definitions = [
        {"indexes": [{"name": "i", "fields": [[path, -1], ["_v", 1]], "unique": False, "where": w}]}
        for path, w in [("a", None), ("a.x", {"b": None}), ("a.0", None), ("a.0.x", None)]
    ]
    for kind, (default, *_) in VALID.items():
        options = chance.choice([{}, {"required": True}, {"required": True, "default": default}])
        schema = Schema(strict=chance.random() < 0.3).add_field("a", kind, **options)
        definitions.append({"schema": schema.to_dict()})
    listed = Schema().add_field("a", "array", default=[1])
    for definition in [*definitions, definitions[0] | {"schema": listed.to_dict()}]:
        steps = Check(old, old | definition).suspects(ranges.Range(source, b"", None))
        suspects = {each.id for page, _ in steps for each in page}
        others = [each for each in records if each.id not in suspects]
        assert violation("c", packed_definition(old | definition), others) is None, definition


def test_workers_that_start_at_once_create_everything_once(db, other, monkeypatch):
    created, create = [], ddl.create_documents
    monkeypatch.setattr(ddl, "create_documents", lambda *a: created.append(create(*a)))

    def start(me):
        client = (db, other)[me % 2]
        client.create_collection("shared", if_not_exists=True).create_index("n", unique=True)
        client.queue("mail").put({"to": me})

    run_threads(start, 12)
    assert (len(created), db["shared"]._source.definition.generation, report(db)) == (2, 3, "ok")


def test_a_killed_build_is_reported_and_resumed(url, db, items, monkeypatch):
    with stopped_owner(url, items, monkeypatch) as owner:
        owner.kill()
    assert f"warning: create_index 'n_1' of collection {items.name!r} was abandoned" in report(db)
    status = [sys.executable, "-m", "velocity", "status", "--connect", url]
    assert "create_index 'n_1'" in subprocess.check_output(status, text=True, timeout=DEADLINE)
    items.update("000", {"n": -1})
    with received() as documents:
        items.create_index("n", unique=True)
    assert (sum("n" in each for each in documents), report(db)) == (COUNT - 40, "ok")
    for n in (-1, 39, 40, 99):
        with pytest.raises(UniqueError):
            items.put("new", {"n": n})


def test_a_writer_withdraws_a_build_and_its_owner_starts_again(url, db, items, monkeypatch):
    monkeypatch.setattr(abandoned, "GRACE", 0.0)
    with stopped_owner(url, items, monkeypatch) as owner:
        items.put("new", {"n": -1})
        assert PENDING not in items._source.definition.unpacked and not stored_indexes(items)
        items.put("000", {"n": 1})
        owner.send_signal(signal.SIGCONT)
        assert owner.wait(DEADLINE) == 3
    assert (items.indexes, items._source.keys.count_documents({}), report(db)) == ([], 0, "ok")


def test_a_resumed_build_admits_no_concurrent_duplicate(url, other, items, monkeypatch):
    with stopped_owner(url, items, monkeypatch) as owner:
        owner.kill()

    def work(me):
        with suppress(UniqueError):
            other[items.name].put(f"00{me}", {"n": 30 * me}) if me else build()

    def build():
        items.create_index("n", unique=True)

    run_threads(work, 4)
    assert bool(items.indexes) == (len(items.distinct("n")) == COUNT)


def test_a_delayed_fill_cannot_violate_a_later_schema(other, items):
    def replace_schema():
        theirs = other[items.name]
        theirs.evolve(None)
        theirs.delete_where({"n": {"$gte": 0}})
        theirs.evolve(Schema(strict=True))
        theirs.put("new", {})

    with after(Fill, "__init__", replace_schema):
        items.evolve(FREE)
    assert items["new"].to_dict() == {} and items.schema.strict


def test_typed_reads_during_a_fill_need_no_further_commands(other, items):
    def read():
        typed = other.collection(items.name, type=make_dataclass("Item", [("plan", str)]))
        with exchanged(catalog=True) as seen:
            assert [each.plan for each in typed.find({})] == ["free"] * COUNT
        assert len(seen.names) < COUNT / 4

    with after(Fill, "__init__", read):
        items.evolve(FREE)


def test_an_owner_that_wakes_does_not_lower_the_validator(other, items, monkeypatch):
    monkeypatch.setattr("velocity.py.mongodb.definitions.catalog.PATIENCE", 0.0)
    generations, enforce = [], ddl.enforce
    monkeypatch.setattr(
        ddl, "enforce", lambda c, d: generations.append(d.generation) or enforce(c, d)
    )
    with after(Catalog, "_set", lambda: other[items.name].create_index("m")):
        items.create_index("n")
    assert generations == sorted(generations) and len(items.indexes) == 2


def test_a_rejected_change_names_the_documents_and_leaves_nothing(db, items):
    items.update("050", {"n": "text"})
    with pytest.raises(SchemaError, match="changed: '050': field 'n' must be INT, got str"):
        items.evolve(Schema().add_field("n", "int", indexed=True))
    assert (items._source.definition.unpacked, report(db)) == ({}, "ok")


def test_a_repeated_call_builds_a_missing_index(items):
    items.create_index("n")
    [name] = stored_indexes(items)
    items._source.documents.drop_index(name)
    items.create_index("n")
    assert stored_indexes(items) == {name}


@pytest.mark.slow
@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGKILL])
def test_a_build_that_outlives_its_owner_does_not_block_other_changes(stop, monkeypatch):
    monkeypatch.setattr(leases, "DURATION", 0.0 if stop == signal.SIGKILL else 2 * DEADLINE)
    with new_servers("enableTestCommands=1") as servers:
        url = f"mongodb://127.0.0.1:{servers.replica_set('rs')[0]}/test"
        code = (
            "import signal, velocity; signal.signal(signal.SIGINT, signal.default_int_handler);"
            f"velocity.connect({url!r}, timeout={TIMEOUT})['items'].create_index('n')"
        )
        with velocity.connect(url, timeout=TIMEOUT) as db:
            items, admin = db.create_collection("items"), db._backend.connection.client.admin
            items.put("a", {"n": 1})
            admin.command("configureFailPoint", "hangAfterInitializingIndexBuild", mode="alwaysOn")
            with Program([sys.executable, "-c", code]) as owner:
                eventually(lambda: stored_indexes(items))
                owner.send_signal(stop)
            items.evolve(FREE)
            assert (items["a"]["plan"], stored_indexes(items), report(db)) == ("free", set(), "ok")
