"""Updates with operators that the core applies, compared with the general path in Python."""

import errno
import random
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from enum import Enum
from functools import partial

import pytest

import velocity
from support import random_updates
from support.faults import fault
from support.same import same
from support.waiting import DEADLINE
from velocity import BatchOperation, Schema
from velocity._core.document import order_key
from velocity._core.usage import unchecked
from velocity.py.api.collection import Collection
from velocity.py.api.transactions import batch
from velocity.py.api.writes import filtered_writes
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection

IDS = ["d", "e", "f"]
SCHEMA = Schema("s").add_field("i", "int", default=0).add_field("f", "float", required=True)
OF_SCHEMA = [
    {"$inc": {"i": 1.0, "f": 1}}, {"$inc": {"i": 0.5}}, {"$unset": {"i": 1}}, {"$unset": {"f": 1}},
    {"$max": {"f": 7}}, {"$push": {"i": 1}}, {"$min": {"f": None}}, {"$inc": {"u": 1}},
    {"$inc": {"u": -1}},
]  # fmt: skip


class General(EmbeddedCollection):
    """Takes the general path for every update with operators."""

    __slots__ = ()
    find_one_and_update = Collection.find_one_and_update
    update_where = Collection.update_where
    _edit_program = Collection._edit_program
    _write_matches = Collection._write_matches
    _claim = Collection._claim

    def update(self, id, fields, *, ttl=None, upsert=False, array_filters=None):
        if upsert:
            return Collection._upsert(self, id, fields, ttl=ttl)
        return self._apply_operators(id, fields, ttl, array_filters)


@pytest.fixture
def general(monkeypatch):
    """Counts the updates that are computed in Python, under the key "calls"."""
    counter = Counter()

    def counted(owner, name):
        original = getattr(owner, name)

        def call(*args):
            counter["calls"] += 1
            return original(*args)

        monkeypatch.setattr(owner, name, call)

    counted(filtered_writes.CompiledUpdate, "write_of")
    counted(batch, "perform")
    return counter


def oracle():
    """Return a database whose collections never use edit programs."""
    return velocity.VelocityDB(backend=EmbeddedBackend(velocity.Config(), General))


def prepared(db):
    c = db.create_collection("c", SCHEMA)
    c.create_index("u", unique=True)
    c.create_index("a")
    c.create_index("b.c", where={"i": {"$gt": 0}})
    c.create_index("i")
    return c


def outcome(call, *args):
    try:
        result = call(*args)
    except velocity.VelocityError as error:
        return [False, type(error), str(error)]
    return [True, described(result) if isinstance(result, velocity.Document) else result]


def described(document):
    return document and [document.to_dict(), document.version, document.expires is None]


def random_call(rng, id, update):
    invalid = None if list(update) == ["$set"] else -1  # a merge checks the TTL before the id
    ttl = rng.choice([None] * 8 + [3600, invalid])
    other = BatchOperation("update", "c", rng.choice(IDS), {"$inc": {"i": 1}})
    return rng.choice(
        [lambda db: db["c"].update(id, update, ttl=ttl)] * 4
        + [
            lambda db: db["c"].update(id, update, upsert=True),
            lambda db: db["c"].find_one_and_update({"_id": id, "f": 1.5}, update, upsert=True),
            lambda db: db["c"].update_where({"_id": id}, update),
            lambda db: db["c"].update_where({"_id": id, "f": 1.5}, update, upsert=True),
            lambda db: db["c"].find_one_and_update({"u": {"$gte": 0}}, update, sort="u"),
            lambda db: db.batch([BatchOperation("update", "c", id, update, ttl), other]),
        ]
    )


def changes(watch):
    events = iter(lambda: watch.next(0), None)
    return sorted(
        ([e.id, e.version, e.kind, described(e.document)] for e in events), key=lambda e: e[:2]
    )


def indexed(c):
    filters = {"a": 1}, {"a": {"$gte": ""}}, {"i": {"$gt": 0}, "b.c": None}, {"u": {"$gt": 0}}
    return [sorted(each.id for each in c.find(filter)) for filter in filters]


