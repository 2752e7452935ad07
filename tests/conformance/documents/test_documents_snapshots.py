"""A Document is a snapshot: a read-only mapping with its own fields and timestamps."""

import copy
import pickle
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

import pytest

from support.backends import cases
from velocity import BatchOperation, Document


def test_timestamps_are_timezone_aware_and_ordered(users):
    before = datetime.now(UTC) - timedelta(milliseconds=5)
    users.insert("a", {})
    first = users["a"]
    assert first.created == first.modified
    assert first.created.tzinfo is not None
    assert first.created.utcoffset() == timedelta(0)
    users.put("a", {})
    second = users["a"]
    assert second.created == first.created
    assert second.modified >= first.modified
    users.update("a", {"n": 1})
    third = users["a"]
    assert third.created == first.created
    assert (
        before
        <= first.created
        <= second.modified
        <= third.modified
        <= datetime.now(UTC) + timedelta(seconds=1)
    )


def test_created_restarts_after_a_delete(users):
    users.insert("a", {})
    first = users["a"]
    users.delete("a")
    users.insert("a", {})
    assert users["a"].created >= first.modified


def test_modified_is_monotonic(users):
    times = []
    for n in range(300):
        users.put(f"u{n % 7}", {"n": n})
        times.append(users[f"u{n % 7}"].modified)
    assert times == sorted(times)


def test_timestamps_survive_a_reopen(durable):
    users = durable.open().create_collection("users")
    users.insert("a", {})
    users.put("a", {"n": 1})
    old = users["a"]
    users = durable.reopen()["users"]
    assert (users["a"].created, users["a"].modified, users["a"].version) == (
        old.created,
        old.modified,
        2,
    )
    users.put("a", {"n": 2})
    assert users["a"].created == old.created
    assert users["a"].modified >= old.modified


def test_later_writes_do_not_change_a_snapshot(users):
    users.insert("a", {"n": 1, "text": "x" * 100, "list": [1, {"y": 2}]})
    doc, lazy = users.get("a"), users.get("a")
    expected = copy.deepcopy(doc.fields)
    for n in range(200):  # forces the old memory to be reused
        users.put("a", {"n": n, "text": "y" * 100, "list": [n]})
    users.delete("a")
    users.put_many(
        (f"u{n}", {"n": n, "text": "z" * 100, "list": [1, {"y": 3}]}) for n in range(500)
    )
    assert doc.fields == expected
    assert lazy["n"] == 1
    assert lazy["text"] == "x" * 100
    assert lazy.to_dict() == expected
    assert lazy.version == 1


def test_mutating_fields_does_not_change_the_stored_document(users):
    users.insert("a", {"n": 1, "list": [1]})
    doc = users["a"]
    doc.fields["n"] = 2
    doc.fields["list"].append(2)
    made = doc.to_dict()
    made["list"].append(3)
    made["n"] = 3
    assert users["a"].fields == {"n": 1, "list": [1]}
    again = doc.to_dict()
    again["x"] = 1
    assert "x" not in doc.to_dict()


def test_document_is_a_mapping(users):
    fields = {"age": 30, "name": "John", "none": None, "deep": {"x": [1]}}
    users.insert("a", fields)
    doc = users["a"]
    assert doc["age"] == 30
    assert doc.get("age") == 30
    assert doc.get("none") is None
    assert doc.get("absent") is None
    assert doc.get("absent", 5) == 5
    assert "age" in doc
    assert "none" in doc
    assert "absent" not in doc
    assert 5 not in doc
    assert dict(doc) == doc.to_dict() == doc.fields == fields
    assert {**doc} == fields
    assert list(doc) == list(doc.keys()) == list(fields)
    assert list(doc.values()) == list(fields.values())
    assert list(doc.items()) == list(fields.items())
    assert len(doc) == 4
    with pytest.raises(KeyError, match="absent"):
        doc["absent"]
    assert isinstance(doc, Mapping)


def test_document_is_read_only(users):
    users.insert("a", {"n": 1})
    doc = users["a"]
    with pytest.raises(TypeError):
        doc["n"] = 2
    for name in ("id", "version", "created", "modified"):
        with pytest.raises(AttributeError):
            setattr(doc, name, 1)


def test_repr_contains_the_id(users):
    users.insert("user1", {"n": 12345})
    assert "user1" in repr(users["user1"])


@pytest.mark.parametrize(
    "copied", [copy.copy, copy.deepcopy, lambda doc: pickle.loads(pickle.dumps(doc))]
)
def test_copy_preserves_all_attributes(users, copied):
    users.insert("a", {"n": 1, "deep": {"list": [1]}}, ttl=1000)
    users.update("a", {"n": 2})
    doc = users["a"]
    again = copied(copied(doc))
    for name in ("id", "version", "created", "modified", "expires", "fields"):
        assert getattr(again, name) == getattr(doc, name), name
    assert again == doc
    assert again.version == 2


