"""A read whose snapshot is revoked raises. It never continues on live data."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.waiting import DEADLINE
from velocity import HistoryLostError, QueryError

COUNT = 3000
JOIN = {"$lookup": {"from": "jobs", "localField": "_id", "foreignField": "_id", "as": "same"}}
CURSORS = {
    "all": lambda jobs: jobs.cursor(batch_size=10),
    "by index": lambda jobs: jobs.cursor({"n": {"$gte": 0}}, sort="n", batch_size=10),
    "by id": lambda jobs: jobs.cursor(sort="_id", batch_size=10),
    "sorted": lambda jobs: jobs.cursor(sort=["turn", "-n"], batch_size=10),
    "projected": lambda jobs: jobs.cursor({"turn": 0}, fields=["turn"], batch_size=10),
    "pipeline": lambda jobs: jobs.aggregate_cursor([{"$unset": "pad"}], batch_size=10),
    "join": lambda jobs: jobs.aggregate_cursor([JOIN], batch_size=10),
}

pytestmark = pytest.mark.needs("snapshots", "single_node")


def rewrite(jobs, turn):
    """Move each document in the index. The old versions exceed the memory."""
    for start in range(0, COUNT, 100):
        numbers = range(start, start + 100)
        fields = {"turn": turn, "pad": f"{turn}" * 1000}
        jobs.put_many((f"j{n}", fields | {"n": n - turn * COUNT}) for n in numbers)


@pytest.fixture
def jobs(scratch):
    jobs = scratch.open(max_memory=5 << 20).create_collection("jobs")
    jobs.create_index("n")
    rewrite(jobs, 0)
    return jobs


@pytest.mark.parametrize("name", CURSORS)
def test_a_cursor_raises(jobs, name):
    cursor = CURSORS[name](jobs)
    found = cursor.fetchmany(500)
    rewrite(jobs, 1)
    with pytest.raises(HistoryLostError, match="max_memory"):
        found.extend(cursor)
    assert {each["turn"] for each in found} == {0}
    with pytest.raises(QueryError):  # it does not seem to have ended
        next(cursor)


def test_a_scan_needs_no_snapshot(jobs):
    scan = jobs.scan()
    found = [next(scan)]
    rewrite(jobs, 1)
    found += scan
    assert len({each.id for each in found}) == len(found) == COUNT


@pytest.mark.parametrize("filter", [None, {"n": {"$gte": 0}}])
def test_an_export_has_one_state_or_raises(jobs, filter, tmp_path):
    """Only the state of a client's export is revoked for its memory."""
    os.mkfifo(pipe := tmp_path / "pipe")
    with ThreadPoolExecutor(1) as thread:
        export = thread.submit(jobs.export_file, pipe, filter=filter)
        with open(pipe) as file:
            lines = [next(file)]
            rewrite(jobs, 1)
            lines += file
        error = export.exception(DEADLINE)
    assert {json.loads(line)["fields"]["turn"] for line in lines} == {0}
    assert isinstance(error, HistoryLostError) if error else len(lines) == COUNT
