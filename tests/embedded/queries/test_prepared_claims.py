"""PreparedClaim: a find_one_and_update that is prepared once and run repeatedly."""

import threading
from datetime import UTC, datetime, timedelta

import pytest

from support.waiting import join
from velocity import FieldType, QueryError, Schema, SchemaError
from velocity._core.engine import PreparedClaim

pytestmark = pytest.mark.needs("internals")

WAITING = {"state": "waiting"}
ORDER = ["-priority", "n"]


@pytest.fixture(params=[None, "state", "partial", "merged"])
def jobs(db, request):
    """Return jobs with no index, a plain one, a partial one, or one with merged ranges."""
    jobs = db.create_collection("jobs")
    jobs.put_many(
        (f"j{i}", {"state": "waiting", "pool": i % 3, "priority": i % 5, "n": i}) for i in range(60)
    )
    if request.param == "state":
        jobs.create_index(["state", "-priority", "n"])
    elif request.param == "partial":
        jobs.create_index(["-priority", "n"], where=WAITING)
    elif request.param == "merged":
        jobs.create_index(["state", "pool", "-priority", "n"])
    return jobs


def claim_of(jobs, wanted=None, **more):
    where = {**WAITING, "pool": {"$in": [0, 1, 2]}} if wanted is None else wanted
    return PreparedClaim(
        jobs, where, ORDER, {"state": "running", **more}, ("worker",), ("since", "seen")
    )


def test_claims_in_order_until_none_is_left(jobs):
    claim = claim_of(jobs, note=[1, {"a": None}])
    for n in sorted(range(60), key=lambda n: (-(n % 5), n)):
        before = datetime.now(UTC) - timedelta(microseconds=1)
        document = claim.take((f"w{n}",))
        since = document["since"]
        assert before <= since <= datetime.now(UTC)
        assert document.fields == {
            "state": "running", "pool": n % 3, "priority": n % 5, "n": n, "note": [1, {"a": None}],
            "worker": f"w{n}", "since": since, "seen": since,
        }  # fmt: skip
        assert jobs[document.id] == document and document.version == 2
    assert claim.take(("late",)) is None
    jobs.put("new", {"state": "waiting", "pool": 1, "priority": 1, "n": 0})
    assert claim.take(("w",)).id == "new"


def test_claims_stay_in_order_while_indexes_change(jobs):
    claim = claim_of(jobs)
    for number in range(12):
        assert claim.take(("w",))["n"] == 4 + 5 * number
        if number % 4 == 1:
            jobs.create_index(["state", "-priority", "n", "pool"], name=f"i{number}")
        elif number % 4 == 3:
            jobs.drop_index(f"i{number - 2}")
    jobs.put("list", {"state": "waiting", "pool": [0, 2], "priority": 9, "n": 0})
    assert [claim.take(("w",)).id for _ in range(2)] == ["list", "j3"]


def test_concurrent_workers_never_claim_the_same_document(jobs):
    claim, taken = claim_of(jobs), []

    def work(number):
        while (document := claim.take((number,))) is not None:
            taken.append((document.id, number))

    threads = [threading.Thread(target=work, args=(number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)
    assert sorted(taken) == sorted((each.id, each["worker"]) for each in jobs.scan())
    assert len(taken) == 60


def test_expired_documents_are_skipped(jobs):
    claim = claim_of(jobs)
    assert [claim.take(("w",))["n"] for _ in range(2)] == [4, 9]
    jobs.put("soon", {"state": "waiting", "pool": 0, "priority": 9, "n": 0}, ttl=1e-9)
    assert claim.take(("w",))["n"] == 14


@pytest.mark.parametrize("bad", [object(), "\ud800", 2**64])
def test_unsupported_value_changes_nothing(jobs, bad):
    claim = claim_of(jobs)
    for _ in range(2):
        with pytest.raises((SchemaError, QueryError)):
            claim.take((bad,))
        assert claim.take(("w",)) is not None
    assert jobs.count({"state": "running"}) == 2


def test_schema_is_enforced(db):
    schema = Schema("s").add_field("state", FieldType.STRING).add_field("worker", FieldType.STRING)
    c = db.create_collection("c", schema)
    c.create_index(["state", "priority", "n"])
    c.put_many((f"{i}", {"state": "waiting", "n": i}) for i in range(9))
    claim = claim_of(c, WAITING)
    for _ in range(2):
        with pytest.raises(SchemaError, match="worker"):
            claim.take((1,))
        assert claim.take(("w",))["worker"] == "w"


def test_invalid_arguments_are_rejected(jobs):
    for values in ((), ("a", "b")):
        with pytest.raises(TypeError, match="expected 1 value"):
            claim_of(jobs).take(values)
    for wrong in ({"$set": {"a": 1}}, {"worker": 1}, {"since": 1}):
        with pytest.raises(QueryError, match="must set each field once"):
            claim_of(jobs, **wrong)


def test_claim_raises_after_the_collection_is_gone(db, jobs):
    claim = claim_of(jobs)
    claim.take(("w",))
    claim.take(("w",))
    db.drop_collection("jobs")
    with pytest.raises(Exception, match="dropped"):
        claim.take(("w",))


@pytest.mark.parametrize("indexed", [["state", "pool", "n"], ["state", "n"], ["pool", "n"]])
def test_listless_filter_applies_until_a_list_is_stored(db, indexed):
    jobs = db.create_collection("jobs")
    jobs.create_index(indexed)
    jobs.put_many((f"j{i}", {"state": "waiting", "pool": None, "n": i}) for i in range(9))
    claim = PreparedClaim(
        jobs,
        {**WAITING, "pool": {"$in": [None, "a"]}},
        "n",
        {"state": "running"},
        listless={**WAITING, "pool": None},
    )
    assert [claim.take(()).id for _ in range(3)] == ["j0", "j1", "j2"]
    jobs.put("mine", {"state": "waiting", "pool": ["a", "b"], "n": 0})
    jobs.put("other", {"state": "waiting", "pool": ["b"], "n": 0})
    assert [claim.take(()).id for _ in range(3)] == ["mine", "j3", "j4"]
    jobs.put("later", {"state": "waiting", "pool": ["a"], "n": 0})
    assert [claim.take(()).id for _ in range(5)] == ["later", "j5", "j6", "j7", "j8"]
    assert claim.take(()) is None


def test_only_claims_the_first_match_if_it_has_the_given_values(jobs):
    """Otherwise nothing is changed, and no later document is claimed instead."""
    where = {**WAITING, "pool": {"$in": [0, 1, 2]}}
    claim = PreparedClaim(jobs, where, ORDER, {"state": "running"}, only={"pool": 1})
    assert claim.take(()) is False  # caches a plan if there is an index
    claimed = 0
    for n in sorted(range(60), key=lambda n: (-(n % 5), n)):
        taken = claim.take(())
        if taken is False:
            first = jobs.find_one(where, sort=ORDER)
            assert first["n"] == n and first.version == 1
            jobs.update(first.id, {"state": "done"})
        else:
            assert taken["n"] == n and n % 3 == 1
            claimed += 1
    assert not claim.take(())
    assert claimed == (20 if jobs.indexes else 0)
