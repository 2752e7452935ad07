"""Step: the adapter's transaction, which adds queries and deletion by filter."""

import pytest

from support.colonyos.records import put_record
from velocity import ConflictError
from velocity.py.colonyos.storage.step import begin_step


@pytest.fixture
def data(adapter):
    for name in "abc":
        put_record(adapter, "users", name, colonyname="c", name=name, sequence=ord(name))
    return adapter._data


def ids(documents):
    return [each.id for each in documents]


def test_commit_conflicts_if_found_document_changed(data):
    step = begin_step(data.db)
    assert ids(step.find_committed("users", {"colonyname": "c"}, "-sequence", 2)) == ["c", "b"]
    step.update("users", "c", {"email": "new"})
    data.users.update("b", {"email": "changed"})
    with pytest.raises(ConflictError):
        step.commit()
    assert data.users["c"]["email"] == ""


def test_commit_ignores_changes_to_unmatched_documents(data):
    step = begin_step(data.db)
    step.find_committed("users", {"name": "a"})
    step.update("users", "a", {"email": "new"})
    data.users.update("b", {"email": "changed"})
    step.commit()
    assert data.users["a"]["email"] == "new"


def test_second_read_of_changed_document_conflicts(data):
    step = begin_step(data.db)
    step.find_committed("users", {"name": "a"})
    data.users.update("a", {"email": "changed"})
    with pytest.raises(ConflictError):
        step.find_committed("users", {"name": "a"})
    with pytest.raises(ConflictError):
        step.remember("users", data.users["a"])


def test_finding_document_previously_read_as_missing_conflicts(data):
    step = begin_step(data.db)
    assert step.get("users", "d") is None
    data.users.insert("d", data.users["a"].fields | {"name": "d"})
    with pytest.raises(ConflictError):
        step.find_committed("users", {"name": "d"})


def test_remove_deletes_all_matches(data):
    with begin_step(data.db) as step:
        step.remove("users", {"sequence": {"$gt": ord("a")}})
        assert step.get("users", "b") is None
        assert step.discard("users", "a") and not step.discard("users", "c")
        assert len(data.users) == 3
        step.insert("users", "b", data.users["b"].fields | {"email": "again"})
    assert {each.id: each["email"] for each in data.users.values()} == {"b": "again"}


def test_remove_tolerates_concurrent_update_and_delete(data):
    step = begin_step(data.db)
    step.remove("users", {"colonyname": "c"})
    data.users.update("a", {"email": "changed"})
    data.users.delete("b")
    step.commit()
    assert len(data.users) == 0


def test_remove_keeps_concurrently_inserted_document(data):
    step = begin_step(data.db)
    step.remove("users", {})
    data.users.insert("d", data.users["a"].fields | {"name": "d"})
    step.commit()
    assert list(data.users) == ["d"]


def test_step_without_conflict_runs_once(adapter, data):
    runs = []
    adapter._atomically(lambda step: runs.append(step.find_committed("users", {"name": "a"})))
    assert len(runs) == 1


def test_step_is_retried_after_conflict(adapter, data):
    runs = []

    def step(run):
        email = run.get("users", "a")["email"]
        run.update("users", "a", {"email": email + "+"})
        runs.append(email)
        if len(runs) < 4:
            data.users.update("a", {"email": str(len(runs))})
        return email

    assert adapter._atomically(step) == "3"
    assert runs == ["", "1", "2", "3"]
    assert data.users["a"]["email"] == "3+"


@pytest.mark.slow
def test_step_raises_after_repeated_conflicts(adapter, data):
    def step(run):
        run.update("users", "a", {"email": "never"})
        data.users.update("a", {"phone": "+"})

    with pytest.raises(ConflictError):
        adapter._atomically(step)
    assert data.users["a"]["email"] == ""