@pytest.mark.needs("single_node")  # the fixture `general` would count the calls of all nodes
@pytest.mark.parametrize("rounds", [12, pytest.param(70, marks=pytest.mark.slow)])
def test_results_errors_and_events_are_those_of_the_general_path(rounds, store, general):
    rng, db, in_core = random.Random(f"{store.mode}{rounds}"), store.open(), 0
    with oracle() as twin:
        ours, theirs = prepared(db), prepared(twin)
        assert type(theirs) is General
        with ours.watch() as our_events, theirs.watch() as their_events:
            for _ in range(rounds):
                ours.clear(), theirs.clear()
                for u, id in enumerate(IDS):
                    fields = {**random_updates.document(rng), "f": 1.5, "u": u}
                    if len(order_key(fields.get("a"))) > 1024:  # too long for its index
                        del fields["a"]
                    ours.put(id, fields), theirs.put(id, fields)
                changes(our_events), changes(their_events)
                for _ in range(20):
                    id = rng.choice([*IDS * 6, "missing"])
                    update = random_updates.update(rng, theirs[id].to_dict() if id in IDS else {})
                    if rng.random() < 0.25:
                        update = rng.choice(rng.choice([OF_SCHEMA, random_updates.UNCOVERED]))
                    call, before = random_call(rng, id, update), general["calls"]
                    result = outcome(call, db)
                    in_core += result[0] and general["calls"] == before
                    assert same(result, outcome(call, twin)), update
                    assert same(changes(our_events), changes(their_events)), update
                assert indexed(ours) == indexed(theirs)
        assert in_core > 6 * rounds
        if store.durable:
            ours = store.reopen(db)["c"]
        assert same([described(ours[id]) for id in IDS], [described(theirs[id]) for id in IDS])


def random_lists(rng):
    def element():
        if rng.random() < 0.4:
            return rng.choice([0, 1, 1.0, 2, 3, "x", None, [1, 2]])
        return {name: rng.choice([0, 1, 2, [1, 2], {"k": 1}]) for name in rng.sample("kqr", 2)}

    def some():
        return [element() for _ in range(rng.randrange(5))]

    return {"a": some(), "b": {"c": some()}, "n": rng.choice([1, 2**62, "x"]), "u": 1}


def random_dependent_update(rng):
    """Return a filter, an update that depends on the document, and its array filters."""
    condition = partial(rng.choice, [1, {"$gte": 1}, {"$ne": 1}, {"$in": [0, 2]}, {"$nope": 1}])
    lists, operators, named = ["a", "a", "b.c", "new", "n"], {}, {}
    filter = {"u": 1, rng.choice(lists[:3]) + rng.choice(["", ".k", ".0"]): condition()}
    if rng.random() < 0.2:
        values = [{"$add": ["$n", rng.choice([1, 2**62])]}, "$none", "$b.c", "$_id", {"k": 1}, 5]
        stages = [{"$set": {rng.choice(["n", "m", "b", "b.d"]): rng.choice(values)}} for _ in "12"]
        return filter, rng.sample([*stages, {"$unset": rng.choice(["n", "a"])}], 2), None
    for _ in range(rng.choice([1, 1, 2])):
        path, kind = rng.choice(lists), rng.choice(["$set", "$inc", "$unset", "$pull", "$push"])
        if kind not in ("$pull", "$push") or rng.random() < 0.2:
            path += "." + rng.choice(["$", "$[]", "$[e]", "$[f]"])
            path += rng.choice(["", "", ".k", ".r.$[]"])
        for name in re.findall(r"\[(\w)\]", path):
            named[name] = {name + rng.choice(["", ".k"]): condition()}
        sort = rng.choice([1, -1, {"k": -1, "q.k": 1}, 2])
        extra = rng.choice([{}, {"$slice": -2}, {"$position": 1, "$slice": 3}])
        operators.setdefault(kind, {})[path] = {
            "$pull": rng.choice([condition(), {"k": condition()}, {"$or": [{"k": 1}]}, {}]),
            "$push": {"$each": random_lists(rng)["a"], "$sort": sort, **extra},
        }.get(kind, 7)
    if rng.random() < 0.05:
        named["unused"] = {"unused": 1}
    return filter, operators, [*named.values()] or None


def test_updates_that_depend_on_the_document_equal_the_general_path(general):
    rng, in_core = random.Random(1), Counter()
    with velocity.open() as db, oracle() as twin:
        both = [each.create_collection("c") for each in (db, twin)]
        for c in both:
            c.create_index("u")
        for _ in range(1500):
            fields = random_lists(rng)
            filter, update, filters = random_dependent_update(rng)
            name = rng.choice(["update", "update_where", "find_one_and_update"])
            results = []
            for c in both:
                c.put("d", fields)
                before, call = general["calls"], partial(getattr(c, name), array_filters=filters)
                result = outcome(call, "d" if name == "update" else filter, update)
                results.append([result, described(c["d"])])
                in_core[name] += bool(result[0] and result[1]) and general["calls"] == before
            assert same(*results), (name, fields, filter, update, filters)
    assert min(in_core.values()) > 30


def test_each_kind_of_call_runs_in_the_core(general):
    with velocity.open() as db:
        c, update = db.create_collection("c"), {"$inc": {"a.n": 1}, "$push": {"log": 1}}
        c.put("d", {"u": 1}, ttl=3600)
        expires = c["d"].expires
        assert c.update("d", update) == 2
        assert c.update_where({"u": 1}, update) == 1
        assert db.batch([BatchOperation("update", "c", "d", update)] * 2) == [4, 5]
        assert c.find_one_and_update({"_id": "d"}, update).version == 6
        assert c["d"] == {"u": 1, "a": {"n": 5}, "log": [1] * 5}
        assert c["d"].expires == expires and not general


