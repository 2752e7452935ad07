"""Claims by several processes, on a sharded collection and on one shard."""

import json
import subprocess
import sys
import threading
from contextlib import ExitStack

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database, new_servers
from support.processes.programs import Program
from support.threads import run_threads
from support.waiting import eventually

JOBS, WORKERS = 60, 3
WORKER = """
import json, sys
import velocity

url, name, how, timeout = sys.argv[1:]
waiting, seen = {"state": "waiting"}, []
with velocity.connect(url, timeout=float(timeout)) as db:
    jobs = db[name]
    claim = {
        "set": lambda: jobs.find_one_and_update(waiting, {"$set": {"state": "done"}}, sort="rank"),
        "unset": lambda: jobs.find_one_and_update(waiting, {"$unset": {"state": 1}}, sort="rank"),
        "delete": lambda: jobs.find_one_and_delete(waiting, sort="rank"),
    }[how]
    print("ready", flush=True)
    sys.stdin.readline()
    while (job := claim()) is not None:
        # No job that precedes this one may be left.
        seen.append([job["rank"], jobs.count(waiting | {"rank": {"$lte": job["rank"]}})])
print(json.dumps(seen))
"""


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


@pytest.fixture(params=["sharded", "unsharded"])
def jobs(db, request):
    name = request.param
    jobs = db.create_collection(name, shard=name == "sharded", if_not_exists=True)
    jobs.clear()
    return jobs


@pytest.mark.parametrize(
    "ways",
    [["set"] * WORKERS, ["set", "unset", "delete"]],
    ids=["one way", "mixed"],
)
def test_processes_claim_each_job_once_and_in_order(url, jobs, ways):
    jobs.put_many((f"j{n * 37 % JOBS}", {"state": "waiting", "rank": n}) for n in range(JOBS))
    with ExitStack() as stack:
        workers = []
        for how in ways:
            command = [sys.executable, "-c", WORKER, url, jobs.name, how, str(TIMEOUT)]
            worker = Program(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            workers.append(stack.enter_context(worker))
            stack.callback(worker.kill)
        assert [worker.stdout.readline() for worker in workers] == ["ready\n"] * len(ways)
        for worker in workers:
            worker.stdin.close()
        claims = [json.loads(worker.stdout.read()) for worker in workers]
    assert sorted(each for its in claims for each in its) == [[n, 0] for n in range(JOBS)]
    assert all(its == sorted(its) for its in claims)


def test_a_claim_that_changes_the_sort_key_always_takes_the_first(jobs):
    """The least used document stays a match, so a claim must notice that it has lost its place."""
    jobs.put_many((id, {"uses": 0}) for id in "abc")

    def work(_):
        use = {"$inc": {"uses": 1}}
        return [jobs.find_one_and_update({}, use, sort="uses")["uses"] for _ in range(6)]

    seen = run_threads(work, 4)
    assert [each["uses"] for each in jobs.scan()] == [8, 8, 8]
    assert all(its == sorted(its) for its in seen)


def test_keys_that_mongodb_sorts_differently_are_claimed_in_our_order(jobs):
    keys = [b"b", b"aa", {"b": 1, "a": 2}, {"a": 1, "c": 0}, [3, 0.5], [], 1, None, "x", True]
    with velocity.open() as reference:
        expected = reference.create_collection("jobs")
        for collection in (jobs, expected):
            collection.put_many((f"j{n}", {"key": key}) for n, key in enumerate(keys))
        for round, sort in enumerate(("key", "-key"), 1):
            left, update = {"round": {"$ne": round}}, {"$set": {"round": round}}
            claimed = [jobs.find_one_and_update(left, update, sort=sort).id for _ in keys]
            assert claimed == [each.id for each in expected.find(sort=sort)]


@pytest.fixture(scope="module")
def yielding_db():
    """A database on a server that lets other writes run after each step of a query."""
    parameters = "internalQueryExecYieldIterations=1", "internalQueryExecYieldPeriodMS=0"
    with new_servers(*parameters) as servers:
        [port] = servers.replica_set("rs")
        with velocity.connect(f"mongodb://127.0.0.1:{port}/test", timeout=TIMEOUT) as db:
            yield db


@pytest.mark.parametrize(
    "waiting",
    [{"state": "waiting"}, {"state": {"$eq": "waiting"}}, {"$and": [{"state": "waiting"}]}],
    ids=["equality", "operator", "nested"],
)
def test_a_partial_index_does_not_let_two_threads_claim_one_job(yielding_db, waiting):
    jobs = yielding_db.create_collection("jobs", shard=False, if_not_exists=True)
    jobs.clear()
    jobs.create_index(["pool", "rank"], where={"state": "waiting"})
    jobs.put_many((f"j{n}", {"state": "waiting", "pool": n % 2, "rank": n}) for n in range(JOBS))
    filter, update = waiting | {"pool": {"$in": [0, 1, 2]}}, {"$set": {"state": "done"}}

    def work(_):
        claims = iter(lambda: jobs.find_one_and_update(filter, update, sort="rank"), None)
        return [job["rank"] for job in claims]

    assert sorted(sum(run_threads(work, 6), [])) == list(range(JOBS))


def test_threads_that_start_together_share_their_rules(db, jobs):
    """A thread whose rules were replaced would read before it writes, and lose every race."""
    cache, definition = db._backend.rules, jobs._source.definition
    for _ in range(20):
        cache.clear()
        found = set(run_threads(lambda _: cache.get(definition), 8))
        assert len(found) == 1


@pytest.mark.slow
@pytest.mark.parametrize("call", ["update", "find_one_and_update"])
def test_change_of_the_definition_starves_no_writer(db, call):
    counters = db.create_collection(call, shard=False)
    counters.put("a", {"n": 0})
    target, counts, done = "a" if call == "update" else {}, [0] * 6, threading.Event()

    def work(number):
        try:
            if number == len(counts):
                for path in "xyz":
                    counters.create_index(path)
                    await_progress()
                return
            while not done.is_set():
                getattr(counters, call)(target, {"$inc": {"n": 1}})
                counts[number] += 1
        finally:
            done.set()

    def await_progress():
        before = list(counts)
        eventually(lambda: done.is_set() or all(new > old for new, old in zip(counts, before)))

    run_threads(work, len(counts) + 1)
    assert counters["a"]["n"] == sum(counts)


def test_upsert_that_loses_the_insert_does_not_starve(db):
    counters = db.create_collection("upserted", shard=False)
    counts, done = [0] * 6, threading.Event()

    def work(number):
        try:
            while not (done.is_set() or all(counts)):
                counters.find_one_and_update({"_id": "a"}, {"$inc": {"n": 1}}, upsert=True)
                counts[number] += 1
        finally:
            done.set()

    run_threads(work, len(counts))
    assert counters["a"]["n"] == sum(counts)


def test_default_converts_the_iterators_of_a_claim_once(url, jobs):
    jobs.put_many((id, {"name": id}) for id in "ab")
    with velocity.connect(url, timeout=TIMEOUT, default=list) as db:
        others, pipeline = {"name": {"$nin": iter("a")}}, [{"$set": {"tags": iter("xy")}}]
        job = db[jobs.name].find_one_and_update(others, pipeline, sort="name")
    assert (job.id, job["tags"]) == ("b", ["x", "y"])
