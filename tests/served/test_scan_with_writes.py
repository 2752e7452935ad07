"""A served scan that writes each document fetches a number of documents linear in its length."""

import pytest

import velocity
from velocity.py.api.reads.paged_scan import PAGE_FIRST
from velocity.py.rpc.session import HANDLERS

COUNT = 300


@pytest.mark.parametrize("every", [1, 7])
@pytest.mark.parametrize("target", ["old", "new"])
def test_few_documents_are_fetched_twice(served, monkeypatch, target, every):
    address, db = served
    db.create_collection("old").put_many((f"{n:03}", {"n": n}) for n in range(COUNT))
    db.create_collection("new")
    fetched, scan_page = [], HANDLERS["scan_page"]

    def counted(*arguments):
        page, more = scan_page(*arguments)
        fetched.append(len(page))
        return page, more

    monkeypatch.setitem(HANDLERS, "scan_page", counted)
    seen = []
    with velocity.connect(address, timeout=60) as client:
        for document in client["old"].scan():
            seen.append(document["n"])
            if document["n"] % every == 0:
                client[target].put(document.id, {"n": -1})
    assert seen == list(range(COUNT))
    assert db[target].count({"n": -1}) == len(range(0, COUNT, every))
    assert COUNT <= sum(fetched) <= 4 * COUNT + PAGE_FIRST
