"""Compare-and-swap: every condition. A mismatch is a result, not an exception."""

import copy
import pickle
from datetime import UTC, datetime, timedelta, timezone

import pytest

from support.store import contents
from velocity import CASRequest, CASResult, ConsistencyError, SchemaError

pytestmark = pytest.mark.needs("atomic")


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.insert("p1", {"state": "waiting", "n": 1, "none": None})
    return jobs


def test_matching_swap_merges_the_value(jobs):
    result = jobs.compare_and_swap(
        "p1", expected={"state": "waiting"}, value={"state": "running", "executor_id": "e1"}
    )
    assert isinstance(result, CASResult)
    assert result.success is True
    assert bool(result)
    assert result.version == 2
    assert result.current_value == {"state": "running", "n": 1, "none": None, "executor_id": "e1"}
    assert contents(jobs) == {"p1": (2, result.current_value)}


def test_mismatch_returns_the_current_document(jobs):
    result = jobs.compare_and_swap("p1", expected={"state": "running"}, value={"state": "done"})
    assert result.success is False
    assert not result
    assert result.version == 1
    assert result.current_value == {"state": "waiting", "n": 1, "none": None}
    assert contents(jobs) == {"p1": (1, result.current_value)}


def test_expecting_absence_inserts_a_missing_document(jobs):
    result = jobs.compare_and_swap("p2", expected=None, value={"state": "new"})
    assert (result.success, result.version, result.current_value) == (True, 1, {"state": "new"})
    assert jobs["p2"].version == 1


def test_expecting_absence_fails_for_an_existing_document(jobs):
    result = jobs.compare_and_swap("p1", value={"state": "new"})
    assert (result.success, result.version) == (False, 1)
    assert result.current_value["state"] == "waiting"


@pytest.mark.parametrize("expected", [{"state": "waiting"}, {}, {"anything": None}], ids=repr)
def test_expected_fields_fail_for_a_missing_document(expected, jobs):
    result = jobs.compare_and_swap("p2", expected=expected, value={"state": "new"})
    assert (result.success, result.current_value, result.version) == (False, None, 0)
    assert "p2" not in jobs


def test_expected_version_must_match(jobs):
    assert not jobs.compare_and_swap("p1", expected_version=2, value={"n": 2}).success
    result = jobs.compare_and_swap("p1", expected_version=1, value={"n": 2})
    assert (result.success, result.version) == (True, 2)
    result = jobs.compare_and_swap("p1", expected_version=1, value={"n": 3})
    assert (result.success, result.version, result.current_value["n"]) == (False, 2, 2)
    absent = jobs.compare_and_swap("p2", expected_version=1, value={"n": 3})
    assert (absent.success, absent.version, absent.current_value) == (False, 0, None)
    assert "p2" not in jobs


def test_expected_version_and_fields_must_both_match(jobs):
    both = {"expected": {"state": "waiting"}, "expected_version": 1}
    assert not jobs.compare_and_swap("p1", {"state": "x"}, {"n": 2}, expected_version=1).success
    assert not jobs.compare_and_swap(
        "p1", {"state": "waiting"}, {"n": 2}, expected_version=2
    ).success
    assert jobs.compare_and_swap("p1", value={"n": 2}, **both).success
    assert jobs["p1"]["n"] == 2


def test_empty_expected_matches_any_existing_document(jobs):
    assert jobs.compare_and_swap("p1", expected={}, value={"n": 2}).success
    assert jobs["p1"]["n"] == 2


def test_a_missing_field_equals_none(jobs):
    assert jobs.compare_and_swap("p1", {"missing": None, "none": None}, {"n": 2}).success
    assert not jobs.compare_and_swap("p1", {"missing": 0}, {"n": 3}).success
    assert not jobs.compare_and_swap("p1", {"n": None}, {"n": 3}).success
    assert jobs["p1"]["n"] == 2


def test_every_expected_field_must_match(jobs):
    assert not jobs.compare_and_swap("p1", {"state": "waiting", "n": 2}, {"x": 1}).success
    assert not jobs.compare_and_swap("p1", {"n": 2, "state": "waiting"}, {"x": 1}).success
    assert jobs.compare_and_swap("p1", {"n": 1, "state": "waiting"}, {"x": 1}).success


