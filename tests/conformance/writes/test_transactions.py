"""Transactions read their own writes, commit atomically and are serializable."""

from datetime import datetime, timedelta, timezone

import pytest

from support.blocks import outside
from support.store import contents
from velocity import (
    BatchOperation,
    CASRequest,
    CASResult,
    ConflictError,
    Document,
    DuplicateKeyError,
    NotFoundError,
    SchemaError,
    VelocityError,
)

pytestmark = pytest.mark.needs("atomic")


@pytest.fixture
def filled(users):
    users.put_many((f"u{n}", {"n": n, "kind": "even" if n % 2 == 0 else "odd"}) for n in range(6))
    return users


def test_commit(db, filled):
    with db.transaction() as tx:
        tx.insert("users", "new", {"n": 10})
        tx.put("users", "u0", {"n": 100})
        tx.update("users", "u1", {"m": 1})
        tx.replace("users", "u2", {"x": 1})
        tx.delete("users", "u3")
        assert "new" not in filled  # nothing before the commit
        assert filled["u0"]["n"] == 0
    assert contents(filled) == {
        "new": (1, {"n": 10}),
        "u0": (2, {"n": 100}),
        "u1": (2, {"n": 1, "kind": "odd", "m": 1}),
        "u2": (2, {"x": 1}),
        "u4": (1, {"n": 4, "kind": "even"}),
        "u5": (1, {"n": 5, "kind": "odd"}),
    }


def test_an_exception_rolls_back(db, filled):
    before = contents(filled)
    with pytest.raises(ZeroDivisionError), db.transaction() as tx:
        tx.put("users", "u0", {"n": 100})
        tx.delete("users", "u1")
        raise ZeroDivisionError
    assert contents(filled) == before


@pytest.mark.needs("queries_in_transactions")
def test_transaction_reads_its_own_writes(db, filled):
    with db.transaction() as tx:
        tx.put("users", "u0", {"n": 100})
        tx.update("users", "u1", {"n": 101})
        tx.insert("users", "u9", {"n": 109})
        tx.delete("users", "u2")
        assert tx.get("users", "u0").fields == {"n": 100}
        assert tx.get("users", "u1").fields == {"n": 101, "kind": "odd"}
        assert tx.get("users", "u9")["n"] == 109
        assert tx.get("users", "u2") is None
        assert [doc.id for doc in tx.scan("users")] == ["u0", "u1", "u3", "u4", "u5", "u9"]
        assert tx.count("users") == 6
        tx.update("users", "u0", {"again": 1})
        assert tx.get("users", "u0").fields == {"n": 100, "again": 1}
    assert filled["u0"].fields == {"n": 100, "again": 1}


def test_failed_call_does_not_abort_the_transaction(db, filled):
    before = contents(filled)
    with db.transaction() as tx:
        with pytest.raises(DuplicateKeyError, match="u0"):
            tx.insert("users", "u0", {})
        with pytest.raises(NotFoundError, match="nobody"):
            tx.update("users", "nobody", {"n": 1})
        with pytest.raises(NotFoundError, match="nobody"):
            tx.replace("users", "nobody", {"n": 1})
        with pytest.raises(NotFoundError, match="nowhere"):
            tx.get("nowhere", "a")
        with pytest.raises(SchemaError):
            tx.put("users", "u0", {"n": {1}})
        tx.delete("users", "u1")
        with pytest.raises(NotFoundError, match="u1"):
            tx.update("users", "u1", {"n": 1})
    del before["u1"]
    assert contents(filled) == before


def test_change_to_a_read_document_is_a_conflict(db, filled):
    with pytest.raises(ConflictError, match="u0"), db.transaction() as tx:
        n = tx.get("users", "u0")["n"]
        outside(filled.put, "u0", {"n": 50})
        tx.put("users", "u1", {"n": n + 1})
    assert filled["u1"].fields == {"n": 1, "kind": "odd"}
    assert filled["u0"].fields == {"n": 50}


