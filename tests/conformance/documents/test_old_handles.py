"""Another client's handles, after their collection has lost its name."""

from contextlib import suppress

import pytest

from support.stale_writes import BY_HANDLE, INC, Subject, state
from support.waiting import DEADLINE
from velocity import NotFoundError
from velocity.backend import Change, StorageBackend

WITHOUT_EFFECT = {
    "get": lambda s: s.c.get("a"),
    "len": lambda s: len(s.c),
    "scan": lambda s: next(s.c.scan()),
    "find": lambda s: s.c.find({"_id": "a"}),
    "cursor": lambda s: next(s.c.cursor({"state": "ready"})),
    "group": lambda s: s.c.aggregate([{"$group": {"_id": "$n"}}]),
    "delete of a missing id": lambda s: s.c.delete("missing"),
    "swap that fails": lambda s: s.c.compare_and_swap("a", {"n": 7}, {}),
    "claim without a match": lambda s: s.c.find_one_and_update({"n": 7}, INC),
    "setdefault of an existing id": lambda s: s.c.setdefault("a", {}),
}
RENAMES = {
    "rename": [("c", "archive")],
    "replace": [("c", "archive"), ("spare", "c")],
    "swap": [("c", "archive"), ("spare", "c"), ("archive", "spare")],
    "drop": [("c", None), ("spare", "c")],
}


@pytest.fixture
def db(durable, backend):
    if {"single_node", "storage_primitives"} <= set(backend.lacks):
        pytest.skip("the fixture cannot open a second client of this backend")
    db = durable.open()
    if getattr(type(db._backend), "rename_entry", None) is StorageBackend.rename_entry:
        pytest.skip("the backend does not support renames")
    return db


@pytest.mark.parametrize("change", RENAMES)
@pytest.mark.needs("sole_writer", "all_permissions")
def test_every_call_raises_and_changes_nothing(db, durable, change):
    subject = Subject(durable.open(), "c")
    db.create_collection("spare").put("a", {"n": 1})
    for old, new in RENAMES[change]:
        db.rename_collection(old, new) if new else db.drop_collection(old)
    before = {name: state(db[name]) for name in db}
    for name, call in (WITHOUT_EFFECT | BY_HANDLE).items():
        with suppress(NotFoundError):
            pytest.fail(f"{name} returned {call(subject)!r}")
    assert {name: state(db[name]) for name in db} == before


def test_a_handle_of_the_new_name_does_not_admit_the_old_one_to_a_commit(db, users):
    users.put("a", {})
    with pytest.raises(NotFoundError), db.transaction() as tx:
        tx.put("users", "b", {})
        db.rename_collection("users", "people")
        db.create_collection("users")
        tx.count("people")
    assert list(db["people"]) == ["a"]


@pytest.mark.needs("storage_primitives")
def test_a_commit_requires_the_name(db, users):
    entry = users.backend.entry_of(users)
    db.rename_collection("users", "people")
    assert not users.backend.commit([Change(entry.number, entry.metadata, name="users")])
    assert users.backend.commit([Change(entry.number, entry.metadata, name="people")])


@pytest.mark.needs("storage_primitives")
def test_open_scans_and_cursors_end(db, durable, users):
    users.put_many((f"u{n}", {"s": "x"}) for n in range(1000))
    with users.cursor({"s": "x"}, batch_size=10) as cursor:
        readers = users.scan(), cursor
        assert all(next(each) for each in readers)
        durable.open().rename_collection("users", "people")
        for reader in readers:
            with pytest.raises(NotFoundError):
                for _ in range(900):
                    next(reader)


@pytest.mark.needs("history", "watch")
@pytest.mark.needs("storage_primitives")
def test_a_change_stream_ends_and_resumes_under_the_new_name(db, durable, users):
    other = durable.open()
    with users.watch() as changes:
        users.put("a", {})
        last = changes.next(DEADLINE)
        other.rename_collection("users", "people")
        other["people"].delete("a")
        for _ in range(2):
            with pytest.raises(NotFoundError):
                changes.next(DEADLINE)
    with db["people"].watch(since=last) as changes:
        assert changes.next(DEADLINE).kind == "delete"
