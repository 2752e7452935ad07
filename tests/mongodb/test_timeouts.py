"""MongoDB enforces the timeout of a query."""

import pytest

from velocity import QueryTimeoutError
from velocity._core.limits import within
from velocity.py.mongodb.client.commands import Commands
from velocity.py.mongodb.reads import cursors


def test_a_query_carries_the_time_that_is_left(db, monkeypatch):
    items = db.create_collection("items")
    items["a"] = {"n": 1}
    limits, started = [], Commands.started

    def observed(self, event):
        if event.command_name in ("find", "aggregate"):
            limits.append(event.command.get("maxTimeMS", 0))
        started(self, event)

    monkeypatch.setattr(Commands, "started", observed)
    for call in (items.find, items.count):
        limits.clear()
        assert call({"n": 1}, timeout=100_000)
        assert 90_000_000 < max(limits) <= 100_000_000


def test_a_query_that_mongodb_ends_raises_the_timeout_error(db):
    items = db.create_collection("items")
    items["a"] = {"n": 1}
    numbers = {"$range": [0, {"$add": ["$n", 10_000]}]}
    endless = 1
    for _ in range(3):
        total = {"$add": ["$$value", endless]}
        endless = {"$reduce": {"input": numbers, "initialValue": 0, "in": total}}

    def start(documents, options):
        return documents.find({"$expr": {"$lt": [endless, 0]}}, **options)

    with pytest.raises(QueryTimeoutError, match=r"timeout of 0\.2 s"):
        within(0.2, list, cursors.results(items._source, [], start))
