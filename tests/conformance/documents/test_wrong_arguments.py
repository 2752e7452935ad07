"""An argument of the wrong type raises the documented error, names the argument and changes
nothing."""

import pytest

from support.backends import cases
from support.store import contents
from velocity import BatchOperation, Compare, Document, QueryError, SchemaError

ITEM = [("a", {}), ("b", {"n": [{1}]}), ("c", {})]

COLLECTION_CALLS = {
    "pairs not iterable": (lambda c: c.insert_many(5), SchemaError, "insert_many.*pairs.*int"),
    "one str for pairs": (lambda c: c.put_many("ab"), SchemaError, "put_many.*got a string"),
    "no ids to delete": (lambda c: c.delete_many(None), SchemaError, "delete_many.*ids.*None"),
    "no ids to get": (lambda c: c.get_many(5), SchemaError, "get_many.*ids.*int"),
    "a bad item": (
        lambda c: c.put_many(ITEM),
        SchemaError,
        r"^item 1: .*'b': n\[0\]: unsupported type set",
    ),
    "no pair": (lambda c: c.insert_many([("a", {}), 5]), SchemaError, "^item 1: .*pair.*int"),
    "an item without id": (lambda c: c.put_many([(None, {})]), SchemaError, "item 0: .*NoneType"),
    "no id to delete": (lambda c: c.delete_many(["a", None]), SchemaError, "NoneType"),
    "no expected fields": (
        lambda c: c.compare_and_swap("x", expected=5, value={}),
        SchemaError,
        "^expected must be .*got int",
    ),
    "no value": (
        lambda c: c.compare_and_swap("x", value=[1]),
        SchemaError,
        "^value must be .*got list",
    ),
    "no request": (
        lambda c: c.compare_and_swap(5),
        SchemaError,
        r"id must be a string, got 5 \(int\)",
    ),
    "no fields of a document": (lambda c: Document("a", None), SchemaError, "fields.*NoneType"),
    "fields that are text": (
        lambda c: Document("a", "text"),
        SchemaError,
        "fields must be .*got str",
    ),
}


@pytest.mark.parametrize(
    "name", cases(COLLECTION_CALLS, atomic=["no expected fields", "no value", "no request"])
)
def test_collection_rejects_wrong_argument_types(name, users):
    call, error, message = COLLECTION_CALLS[name]
    users.put("x", {"n": 1})
    with pytest.raises(error, match=message):
        call(users)
    assert contents(users) == {"x": (1, {"n": 1})}


def test_error_raised_by_the_iterable_propagates_unchanged(users):
    def pairs():
        yield "a", {}
        raise SchemaError("mine")

    with pytest.raises(SchemaError, match="^mine$"):
        users.put_many(pairs())
    assert len(users) == 0


DATABASE_CALLS = {
    "batch": (lambda db: db.batch(5), QueryError, "operations must be .*got int"),
    "then": (lambda db: db.transact(then=5), QueryError, "operations must be .*got int"),
    "compare": (lambda db: db.transact(compare=5), QueryError, "compare must be .*got int"),
    "version": (
        lambda db: db.transact([Compare("users", "x", version="1")]),
        QueryError,
        "compare 0: version .*'1'",
    ),
    "exists": (
        lambda db: db.transact([Compare("users", "x", exists="yes")]),
        QueryError,
        "compare 0: exists .*'yes'",
    ),
    "id": (
        lambda db: db.transact([Compare("users", [], exists=True)]),
        QueryError,
        "compare 0: id .*list",
    ),
    "collection": (lambda db: db.collection([]), SchemaError, "name must be a string, got list"),
    "drop": (lambda db: db.drop_collection({}), SchemaError, "name must be a string, got dict"),
    "get": (lambda db: db.get([], "x"), SchemaError, "name must be a string, got list"),
}


@pytest.mark.parametrize(
    "name",
    cases(
        DATABASE_CALLS,
        all_permissions=["compare"],
        atomic=["then", "compare", "version", "exists", "id"],
    ),
)
def test_database_rejects_wrong_argument_types(name, db, users):
    call, error, message = DATABASE_CALLS[name]
    with pytest.raises(error, match=message):
        call(db)


TRANSACTION_CALLS = {
    "id": (lambda tx: tx.get("users", []), r"id must be a string, got \[\] \(list\)"),
    "written id": (lambda tx: tx.put("users", {}, {}), r"id must be a string, got \{\} \(dict\)"),
    "collection": (lambda tx: tx.get([], "x"), "name must be a string, got list"),
    "counted collection": (lambda tx: tx.count([]), "name must be a string, got list"),
    "scanned collection": (lambda tx: tx.scan([]), "name must be a string, got list"),
    "ids": (lambda tx: tx.get_many("users", "xy"), "get_many .*ids, got str"),
    "expected": (
        lambda tx: tx.compare_and_swap("users", "x", 5, {}),
        "^expected must be .*got int",
    ),
    "value": (lambda tx: tx.compare_and_swap("users", "x"), "^value must be .*got NoneType"),
    "version": (
        lambda tx: tx.compare_and_swap("users", "x", None, {}, "1"),
        "expected_version must be an integer, got str",
    ),
}


@pytest.mark.needs("atomic")
@pytest.mark.parametrize(
    "name",
    cases(
        TRANSACTION_CALLS,
        synchronous_api=["scanned collection"],
        queries_in_transactions=["counted collection", "scanned collection"],
    ),
)
def test_transaction_rejects_wrong_argument_types(name, db, users):
    call, message = TRANSACTION_CALLS[name]
    with db.transaction() as tx:
        tx.put("users", "y", {})
        with pytest.raises(SchemaError, match=message):
            call(tx)
    assert contents(users) == {"y": (1, {})}  # the transaction still committed


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_scan_accepts_a_huge_limit(db, users):
    users.put_many((f"u{n}", {}) for n in range(3))
    assert len(list(users.scan(limit=10**30))) == 3
    with db.transaction() as tx:
        assert len(list(tx.scan("users", limit=10**30))) == 3


@pytest.mark.needs("all_permissions")
def test_batch_rejects_items_that_are_not_operations(db):
    with pytest.raises(QueryError, match="operation 0: expected a BatchOperation, got tuple"):
        db.batch([("put", "users", "a", {})])
    assert db.batch(iter([])) == []
    assert db.batch([BatchOperation("delete", "users", "a")][:0]) == []