@pytest.mark.parametrize("what", ["deleted", "appeared", "same value", "deleted and back"])
def test_every_kind_of_change_to_the_read_set_is_a_conflict(what, db, filled):
    with pytest.raises(ConflictError), db.transaction() as tx:
        if what == "appeared":
            assert tx.get("users", "u9") is None
            outside(filled.insert, "u9", {})
        else:
            assert tx.get("users", "u0") is not None
            if what.startswith("deleted"):
                outside(filled.delete, "u0")
            if what == "same value":
                outside(filled.put, "u0", {"n": 0, "kind": "even"})
            if what == "deleted and back":
                outside(filled.insert, "u0", {"n": 0, "kind": "even"})
        tx.put("users", "u1", {"n": -1})
    assert filled["u1"]["n"] == 1


def test_change_to_an_unread_document_is_not_a_conflict(db, filled):
    with db.transaction() as tx:
        tx.get("users", "u0")
        outside(filled.put, "u5", {"n": 50})
        tx.put("users", "u1", {"n": -1})
    assert filled["u1"]["n"] == -1


def test_write_skew_is_prevented(db, filled):
    """Two doctors on call: each may leave only while the other stays."""
    filled.put_many([("d1", {"on_call": True}), ("d2", {"on_call": True})])

    def leave(tx, me, other):
        if tx.get("users", other)["on_call"]:
            tx.update("users", me, {"on_call": False})

    with pytest.raises(ConflictError), db.transaction() as one:
        leave(one, "d1", "d2")
        outside(db.run_transaction, lambda two: leave(two, "d2", "d1"))
    assert [filled["d1"]["on_call"], filled["d2"]["on_call"]] == [True, False]


@pytest.mark.needs("queries_in_transactions")
@pytest.mark.parametrize("look", ["scan", "prefix", "count", "count filter"])
@pytest.mark.parametrize("change", ["insert", "delete", "update"])
def test_phantom_reads_are_prevented(look, change, db, filled):
    looks = {
        "scan": lambda tx: sum(doc["n"] for doc in tx.scan("users")),
        "prefix": lambda tx: sum(doc["n"] for doc in tx.scan("users", prefix="u")),
        "count": lambda tx: tx.count("users"),
        "count filter": lambda tx: tx.count("users", {"kind": "even"}),
    }
    changes = {
        "insert": lambda: filled.insert("u9", {"n": 9, "kind": "even"}),
        "delete": lambda: filled.delete("u2"),
        "update": lambda: filled.update("u2", {"n": 7, "kind": "odd"}),
    }
    totals = db.create_collection("totals")
    try:
        with db.transaction() as tx:
            tx.put("totals", "t", {"n": looks[look](tx)})
            outside(changes[change])
        committed = True
    except ConflictError:
        committed = False
    # A count of all documents is the same after an update, so that either answer is serializable.
    assert not committed or (look, change) == ("count", "update")
    assert ("t" in totals) is committed


def test_read_only_transaction_is_consistent_or_conflicts(db, filled):
    filled.put_many([("x", {"n": 1}), ("y", {"n": 1})])
    try:
        with db.transaction() as tx:
            first = tx.get("users", "x")["n"]
            outside(db.transact, compare=[], then=[put("x", 2), put("y", 2)], otherwise=[])
            second = tx.get("users", "y")["n"]
    except ConflictError:
        return
    assert first == second


def put(id, n):
    return BatchOperation("put", "users", id=id, fields={"n": n})


def test_commit_across_collections_survives_a_reopen(durable):
    db = durable.open()
    db.create_collection("users").insert("a", {"money": 10})
    db.create_collection("shops").insert("s", {"money": 0})
    with db.transaction() as tx:
        paid = tx.get("users", "a")["money"]
        tx.update("users", "a", {"money": 0})
        tx.update("shops", "s", {"money": tx.get("shops", "s")["money"] + paid})
    db = durable.reopen()
    assert (db["users"]["a"]["money"], db["shops"]["s"]["money"]) == (0, 10)
    assert (db["users"]["a"].version, db["shops"]["s"].version) == (2, 2)


