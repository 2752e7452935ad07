"""`update_where`, `delete_where` and `$out` while another client writes their matches."""

import contextlib
import itertools

import pymongo
import pytest

import velocity
from support.interleaving import after
from support.mongodb import TIMEOUT, connect_impatiently
from velocity.py.api.writes.attempts import OPTIMISTIC_MAX
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.writes import locking

WAITING = {"state": "waiting"}
IN_CLIENT = {**WAITING, "n": {"$not": {"$gt": b""}}}  # MongoDB orders bytes differently
CALLS = {
    "update_where": lambda jobs: jobs.update_where(IN_CLIENT, {"state": "done"}),
    "delete_where": lambda jobs: jobs.delete_where(IN_CLIENT),
}


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.put_many((id, {**WAITING, "n": 0}) for id in "abcd")
    return jobs


@contextlib.contextmanager
def after_each_search(*actions):
    """Call the next action after each search without locks. The last one is repeated."""
    find, searches = Query.find, []

    def interrupted(query):
        found = find(query)
        if query.source.session is None:
            assert len(searches) < 10
            searches.append(actions[min(len(searches), len(actions) - 1)]())
        return found

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Query, "find", interrupted)
        yield


def increment(other, id="a"):
    return lambda: other["jobs"].update(id, {"$inc": {"n": 1}})


def numbers(jobs):
    return {each.id: each["n"] for each in jobs.scan()}


@contextlib.contextmanager
def locked_on_demand(other):
    """Yield a function that keeps a document locked in a transaction, which never commits."""
    documents = other["jobs"]._source.documents
    with documents.database.client.start_session() as session:
        session.start_transaction()
        yield lambda: documents.update_one({"_id": "a"}, {"$inc": {"n": 1}}, session=session)


@pytest.mark.slow
@pytest.mark.parametrize("call", CALLS)
def test_conflicts_end_at_the_timeout(url, jobs, other, call):
    with connect_impatiently(url) as db, locked_on_demand(other) as lock:
        with (
            after_each_search(increment(other), lock),
            pytest.raises(
                velocity.ConflictError, match="timeout of .* Nothing was changed.* batch_size"
            ),
        ):
            CALLS[call](db["jobs"])
    assert jobs.count(WAITING) == 4


@pytest.mark.slow
def test_a_transaction_that_cannot_get_its_lock_ends_with_a_conflict(url, jobs, other):
    attempts = itertools.count(1)

    def conflict(tx):
        if next(attempts) > OPTIMISTIC_MAX:
            lock()
        tx.update("jobs", "a", {"n": tx.get("jobs", "a")["n"] + 10})
        increment(other)()

    with connect_impatiently(url) as db, locked_on_demand(other) as lock:
        with pytest.raises(velocity.ConflictError, match="another transaction is writing"):
            db.run_transaction(conflict, max_attempts=OPTIMISTIC_MAX + 1)
    assert jobs["a"]["n"] == OPTIMISTIC_MAX


def test_an_update_succeeds_though_a_match_changes_after_every_search(jobs, other):
    with jobs.watch() as watch, after_each_search(increment(other)):
        assert jobs.update_where(IN_CLIENT, {"$inc": {"n": 10}}) == 4
        jobs.put("end", {"n": 0})
        events = [watch.next(TIMEOUT).id for _ in range(7)]
    assert sorted(events) == [*"aaabcd", "end"]
    assert numbers(jobs) == {"a": 12, "b": 10, "c": 10, "d": 10, "end": 0}
    assert [jobs[id].version for id in "ab"] == [4, 2]


@pytest.mark.parametrize("call", CALLS)
def test_documents_that_have_stopped_matching_are_skipped(jobs, other, call):
    def remove():
        other["jobs"].update("a", {"state": "running"})
        other["jobs"].delete("b")

    with after_each_search(increment(other), remove):
        assert CALLS[call](jobs) == 2
    done = {"c": "done", "d": "done"} if call == "update_where" else {}
    assert {each.id: each["state"] for each in jobs.scan()} == {"a": "running", **done}


def test_other_matches_replace_them_up_to_the_limit(jobs, other):
    def remove():
        other["jobs"].update("a", {"state": "running"})

    with after_each_search(increment(other), remove):
        assert jobs.delete_where(IN_CLIENT, limit=2) == 2
    assert list(numbers(jobs)) == ["a", "d"]


def test_the_matches_are_locked_before_they_are_read(jobs, other):
    documents = other["jobs"]._source.documents

    def write():
        with documents.database.client.start_session() as session, session.start_transaction():
            with pytest.raises(pymongo.errors.OperationFailure, match="WriteConflict"):
                documents.delete_one({"_id": "d"}, session=session)
            session.abort_transaction()

    with after_each_search(increment(other)), after(locking, "lock_documents", write):
        assert jobs.delete_where(IN_CLIENT) == 4


def test_a_locked_write_obeys_a_new_unique_index(jobs, other):
    jobs.put_many((id, {**WAITING, "n": 10 * n}) for n, id in enumerate("abcd"))
    jobs.put("z", {"n": 101})

    def new_index():
        other["jobs"].create_index("n", unique=True)

    with after_each_search(increment(other), new_index, lambda: None):
        with pytest.raises(velocity.UniqueError):
            jobs.update_where(IN_CLIENT, {"$inc": {"n": 100}})
    assert numbers(jobs) == {"a": 1, "b": 10, "c": 20, "d": 30, "z": 101}
    with after_each_search(increment(other)):
        assert jobs.update_where(IN_CLIENT, {"$inc": {"n": 200}}) == 4
    jobs.insert("free", {"n": 10})
    with pytest.raises(velocity.UniqueError):
        jobs.insert("taken", {"n": 210})


@pytest.mark.parametrize(("written", "attempts"), [("a", 1), ("new", 2)])
def test_out_starts_again_only_for_other_ids(db, jobs, other, monkeypatch, written, attempts):
    rows, apply, batches = db.create_collection("rows"), db._backend.apply, []
    rows.put("a", {"n": 1})

    def after_a_rival(ops):
        batches.append(ops)
        other["jobs"].put(written, {"n": -1})
        return apply(ops)

    monkeypatch.setattr(db._backend, "apply", after_a_rival)
    rows.aggregate([{"$out": "jobs"}])
    assert [(each.id, each["n"]) for each in jobs.scan()] == [("a", 1)]
    assert len(batches) == attempts