NAN = float("nan")
WHEN = datetime(2024, 1, 1, 12, tzinfo=UTC)
THERE = WHEN.astimezone(timezone(timedelta(hours=3)))
EQUAL = [
    (1, 1.0, True),
    (1.0, 1, True),
    (2**53 + 1, float(2**53), False),
    (2**63 - 1, 2.0**63, False),
    (1, True, False),
    (0, False, False),
    (False, None, False),
    (0.0, -0.0, True),
    (NAN, NAN, True),
    ("a", "a", True),
    ("a", b"a", False),
    ("1", 1, False),
    ("é", "e\u0301", False),
    ([1, [2]], [1, [2]], True),
    ([1, 2], (1, 2.0), True),
    ([1, 2], [2, 1], False),
    ([1], [1, None], False),
    ({"a": 1, "b": 2}, {"b": 2, "a": 1}, True),
    ({"a": 1}, {"a": 1, "b": None}, False),
    ({"a": {"b": [1, {"c": "x"}]}}, {"a": {"b": [1.0, {"c": "x"}]}}, True),
    (WHEN, THERE, True),
    (WHEN, WHEN + timedelta(microseconds=1), False),
    ([], {}, False),
    ("", None, False),
    ("x" * 1000, "x" * 1000, True),
    (list(range(300)), list(range(300)), True),
]


@pytest.mark.parametrize(
    ("stored", "expected", "equal"), EQUAL, ids=lambda value: ascii(value)[:30]
)
def test_equality_of_values(stored, expected, equal, jobs):
    jobs.put("p", {"v": stored})
    result = jobs.compare_and_swap("p", {"v": expected}, {"done": True})
    assert result.success is equal
    assert ("done" in jobs["p"]) is equal
    assert jobs.count({"v": expected}) == (1 if equal else 0) + (1 if expected is None else 0)


def test_replace(jobs):
    result = jobs.compare_and_swap("p1", {"state": "waiting"}, {"only": 1}, replace=True)
    assert (result.success, result.current_value) == (True, {"only": 1})
    assert contents(jobs) == {"p1": (2, {"only": 1})}
    assert not jobs.compare_and_swap("p1", {"state": "waiting"}, {"x": 1}, replace=True).success
    assert jobs.compare_and_swap("p2", None, {"x": 1}, replace=True).success


def test_merge_is_shallow_like_update(jobs):
    jobs.put("p", {"deep": {"x": 1}, "n": 1})
    assert jobs.compare_and_swap("p", {"n": 1}, {"deep": {"y": 2}}).current_value == {
        "deep": {"y": 2},
        "n": 1,
    }


def test_empty_value_increments_the_version(jobs):
    assert jobs.compare_and_swap("p1", {"n": 1}, {}).version == 2
    assert jobs["p1"]["n"] == 1


def test_ttl(jobs):
    assert jobs.compare_and_swap("p1", {"n": 1}, {"n": 2}, ttl=1000).success
    doc = jobs["p1"]
    assert abs((doc.expires - doc.modified).total_seconds() - 1000) < 1
    assert not jobs.compare_and_swap("p1", {"n": 1}, {"n": 2}, ttl=5).success
    assert jobs["p1"].expires == doc.expires
    assert jobs.compare_and_swap("p2", None, {"n": 1}, ttl=500).success
    assert jobs["p2"].expires is not None


def test_database_method_accepts_a_request(db, jobs):
    result = db.compare_and_swap("jobs", CASRequest(key="p1", expected={"n": 1}, value={"n": 2}))
    assert (result.success, result.version) == (True, 2)
    assert not db.compare_and_swap(
        "jobs", CASRequest(key="p1", expected_version=1, value={"n": 3})
    ).success
    assert db.compare_and_swap("jobs", CASRequest(key="p2", value={"n": 1})).success
    request = CASRequest(key="p1", expected={"n": 2}, value={"only": 1}, replace=True, ttl=100)
    assert db.compare_and_swap("jobs", request).current_value == {"only": 1}
    assert jobs["p1"].expires is not None


