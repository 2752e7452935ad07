"""Indexes, batches and queries are correct for documents whose ids have the same 64-bit hash."""

import pytest
from hypothesis import settings
from hypothesis.stateful import initialize, run_state_machine_as_test

from support.models.filter_oracle import matches
from support.models.index_machine import IndexMachine
from support.models.index_model import TwoLists, keys_of
from support.waiting import eventually
from velocity import UniqueError, VelocityDB
from velocity._core.engine import find_index, hash_mask_set

IDS = "abcdefgh"
ALL = (1 << 64) - 1
ASKED = (None, 0, 1, "a")


class CollidingIds(IndexMachine):
    @initialize()
    def begin(self):
        super().begin()
        for path in ("a", "b"):
            self.collection.create_index(path, name=path)
            self.indexes[path] = ([path], False, None)

    def open(self):
        super().open()
        known = self.db.create_collection("known", if_not_exists=True)
        known.create_index("id")
        known.put_many((id, {"id": id}) for id in IDS)
        self.hashes = {id: hash for (id,), hash in find_index(known, "id_1").scan()}

    def entries(self, documents, fields):
        """Includes duplicates: documents with the same hash and key share one entry."""
        return [(key, self.hashes[id]) for id, d in documents.items() for key in keys_of(d, fields)]

    def blind(self, fields, unique, where):
        inside = {id: d for id, d in self.documents.items() if matches(d, where or {})}
        try:
            entries = self.entries(inside, fields)
        except TwoLists:
            return False
        return unique and len(set(entries)) < len(entries)

    def check_index(self, info, documents):
        index = find_index(self.collection, info.name)
        found = [(index.key(values), hash) for values, hash in index.scan()]
        assert len(found) == len(set(found)) == info.entries
        assert set(found) == set(self.entries(documents, info.fields))
        self.check_queries(info)

    def check_queries(self, info):
        path = info.fields[0].removeprefix("-")
        for value in ASKED:
            for asked in ({path: value}, {path: {"$gte": value}}):
                self.check_query(asked | (info.where or {}), None)
        self.check_query(info.where or {}, list(info.fields))

    def check_query(self, filter, sort):
        wanted = {id: d for id, d in self.documents.items() if matches(d, filter)}
        for limit in (None, 20):
            for _ in range(2):  # the second query uses the cached plan
                found = self.collection.find(filter, sort=sort, limit=limit)
                assert sorted(each.id for each in found) == sorted(wanted), (filter, sort, limit)
                assert all(each.fields == wanted[each.id] for each in found)


@pytest.fixture(params=[0, 1 << 63], ids=["one hash", "two hashes"])
def few_hashes(request):
    """Restrict id hashes to these bits."""
    hash_mask_set(request.param)
    yield
    hash_mask_set(ALL)


def test_colliding_ids_that_differ_in_one_byte(few_hashes):
    ids = ["a" * size for size in range(1, 20)]
    ids += [id[:at] + "b" + id[at + 1 :] for id in ids for at in range(len(id))]
    with VelocityDB() as db:
        users = db.create_collection("users")
        for number, id in enumerate(ids):
            assert users.put(id, {"n": number}) == 1
        assert [users[id]["n"] for id in ids] == list(range(len(ids)))


def test_expiry_frees_a_unique_key_despite_a_colliding_document(few_hashes):
    """A colliding document was mistaken for the owner of a key that it never had."""
    with VelocityDB() as db:
        users = db.create_collection("users")
        users.create_index("v", unique=True)
        users.put_many((id, {"v": id}) for id in IDS)
        for new in IDS * 4:  # until one is put before "old" has been removed
            users.put("old", {"v": 1}, ttl=1e-6)
            eventually(lambda: "old" not in users, every=0)
            users.put(new, {"v": 1})
            with pytest.raises(UniqueError):
                users.put("other", {"v": 1})
            users.put(new, {"v": new})


def test_shared_index_entry_survives_a_change_to_an_array(few_hashes):
    """Its key does not change, so the entry looked unused when the colliding document was
    deleted."""
    with VelocityDB() as db:
        users = db.create_collection("users")
        users.create_index("v", name="v")
        users.put_many((id, {"v": 1}) for id in IDS)
        steps = [("put", users, "a", {"v": [1]}, None, None)]
        steps += [("delete", users, id, None, None, None) for id in IDS[1:]]
        users._engine.apply(steps)
        assert [values for values, _ in find_index(users, "v").scan()] == [(1,)]
        assert [each.id for each in users.find({"v": 1})] == ["a"]


def test_colliding_documents_that_expire_together_are_all_removed(few_hashes):
    with VelocityDB() as db:
        users = db.create_collection("users")
        users.put_many(((id, {}) for id in IDS), ttl=1e-6)
        eventually(lambda: "a" not in users, every=0)
        assert len(users) == 0


@pytest.mark.parametrize(
    ("mode", "sync"), [("memory-only", False), ("memory-first", True), ("persistent", False)]
)
def test_indexes_agree_with_the_model_under_collisions(
    few_hashes, mode, sync, tmp_path, monkeypatch
):
    monkeypatch.setattr(
        "velocity.py.embedded.planner.plan.COST_FETCH", 0
    )  # prefer an index to a scan of eight documents

    class Chosen(CollidingIds):
        pass

    Chosen.mode, Chosen.sync, Chosen.root = mode, sync, tmp_path
    run_state_machine_as_test(
        Chosen, settings=settings(max_examples=10, stateful_step_count=25, deadline=None)
    )
