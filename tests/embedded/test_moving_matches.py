"""Documents whose index entries move during a query, which may then repeat or miss them."""

from dataclasses import dataclass

import pytest

import velocity
from support.waiting import DEADLINE
from velocity import BatchOperation, ConflictError, QueryResult
from velocity.py.client.remote import RemoteCollection
from velocity.py.embedded import filtered_writes
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection

ALL = {"n": {"$gte": 0}}


class Overtaken(EmbeddedCollection):
    """Walks the index in two steps. `rival` runs once, before the first step reads its documents."""

    rival = None

    def find(self, filter=None, *args, **kwargs):
        rival, self.rival = self.rival, None
        if rival is None:
            return super().find(filter, *args, **kwargs)
        first = [each.id for each in super().find({"n": {"$lt": 2}})]
        rival()
        documents = [*self.get_many(first), *super().find({"n": {"$gte": 2}})]
        return QueryResult(documents, False, len(documents))

    def find_one(self, filter=None, *args, **kwargs):
        rival, self.rival = self.rival, None
        if rival is not None:
            assert super().find_one({**filter, "n": {"$lt": 2}}) is None
            rival()
            filter = {**filter, "n": {"$gte": 2}}
        return super().find_one(filter, *args, **kwargs)


@pytest.fixture
def db():
    config = velocity.Config(max_memory=2 << 20)  # the core remembers few changes
    with velocity.VelocityDB(backend=EmbeddedBackend(config, Overtaken)) as db:
        c = db.create_collection("c")
        c.create_index("n")
        c.put_many((id, {"n": n, "done": 0}) for n, id in enumerate("abcd"))
        yield db


def test_a_repeated_document_does_not_hide_a_missed_one(db):
    c, tx = db["c"], db.transaction()
    c.rival = lambda: c.update("a", {"n": 9}) and c.update("d", {"n": 0})
    assert [each.id for each in tx.find("c", ALL)] == list("abca")
    with pytest.raises(ConflictError):
        tx.commit()


@pytest.mark.parametrize("update", [{"$inc": {"done": 1}}, [{"$set": {"done": 1}}]])
def test_a_batch_writes_a_repeated_document_once(db, update):
    c = db["c"]
    c.rival = lambda: c.update("a", {"n": 9})
    assert db.batch([BatchOperation("update", "c", filter=ALL, fields=update)]) == [4]
    assert c.distinct("done") == [1]


CLAIMS = {
    "update": lambda c, filter: c.find_one_and_update(filter, {"done": 2}, sort="-n", ttl=3600),
    "delete": lambda c, filter: c.find_one_and_delete(filter, sort="-n", timeout=3600),
}


@pytest.mark.parametrize("claim", CLAIMS.values(), ids=CLAIMS)
@pytest.mark.parametrize("writes", [1, 2000], ids=["few changes", "more than are remembered"])
def test_a_claim_finds_the_matches_that_move_behind_its_search(db, claim, writes):
    c = db["c"]
    c.update_where({"n": {"$gte": 2}}, {"done": 1})
    c.rival = lambda: [c.update(id, {"n": n}) for n, id in [(0, "c"), (1, "d")] * writes]
    assert claim(c, {**ALL, "done": 1}).id == "d"


@dataclass
class Item:
    n: int
    done: int


@pytest.mark.parametrize("claim", CLAIMS.values(), ids=CLAIMS)
def test_so_does_a_typed_claim_of_a_client(db, claim, monkeypatch):
    c = db["c"]
    c.update("d", {"done": 1})
    c.rival = lambda: c.update("d", {"n": 0})
    monkeypatch.setattr(RemoteCollection, "find_one", lambda *_, sort: None)  # it has missed it
    with velocity.serve(db, "127.0.0.1:0") as server:
        with velocity.connect(*server.addresses, timeout=DEADLINE) as client:
            items = client.collection("c", Item)
            assert claim(items, {**ALL, "done": 1}).n == 0
            assert claim(items, {**ALL, "done": 1}) is None


def test_the_count_is_not_zero_while_some_document_always_matches(db, monkeypatch):
    c, holders, changed_since = db["c"], list("dcb"), filtered_writes.changed_since

    def pass_on():
        old = c.find_one({"done": 1}).id
        with db.transaction() as tx:
            tx.update("c", old, {"done": 0})
            tx.update("c", holders.pop(), {"done": 1})

    def overtaken(*args):
        """The match moves during the search, and again before the changes have been read."""
        if len(holders) < 3:
            return changed_since(*args)
        pass_on()
        changes = changed_since(*args)
        pass_on()
        return changes

    c.update("a", {"done": 1})
    monkeypatch.setattr(filtered_writes, "changed_since", overtaken)
    assert c.delete_where({"done": 1}) == 1 and list(c) == list("abd")
