"""Rules for documents, queries and tables that the manual states without an example."""

from datetime import timedelta
from pathlib import Path

import pytest

import velocity
from velocity._core.usage import unchecked


@pytest.fixture
def users():
    with velocity.open(default=str) as db:
        yield db.create_collection("users")


def test_only_changes_to_fields_are_written_back(users):
    users.put("ada", {"langs": ["en"]})
    ada = users["ada"]
    ada["langs"].append("fr")
    ada.fields["langs"].append("de")
    assert users.put(ada) == 2 and users["ada"]["langs"] == ["en", "de"]


def test_generated_ids_sort_by_creation(users):
    assert users.add({}) < users.add({})


def test_a_ttl_can_be_a_timedelta(users):
    users.put("ada", {}, ttl=timedelta(hours=1))
    ada = users["ada"]
    assert (ada.expires - ada.modified).total_seconds() == pytest.approx(3600, abs=10)


def test_default_converts_documents_and_filters(users):
    users.put("ada", {"path": Path("notes.txt")})
    assert users.find_one({"path": Path("notes.txt")}) == {"path": "notes.txt"}


def test_an_index_sorts_after_a_condition_with_several_values(users):
    users.add_many({"state": "new", "rank": n % 3, "n": n} for n in range(300))
    users.create_index(["state", "-rank", "n"])
    plan = users.explain({"state": {"$in": ["new", "old"]}}, sort=["-rank", "n"], limit=10)
    assert (plan["order"], plan["merged"], plan["keys_examined"]) == ("index", 2, 10)


def test_the_selection_of_columns(users):
    pytest.importorskip("numpy")
    pytest.importorskip("pyarrow")
    unchecked(
        users.put, "ann", {"_id": "hidden", "-a": 1, "notes": "", "address": {"city": "Oslo"}}
    )
    assert list(users.column("address.city")) == ["Oslo"]
    assert users.to_arrow(["-a"]).to_pylist() == [{"_id": "ann", "-a": 1}]
    assert users.to_arrow({"notes": 0}).column_names == ["_id", "-a", "address"]
