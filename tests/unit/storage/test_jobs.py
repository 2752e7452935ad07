"""Changes of definitions on SQLite, whose owners are stopped, killed and interrupted."""

import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

import velocity
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from support.processes.programs import Program
from support.threads import run_threads
from support.waiting import DEADLINE, eventually, wait_until_set, waitpid
from velocity import QueryTimeoutError, Schema, SchemaError
from velocity._core.limits import Limits
from velocity.backend import Change, ConnectOptions
from velocity.py.embedded.metadata import pack_definition
from velocity.py.external import abandoned, leases
from velocity.py.external.pending import PENDING, metadata_of

COUNT, DONE = 300, 32 + 64  # documents, and those that an owner has passed when it stops
FREE, PAID = (Schema().add_field("plan", "string", default=each) for each in ("free", "paid"))
INDEX, EVOLVE = "create_index('n')", f"evolve({FREE.to_dict()})"

# It saves its position after each page, and stops itself in the third of the check or the fill.
OWNER = f"""
import os, signal, sys, velocity
sys.path.append({str(Path(__file__).parents[3])!r})
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from velocity.py.external import leases
leases.RENEWAL, leases.Lease.confirm = {DEADLINE}, leases.Lease.renew
signal.signal(signal.SIGINT, signal.default_int_handler)
url, call, phase = sys.argv[1:]

class Stopping(SQLiteBackend):
    def scan_records(self, number, low, *rest):
        global phase
        page = super().scan_records(number, low, *rest)
        if low.startswith(b"{DONE - 1:03}") and phase == ("fill" if items.schema else "check"):
            phase = None
            os.kill(os.getpid(), signal.SIGSTOP)
        return page

with velocity.VelocityDB(backend=Stopping(url, velocity.backend.ConnectOptions())) as db:
    items = db["items"]
    eval("items." + call)
"""


class Counting(SQLiteBackend):
    scanned, pause = 0, None

    def scan_records(self, *arguments):
        if self.pause:
            self.pause()
        page = super().scan_records(*arguments)
        self.scanned += len(page)
        return page


@pytest.fixture
def db(tmp_path):
    backend = Counting(f"sqlite://{tmp_path}/db", ConnectOptions(timeout=DEADLINE))
    with velocity.VelocityDB(backend=backend) as db:
        yield db


@pytest.fixture
def items(db):
    items = db.create_collection("items")
    items.put_many((f"{n:03}", {"n": n}) for n in range(COUNT))
    return items


@pytest.fixture
def stopped(items, tmp_path, monkeypatch):
    """Return a process that has stopped in a call. Its lease has expired."""
    monkeypatch.setattr(leases, "DURATION", 0.0)
    with ExitStack() as stack:

        def stopped(call, phase="check"):
            command = [sys.executable, "-c", OWNER, f"sqlite://{tmp_path}/db", call, phase]
            owner = stack.enter_context(Program(command, stderr=subprocess.PIPE, text=True))
            stack.callback(owner.kill)
            assert os.WIFSTOPPED(waitpid(owner.pid, os.WUNTRACED)[1])
            return owner

        yield stopped


@contextmanager
def running(items, call):
    """Keep a call in its scan during the block."""
    arrived, resume = threading.Event(), threading.Event()
    items.backend.pause = lambda: (arrived.set(), wait_until_set(resume))
    with ThreadPoolExecutor() as pool:
        future = pool.submit(call)
        try:
            wait_until_set(arrived)
            yield
        finally:
            resume.set()
        future.result(DEADLINE)


def report(db):
    return db.health().checks["definitions"]


def metadata(items):
    stored = metadata_of(items.backend.entry_of(items))
    assert stored["native_types"]
    return {name: each for name, each in stored.items() if name != "native_types"}


def test_many_callers_share_one_scan(db, items):
    run_threads(lambda _: items.create_index("n"), 24)
    assert (items.backend.scanned, list(metadata(items)), report(db)) == (COUNT, ["indexes"], "ok")