def test_several_writes_of_one_document(db, filled):
    with db.transaction() as tx:
        tx.insert("users", "x", {"n": 1})
        tx.update("users", "x", {"n": 2})
        tx.delete("users", "x")
        tx.insert("users", "x", {"n": 3})
        tx.delete("users", "u0")
        tx.insert("users", "u0", {"back": True})
    assert filled["x"].fields == {"n": 3}
    assert filled["u0"].fields == {"back": True}


def test_update_operators_in_a_transaction(db, filled):
    with db.transaction() as tx:
        tx.update("users", "u1", {"$inc": {"n": 5}})
        assert tx.get("users", "u1")["n"] == 6
        tx.update("users", "u1", {"$inc": {"n": 5}, "$unset": {"kind": ""}})
    assert filled["u1"].fields == {"n": 11}


def test_finished_transaction_rejects_calls(db, filled):
    with db.transaction() as tx:
        tx.get("users", "u0")
    for call in (
        lambda: tx.put("users", "u0", {"n": 1}),
        lambda: tx.get("users", "u0"),
        lambda: tx.delete("users", "u0"),
    ):
        with pytest.raises(Exception) as caught:  # noqa: PT011
            call()
        assert "transaction" in str(caught.value).lower()
    assert filled["u0"]["n"] == 0


@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_transaction_finished_before_its_first_call_rejects_calls(db, users, end):
    with db.transaction() as tx:
        getattr(tx, end)()
        with pytest.raises(VelocityError, match="transaction"):
            tx.put("users", "a", {})
    assert "a" not in users


def test_an_empty_transaction(db, filled):
    before = contents(filled)
    with db.transaction():
        pass
    assert contents(filled) == before


def test_retried_increments_are_not_lost(db, filled):
    filled.put("counter", {"n": 0})
    for turn in range(20):
        while True:
            try:
                with db.transaction() as tx:
                    n = tx.get("users", "counter")["n"]
                    if turn % 3 == 0 and n == turn:  # one conflicting write
                        outside(filled.put, "counter", {"n": n + 1})
                    tx.put("users", "counter", {"n": n + 1})
                break
            except ConflictError:
                continue
    assert filled["counter"]["n"] >= 20


@pytest.mark.needs("queries_in_transactions")
def test_own_writes_report_their_committed_version(users, db):
    users.put("u1", {"n": 1})
    with db.transaction() as tx:
        assert tx.put("users", "u1", {"n": 2}) == 2
        assert tx.get("users", "u1").version == 2
        assert tx.get("users", "u1").created is None
        assert tx.insert("users", "u2", {"n": 1}) == tx.get("users", "u2").version == 1
        assert tx.compare_and_swap("users", "u1", expected_version=2, value={"n": 3}).success
        assert [doc.version for doc in tx.scan("users")] == [3, 1]
    assert [doc.version for doc in users.scan()] == [3, 1]


@pytest.mark.needs("queries_in_transactions")
def test_find_sees_own_writes(db, filled):
    with db.transaction() as tx:
        assert [doc.id for doc in tx.find("users", {"kind": "odd"}, sort="-n")] == [
            "u5",
            "u3",
            "u1",
        ]
        tx.put("users", "u9", {"n": 2.5, "kind": "odd"})
        tx.update("users", "u1", {"kind": "even"})
        tx.delete("users", "u3")
        found = tx.find("users", {"kind": "odd"}, sort="-n", limit=1, offset=1)
        assert ([doc.id for doc in found], found.total, found.has_more) == (["u9"], 2, False)
        assert tx.find("users", limit=2).has_more
        assert tx.find_one("users", {"n": 2.5})["kind"] == "odd"
        assert tx.find_one("users", {"n": 3}) is None
        assert {doc.id for doc in tx.find("users", {"_id": {"$in": ["u9", "u3", "u0"]}})} == {
            "u0",
            "u9",
        }
        assert (tx.count("users", {"_id": "u9"}), tx.count("users", {"_id": "u3"})) == (1, 0)