def test_database_method_accepts_the_collection_arguments(db, jobs):
    assert db.compare_and_swap("jobs", "p1", expected={"n": 1}, value={"n": 2}).success
    assert jobs["p1"]["n"] == 2


@pytest.mark.needs("single_node")
def test_a_request_means_the_same_on_collection_and_database(db, jobs):
    request = CASRequest("p1", {"state": "waiting"}, {"n": 5}, 1, replace=True, ttl=60)
    assert jobs.compare_and_swap(request).current_value == {"n": 5}
    assert jobs["p1"].expires is not None
    assert not db.compare_and_swap("jobs", request).success
    with pytest.raises(SchemaError, match="requires value"):
        jobs.compare_and_swap(CASRequest("p1", {"n": 5}))
    for more in ({"value": {"n": 6}}, {"expected": {"n": 5}}):
        with pytest.raises(SchemaError):  # arguments conflict with the request
            db.compare_and_swap("jobs", request, **more)
    with pytest.raises(ConsistencyError):
        jobs.compare_and_swap(request, consistency="strong")


def test_the_result_is_a_snapshot(jobs):
    result = jobs.compare_and_swap("p1", {"n": 1}, {"n": 2, "list": [1]})
    result.current_value["list"].append(2)
    assert jobs["p1"]["list"] == [1]
    jobs.put("p1", {"n": 3})
    assert result.version == 2
    assert result.current_value["n"] == 2


@pytest.mark.parametrize(
    "wrong",
    [
        {"expected": 5},
        {"expected": {"n": range(3)}},
        {"expected": {5: 1}},
        {"value": 5},
        {"value": {"n": {1}}},
        {"expected_version": "1"},
        {"expected_version": -1},
        {"expected_version": 1.5},
    ],
    ids=repr,
)
def test_invalid_arguments_are_rejected(wrong, jobs):
    before = contents(jobs)
    with pytest.raises((SchemaError, TypeError, ValueError)):
        jobs.compare_and_swap("p1", **({"expected": {"n": 1}, "value": {"n": 2}} | wrong))
    assert contents(jobs) == before


def test_large_documents(jobs):
    jobs.put("big", {"state": "waiting", "payload": b"x" * 3_000_000, "last": 1})
    result = jobs.compare_and_swap("big", {"last": 1, "state": "waiting"}, {"last": 2})
    assert result.success
    assert result.current_value["payload"] == b"x" * 3_000_000
    assert not jobs.compare_and_swap("big", {"payload": b"x" * 2_999_999}, {"last": 3}).success
    assert jobs.compare_and_swap("big", {"payload": b"x" * 3_000_000}, {"payload": None}).success
    assert jobs["big"].fields == {"state": "waiting", "payload": None, "last": 2}


def test_each_job_is_claimed_exactly_once(jobs):
    jobs.put_many((f"j{n}", {"state": "waiting"}) for n in range(100))
    claims = [
        (n, worker)
        for worker in range(3)
        for n in range(100)
        if jobs.compare_and_swap(
            f"j{n}", {"state": "waiting"}, {"state": "running", "worker": worker}
        ).success
    ]
    assert claims == [(n, 0) for n in range(100)]


@pytest.mark.parametrize(
    "copied",
    [copy.copy, copy.deepcopy, lambda result: pickle.loads(pickle.dumps(result))],
    ids=["copy", "deepcopy", "pickle"],
)
def test_a_result_can_be_copied(copied, jobs):
    won = jobs.compare_and_swap("p1", expected_version=1, value={"n": 2})
    lost = jobs.compare_and_swap("p1", expected_version=1, value={"n": 3})
    absent = jobs.compare_and_swap("p2", expected_version=1, value={"n": 3})
    for result in (won, lost, absent):
        again = copied(copied(result))
        assert isinstance(again, CASResult)
        assert again.success is result.success
        assert again.version == result.version
        assert again.current_value == result.current_value