def test_waiters_share_the_error_of_one_check(db, items, monkeypatch):
    items.put("bad", {"n": "x" * 2000})
    observers, is_expired = set(), leases.Observer.is_expired

    def fail():
        with pytest.raises(SchemaError):
            items.create_index("n")

    with ThreadPoolExecutor(12) as pool, running(items, fail):
        monkeypatch.setattr(
            leases.Observer, "is_expired", lambda *a: observers.add(a[0]) or is_expired(*a)
        )
        futures = [pool.submit(items.create_index, "n") for _ in range(12)]
        eventually(lambda: len(observers) == 12)
    [(kind, message)] = {(type(e), str(e)) for e in (each.exception(DEADLINE) for each in futures)}
    assert kind is SchemaError and "'bad'" in message
    assert items.backend.scanned < 6 * COUNT  # two checks, unless a waiter stalls for a whole one
    assert report(db) == "ok"
    items.delete("bad")
    items.create_index("n")
    assert list(metadata(items)) == ["indexes"]


def test_different_changes_take_turns(items):
    run_threads(lambda me: items.create_index(f"f{me}"), 6)
    assert (items.backend.scanned, len(items.indexes)) == (6 * COUNT, 6)


def test_only_changes_wait_and_they_obey_their_limits(db, items):
    items.create_index("old")
    with running(items, lambda: items.create_index("n")):
        assert report(db).startswith("ok: create_index 'n_1' of collection 'items' is running in")
        items.create_index("old")
        items.put("new", {})
        db.compact()
        for change in (
            lambda: items.create_index("n"),
            lambda: items.drop_index("old_1"),
            lambda: items.evolve(FREE),
            lambda: items.migrate_types({}),
            lambda: db.rename_collection("items", "things"),
        ):
            with pytest.raises(QueryTimeoutError), Limits(0.03):
                change()
    assert (len(items.indexes), items.backend.scanned) == (2, 2 * COUNT + 1)


def test_a_killed_check_is_reported_and_resumed(db, items, stopped):
    stopped(INDEX).kill()
    assert report(db).startswith("warning: create_index 'n_1' of collection 'items' was abandoned")
    items.create_index("n")
    assert (items.backend.scanned, len(items.indexes), report(db)) == (COUNT - DONE, 1, "ok")


@pytest.mark.parametrize("is_withdrawn", [False, True])
def test_a_successor_finds_a_violation_behind_the_position(
    db, items, stopped, is_withdrawn, monkeypatch
):
    stopped(INDEX).kill()
    monkeypatch.setattr(abandoned, "GRACE", 0.0 if is_withdrawn else DEADLINE)
    items.put("000", {"n": "x" * 2000})
    assert (PENDING not in metadata(items)) == is_withdrawn and "abandoned" in report(db)
    with pytest.raises(SchemaError, match="'000'"):
        items.create_index("n")
    assert metadata(items) == {}


def test_a_killed_fill_is_left_by_readers_and_resumed(db, items, stopped):
    stopped(EVOLVE, "fill").kill()
    reader = items.backend.collection("items")
    assert [reader[id].get("plan") for id in ("000", "299")] == ["free", None]
    assert "Call evolve()" in report(db)
    items.evolve(FREE)
    assert (items.backend.scanned, report(db)) == (COUNT - DONE, "ok")
    assert {(each["plan"], each.version) for each in items.scan()} == {("free", 2)}


@dataclass
class Item:
    n: int
    plan: str


def test_typed_reads_apply_the_defaults_of_an_abandoned_fill(db, items, stopped):
    stopped(EVOLVE, "fill").kill()
    typed = db.collection("items", type=Item)
    assert list(typed.values()) == [Item(n, "free") for n in range(COUNT)]
    assert typed.find_one_and_update({"n": 200}, {"$inc": {"n": 1}}).plan == "free"
    with db.transaction() as tx:
        assert typed.in_transaction(tx).get("299") == Item(299, "free")
    items.evolve(FREE)
    items.update("000", {"$unset": {"plan": ""}})
    with pytest.raises(SchemaError, match="not a valid Item"):
        typed["000"]