@pytest.mark.needs("queries_in_transactions")
def test_change_to_a_query_result_is_a_conflict(db, filled):
    with pytest.raises(ConflictError), db.transaction() as tx:
        total = sum(doc["n"] for doc in tx.find("users"))
        outside(filled.insert, "u6", {"n": 6})
        tx.put("users", "sum", {"n": total})
    assert "sum" not in filled


@pytest.mark.needs("queries_in_transactions")
def test_commit_fails_if_a_read_collection_was_recreated(db, filled):
    with pytest.raises(NotFoundError, match="dropped"), db.transaction() as tx:
        assert tx.count("users") == 6
        db.drop_collection("users")
        outside(db.create_collection("users").put_many, ((f"u{n}", {}) for n in range(6)))
        db.create_collection("sums")
        tx.put("sums", "users", {"n": 6})
    assert not len(db["sums"])


def test_writes_accept_document_objects(db, users):
    users.put("old", {"n": 1})
    with db.transaction() as tx:
        assert tx.put("users", Document("new", {"n": 1})) == 1
        changed = tx.get("users", "old")
        changed.fields["n"] = 2
        assert tx.replace("users", changed) == 2
        assert tx.insert("users", Document("third", {"n": 3})) == 1
        with pytest.raises(NotFoundError):
            tx.replace("users", Document("none", {}))
        with pytest.raises(SchemaError, match="fields must be a dict, got NoneType"):
            tx.put("users", "fourth")
    assert {each.id: each["n"] for each in users.values()} == {"new": 1, "old": 2, "third": 3}


def test_compare_and_swap_returns_the_same_result_as_on_a_collection(db, users):
    users.put("a", {"n": 1})
    with db.transaction() as tx:
        lost = tx.compare_and_swap("users", "a", {"n": 5}, {"n": 6})
        won = tx.compare_and_swap("users", "a", {"n": 1}, {"m": 2})
        absent = tx.compare_and_swap("users", "b", {"n": 1}, {"m": 2})
        asked = tx.compare_and_swap("users", CASRequest("a", {"m": 2}, {"k": 3}, replace=True))
    assert asked.success and asked.current_value == {"k": 3}
    assert all(isinstance(result, CASResult) for result in (lost, won, absent))
    assert (lost.success, bool(lost), lost.version, lost.current_value) == (
        False,
        False,
        1,
        {"n": 1},
    )
    assert (won.success, bool(won), won.version, won.current_value) == (
        True,
        True,
        2,
        {"n": 1, "m": 2},
    )
    assert (absent.success, absent.version, absent.current_value) == (False, 0, None)
    again = users.compare_and_swap("a", {"n": 7}, {})
    assert again == users.compare_and_swap("a", {"n": 8}, {}) != lost and hash(again) != hash(won)


def test_own_write_reads_back_as_it_is_committed(db, users):
    oslo = timezone(timedelta(hours=1))
    fields = {"t": (1, (2,)), "at": datetime(2026, 1, 2, 3, tzinfo=oslo), "o": {"l": [{}]}}
    with db.transaction() as tx:
        tx.put("users", "a", fields)
        fields["o"]["l"].append("later")
        inside = tx.get("users", "a").fields
        inside["o"]["l"].append("mine")
        again = tx.get("users", "a").fields
    assert again == users["a"].fields
    assert again["t"] == [1, [2]]
    assert again["o"] == {"l": [{}]}


@pytest.mark.parametrize("write", ["insert", "put", "update"])
def test_invalid_write_is_rejected_immediately_and_identified(db, filled, write):
    with db.transaction() as tx:
        id = "new" if write == "insert" else "u1"
        for bad in ({"a": {"b": object()}}, {"a": 2**64}, {"a": "x" * (17 << 20)}):
            with pytest.raises(SchemaError, match=f"collection 'users', document '{id}'"):
                getattr(tx, write)("users", id, bad)
        with pytest.raises(SchemaError, match="ttl"):
            getattr(tx, write)("users", id, {}, ttl=-1)
    assert filled["u1"].version == 1
    assert "new" not in filled
