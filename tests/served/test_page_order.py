"""The pages of the console have a stable order, and use the indexes that their query would."""

import json

import pytest

import velocity
from support.console import console, fetch

IDS = [f"k{n:03}" for n in range(300)]


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("items").put_many({id: {"a": 1, "b": 1, "c": 1} for id in IDS})
        yield db


@pytest.mark.parametrize("indexes", ["", "a", "c", "ab", "abc"])
@pytest.mark.parametrize("sort", ["", "c", "-c"])
def test_other_documents_do_not_change_the_pages(db, indexes, sort):
    for field in indexes:
        db["items"].create_index(field)
    query = {"collection": "items", "filter": json.dumps({"a": 1, "b": 1}), "sort": sort}
    seen = []
    with console(db) as page:
        for offset in range(0, len(IDS), 50):
            seen += [
                d["id"] for d in fetch(page.url, "documents", **query, offset=offset)["documents"]
            ]
            others = {"a": 1, "b": 2} if offset < 100 else {"a": 2, "b": 1}
            db["items"].put_many({f"{offset}-{n}": others | {"c": 1} for n in range(400)})
    assert sorted(seen) == IDS


@pytest.mark.parametrize(
    ("indexes", "filter", "sort"),
    [("a", {"a": 1}, ""), ("a", {}, "-a"), ("ac", {"a": 1}, "c")],
)
def test_an_index_is_read_only_to_the_end_of_the_page(db, indexes, filter, sort):
    for field in indexes:
        db["items"].create_index(field)
    with console(db) as page:
        found = fetch(
            page.url, "documents", collection="items", filter=json.dumps(filter), sort=sort, limit=9
        )
    assert found["plan"]["documents_examined"] <= 12


@pytest.mark.parametrize(("sort", "used"), [("", ["_id"]), ("b", ["b"]), ("-_id", ["-_id"])])
def test_the_plan_is_that_of_the_sort_that_was_used(db, sort, used):
    with console(db) as page:
        found = fetch(page.url, "documents", collection="items", filter='{"a": 1}', sort=sort)
    assert found["sort"] == used
    assert found["plan"] == db["items"].explain({"a": 1}, sort=used, limit=51)