def test_a_copy_rejects_an_abandoned_fill(db, items, stopped):
    stopped(EVOLVE, "fill").kill()
    with velocity.open() as target:
        with pytest.raises(velocity.ConfigError, match="evolve"):
            velocity.copy(db, target)
        items.evolve(FREE)
        velocity.copy(db, target)
        assert target["items"].count({"plan": "free"}) == COUNT


def test_an_owner_that_wakes_does_not_undo_its_successor(db, items, stopped):
    owner = stopped(EVOLVE, "fill")
    items.evolve(PAID)
    before = [(each["plan"], each.version) for each in items.scan()]
    assert before == [("free", 2)] * COUNT  # as if the two calls had run in turn
    owner.send_signal(signal.SIGCONT)
    assert owner.wait(DEADLINE) == 0
    assert [(each["plan"], each.version) for each in items.scan()] == before
    assert (items.schema, report(db)) == (PAID, "ok")


def test_an_owner_that_wakes_checks_the_writes_that_it_has_missed(items, stopped):
    owner = stopped(INDEX)
    items.create_index("other")
    items.put("000", {"n": "x" * 2000})
    owner.send_signal(signal.SIGCONT)
    assert "SchemaError" in owner.stderr.read()
    assert [each.name for each in items.indexes] == ["other_1"]


def test_an_interrupt_releases_the_lease(items, stopped):
    owner = stopped(INDEX)
    owner.send_signal(signal.SIGINT)
    owner.send_signal(signal.SIGCONT)
    assert "KeyboardInterrupt" in owner.stderr.read() and metadata(items) == {}


def test_compact_discards_an_abandoned_check(db, items, stopped, monkeypatch):
    stopped(INDEX).kill()
    monkeypatch.setattr(abandoned, "GRACE", 0.0)
    db.compact()
    assert metadata(items) == {}


@pytest.mark.parametrize("remedy", [lambda db: db.compact(), lambda db: db["items"].evolve(FREE)])
def test_a_pending_definition_without_a_lease(db, items, remedy):
    entry = items.backend.entry_of(items)
    new = metadata_of(entry)
    pending = {"definition": pack_definition(new | {"schema": FREE.to_dict()}), "violation": None}
    left = pack_definition(new | {PENDING: {"token": pending}})
    assert items.backend.commit([Change(items.number, entry.metadata, new_metadata=left)])
    items.put("new", {})
    assert "was abandoned, and slows writes" in report(db)
    remedy(db)
    assert report(db) == "ok"


@pytest.mark.parametrize("skew", [-3600, 0, 3600])
def test_a_lease_expires_only_without_renewals_whatever_the_clocks(skew, monkeypatch):
    class Clock:
        now = time.time()
        time = monotonic = staticmethod(lambda: Clock.now)

    monkeypatch.setattr(leases, "time", Clock)
    observer = leases.Observer()
    for _ in range(30):
        state = {"token": "t", "renewed": Clock.now + skew}
        assert not observer.is_expired(state)
        Clock.now += leases.RENEWAL
        assert not observer.is_expired(state)
    Clock.now += leases.DURATION
    assert observer.is_expired(state)


def test_documents_that_await_a_required_default_accept_updates(db, items, stopped):
    schema = Schema().add_field("plan", "string", required=True, default="free")
    stopped(f"evolve({schema.to_dict()})", "fill").kill()
    push = {"$push": {"tags": 1}}
    items.update("200", push)
    items.update_where({"n": 201}, push)
    items.find_one_and_update({"n": 202}, push)
    assert items.compare_and_swap("203", {"n": 203}, {"tags": [1]})
    items.update("204", {"tags": [1]})
    with db.transaction() as tx:
        tx.update("items", "205", push)
    with pytest.raises(SchemaError, match="required"):
        items.update("000", {"$unset": {"plan": ""}})
    with pytest.raises(SchemaError, match="required"), db.transaction() as tx:
        tx.update("items", "000", {"$unset": {"plan": ""}})
    items.evolve(schema)
    assert items.count({"tags": 1, "plan": "free"}) == 6