@pytest.mark.parametrize(
    "copied", [copy.copy, copy.deepcopy, lambda doc: pickle.loads(pickle.dumps(doc))]
)
def test_copy_preserves_mutated_fields(users, copied):
    users.insert("a", {"n": 1, "deep": {"list": [1]}})
    doc = users["a"]
    doc.fields["n"] = 9
    doc.fields["deep"]["list"].append(2)
    doc.fields["new"] = True
    for again in (copied(doc), copied(copied(doc))):
        assert again == doc and dict(again) == dict(doc) == {"n": 1, "deep": {"list": [1]}}
        assert again["n"] == 1 and "new" not in again and len(again) == 2
        assert again.fields == doc.fields == {"n": 9, "deep": {"list": [1, 2]}, "new": True}
    users.put(again)
    assert users["a"].fields == doc.fields


def test_a_deep_copy_shares_nothing_with_its_original():
    doc = Document("a", {"list": [1]})
    again = copy.deepcopy(doc)
    again.fields["list"].append(2)
    assert doc.fields == {"list": [1]}
    assert (again.version, again.created) == (0, None)


def test_equality(users):
    users.insert("a", {"n": 1})
    users.insert("b", {"n": 1})
    assert users["a"] == users["a"]
    assert users["a"] != users["b"]
    old = users["a"]
    users.put("a", {"n": 1})
    assert users["a"] != old or users["a"].fields == old.fields
    users.put("a", {"n": 2})
    assert users["a"] != old


def test_constructed_document_is_a_mapping():
    doc = Document("a", {"n": 1, "list": [1, 2]})
    assert doc.id == "a"
    assert doc["n"] == 1
    assert doc.fields == dict(doc) == doc.to_dict() == {"n": 1, "list": [1, 2]}
    assert "n" in doc
    assert len(doc) == 2
    assert doc.version == 0
    with pytest.raises(KeyError):
        doc["absent"]


def test_constructor_copies_the_fields():
    fields = {"list": [1]}
    doc = Document("a", fields)
    fields["n"] = 2
    assert doc.fields == {"list": [1]}


@pytest.mark.parametrize(
    ("id", "fields"), [("", {}), (5, {}), ("a", {"n": {1, 2}}), ("a", [1]), ("x" * 1025, {})]
)
def test_invalid_document_is_rejected_by_constructor_or_insert(id, fields, users):
    with pytest.raises((ValueError, TypeError)):
        users.insert(Document(id, fields))
    assert len(users) == 0


@pytest.mark.parametrize("size", [0, 300, 5000])
def test_documents_from_get_many_have_independent_lifetimes(users, size):
    """Small documents share a buffer, and a long list of ids is read in several chunks."""
    count = 2500 if size < 5000 else 100
    users.put_many((f"u{n}", {"n": n, "text": "x" * size}) for n in range(count) if n % 10)
    found = users.get_many(f"u{n}" for n in range(count))
    assert [document is None for document in found] == [n % 10 == 0 for n in range(count)]
    kept = {n: found[n] for n in range(1, count, 37) if n % 10}
    del found
    users.put_many((f"u{n}", {"n": -1}) for n in range(count))
    others = users.get_many(f"u{n}" for n in range(count))
    assert all(document["n"] == -1 for document in others)
    for n, document in kept.items():
        assert document.id == f"u{n}"
        assert document.to_dict() == {"n": n, "text": "x" * size}


WRITES = {
    "put": lambda db, doc: db["users"].put(doc),
    "put of a copy": lambda db, doc: db["users"].put(copy.deepcopy(doc)),
    "put of an id": lambda db, doc: db["users"].put("a", doc),
    "[]=": lambda db, doc: db["users"].__setitem__("a", doc),
    "replace": lambda db, doc: db["users"].replace(doc),
    "update": lambda db, doc: db["users"].update("a", doc),
    "put_many": lambda db, doc: db["users"].put_many([doc]),
    "put_many of pairs": lambda db, doc: db["users"].put_many([("a", doc)]),
    "compare_and_swap": lambda db, doc: db["users"].compare_and_swap("a", doc, doc),
    "find_one_and_update": lambda db, doc: db["users"].find_one_and_update({}, doc),
    "update_where": lambda db, doc: db["users"].update_where({}, doc),
    "batch": lambda db, doc: db.batch([BatchOperation("put", "users", "a", doc)]),
    "transaction put": lambda db, doc: in_transaction(db, "put", doc),
    "transaction compare_and_swap": lambda db, doc: in_transaction(
        db, "compare_and_swap", doc, doc
    ),
}


@pytest.mark.parametrize(
    "write",
    cases(
        WRITES,
        atomic=[
            "compare_and_swap",
            "find_one_and_update",
            "transaction put",
            "transaction compare_and_swap",
        ],
    ),
)
def test_writing_a_document_stores_its_mutated_fields(write, db, users):
    users.insert("a", {"name": "ann", "age": 30})
    doc = users["a"]
    doc.fields["age"] = 31
    WRITES[write](db, doc)
    assert users["a"].fields == {"name": "ann", "age": 31}
    assert users["a"].version == 2


def in_transaction(db, verb, *documents):
    with db.transaction() as transaction:
        getattr(transaction, verb)("users", "a", *documents)


def test_match_statement_treats_a_document_as_a_mapping(users):
    users.insert("a", {"state": "waiting", "n": 1})
    match users["a"]:
        case {"state": "waiting", **rest}:
            assert rest == {"n": 1}
        case _:
            pytest.fail("the document did not match the mapping pattern")
