"""Transactions that run in the core, compared with the Transaction class in Python."""

import gc
import weakref
from collections import Counter
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

import velocity
from support.clocks import engines_ahead
from support.processes.children import run_in_fork
from support.random_transactions import compare
from support.threads import run_threads
from support.waiting import repeat_until
from velocity import (
    ConflictError,
    DatabaseClosedError,
    DuplicateKeyError,
    NotFoundError,
    SchemaError,
    Transaction,
    UniqueError,
    VelocityError,
)
from velocity.py.api.transactions.transaction import DirectTransaction


@pytest.fixture
def in_python(monkeypatch):
    """Counts the writes and commits that Python code has run, by the transaction's class."""
    counter = Counter()

    def counted(name):
        original = getattr(Transaction, name)

        def call(self, *args):
            result = original(self, *args)
            counter[type(self), name] += 1
            return result

        monkeypatch.setattr(Transaction, name, call)

    for name in ("_write", "_commit", "_delete"):
        counted(name)
    return counter


@pytest.fixture
def memory():
    with velocity.open() as db:
        db.create_collection("c").put("a", {"n": 0})
        yield db


@pytest.mark.unsampled
@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 4))]
)
def test_random_transactions_behave_as_in_python(seed, in_python):
    with velocity.open() as ours, velocity.open() as theirs:
        seen = compare(seed, 4000, [ours, theirs], [ours.transaction, partial(Transaction, theirs)])
    for name in ("_write", "_delete"):
        assert 4 * in_python[DirectTransaction, name] < in_python[Transaction, name]
    assert 1.2 * in_python[DirectTransaction, "_commit"] < in_python[Transaction, "_commit"]
    for error in (None, ConflictError, UniqueError, NotFoundError, VelocityError):
        assert seen["commit", error] + seen["__exit__", error]
    assert seen["insert", DuplicateKeyError] and seen["update", SchemaError]


@pytest.mark.unsampled
@pytest.mark.parametrize("settings", [{}, {"share": True}, {"sync_writes": True}], ids=str)
def test_common_calls_run_no_python_code(tmp_path, settings, in_python):
    with velocity.open(tmp_path / "data", **settings) as db:
        db.create_collection("c").put_many([("a", {"n": 1}), ("b", {})])
        db.create_collection("d", {"fields": {"n": "float"}})
        with db.transaction() as tx:
            assert isinstance(tx, Transaction)
            assert tx.update("c", "a", {"n": tx.get("c", "a")["n"] + 1}) == 2
            assert tx.update("c", "a", {"$push": {"x.y": 1}}, ttl=3600) == 3
            assert tx.delete("c", "b")
            assert tx.insert("d", "a", {"n": 1}) == 1 and tx.replace("d", "a", {"n": 2}) == 2
        assert db["c"]["a"] == {"n": 2, "x": {"y": [1]}} and db["c"]["a"].expires
        assert repr(db["d"]["a"]["n"]) == "2.0"
    assert not in_python


def test_a_long_transaction_reads_its_writes(memory, in_python):
    with memory.transaction() as tx:
        for n in range(100):
            assert tx.insert("c", f"d{n}", {}) == 1
            assert tx.update("c", "a", {"$inc": {"n": 1}}) == n + 2
    assert memory["c"]["a"] == {"n": 100} and len(memory["c"]) == 101
    assert in_python == {(DirectTransaction, "_commit"): 1}


def test_a_document_that_expires_after_it_was_read_is_a_conflict(memory):
    tx = memory.transaction()
    memory.put("c", "b", {}, ttl=3600)
    assert tx.get("c", "b") is not None
    with engines_ahead(3601):
        assert "b" not in memory["c"] and tx.update("c", "b", {"n": 1}) == 2
        with pytest.raises(ConflictError):
            tx.commit()


def test_current_date_is_the_time_of_the_call(memory):
    before = datetime.now(UTC) - timedelta(milliseconds=1)
    with memory.transaction() as tx:
        tx.update("c", "a", {"$currentDate": {"at": True}})
        at = tx.get("c", "a")["at"]
    assert before <= at == memory["c"]["a"]["at"]


def test_an_update_that_makes_the_document_too_large_is_rejected_at_once(memory):
    half = "x" * (8 << 20)
    with memory.transaction() as tx:
        tx.update("c", "a", {"one": half})
        with pytest.raises(SchemaError, match="too large"):
            tx.update("c", "a", {"two": half})
    assert list(memory["c"]["a"]) == ["n", "one"]


def test_calls_after_the_database_was_closed(memory):
    tx = memory.transaction()
    tx.put("c", "b", {})
    memory.close()
    assert tx.get("c", "b") == {}
    for call in (memory.transaction, lambda: tx.update("c", "b", {"n": 1}), tx.commit):
        with pytest.raises(DatabaseClosedError):
            call()


def test_a_cycle_through_a_transaction_is_collected():
    db = velocity.open()
    db.pending = db.transaction()
    alive = weakref.ref(db)
    del db
    gc.collect()
    assert alive() is None


def test_a_forked_child_of_the_owner_continues_a_transaction(tmp_path):
    def finish():
        assert tx.update("c", "a", {"$inc": {"n": 1}}) == 3
        tx.commit()
        with db.transaction() as another:
            another.put("c", "b", {"n": another.get("c", "a")["n"]})

    with velocity.open(tmp_path / "data", share=True) as db:
        db.create_collection("c").put("a", {"n": 0})
        tx = db.transaction()
        tx.update("c", "a", {"n": 1})
        assert run_in_fork(finish) == ""
        assert db["c"]["a"]["n"] == db["c"]["b"]["n"] == 2
        with pytest.raises(ConflictError):
            tx.commit()


def test_concurrent_transfers_lose_no_update(memory):
    def transfer(_):
        done = []
        for _ in repeat_until(lambda: len(done) == 300):
            try:
                with memory.transaction() as tx:
                    tx.update("c", "a", {"n": tx.get("c", "a")["n"] - 1})
                    tx.update("d", "a", {"$inc": {"n": 1}})
            except ConflictError:
                continue
            done.append(tx)

    memory.create_collection("d", {"fields": {"n": "int"}}).put("a", {"n": 0})
    run_threads(transfer, 4)
    assert (memory["c"]["a"]["n"], memory["d"]["a"]["n"]) == (-1200, 1200)