def test_claims_with_a_cached_plan_need_no_retry_loop(monkeypatch):
    with velocity.open() as db:
        c, update = db.create_collection("c"), {"$inc": {"u": 1, "a.n": 1}}
        c.create_index("u")
        c.put_many((f"d{n}", {"u": 10 * n, "a": {"n": 0}}) for n in range(3))
        c.put("text", {"u": 100, "a": {"n": "x"}})
        assert c.find_one_and_update({"u": 0}, update) == {"u": 1, "a": {"n": 1}}
        with pytest.raises(velocity.QueryError, match="must be a number"):
            c.find_one_and_update({"u": 100}, update)
        monkeypatch.setattr(Collection, "_claim", None)
        assert c.find_one_and_update({"u": 10}, update) == {"u": 11, "a": {"n": 1}}
        assert c.find_one_and_update({"u": 20}, update, return_new=False)["a"] == {"n": 0}
        assert c["d2"] == {"u": 21, "a": {"n": 1}}


def test_one_declined_document_leaves_all_unchanged():
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((f"d{n}", {"a": {"n": "x" if n == 7 else n}}) for n in range(20))
        with pytest.raises(velocity.QueryError, match="must be a number"):
            c.update_where({}, {"$inc": {"a.n": 1}})
        with pytest.raises(velocity.QueryError, match=r"operation 7: .* must be a number"):
            db.batch(BatchOperation("update", "c", f"d{n}", {"$inc": {"a.n": 1}}) for n in range(9))
        assert {each.version for each in c.find({})} == {1}
        assert c.update_where({}, {"$set": {"a.list.1": 1}}) == 20
        assert c["d3"] == {"a": {"n": 3, "list": {"1": 1}}}


def test_current_date_is_the_time_of_the_call(general):
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put("d", {})
        c.update("d", {"$currentDate": {"a.at": True}})
        at = c["d"]["a"]["at"]
        assert isinstance(at, datetime) and at.tzinfo == UTC and not general
        assert abs((c["d"].modified - at).total_seconds()) < 1


def test_adding_zero_to_negative_zero_gives_zero_on_both_paths():
    for db in (velocity.open(), oracle()):
        with db:
            c = db.create_collection("c")
            c.put("d", {"a": -0.0, "b": 0})
            c.update("d", {"$inc": {"a": 0, "b": -0.0}})
            assert same(c["d"].to_dict(), {"a": 0.0, "b": 0.0})


def test_foreign_values_are_converted_on_the_general_path():
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put("d", {})
        c.update("d", {"$push": {"a": Enum("Color", {"RED": "red"}).RED}})
        assert c["d"] == {"a": ["red"]}


def test_a_result_above_the_size_limit_is_rejected():
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put("d", {"a": [bytes((16 << 20) - 20)]})
        assert c.update("d", {"$push": {"a": 1}}) == 2
        with pytest.raises(velocity.SchemaError, match="too large"):
            c.update("d", {"$push": {"a": "x" * 20}})
        assert c["d"].version == 2


@pytest.mark.needs("single_node")
def test_a_failed_sync_rolls_an_edit_back(durable):
    db = durable.open(sync_writes=True)
    c = db.create_collection("c")
    c.create_index("a.n")
    c.put("d", {"a": {"n": 1}})
    with fault("commit", errno.EIO), pytest.raises(velocity.StorageError):
        c.update("d", {"$inc": {"a.n": 1, "new.name": 1}})
    assert c.find_one({"a.n": 1}) == {"a": {"n": 1}} and c.find_one({"a.n": 2}) is None
    with pytest.raises(velocity.StorageError):
        db.close()


@pytest.mark.needs("single_node")
def test_concurrent_edits_lose_nothing(store, general):
    c = store.open().create_collection("c")
    c.put("d", {})

    def work(worker):
        for n in range(100):
            update = {"$inc": {"a.n": 1}, "$push": {f"by.w{worker}": n}}
            if worker:
                c.update("d", update)
            else:
                c.find_one_and_update({"_id": "d"}, update)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4), timeout=DEADLINE))
    assert c["d"] == {"a": {"n": 400}, "by": {f"w{n}": list(range(100)) for n in range(4)}}
    assert not general


def test_an_increment_beyond_the_range_of_a_float_reports_its_field():
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put("d", {"f": 0.5})
        with pytest.raises(OverflowError, match=r"\$inc 'f': .* out of range"):
            c.update_where({}, {"$inc": {"f": 10**400}})
        assert c["d"] == {"f": 0.5}


@pytest.mark.parametrize("others", [0, 66_000], ids=["numbered", "inline"])
def test_a_pipeline_removes_a_stored_id_field(others):
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put("names", {f"f{n}": n for n in range(others)})
        unchecked(c.put, "d", {"_id": "stored", "n": 1})
        c.update("d", [{"$set": {"n": {"$add": ["$n", 1]}}}])
        assert c["d"] == {"n": 2}
