"""find_one_and_update with upsert: what is inserted, atomically with the search."""

import re
import threading

import pytest

from support.backends import cases
from support.threads import run_threads
from support.waiting import join
from velocity import DuplicateKeyError, QueryError, UniqueError

pytestmark = pytest.mark.needs("atomic")


def test_equality_conditions_are_copied_into_the_new_document(users):
    for wanted in ("x", ["a", "b"], {"a": 1}, None, {"$eq": [1]}, {"$in": ["one"]}):
        for _ in range(3):
            found = users.find_one_and_update({"key": wanted}, {"$inc": {"n": 1}}, upsert=True)
        assert found["n"] == 3, wanted
    assert sorted(repr(each["key"]) for each in users.values()) == sorted(
        map(repr, ["x", ["a", "b"], {"a": 1}, None, [1], "one"])
    )


def test_other_conditions_are_not_copied(users):
    filter = {"a": re.compile("x"), "b": {"$gt": 1}, "c": {"$in": [1, 2]}, "$and": [{"d": 4}]}
    assert users.find_one_and_update(filter, {"e": 5}, upsert=True).fields == {"d": 4, "e": 5}
    assert users.find_one_and_update({"a": {"$ne": 1}, "z": 0}, {}, upsert=True).fields == {"z": 0}


def test_existing_id_that_does_not_match_is_a_duplicate(users):
    users.put("x", {"state": "running"})
    with pytest.raises(DuplicateKeyError, match="'x'"):
        users.find_one_and_update({"_id": "x", "state": "waiting"}, {"n": 1}, upsert=True)
    assert users["x"].fields == {"state": "running"}
    made = users.find_one_and_update({"_id": "y", "state": "waiting"}, {"n": 1}, upsert=True)
    assert (made.id, made.version, made.fields) == ("y", 1, {"state": "waiting", "n": 1})


def test_return_new_false_returns_none_on_insert(users):
    assert users.find_one_and_update({"a": 1}, {"b": 2}, upsert=True, return_new=False) is None
    assert [each.fields for each in users.values()] == [{"a": 1, "b": 2}]


@pytest.mark.parametrize("unique", cases([None, False, True], unique_indexes=[True]))
def test_concurrent_upserts_insert_once(users, unique):
    if unique is not None:
        users.create_index("key", unique=unique)

    def work(_):
        for key in range(150):
            users.find_one_and_update({"key": key}, {"$inc": {"n": 1}}, upsert=True)

    run_threads(work, 4)
    assert sorted((each["key"], each["n"]) for each in users.values()) == [
        (key, 4) for key in range(150)
    ]


@pytest.mark.needs("unique_indexes")
def test_unique_key_of_a_non_matching_document_is_a_violation(users):
    users.create_index("email", unique=True)
    users.put("a", {"email": "e", "state": "old"})
    with pytest.raises(UniqueError, match="'e'"):
        users.find_one_and_update({"email": "e", "state": "new"}, {"n": 1}, upsert=True)
    assert len(users) == 1


@pytest.mark.slow
def test_continuous_writes_do_not_starve_an_upsert(users):
    """The query is a full collection scan, so each attempt takes longer than one write."""
    users.put_many((f"u{n}", {"name": f"n{n}"}) for n in range(20_000))
    stop = threading.Event()

    def write():
        while not stop.is_set():
            users.put("hits", {"n": 1})

    writer = threading.Thread(target=write)
    writer.start()
    try:
        assert users.find_one_and_update({"name": "new"}, {"n": 1}, upsert=True)["n"] == 1
    finally:
        stop.set()
        join(writer)


def test_eq_and_single_element_all_are_equalities(users):
    for wanted in ({"$eq": {"$x": 1}}, {"$all": [3]}):
        for _ in range(3):
            found = users.find_one_and_update({"key": wanted}, {"$inc": {"n": 1}}, upsert=True)
        assert found["n"] == 3, wanted


def test_contradictory_equalities_are_rejected(users):
    with pytest.raises(QueryError, match=r"conflicting values for 'k' \(7 and 8\)"):
        users.find_one_and_update({"k": 7, "$and": [{"k": 8}]}, {"$inc": {"n": 1}}, upsert=True)
    assert len(users) == 0


@pytest.mark.parametrize(
    "filter",
    [
        {"$or": [{"key": 1}]},
        {"$or": [{"$and": [{"$or": [{"key": {"$eq": 1}}]}]}]},
        {"$or": [{"key": {"$all": [1]}, "n": {"$gt": 0}}]},
        {"key": {"$all": [1, 1]}},
    ],
)
def test_or_with_one_branch_is_an_equality(users, filter):
    for _ in range(3):
        found = users.find_one_and_update(filter, {"$inc": {"n": 1}}, upsert=True)
    assert found.fields == {"key": 1, "n": 3} and len(users) == 1


def test_or_with_several_branches_is_not_copied(users):
    filter = {"$or": [{"key": 1}, {"key": 2}], "$nor": [{"a": 1}]}
    assert users.find_one_and_update(filter, {"n": 1}, upsert=True).fields == {"n": 1}


@pytest.mark.parametrize(
    "filter",
    [
        {"key": {"$all": [1, 2]}},
        {"$or": [{"$and": [{"key": 1}, {"key": 2}]}]},
        {"key": {"$eq": 1, "$all": [2]}},
    ],
)
def test_two_values_for_one_field_are_rejected(users, filter):
    with pytest.raises(QueryError, match=r"conflicting values for 'key' \(1 and 2\)"):
        users.find_one_and_update(filter, {"n": 1}, upsert=True)
    assert len(users) == 0
