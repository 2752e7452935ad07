"""A query of the target of an $out returns the old rows or the new ones, never some of each."""

import threading
from contextlib import ExitStack

import pytest

import velocity
from support.threads import run_threads

ROWS = 1000
ALL = {"n": {"$gte": 0}}
BY_RUN = [{"$group": {"_id": "$run", "rows": {"$sum": 1}}}]


def is_one_run(documents):
    return len(documents) == ROWS and len({each["run"] for each in documents}) == 1


READS = {
    "len": lambda c: len(c) == ROWS,
    "count by an index": lambda c: c.count(ALL) == ROWS,
    "count by a scan": lambda c: c.count({"run": {"$gte": 0}}) == ROWS,
    "find_one": lambda c: c.find_one({"n": 0}) is not None,
    "find by an index": lambda c: is_one_run(c.find(ALL).documents),
    "find by a scan": lambda c: is_one_run(c.find().documents),
    "distinct": lambda c: len(c.distinct("run")) == 1,
    "aggregate": lambda c: [each["rows"] for each in c.aggregate(BY_RUN)] == [ROWS],
}


@pytest.mark.parametrize("served", [False, True], ids=["embedded", "served"])
@pytest.mark.parametrize("read", READS.values(), ids=READS)
def test_query_returns_the_rows_of_one_run(read, served):
    with ExitStack() as stack:
        db = reader = stack.enter_context(velocity.open())
        if served:
            server = stack.enter_context(velocity.serve(db, "127.0.0.1:0"))
            reader = stack.enter_context(velocity.connect(*server.addresses))
        source, done = db.create_collection("source"), threading.Event()
        source.put_many((str(n), {"n": n}) for n in range(ROWS))
        db.create_collection("report").create_index("n")

        def refresh(run):
            source.aggregate([{"$unset": "_id"}, {"$set": {"run": run}}, {"$out": "report"}])

        def work(thread):
            try:
                for run in range(0 if thread else 10):
                    refresh(run + 1)
                while thread and not done.is_set():
                    assert read(report)
            finally:
                done.set()

        refresh(0)
        report = reader["report"]
        run_threads(work, 2)


def test_pipeline_that_replaces_its_source_runs_once():
    with velocity.open() as db:
        counters = db.create_collection("counters")
        counters.put("a", {"n": 0})
        counters.aggregate([{"$set": {"n": {"$add": ["$n", 1]}}}, {"$out": "counters"}])
        assert counters["a"]["n"] == 1
