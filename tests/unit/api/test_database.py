"""VelocityDB's cache of collection handles, and subclasses that programs write."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.waiting import DEADLINE
from velocity import BatchOperation, Compare, Config, Query, VelocityDB
from velocity.py.embedded.backend import EmbeddedBackend


class Lowercase(VelocityDB):
    def collection(self, name, type=None):
        return super().collection(name.lower(), type)


class CreatesOnLookup(VelocityDB):
    def __getitem__(self, name):
        return self.create_collection(name, if_not_exists=True)


@pytest.mark.parametrize("tracing", [False, True])
def test_every_call_by_name_uses_an_overridden_collection_method(tracing):
    if tracing:
        pytest.importorskip("opentelemetry.trace")
    with Lowercase(Config(tracing=tracing)) as db:
        users = db.create_collection("users")
        assert db["USERS"] is users
        db.put("USERS", "a", {})
        db.batch([BatchOperation("put", "USERS", "b", {})])
        db.transact([Compare("USERS", "a", exists=True)], [BatchOperation("put", "USERS", "c", {})])
        with db.transaction() as tx:
            tx.put("USERS", "d", {})
        assert list(users) == ["a", "b", "c", "d"]
        assert db.query(Query("USERS")).total == 4
        assert db.indexes("USERS") == []


def test_an_overridden_getitem_may_call_other_methods():
    with CreatesOnLookup() as db:
        db["users"].put("a", {})
        assert list(db["users"]) == ["a"]


class PausingBackend(EmbeddedBackend):
    """Calls the next function in `pauses` after it has found a collection."""

    pauses = ()

    def collection(self, name):
        handle = super().collection(name)
        if self.pauses:
            self.pauses.pop(0)()
        return handle


def test_a_slow_lookup_does_not_give_its_dropped_handle_to_a_later_one():
    backend = PausingBackend(Config())
    found, resume = threading.Event(), threading.Event()
    with VelocityDB(backend=backend) as db, ThreadPoolExecutor(1) as pool:
        other = VelocityDB(backend=backend)
        other.create_collection("users")

        def pause():
            found.set()
            assert resume.wait(DEADLINE)

        def let_the_slow_lookup_finish():
            resume.set()
            slow.result(DEADLINE)

        backend.pauses = [pause]
        slow = pool.submit(db.collection, "users")
        assert found.wait(DEADLINE)
        other.drop_collection("users")
        other.create_collection("users").put("new", {})
        backend.pauses = [let_the_slow_lookup_finish]
        assert list(db["users"]) == ["new"]
