"""Calls that transfer far more than they return say so."""

import warnings

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import received
from support.waiting import run_async
from velocity import PerformanceWarning

pytestmark = pytest.mark.filterwarnings("error::velocity.PerformanceWarning")

SIZE = 1200
RARE = {"$jsonSchema": {"required": ["rare"]}}
EVERY = {"$jsonSchema": {"required": ["n"]}}


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        with velocity.connect(url, timeout=TIMEOUT) as db:
            items = db.create_collection("items")
            items.put_many((f"{n:04}", {"n": n, "key": b"secret%d" % n}) for n in range(SIZE))
            items.update("0007", {"rare": "secret"})
        yield url


CALLS = {
    "find": lambda items: items.find(RARE),
    "find_one": lambda items: items.find_one(sort="key"),
    "count": lambda items: items.count(RARE),
    "distinct": lambda items: items.distinct("n", RARE),
    "column": lambda items: items.column("n", RARE),
    "cursor": lambda items: list(items.cursor(RARE)),
    "aggregate": lambda items: items.aggregate([{"$match": RARE}]),
    "aggregate_cursor": lambda items: list(items.aggregate_cursor([{"$match": RARE}])),
    "update_where": lambda items: items.update_where(RARE, {"seen": "secret"}),
    "delete_where": lambda items: items.delete_where({"$jsonSchema": {"required": ["none"]}}),
}


@pytest.mark.parametrize("name", CALLS)
def test_each_call_is_logged_and_each_cause_warns_once(db, name):
    with pytest.warns(PerformanceWarning) as caught:
        for _ in range(2):
            CALLS[name](db["items"])
    [warning] = caught
    assert (warning.filename, warning.lineno) == (__file__, CALLS[name].__code__.co_firstlineno)
    assert str(warning.message).startswith(f"{name} on 'items' transfers 1,2")
    assert ("sorts by 'key'" if name == "find_one" else "$jsonSchema") in str(warning.message)
    assert [each["call"] for each in db.slow_queries()] == [name] * 2
    assert "transfers 1,2" in db.slow_queries()[0]["plan"]
    assert "secret" not in f"{warning.message} {db.slow_queries()}"


def test_a_small_transfer_or_a_large_result_is_not_reported(db):
    items = db["items"]
    assert len(items.find({"n": {"$lt": 900}, **RARE})) == 1
    assert len(items.find(sort="key")) == len(list(items.cursor(batch_size=5))) == SIZE
    assert "warning" not in items.explain({"n": 3})
    assert db.slow_queries() == []


def test_large_documents_are_reported_by_their_size(db):
    pages = db.create_collection("pages", shard=False)
    pages.put_many((str(n), {"text": "x" * 100_000}) for n in range(50))
    with pytest.warns(PerformanceWarning, match="about 4 MiB"):
        pages.find(RARE)


def test_replies_of_few_documents_are_reported_for_any_small_result(db):
    books = db.create_collection("books", shard=False)
    books.put_many((str(n), {"text": "x" * (2 << 20)}) for n in range(3))
    for call in (books.find, books.find_one, books.count):
        with pytest.warns(PerformanceWarning, match="about 6 MiB"):
            call(RARE)


def test_a_short_page_of_rechecked_matches_transfers_few_candidates(db):
    items, low = db["items"], {"n": {"$lt": 900}}
    with received() as documents:
        assert items.find_one(low | EVERY, sort="n").id == "0000"
    assert len(documents) < 20
    assert items.find_one(low | RARE, sort="-n").id == "0007"


def test_an_export_reads_its_matches_once(db, tmp_path):
    with received() as documents:
        assert db["items"].export_file(tmp_path / "items.jsonl", filter=EVERY) == SIZE
    assert len(documents) == SIZE


def test_explain_reports_without_a_warning(db):
    assert "for 1 result, because" in db["items"].explain(RARE)["warning"]
    assert "$jsonSchema" in db["items"].explain(pipeline=[{"$match": RARE}])["warning"]


def test_a_filter_can_make_every_call_an_error_or_silence_a_module(db):
    for _ in range(2):
        with pytest.raises(PerformanceWarning), db.transaction() as tx:
            tx.find("items", RARE)
    warnings.filterwarnings("ignore", category=PerformanceWarning, module=__name__)
    assert db["items"].count(RARE) == 1


def test_a_task_is_warned(url):
    async def main():
        async with velocity.aio.connect(url, timeout=TIMEOUT) as db:
            await db["items"].count(RARE)

    with pytest.warns(PerformanceWarning, match="count on 'items'"):
        run_async(main())
